//! All work that has begun is finished.

use std::collections::BTreeSet;

use super::checker::{History, Problems, seconds};

/// The name of this checker, and the kinds of the events that it reads.
pub const FINISHED: &str = "finished";
/// The kind of the event that begins a piece of work.
pub const BEGUN: &str = "work has begun";
/// The kind of the event that ends a piece of work.
pub const DONE: &str = "work is finished";

/// Fails with the work that has begun and is not finished.
pub fn check(history: &History) -> Result<(), String> {
    let begun = history.recorded::<&str>(BEGUN)?;
    let mut known: BTreeSet<&str> = history.recorded(DONE)?.into_iter().map(|(_, work)| work).collect();
    let mut problems = Problems::default();
    for (at_ns, work) in begun.into_iter().filter(|(_, work)| known.insert(work)) {
        problems
            .add(|| format!("`{}` began at {}, and was never finished", work.escape_debug(), seconds(at_ns)));
    }
    problems.report()
}
