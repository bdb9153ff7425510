//! Waits at the start of a host until the store and the node can be used.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::ClusterNode;
use regatta::cluster::{NotReady, Readiness, Report, Reporter};

use super::settings::Settings;
use crate::error::HostError;
use crate::store::{Scope, StoreFuture};
use crate::time::sleep;

/// Waits until the node may take shards. Returns `false` if it leaves first.
pub(crate) async fn wait_for_node(node: &ClusterNode) -> bool {
    loop {
        tokio::select! {
            biased;
            readiness = node.ready() => return readiness.is_ready(),
            () = sleep(node.runtime(), OPEN_EVERY) => {}
        }
        if may_take_shards(&node.readiness()) {
            return true;
        }
    }
}

/// The obstacle of one kind keeps requests from the node, but must not stop the other kinds.
pub(crate) fn may_take_shards(readiness: &Readiness) -> bool {
    readiness.reasons().iter().all(|reason| *reason == NotReady::Unable)
}

/// Repeats a step of the start while the store is not up yet. The node is not ready while the step fails or hangs.
pub(crate) async fn wait_for_store<'a, T>(
    node: &ClusterNode,
    kind: &'static str,
    settings: &Settings,
    step: impl Fn() -> StoreFuture<'a, T>,
) -> Result<T, HostError> {
    let runtime = node.runtime();
    let until = runtime.clock().now() + settings.start_timeout;
    let waiting = Arc::new(Starting::default());
    node.add_reporter(&waiting);

    loop {
        let mut attempt = step();
        let result = tokio::select! {
            biased;
            result = &mut attempt => result,
            () = sleep(runtime, OPEN_EVERY) => {
                waiting.slowness.get_or_init(|| format!("waits for an answer of the store of `{kind}`"));
                attempt.await
            }
        };
        match result {
            Ok(done) => return Ok(done),
            Err(error) if error.scope == Scope::Lasting || runtime.clock().now() >= until => {
                return Err(error.into());
            }
            Err(_) if node.readiness().reasons().contains(&NotReady::Leaving) => {
                return Err(HostError::Leaving);
            }
            Err(error) => {
                let text = format!("waits for the store of `{kind}`: {error}");
                if waiting.failure.lock().replace(text.clone()).is_none() {
                    tracing::warn!(kind, "{text}");
                }
            }
        }
        sleep(runtime, OPEN_EVERY).await;
    }
}

/// Why a node does not host yet.
#[derive(Default)]
struct Starting {
    failure: Mutex<Option<String>>,
    /// Set once a step has taken long. That is no problem for `check` yet.
    slowness: OnceLock<String>,
}

impl Reporter for Starting {
    fn report(&self, report: &mut Report) {
        self.failure.lock().iter().for_each(|text| report.concern("entities", text.clone()));
    }

    fn obstacle(&self) -> Option<String> {
        self.failure.lock().clone().or_else(|| self.slowness.get().cloned())
    }
}

/// A store that comes up is noticed soon, and one that is down is not flooded.
const OPEN_EVERY: Duration = Duration::from_millis(500);
