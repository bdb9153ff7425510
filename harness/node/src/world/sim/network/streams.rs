//! TCP between the sockets of the virtual network. Faults meet the segments of a stream, below its retransmission.
//!
//! A crashed node is silent, as after a loss of power. Its next start answers the old streams with a reset.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::task::Waker;
use std::time::Duration;

use bytes::BytesMut;
use regatta::net::{Received, Route, StreamCommand, StreamEvent, Transmit};
use regatta_os::NodeIndex;

use super::datagrams::{LATENCY_NS, Network, SocketId};
use super::pipe::{Pipe, SEGMENT_BYTES, Transmission};
use crate::fault::emulator::NetworkEmulator;

/// All streams.
#[derive(Default)]
pub(super) struct StreamTable {
    ends: BTreeMap<EndId, End>,
    /// The end that a socket uses for a route.
    open: BTreeMap<(SocketId, Route), EndId>,
    /// The ends that may replace it, while they connect: the first and the latest.
    attempts: BTreeMap<(SocketId, Route), Vec<EndId>>,
    last_stream: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct EndId {
    stream: u32,
    is_dialer: bool,
}

/// One end of a stream, and what it sends.
struct End {
    socket: SocketId,
    route: Route,
    /// The addresses of both sockets when the stream was opened.
    here: SocketAddr,
    there: SocketAddr,
    pipe: Pipe<Item>,
    is_full: bool,
    /// The shortest way of a segment so far, which is taken for that of its acknowledgement.
    latency_ns: u64,
}

enum Item {
    Syn,
    Datagram(BytesMut),
    Fin,
}

/// Something that happens to the sending end of a stream.
pub(crate) struct TcpEvent(EndId, Happening);

enum Happening {
    Arrival(Transmission),
    Acknowledgement(Transmission),
    /// With the time for which it was set.
    Timeout(u64),
    Reset,
}

/// The present time, and what a call has caused for later.
pub(crate) struct Timeline {
    now_ns: u64,
    pub(crate) events: Vec<(u64, TcpEvent)>,
    pub(crate) woken: Vec<Waker>,
}

impl Timeline {
    pub(crate) const fn at(now_ns: u64) -> Self {
        Self { now_ns, events: Vec::new(), woken: Vec::new() }
    }
}

impl Network {
    /// Lets a socket accept streams.
    pub(crate) fn listen(&mut self, id: SocketId) {
        self.sockets.entry(id).and_modify(|socket| socket.listens = true);
    }

    pub(crate) fn command(
        &mut self,
        time: &mut Timeline,
        socket: SocketId,
        route: Route,
        command: StreamCommand,
    ) {
        if command == StreamCommand::Keep {
            if self.tcp.open.contains_key(&(socket, route)) {
                self.abandon_attempts(socket, route, None);
            }
            return;
        }

        if command == StreamCommand::Open {
            self.tcp.last_stream += 1;
            let id = EndId { stream: self.tcp.last_stream, is_dialer: true };
            let first = self.tcp.attempts.get(&(socket, route)).map(|attempts| attempts[0]);
            self.abandon_attempts(socket, route, first);
            self.tcp.attempts.insert((socket, route), first.into_iter().chain([id]).collect());
            return self.add_end(time, id, socket, route, route.peer());
        }

        self.abandon_attempts(socket, route, None);
        if let Some(id) = self.tcp.open.remove(&(socket, route)) {
            match command {
                StreamCommand::Reset => self.reset(time, id),
                _ => self.write(time, id, Item::Fin, HEADER_BYTES),
            }
        }
    }

    /// The next event of a socket's streams. The end of one waits for the datagrams before it.
    pub(crate) fn next_stream_event(&mut self, id: SocketId) -> Option<(Route, StreamEvent)> {
        let socket = self.sockets.get_mut(&id)?;
        let is_drained = socket.received.is_empty();
        socket.stream_events.pop_front_if(|(_, event)| is_drained || !matches!(event, StreamEvent::Ended(_)))
    }

    pub(crate) fn has_stream_event(&self, id: SocketId) -> bool {
        self.sockets.get(&id).is_some_and(|socket| !socket.stream_events.is_empty())
    }

    /// Writes datagrams to the stream that their destination stands for.
    pub(crate) fn send_on_stream(&mut self, time: &mut Timeline, id: SocketId, transmit: &Transmit<'_>) {
        let route = Route::decode(transmit.destination);
        let Some((&end, socket)) = self.tcp.open.get(&(id, route)).zip(self.sockets.get_mut(&id)) else {
            return;
        };
        socket.counts.calls += 1;
        socket.counts.bytes += transmit.contents.len() as u64;

        for data in transmit.contents.chunks(transmit.segment_size.unwrap_or(transmit.contents.len()).max(1))
        {
            self.digest.mix(u64::from(crc32fast::hash(data)));
            if let Some((capture, end)) = self.capture.as_mut().zip(self.tcp.ends.get(&end)) {
                capture.keep(time.now_ns, end.here, end.there, data, None);
            }
            self.write(time, end, Item::Datagram(data.into()), data.len());
        }
    }

    pub(crate) fn happen(&mut self, time: &mut Timeline, TcpEvent(id, happening): TcpEvent) {
        let Some(end) = self.tcp.ends.get_mut(&id) else { return };
        match happening {
            Happening::Arrival(transmission) => self.segment_arrives(time, id, transmission),
            Happening::Acknowledgement(transmission) => end.pipe.acknowledge(time.now_ns, transmission),
            Happening::Timeout(at_ns) if end.pipe.timeout_at_ns == Some(at_ns) => end.pipe.time_out(),
            Happening::Timeout(_) => {}
            Happening::Reset => self.remove_end(time, id, ErrorKind::ConnectionReset),
        }
        self.pump(time, id);
    }

    fn segment_arrives(&mut self, time: &mut Timeline, id: EndId, transmission: Transmission) {
        let other = EndId { is_dialer: !id.is_dialer, ..id };
        let known = self.tcp.ends.get(&other).map(|other| other.socket);
        let Some(end) = self.tcp.ends.get_mut(&id) else { return };
        let Some(&receiver) = self.by_address.get(&end.there) else { return end.pipe.lose(transmission) };

        end.latency_ns = end.latency_ns.min(time.now_ns - transmission.sent_ns);
        let answer_ns = time.now_ns + end.latency_ns;
        let here = end.here;
        let items = end.pipe.arrive(transmission);

        if id.is_dialer && matches!(items[..], [Item::Syn]) && self.sockets[&receiver].listens {
            let port = FIRST_EPHEMERAL_PORT | id.stream as u16;
            let route = Route::accepted(SocketAddr::new(here.ip(), port), id.stream);
            self.tcp.open.insert((receiver, route), other);
            self.add_end(time, other, receiver, route, here);
        } else if known == Some(receiver) {
            items.into_iter().for_each(|item| self.deliver(time, other, item));
        } else {
            return time.events.push((answer_ns, TcpEvent(id, Happening::Reset)));
        }
        time.events.push((answer_ns, TcpEvent(id, Happening::Acknowledgement(transmission))));
    }

    fn deliver(&mut self, time: &mut Timeline, id: EndId, item: Item) {
        let Some(&End { socket, route, .. }) = self.tcp.ends.get(&id) else { return };
        match item {
            Item::Syn => {
                self.abandon_attempts(socket, route, Some(id));
                if let Some(replaced) = self.tcp.open.insert((socket, route), id) {
                    self.reset(time, replaced);
                }
                self.report(time, socket, route, StreamEvent::Opened);
            }
            Item::Datagram(data) if self.tcp.open.get(&(socket, route)) == Some(&id) => {
                let Some(socket) = self.sockets.get_mut(&socket) else { return };
                socket.push(Received { from: route.encoded(), to: None, ecn: None, data });
                time.woken.extend(socket.waker.take());
            }
            Item::Datagram(_) => {}
            Item::Fin => {
                self.remove_end(time, id, ErrorKind::UnexpectedEof);
                self.tcp.ends.remove(&EndId { is_dialer: !id.is_dialer, ..id });
            }
        }
    }

    fn write(&mut self, time: &mut Timeline, id: EndId, item: Item, bytes: usize) {
        self.tcp.ends.entry(id).and_modify(|end| end.pipe.write(item, bytes));
        self.pump(time, id);
    }

    /// Sends what the window of an end allows, unless its socket has closed or moved.
    fn pump(&mut self, time: &mut Timeline, id: EndId) {
        let Some(end) = self.tcp.ends.get_mut(&id) else { return };
        let Some(sender) = self.sockets.get(&end.socket).filter(|socket| socket.addr == end.here) else {
            return;
        };
        let at_address = self.by_address.get(&end.there).map(|id| self.sockets[id].node);
        let Some(receiver) = self.emulator.node_at(end.there).or(at_address) else { return };

        while let Some(transmission) = end.pipe.transmit(time.now_ns) {
            let Some(at_ns) =
                arrival_ns(&mut self.emulator, time.now_ns, sender.node, receiver, transmission.bytes)
            else {
                end.pipe.lose(transmission);
                continue;
            };
            self.digest.mix(at_ns);
            time.events.push((at_ns, TcpEvent(id, Happening::Arrival(transmission))));
        }
        time.events
            .extend(end.pipe.arm(time.now_ns).map(|at_ns| (at_ns, TcpEvent(id, Happening::Timeout(at_ns)))));

        let is_full = end.pipe.is_full();
        let End { socket, route, .. } = *end;
        if std::mem::replace(&mut end.is_full, is_full) != is_full
            && self.tcp.open.get(&(socket, route)) == Some(&id)
        {
            self.report(time, socket, route, if is_full { StreamEvent::Full } else { StreamEvent::Writable });
        }
    }

    fn add_end(&mut self, time: &mut Timeline, id: EndId, socket: SocketId, route: Route, there: SocketAddr) {
        let Ok(here) = self.address(socket) else { return };
        let end = End { socket, route, here, there, pipe: Pipe::new(), is_full: false, latency_ns: u64::MAX };
        self.tcp.ends.insert(id, end);
        self.write(time, id, Item::Syn, HEADER_BYTES);
    }

    fn remove_end(&mut self, time: &mut Timeline, id: EndId, cause: ErrorKind) {
        let Some(End { socket, route, .. }) = self.tcp.ends.remove(&id) else { return };
        let key = (socket, route);
        let is_attempt = self.tcp.attempts.get(&key).is_some_and(|attempts| attempts.contains(&id));
        if self.tcp.open.get(&key).map_or(is_attempt, |open| *open == id) {
            self.tcp.open.remove(&key);
            self.abandon_attempts(socket, route, None);
            self.report(time, socket, route, StreamEvent::Ended(cause));
        }
    }

    /// Drops an end with all that it holds, and sends the other end one reset, which may be lost.
    fn reset(&mut self, time: &mut Timeline, id: EndId) {
        let Some(end) = self.tcp.ends.remove(&id) else { return };
        let Some((from, to)) = self.emulator.node_at(end.here).zip(self.emulator.node_at(end.there)) else {
            return;
        };

        let other = EndId { is_dialer: !id.is_dialer, ..id };
        let at_ns = arrival_ns(&mut self.emulator, time.now_ns, from, to, HEADER_BYTES);
        time.events.extend(at_ns.map(|at_ns| (at_ns, TcpEvent(other, Happening::Reset))));
    }

    /// Forgets the attempts of a route, and drops their ends except `kept`.
    fn abandon_attempts(&mut self, socket: SocketId, route: Route, kept: Option<EndId>) {
        let attempts = self.tcp.attempts.remove(&(socket, route)).unwrap_or_default();
        for attempt in attempts.into_iter().filter(|attempt| Some(*attempt) != kept) {
            self.tcp.ends.remove(&attempt);
        }
    }

    fn report(&mut self, time: &mut Timeline, socket: SocketId, route: Route, event: StreamEvent) {
        if let Some(socket) = self.sockets.get_mut(&socket) {
            socket.stream_events.push_back((route, event));
            time.woken.extend(socket.waker.take());
        }
    }
}

/// When a segment arrives. The checksum turns damage into loss, and a second copy is ignored.
fn arrival_ns(
    emulator: &mut NetworkEmulator,
    now_ns: u64,
    from: NodeIndex,
    to: NodeIndex,
    bytes: usize,
) -> Option<u64> {
    let fate = emulator.judge(Duration::from_nanos(now_ns), from, to, &[0; SEGMENT_BYTES][..bytes]);
    let copy = fate.copies().find(|copy| copy.flipped.is_none())?;
    Some(now_ns + LATENCY_NS + copy.late.as_nanos() as u64)
}

/// A segment without data.
const HEADER_BYTES: usize = 32;
const FIRST_EPHEMERAL_PORT: u16 = 1 << 15;
