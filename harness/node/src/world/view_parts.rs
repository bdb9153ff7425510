//! Which large parts of a node's view a scenario reads: views are taken often, and the other parts are left
//! out.

use std::collections::BTreeSet;

use regatta_scenario::Scenario;
use regatta_scenario::condition::Condition;
use regatta_scenario::model::{Action, Rule, View};
use serde::{Deserialize, Serialize};

/// Up to so many global names are in every view: reports and events show them.
const NAMES_ALWAYS: usize = 1_000;
/// The built-in checkers that do not read the nodes' global names.
const CHECKERS_WITHOUT_NAMES: [&str; 7] =
    ["order", "delivery", "down-once", "linearizable", "answers-again", "no-panic", "jepsen"];

/// The large parts of views that a scenario reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ViewParts {
    /// All global names with their owners.
    names: bool,
    /// The agreed view as text.
    pub view: bool,
    /// Processes.
    pub processes: bool,
    /// Groups with their members.
    pub groups: bool,
    /// Resident memory of the node's OS process.
    pub(crate) memory: bool,
    /// Whether the node is ready.
    pub(crate) readiness: bool,
}

impl ViewParts {
    /// All parts that a look leaves unchanged, for a run that stops at a prompt, perhaps at a condition. Following `ready` starts
    /// probes, so the run would no longer be the one that has failed.
    pub fn at_prompt(scenario: &Scenario, condition: Option<&Condition>) -> Self {
        let readiness =
            conditions(scenario).chain(condition).flat_map(Condition::words).any(|it| it == "ready");
        Self { names: true, view: true, processes: true, groups: true, memory: true, readiness }
    }

    /// What the conditions, snapshots and checkers of a scenario read.
    pub fn of(scenario: &Scenario) -> Self {
        let words = words(scenario);
        let in_steps = scenario.steps.iter().filter_map(|step| match step.action {
            Action::Snapshot(view) => Some(view),
            _ => None,
        });
        let views: BTreeSet<View> =
            scenario.snapshots.iter().map(|snapshot| snapshot.view).chain(in_steps).collect();
        let checks_names = scenario.expectations.iter().any(|expectation| match &expectation.rule {
            // The checks that are always on judge panics and the operations of clients.
            Rule::History(_) if expectation.is_implied() => false,
            Rule::History(checker) => !CHECKERS_WITHOUT_NAMES.contains(&checker.as_str()),
            _ => false,
        });
        Self {
            names: words.contains("names") || views.contains(&View::Registry) || checks_names,
            view: words.contains("view"),
            processes: words.contains("processes") || views.contains(&View::Processes),
            groups: words.contains("groups"),
            readiness: words.contains("ready"),
            memory: words.contains("memory_kib"),
        }
    }

    /// Whether the view of a node that knows `count` global names contains them.
    pub const fn names(self, count: usize) -> bool {
        self.names || count <= NAMES_ALWAYS
    }
}

/// All identifiers in the scenario's conditions: variables, fields and functions.
fn words(scenario: &Scenario) -> BTreeSet<&str> {
    conditions(scenario).flat_map(Condition::words).collect()
}

/// The conditions of the scenario's expectations and steps.
pub fn conditions(scenario: &Scenario) -> impl Iterator<Item = &Condition> {
    let expected = scenario.expectations.iter().filter_map(|expectation| expectation.rule.condition());
    let awaited = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Await { condition, .. } => Some(condition),
        _ => None,
    });
    expected.chain(awaited)
}

#[cfg(test)]
mod tests {
    use regatta_scenario::{Vocabulary, load_str};

    use super::*;

    fn parts(rest: &str) -> ViewParts {
        let text = format!("about = \"x\"\n[[node]]\nname = \"n\"\n{rest}");
        let cells = load_str("x.toml", &text, &Vocabulary::default());
        ViewParts::of(&cells.unwrap_or_else(|problems| panic!("{problems}"))[0])
    }

    #[test]
    fn many_names_are_shown_to_those_who_look_at_them() {
        let many = NAMES_ALWAYS + 1;
        let nothing = parts("[[step]]\nawait = \"nodes.all(n, n.names_digest == nodes[0].names_digest)\"\n");
        assert!(!nothing.names(many) && nothing.names(many - 1) && !nothing.view && !nothing.processes);
        assert!(parts("[[step]]\nawait = \"nodes[0].names.size() == 1\"\n").names(many));
        assert!(parts("[[expect]]\nid = \"e\"\nalways = \"names.size() == 0\"\n").names(many));
        assert!(parts("[[expect]]\nid = \"e\"\nhistory = \"names\"\n").names(many));
        assert!(!parts("[[expect]]\nid = \"e\"\nhistory = \"order\"\n").names(many));
        assert!(!parts("[[expect]]\nid = \"e\"\nhistory = \"no-panic\"\n").names(many));
        assert!(parts("[[step]]\nid = \"s\"\nsnapshot = \"registry\"\n").names(many));
        assert!(parts("[[step]]\nid = \"s\"\nsnapshot = \"processes\"\n").processes);
        assert!(parts("[[step]]\nawait = \"nodes[0].view == 'n'\"\n").view);
    }
}
