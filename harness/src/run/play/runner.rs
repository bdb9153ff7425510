//! Plays the steps and loads of a scenario, and makes the report of the run.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::Pid;
use regatta_node::history::EventKind;
use regatta_node::world::{Cause, NodeCommand, NodeHandle, Task};
use regatta_os::linked;
use regatta_scenario::World;
use regatta_scenario::document::finding::{Kind, Position, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Point, StartMode, Step, Tolerance};
use tokio::sync::watch;
use tokio::time::timeout;

use super::stops::Stops;
use super::upgrade::judge_builds;
use crate::run::inject::{FaultInjector, time_to_stop};
use crate::run::observe::Monitor;
use crate::run::session::{Reached, Session, StepOutcome};
use crate::run::verdict::timeline::{self, timeline};
use crate::run::verdict::{
    Artifacts, RunReport, blame, collect_history, failed_service, is_judged, judge_always, judge_arguments,
    judge_exits, judge_expectations, judge_further, judge_violations, judged_bodies, linear,
};
use crate::world::{KeptNode, runs_programs};

/// The timeout of a run that waits for a person or for other runs.
pub(super) const TIMEOUT_INTERACTIVE: Duration = Duration::from_secs(24 * 3600);
/// How long the nodes may take to stop after a run.
const STOP_WITHIN: Duration = Duration::from_secs(30);
/// The check of what is left after that.
const NOTHING_LEFT: &str = "nothing is left";

/// Plays one run.
pub(crate) struct ScenarioRunner {
    pub(crate) session: Arc<Session>,
    pub(super) monitor: Arc<Monitor>,
    pub(super) injector: Arc<FaultInjector>,
    stops: Arc<Stops>,
    /// The next sequence number from each process to another. A process that was restarted begins anew.
    pub(super) sequences: Mutex<HashMap<(Pid, Pid), u64>>,
    /// Held by the load that has its turn.
    pub(super) turn: tokio::sync::Mutex<()>,
    pub(super) stage: Mutex<Stage>,
    /// How many steps have begun, or more than there are once all have ended. Another thread reads it without a lock, for which
    /// a simulation would wait in real time.
    steps_begun: AtomicUsize,
}

/// How far a run has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// It starts its nodes and does its steps.
    Steps,
    /// It judges its expectations.
    Verdict,
    /// It checks and stops its nodes.
    Shutdown,
}

impl ScenarioRunner {
    pub(crate) fn new(session: Arc<Session>) -> Arc<Self> {
        let monitor = Monitor::new(session.clone());
        let injector = FaultInjector::new(session.clone());
        Arc::new(Self {
            stops: Stops::new(&monitor, &injector),
            monitor,
            injector,
            session,
            sequences: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
            stage: Mutex::new(Stage::Steps),
            steps_begun: AtomicUsize::new(0),
        })
    }

    /// Plays the scenario to its end, and completes the report.
    pub(crate) async fn play(self: Arc<Self>, mut report: RunReport) -> RunReport {
        let Session { scenario, options, cluster, results, .. } = &*self.session;
        let waits = if self.session.world == World::Sim {
            // A moment may lie behind the timeout, so that has to come as it does without a breakpoint.
            options.breakpoint.is_some() && options.moment.is_none()
        } else {
            options.breakpoint.is_some() || options.turns.is_some()
        };
        let within = if waits { TIMEOUT_INTERACTIVE } else { scenario.timeout };
        let observing = self.session.cluster.spawn(self.monitor.clone().watch());
        let nemeses: Vec<Task<()>> = (0..scenario.nemeses.len())
            .map(|index| self.session.cluster.spawn(self.injector.clone().nemesis(index)))
            .collect();
        self.stops.start();
        let played = tokio::select! {
            biased;
            () = stopped(options.stop.clone()) => {
                observing.abort();
                let (_, position) = self.position();
                self.session.find(Finding::new(Outcome::Interrupted, Subject::Interrupted, position.to_string()));
                report.findings = std::mem::take(&mut results.lock().findings);
                (report.exits, report.exits_left_out) = self.session.exits();
                report.waits = self.monitor.waits();
                self.stops.close(&self.monitor).await;
                cluster.abandon();
                return report;
            }
            played = self.stops.limit(within, self.play_steps()) => played,
        };
        results.lock().steps_ended.get_or_insert(self.session.points.now());
        self.steps_begun.store(usize::MAX, Relaxed);
        self.injector.over.send_replace(true);
        let stopping = scenario.nodes.iter().map(|node| time_to_stop(scenario, &node.name)).max();
        let ends_within = STOP_WITHIN.max(stopping.unwrap_or_default().saturating_mul(2));
        let lifted = timeout(ends_within, async {
            for nemesis in nemeses {
                nemesis.join().await;
            }
        });
        if lifted.await.is_err() {
            let message = format!("its faults had not ended {} s after the last step", ends_within.as_secs());
            self.session.find(Finding::failure(Subject::Nemesis, Kind::LastingFaults, message));
        }
        if played.is_err() {
            let (line, position) = self.position();
            let within = within.as_secs_f64();
            if scenario.tolerates(Tolerance::FailedSteps) {
                self.session.note(format!("the `timeout` has ended the steps after {within} s, {position}"));
            } else {
                let message = format!(
                    "the run was given up after {within} s, {position}; `timeout` sets how long it may take"
                );
                let found = Finding::failure(Subject::Timeout, Kind::Timeout(position), message);
                self.session.find(Finding { line, ..found });
            }
        }
        self.recover().await;
        self.injector.check_at_end_of_run();
        self.stops.close(&self.monitor).await;
        observing.abort();
        let until = self.session.points.now();
        let blocked = self.collect_reports().await;

        cluster.settle_threads();
        *self.stage.lock() = Stage::Verdict;
        judge_exits(&self.session);
        // A checker may limit its own time.
        let grounds = linked::real(|| judge_expectations(&self.session, &self.monitor, until));
        judge_further(&self.session, until);
        judge_violations(&self.session);
        judge_builds(&self.session);
        judge_always(&self.session);
        judge_arguments(&self.session);

        *self.stage.lock() = Stage::Shutdown;
        if !self.session.has_findings() {
            self.check_nodes().await;
        }
        // After a failure anything may be left. That failure is the finding to read.
        let passed = !self.session.has_findings();
        if !passed && runs_programs(self.session.world) {
            self.monitor.label_waits().await;
        }
        report.evidence = Some(grounds.weigh(&self.session));
        if self.session.has_findings() || options.explain {
            linear::export(&self.session, || collect_history(&self.session, until));
            report.artifacts = Some(Box::new(Artifacts::collect(&self.session).await));
        }
        blocked.iter().for_each(|node| cluster.abandon_node(node));
        if self.session.world == World::Docker && options.docker.keep {
            report.kept = self.keep_nodes().await;
        }
        self.shut_down(passed).await;
        judge_violations(&self.session);
        if report.artifacts.is_none() && self.session.has_findings() {
            report.artifacts = Some(Box::new(Artifacts::collect(&self.session).await));
        }

        (report.exits, report.exits_left_out) = self.session.exits();
        if self.session.has_findings() {
            report.waits = self.monitor.waits();
        }
        report.is_partly_judged = !scenario.expectations.iter().all(|it| is_judged(&self.session, it));
        report.judged_bodies = judged_bodies(&self.session);
        report.detection = self.monitor.detection(until);
        report.timeline = timeline(scenario, &self.session.shared.recorder.select(&timeline::is_shown));
        let mut results = results.lock();
        report.findings = std::mem::take(&mut results.findings);
        report.notes = results.take_notes();
        report.accepted = std::mem::take(&mut results.accepted);
        let figures = scenario.loads.iter().filter_map(|load| results.loads.remove_entry(&load.id));
        report.figures = figures.collect();
        report
    }

    /// Plays the calm phase and lets the service come to rest, unless the run has failed.
    async fn recover(&self) {
        let Session { scenario, points, .. } = &*self.session;
        let has_failed = || self.session.has_findings() || failed_service(&self.session).is_some();

        let begun = points.now();
        if let Some(within) = scenario.calm.filter(|_| !has_failed()) {
            self.stops.during(self.calm(within)).await;
        }
        self.injector.settle_commands().await;
        let calm_left = scenario.calm.map(|within| within.saturating_sub(points.now() - begun));
        if !has_failed() {
            self.stops.during(self.rest()).await;
        }
        if let Some(within) = calm_left.filter(|_| scenario.settled_for.is_some() && !has_failed()) {
            self.stops.during(self.resume_calm(within)).await;
        }
        if scenario.calm.is_none() && !has_failed() {
            self.stops.during(self.recovery_is_decided()).await;
        }
        if !has_failed() {
            self.stops.during(self.run_expected_commands()).await;
            self.stops.during(self.probe_loads()).await;
        }
    }

    /// Stops all nodes. What they leave is a finding if the run has `passed` so far.
    async fn shut_down(&self, passed: bool) {
        let cluster = &self.session.cluster;
        let subject = Subject::always_on(NOTHING_LEFT);
        match timeout(STOP_WITHIN, self.stop_nodes()).await {
            Ok(left) if passed => {
                left.into_iter()
                    .for_each(|left| self.session.find(Finding::new(Outcome::Fail, subject.clone(), left)));
            }
            Ok(_) => {}
            Err(_) => {
                let message = format!("the nodes had not ended after {} s", STOP_WITHIN.as_secs());
                // A simulation runs on this thread, so none of its processes is running now.
                let found = if self.session.world == World::Sim {
                    Finding::failure(subject, Kind::LastingNodes, message)
                } else {
                    blame(subject, &message, cluster.busy(&cluster.with_threads()).await.as_deref())
                };
                self.session.find(found);
            }
        }
    }

    /// Lets the nodes outlive the run. One that cannot is a finding.
    async fn keep_nodes(&self) -> Vec<KeptNode> {
        let cluster = &self.session.cluster;
        let mut kept = Vec::new();
        for NodeHandle { name, .. } in cluster.nodes().into_iter().filter(|node| !node.control.is_gone()) {
            match cluster.keep(&name).await {
                Ok(node) => kept.push(node),
                Err(error) => {
                    self.session.find(Finding::new(
                        Outcome::Internal,
                        Subject::Keep,
                        format!("`{name}` is not kept: {error}"),
                    ));
                }
            }
        }
        kept
    }

    /// Lets each node check its waits, dials and memory.
    async fn check_nodes(&self) {
        let replies = self.unpaused_nodes().map(async |node| {
            let problems = timeout(STOP_WITHIN, node.ask::<Vec<(String, String)>>(NodeCommand::Check)).await;
            // If the node has ended or does not reply, stopping it reports that.
            (node.name, problems.ok().and_then(Result::ok).unwrap_or_default())
        });
        for (node, problems) in join_all(replies).await {
            for (check, problem) in problems {
                let message = format!("on `{node}`, {problem}");
                let kind = Kind::NodeProblem(problem);
                self.session.find(Finding::failure(Subject::always_on(check), kind, message));
            }
        }
    }

    pub(super) fn unpaused_nodes(&self) -> impl Iterator<Item = NodeHandle> {
        let paused = self.session.cluster.paused();
        self.session.cluster.nodes().into_iter().filter(move |node| !paused.contains(&node.name))
    }

    /// Stops all nodes. Returns what they left.
    async fn stop_nodes(&self) -> Vec<String> {
        for node in self.session.cluster.paused() {
            // If the node has ended by itself, stopping it reports that.
            let _ended = self.session.cluster.pause(&node, false).await;
        }
        self.session.cluster.stop_all().await.iter().map(ToString::to_string).collect()
    }

    /// How far the run has come. Any thread may ask.
    pub(crate) fn reached(&self) -> Reached {
        let Session { scenario, options, shared, .. } = &*self.session;
        let count = scenario.steps.len();
        let phase = match self.steps_begun.load(Relaxed) {
            0 => "starting its nodes".to_owned(),
            usize::MAX => "in the calm phase or the checks after it".to_owned(),
            number if number > count => "waiting for its loads".to_owned(),
            number => format!("in step {number} of {count}"),
        };
        Reached { seed: options.seed, virtual_time: shared.recorder.now(), phase }
    }

    /// What the run is doing, with the line of the file.
    pub(super) fn position(&self) -> (Option<usize>, Position) {
        let Session { scenario, points, results, .. } = &*self.session;
        let results = results.lock();
        if let Some(index) = results.steps.iter().position(|step| step.outcome == StepOutcome::Running) {
            let (step, count) = (&scenario.steps[index], scenario.steps.len());
            return (
                Some(step.line),
                Position::Step { number: index + 1, count, verb: step.verb.to_owned() },
            );
        }
        let reached = |id: &str| points.when(id).is_some();
        let open = || {
            scenario.loads.iter().filter(|load| !results.loads.contains_key(&load.id) && !reached(&load.id))
        };
        let waiting =
            open().find_map(|load| Some((load, load.after.as_ref().filter(|after| !reached(after))?)));
        if let Some((load, after)) = waiting {
            return (Some(load.line), Position::BeforeLoad { load: load.id.clone(), after: after.clone() });
        }
        match open().next() {
            Some(load) => (Some(load.line), Position::Load(load.id.clone())),
            None => (None, Position::Start),
        }
    }

    /// Starts the nodes, does the steps, and waits for the loads.
    async fn play_steps(self: &Arc<Self>) {
        let Session { scenario, cluster, points, .. } = &*self.session;
        let nodes = scenario.nodes.iter().filter(|node| node.start == StartMode::Auto);
        if let Err(error) = cluster.start_all(nodes.map(|node| node.name.as_str())).await {
            // The verdict names a node or a program that has ended.
            let has_ended = cluster.nodes().iter().any(|node| node.control.last_words().is_some());
            let outcome = match error.cause {
                Cause::Gone if has_ended => None,
                Cause::Refused => failed_service(&self.session).is_none().then_some(Outcome::Fail),
                _ => Some(Outcome::Internal),
            };
            if let Some(outcome) = outcome {
                self.session.find(Finding::new(outcome, Subject::Start, error.to_string()));
            }
            return;
        }
        points.reach(None);
        self.monitor.observe();
        let mut loads = Vec::new();
        for (index, load) in scenario.loads.iter().enumerate() {
            if let Some(after) = load.after.clone() {
                let runner = self.clone();
                loads.push(self.session.cluster.spawn(async move {
                    runner.session.points.wait(Some(&after)).await;
                    runner.load(index).await;
                }));
            }
        }
        for index in 0..=scenario.steps.len() {
            self.steps_begun.store(index + 1, Relaxed);
            let goes_on = self.stops.before_step(index).await;
            let done = match scenario.steps.get(index) {
                _ if !goes_on => false,
                Some(step) => self.play_step(index, step).await,
                None => break,
            };
            if !done {
                loads.iter().for_each(Task::abort);
                return;
            }
        }
        self.session.results.lock().steps_ended = Some(points.now());
        for load in loads {
            if load.join().await.is_none() {
                self.session.find(Finding::new(
                    Outcome::Internal,
                    Subject::Load { id: None },
                    "it ended early",
                ));
            }
        }
        self.monitor.observe();
    }

    /// Does a step, and records its result. Returns whether the run goes on.
    async fn play_step(self: &Arc<Self>, index: usize, step: &Step) -> bool {
        {
            let mut results = self.session.results.lock();
            results.steps[index].outcome = StepOutcome::Running;
            results.step_starts.push(self.session.points.now());
        }
        self.session.cluster.context().pulse.beat();
        self.session.record(EventKind::StepStarted { step: index });
        let done = self.step(index, step).await;
        let outcome = done.as_ref().map_or(StepOutcome::Failed, |(outcome, _)| *outcome);
        self.session.record(EventKind::StepEnded { step: index, outcome: outcome.name().to_owned() });
        {
            let state = &mut self.session.results.lock().steps[index];
            state.outcome = outcome;
            match &done {
                Ok((_, reply)) => state.reply = reply.clone(),
                Err(error) => state.error.clone_from(&error.message),
            }
        }
        if let Err(error) = done
            && !self.session.scenario.tolerates(Tolerance::FailedSteps)
        {
            let subject = Subject::Step { verb: step.verb.to_owned(), id: step.id.clone() };
            let found = Finding::new(error.outcome, subject, error.message);
            let kind = error.kind.map_or(found.kind, |kind| *kind);
            self.session.find(Finding { line: Some(step.line), values: error.values, kind, ..found });
            return false;
        }
        self.session.points.reach(Some(Point::Step(index)));
        self.monitor.observe();
        true
    }
}

/// Waits until the run is stopped from outside; forever if that cannot happen.
pub(super) async fn stopped(stop: Option<watch::Receiver<bool>>) {
    if let Some(mut stop) = stop
        && stop.wait_for(|stop| *stop).await.is_ok()
    {
        return;
    }
    std::future::pending::<()>().await;
}
