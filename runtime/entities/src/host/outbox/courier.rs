//! Reads the messages of the entities that have any, and hands them over.
//!
//! It works in rounds of one read. Hinted entities, swept ones and those with more messages each have a share of a round, so
//! none of them can starve the others. Within an entity, it goes from pair to pair.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc::Receiver;
use tokio::task::unconstrained;

use super::delivery::Delivery;
use super::shared::{ERROR_PAUSE, Page, READ_BYTES, READ_ROWS};
use crate::host::concerns::Concern;
use crate::host::job::{Responder, Term, Work};
use crate::host::shard::{Errand, Shard};
use crate::host::shared::Host;
use crate::outbox::Pair;
use crate::placement::shard_of;
use crate::protocol::Answer;
use crate::store::{Span, Table};
use crate::time::sleep;

pub(super) async fn run(host: Arc<Host>, mut swept: Receiver<String>) {
    let mut courier = Courier::new(host.clone());
    let hinted = &host.outbox().hinted;
    loop {
        while let Some(Some(done)) = unconstrained(courier.deliveries.next()).now_or_never() {
            courier.finish(done);
        }

        let has_room = courier.has_room();
        if has_room && (hinted.len() > 0 || !swept.is_empty() || !courier.waiting.is_empty()) {
            let round = courier.gather(&mut swept);
            courier.deliver(round).await;
            continue;
        }

        tokio::select! {
            biased;
            Some(done) = courier.deliveries.next() => courier.finish(done),
            () = hinted.added.notified(), if has_room => {}
            Some(key) = swept.recv(), if has_room => hinted.add([key]),
            () = async { sleep(&host.runtime, WINDOW_TIME).await }, if !has_room => {}
        }
    }
}

struct Courier {
    host: Arc<Host>,
    /// The entities that have a [`Visit`], and whether it must begin again when it has ended.
    visited: BTreeMap<String, bool>,
    waiting: VecDeque<Visit>,
    deliveries: FuturesUnordered<BoxFuture<'static, Done>>,
    /// The bytes of all deliveries.
    bytes: usize,
    /// The messages in those deliveries that have begun since `window_at`. Older ones may be stuck, and do not count.
    window: usize,
    window_at: Instant,
}

/// One pass through the messages of an entity.
struct Visit {
    term: Arc<Term>,
    key: String,
    /// Where the next read begins.
    first: Vec<u8>,
    deliveries: u32,
}

/// A delivery that has ended.
struct Done {
    visit: Visit,
    /// The key of its last message.
    last: Vec<u8>,
    /// Where the rows begin that were not looked at, if there are any.
    rest: Option<Vec<u8>>,
    messages: usize,
    bytes: usize,
    window_at: Instant,
    answer: Option<Answer>,
}

impl Courier {
    fn new(host: Arc<Host>) -> Self {
        Self {
            window_at: host.now(),
            host,
            visited: BTreeMap::new(),
            waiting: VecDeque::new(),
            deliveries: FuturesUnordered::new(),
            bytes: 0,
            window: 0,
        }
    }

    fn has_room(&mut self) -> bool {
        let now = self.host.now();
        if now >= self.window_at + WINDOW_TIME {
            self.window_at = now;
            self.window = 0;
        }
        self.window < READ_ROWS && self.bytes < self.bytes_max()
    }

    fn bytes_max(&self) -> usize {
        (self.host.settings.queued_bytes_max / 4).try_into().unwrap_or(usize::MAX)
    }

    /// The visits of the next round.
    fn gather(&mut self, swept: &mut Receiver<String>) -> Vec<Visit> {
        let mut keys = self.host.outbox().hinted.take(SHARE);
        keys.extend(std::iter::from_fn(|| swept.try_recv().ok()).take(SHARE));

        let mut round = Vec::new();
        for key in keys {
            if let Some(again) = self.visited.get_mut(&key) {
                *again = true;
            } else if let Some(term) = self.host.term(shard_of(&key, self.host.layout.shards)) {
                self.visited.insert(key.clone(), false);
                round.push(Visit { term, first: Pair::inbox(&key).start, key, deliveries: 0 });
            }
        }

        // First in the read, which large messages may cut short.
        round.splice(..0, self.waiting.drain(..SHARE.min(self.waiting.len())));
        round
    }

    async fn deliver(&mut self, round: Vec<Visit>) {
        let host = self.host.clone();
        let Some(max) = READ_ROWS.checked_div(round.len()) else { return };
        let max = max.clamp(2, DELIVERY_MAX) as u32;
        let span = |visit: &Visit| {
            Span::new(
                Table::Messages,
                visit.term.shard,
                visit.first.clone()..Pair::inbox(&visit.key).end,
                max,
            )
        };

        let pages = host.read(round.iter().map(span).collect(), READ_BYTES.min(self.bytes_max())).await;
        let Ok(pages) = host.noted(Concern::Reads, pages) else {
            round.into_iter().for_each(|visit| self.wait(visit));
            return sleep(&host.runtime, ERROR_PAUSE).await;
        };

        let (unread, read): (Vec<_>, Vec<_>) =
            round.into_iter().zip(pages).partition(|(_, page)| page.rows.is_empty() && !page.is_whole);
        unread.into_iter().for_each(|(visit, _)| self.wait(visit));
        for (visit, page) in read {
            self.hand_over(visit, page).await;
        }
    }

    async fn hand_over(&mut self, visit: Visit, page: Page) {
        let (delivery, rest) = Delivery::of(&visit.term, page, self.bytes_max() / ENTITY_SHARE);
        let Some(last) = delivery.last_key() else { return self.go_on(visit, rest) };

        let messages = delivery.len();
        let bytes = delivery.bytes();
        let window_at = self.window_at;
        self.window += messages;
        self.bytes += bytes;

        // If the shard is gone, the responder says so.
        let (responder, answer) = Responder::channel();
        Shard::send(&self.host, Errand::Work(visit.key.clone(), Work::Deliver(delivery), responder)).await;
        let done = answer.map(move |answer| Done {
            visit,
            last,
            rest,
            messages,
            bytes,
            window_at,
            answer: answer.ok(),
        });
        self.deliveries.push(Box::pin(done));
    }

    fn finish(&mut self, Done { mut visit, last, rest, messages, bytes, window_at, answer }: Done) {
        self.bytes -= bytes;
        if window_at == self.window_at {
            self.window -= messages;
        }

        let Some(Answer::Reply(reached)) = answer else {
            if let Some(Answer::Failed(reason)) = answer {
                self.host.occurred(Concern::Message, reason.escape_debug().collect());
            }
            // The sweep finds the entity again.
            self.visited.remove(&visit.key);
            return;
        };
        let mut next = if reached <= last { Some(reached) } else { rest.map(|rest| rest.max(reached)) };

        // One sender with a flood must not keep the others out. It is not left at once, because a database may have to pass
        // over all deleted rows of a pair to find its first.
        visit.deliveries = visit.deliveries.wrapping_add(1);
        if let Some(next) = next.as_mut().filter(|_| visit.deliveries.is_multiple_of(TURN_DELIVERIES)) {
            *next = Pair::end_of(next);
            self.visited.insert(visit.key.clone(), true);
        }
        self.go_on(visit, next);
    }

    /// Has a visit continue at `next`, begin again, or end.
    fn go_on(&mut self, mut visit: Visit, next: Option<Vec<u8>>) {
        match next {
            Some(next) => visit.first = next,
            None if self.visited.get_mut(&visit.key).is_some_and(std::mem::take) => {
                visit.first = Pair::inbox(&visit.key).start;
            }
            None => {
                self.visited.remove(&visit.key);
                return;
            }
        }
        self.wait(visit);
    }

    /// Queues a visit, or leaves it to the sweep.
    fn wait(&mut self, visit: Visit) {
        if visit.term.is_over() || self.waiting.len() >= WAITING_MAX {
            self.visited.remove(&visit.key);
            self.host.outbox().sweep.notify_one();
        } else {
            self.waiting.push_back(visit);
        }
    }
}

/// How many entities each source brings to a round.
pub(super) const SHARE: usize = 256;
const WAITING_MAX: usize = 16_384;
/// Messages in one delivery.
const DELIVERY_MAX: usize = 256;
/// One entity that is stuck may hold one of so many parts of the courier's bytes, and one message more.
const ENTITY_SHARE: usize = 64;
const TURN_DELIVERIES: u32 = 32;
const WINDOW_TIME: Duration = Duration::from_millis(500);
