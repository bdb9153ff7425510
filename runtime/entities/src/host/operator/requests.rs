//! Answers operators. The node has checked their rights, and written the audit log.

use std::sync::Arc;
use std::time::Duration;

use regatta::Pid;
use regatta::attach::{
    self, DeskAnswer, EntityAction, EntityDesk, EntityReport, EntityTimer, EntityView, InspectEntities,
    KeyUsage, OperateEntity, ProjectionReport, WorkFilter,
};
use tokio::sync::oneshot;

use super::editor::Edited;
use super::waiting::Listing;
use crate::error::Cause;
use crate::host::Host;
use crate::host::health::blockers::Blockers;
use crate::host::health::findings::Concern;
use crate::host::health::usage::{KEYS_MAX, row_of};
use crate::host::projections::projector::{Projector, Reason};
use crate::host::projections::status::list_projections;
use crate::host::shards::shard::{KeyRequest, Shard};
use crate::host::terms::job::{ActiveEntity, Responder, Work};
use crate::operation::{Caller, Decision, Filter, Operation, OperationError, PendingProjection, WorkType};
use crate::placement::{bytes_hash, shard_name, shard_of};
use crate::protocol::{Answer, is_key};
use crate::record::Record;

impl EntityDesk for Host {
    fn kind(&self) -> &str {
        self.kind
    }

    fn busiest(&self) -> Vec<KeyUsage> {
        let now = self.now();
        let mut rows = self.health.busiest.report(self.kind, now);
        for (key, waited) in self.health.slow_handlers.longest(now, KEYS_MAX) {
            let row = row_of(&mut rows, self.kind, &key);
            row.longest_ns = row.longest_ns.max(waited.as_nanos() as u64);
            row.queue = row.queue.max(1);
        }
        rows
    }

    fn inspect(self: Arc<Self>, request: InspectEntities, payloads: bool) -> DeskAnswer {
        Box::pin(async move {
            match request.view() {
                EntityView::Waiting | EntityView::Parked | EntityView::Projections => {
                    self.list_stored(&request, payloads).await.map_err(OperationError::into_reason)
                }
                _ if request.kind != self.kind => Err(self.only_own_kind()),
                EntityView::Keys => self.list(&request).await,
                _ => self.show(&request, payloads).await,
            }
        })
    }

    fn operate(self: Arc<Self>, request: OperateEntity) -> DeskAnswer {
        Box::pin(async move {
            let filter = filter_of(request.filter.as_ref())?;
            let unpark = |decision| Operation::Unpark { sender: request.sender.clone(), decision };
            let set_paused = |is_paused| Operation::SetPaused { effect: request.name.clone(), is_paused };
            let operation = match request.action() {
                EntityAction::Retry => unpark(Decision::Retry),
                EntityAction::Drop => unpark(Decision::Drop),
                EntityAction::DropAll => unpark(Decision::DropAll),
                EntityAction::RetryNow => Operation::RetryNow(filter),
                EntityAction::Cancel => Operation::Cancel(filter),
                EntityAction::Erase => Operation::Erase,
                _ if request.kind != self.kind => return Err(self.only_own_kind()),
                EntityAction::Pause => set_paused(true),
                EntityAction::Resume => set_paused(false),
                EntityAction::Rebuild => return self.rebuild(&request).await,
                _ => return self.act_on_entity(request).await,
            };
            self.begin(&request, operation).await.map_err(|error| error.to_string())
        })
    }
}

impl Host {
    /// Calls, stops or deletes an entity of this node.
    async fn act_on_entity(&self, request: OperateEntity) -> Result<EntityReport, String> {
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
            _ => {
                self.health.blockers.forget(self.kind, &key);
                report.process.map(|pid| self.runtime.kill(pid.into()));
            }
        }
        Ok(report)
    }

    /// Has the owner begin an operation, and waits for a part of it.
    async fn begin(&self, request: &OperateEntity, operation: Operation) -> Edited<EntityReport> {
        let kind = self.stored_kind(&request.kind).await?;
        let key = if matches!(operation, Operation::SetPaused { .. }) { "" } else { checked(&request.key)? };
        let mut report = EntityReport::default();
        if request.dry_run {
            return Ok(report);
        }

        let mut caller = Caller::new(&self.runtime, kind.name, key, operation).through(self.kind);
        // Without an id, the prompt does not ask again.
        let done = if request.id == 0 {
            Some(caller.finish(OWNER_PATIENCE).await?)
        } else {
            caller = caller.with_id(request.id);
            caller.advance(OWNER_PATIENCE).await?
        };

        report.more = done.is_none();
        let done = done.unwrap_or_default();
        report.changed = done.changed;
        for PendingProjection { name, version, reason } in done.projections {
            let mut projection = ProjectionReport::default();
            projection.name = name;
            projection.version = version;
            projection.trouble = Some(reason);
            report.projections.push(projection);
        }
        Ok(report)
    }

    async fn rebuild(&self, request: &OperateEntity) -> Result<EntityReport, String> {
        let projections = &self.settings.outbox.projections;
        let Some(projection) = projections.iter().find(|projection| projection.name == request.name) else {
            let known: Vec<_> = projections.iter().map(|projection| projection.name).collect();
            let name = request.name.escape_debug().to_string();
            return Err(format!(
                "this host of `{}` has no projection `{name:.64}`, only [{}]",
                self.kind,
                known.join(", ")
            ));
        };

        // If another host has begun one in between, that does as well.
        if !request.dry_run {
            let begun = Projector::new(self, *projection).begin_rebuild(Reason::Operator).await;
            begun.map_err(|obstacle| format!("the projection may not be rebuilt: {obstacle}"))?;
        }
        Ok(EntityReport::default())
    }

    /// The views that any host has of any kind in its store.
    async fn list_stored(&self, request: &InspectEntities, payloads: bool) -> Edited<EntityReport> {
        let kind = self.stored_kind(&request.kind).await?;
        if request.view() == EntityView::Projections {
            let mut report = EntityReport::default();
            if !self.stored_kinds().await?.is_empty() {
                report.projections = list_projections(self, kind).await?;
            }
            return Ok(report);
        }

        let key = Some(&request.key).filter(|key| !key.is_empty()).map(|key| checked(key)).transpose()?;
        let filter = filter_of(request.filter.as_ref()).map_err(OperationError::Refused)?;
        let listing = Listing { host: self, kind, key, filter, has_payloads: payloads };
        if request.view() == EntityView::Waiting {
            return listing.waiting(&request.after).await;
        }

        self.check_store("messages")
            .map_err(|why| OperationError::Refused(format!("`{}` {why}", self.kind)))?;
        let filter = Filter { work: Some(WorkType::Message), ..Filter::default() };
        Listing { filter, has_payloads: false, ..listing }.parked(&request.after).await
    }

    fn only_own_kind(&self) -> String {
        format!("that needs a node that hosts the kind, and cannot be done through `{}`", self.kind)
    }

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
        report.handler_ns =
            self.health.slow_handlers.of(key, self.now()).map(|waited| waited.as_nanos() as u64);
        report.trouble = Blockers::refusal(self, key);
        if let Some((pid, entity)) = &found {
            report.process = Some((*pid).into());
            report.queue = entity.jobs().into();
            report.trouble =
                entity.refusal().and_then(|it| it.reason()).map(str::to_owned).or(report.trouble);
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
            Ok(Some(record)) => self.add_record(&mut report, &record, payloads.then_some(request.offset)),
            Ok(None) => {}
            Err(why) if payloads => return Err(why),
            Err(why) => report.trouble = Some(why),
        }
        Ok(report)
    }

    fn add_record(&self, report: &mut EntityReport, record: &Record, state_from: Option<u64>) {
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

    async fn work(&self, key: &str, work: Work) -> Result<Vec<u8>, String> {
        let (responder, answer) = Responder::channel();
        self.send(KeyRequest::Work(key.to_owned(), work, responder)).await?;
        match answer.await {
            Ok(Answer::Reply(reply)) => Ok(reply),
            Ok(Answer::Failed(reason) | Answer::Store(reason)) => {
                Err(format!("{reason}; nothing was changed"))
            }
            Ok(_) => Err(MOVING.to_owned()),
            Err(_) => Err(format!(
                "{}; it may have happened",
                self.health
                    .findings
                    .text(Concern::Writes)
                    .unwrap_or_else(|| "the store has failed".to_owned())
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

fn checked(key: &str) -> Edited<&str> {
    if is_key(key) { Ok(key) } else { Err(OperationError::Refused(Cause::BadKey(key.len()).to_string())) }
}

/// Refuses a type of a later release, which would otherwise choose all work.
fn filter_of(filter: Option<&WorkFilter>) -> Result<Filter, String> {
    let Some(filter) = filter else { return Ok(Filter::default()) };
    let work = match attach::WorkType::try_from(filter.work) {
        Ok(attach::WorkType::Any) => None,
        Ok(attach::WorkType::Message) => Some(WorkType::Message),
        Ok(attach::WorkType::Effect) => Some(WorkType::Effect),
        Ok(attach::WorkType::Timer) => Some(WorkType::Timer),
        Ok(attach::WorkType::Sent) => Some(WorkType::Sent),
        _ => return Err("this node does not know the type of work".to_owned()),
    };
    let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    Ok(Filter { work, name: given(&filter.name), id: given(&filter.id) })
}

/// With the wait for its last answer, this is less than a node waits for its answer to an operator.
const OWNER_PATIENCE: Duration = Duration::from_millis(1_500);
const MOVING: &str = "the entity is moving, starting or overloaded; nothing was changed, so try again";
/// Of a state, and of the keys of a page. A third of what an answer may have.
const PART_BYTES: usize = 16 << 10;
/// Short keys reach this before they reach the bytes of a page.
const PAGE_KEYS_MAX: u32 = 1_000;
