//! Answers operators. The node has checked their rights, and written the audit log.

use std::sync::Arc;

use regatta::Pid;
use regatta::attach::{
    DeskAnswer, EntityAction, EntityDesk, EntityReport, EntityTimer, EntityView, InspectEntities, KeyUsage,
    OperateEntity,
};
use tokio::sync::oneshot;

use crate::host::shards::shard::{KeyRequest, Shard};
use crate::host::shared::Host;
use crate::host::shared::blockers::Blockers;
use crate::host::shared::concerns::Concern;
use crate::host::shared::job::{ActiveEntity, Responder, Work};
use crate::host::shared::usage::{KEYS_MAX, row_of};
use super::parked::{Decision, Unpark, list_parked};
use crate::error::Cause;
use crate::placement::{bytes_hash, shard_name, shard_of};
use crate::protocol::{Answer, is_key};
use crate::record::Record;

impl EntityDesk for Host {
    fn kind(&self) -> &str {
        self.kind
    }

    fn busiest(&self) -> Vec<KeyUsage> {
        let now = self.now();
        let mut rows = self.busiest.report(self.kind, now);
        for (key, waited) in self.waiting.longest(now, KEYS_MAX) {
            let row = row_of(&mut rows, self.kind, &key);
            row.longest_ns = row.longest_ns.max(waited.as_nanos() as u64);
            row.queue = row.queue.max(1);
        }
        rows
    }

    fn inspect(self: Arc<Self>, request: InspectEntities, payloads: bool) -> DeskAnswer {
        Box::pin(async move {
            match request.view() {
                EntityView::Keys => self.list(&request).await,
                EntityView::Parked => list_parked(&self, &request).await,
                _ => self.show(&request, payloads).await,
            }
        })
    }

    fn operate(self: Arc<Self>, request: OperateEntity) -> DeskAnswer {
        Box::pin(async move {
            let key = request.key.clone();
            let mut report = self.locate(&key)?;
            if request.action() == EntityAction::Call {
                report.reply = (self.settings.call_with_json)(&self.runtime, request).await?;
                return Ok(report);
            }

            report.process = self.find(&key).await?.map(|(pid, _)| pid.into());
            match request.action() {
                _ if request.dry_run => {}
                EntityAction::Delete => drop(self.work(&key, Work::Delete).await?),
                EntityAction::Retry => self.unpark(request, Decision::Retry).await?,
                EntityAction::Drop => self.unpark(request, Decision::Drop).await?,
                EntityAction::DropAll => self.unpark(request, Decision::DropAll).await?,
                _ => {
                    self.blockers.forget(self.kind, &key);
                    report.process.map(|pid| self.runtime.kill(pid.into()));
                }
            }
            Ok(report)
        })
    }
}

impl Host {
    async fn list(&self, request: &InspectEntities) -> Result<EntityReport, String> {
        let store =
            self.store().ok_or_else(|| format!("`{0}` has no store; see `ps --filter {0}/`", self.kind))?;
        let max = request.max.clamp(1, PAGE_KEYS_MAX);

        // No text lies between another and that with a zero byte after it. The empty key is that of a shard's own record.
        let first = format!("{}\0", request.after).max(request.key.clone());
        let keys = store.keys(self.kind, 0..self.layout.shards, &first, max + 1).await;
        let keys = keys.map_err(|error| Cause::Store(error.to_string()).to_string())?;

        let mut report = EntityReport::default();
        let mut bytes = 0;
        for key in keys.into_iter().take_while(|key| key.starts_with(&request.key)) {
            report.more = report.keys.len() == max as usize || bytes > PART_BYTES;
            if report.more {
                break;
            }
            bytes += key.len();
            report.keys.push(key);
        }
        Ok(report)
    }

    /// With a store, the record is read from there, so an entity that is stuck can be seen too.
    async fn show(&self, request: &InspectEntities, payloads: bool) -> Result<EntityReport, String> {
        let key = &request.key;
        let mut report = self.locate(key)?;
        let found = self.find(key).await.ok().flatten();
        report.handler_ns = self.waiting.of(key, self.now()).map(|waited| waited.as_nanos() as u64);
        report.trouble = Blockers::refusal(self, key);
        if let Some((pid, entity)) = &found {
            report.process = Some((*pid).into());
            report.queue = entity.jobs().into();
            report.trouble = entity.refusal().map(|refusal| refusal.reason.clone()).or(report.trouble);
        }

        let record = match self.store() {
            Some(store) => {
                let loaded = store.load(self.kind, shard_of(key, self.layout.shards), key).await;
                loaded.map_err(|error| Cause::Store(error.to_string()).to_string())
            }
            None if found.is_some() && payloads => self.work(key, Work::Show).await.map(Some),
            None => Ok(None),
        };
        let decode = |bytes: Vec<u8>| {
            Record::decode(&bytes).map_err(|why| format!("its record cannot be read: {why}"))
        };
        match record.and_then(|bytes| bytes.map(decode).transpose()) {
            Ok(Some(record)) => self.describe(&mut report, &record, payloads.then_some(request.offset)),
            Ok(None) => {}
            Err(why) if payloads => return Err(why),
            Err(why) => report.trouble = Some(why),
        }
        Ok(report)
    }

    fn describe(&self, report: &mut EntityReport, record: &Record, state_from: Option<u64>) {
        let now_us = self.runtime.clock().unix_us().cast_signed();
        report.version = Some(record.version);
        report.state_bytes = record.state.len() as u64;

        for (name, due_us) in &record.timers {
            let mut timer = EntityTimer::default();
            (timer.name, timer.due_in_us) = (name.clone(), due_us.cast_signed().saturating_sub(now_us));
            report.timers.push(timer);
        }
        if let Some(offset) = state_from {
            let rest = usize::try_from(offset)
                .ok()
                .and_then(|offset| record.state.get(offset..))
                .unwrap_or_default();
            report.state = rest[..rest.len().min(PART_BYTES)].to_vec();
            report.state_digest = bytes_hash(&record.state);
        }
    }

    fn locate(&self, key: &str) -> Result<EntityReport, String> {
        if !is_key(key) {
            return Err(Cause::BadKey(key.len()).to_string());
        }
        let mut report = EntityReport::default();
        report.shard = self.shard_name_of(key);
        report.owner = self.node.whereis_global(&report.shard);
        Ok(report)
    }

    async fn find(&self, key: &str) -> Result<Option<(Pid, Arc<ActiveEntity>)>, String> {
        let (found, finding) = oneshot::channel();
        self.send(KeyRequest::Find(key.to_owned(), found)).await?;
        finding.await.map_err(|_| MOVING.to_owned())
    }

    async fn unpark(&self, request: OperateEntity, decision: Decision) -> Result<(), String> {
        let unpark = Unpark { sender: request.sender, decision };
        self.work(&request.key, Work::Unpark(Box::new(unpark))).await.map(drop)
    }

    async fn work(&self, key: &str, work: Work) -> Result<Vec<u8>, String> {
        let has_many_commits = matches!(&work, Work::Unpark(unpark) if unpark.decision == Decision::DropAll);
        let (responder, answer) = Responder::channel();
        self.send(KeyRequest::Work(key.to_owned(), work, responder)).await?;
        match answer.await {
            Ok(Answer::Reply(reply)) => Ok(reply),
            Ok(Answer::Store(_) | Answer::Moving) if has_many_commits => {
                Err("the store has failed or the entity has moved; some messages may be gone, so try again"
                    .to_owned())
            }
            Ok(Answer::Failed(reason) | Answer::Store(reason)) => {
                Err(format!("{reason}; nothing was changed"))
            }
            Ok(_) => Err(MOVING.to_owned()),
            Err(_) => Err(format!(
                "{}; it may have happened",
                self.concerns.text(Concern::Writes).unwrap_or_else(|| "the store has failed".to_owned())
            )),
        }
    }

    async fn send(&self, request: KeyRequest) -> Result<(), String> {
        if Shard::send(self, request).await { Ok(()) } else { Err(MOVING.to_owned()) }
    }

    fn shard_name_of(&self, key: &str) -> String {
        shard_name(self.kind, shard_of(key, self.layout.shards))
    }
}

const MOVING: &str = "the entity is moving, starting or overloaded; nothing was changed, so try again";
/// Of a state, and of the keys of a page.
const PART_BYTES: usize = 16 << 10;
const PAGE_KEYS_MAX: u32 = 1_000;
