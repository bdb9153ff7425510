//! A call with an id of its caller. The id and the reply are a row, which is committed with the change.

use std::sync::Arc;

use regatta::server::Codec;

use super::failure::{failure, guarded};
use super::known_ids::{KnownIds, committed_spans};
use super::live::{Live, Origin, Step};
use super::outputs::Source;
use super::recording::{self, Handling};
use super::same_request::is_same_request;
use crate::entity::{AnyRequest, Durable};
use crate::error::Cause;
use crate::host::health::findings::Concern;
use crate::host::terms::job::{ActiveEntity, Once, bytes_of};
use crate::outbox::StoredRequest;
use crate::placement::bytes_hash;
use crate::protocol::{Answer, is_key};
use crate::store::Table;

impl Once {
    pub(crate) async fn call<E: Durable>(
        self,
        live: &mut Live<E>,
        entity: &Arc<ActiveEntity>,
    ) -> Result<Step, Answer> {
        let host = &entity.term.host;
        host.check_store("calls with an id").map_err(|why| Answer::Failed(failure(entity, &why)))?;
        if !is_key(&self.id) {
            return Err(Answer::Failed(Cause::BadId(self.id.len()).to_string()));
        }

        recording::began(entity, &live.record, Handling::Once(&self));
        let known = match &mut live.known_ids {
            Some(known) if known.day == StoredRequest::day(host.now_us()) => known,
            other => other.insert(Box::new(KnownIds::read(entity).await?)),
        };
        let today = known.day;
        let digest = bytes_hash(&self.body);
        let key = StoredRequest::key(today, &entity.key, &self.id);
        let may_be_repeat = known.may_have(&key);
        known.add(&key);

        let first = if may_be_repeat { self.recall(entity, today).await? } else { None };
        match first {
            Some(first) if first.digest == digest || self.is_repeat_of::<E>(&first) => {
                recording::repeated(entity, &first.reply);
                return Ok(Step { reply: first.reply, ..Step::default() });
            }
            Some(_) => {
                host.health.figures.failures.add(1);
                return Err(Answer::IdReused);
            }
            None => {}
        }
        if entity.term.notes.lock().request_bytes.values().sum::<u64>()
            >= host.settings.outbox.request_bytes_max
        {
            host.health.figures.overloaded.add(1);
            return Err(Answer::Overloaded);
        }

        let origin = Origin::Caller(Source::Once { id: &self.id, digest });
        let result = guarded(entity, live.request(entity, &self.body, origin)).await;
        recording::ended(entity, &live.record, result.as_ref());
        let mut handled = result?;
        let stored = StoredRequest {
            digest,
            reply: std::mem::take(&mut handled.reply),
            request: Some(self.body.into()),
        };
        let writes = vec![entity.term.insertion(Table::Requests, key, stored.encode())];
        *entity.term.notes.lock().request_bytes.entry(today).or_default() += bytes_of(&writes) as u64;

        // Always with a change, so that a repeat waits for this commit.
        let mut step =
            Step { reply: stored.reply, change: Some(live.change(entity)), writes, ..Step::default() };
        step.add(handled);
        Ok(step)
    }

    fn is_repeat_of<E: Durable>(&self, first: &StoredRequest) -> bool {
        if let Some(first) = &first.request {
            return is_same_request::<AnyRequest<E>>(first, &self.body);
        }

        // Release 0.1.3 has stored only the digest, and had no named requests.
        let earlier = Codec::Cbor.decode(&self.body).ok().and_then(|request| E::to_earlier(&request));
        earlier
            .and_then(|call| Codec::Cbor.encode(&call).ok())
            .is_some_and(|call| bytes_hash(&call) == first.digest)
    }

    async fn recall(&self, entity: &Arc<ActiveEntity>, today: u32) -> Result<Option<StoredRequest>, Answer> {
        let keys =
            StoredRequest::days_around(today).map(|day| StoredRequest::key(day, &entity.key, &self.id));
        let host = &entity.term.host;
        let spans = committed_spans(entity, keys, 1).await?;
        let pages = host.health.note_store(Concern::Reads, host.read(spans, 1).await);
        let pages = pages.map_err(|error| Answer::Store(error.to_string()))?;
        let row = pages.into_iter().flat_map(|page| page.rows).next();

        let unreadable =
            |why| Answer::Failed(failure(entity, &format!("cannot read its first reply to this id: {why}")));
        row.map(|row| StoredRequest::decode(&row.value).map_err(unreadable)).transpose()
    }
}
