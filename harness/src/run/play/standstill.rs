//! A run that stands still: how long it may, and the finding that says where it stood and which process was busy.
//!
//! A simulation whose virtual time advances has no limit in real time. In the other worlds, the nodes get the
//! scenario's `timeout` to answer after the last step, within `ANSWER_WITHIN_MIN` and `ANSWER_WITHIN_MAX`.
//!
//! If a simulated node is stuck while it holds a lock of its runtime, the harness cannot list its processes, so the
//! finding names no process.

use std::io::{self, Write};
use std::num::NonZeroU32;
use std::time::Duration;

use futures_util::future::join_all;
use regatta_node::world::{NodeCommand, NodeHandle};
use regatta_os::threads::Listing;
use regatta_scenario::World;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Rule;
use regatta_text::printable;
use tokio::time::{sleep, timeout};

use super::runner::{ScenarioRunner, Stage};
use crate::run::session::Session;
use crate::run::verdict::{Artifacts, RunReport, blame, judge_violations, registries};
use crate::world::unless_deadlocked;

/// How long a run may stand still, however short its timeout is. In `sim`, a timeout says little about real time.
pub(crate) const STANDSTILL_MIN: Duration = Duration::from_secs(5);

/// How long nodes may take to answer after the last step: in a run that has failed, and at most in any other.
const ANSWER_WITHIN_MIN: Duration = Duration::from_secs(5);
const ANSWER_WITHIN_MAX: Duration = Duration::from_secs(60);
/// How often the pulse of a run in real time beats within the time that it may stand still.
const BEATS: u32 = 10;

impl ScenarioRunner {
    /// How long the run may stand still. A person at a prompt may take any time.
    pub(crate) fn patience(&self) -> Duration {
        let Session { scenario, options, world, .. } = &*self.session;
        // In real time, the scenario's timeout has the factor already.
        let factor = options.time_factor.filter(|_| *world == World::Sim).map_or(1, NonZeroU32::get);
        let of_scenario = scenario.timeout.max(STANDSTILL_MIN).saturating_mul(factor);

        match options.breakpoint {
            // A simulation is watched until it has reached its moment, which a standstill would keep it from.
            Some(_) if options.moment.is_none() || *world != World::Sim => Duration::MAX,
            _ => options.standstill_max.unwrap_or(of_scenario),
        }
    }

    /// In real time: shows for ever that nothing blocks the run's thread.
    pub(crate) async fn beat(&self) {
        loop {
            self.session.cluster.context().pulse.beat();
            sleep(self.patience() / BEATS).await;
        }
    }

    /// Waits until the nodes have reported everything that has happened on them, which those in other OS processes do with
    /// a delay. Returns the nodes that cannot, because a process blocks their thread; each is a finding.
    pub(super) async fn collect_reports(&self) -> Vec<NodeHandle> {
        let within = if self.session.has_findings() {
            ANSWER_WITHIN_MIN
        } else {
            self.patience().clamp(ANSWER_WITHIN_MIN, ANSWER_WITHIN_MAX)
        };
        // A node reports before it replies.
        let silent = self.unpaused_nodes().map(|node| {
            let reply = timeout(within, node.ask::<bool>(NodeCommand::IsIdle));
            async move { reply.await.is_err().then_some(node) }
        });
        let silent: Vec<NodeHandle> = join_all(silent).await.into_iter().flatten().collect();
        // Looking starts a thread, which a simulation would report as one of the service.
        if silent.is_empty() {
            return silent;
        }

        let busy = self.session.cluster.busy(&silent).await.unwrap_or_default();
        let mut blocked = Vec::new();
        for node in silent {
            let Some(process) = busy.iter().find(|busy| busy.node == node.name && busy.is_blocking()) else {
                continue;
            };
            let message = format!("node `{}` did not answer for {} s", node.name, within.as_secs_f64());
            let found = blame(Subject::Standstill, &message, Some(std::slice::from_ref(process)));
            self.session.find(Finding { kind: Kind::Standstill, ..found });
            blocked.push(node);
        }
        blocked
    }

    /// Names what keeps a simulation from going on, long before it is given up. Runs on another thread.
    pub(crate) fn warn_of_standstill(&self) {
        let Session { cluster, scenario, .. } = &*self.session;
        if *self.stage.lock() == Stage::Verdict {
            return;
        }
        let Ok(tokio) = tokio::runtime::Builder::new_current_thread().enable_time().build() else { return };

        let title = scenario.title();
        let seconds = self.patience().as_secs();
        let message =
            format!("virtual time stands still in {title}, which is given up after {seconds} s of that");
        let found = blame(
            Subject::Standstill,
            &message,
            tokio.block_on(cluster.busy(&cluster.with_threads())).as_deref(),
        );
        let _unseen = writeln!(io::stderr(), "warning: {}", printable(&found.message.replace('\n', "; ")));
    }

    /// Completes the report of a run whose thread stands still. Runs on another thread.
    ///
    /// # Errors
    /// The operating system provides no tokio runtime.
    pub(crate) fn give_up(&self, report: &mut RunReport) -> io::Result<()> {
        let session = &*self.session;
        let tokio = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let stage = *self.stage.lock();
        let (line, position) = match stage {
            Stage::Steps => {
                let (line, position) = self.position();
                (line, position.to_string())
            }
            Stage::Verdict => (None, self.judging()),
            Stage::Shutdown => (None, "while the nodes shut down".to_owned()),
        };
        let runs_processes = session.world == World::Sim && stage != Stage::Verdict;
        let what = if runs_processes { "virtual time stood still" } else { "it made no progress" };
        let seconds = self.patience().as_secs_f64();
        let message = format!(
            "the run was given up {position}: {what} for {seconds} s of real time; a longer `timeout` allows more"
        );
        let found = if runs_processes {
            blame(
                Subject::Standstill,
                &message,
                tokio.block_on(session.cluster.busy(&session.cluster.with_threads())).as_deref(),
            )
        } else {
            Finding::new(Outcome::Fail, Subject::Standstill, message)
        };

        judge_violations(session);
        report.findings = session.results.lock().findings.clone();
        report.findings.push(Finding { line, kind: Kind::Standstill, ..found });
        (report.exits, report.exits_left_out) = session.exits();

        let mut artifacts = tokio.block_on(Artifacts::recorded(session));
        artifacts.threads = session.cluster.list_threads(Listing::All);
        let session = self.session.clone();
        artifacts.registries = unless_deadlocked(move || registries(&session)).unwrap_or_default();
        report.artifacts = Some(Box::new(artifacts));
        Ok(())
    }

    /// What the run does while it gives its verdict.
    fn judging(&self) -> String {
        let checkers = self.session.scenario.expectations.iter().filter_map(|it| match &it.rule {
            Rule::History(checker) => Some(format!("`{checker}`")),
            _ => None,
        });
        match checkers.collect::<Vec<_>>().join(", ") {
            none if none.is_empty() => "while its expectations were judged".to_owned(),
            checkers => format!("while its history was checked by {checkers}"),
        }
    }
}
