//! Runs the effects of one name.

use std::sync::Arc;

use futures_util::StreamExt;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesUnordered;

use super::attempt::settle;
use super::queues::{Look, Queues};
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{Page, READ_BYTES};
use crate::host::outbox::state::{NewEffect, POLL_EVERY};
use crate::store::StoreError;
use crate::time::sleep;

/// A read that is under way. It returns what it was for, and its pages.
type Reading<'a> = BoxFuture<'a, (Vec<Look>, Result<Vec<Page>, StoreError>)>;

pub(crate) async fn run(host: Arc<Host>, name: &'static str) {
    let effect = host.settings.outbox.effect(name).expect("the name is from the settings");
    let outbox = host.outbox();
    let new = &outbox.new_effects[name];
    let mut queues = Queues::new(&host, effect);
    let mut attempts = FuturesUnordered::new();
    let mut reading: Option<Reading<'_>> = None;
    let mut poll_at = host.now();

    loop {
        let is_paused = outbox.is_paused(name);
        // Before `take_news` forgets an attempt, or the row of that could be queued again.
        let committed = std::mem::take(&mut *new.rows.lock());
        for NewEffect { term, revision, row } in committed {
            let Some(term) = term.upgrade() else { continue };
            let shard = term.shard;
            let unqueued = if is_paused { Some(row) } else { queues.add_committed(term, revision, row) };
            unqueued.iter().for_each(|row| new.add(shard, &row.key));
        }

        while !is_paused && let Some(due) = queues.start_next() {
            attempts.push(settle(due, effect));
        }

        if reading.is_none() {
            if host.now() >= poll_at {
                poll_at = host.now() + POLL_EVERY;
                if !host.siblings.emptiness.holds(host.now()) {
                    queues.poll();
                }
            }
            queues.take_news(std::mem::take(&mut *new.first_keys.lock()));
            reading = if is_paused { None } else { read(&host, &mut queues) };
        }

        let is_reading = reading.is_some();
        let until_poll = poll_at.saturating_duration_since(host.now());
        tokio::select! {
            biased;
            Some((looks, pages)) = OptionFuture::from(reading.as_mut()) => {
                reading = None;
                queues.take_pages(looks, host.health.note_store(Concern::Reads, pages).unwrap_or_default());
            }
            Some(ended) = attempts.next() => queues.end(ended),
            () = new.added.notified() => {}
            () = async { sleep(&host.runtime, until_poll).await }, if !is_reading => {}
        }
    }
}

fn read<'a>(host: &'a Host, queues: &mut Queues<'_>) -> Option<Reading<'a>> {
    let (looks, spans): (Vec<_>, Vec<_>) = queues.next_read().into_iter().unzip();
    (!spans.is_empty()).then(|| Box::pin(async { (looks, host.read(spans, READ_BYTES).await) }) as _)
}
