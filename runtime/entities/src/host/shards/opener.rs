//! Opens a shard: gets its name from the voters, and an epoch from the store.

use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::Pid;
use regatta::cluster::ConfirmName;

use crate::host::shared::Host;
use crate::host::shared::concerns::{Concern, LASTS};
use crate::host::shared::term::{Channels, Claimed, Term};
use crate::placement::{mix, shard_name};
use crate::record::decode_floor;
use crate::store::{Epoch, StoreError};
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
}

impl Opener {
    /// Returns whether a majority has confirmed the shard's name for this process.
    pub(crate) async fn confirm(&self, pid: Pid) -> bool {
        let name = shard_name(self.host.kind, self.shard);
        let options = ConfirmName { deadline: Some(CONFIRM_WITHIN), ..ConfirmName::default() };
        let confirmed = self.host.node.register_global_confirmed(&name, pid, options).await;
        confirmed.inspect_err(|error| tracing::debug!(name, %error, "did not get a shard")).is_ok()
    }

    /// Begins a term, however long the store takes to allow that.
    pub(crate) async fn claim(&self, claims: &mut Claims) -> Arc<Term> {
        let mut pause = PAUSE_MIN;
        loop {
            claims.explained = claims.explained.map(|epoch| epoch.saturating_add(1));
            if let Ok(claimed) = self.host.noted(Concern::Writes, self.try_claim().await) {
                self.host.figures.claims.add(1);
                self.look_for_rival(claims, claimed.epoch);
                return Arc::new(Term::new(self.host.clone(), self.channels.clone(), self.shard, claimed));
            }
            self.pause(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    /// Waits for half to all of this time, so that shards and nodes do not claim in step.
    pub(crate) async fn pause(&self, time: Duration) {
        let runtime = &self.host.runtime;
        let random = mix(runtime.incarnation().raw() ^ runtime.new_reference().raw());
        sleep(runtime, time * (512 + random % 512) as u32 / 1_024).await;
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
            self.host.occurred(Concern::Rival, text);
        }
    }

    async fn try_claim(&self) -> Result<Claimed, StoreError> {
        let Some(store) = self.host.store() else {
            return Ok(Claimed { epoch: Epoch(0), floor_us: 0, head: 0 });
        };
        let epoch = store.claim(self.host.kind, self.shard).await?;

        let floor = store.load(self.host.kind, self.shard, "").await?;
        let unreadable =
            |why| StoreError::new(format!("the record of shard {} cannot be read: {why}", self.shard));
        let floor_us = floor.map_or(Ok(0), |bytes| decode_floor(&bytes)).map_err(unreadable)?;
        let head = if self.host.outbox.is_some() { self.host.stored_head(self.shard).await? } else { 0 };
        Ok(Claimed { epoch, floor_us, head })
    }
}

const CONFIRM_WITHIN: Duration = Duration::from_secs(2);
pub(crate) const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);
