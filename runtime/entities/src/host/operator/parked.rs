//! Messages that wait for an operator.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use regatta::attach::{EntityReport, InspectEntities, ParkedMessage};

use crate::host::handlers::delivery::read_message;
use crate::host::handlers::live::Step;
use crate::host::shared::Host;
use crate::host::shared::job::ActiveEntity;
use crate::host::shared::outbox::{READ_BYTES, READ_ROWS};
use crate::error::Cause;
use crate::outbox::{Address, Pair, StoredMessage, key_after, keys_under};
use crate::placement::shard_of;
use crate::protocol::{Answer, is_key};
use crate::record::{decode, encode};
use crate::store::{Row, Span, Table};

/// What an operator has decided. It is a job of the receiver, so that two decisions on one message follow each other.
pub(crate) struct Unpark {
    pub(crate) sender: String,
    pub(crate) decision: Decision,
}

#[derive(PartialEq)]
pub(crate) enum Decision {
    Retry,
    Drop,
    /// Also the messages that it holds back.
    DropAll,
}

impl Unpark {
    pub(crate) async fn run(self, entity: &Arc<ActiveEntity>) -> Result<Step, Answer> {
        let term = &entity.term;
        let host = &term.host;
        let about = format!(
            "message from {:.600} to {}",
            self.sender.escape_debug().to_string(),
            host.the(&entity.key)
        );
        let missing = || Answer::Failed(format!("no {about} is parked"));

        let sender = self.sender.split_once('/').filter(|(kind, key)| is_key(kind) && is_key(key));
        let (kind, key) = sender.filter(|_| host.outbox.is_some()).ok_or_else(missing)?;
        if !entity.commit(Vec::new()).await {
            return Err(Answer::Moving);
        }

        let pair = Pair { receiver: &entity.key, sender: Address { kind, key } };
        let pages = host.read(vec![Span::new(Table::Messages, term.shard, pair.keys(), 1)], READ_BYTES).await;
        let first = pages.map_err(|error| Answer::Store(error.to_string()))?[0].rows.pop();
        let row = first.filter(|row| read_message(row).is_err()).ok_or_else(missing)?;

        let value = if self.decision != Decision::Retry {
            let mut later = 0;
            if self.decision == Decision::DropAll {
                later = drop_all(entity, key_after(&row.key)..pair.keys().end).await?;
            }
            tracing::warn!(kind = host.kind, later, "an operator drops the parked {about}");
            None
        } else {
            let message = StoredMessage::decode(&row.value)
                .map_err(|why| Answer::Failed(format!("the {about} cannot be read: {why}")))?;
            Some(StoredMessage { failure: None, ..message }.encode())
        };
        Ok(Step { writes: vec![term.write(Table::Messages, row.key, value)], ..Step::default() })
    }
}

/// Deletes messages that a parked one holds back, and returns their number.
async fn drop_all(entity: &Arc<ActiveEntity>, mut keys: Range<Vec<u8>>) -> Result<usize, Answer> {
    let term = &entity.term;
    let mut count = 0;
    loop {
        let span = Span::new(Table::Messages, term.shard, keys.clone(), READ_ROWS as u32);
        let page = term
            .host
            .read(vec![span], READ_BYTES)
            .await
            .map_err(|error| Answer::Store(error.to_string()))?
            .remove(0);
        keys.start = page.rows.last().map_or(keys.start, |last| key_after(&last.key));
        count += page.rows.len();

        let writes = page.rows.into_iter().map(|row| term.write(Table::Messages, row.key, None));
        if !entity.commit(writes.collect()).await {
            return Err(Answer::Moving);
        }
        if page.is_whole {
            return Ok(count);
        }
    }
}

/// Searches the first message of each pair, for a second or until the report is full. Any host can do this.
pub(crate) async fn list_parked(host: &Host, request: &InspectEntities) -> Result<EntityReport, String> {
    host.check_outbox("messages").map_err(|why| format!("`{}` {why}", host.kind))?;
    let (shards, keys) = match (request.key.as_str(), shard_of(&request.key, host.layout.shards)) {
        ("", _) => (0..host.layout.shards, keys_under(&[])),
        (key, shard) if is_key(key) => (shard..shard + 1, Pair::inbox(key)),
        (key, _) => return Err(Cause::BadKey(key.len()).to_string()),
    };
    let (mut shard, mut first) = match request.after.as_str() {
        "" => (shards.start, keys.start.clone()),
        after => read_place(after)
            .filter(|(_, first)| keys.contains(first))
            .ok_or("that is no place in this list")?,
    };

    let until = host.now() + SEARCH_TIME;
    let mut report = EntityReport::default();
    while shards.contains(&shard) && report.parked.len() < PAGE_MAX && host.now() < until {
        let span = Span::new(Table::Messages, shard, first.clone()..keys.end.clone(), READ_ROWS as u32);
        let pages = host.read(vec![span], READ_BYTES).await;
        let page = pages.map_err(|error| Cause::Store(error.to_string()).to_string())?.remove(0);

        for row in &page.rows {
            if row.key >= first && report.parked.len() < PAGE_MAX {
                first = Pair::end_of(&row.key);
                report.parked.extend(describe(row));
            }
        }
        if page.is_whole && report.parked.len() < PAGE_MAX {
            shard += 1;
            first.clone_from(&keys.start);
        }
    }

    report.more = shards.contains(&shard);
    report.next = BASE64_STANDARD.encode(encode(&(shard, first)));
    Ok(report)
}

fn read_place(text: &str) -> Option<(u32, Vec<u8>)> {
    decode(&BASE64_STANDARD.decode(text).ok()?).ok()
}

fn describe(row: &Row) -> Option<ParkedMessage> {
    let pair = Pair::of(&row.key)?;
    let failure = read_message(row).err()?;

    let mut parked = ParkedMessage::default();
    parked.key = pair.receiver.to_owned();
    parked.sender = pair.sender.to_string();
    parked.attempts = failure.attempts;
    parked.reason = failure.reason;
    Some(parked)
}

const SEARCH_TIME: Duration = Duration::from_secs(1);
/// With the longest keys and reasons, these fill an answer to an operator.
const PAGE_MAX: usize = 8;
