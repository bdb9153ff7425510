//! `entity show`: one entity.

use regatta::attach::EntityView;

use super::key::Key;
use crate::inquiry::{Inquiry, Result};
use crate::json::as_json;
use crate::response::Response;
use crate::table::Value::{Bytes, List, Nanos};
use crate::table::{Table, row};

impl Key {
    pub(crate) async fn show(&self, inquiry: &Inquiry, with_state: bool) -> Result {
        let (node, report) = self.locate(inquiry).await?;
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
            entity = format!("{}/{}", self.kind, self.key),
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
            trouble = report.trouble.clone(),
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
        Ok(response)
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

/// The most of a state that is fetched.
const STATE_BYTES_MAX: u64 = 16 << 20;
