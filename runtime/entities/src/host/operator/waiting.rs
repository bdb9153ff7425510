//! Lists the messages, effects and timers that wait. Any host can do this, for any kind of its store.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use regatta::attach::{self, EntityReport, ParkedMessage, WaitingWork, WorkState};
use serde::{Deserialize, Serialize};

use super::editor::Edited;
use crate::host::Host;
use crate::host::outbox::rows::{RowScan, StoredKind};
use crate::operation::{Filter, OperationError, WorkType};
use crate::outbox::{Address, Body, Pair, StoredEffect, StoredMessage, key_after, keys_from, keys_under};
use crate::placement::shard_of;
use crate::record::{Record, decode, encode};
use crate::store::{Row, Table};

/// One request for a page.
pub(crate) struct Listing<'a> {
    pub(crate) host: &'a Host,
    pub(crate) kind: StoredKind,
    /// `None` for the whole kind.
    pub(crate) key: Option<&'a str>,
    pub(crate) filter: Filter,
    pub(crate) has_payloads: bool,
}

/// Rows of one table that may have work of one type.
struct Section {
    work: WorkType,
    /// Whose rows they are.
    kind: StoredKind,
    shards: Range<u32>,
    keys: Range<Vec<u8>>,
}

/// Where the next page begins.
#[derive(Default, Serialize, Deserialize)]
struct Bookmark {
    section: usize,
    shard: u32,
    row: Vec<u8>,
    /// How many of that row's timers were listed.
    skipped: usize,
}

impl Listing<'_> {
    /// A page of work. It searches for a second, or until the report is full.
    pub(crate) async fn waiting(&self, after: &str) -> Edited<EntityReport> {
        let paused = match self.host.store() {
            Some(_) => self.host.shard_record(self.kind.name, 0).await?.notes.paused,
            None => return Ok(EntityReport::default()),
        };
        let describe = |section: &Section, shard, row: &Row| match section.work {
            WorkType::Message | WorkType::Sent => Vec::from_iter(self.message(section, row)),
            WorkType::Effect => Vec::from_iter(self.effect(shard, row, &paused)),
            WorkType::Timer => self.timers(row),
        };

        let mut report = EntityReport::default();
        report.waiting = self.page(after, false, describe, &mut report).await?;
        Ok(report)
    }

    /// A page of the parked messages that hold others back.
    pub(crate) async fn parked(&self, after: &str) -> Edited<EntityReport> {
        let describe = |section: &Section, _, row: &Row| {
            Vec::from_iter(self.message(section, row).filter(|work| work.state() == WorkState::Parked))
        };
        let as_parked = |work: WaitingWork| {
            let mut parked = ParkedMessage::default();
            parked.key = work.key;
            parked.sender = work.name;
            parked.attempts = work.attempts;
            parked.reason = work.error.unwrap_or_default();
            parked
        };

        let mut report = EntityReport::default();
        report.parked =
            self.page(after, true, describe, &mut report).await?.into_iter().map(as_parked).collect();
        Ok(report)
    }

    /// Notes in the report where the next page begins.
    async fn page(
        &self,
        after: &str,
        is_of_pairs: bool,
        describe: impl Fn(&Section, u32, &Row) -> Vec<WaitingWork>,
        report: &mut EntityReport,
    ) -> Edited<Vec<WaitingWork>> {
        let mut start = Bookmark::parse(after)
            .ok_or_else(|| OperationError::Refused("that is no place in this list".to_owned()))?;
        let until = self.host.now() + SEARCH_TIME;
        let mut page = Vec::new();
        let mut bytes = 0;

        for (index, section) in self.sections().await?.iter().enumerate().skip(start.section) {
            let mut scan = RowScan::new(
                section.kind.name,
                table_of(section.work),
                section.shards.clone(),
                section.keys.clone(),
            );
            if is_of_pairs {
                scan = scan.of_pairs();
            }
            if index == start.section {
                scan.resume(start.shard, start.row.clone());
            }

            while let Some((shard, row)) = scan.place() {
                if self.host.now() >= until {
                    Bookmark { section: index, shard, row: row.to_vec(), skipped: 0 }.note_in(report);
                    return Ok(page);
                }
                for (shard, row) in scan.next(self.host).await?.unwrap_or_default() {
                    let listed = if row.key == start.row { std::mem::take(&mut start.skipped) } else { 0 };
                    for (skipped, work) in describe(section, shard, &row).into_iter().enumerate().skip(listed)
                    {
                        if bytes >= PAGE_BYTES {
                            Bookmark { section: index, shard, row: row.key, skipped }.note_in(report);
                            return Ok(page);
                        }
                        bytes += WORK_BYTES
                            + work.key.len()
                            + work.name.len()
                            + work.error().len()
                            + work.payload.len();
                        page.push(work);
                    }
                }
            }
        }
        Ok(page)
    }

    async fn sections(&self) -> Edited<Vec<Section>> {
        if self.host.store().is_none() {
            return Ok(Vec::new());
        }

        let kind = self.kind;
        let kinds = self.host.stored_kinds().await?;
        let shards =
            self.key.map(|key| shard_of(key, kind.shards)).map_or(0..kind.shards, |shard| shard..shard + 1);
        let own = |work, keys| Section { work, kind, shards: shards.clone(), keys };

        let one = |key: &str| key.as_bytes().to_vec()..key_after(key.as_bytes());
        let mut sections = vec![
            own(WorkType::Effect, keys_under(&[])),
            own(WorkType::Message, self.key.map_or_else(|| keys_under(&[]), Pair::inbox)),
            own(WorkType::Timer, self.key.map_or_else(|| keys_from(key_after(&[])), one)),
        ];
        // Last, because they may be in any shard of any kind.
        if self.key.is_some() {
            let sent = |kind: &StoredKind| Section {
                work: WorkType::Sent,
                kind: *kind,
                shards: 0..kind.shards,
                keys: keys_under(&[]),
            };
            sections.extend(kinds.iter().map(sent));
        }
        sections.retain(|section| self.filter.has_type(section.work));
        Ok(sections)
    }

    fn message(&self, section: &Section, row: &Row) -> Option<WaitingWork> {
        let Pair { receiver, sender } = Pair::of(&row.key)?;
        let receiver = Address { kind: section.kind.name, key: receiver };
        let id = Pair::id_in(&row.key);
        let mut work = if section.work == WorkType::Sent {
            let is_own = sender.kind == self.kind.name && Some(sender.key) == self.key;
            // A message to itself is listed as one that it receives.
            if !is_own || sender == receiver && self.filter.has_type(WorkType::Message) {
                return None;
            }
            self.work(attach::WorkType::Sent, sender.key, &receiver.to_string(), id)?
        } else {
            self.work(attach::WorkType::Message, receiver.key, &sender.to_string(), id)?
        };

        let message = match StoredMessage::decode(&row.value) {
            Ok(message) => message,
            Err(why) => return Some(parked(work, format!("its row cannot be read: {why}"))),
        };
        work.age_us = message.notes.sent_us.map(|sent_us| self.host.now_us().saturating_sub(sent_us));
        match &message.body {
            Body::Reply { reply: Ok(reply), .. } => self.add_payload(&mut work, reply),
            Body::Request { request, .. } | Body::Reply { request, .. } => {
                self.add_payload(&mut work, request);
            }
        }
        if let Some(failure) = message.failure {
            work.attempts = failure.attempts;
            match failure.retry_us {
                Some(retry_us) => self.note_failed(&mut work, failure.reason, retry_us),
                None => return Some(parked(work, failure.reason)),
            }
        }
        Some(self.unless_unhandled(work, section.kind))
    }

    fn effect(&self, shard: u32, row: &Row, paused: &BTreeSet<String>) -> Option<WaitingWork> {
        let host = self.host;
        let name = StoredEffect::name_of(&row.key)?;
        let effect = match StoredEffect::decode(&row.value) {
            Ok(effect) if self.key.is_none_or(|key| key == effect.entity) => effect,
            Err(why) if self.key.is_none() => {
                let work = self.work(attach::WorkType::Effect, "", name, String::new())?;
                return Some(parked(work, format!("its row cannot be read: {why}")));
            }
            _ => return None,
        };

        let mut work = self.work(attach::WorkType::Effect, &effect.entity, name, effect.id_text())?;
        work.age_us = Some(host.now_us().saturating_sub(effect.requested_us));
        work.attempts = effect.attempts;
        self.add_payload(&mut work, &effect.request);
        if effect.attempts > 0 {
            let next_us = effect.paused_until(host.now_us()).or(StoredEffect::due_of(&row.key))?;
            // Release 0.1.3 has stored no reason.
            self.note_failed(
                &mut work,
                effect.notes.error.clone().unwrap_or_else(|| "unknown".to_owned()),
                next_us,
            );
        }

        let is_own = self.kind.name == host.kind;
        if is_own && host.terms.of(shard).is_some_and(|term| term.attempts.lock().contains_key(&row.key)) {
            work.set_state(WorkState::Running);
        } else if let Some(reason) = effect.notes.interruptions.reason_to_park() {
            return Some(parked(work, reason));
        } else if is_own && host.settings.outbox.effect(name).is_none() {
            return Some(parked(work, format!("node `{}` has no function for it", host.node.name())));
        } else if paused.contains(name) {
            work.set_state(WorkState::Paused);
            work.next_try_in_us = None;
        }
        Some(self.unless_unhandled(work, self.kind))
    }

    fn timers(&self, row: &Row) -> Vec<WaitingWork> {
        let Ok(record) = Record::decode(&row.value) else { return Vec::new() };
        let key = String::from_utf8_lossy(&row.key);
        let now_us = self.host.now_us();

        let describe = |(name, due_us): (&String, &u64)| {
            let mut work = self.work(attach::WorkType::Timer, &key, name, String::new())?;
            work.age_us = now_us.checked_sub(*due_us);
            work.next_try_in_us = due_us.checked_sub(now_us);
            if work.age_us.is_none() {
                work.set_state(WorkState::Scheduled);
            }
            self.add_payload(&mut work, record.timer_data.get(name).map_or(&[], |data| data));

            let notes = record.timer_notes.get(name).cloned().unwrap_or_default();
            work.attempts = notes.attempts;
            if let Some(error) = notes.error {
                self.note_failed(&mut work, error, *due_us);
            }
            Some(match notes.interruptions.reason_to_park() {
                Some(reason) => parked(work, reason),
                None => work,
            })
        };
        record.timers.iter().filter_map(describe).collect()
    }

    /// Work that is due, if the filter chooses it.
    fn work(&self, of_type: attach::WorkType, key: &str, name: &str, id: String) -> Option<WaitingWork> {
        self.filter.chooses(name, &id).then(|| {
            let mut work = WaitingWork::default();
            work.set_work(of_type);
            work.set_state(WorkState::Due);
            work.key = key.to_owned();
            work.name = name.to_owned();
            work.id = id;
            work
        })
    }

    fn note_failed(&self, work: &mut WaitingWork, reason: String, next_us: u64) {
        work.set_state(WorkState::Failed);
        work.error = Some(reason);
        work.next_try_in_us = next_us.checked_sub(self.host.now_us());
    }

    fn add_payload(&self, work: &mut WaitingWork, payload: &[u8]) {
        work.payload_bytes = payload.len() as u64;
        if self.has_payloads && payload.len() <= PAYLOAD_BYTES_MAX {
            work.payload = payload.to_vec();
        }
    }

    /// Parks a message or an effect in a kind that nothing handles.
    fn unless_unhandled(&self, work: WaitingWork, kind: StoredKind) -> WaitingWork {
        if self.host.is_hosted(kind.name) {
            work
        } else {
            parked(work, format!("no node hosts `{}`", kind.name))
        }
    }
}

impl Bookmark {
    fn parse(text: &str) -> Option<Self> {
        if text.is_empty() { Some(Self::default()) } else { decode(&BASE64_STANDARD.decode(text).ok()?).ok() }
    }

    fn note_in(&self, report: &mut EntityReport) {
        report.more = true;
        report.next = BASE64_STANDARD.encode(encode(self));
    }
}

fn parked(mut work: WaitingWork, reason: String) -> WaitingWork {
    work.set_state(WorkState::Parked);
    work.error = Some(reason);
    work.next_try_in_us = None;
    work
}

const fn table_of(work: WorkType) -> Table {
    match work {
        WorkType::Message | WorkType::Sent => Table::Messages,
        WorkType::Effect => Table::Effects,
        WorkType::Timer => Table::Entities,
    }
}

/// A quarter of the time that a node waits for an answer.
const SEARCH_TIME: Duration = Duration::from_secs(1);
/// With one more item of the largest size, and the bookmark, this fits into an answer of 48 KiB.
const PAGE_BYTES: usize = 32 << 10;
/// A quarter of a page, so that a page has several items.
const PAYLOAD_BYTES_MAX: usize = 8 << 10;
/// About what an item takes besides its texts and its payload.
const WORK_BYTES: usize = 100;
