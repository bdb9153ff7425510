//! `entity waiting`: reads and shows the messages, effects and timers in the store.

use clap::Args;
use regatta::attach::{EntityView, InspectEntities, WaitingWork, WorkFilter, WorkState, WorkType};

use super::hosts::Hosts;
use super::key::Key;
use super::selector::Selector;
use crate::command::processes::Limit;
use crate::inquiry::{Inquiry, Result};
use crate::json::as_json;
use crate::response::Response;
use crate::table::{Table, Value};

#[derive(Debug, Clone, Args)]
pub struct ListWaiting {
    #[arg(value_name = "KIND[/KEY]", value_parser = Key::parse_kind_or_whole)]
    target: Key,
    #[command(flatten)]
    selector: Selector,
    /// Also show the payloads, as JSON.
    #[arg(long)]
    payloads: bool,
    #[command(flatten)]
    limit: Limit,
}

/// Reads waiting work page by page.
pub(super) struct Search {
    request: InspectEntities,
    payloads: bool,
    /// Whether further pages follow. They may be empty.
    pub(super) has_more: bool,
}

impl ListWaiting {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let filter = self.selector.filter(&self.target)?;
        let mut hosts = Hosts::with_store_of(inquiry, &self.target.kind).await?;
        if hosts.is_hosted() && !self.target.key.is_empty() {
            // Only the owner knows which effects run.
            hosts.prefer(self.target.locate(inquiry).await?.0);
        }

        // One row beyond the limit tells that there are more.
        let limit = self.limit.limit as usize;
        let mut search = Search::new(&self.target, filter.clone(), self.payloads);
        let mut found = Vec::new();
        while search.has_more && found.len() <= limit && !inquiry.is_interrupted() {
            found.extend(search.next_page(inquiry, &mut hosts).await?);
        }
        let more = search.has_more || found.len() > limit;
        found.truncate(limit);

        let if_empty = if more { "interrupted before anything was found" } else { "nothing waits" };
        let mut response =
            Response::of(table(&self.target.kind, &found, self.payloads), if_empty).with_more(more);
        note_skipped_sent(&mut response, &self.target, filter.as_ref());
        Ok(response)
    }
}

impl Search {
    pub(super) fn new(target: &Key, filter: Option<WorkFilter>, payloads: bool) -> Self {
        let mut request = target.request(EntityView::Waiting);
        request.filter = filter;
        request.max = PAGE_ROWS_MAX;
        Self { request, payloads, has_more: true }
    }

    pub(super) async fn next_page(
        &mut self,
        inquiry: &Inquiry,
        hosts: &mut Hosts,
    ) -> Result<Vec<WaitingWork>> {
        let page = hosts.ask(inquiry, &mut self.request, self.payloads).await?;
        self.request.after = page.next;
        self.has_more = page.more;
        Ok(page.waiting)
    }

    /// Reads at most `pages_max` pages.
    pub(super) async fn first_pages(
        &mut self,
        inquiry: &Inquiry,
        hosts: &mut Hosts,
        pages_max: usize,
    ) -> Result<Vec<WaitingWork>> {
        let mut found = Vec::new();
        for _ in 0..pages_max {
            found.extend(self.next_page(inquiry, hosts).await?);
            if !self.has_more || inquiry.is_interrupted() {
                break;
            }
        }
        Ok(found)
    }
}

/// Tells if the filter chooses sent messages that a [`Search`] cannot find. They are stored with their receivers.
pub(super) fn note_skipped_sent(response: &mut Response, target: &Key, filter: Option<&WorkFilter>) {
    if target.key.is_empty() && filter.is_none_or(|filter| filter.work() == WorkType::Any) {
        let kind = &target.kind;
        response.summary.insert("skips_sent", true.into());
        response.lines.push(format!(
            "note: this does not search for messages sent to other kinds; to include those of an entity, write {kind}/KEY"
        ));
    }
}

/// A row for each item.
pub(super) fn table(kind: &str, items: &[WaitingWork], payloads: bool) -> Table {
    let row = |item: &WaitingWork| {
        let mut cells = vec![
            format!("{kind}/{}", item.key).into(),
            type_name(item.work()).into(),
            item.name.as_str().into(),
            item.id.as_str().into(),
            state_name(item.state()).into(),
            item.age_us.map(Value::from_micros).into(),
            u64::from(item.attempts).into(),
            item.next_try_in_us.map(Value::from_micros).into(),
            item.error.clone().into(),
        ];
        cells.extend(payloads.then(|| payload(item)));
        cells
    };
    let keys = if payloads { COLUMNS } else { &COLUMNS[..COLUMNS.len() - 1] };
    Table { keys, rows: items.iter().map(row).collect() }
}

/// The payload, or its size if the host has left it out.
/// In JSON, the payload is a string that contains JSON, and the size is a number.
fn payload(item: &WaitingWork) -> Value {
    if !item.payload.is_empty() {
        as_json(&item.payload).0.into()
    } else if item.payload_bytes > 0 {
        Value::Bytes(item.payload_bytes)
    } else {
        Value::None
    }
}

const fn type_name(work: WorkType) -> &'static str {
    match work {
        WorkType::Message => "message",
        WorkType::Sent => "sent",
        WorkType::Effect => "effect",
        WorkType::Timer => "timer",
        _ => "unknown",
    }
}

const fn state_name(state: WorkState) -> &'static str {
    match state {
        WorkState::Due => "due",
        WorkState::Running => "running",
        WorkState::Scheduled => "scheduled",
        WorkState::Failed => "failed",
        WorkState::Parked => "parked",
        WorkState::Paused => "paused",
        _ => "unknown",
    }
}

/// The payload is last, because it is optional and the widest.
const COLUMNS: &[&str] =
    &["entity", "type", "name", "id", "state", "age_ns", "attempts", "next_try_ns", "error", "payload"];
/// About as many rows as fit into one answer, so the host reads no more than it can send.
const PAGE_ROWS_MAX: u32 = 250;
