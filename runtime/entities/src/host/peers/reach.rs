//! Whether a node reaches its store: it waits for that at its start, and gives up its shards if it alone does not.
//!
//! All hosts make the same probe. So trouble that they all have, or that the probe does not meet, moves nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::ClusterNode;
use regatta::cluster::{NotReady, Report, Reporter};

use super::peer_server::{self, Question, Reply};
use crate::error::HostError;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::settings::Settings;
use crate::store::{Scope, StoreError, StoreFuture};
use crate::time::sleep;

/// Repeats a step of the start while the store is not up yet.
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
        match step().await {
            Ok(done) => return Ok(done),
            Err(error) if error.scope == Scope::Lasting || runtime.clock().now() >= until => {
                return Err(error.into());
            }
            Err(_) if node.readiness().reasons().contains(&NotReady::Leaving) => {
                return Err(HostError::Leaving);
            }
            Err(error) => {
                let text = format!("waits for the store of `{kind}`: {error}");
                if waiting.0.lock().replace(text.clone()).is_none() {
                    tracing::warn!(kind, "{text}");
                }
            }
        }
        sleep(runtime, OPEN_EVERY).await;
    }
}

/// Why a node does not host yet.
#[derive(Default)]
struct Starting(Mutex<Option<String>>);

impl Reporter for Starting {
    fn report(&self, report: &mut Report) {
        self.0.lock().iter().for_each(|text| report.concern("entities", text.clone()));
    }
}

/// Writes to the store and reads from it, and changes nothing.
pub(crate) async fn probe(host: &Host) -> Result<(), StoreError> {
    let Some(store) = host.store() else { return Ok(()) };
    store.open(host.kind, host.layout.shards).await?;
    store.due(host.kind, vec![0], 0, 1).await?;
    host.require_lease()
}

/// Raises [`Concern::Cut`] for as long as the node should have no shards. The balancer acts on it.
pub(crate) async fn watch(host: Arc<Host>) {
    let mut back_off = BackOff::default();
    while host.store().is_some() {
        sleep(&host.runtime, LOOK_EVERY).await;
        if !is_cut_alone(&host).await {
            continue;
        }

        let text = format!(
            "the node has given up its shards of `{}`, because it alone does not reach the store",
            host.kind
        );
        host.health.findings.set(Concern::Cut, Some(text));
        sleep(&host.runtime, back_off.next(host.now())).await;

        // If no other host is left, callers should get the store's error.
        while host.health.note_store(Concern::Writes, probe(&host).await).is_err()
            && !peer_server::of_other_hosts(&host).is_empty()
        {
            sleep(&host.runtime, LOOK_EVERY).await;
        }
        host.health.findings.set(Concern::Reads, None);
        host.health.findings.set(Concern::Cut, None);
        back_off.ended(host.now());
    }
}

/// Whether this node fails before and after another one has succeeded. So a store that returns for all is not taken for that.
async fn is_cut_alone(host: &Host) -> bool {
    if !fails(host).await {
        return false;
    }
    let others = peer_server::of_other_hosts(host).into_iter().take(WITNESSES_MAX);
    let replies =
        join_all(others.map(|peer_server| peer_server::ask(host, peer_server, Question::Probe))).await;
    if !replies.iter().any(|reply| matches!(reply, Some(Reply::Reaches(true)))) {
        return false;
    }

    sleep(&host.runtime, LOOK_EVERY).await;
    fails(host).await
}

async fn fails(host: &Host) -> bool {
    if !host.health.findings.has(Concern::Writes)
        && !host.health.findings.has(Concern::Reads)
        && host.node.has_lease()
    {
        return false;
    }
    tokio::select! {
        biased;
        result = probe(host) => result.is_err(),
        () = sleep(&host.runtime, PROBE_WITHIN) => true,
    }
}

/// How long a node that has given up its shards takes none. That doubles if it happens again soon.
#[derive(Default)]
pub(crate) struct BackOff {
    pause: Duration,
    ended_at: Option<Instant>,
}

impl BackOff {
    pub(crate) fn next(&mut self, now: Instant) -> Duration {
        let is_again = self.ended_at.is_some_and(|at| now < at + PAUSE_MAX);
        self.pause = if is_again { PAUSE_MAX.min(2 * self.pause) } else { PAUSE_MIN };
        self.pause
    }

    pub(crate) const fn ended(&mut self, at: Instant) {
        self.ended_at = Some(at);
    }
}

/// A store that comes up is noticed soon, and one that is down is not flooded.
const OPEN_EVERY: Duration = Duration::from_millis(500);
/// A hiccup of the store is over within this time, and moves no shard.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Longer than a busy store takes, and shorter than callers wait by default.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
/// One host that reaches the store is enough. Asking all would multiply the load on a store in trouble.
const WITNESSES_MAX: usize = 3;
/// A node whose store comes and goes takes shards again after a pause that doubles between these, so that they do not keep moving.
const PAUSE_MIN: Duration = Duration::from_secs(4);
const PAUSE_MAX: Duration = Duration::from_secs(64);
