//! Opens a shard: gets its name from the voters or the roster, and an epoch from the store.
//!
//! An owner notes its epoch in the shard's record. Release 0.1.3 notes nothing, so a gap in the epochs may be an owner that has
//! bypassed the projections. But a node that stops between its claim and its note leaves a gap too. A host with projections
//! therefore *announces* each claim, by raising a second counter of the shard. Only a gap beyond the announcements counts.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::try_join;
use regatta::Pid;
use regatta::cluster::ConfirmName;

use crate::host::Host;
use crate::host::health::findings::{Concern, LASTS};
use crate::host::terms::care::Care;
use crate::host::terms::term::{Channels, Claimed, Term};
use crate::outbox::{Mark, StoredEvent};
use crate::placement::{SHARDS_MAX, shard_name};
use crate::record::{Fate, Owner, ProjectionVersions, ShardRecord, encode};
use crate::store::{Epoch, StoreError, Table};
use crate::time::sleep;

#[derive(Clone)]
pub(crate) struct Opener {
    pub(crate) host: Arc<Host>,
    pub(crate) channels: Channels,
    pub(crate) shard: u32,
}

/// The claims of one holder of a shard's name. An epoch that they do not explain is due to a claim by another node.
#[derive(Default)]
pub(crate) struct Claims {
    /// The last epoch, plus one for each claim since.
    explained: Option<u64>,
    overtaken_at: Option<Instant>,
    /// Those since the last term began. Each may have raised the epoch.
    tries: u64,
    /// That of the first term. Later terms keep it, because their previous owner is this node, which has not ended.
    care: Option<Option<Care>>,
}

impl Opener {
    /// Returns whether the shard's name was confirmed for this process.
    pub(crate) async fn confirm(&self, pid: Pid) -> bool {
        let name = shard_name(self.host.kind, self.shard);
        let node = &self.host.node;
        let within = if node.has_roster() { LISTED_WITHIN } else { CONFIRM_WITHIN };
        let options = ConfirmName { deadline: Some(within), ..ConfirmName::default() };
        // Without a store, no epoch fences the shard.
        let confirmed = match self.host.store() {
            Some(_) => node.register_global_fenced(&name, pid, options).await,
            None => node.register_global_confirmed(&name, pid, options).await,
        };
        confirmed.inspect_err(|error| tracing::debug!(name, %error, "did not get a shard")).is_ok()
    }

    /// Begins a term, however long the store takes to allow that.
    pub(crate) async fn claim(&self, claims: &mut Claims) -> Arc<Term> {
        let host = &self.host;
        let opening = host.terms.unopened.begin(self.shard);
        let mut pause = PAUSE_MIN;
        loop {
            claims.explained = claims.explained.map(|epoch| epoch.saturating_add(1));
            claims.tries += 1;
            match self.try_claim().await {
                // A claim that succeeds clears no finding, because commits may still fail.
                Ok(claimed) => {
                    host.health.figures.claims.add(1);
                    self.look_for_rival(claims, claimed.epoch);
                    if let Some(term) = self.begin(claims, claimed).await {
                        claims.tries = 0;
                        opening.succeeded();
                        return term;
                    }
                }
                failed => drop(host.health.note_store(Concern::Writes, failed)),
            }

            let error = host.health.findings.text(Concern::Writes);
            opening.failed(
                error.unwrap_or_else(|| "the store has refused its first commit".to_owned()),
                host.now(),
            );
            self.pause(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    /// Waits for half to all of this time, so that shards and nodes do not claim in step.
    pub(crate) async fn pause(&self, time: Duration) {
        sleep(&self.host.runtime, self.host.jittered(time, 2)).await;
    }

    /// Notes the new owner in the shard's record, before any entity changes. `None` if that was not committed.
    async fn begin(&self, claims: &mut Claims, mut claimed: Claimed) -> Option<Arc<Term>> {
        let host = &self.host;
        let Epoch(epoch) = claimed.epoch;
        let projections: ProjectionVersions =
            host.settings.outbox.projections.iter().map(|it| (it.name.to_owned(), it.version)).collect();
        let previous = claimed.record.notes.owner.take();
        let follows_unknown = follows_unknown(previous.as_ref(), &claimed, claims.tries);
        let is_released = !follows_unknown && previous.as_ref().is_none_or(|previous| previous.has_released);
        // A node that starts later cannot tell how the previous owner has ended, so the record keeps that.
        let succession = previous.as_ref().map(|it| it.succession.clone()).unwrap_or_default();
        let succession = succession.followed_by(host.runtime.incarnation().raw(), |node| {
            is_released || host.fate_of(node) != Fate::Lost
        });
        claimed.record.notes.owner = Some(Owner {
            epoch,
            has_released: false,
            after_unknown: if follows_unknown {
                epoch
            } else {
                previous.as_ref().map_or(0, |it| it.after_unknown)
            },
            has_outbox: true,
            projections: projections.clone(),
            announced: claimed.announced,
            succession,
        });

        let care = claims.care.unwrap_or_else(|| (!is_released).then(|| Care::from_now(host)));
        let term = Arc::new(Term::new(host.clone(), self.channels.clone(), self.shard, claimed, care));
        if host.store().is_none() {
            return Some(term);
        }

        let lacks_any =
            |had: &ProjectionVersions| projections.iter().any(|(name, own)| had.get(name) < Some(own));
        let mark = previous.map(|previous| previous.projections).filter(lacks_any).map(|had| {
            let mark = StoredEvent::of_mark(&Mark::OwnerHad(had), host.now_us());
            term.write(Table::Events, Vec::new(), Some(encode(&mark)))
        });

        // Set first: if the commit takes effect although it fails, the next try finds this node as the previous owner.
        claims.care = Some(care);
        term.commit_record(Vec::from_iter(mark)).await.then_some(term)
    }

    /// One foreign claim can be a late one of the previous owner. Several are those of another cluster.
    fn look_for_rival(&self, claims: &mut Claims, Epoch(epoch): Epoch) {
        if claims.explained.replace(epoch).is_none_or(|explained| epoch <= explained) {
            return;
        }

        let now = self.host.now();
        if claims.overtaken_at.replace(now).is_some_and(|at| now < at + LASTS) {
            let name = shard_name(self.host.kind, self.shard);
            let text = format!(
                "nodes outside of this cluster keep claiming {name} in the store; give each cluster its own store"
            );
            self.host.health.note_incident(Concern::Rival, text);
        }
    }

    async fn try_claim(&self) -> Result<Claimed, StoreError> {
        if self.host.store().is_none() {
            return Ok(Claimed { epoch: Epoch(0), record: ShardRecord::default(), head: 0, announced: None });
        }

        let _turn = self.host.terms.unopened.claims.acquire().await;
        // Without a lease, the shard may have another owner. A claim would interrupt that, and a commit would outdate its reads.
        self.host.require_lease()?;
        let announced = self.announce().await;
        // The announcement may have outlasted the lease.
        self.host.require_lease()?;
        let claimed = claim_in_store(&self.host, self.host.kind, self.shard).await?;
        self.host.require_lease().map(|()| Claimed { announced, ..claimed })
    }

    /// Announces a claim, and returns the number of all announcements of the shard.
    async fn announce(&self) -> Option<u64> {
        let host = &self.host;
        let store = host.store().filter(|_| !host.settings.outbox.projections.is_empty())?;
        // The counter is the epoch of a shard that no kind has, so it can be raised whenever the claim itself can be made.
        let announced = store.claim(host.kind, SHARDS_MAX + self.shard).await;
        // A claim without an announcement risks only a needless rebuild.
        announced.ok().map(|Epoch(count)| count)
    }
}

/// Whether a release that notes nothing may have owned the shard since the previous owner. `tries` are this node's own claims.
fn follows_unknown(previous: Option<&Owner>, claimed: &Claimed, tries: u64) -> bool {
    let (epoch, announced) = match previous {
        // After a crash, a gap may also be the claim of a node that has announced nothing, and has ended before its note.
        Some(previous) if !previous.has_released => return false,
        Some(previous) => (previous.epoch, previous.announced),
        None => (0, Some(0)),
    };
    let announced_since = claimed.announced.zip(announced).map_or(0, |(now, then)| now.saturating_sub(then));
    claimed.epoch.0 > epoch + tries.max(announced_since)
}

/// Claims a shard of any kind, and reads what its owner must know.
pub(crate) async fn claim_in_store(
    host: &Host,
    kind: &'static str,
    shard: u32,
) -> Result<Claimed, StoreError> {
    let store = host.store().expect("the caller has checked that there is one");
    let epoch = store.claim(kind, shard).await?;

    let (record, head) = try_join(host.shard_record(kind, shard), host.stored_head(kind, shard)).await?;
    Ok(Claimed { epoch, record, head, announced: None })
}

/// The votes take one round trip. After this long, the balancer decides anew who should ask.
const CONFIRM_WITHIN: Duration = Duration::from_secs(2);
/// A slow roster takes several rounds. A request that ends during one leaves its name there, which costs two more writes.
const LISTED_WITHIN: Duration = Duration::from_secs(8);
/// The pause between two claims doubles from the first of these to the second.
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
