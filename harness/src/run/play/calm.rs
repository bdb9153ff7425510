//! The calm phase: after the last step all faults end, and the cluster gets time to recover.

use std::time::Duration;

use regatta_scenario::document::Outcome;
use regatta_scenario::model::Rule;
use tokio::time::{sleep, timeout};

use super::runner::ScenarioRunner;
use crate::run::session::finding;
use crate::run::verdict::is_judged;

/// How long the end state must hold without a break. A damaged connection may end this late, at its idle timeout.
const SETTLED_FOR: Duration = Duration::from_secs(10);
/// How often the end state is evaluated.
const LOOK_EVERY: Duration = Duration::from_millis(250);

impl ScenarioRunner {
    /// Ends all faults, and waits at most `within` for the conditions that must hold at the end.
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
        };
        // What does not hold then is a finding of its expectation.
        let _late = timeout(within, settles).await;
    }
}
