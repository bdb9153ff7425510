//! Keeps a service from being blamed for a call that the simulator does not model, and from passing with one.

use std::io::{self, Write};

use regatta_node::world::Sim;
use regatta_os::system::blocking_call;
use regatta_os::threads::{Limit, Threads};
use regatta_scenario::document::{Finding, Outcome};
use regatta_text::printable;

use super::play::{STANDSTILL, ScenarioRunner};
use super::session::finding;
use super::verdict::RunReport;

/// The finding of a run in which a thread has made such a call.
pub(crate) const LIMIT: &str = "a limit of the harness";

/// Names what keeps a simulation from going on, long before it is given up.
pub(super) fn warn(sim: &Sim, runner: &ScenarioRunner) {
    let Some(limit) = sim.threads().and_then(|threads| blocking_call(threads, false)) else {
        return runner.warn_of_standstill();
    };
    let message = format!(
        "virtual time stands still in {}, which is given up after {} s of that; {} on `{}` has met {LIMIT}: {}",
        runner.session.scenario.title(),
        runner.patience().as_secs(),
        limit.caller.name,
        limit.caller.node,
        explain(&limit).replace('\n', "; ")
    );
    let _unseen = writeln!(io::stderr(), "warning: {}", printable(&message));
}

/// Corrects the findings of a simulation that has ended or was given up.
pub(super) fn judge(sim: &Sim, report: &mut RunReport) {
    let Some(threads) = sim.threads() else { return };
    let Some(limit) = threads.limit() else { return judge_standstill(threads, report) };

    let mut values = limit.stack();
    let may_follow = |found: &mut Finding| matches!(found.outcome, Outcome::Fail | Outcome::Invalid);
    for Finding { what, message, .. } in report.findings.extract_if(.., may_follow) {
        values += &format!(
            "\nthis may follow from the call: {what}: {}",
            message.lines().next().unwrap_or_default()
        );
    }
    report.findings.push(unsupported(&limit, values));
}

/// The other findings are older than the standstill, so they stay.
fn judge_standstill(threads: &Threads, report: &mut RunReport) {
    let Some(found) = report.findings.iter_mut().find(|found| found.what == STANDSTILL) else { return };
    if let Some(limit) = blocking_call(threads, true) {
        *found = Finding { line: found.line, ..unsupported(&limit, limit.stack()) };
    } else if let Some((node, thread)) = threads.running() {
        report.notes.push(format!(
            "{thread} on `{node}` has kept its turn. If it spins until another thread acts, that is {LIMIT}, which runs one \
             thread at a time: add the crate with the loop to `preempt` in `[package.metadata.regatta]` and use \
             `regatta --profile explore run`, or call `thread::yield_now` in the loop"
        ));
    }
}

fn unsupported(limit: &Limit, values: String) -> Finding {
    Finding { values: Some(values), ..finding(Outcome::Unsupported, LIMIT, explain(limit)) }
}

/// The first line is the same for each seed.
fn explain(Limit { call, remedy, .. }: &Limit) -> String {
    format!("the simulator does not model {call}\n{remedy}, or use `--world process`")
}
