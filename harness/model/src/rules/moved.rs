//! A file that names a drill which is a test now does not check what it was written for, so it must not pass.

use std::collections::BTreeSet;

use regatta_harness::history::Violation;
use regatta_harness::scenario::Scenario;
use regatta_harness::scenario::model::Action;
use serde::Deserialize as _;

use crate::trace::{Act, DrillName};

/// It reads the file and not the trace, because a player may skip an act.
pub(super) fn drills(scenario: &Scenario) -> Option<Violation> {
    let mut lines = BTreeSet::new();
    for step in &scenario.steps {
        if let Action::Act { with, .. } = &step.action
            && let Ok(Act::Drill { of: DrillName::Moved(moved), .. }) = Act::deserialize(with)
        {
            lines.insert(format!("`{}` is in {}", moved.name, moved.tests));
        }
    }

    if lines.is_empty() {
        return None;
    }
    let what = "the drills that are now tests of Regatta; remove their steps, and run those tests";
    Some(Violation::unjudged(what, Vec::from_iter(lines).join("\n")))
}
