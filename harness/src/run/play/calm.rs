//! The calm phase: after the last step all faults end, and the cluster gets time to recover.

use std::time::Duration;

use regatta_node::history::{ANSWERS_AGAIN, is_about_answers, outcomes, unanswered};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Process, Rule};
use tokio::time::{sleep, timeout};

use super::runner::ScenarioRunner;
use crate::run::verdict::{
    awaits_recovery, failed_service, is_judged, is_recovery_undecided, time_to_recover,
};

/// How long the end state must hold without a break, unless the file says. A damaged connection may end this late, at its idle
/// timeout.
const SETTLED_FOR: Duration = Duration::from_secs(10);
/// How often the end state is evaluated.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// How often the history is searched for an answer or a restart, which reads all of its events.
const LOOK_FOR_ANSWERS_EVERY: Duration = Duration::from_secs(2);
/// How long restarted programs are awaited beyond `calm`. The slowest loop that the default `restart_limit` allows takes about half.
const LOOP_SHOWS_WITHIN: Duration = Duration::from_secs(120);

impl ScenarioRunner {
    /// Ends all faults, and waits at most `within` for the conditions that must hold at the end, and for an answer to the clients.
    pub(super) async fn calm(&self, within: Duration) {
        let session = &self.session;
        if let Err(error) = self.injector.heal_all().await {
            return session.find(Finding::new(Outcome::Internal, Subject::Calm, error.message));
        }
        session.results.lock().calm_begun = Some(session.points.now());
        // Without the `undo` of a fault, the service need not recover.
        if session.has_findings() {
            return;
        }

        if let Err(error) = session.cluster.await_restarted().await
            && failed_service(session).is_none()
        {
            return session.find(Finding::new(Outcome::Fail, Subject::Calm, error.message));
        }

        let begun_ns = session.shared.recorder.now_ns();
        let settles = async {
            session.cluster.repeat_missed_dials().await;
            if session.scenario.settled_for.is_some() {
                // The answers come first, so that the clients use this time to look at the recovered service.
                let _some_are_silent = timeout(SETTLED_FOR, self.each_client_is_served(begun_ns)).await;
                self.clients_that_ask_are_answered(begun_ns).await;
            }
            self.end_state_has_held(session.scenario.settled_for.unwrap_or(SETTLED_FOR)).await;
            self.restarted_programs_stay_up().await;
            self.clients_that_ask_are_answered(begun_ns).await;
            while awaits_recovery(session) {
                sleep(LOOK_FOR_ANSWERS_EVERY).await;
            }
        };
        // What does not hold then is a finding of its expectation.
        let _late = timeout(within, settles).await;
        // A short `calm` must not hide a program that never comes back. If this is late too, the run is invalid.
        let _late = timeout(LOOP_SHOWS_WITHIN, self.restarted_programs_stay_up()).await;
    }

    /// Waits at most `within` for the end state again. After a short `settled_for`, the cluster may still have been recovering.
    pub(super) async fn resume_calm(&self, within: Duration) {
        let holds = async {
            while !self.end_state_holds() {
                sleep(LOOK_EVERY).await;
            }
        };
        let _late = timeout(within, holds).await;
    }

    /// A file without `calm` may end its steps while a correct service is still recovering, as in a second election.
    pub(super) async fn recovery_is_decided(&self) {
        while is_recovery_undecided(&self.session) {
            sleep(LOOK_FOR_ANSWERS_EVERY).await;
        }
    }

    /// A loop of crashes shows only after several restarts, which can take longer than all else that is awaited.
    async fn restarted_programs_stay_up(&self) {
        loop {
            let left = time_to_recover(&self.session);
            if left.is_zero() || failed_service(&self.session).is_some() {
                return;
            }
            sleep(left.min(LOOK_FOR_ANSWERS_EVERY)).await;
        }
    }

    async fn end_state_has_held(&self, time: Duration) {
        let points = &self.session.points;
        let mut since = points.now();
        while points.now() - since < time {
            sleep(LOOK_EVERY).await;
            if !self.end_state_holds() {
                since = points.now();
            }
        }
    }

    fn end_state_holds(&self) -> bool {
        let observation = self.monitor.observe();
        let mut judged = self.session.scenario.expectations.iter().filter(|it| is_judged(&self.session, it));
        judged.all(|expectation| match &expectation.rule {
            Rule::Finally { condition, after: None } => condition.evaluate(&observation).unwrap_or(false),
            _ => true,
        })
    }

    pub(super) fn expects_answers_again(&self) -> bool {
        let mut rules = self.session.scenario.expectations.iter().map(|it| &it.rule);
        rules.any(|rule| matches!(rule, Rule::History(name) if name == ANSWERS_AGAIN))
    }

    /// Waits for what the checker `answers-again` requires, if the file has that checker.
    async fn clients_that_ask_are_answered(&self, since_ns: u64) {
        let session = &self.session;
        if !self.expects_answers_again() {
            return;
        }
        while !unanswered(&session.shared.recorder.select(&is_about_answers), since_ns).is_empty() {
            sleep(LOOK_FOR_ANSWERS_EVERY).await;
        }
    }

    /// Also waits for the clients that have not asked yet. Their first operations may still fail.
    async fn each_client_is_served(&self, since_ns: u64) {
        let session = &self.session;
        let running: Vec<String> = self.unpaused_nodes().map(|node| node.name).collect();
        let is_client = |process: &&Process| {
            let prints_history = process.program.as_ref().is_some_and(|program| program.prints_history);
            (prints_history || session.options.behaviours.linearizability.contains_key(&process.behaviour))
                && running.contains(&process.on)
        };
        let clients: Vec<&Process> = session.scenario.processes.iter().filter(is_client).collect();

        // The pauses grow, because each look reads the whole history.
        let mut pause = LOOK_EVERY;
        while !clients.is_empty() {
            sleep(pause).await;
            pause = (pause + LOOK_EVERY).min(LOOK_FOR_ANSWERS_EVERY);

            let events = session.shared.recorder.select(&is_about_answers);
            let outcomes = outcomes(&events, since_ns);
            let is_served = |client: &&Process| {
                let count = client.args.as_ref().and_then(|args| args["count"].as_u64());
                outcomes.get(client.label.as_str()).is_some_and(|of| of.needs_no_more(count))
            };
            if clients.iter().all(is_served) {
                return;
            }
        }
    }
}
