//! Keeps a service from being blamed for a call that the simulator does not model, and from passing with one.

use std::io::{self, Write};

use regatta_node::world::Sim;
use regatta_os::linked::blocking_call;
use regatta_os::threads::{Limit, Threads};
use regatta_scenario::document::finding::{self, Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::{Scenario, World};
use regatta_text::printable;

use super::play::ScenarioRunner;
use super::programs;
use super::verdict::RunReport;

/// Names what keeps a simulation from going on, long before it is given up.
pub(super) fn warn(sim: &Sim, runner: &ScenarioRunner) {
    if let Some(running) = programs::running(sim, &runner.session.scenario) {
        let title = runner.session.scenario.title();
        let seconds = runner.patience().as_secs();
        let message = format!(
            "virtual time stands still in {title}, which is given up after {seconds} s of that; {running} has the turn"
        );
        let _unseen = writeln!(io::stderr(), "warning: {}", printable(&message));
        return;
    }
    let Some(limit) = sim.threads().and_then(|threads| blocking_call(threads, false)) else {
        return runner.warn_of_standstill();
    };
    let message = format!(
        "virtual time stands still in {}, which is given up after {} s of that; {} on `{}` has met a limit of the harness: {}",
        runner.session.scenario.title(),
        runner.patience().as_secs(),
        limit.caller.name,
        limit.caller.node,
        explain(&limit, &runner.session.scenario).replace('\n', "; ")
    );
    let _unseen = writeln!(io::stderr(), "warning: {}", printable(&message));
}

/// Corrects the findings of a simulation that has ended or was given up.
pub(super) fn judge(sim: &Sim, report: &mut RunReport) {
    let Some(threads) = sim.threads() else { return };
    let Some(limit) = threads.limit() else { return judge_standstill(threads, report) };

    let found = unsupported(&limit, &report.scenario);
    report.overrule(found, "the call");
}

/// The other findings are older than the standstill, so they stay.
fn judge_standstill(threads: &Threads, report: &mut RunReport) {
    let Some(found) = report.result.findings.iter_mut().find(|found| found.subject == Subject::Standstill)
    else {
        return;
    };
    if let Some(limit) = blocking_call(threads, true) {
        *found = Finding { line: found.line, ..unsupported(&limit, &report.scenario) };
    } else if let Some((node, thread)) = threads.running() {
        report.notes.push(format!(
            "{thread} on `{node}` has kept its turn. If it spins until another thread acts, that is a limit of the harness, which \
             runs one thread at a time: add the crate with the loop to `preempt` in `[package.metadata.regatta]` and use \
             `regatta --profile explore run`, or call `thread::yield_now` in the loop"
        ).into());
    }
}

fn unsupported(limit: &Limit, scenario: &Scenario) -> Finding {
    let found = of_limit(finding::Limit::Call(limit.call.to_string()), explain(limit, scenario));
    Finding { values: Some(limit.stack()), ..found }
}

pub(super) fn of_limit(limit: finding::Limit, message: String) -> Finding {
    Finding { kind: Kind::Limit(limit), ..Finding::new(Outcome::Unsupported, Subject::Limit, message) }
}

fn explain(Limit { call, remedy, .. }: &Limit, scenario: &Scenario) -> String {
    let world = if scenario.has_commands() { World::Namespace } else { World::Process };
    format!("the simulator does not model {call}\n{remedy}, or use `--world {world}`")
}
