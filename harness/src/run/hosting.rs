//! Says where a service has fared differently from a program of its own: in its end, its panic hook and its `static`s.

use regatta_node::history::{Event, EventKind, SERVICE_FAILED, panics};
use regatta_node::instrument::Hosting;
use regatta_node::world::RunContext;
use regatta_os::threads::STATIC_REMEDY;
use regatta_scenario::World;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::finding::Subject;
use regatta_text::name_text;

use super::verdict::RunReport;

/// Adds findings and notes to the report of a run whose nodes have ended.
pub(super) fn judge(context: &RunContext, report: &mut RunReport) {
    let hosting = context.shared.instruments.observed.lock().hosting.clone();
    for behaviour in &hosting.returned {
        let returned =
            format!("the function of `{}` has returned, which would end its program", name_text(behaviour));
        if hosting.outlived.contains(behaviour) {
            let remedy = "join those threads; if the real `main` goes on, end the function with `loop { thread::park() }`";
            report.add(
                Outcome::Invalid,
                Subject::always_on(OUTLIVED),
                format!("{returned}, but its threads went on serving\n{remedy}"),
            );
        } else {
            report
                .notes
                .push(format!("{returned}; here, any threads and tasks that it has left go on").into());
        }
    }

    if hosting.has_lost_hook {
        report.notes.push(LOST_HOOK.into());
    }

    if matches!(report.world, World::Sim | World::Inproc) && report.failure().is_some() {
        let failures = context.shared.recorder.select(&|event| failed_after_reuse(event, &hosting).is_some());
        report.add_notes(failures.first().and_then(|event| failed_after_reuse(event, &hosting)).map(|node| {
            format!(
                "`{node}` has failed soon after starting a service that had run in this program before. If the failure says that \
                 something is already set, open or running, the likely cause is a `static` or the process id, which \
                 all starts share: {STATIC_REMEDY}"
            )
        }));
    }
}

/// The node, if the event is a failure at the first start that meets the `static`s of another start.
fn failed_after_reuse<'a>(event: &'a Event, hosting: &Hosting) -> Option<&'a str> {
    let (node, text) = match &event.kind {
        EventKind::Recorded { node, kind, value, .. } if kind == SERVICE_FAILED => (node, value.as_str()?),
        EventKind::Exited { node, .. } => (node, panics::message(event)?),
        EventKind::TaskPanicked { node, message, .. } => (node.as_ref()?, message.as_str()),
        _ => return None,
    };
    let since_ns = event.at_ns.checked_sub(*hosting.first_reuse_ns.get(node)?)?;
    (since_ns <= START_NS_MAX && !is_about_data(text)).then_some(node)
}

/// Whether a failure is plainly one of recovery. The failure of a `static` can have any text, such as `Err(())`.
fn is_about_data(text: &str) -> bool {
    let text = text.to_lowercase();
    !text.contains("already") && DAMAGE.iter().any(|word| text.contains(word))
}

/// How errors say that stored data is damaged or gone.
const DAMAGE: [&str; 12] = [
    "checksum",
    "corrupt",
    "decode",
    "header",
    "invaliddata",
    "lost",
    "missing",
    "no such file",
    "parse",
    "torn",
    "truncated",
    "unexpectedeof",
];
const OUTLIVED: &str = "`main` outlives its server";
const LOST_HOOK: &str = "a service has called `panic::take_hook`: unless its own hook always calls the hook that it has taken, \
                         the harness may have missed a panic of a task or a thread";
/// A service sets its `static`s up within this time, even if it first recovers its files.
const START_NS_MAX: u64 = 2_000_000_000;
