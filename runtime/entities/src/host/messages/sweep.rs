//! Finds the entities that have messages: those whose hints were lost, whose shards have moved, or whose retries are due.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::Sender;

use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{READ_BYTES, READ_ROWS};
use crate::host::outbox::state::POLL_EVERY;
use crate::outbox::{Pair, key_after, keys_from};
use crate::store::{Span, Table};
use crate::time::sleep;

pub(crate) async fn run(host: Arc<Host>, found: Sender<String>) {
    loop {
        let is_due = async {
            sleep(&host.runtime, POLL_EVERY).await;
            host.siblings.emptiness.ended(&host).await;
        };
        tokio::select! {
            biased;
            () = is_due => {}
            () = host.outbox().sweep.notified() => sleep(&host.runtime, GATHER).await,
        }

        // Many parked messages make every pass long, and must not keep the store busy.
        let reading = pass(&host, &found).await;
        sleep(&host.runtime, REST_MAX.min(REST_FACTOR * reading)).await;
    }
}

/// Goes through all open shards side by side, as fast as the reader of inboxes takes their keys. Returns the time of its reads.
async fn pass(host: &Host, found: &Sender<String>) -> Duration {
    let mut places: Vec<(u32, Vec<u8>)> =
        host.terms.all().iter().map(|term| (term.shard, Vec::new())).collect();
    let mut reading = Duration::ZERO;

    while !places.is_empty() {
        let max = (READ_ROWS / places.len()).clamp(2, SHARD_ROWS_MAX) as u32;
        let spans = places
            .iter()
            .map(|(shard, first)| Span::new(Table::Messages, *shard, keys_from(first.clone()), max));
        let begun = host.now();
        let Ok(pages) = host.health.note_store(Concern::Reads, host.read(spans.collect(), READ_BYTES).await)
        else {
            break;
        };
        reading += host.now() - begun;

        for ((shard, mut first), page) in std::mem::take(&mut places).into_iter().zip(pages) {
            for row in page.rows {
                match Pair::of(&row.key) {
                    _ if row.key < first => {}
                    Some(pair) if host.outbox().ways.lock().is_direct(pair.receiver, &row.key) => {
                        first = key_after(&row.key);
                    }
                    Some(pair) => {
                        first = Pair::inbox(pair.receiver).end;
                        let _ended = found.send(pair.receiver.to_owned()).await;
                    }
                    None => {
                        first = key_after(&row.key);
                        host.health.note_incident(
                            Concern::Message,
                            format!("its key in shard {shard} of `{}` is damaged", host.kind),
                        );
                    }
                }
            }
            if !page.is_whole {
                places.push((shard, first));
            }
        }
    }
    reading
}

/// Shards are claimed in bursts.
const GATHER: Duration = Duration::from_millis(10);
/// A shard with a long backlog must leave room in a read for the others.
const SHARD_ROWS_MAX: usize = 64;
/// Sweeps then take a tenth of the store's time at most.
const REST_FACTOR: u32 = 10;
/// A parked message must be seen again while it is still reported.
const REST_MAX: Duration = Duration::from_secs(4);
