//! All work that has begun is finished.

use std::collections::BTreeSet;

use super::checker::{History, Problems, seconds};

/// The name of this checker, and the kinds of the events that it reads.
pub(crate) const FINISHED: &str = "finished";
pub(crate) const BEGUN: &str = "work has begun";
pub(crate) const DONE: &str = "work is finished";

pub(crate) fn check(history: &History) -> Result<(), String> {
    let begun = history.recorded::<&str>(BEGUN)?;
    let mut known: BTreeSet<&str> = history.recorded(DONE)?.into_iter().map(|(_, work)| work).collect();
    let mut problems = Problems::default();
    for (at_ns, work) in begun.into_iter().filter(|(_, work)| known.insert(work)) {
        problems
            .add(|| format!("`{}` began at {}, and was never finished", work.escape_debug(), seconds(at_ns)));
    }
    problems.report()
}
