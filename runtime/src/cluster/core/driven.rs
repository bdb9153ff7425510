//! The node as its network loop drives it.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::Context;
use std::time::{Duration, Instant};

use super::shared::Core;
use crate::cluster::state::reporters::Blocked;
use crate::cluster::state::work::Work;
use crate::net::driven::Driven;
use crate::net::{Received, Route, StreamCommand, StreamEvent};

/// Polls of woken processes that one turn makes at most, and how long they may take.
const WOKEN_POLLS: u32 = 256;
const WOKEN_TIME: Duration = Duration::from_micros(100);

/// The node, for its loop.
pub(crate) struct DrivenNode(pub(crate) Arc<Core>);

impl DrivenNode {
    fn defer(&self, mut work: Vec<Work>) {
        if !work.is_empty() {
            self.0.queues.deferred.lock().append(&mut work);
        }
    }
}

impl Driven for DrivenNode {
    fn register(&self, cx: &Context<'_>) {
        self.0.queues.waker.register(cx.waker());
    }

    fn receive(&self, now: Instant, datagrams: &mut VecDeque<Received>, max_signals: usize) -> usize {
        let mut engine = self.0.engine.lock();
        let before = engine.stats().signals_received;
        let ((), work) = self.0.drive(now, &mut engine, |now, engine, host| {
            while let Some(Received { from, to, ecn, data }) = datagrams.pop_front() {
                engine.handle_datagram(now, from, to, ecn, data, host);
                engine.process(now, host);
                // A single datagram is not left for another turn: its answers would need a datagram of their
                // own.
                let delivered = engine.stats().signals_received - before;
                if delivered >= max_signals as u64 && datagrams.len() > 1 {
                    break;
                }
            }
        });
        let signals = engine.stats().signals_received - before;
        drop(engine);
        // The engine does not count requests to spawn, but spinning pays for them as for calls.
        let spawns = work.iter().filter(|work| matches!(work, Work::Spawn { .. })).count();
        self.defer(work);
        signals as usize + spawns
    }

    fn queued(&self) -> usize {
        // A connection counts as one frame, and so does what may become a frame: near enough.
        self.0.queues.waiting()
    }

    fn peers(&self) -> usize {
        self.0.peers.count()
    }

    fn prepare(&self, now: Instant) {
        let core = &*self.0;
        // Before the queues are taken: a sender that comes too late for them wakes the loop.
        core.queues.awake.store(false, Ordering::SeqCst);
        let mut engine = core.engine.lock();
        let is_due = engine.poll_timeout().is_some_and(|timeout| timeout <= now);
        let ((), work) = core.drive(now, &mut engine, |_, engine, host| {
            if is_due {
                engine.handle_timeout(now, host);
            }
            // Only what is queued now: senders that never pause would keep the loop here. They wake it again.
            // Swapping the lists lets both keep their memory.
            let mut batch = core.queues.batch.lock();
            std::mem::swap(&mut batch.outboxes, &mut *core.queues.scheduled.lock());
            for outbox in batch.outboxes.drain(..) {
                outbox.take(|outgoing| engine.flush(now, outbox.connection, outgoing, host));
            }
            std::mem::swap(&mut batch.memberships, &mut *core.queues.memberships.lock());
            for (group, serial, count) in batch.memberships.drain(..) {
                engine.set_membership(now, group, serial, count);
            }
            std::mem::swap(&mut batch.ended, &mut *core.queues.ended.lock());
            for serial in batch.ended.drain(..) {
                engine.process_ended(now, serial, host);
                core.children.lock().remove(serial);
            }
        });
        drop(engine);
        self.defer(work);
        if is_due {
            core.check_certificate(now);
            core.loop_time.review(now, &core.concerns);
        }
    }

    fn transmit(
        &self,
        now: Instant,
        max_segments: usize,
        buffer: &mut Vec<u8>,
    ) -> Option<quinn_proto::Transmit> {
        self.0.engine.lock().poll_transmit(now, max_segments, buffer)
    }

    fn stream_command(&self) -> Option<(Route, StreamCommand)> {
        self.0.engine.lock().poll_stream_command()
    }

    fn stream_event(&self, now: Instant, route: Route, event: StreamEvent) {
        let ((), work) = self.0.drive(now, &mut self.0.engine.lock(), |now, engine, host| {
            engine.handle_stream_event(now, route, event, host);
        });
        self.defer(work);
    }

    fn streams_refused(&self, count: u64) {
        self.0.engine.lock().count_refused_streams(count);
    }

    fn timeout(&self) -> Option<Instant> {
        self.0.engine.lock().poll_timeout()
    }

    fn run_deferred(&self) {
        let work = std::mem::take(&mut *self.0.queues.deferred.lock());
        self.0.perform(work);
    }

    fn run_woken<T>(&self, deliver: impl FnOnce() -> (T, Option<u32>), midway: impl FnOnce()) -> (T, bool) {
        self.0.queues.awake.store(true, Ordering::SeqCst);
        #[cfg(feature = "instrument")]
        if self.0.life.is_held.load(Ordering::Relaxed) {
            return (deliver().0, false);
        }

        let mut inline = self.0.runtime.inline_scheduler();
        let (delivered, first_polls) = deliver();
        if let Some(polls) = first_polls {
            let ran = inline.run(polls, WOKEN_TIME);
            if ran.polls < polls || !ran.more {
                return (delivered, ran.more);
            }
            midway();
            self.stay_awake();
        }
        let ran = inline.run(WOKEN_POLLS, WOKEN_TIME);
        (delivered, ran.more)
    }

    fn stay_awake(&self) {
        self.0.queues.awake.store(true, Ordering::SeqCst);
    }

    fn is_finished(&self) -> bool {
        if !self.0.life.is_closing() {
            return false;
        }
        // `shutdown` says goodbye on every connection under the engine's lock. So once there is no connection
        // and nothing to send, all peers have heard it, unless it waits in a TCP stream.
        let engine = self.0.engine.lock();
        engine.connections().next().is_none()
            && engine.is_idle()
            && !engine.has_lingering_streams()
            && !(self.0.id.is_client() && engine.is_draining_streams())
    }

    fn leave(&self) -> Instant {
        self.0.shutdown();
        // Peers that have not acknowledged everything by then are not waited for.
        self.0.runtime.clock().now()
            + self.0.read_engine(|engine| engine.limits().leave_timeout)
            + Duration::from_millis(1)
    }

    fn ended(&self) {
        self.0.over();
    }

    fn fallback_started(&self) {
        self.0.handovers.takeovers.fetch_add(1, Ordering::Relaxed);
        tracing::warn!(
            node = %self.0.id.name,
            "processes are blocking every worker; a fallback thread drives the network until one is free"
        );
    }

    fn fallback_lasts(&self, time: Option<Duration>) {
        self.0.note_blocked(time.map(|time| Blocked { time, processes: self.0.runtime.running_processes() }));
    }

    fn worked(&self, time: Duration) {
        self.0.loop_time.add(time);
    }

    fn spinner_started(&self) {
        self.0.handovers.spins.fetch_add(1, Ordering::Relaxed);
    }

    fn socket_failed(&self, error: &io::Error) {
        tracing::error!(node = %self.0.id, %error, "the socket failed; the node is shutting down");
        self.0.shutdown();
    }
}
