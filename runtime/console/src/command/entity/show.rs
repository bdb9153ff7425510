//! `entity show`: one entity, and what waits for it.
//!
//! The field `trouble` names an item that is parked, has failed or is paused. In JSON, the items are in
//! `summary.waiting`.

use regatta::attach::{EntityView, WaitingWork, WorkState, WorkType};

use super::hosts::{Hosts, cannot_list_work};
use super::key::{Key, quoted};
use super::waiting::{self, Search};
use crate::inquiry::{Inquiry, Result};
use crate::json::as_json;
use crate::response::Response;
use crate::table::Value::{Bytes, List, Nanos};
use crate::table::{Table, row};

/// The start of what waits for an entity, without the scheduled timers, which its record has.
struct Backlog {
    items: Vec<WaitingWork>,
    /// Whether pages were left unread.
    has_more: bool,
}

impl Key {
    pub(crate) async fn show(&self, inquiry: &Inquiry, with_state: bool) -> Result {
        let (node, report) = self.locate(inquiry).await?;
        let backlog = self.backlog(inquiry, &node, with_state).await;
        let trouble = report.trouble.clone().or_else(|| backlog.as_ref().ok()?.trouble(&self.kind));
        let timers = report.timers.iter().map(|timer| {
            let time = Nanos(timer.due_in_us.unsigned_abs().saturating_mul(1_000));
            if timer.due_in_us < 0 {
                format!("{} ({time} late)", timer.name)
            } else {
                format!("{} (in {time})", timer.name)
            }
        });

        let mut table = Table::default();
        row!(
            table,
            entity = self.to_string(),
            shard = report.shard.clone(),
            owner = report.owner.clone(),
            status = match (&report.process, &report.version) {
                (Some(_), _) => "in memory",
                (None, Some(_)) => "stored",
                (None, None) => "no record",
            },
            pid = report.process.map(|pid| inquiry.pid(pid)),
            queue = report.queue,
            in_handler_ns = report.handler_ns.map(Nanos),
            trouble = trouble,
            version = report.version.map(u64::from),
            state_size_bytes = report.version.map(|_| Bytes(report.state_bytes)),
            timers = List(timers.collect()),
        );

        let mut response = Response { lines: table.record(), table, ..Response::default() };
        if with_state {
            let cbor = self.state(inquiry, &node).await?;
            let (text, value) =
                if cbor.is_empty() { ("the default".to_owned(), ().into()) } else { as_json(&cbor) };
            response.lines.push(format!("{:<15} {text}", "state"));
            response.summary.insert("state", value);
        }

        match backlog {
            Ok(backlog) => backlog.add_to(&mut response, self, with_state),
            Err(failure) if cannot_list_work(&failure) => {}
            // The record is of use by itself, above all while the store fails.
            Err(failure) => {
                response.lines.push(format!("{:<15} unknown: {}", "waiting", failure.error));
                response.summary.insert("waiting_error", failure.error.into());
            }
        }
        Ok(response)
    }

    async fn backlog(&self, inquiry: &Inquiry, node: &str, payloads: bool) -> Result<Backlog> {
        let mut search = Search::new(self, None, payloads);
        let mut items = search.first_pages(inquiry, &mut Hosts::only(node, &self.kind), PAGES_MAX).await?;
        items.retain(|item| item.work() != WorkType::Timer || item.state() != WorkState::Scheduled);
        Ok(Backlog { items, has_more: search.has_more })
    }

    async fn state(&self, inquiry: &Inquiry, node: &str) -> Result<Vec<u8>> {
        let mut request = self.request(EntityView::Entity);
        let mut whole = inquiry.ask_with(node, &request, true).await?;
        if whole.state_bytes > STATE_BYTES_MAX {
            return Err(
                format!("the state has {}, which is too much to show", Bytes(whole.state_bytes)).into()
            );
        }

        while (whole.state.len() as u64) < whole.state_bytes {
            request.offset = whole.state.len() as u64;
            let part = inquiry.ask_with(node, &request, true).await?;
            if part.state_digest != whole.state_digest || part.state.is_empty() {
                return Err("the state has changed while it was read; try again".to_owned().into());
            }
            whole.state.extend(part.state);
        }
        Ok(whole.state)
    }
}

impl Backlog {
    /// Describes the item that most needs an operator, also if it is beyond the rows that are shown.
    fn trouble(&self, kind: &str) -> Option<String> {
        let first_in = |state| self.items.iter().find(|item| item.state() == state);
        let item =
            [WorkState::Parked, WorkState::Failed, WorkState::Paused].into_iter().find_map(first_in)?;

        let name = &item.name;
        let subject = match item.work() {
            WorkType::Message => format!("the message from {name}"),
            WorkType::Sent => format!("the message to {name}"),
            WorkType::Effect => format!("the effect `{name}`"),
            WorkType::Timer => format!("the timer `{name}`"),
            _ => format!("`{name}`"),
        };
        let reason = item.error.as_ref().map(|error| format!(": {error}")).unwrap_or_default();
        Some(match item.state() {
            WorkState::Parked => format!("{subject} is parked{reason}"),
            WorkState::Paused => {
                format!("{subject} is paused; see `entity resume {} {}`", quoted(kind), quoted(name))
            }
            _ if item.attempts == 1 => format!("{subject} has failed once{reason}"),
            _ => format!("{subject} has failed {} times{reason}", item.attempts),
        })
    }

    fn add_to(mut self, response: &mut Response, entity: &Key, payloads: bool) {
        let more = self.has_more || self.items.len() > ROWS_MAX;
        self.items.truncate(ROWS_MAX);
        let table = waiting::table(&entity.kind, &self.items, payloads);

        if !table.rows.is_empty() {
            response.lines.push(String::new());
            response.lines.extend(table.lines());
        }
        if more {
            response.lines.push(format!("… and more; see `entity waiting {}`", quoted(&entity.to_string())));
        }
        response.summary.insert("waiting", table.json());
        response.summary.insert("more", more.into());
    }
}

/// The rows of waiting work that are shown. With the record, they fit on a screen.
const ROWS_MAX: usize = 20;
/// The pages of waiting work that are read, so that a long backlog does not delay the record.
const PAGES_MAX: usize = 3;
/// The most of a state that is fetched. It takes a thousand requests, and is held in memory.
const STATE_BYTES_MAX: u64 = 16 << 20;
