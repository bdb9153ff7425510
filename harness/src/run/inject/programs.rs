//! The commonest faults of a container: a graceful stop, as in a deployment, and the kill of one process.

use std::sync::Arc;
use std::time::Duration;

use regatta_node::fault::network::Key;
use regatta_node::world::{NodeCommand, NodeError};
use regatta_scenario::Scenario;
use regatta_scenario::model::STOP_WITHIN_DEFAULT;
use regatta_scenario::random::Random;
use tokio::time::timeout;

use super::injector::FaultInjector;
use crate::run::session::Session;
use crate::run::session::shutdown::shut_down_services;

impl FaultInjector {
    /// Begins the fault `stop` at a node. Neither a nemesis nor a step waits for the shutdown, so other faults can meet it.
    pub(super) async fn begin_stop(&self, key: Key, node: &str) -> Result<(), NodeError> {
        let session = self.session.clone();
        // An older build lacks this command, and has no programs that need it.
        let _unknown = session.cluster.unpaused(node)?.ask::<()>(NodeCommand::ExcuseShutdown).await;

        let node = node.to_owned();
        self.session.cluster.spawn(async move { finish_stop(&session, key, &node, Duration::ZERO).await });
        Ok(())
    }

    pub(super) async fn kill_process(&self, node: &str) -> Result<(), NodeError> {
        let Session { cluster, options, points, .. } = &*self.session;
        // By its time, so that it kills the same process when `shrink` removes other faults.
        let choice =
            Random::apart(options.seed, &format!("kill {node} {}", points.now().as_millis())).next_u64();
        let has_killed = cluster.unpaused(node)?.ask(NodeCommand::KillProcess { choice }).await?;
        if has_killed { Ok(()) } else { Err(NodeError::new(format!("no program runs on `{node}`"))) }
    }
}

/// Shuts a node down for a fault that has begun `since` ago, and kills what is left after the node's time. The end of the fault
/// calls this too, and so waits for the shutdown.
pub(super) async fn finish_stop(session: &Arc<Session>, key: Key, node: &str, since: Duration) {
    let left = time_to_stop(&session.scenario, node).saturating_sub(since);
    // A shutdown that hangs is no finding: an orchestrator kills the program then.
    let _hangs = timeout(left, shut_down_services(session, node, left)).await;

    // Another fault may have ended the node and started it again.
    if !session.faults.is_released(key, node) {
        let _is_down = session.kill_by(node, session.cluster.stop(node)).await;
    }
}

/// How long the fault `stop` waits for a node.
pub(crate) fn time_to_stop(scenario: &Scenario, node: &str) -> Duration {
    let programs = scenario.programs().filter(|(process, _)| process.on == node);
    programs.map(|(_, program)| program.stop_within).max().unwrap_or(STOP_WITHIN_DEFAULT)
}
