//! One turn of the network loop: receive, deliver, run the processes that were woken, send.
//!
//! The loop's task does the turns while it is polled. Two threads may stand in for it: the spinner when
//! messages follow each other closely, the fallback driver when processes hold every worker. What they share
//! is in [`LoopState`].

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::AtomicU64;
use std::task::{Context, Poll};
use std::time::Instant;

use parking_lot::Mutex;
use regatta_proto::route::{Route, StreamEvent};

use super::budget::first_half;
use super::driven::Driven;
use super::socket::{Received, Socket, Transmit};

/// What the loop's task and the threads that stand in for it share.
pub(super) struct LoopState<D, S> {
    pub(super) driven: D,
    /// `None` once the loop has ended and the socket is closed.
    pub(super) io: Mutex<Option<IoState<S>>>,
    /// Counts polls of the task and looks of the spinner. The fallback driver acts when it stands still.
    pub(super) polls: AtomicU64,
}

/// Who does a turn.
pub(super) enum Caller<'a, 'b> {
    /// The loop's task. The socket wakes it.
    Task(&'a mut Context<'b>),
    /// The spinner. It has already asked the socket, with [`LoopState::look`].
    Spinner,
    /// The fallback driver. It runs no processes: one that blocks would block it too.
    Fallback,
}

/// What one turn received.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrived {
    /// Whether there were datagrams.
    pub(super) any: bool,
    /// Signals that were delivered.
    pub(super) signals: usize,
    /// Whether there may be more datagrams.
    pub(super) more: bool,
    /// Frames, roughly, that are queued after woken processes have run.
    pub(super) queued: usize,
    /// Whether woken processes are still waiting to run.
    pub(super) others_run: bool,
}

/// What one turn sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sent {
    /// Whether there was anything to send.
    pub(super) any: bool,
    /// Whether there is more that the socket would take.
    pub(super) more: bool,
    /// Whether the socket is full.
    pub(super) blocked: bool,
    /// Whether the node has shut down: this was the last turn.
    pub(super) is_last: bool,
}

impl<D: Driven, S: Socket> LoopState<D, S> {
    pub(super) fn new(driven: D, socket: S) -> Self {
        let io = IoState {
            socket,
            datagrams: VecDeque::new(),
            buffer: Vec::with_capacity(BUFFER_BYTES),
            unsent: None,
            ended: Vec::new(),
        };
        Self { driven, io: Mutex::new(Some(io)), polls: AtomicU64::new(0) }
    }

    /// One turn, which delivers about `max_signals` signals. After the receiving half, `goes_on` decides
    /// whether to send as well. `None` if it does not, or if the loop has ended.
    ///
    /// # Errors
    /// The socket failed for good.
    pub(super) fn turn(
        &self,
        now: Instant,
        max_signals: usize,
        mut caller: Caller<'_, '_>,
        goes_on: impl FnOnce(&Arrived) -> bool,
    ) -> io::Result<Option<(Arrived, Sent)>> {
        let Self { driven, io, .. } = self;
        let runs_processes = !matches!(caller, Caller::Fallback);
        let mut receive = || {
            let arrived = io.lock().as_mut().map(|io| io.receive(driven, now, max_signals, &mut caller));
            driven.run_deferred();
            arrived.transpose()
        };
        let send_early = || {
            driven.prepare(now);
            // The send at the end of the turn finds what this one leaves.
            let _sent = io.lock().as_mut().map(|io| io.send(driven, now, None));
            driven.run_deferred();
        };
        // The processes run before the send below, so that their answers leave with it.
        let (arrived, others_run) = if runs_processes {
            let deliver = || {
                let arrived = receive();
                let first = arrived.as_ref().ok().and_then(|it| first_half(it.as_ref()?, driven.peers()));
                (arrived, first)
            };
            driven.run_woken(deliver, send_early)
        } else {
            (receive(), false)
        };
        let Some(arrived) = arrived? else { return Ok(None) };
        let arrived = Arrived { queued: driven.queued(), others_run, ..arrived };
        if !goes_on(&arrived) {
            return Ok(None);
        }
        driven.prepare(now);
        let cx = if let Caller::Task(cx) = caller { Some(cx) } else { None };
        let sent = io.lock().as_mut().map(|io| io.send(driven, now, cx));
        driven.run_deferred();
        Ok(sent.map(|sent| (arrived, sent)))
    }

    /// Asks the socket once, unless datagrams are waiting to be delivered. Returns whether any are now;
    /// `None` if the loop has ended, the node is paused, or the socket failed for good.
    pub(super) fn look(&self) -> Option<bool> {
        let mut io = self.io.lock();
        let IoState { socket, datagrams, .. } = io.as_mut().filter(|io| !io.socket.is_paused())?;
        if datagrams.is_empty() {
            match socket.try_receive(datagrams) {
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return None,
                Ok(()) | Err(_) => {}
            }
        }
        Some(!datagrams.is_empty() || socket.streams().is_some_and(|streams| streams.has_event()))
    }
}

impl Caller<'_, '_> {
    /// Asks the socket for datagrams. `Pending` if there are none.
    fn receive(&mut self, socket: &mut impl Socket, into: &mut VecDeque<Received>) -> Poll<io::Result<()>> {
        match self {
            Self::Task(cx) => socket.poll_receive(cx, into),
            Self::Spinner => Poll::Pending,
            Self::Fallback => match socket.try_receive(into) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Poll::Pending,
                result => Poll::Ready(result),
            },
        }
    }
}

/// The socket and the datagrams on their way to and from it.
pub(super) struct IoState<S> {
    pub(super) socket: S,
    /// Received and not delivered yet.
    datagrams: VecDeque<Received>,
    buffer: Vec<u8>,
    /// A transmit in `buffer` that the socket did not take.
    unsent: Option<quinn_proto::Transmit>,
    /// The ends of streams whose last datagrams may still be in `datagrams`.
    ended: Vec<(Route, StreamEvent)>,
}

impl<S: Socket> IoState<S> {
    fn receive(
        &mut self,
        driven: &impl Driven,
        now: Instant,
        max_signals: usize,
        caller: &mut Caller<'_, '_>,
    ) -> io::Result<Arrived> {
        // What is here is delivered before the socket is asked for more: the socket's own buffer is larger.
        let mut drained = false;
        if self.datagrams.is_empty() {
            for _ in 0..RECEIVE_BATCHES {
                if self.datagrams.iter().map(|datagram| datagram.data.len()).sum::<usize>() >= RECEIVE_BYTES {
                    break;
                }
                match caller.receive(&mut self.socket, &mut self.datagrams) {
                    Poll::Ready(result) => result?,
                    Poll::Pending => {
                        drained = true;
                        break;
                    }
                }
            }
        }
        let any = self.report_streams(driven, now) || !self.datagrams.is_empty();
        let signals = if any { driven.receive(now, &mut self.datagrams, max_signals) } else { 0 };
        self.report_streams(driven, now);
        let more = !drained || !self.datagrams.is_empty();
        Ok(Arrived { any, signals, more, queued: 0, others_run: false })
    }

    /// Sends what there is, a bounded amount. With `cx`, the task is woken when a full socket has room again.
    fn send(&mut self, driven: &impl Driven, now: Instant, mut cx: Option<&mut Context<'_>>) -> Sent {
        let (mut any, mut more) = (false, true);
        for _ in 0..TRANSMITS {
            let transmit = self.unsent.take().or_else(|| {
                self.buffer.clear();
                driven.transmit(now, self.socket.max_segments(), &mut self.buffer)
            });
            let Some(transmit) = transmit else {
                more = false;
                break;
            };
            let datagrams = Transmit {
                destination: transmit.destination,
                ecn: transmit.ecn,
                contents: &self.buffer[..transmit.size],
                segment_size: transmit.segment_size,
                src_ip: transmit.src_ip,
            };
            match self.socket.try_send(&datagrams) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.unsent = Some(transmit);
                    if !cx.as_mut().is_some_and(|cx| self.socket.poll_writable(cx).is_ready()) {
                        more = false;
                        break;
                    }
                }
                // Other errors concern the path to one peer. To QUIC they are packet loss.
                Ok(()) | Err(_) => {}
            }
            self.report_streams(driven, now);
            any = true;
        }
        if let Some(streams) = self.socket.streams() {
            while let Some((route, command)) = driven.stream_command() {
                streams.command(route, command);
            }
            more |= self.report_streams(driven, now);
        }
        let blocked = self.unsent.is_some();
        Sent { any, more, blocked, is_last: !blocked && driven.is_finished() }
    }

    /// Tells the engine what has happened to TCP streams. Returns whether anything has.
    #[inline]
    fn report_streams(&mut self, driven: &impl Driven, now: Instant) -> bool {
        let Some(streams) = self.socket.streams() else { return false };
        if let refused @ 1.. = streams.take_refused() {
            driven.streams_refused(refused);
        }

        let mut any = false;
        while let Some((route, event)) = streams.next_event() {
            any = true;
            match event {
                StreamEvent::Ended(_) => self.ended.push((route, event)),
                _ => driven.stream_event(now, route, event),
            }
        }
        if self.datagrams.is_empty() {
            for (route, event) in self.ended.drain(..) {
                driven.stream_event(now, route, event);
            }
        }
        any
    }

    /// Shuts the node down without waiting for its peers.
    pub(super) fn leave(&mut self, driven: &impl Driven, now: Instant) {
        let end = driven.leave();
        while self.send(driven, now, None).more {}
        driven.prepare(end);
        while self.send(driven, end, None).more {}
    }

    /// Stops the socket from waking the task until it is asked again. Returns `false` if it cannot, or if a
    /// transmit is unsent.
    pub(super) fn release(&mut self) -> bool {
        self.unsent.is_none() && !self.socket.is_paused() && self.socket.release()
    }
}

/// Batches that one turn receives.
const RECEIVE_BATCHES: usize = 4;
/// Bytes from which on a turn receives no further batch: more would push the first out of the cache.
const RECEIVE_BYTES: usize = 192 * 1024;
/// Transmits that one turn makes before it receives again.
const TRANSMITS: usize = 64;
/// Room for the largest transmit.
const BUFFER_BYTES: usize = 64 * 1024;
