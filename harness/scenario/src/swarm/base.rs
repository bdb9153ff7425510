//! What the files of all seeds share: failed steps are no findings, and a calm phase follows the last one.

use std::time::Duration;

use super::duration;
use crate::draft::Draft;
use crate::model::{Scenario, Tolerance};
use crate::tree::{Node, Table};

/// The longest calm phase.
const CALM: Duration = Duration::from_secs(60);
/// The time that steps get beyond the file's timeout, because faults delay them.
const EXTRA_TIME: Duration = Duration::from_secs(120);

/// The scenario, prepared for added faults.
pub(super) fn of(scenario: &Scenario) -> Draft {
    let draft = Draft::of(scenario, scenario.seed.unwrap_or(1));
    let mut draft = draft.tolerating(Tolerance::FailedSteps).tolerating(Tolerance::IdleFaults);

    let tree = draft.tree_mut();
    tree.set("timeout", duration(scenario.timeout.saturating_add(EXTRA_TIME)));
    tree.set("calm", duration(scenario.calm.unwrap_or(CALM)));
    heal_only_own_faults(tree);
    draft
}

/// `heal = "all"` would end the added faults too, for the rest of the run. This lists the faults of the file instead.
fn heal_only_own_faults(tree: &mut Table) {
    let heals_all = |step: &Table| step.text("heal") == Some("all");
    if !tree.tables("step").any(heals_all) {
        return;
    }

    let mut begun = Vec::new();
    let mut first_heal = None;
    for (index, step) in tree.tables_mut("step").enumerate() {
        if let Some(fault) = step.get_mut("fault").and_then(Node::as_table_mut) {
            begun.push(Node::text(id_or(fault, format!("explore-fault-{}", index + 1))));
        } else if heals_all(step) {
            first_heal.get_or_insert_with(|| id_or(step, "explore-heal".to_owned()));
            if begun.is_empty() {
                step.remove(&["heal", "within"]);
                step.set("sleep", Node::text("1ms"));
            } else {
                step.set("heal", begun.drain(..).collect::<Node>());
            }
        }
    }

    let Some(first_heal) = first_heal else { return };
    for nemesis in tree.tables_mut("nemesis").filter(|nemesis| nemesis.get("until").is_none()) {
        nemesis.set("until", Node::text(&first_heal));
    }
}

/// The id of a table, which gets this one if it has none.
fn id_or(table: &mut Table, id: String) -> String {
    let id = table.text("id").map_or(id, str::to_owned);
    table.set("id", Node::text(&id));
    id
}
