//! Whether a node can use its store. It gives up its shards if it alone cannot.
//!
//! All hosts make the same probe, and a node acts only if another one fares better. So trouble that they all have moves nothing.
//!
//! A node that reaches the store but cannot open a shard gives that shard back after about 5 s, if another host has no such
//! trouble. It then takes no further shards for up to 64 s. If it has never opened a shard, it is not ready.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::peer_server::{self, Question, Reply};
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::placement::balancer_name;
use crate::store::{Span, Sql, StoreError, Table};
use crate::time::sleep;

/// Uses the store in each way that an open shard needs, and changes nothing. A store may have a connection for each.
pub(crate) async fn probe(host: &Host) -> Result<(), StoreError> {
    let Some(store) = host.store() else { return Ok(()) };
    store.open(host.kind, host.layout.shards).await?;
    store.due(host.kind, vec![0], 0, 1).await?;
    store.commit(host.kind, Vec::new()).await?;
    host.require_lease()
}

/// The same for a node that is about to host, with the uses that its readers need. What it lacks now, it would lack under load.
pub(crate) async fn probe_all(host: &Host) -> Result<(), StoreError> {
    probe(host).await?;
    if host.store().is_some() {
        let nothing = Span::new(Table::Events, 0, Vec::new()..Vec::new(), 1);
        host.read(vec![nothing], 1).await?;
        host.outbox_store().backlog(1).await?;
    }
    if !host.settings.outbox.projections.is_empty() {
        host.sql_store().query_for_host(Sql::new("SELECT 1"), 1).await?;
    }
    Ok(())
}

/// Raises [`Concern::Cut`] while the node should have no shards, and [`Concern::Unopened`] while it should keep only those
/// that are open. The balancer acts on them.
pub(crate) async fn watch(host: Arc<Host>) {
    let mut back_off = BackOff::default();
    while host.store().is_some() {
        sleep(&host.runtime, LOOK_EVERY).await;
        if is_silent_alone(&host).await || is_cut_alone(&host).await {
            stay_without_shards(&host, back_off.next(host.now())).await;
        } else if let Some(error) = fails_to_open_alone(&host).await {
            take_no_shards(&host, &error, back_off.next(host.now())).await;
        } else {
            let_failed_write_lapse(&host).await;
            continue;
        }
        back_off.ended(host.now());
    }
}

/// Only a write that succeeds clears [`Concern::Writes`], and none follows if the shard of the failed one has moved away.
async fn let_failed_write_lapse(host: &Host) {
    let findings = &host.health.findings;
    let tries_again = || host.terms.unopened.failing_for(Duration::ZERO, host.now()).is_some();
    if findings.is_lasting(Concern::Writes)
        && !tries_again()
        && !fails(host, PROBE_WITHIN).await
        && !tries_again()
    {
        findings.let_lapse(Concern::Writes, host.now());
    }
}

async fn stay_without_shards(host: &Host, pause: Duration) {
    let findings = &host.health.findings;
    let text = format!(
        "the node has given up its shards of `{}`, because it alone does not reach the store",
        host.kind
    );
    findings.set(Concern::Cut, Some(text));
    // Callers wait for the shards. If this message is refused, the balancer looks within a second anyway.
    if let Some(balancer) = host.runtime.whereis(balancer_name(host.kind)) {
        let _refused = host.runtime.try_send(balancer, Vec::new());
    }
    sleep(&host.runtime, pause).await;

    // If no other host is left, callers should get the store's error.
    while host.health.note_store(Concern::Writes, probe(host).await).is_err()
        && !peer_server::of_other_hosts(host).is_empty()
    {
        sleep(&host.runtime, LOOK_EVERY).await;
    }
    findings.set(Concern::Reads, None);
    findings.set(Concern::Cut, None);
}

/// The probe does not meet this trouble, so only another try can show that it is over.
async fn take_no_shards(host: &Host, error: &str, pause: Duration) {
    let text = format!(
        "the node has given back the shards of `{}` that it cannot open, and takes no others for now: {error}",
        host.kind
    );
    host.health.findings.set(Concern::Unopened, Some(text));

    let until = host.now() + pause;
    host.terms.unopened.pause_until(until);
    while host.now() < until && !peer_server::of_other_hosts(host).is_empty() {
        sleep(&host.runtime, LOOK_EVERY).await;
    }
    host.health.findings.set(Concern::Writes, None);
    host.health.findings.set(Concern::Unopened, None);
}

/// The error of a shard that keeps failing to open, before and after another host has shown that it has no such trouble.
async fn fails_to_open_alone(host: &Host) -> Option<String> {
    let shard = host.terms.unopened.failing_for(OPEN_WITHIN, host.now())?.shard;
    if !host.node.has_lease() || !has_witness(host, Question::Opens).await {
        return None;
    }

    // After an outage, each shard tries again within a second.
    sleep(&host.runtime, 2 * LOOK_EVERY).await;
    host.terms.unopened.failing_for(OPEN_WITHIN, host.now()).filter(|it| it.shard == shard).map(|it| it.error)
}

/// What a host answers to [`Question::Opens`].
pub(crate) async fn opens(host: &Host) -> bool {
    let has_trouble = host.terms.unopened.failing_for(Duration::ZERO, host.now()).is_some()
        || host.health.findings.has(Concern::Writes);
    !has_trouble && probe(host).await.is_ok()
}

/// Whether another host answers this question with yes.
async fn has_witness(host: &Host, question: Question) -> bool {
    let others = peer_server::of_other_hosts(host).into_iter().take(WITNESSES_MAX);
    let ask = |peer_server| peer_server::ask(host, peer_server, question.clone());
    let replies = join_all(others.map(ask)).await;
    replies.iter().any(|reply| matches!(reply, Some(Reply::Reaches(true))))
}

/// Whether the store has been silent to this node until an operation has failed, while another host has reached it.
///
/// This gathers its evidence while a commit waits. [`is_cut_alone`] begins only after that has failed, and needs seven more
/// seconds for a silent store.
async fn is_silent_alone(host: &Host) -> bool {
    let commit_under_way = || *host.commits.sent_at.lock();
    let Some((store, sent_at)) = host.store().zip(commit_under_way()) else { return false };
    let waited = host.now().saturating_duration_since(sent_at);
    if waited < LOOK_EVERY || has_trouble(host) {
        return false;
    }

    // A commit that only waits for a lock does not delay a read. So a store that is merely busy gets no probes from witnesses.
    let mut read = store.due(host.kind, vec![0], 0, 1);
    let witness = async {
        sleep(&host.runtime, READ_WITHIN).await;
        has_witness(host, Question::Probe).await
    };
    let is_witnessed = tokio::select! {
        biased;
        _ = &mut read => false,
        () = sleep(&host.runtime, WITNESS_WITHIN.saturating_sub(waited)) => false,
        is_witnessed = witness => is_witnessed,
    };
    if !is_witnessed {
        return false;
    }

    let commit_ends = async {
        while commit_under_way() == Some(sent_at) && !has_trouble(host) {
            sleep(&host.runtime, LOOK_SOON).await;
        }
    };
    // An error of the read is no answer: at the timeout of the commit, PostgreSQL's store ends all its operations.
    tokio::select! {
        biased;
        Ok(_) = read => return false,
        () = commit_ends => {}
    }

    // The node may only have lost its connections, and then gets new ones at once.
    fails(host, LOOK_EVERY).await
}

/// Whether this node fails before and after another one has succeeded. So a store that returns for all is not taken for that.
async fn is_cut_alone(host: &Host) -> bool {
    if !fails(host, PROBE_WITHIN).await || !has_witness(host, Question::Probe).await {
        return false;
    }

    sleep(&host.runtime, LOOK_EVERY).await;
    fails(host, PROBE_WITHIN).await
}

fn has_trouble(host: &Host) -> bool {
    let findings = &host.health.findings;
    findings.has(Concern::Writes) || findings.has(Concern::Reads) || !host.node.has_lease()
}

/// Whether the node has trouble, and a probe does not succeed in time.
async fn fails(host: &Host, within: Duration) -> bool {
    if !has_trouble(host) {
        return false;
    }
    tokio::select! {
        biased;
        result = probe(host) => result.is_err(),
        () = sleep(&host.runtime, within) => true,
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

/// By then a shard has tried about seven times. With the look that follows, it moves before its callers give up.
const OPEN_WITHIN: Duration = Duration::from_secs(2);
/// A hiccup of the store is over within this time, and moves no shard.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// While a verdict waits only for the end of a commit.
const LOOK_SOON: Duration = Duration::from_millis(100);
/// Far more than a read takes, and short enough to leave a witness at least a second.
const READ_WITHIN: Duration = Duration::from_millis(500);
/// Counted from the start of a commit that gets no answer. If all hosts lose their connections, as in a fail-over, none has
/// dialed again by then: their commits begin within a second, and PostgreSQL's have a timeout of 5 s.
const WITNESS_WITHIN: Duration = Duration::from_millis(3_500);
/// Longer than a busy store takes, and shorter than callers wait by default.
const PROBE_WITHIN: Duration = Duration::from_secs(3);
/// One host that reaches the store is enough. Asking all would multiply the load on a store in trouble.
const WITNESSES_MAX: usize = 3;
/// A node whose store comes and goes takes shards again after a pause that doubles between these, so that they do not keep moving.
const PAUSE_MIN: Duration = Duration::from_secs(4);
const PAUSE_MAX: Duration = Duration::from_secs(64);
