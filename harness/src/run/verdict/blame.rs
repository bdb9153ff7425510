//! Names the process that keeps a run from going on.

use regatta_node::world::Busy;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_text::name_text;

/// Busy processes that a finding lists.
const BUSY_SHOWN_MAX: usize = 5;

/// A finding whose second line names the busiest of these processes. `None` stands for a deadlocked node.
pub(crate) fn blame(subject: Subject, message: &str, busy: Option<&[Busy]>) -> Finding {
    let Some(busy) = busy else {
        let cause = "the processes cannot be listed: a node holds a lock of its runtime, as in a deadlock";
        return Finding::new(Outcome::Fail, subject, format!("{message}\n{cause}"));
    };

    let named = |busy: &Busy| match busy.process.as_str() {
        "" => format!("{} on {}", busy.thread.as_deref().unwrap_or("a task of tokio"), busy.node),
        process => format!("`{}` on {}", name_text(process), busy.node),
    };
    let Some(busiest) = busy.first() else {
        let cause = "no process was running; look for a task that a process has spawned, or a destructor";
        return Finding::new(Outcome::Fail, subject, format!("{message}\n{cause}"));
    };

    let cause = match busiest.thread {
        _ if !busiest.is_blocking() => "",
        Some(_) => ", which spins, or blocks in a call that is not simulated",
        None => ", which does not yield",
    };
    let noun = if busiest.process.is_empty() { "code" } else { "process" };
    let message = format!("{message}\nthe busiest {noun} is {}{cause}", named(busiest));
    let rows = busy.iter().take(BUSY_SHOWN_MAX);
    let rows = rows.map(|busy| format!("{} ran in {} of {} samples", named(busy), busy.hits, busy.samples));
    let values = (busy.len() > 1).then(|| rows.collect::<Vec<_>>().join("\n"));
    Finding { values, ..Finding::new(Outcome::Fail, subject, message) }
}
