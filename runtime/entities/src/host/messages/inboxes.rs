//! Reads the messages of the entities that have any, and hands them over.
//!
//! It works in rounds of one read. Hinted entities, swept ones and those with more messages each have a share of a round, so
//! none of them can starve the others.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use tokio::sync::mpsc::Receiver;
use tokio::task::unconstrained;

use super::position::Position;
use crate::host::Host;
use crate::host::handlers::delivery::Progress;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{Page, READ_BYTES, READ_ROWS};
use crate::host::outbox::state::ERROR_PAUSE;
use crate::host::shards::shard::{KeyRequest, Shard};
use crate::host::terms::care::in_turn;
use crate::host::terms::job::{Delivery, Responder, Work};
use crate::host::terms::term::Term;
use crate::placement::shard_of;
use crate::protocol::Answer;
use crate::record::decode;
use crate::store::{Span, Table};
use crate::time::sleep;

pub(crate) async fn run(host: Arc<Host>, mut swept: Receiver<String>) {
    let mut inboxes = Inboxes::new(host.clone());
    let outbox = host.outbox();
    loop {
        while let Some(Some(done)) = unconstrained(inboxes.deliveries.next()).now_or_never() {
            inboxes.finish(done);
        }

        let has_room = inboxes.has_room();
        if has_room && (!outbox.hinted.lock().is_empty() || !swept.is_empty() || !inboxes.waiting.is_empty())
        {
            let round = inboxes.gather(&mut swept);
            inboxes.deliver(round).await;
            continue;
        }

        tokio::select! {
            biased;
            Some(done) = inboxes.deliveries.next() => inboxes.finish(done),
            () = outbox.has_hints.notified(), if has_room => {}
            Some(key) = swept.recv(), if has_room => outbox.add_hinted([key]),
            () = async { sleep(&host.runtime, WINDOW_TIME).await }, if !has_room => {}
        }
    }
}

struct Inboxes {
    host: Arc<Host>,
    /// Of the inboxes that wait, are being read, or have a delivery: those that were named again since their pass began.
    named_again: BTreeSet<String>,
    waiting: VecDeque<Inbox>,
    deliveries: FuturesUnordered<BoxFuture<'static, Done>>,
    /// The bytes of all deliveries.
    bytes: usize,
    /// The messages in those deliveries that have begun since `window_at`. Older ones may be stuck, and do not count.
    window: usize,
    window_at: Instant,
}

/// An entity that may have messages.
struct Inbox {
    term: Arc<Term>,
    key: String,
    position: Position,
    /// How many rows to read. A slow entity gets few, and so takes little of the window.
    rows_max: usize,
    /// Whether this pass has met messages that wait for a retry or an operator.
    has_held_rows: bool,
}

/// A delivery that has ended.
struct Done {
    inbox: Inbox,
    /// Where the rows begin that were not looked at, if there are any.
    rest: Option<Vec<u8>>,
    messages: usize,
    bytes: usize,
    window_at: Instant,
    answer: Option<Answer>,
}

impl Inboxes {
    fn new(host: Arc<Host>) -> Self {
        Self {
            window_at: host.now(),
            host,
            named_again: BTreeSet::new(),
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

    /// The inboxes of the next round. Those that have waited come first, because large messages may cut the read short.
    fn gather(&mut self, swept: &mut Receiver<String>) -> Vec<Inbox> {
        let mut round: Vec<_> = self.waiting.drain(..SHARE.min(self.waiting.len())).collect();
        let mut hinted = self.host.outbox().hinted.lock();
        let count = SHARE.min(hinted.len());
        let mut keys: Vec<_> = hinted.drain(..count).collect();
        drop(hinted);
        keys.extend(std::iter::from_fn(|| swept.try_recv().ok()).take(SHARE));

        for key in keys {
            let term = self.host.terms.of(shard_of(&key, self.host.layout.shards));
            let mut ways = self.host.outbox().ways.lock();
            if ways.is_read(&key) {
                self.named_again.insert(key);
            } else if let Some(term) = term.filter(|_| ways.begin_read(&key)) {
                let position = Position::new(&key);
                round.push(Inbox { term, position, key, rows_max: DELIVERY_FIRST, has_held_rows: false });
            }
        }
        round
    }

    async fn deliver(&mut self, round: Vec<Inbox>) {
        let host = self.host.clone();
        let Some(share) = READ_ROWS.checked_div(round.len()) else { return };
        let span = |inbox: &Inbox| {
            Span::new(
                Table::Messages,
                inbox.term.shard,
                inbox.position.keys(),
                share.min(inbox.rows_max).max(2) as u32,
            )
        };

        let begun = host.now();
        let revisions: Vec<_> = round.iter().map(|inbox| inbox.term.revision()).collect();
        let pages = host.read(round.iter().map(span).collect(), READ_BYTES.min(self.bytes_max())).await;
        let Ok(pages) = host.health.note_store(Concern::Reads, pages) else {
            round.into_iter().for_each(|inbox| self.wait(inbox));
            return sleep(&host.runtime, ERROR_PAUSE).await;
        };

        let rows: usize = pages.iter().map(|page| page.rows.len()).sum();
        let deliveries_before = self.deliveries.len();
        for ((inbox, revision), page) in round.into_iter().zip(revisions).zip(pages) {
            self.hand_over(inbox, revision, page);
        }

        // Many parked messages must not keep the store busy.
        if rows >= DELIVERY_MAX && self.deliveries.len() == deliveries_before {
            tokio::select! {
                biased;
                Some(done) = self.deliveries.next() => self.finish(done),
                () = host.outbox().has_hints.notified() => {}
                () = sleep(&host.runtime, ERROR_PAUSE.min(REST_FACTOR * (host.now() - begun))) => {}
            }
        }
    }

    fn hand_over(&mut self, mut inbox: Inbox, revision: u64, page: Page) {
        if page.is_unread() {
            return self.wait(inbox);
        }

        let (delivery, rest) = Delivery::of(&inbox.term, revision, page, self.bytes_max() / ENTITY_SHARE);
        inbox.has_held_rows |= delivery.has_held_rows;
        self.host.outbox().ways.lock().note_read(delivery.messages.iter().map(|(key, _)| &key[..]));
        let messages = delivery.len();
        if messages == 0 {
            let Some(rest) = rest else { return self.end_pass(inbox) };
            inbox.position.skip_to(rest);
            inbox.rows_max = DELIVERY_MAX;
            return self.wait(inbox);
        }

        let bytes = delivery.bytes;
        let window_at = self.window_at;
        self.window += messages;
        self.bytes += bytes;

        let host = self.host.clone();
        self.deliveries.push(Box::pin(async move {
            let interruptions = delivery.interruptions();
            let key = inbox.key.clone();
            let to = &*host;
            let deliver = |has_turn| async move {
                let delivery = Delivery { needs_care: has_turn, ..delivery };
                // If the shard is gone, the responder says so.
                let (responder, answer) = Responder::channel();
                Shard::send(to, KeyRequest::Work(key, Work::Deliver(delivery), responder)).await;
                answer.await.ok()
            };
            let answer = match interruptions {
                Some(interruptions) => Box::pin(in_turn(&inbox.term, interruptions, deliver)).await,
                None => deliver(false).await,
            };
            if matches!(answer, Some(Answer::Overloaded)) {
                sleep(&host.runtime, OVERLOADED_PAUSE).await;
            }
            Done { inbox, rest, messages, bytes, window_at, answer }
        }));
    }

    fn finish(&mut self, Done { mut inbox, rest, messages, bytes, window_at, answer }: Done) {
        self.bytes -= bytes;
        if window_at == self.window_at {
            self.window -= messages;
        }

        let progress = match answer {
            Some(Answer::Reply(progress)) => progress,
            Some(Answer::Overloaded) => return self.wait(inbox),
            Some(Answer::Failed(reason)) => {
                self.host.health.note_incident(Concern::Message, reason);
                return self.close(&inbox, false);
            }
            _ => return self.close(&inbox, false),
        };
        let Progress { passed, next, has_calls } =
            decode(&progress).expect("a delivery replies with its progress");
        // Between two deliveries, any number of calls can pass. Small deliveries would fall behind the messages that those cause.
        let rows_max = if has_calls { READ_ROWS } else { DELIVERY_MAX };
        inbox.rows_max = rows_max.min(4 * passed);

        match rest {
            _ if passed < messages => inbox.position.delivered_to(next),
            // The entity is further if the last pair has failed, and the page is further if it ends with pairs that wait.
            Some(rest) => inbox.position.delivered_to(rest.max(next)),
            None => return self.end_pass(inbox),
        }
        self.wait(inbox);
    }

    fn end_pass(&mut self, mut inbox: Inbox) {
        let was_named_again = self.named_again.remove(&inbox.key);
        if !was_named_again && !inbox.position.has_left_some() {
            return self.close(&inbox, !inbox.has_held_rows);
        }
        inbox.position = Position::new(&inbox.key);
        inbox.has_held_rows = false;
        self.wait(inbox);
    }

    fn wait(&mut self, inbox: Inbox) {
        if inbox.term.is_over() || self.waiting.len() >= WAITING_MAX {
            self.host.outbox().sweep.notify_one();
            return self.close(&inbox, false);
        }
        self.waiting.push_back(inbox);
    }

    /// If the entity still has messages, the sweep finds it again.
    fn close(&mut self, inbox: &Inbox, is_empty: bool) {
        self.host.outbox().ways.lock().end_read(&inbox.key, is_empty);
        self.named_again.remove(&inbox.key);
    }
}

/// How many entities each source brings to a round.
pub(crate) const SHARE: usize = 256;
/// The sweep finds the entities that do not fit.
const WAITING_MAX: usize = 16_384;
/// Messages in the first delivery to an entity, and in any to an entity without calls. The first shows how slow the entity is.
const DELIVERY_FIRST: usize = 16;
const DELIVERY_MAX: usize = 256;
/// One entity that is stuck may hold one of so many parts of the reader's bytes, and one message more.
const ENTITY_SHARE: usize = 64;
/// Reads that find only parked messages then take a fifth of the store's time.
const REST_FACTOR: u32 = 4;
/// A delivery that takes longer may be stuck.
const WINDOW_TIME: Duration = Duration::from_millis(500);
/// The host has no room for another entity, or an operator has changed rows of the shard.
const OVERLOADED_PAUSE: Duration = Duration::from_millis(50);
