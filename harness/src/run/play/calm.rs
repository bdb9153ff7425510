//! The calm phase: after the last step all faults end, and the cluster gets time to recover.

use std::time::Duration;

use regatta_scenario::document::Outcome;
use regatta_scenario::model::Rule;
use tokio::time::{sleep, timeout};

use super::runner::ScenarioRunner;
use crate::history::{ANSWERS_AGAIN, is_about_answers, unanswered};
use crate::run::session::finding;
use crate::run::verdict::is_judged;

/// How long the end state must hold without a break. A damaged connection may end this late, at its idle timeout.
const SETTLED_FOR: Duration = Duration::from_secs(10);
/// How often the end state is evaluated.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// How often the history is searched for an answer, which reads all of its events.
const LOOK_FOR_ANSWERS_EVERY: Duration = Duration::from_secs(2);

impl ScenarioRunner {
    /// Ends all faults, and waits at most `within` for the conditions that must hold at the end, and for an answer to the clients.
    pub(super) async fn calm(&self, within: Duration) {
        let session = &self.session;
        if let Err(error) = self.injector.heal_all().await {
            return session.find(finding(Outcome::Internal, "calm", error.message));
        }

        let judged = session.scenario.expectations.iter().filter(|it| is_judged(session, it));
        let conditions = judged.filter_map(|expectation| match &expectation.rule {
            Rule::Finally { condition, after: None } => Some(condition),
            _ => None,
        });
        let conditions: Vec<_> = conditions.collect();

        let wants_answers = session
            .scenario
            .expectations
            .iter()
            .any(|it| matches!(&it.rule, Rule::History(name) if name == ANSWERS_AGAIN));
        let begun_ns = session.shared.recorder.now_ns();
        let is_answered =
            || unanswered(&session.shared.recorder.select(is_about_answers), begun_ns).is_empty();

        let settles = async {
            session.cluster.repeat_missed_dials().await;
            let mut since = session.points.now();
            while session.points.now() - since < SETTLED_FOR {
                sleep(LOOK_EVERY).await;
                let observation = self.monitor.observe();
                if !conditions.iter().all(|condition| condition.evaluate(&observation).unwrap_or(false)) {
                    since = session.points.now();
                }
            }
            while wants_answers && !is_answered() {
                sleep(LOOK_FOR_ANSWERS_EVERY).await;
            }
        };
        // What does not hold then is a finding of its expectation.
        let _late = timeout(within, settles).await;
    }
}
