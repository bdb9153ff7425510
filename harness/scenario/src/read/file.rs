//! The file as a whole.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use serde_json::json;

use super::cluster::{nodes, processes, trust};
use super::expect::{expectation, snapshot};
use super::fault::{nemesis, network};
use super::fields::Fields;
use super::load::{gate, load};
use super::step::step;
use crate::diagnostic::Problem;
use crate::model::{Action, Cell, Rule, Scenario, TIMEOUT_DEFAULT, Trust, World};
use crate::name_text;

/// Where a cell comes from.
#[derive(Default)]
pub(super) struct Source {
    /// The name of the file.
    pub(super) file: PathBuf,
    pub(super) text: Arc<str>,
    pub(super) cell: Cell,
    /// Which of the file's cells it is, from 0.
    pub(super) cell_index: usize,
}

/// Reads and checks one cell of a file.
pub(super) fn scenario(f: &Fields<'_>, source: Source) -> Scenario {
    // The matrix was read before, and its values put in.
    let value = json!({ "type": ["integer", "number", "string", "boolean"] });
    let values = json!({ "type": "array", "minItems": 1, "items": value });
    f.ask("matrix", "", json!({ "type": "object", "additionalProperties": values }));
    f.describe_key("matrix", "One run for each combination of values.");
    let scenario = Scenario {
        name: name_text(source.file.file_stem().unwrap_or_default()),
        file: source.file,
        source: source.text,
        cell: source.cell,
        cell_index: source.cell_index,
        about: f
            .text("about", "Two nodes exchange messages.")
            .about("Why the scenario exists.")
            .not_empty()
            .required(),
        tags: f
            .texts("tags", "registry")
            .about("For filters; `long` excludes it from ordinary runs.")
            .or_default(),
        seed: f.integer("seed", 0..=u64::MAX).about("Decides every random choice.").optional(),
        timeout: f.time("timeout").about("When the run is given up.").or(TIMEOUT_DEFAULT),
        worlds: f
            .words("worlds")
            .about("Where it can run; the first is the default.")
            .not_empty()
            .or(vec![World::Inproc]),
        trust: trust(f),
        nodes: f.tables("node", "The nodes.", nodes).not_empty().required().concat(),
        network: f.table("network", network).about("What the network does to packets.").or_default(),
        processes: f
            .tables("process", "Processes that start with their node.", processes)
            .or_default()
            .concat(),
        steps: f.tables("step", "What happens, in order.", step).or_default(),
        nemeses: f.tables("nemesis", "Faults, at random or at given times.", nemesis).or_default(),
        expectations: f.tables("expect", "What must hold.", expectation).or_default(),
        snapshots: f
            .tables("snapshot", "Views that are compared with an accepted text.", snapshot)
            .or_default(),
        loads: f.tables("load", "Measured traffic.", load).or_default(),
        gates: f.tables("gate", "Bounds on figures.", gate).or_default(),
        needs: BTreeSet::new(),
    };
    if scenario.network.is_shaped() {
        f.needs("key", "network");
    }
    let role = |trust: &Trust| matches!(trust, Trust::Issued { role: Some(role), .. } if role != "member");
    if scenario.nodes.iter().any(|node| scenario.trust.get(&node.trust).is_some_and(role)) {
        f.needs("key", "role");
    }
    f.finish();
    if f.is_right() {
        check(f, &scenario);
    }
    Scenario { needs: f.context.needs.take(), ..scenario }
}

/// Reports what is wrong between the tables of a file, each of which is right.
fn check(f: &Fields<'_>, scenario: &Scenario) {
    let report = |line: usize, message: String, help: &str| {
        let text = f.context.text;
        let start: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
        let length = text[start..].lines().next().map_or(0, |line| line.trim_end().len());
        f.context.problems.report(Problem::new(start..start + length, message).help(help));
    };
    if scenario.about.trim().is_empty() {
        f.report("about", "`about` is empty", "say why the scenario exists");
    }
    if scenario.worlds.iter().enumerate().any(|(at, world)| scenario.worlds[..at].contains(world)) {
        f.report("worlds", "a world is listed twice", None);
    }
    if scenario.steps.is_empty() && scenario.expectations.is_empty() && scenario.loads.is_empty() {
        let help = "add a [[step]], for example `await = \"nodes.all(n, n.running)\"`";
        f.report("", "the scenario does nothing: it has no step, expectation or load", help);
    }
    for load in &scenario.loads {
        let started = |action: &Action| matches!(action, Action::Load(loads) if loads.contains(&load.id));
        let steps = scenario.steps.iter().filter(|step| started(&step.action)).count();
        match steps + usize::from(load.after.is_some()) {
            0 => {
                let help = format!("give it `after = …`, or add a step `load = \"{}\"`", load.id);
                report(load.line, format!("nothing starts the load `{}`", load.id), &help);
            }
            1 => {}
            _ => {
                let help = "either `after` or one `load` step starts it; write a [[load]] for each time";
                report(load.line, format!("the load `{}` is started more than once", load.id), help);
            }
        }
    }
    // An expectation that is judged at the end cannot be a point before it.
    let late = |id: &str| {
        let expectation = scenario.expectations.iter().find(|expectation| expectation.id == id)?;
        match &expectation.rule {
            Rule::Eventually { .. } | Rule::Sometimes(_) | Rule::Finally { after: Some(_), .. } => None,
            _ => Some(expectation.kind),
        }
    };
    let of_expectations = scenario.expectations.iter().flat_map(|expectation| {
        let after = if let Rule::Finally { after, .. } = &expectation.rule { after } else { &None };
        [&expectation.since, &expectation.until, after].map(|point| (expectation.line, point))
    });
    let of_loads = scenario.loads.iter().map(|load| (load.line, &load.after));
    for (line, point) in of_loads.chain(of_expectations) {
        if let Some(id) = point
            && let Some(rule) = late(id)
        {
            let message =
                format!("`{id}` is never reached as a point: `{rule}` is judged when the run has ended");
            report(line, message, "use a step, a load, or an expectation with `eventually` or `sometimes`");
        }
    }
}
