//! The table `[command_faults]`, and the fault `command` that starts one of its entries.

use std::time::Duration;

use super::fields::Fields;
use super::program::{Commands, lists};
use super::schema;
use super::template::Scope;
use crate::model::{
    Action, CommandFault, FaultKind, NodeFault, PROGRAM_SEEDS, STEP_WITHIN_DEFAULT, Scenario, Target,
};

const KEY: &str = "command_faults";

/// Reads the table. That must come before the steps and nemeses, which refer to it.
pub(super) fn definitions(f: &Fields<'_>) -> Vec<CommandFault> {
    let entries =
        f.entries(KEY, "Faults that are commands, by their names. `explore` adds them.", definition);
    let all: Vec<_> = entries.into_iter().map(|(name, fault)| CommandFault { name, ..fault }).collect();
    if all.iter().any(|fault| fault.name == "all") {
        f.report(KEY, "a fault cannot be called `all`, which `heal` takes for every fault", "rename it");
    }
    f.context.command_faults.get_or_init(|| all).clone()
}

/// Reads the fault `command`.
pub(super) fn strike(f: &Fields<'_>, key: &'static str) -> FaultKind {
    let all = f.context.command_faults.get().map_or(&[][..], Vec::as_slice);
    let name = f.value(key, "damage", &schema::text, |given| {
        if all.is_empty() || given.node.as_text().is_none() {
            let help = "put the command into a table `[command_faults.NAME]`, and write that name here";
            given.report("`command` must name a fault that the file defines", help);
            return None;
        }
        given.known("command fault", all.iter().map(|fault| fault.name.as_str()))
    });
    let name = name.required();
    let on =
        f.target("on").about("For `command`, the nodes, in place of those of its definition.").optional();
    let seed = f
        .integer("seed", 0..=PROGRAM_SEEDS - 1)
        .about("For `command`, the value of `{{seed}}`. By default, each strike has another.")
        .optional();

    let Some(index) = all.iter().position(|fault| fault.name == name) else {
        // The mistake has been reported, so this is never run.
        return FaultKind::Isolate(Target::All);
    };
    let defined = &all[index];
    let is_instant = defined.is_instant();
    if is_instant {
        f.ignores("hold", "the fault has neither `undo` nor `down`");
    }
    FaultKind::Nodes(NodeFault::Command { index, is_instant, seed }, on.unwrap_or_else(|| defined.on.clone()))
}

/// Reports a fault with `down` that may strike a member. Its peers would take the machine that runs the command for the node.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    let defined = &scenario.command_faults;
    let strikes = scenario.faults().filter_map(|fault| match &fault.kind {
        FaultKind::Nodes(NodeFault::Command { index, .. }, on) => Some((&defined[*index], on)),
        _ => None,
    });
    let members = || scenario.nodes.iter().filter(|node| node.cluster).map(|node| &node.name);
    // A node is a member by default, also if it only sends a load. It takes two for a cluster.
    if members().count() < 2 {
        return;
    }

    for (fault, on) in defined.iter().map(|it| (it, &it.on)).chain(strikes).filter(|(it, _)| it.is_down) {
        let named = if let Target::Nodes(nodes) = on { Some(nodes.as_slice()) } else { on.group() };
        if let Some(member) = members().find(|member| named.is_none_or(|nodes| nodes.contains(member))) {
            let message = format!(
                "the fault `{}` has `down`, so it cannot reach `{member}`, which is in a Regatta cluster",
                fault.name
            );
            return f.flaw(KEY, message, "limit `on` to nodes with programs or with `cluster = false`");
        }
    }
}

/// Adds the time of the commands to each step that may wait for them, unless the step has its own `within`.
pub(super) fn allow_for_commands(f: &Fields<'_>, scenario: &mut Scenario) {
    let defined = &scenario.command_faults;
    let to_heal = defined.iter().map(|it| it.within.saturating_add(it.undo_within())).max();
    for (step_index, step) in scenario.steps.iter_mut().enumerate() {
        let time = match &step.action {
            Action::Fault(fault) => match fault.kind {
                FaultKind::Nodes(NodeFault::Command { index, .. }, _) => defined[index].within,
                _ => continue,
            },
            Action::Heal(_) => to_heal.unwrap_or(Duration::ZERO),
            _ => continue,
        };
        if !f.nth("step", step_index).has("within") {
            step.within = step.within.saturating_add(time);
        }
    }
}

fn definition(f: &Fields<'_>) -> CommandFault {
    f.needs("key", "command");
    let lists = lists(f, &Scope::default()).into_iter().collect();
    let commands = Commands::new(f, Scope { lists, ..Scope::default() });
    CommandFault {
        name: String::new(),
        on: f.target("on").about("The nodes that it strikes.").required(),
        command: commands
            .command(f)
            .about("What runs on each node of `on`, in turn, when the fault begins.")
            .required(),
        undo: commands
            .under(f, "undo")
            .about(
                "What runs on those nodes when the fault ends. It is repeated if it fails, so it must be \
                 safe to repeat.",
            )
            .optional(),
        is_down: f
            .flag("down")
            .about(
                "Whether the nodes are down from before `command` until after `undo`. They cannot be \
                 members of a Regatta cluster.",
            )
            .or(false),
        within: f.time("within").about("How long one attempt of a command may take.").or(STEP_WITHIN_DEFAULT),
    }
}
