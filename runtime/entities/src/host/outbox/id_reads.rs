//! Reads the request ids of several entities with one statement.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::rows::Page;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::protocol::Answer;
use crate::store::{Span, StoreError};

/// The reads of ids that wait for [`read_ids`]. An entity has one at a time.
#[derive(Default)]
pub(crate) struct IdReads {
    waiting: Mutex<VecDeque<IdRead>>,
    added: Notify,
}

struct IdRead {
    spans: Vec<Span>,
    answer: oneshot::Sender<Result<Vec<Page>, StoreError>>,
}

impl IdReads {
    /// Reads these spans of request ids, together with those of other entities.
    pub(crate) async fn read(&self, spans: Vec<Span>) -> Result<Vec<Page>, Answer> {
        let (answer, answered) = oneshot::channel();
        self.waiting.lock().push_back(IdRead { spans, answer });
        self.added.notify_one();
        answered.await.map_err(|_| Answer::Moving)?.map_err(|error| Answer::Store(error.to_string()))
    }
}

/// Reads the ids of as many entities at a time as have gathered during the previous read.
pub(crate) async fn read_ids(host: Arc<Host>) {
    let reads = &host.outbox().id_reads;
    loop {
        let batch: Vec<_> = {
            let mut waiting = reads.waiting.lock();
            let count = waiting.len().min(BATCH_MAX);
            waiting.drain(..count).collect()
        };
        if batch.is_empty() {
            reads.added.notified().await;
            continue;
        }

        let spans = batch.iter().flat_map(|read| read.spans.clone()).collect();
        match host.health.note_store(Concern::Reads, host.read(spans, batch.len() * BYTES_MAX).await) {
            Ok(pages) => {
                let mut pages = pages.into_iter();
                for (index, read) in batch.into_iter().enumerate() {
                    let own: Vec<_> = pages.by_ref().take(read.spans.len()).collect();
                    // Earlier entities may have taken the bytes of the read.
                    if index > 0 && own.iter().any(Page::is_unread) {
                        reads.waiting.lock().push_back(read);
                    } else {
                        let _stopped = read.answer.send(Ok(own));
                    }
                }
            }
            // Those that wait have waited for this failure, too.
            Err(error) => {
                let waiting = std::mem::take(&mut *reads.waiting.lock());
                batch.into_iter().chain(waiting).for_each(|read| drop(read.answer.send(Err(error.clone()))));
            }
        }
    }
}

/// The rows come with their replies, which an entity that starts does not need.
const BYTES_MAX: usize = 16 << 10;
/// The entities of one read, which then has at most 1 MiB.
const BATCH_MAX: usize = 64;
