//! Joins the events of all nodes into messages.
//!
//! Without `--follow`, a message to a name or group on another node is drawn as going to that node, because only that
//! node knows which process receives it.

use std::collections::BTreeMap;

use regatta::attach::{ProcessId, TraceEvent, TraceStage};

use crate::inquiry::Inquiry;
use crate::payload;
use crate::table::Value::Bytes;
use crate::table::{Table, row};

/// A message, with the times of its stages in microseconds since 1970.
pub(super) struct Message {
    /// Its delivery, or else its sending.
    pub(super) event: TraceEvent,
    pub(super) sent: Option<u64>,
    pub(super) delivered: Option<u64>,
    pub(super) handled: Option<u64>,
}

/// The messages, causes before their effects. A message to a group is one for each receiver.
pub(super) fn messages(mut events: Vec<TraceEvent>) -> Vec<Message> {
    events.sort_by_key(|event| event.stage);
    let mut all: BTreeMap<(u64, ProcessId), Vec<Message>> = BTreeMap::new();
    for event in events {
        let (copies, at) = (all.entry((event.number, event.from)).or_default(), Some(event.unix_us));
        match event.stage() {
            TraceStage::Sent => copies.push(Message { event, sent: at, delivered: None, handled: None }),
            TraceStage::Delivered => {
                let sent = copies.first().and_then(|first| first.sent);
                copies.pop_if(|copy| copy.delivered.is_none());
                copies.push(Message { event, sent, delivered: at, handled: None });
            }
            TraceStage::Handled => {
                if let Some(copy) = copies.iter_mut().find(|copy| copy.event.to == event.to) {
                    copy.handled = at;
                }
            }
        }
    }
    all.into_values().flatten().collect()
}

pub(super) fn table(inquiry: &Inquiry, messages: &[Message]) -> Table {
    let mut table = Table::default();
    for Message { event, sent, delivered, handled } in messages {
        row!(
            table,
            from = inquiry.pid(event.from),
            to = inquiry.pid(event.to),
            kind = event.kind().as_str(),
            size_bytes = Bytes(event.bytes),
            sent_unix_us = *sent,
            delivered_unix_us = *delivered,
            handled_unix_us = *handled,
            payload = (!event.payload.is_empty()).then(|| payload::to_hex(&event.payload)),
        );
    }
    table
}
