//! Lets HTTP loads ask again after the faults, for `answers-again`. A load may end while its service is still down.
//!
//! This comes after the audits, so that they count only the requests of the load itself.

use std::time::Duration;

use regatta_node::world::{NodeCommand, NodeHandle};
use regatta_scenario::model::Action;
use tokio::time::sleep;

use super::runner::ScenarioRunner;

/// The default time of a program's start and of an audit.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
/// Rare enough not to burden a service that is recovering.
const ASK_EVERY: Duration = Duration::from_secs(1);

impl ScenarioRunner {
    /// Notes for each HTTP load on a program whether one more operation succeeds.
    pub(super) async fn probe_loads(&self) {
        let scenario = &self.session.scenario;
        if !self.expects_answers_again() || self.lacks_command() {
            return;
        }

        // A linked service has clients for this, and checks that would see the added requests.
        let has_program =
            |node: &String| scenario.processes.iter().any(|it| it.on == *node && it.program.is_some());
        for (index, load) in scenario.loads.iter().enumerate() {
            if load.http().is_some_and(|http| http.to.iter().any(has_program))
                && let Some(node) = self.unpaused_nodes().find(|node| node.name == load.from)
            {
                let result = self.probe_load(&node, index).await;
                self.session.results.lock().load_probes.insert(load.id.clone(), result);
            }
        }
    }

    /// Whether a `run` step has not succeeded. The service may need its command, as for a schema or a fail-over.
    fn lacks_command(&self) -> bool {
        let results = self.session.results.lock();
        let mut steps = self.session.scenario.steps.iter().zip(&results.steps);
        steps.any(|(step, state)| matches!(step.action, Action::Run(_)) && !state.has_succeeded())
    }

    async fn probe_load(&self, node: &NodeHandle, load: usize) -> Result<(), String> {
        let deadline = self.session.points.now() + ANSWER_WITHIN;
        while let Err(error) = node.ask::<()>(NodeCommand::ProbeLoad { load }).await {
            if self.session.points.now() >= deadline {
                return Err(format!("it has tried for {ANSWER_WITHIN:?}; the last failure: {error}"));
            }
            sleep(ASK_EVERY).await;
        }
        Ok(())
    }
}
