//! The simulated nodes, their network and their clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::{Duration, Instant};

use bytes::BytesMut;

use super::host::RecordingHost;
use crate::connection::outgoing::Outgoing;
use crate::engine::{Engine, EngineConfig};
use crate::host::{ConnectError, Event, NodeChange, PeerConnectionId};
use crate::id::NodeId;
use crate::route::{PathKind, Route, StreamCommand, StreamEvent};
use crate::signal::Signal;

/// One node of the simulation.
#[derive(Debug)]
pub struct Node {
    /// Its engine.
    pub engine: Engine,
    /// What its engine reported.
    pub host: RecordingHost,
    /// Its address.
    pub addr: SocketAddr,
    state: State,
    /// When its engine wants to be called.
    due: Option<Instant>,
    /// Datagrams that arrived while it was paused.
    backlog: VecDeque<Packet>,
}

/// Whether a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Running,
    /// Stalled, while its socket buffer fills up.
    Paused,
    Crashed,
}

/// Datagrams that fit into the socket buffer of a paused node.
const BACKLOG_MAX: usize = 2_048;
/// How long a datagram may wait for a narrow path.
const QUEUE_TIME_MAX: Duration = Duration::from_millis(200);

impl Node {
    /// The live connections, ordered by peer name.
    #[must_use]
    pub fn connections(&self) -> Vec<(String, PeerConnectionId)> {
        self.engine
            .connections()
            .map(|connection| (connection.peer.name.to_string(), connection.id))
            .collect()
    }

    /// The connection to a peer.
    #[must_use]
    pub fn connection(&self, peer: &str) -> Option<PeerConnectionId> {
        self.connections().into_iter().find(|(name, _)| name == peer).map(|(_, connection)| connection)
    }

    /// The result of the dial with this token, once it has ended.
    #[must_use]
    pub fn dialed(&self, token: u64) -> Option<&Result<NodeId, ConnectError>> {
        self.host.events.iter().find_map(|event| match event {
            Event::DialEnded { token: of, result } if *of == token => Some(result),
            _ => None,
        })
    }

    /// How many connections ended.
    #[must_use]
    pub fn downs(&self) -> usize {
        self.host.events.iter().filter(|event| matches!(event, Event::Disconnected { .. })).count()
    }

    /// State changes of other nodes as this node sees them, in order: name, incarnation and change.
    #[must_use]
    pub fn node_changes(&self) -> Vec<(String, u64, NodeChange)> {
        let changes = self.host.node_changes.iter();
        changes
            .map(|(_, node, change)| (node.name.to_string(), node.incarnation.raw(), change.clone()))
            .collect()
    }

    /// The bodies of all delivered messages.
    pub fn messages(&self) -> impl Iterator<Item = &[u8]> {
        self.host.delivered.iter().filter_map(|(_, _, signal)| match signal {
            Signal::Message(body) => Some(&body[..]),
            _ => None,
        })
    }
}

/// Properties of a network path.
#[derive(Debug, Clone, Copy)]
pub struct Path {
    /// One-way delay.
    pub latency: Duration,
    /// Maximum of the additional random delay.
    pub jitter: Duration,
    /// Share of lost datagrams, in thousandths.
    pub loss_permille: u32,
}

impl Default for Path {
    fn default() -> Self {
        Self { latency: Duration::from_micros(100), jitter: Duration::ZERO, loss_permille: 0 }
    }
}

#[derive(Debug)]
struct Packet {
    from: SocketAddr,
    to: usize,
    data: BytesMut,
}

/// A node whose processor limits its rate.
#[derive(Debug)]
struct SlowSender {
    datagram_time: Duration,
    /// When it can send the next datagram.
    free_at: Instant,
}

/// The simulated nodes and their network.
#[derive(Debug)]
pub struct Mesh {
    now: Instant,
    start: Instant,
    /// The nodes, by the number that [`add`](Self::add) returned.
    pub nodes: Vec<Node>,
    /// The default path between two nodes.
    pub path: Path,
    /// Paths that differ from the default, by sender and receiver.
    paths: BTreeMap<(usize, usize), Path>,
    /// Bits per second of each path, in each direction.
    bandwidth: Option<u64>,
    /// If set, all paths to a node share one queue of this length.
    shared_queue: Option<Duration>,
    /// Share of overtaken datagrams in thousandths, by sender.
    reordering: BTreeMap<usize, u32>,
    /// The nodes that take time to send.
    slow_senders: BTreeMap<usize, SlowSender>,
    /// When each direction has sent what waits for it.
    free_at: BTreeMap<(usize, usize), Instant>,
    flying: BTreeMap<(Instant, u64), Packet>,
    timers: BTreeSet<(Instant, usize)>,
    by_addr: BTreeMap<SocketAddr, usize>,
    outgoing: BTreeMap<(usize, PeerConnectionId), Outgoing>,
    cut: BTreeSet<(usize, usize)>,
    /// Nodes that send and receive no UDP.
    without_udp: BTreeSet<usize>,
    sent: u64,
    /// UDP payload bytes that all nodes have sent, including lost datagrams.
    pub bytes_sent: u64,
    /// If set, collects the datagrams to addresses without a node: source, destination and content.
    pub outbound: Option<Vec<(SocketAddr, SocketAddr, BytesMut)>>,
    random: u64,
    next_token: u64,
}

impl Mesh {
    /// An empty simulation that starts at `start`.
    #[must_use]
    pub fn new(start: Instant, seed: u64) -> Self {
        Self {
            now: start,
            start,
            nodes: Vec::new(),
            path: Path::default(),
            paths: BTreeMap::new(),
            bandwidth: None,
            shared_queue: None,
            reordering: BTreeMap::new(),
            slow_senders: BTreeMap::new(),
            free_at: BTreeMap::new(),
            flying: BTreeMap::new(),
            timers: BTreeSet::new(),
            by_addr: BTreeMap::new(),
            outgoing: BTreeMap::new(),
            cut: BTreeSet::new(),
            without_udp: BTreeSet::new(),
            sent: 0,
            bytes_sent: 0,
            outbound: None,
            random: seed.wrapping_mul(2).wrapping_add(1),
            next_token: 1,
        }
    }

    /// Elapsed simulated time.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.now - self.start
    }

    /// Adds a node and returns its number. The node announces its address unless the configuration has
    /// others.
    pub fn add(&mut self, mut config: EngineConfig) -> usize {
        let index = self.nodes.len();
        let [high, low] = u16::try_from(index + 1).expect("a tiny world").to_be_bytes();
        let addr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, high, low)), 4_000);
        if config.membership.addrs.is_empty() {
            config.membership.addrs.push(addr);
        }
        self.nodes.push(Node {
            engine: Engine::new(config),
            host: RecordingHost { elapsed: self.elapsed(), ..RecordingHost::default() },
            addr,
            state: State::Running,
            due: None,
            backlog: VecDeque::new(),
        });
        self.by_addr.insert(addr, index);
        index
    }

    /// Restarts a node at its address, whether it crashed before or not. It has lost its state, and its peers
    /// are not informed.
    pub fn restart(&mut self, node: usize, mut config: EngineConfig) {
        let elapsed = self.elapsed();
        let entry = &mut self.nodes[node];
        config.membership.addrs = vec![entry.addr];
        entry.engine = Engine::new(config);
        entry.host = RecordingHost { elapsed, ..RecordingHost::default() };
        entry.state = State::Running;
        entry.backlog.clear();
        self.drive(node);
    }

    /// Swaps the addresses of two nodes.
    pub fn swap_addresses(&mut self, one: usize, other: usize) {
        let addrs = (self.nodes[one].addr, self.nodes[other].addr);
        (self.nodes[other].addr, self.nodes[one].addr) = addrs;
        self.by_addr.extend([(addrs.0, other), (addrs.1, one)]);
    }

    /// Gives a node another address, without telling it or its peers.
    pub fn move_to(&mut self, node: usize, addr: SocketAddr) {
        let before = std::mem::replace(&mut self.nodes[node].addr, addr);
        self.by_addr.remove(&before);
        self.by_addr.insert(addr, node);
    }

    /// Starts a dial. [`Node::dialed`] returns its result.
    pub fn connect(&mut self, from: usize, to: usize) -> u64 {
        let (token, addr) = (self.next_token, self.nodes[to].addr);
        self.next_token += 1;
        let Node { engine, host, .. } = &mut self.nodes[from];
        host.elapsed = self.now - self.start;
        engine.connect(self.now, addr, token, host);
        self.drive(from);
        token
    }

    /// Sends whatever `put` queues from node `from` to its peer `to`.
    pub fn send(&mut self, from: usize, to: &str, put: impl FnOnce(&mut Outgoing)) {
        let connection = self.nodes[from].connection(to).expect("the nodes are connected");
        let Node { engine, host, .. } = &mut self.nodes[from];
        let budget = host.events.iter().find_map(|event| match event {
            Event::Connected { connection: of, budget, .. } if *of == connection => Some(budget),
            _ => None,
        });
        let budget = budget.expect("a live connection was reported");

        // One per connection, as in a node: it has the senders' lanes.
        let queue = || Outgoing::new(16 << 20);
        let outgoing = self.outgoing.entry((from, connection)).or_insert_with(queue);
        put(outgoing);
        // As in a node, the sender counts the bytes that it queues, and the engine subtracts them when they
        // are written.
        budget.add(outgoing.held_bytes());
        engine.flush(self.now, connection, outgoing, host);
        self.drive(from);
    }

    /// Calls a node's engine directly.
    pub fn act<T>(
        &mut self,
        node: usize,
        act: impl FnOnce(Instant, &mut Engine, &mut RecordingHost) -> T,
    ) -> T {
        let Node { engine, host, .. } = &mut self.nodes[node];
        host.elapsed = self.now - self.start;
        let result = act(self.now, engine, host);
        self.drive(node);
        result
    }

    /// From now on, datagrams from `from` to `to` are lost, in this direction only.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cut.insert((from, to));
    }

    /// From now on, datagrams between nodes of different groups are lost. Nodes in no group form another
    /// group.
    pub fn partition(&mut self, groups: &[&[usize]]) {
        let group = |node: usize| groups.iter().position(|group| group.contains(&node));
        for from in 0..self.nodes.len() {
            for to in 0..self.nodes.len() {
                if group(from) != group(to) {
                    self.cut.insert((from, to));
                }
            }
        }
    }

    /// From now on, UDP to and from this node is lost. TCP streams open at once, and carry datagrams as UDP would.
    pub fn drop_udp(&mut self, node: usize) {
        self.without_udp.insert(node);
    }

    /// Ends all cuts and partitions.
    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Sets the path for datagrams from `from` to `to`.
    pub fn set_path(&mut self, from: usize, to: usize, path: Path) {
        self.paths.insert((from, to), path);
    }

    /// Limits the rate of every path, in each direction. A datagram that would wait for more than 200 ms is lost.
    pub fn set_bandwidth(&mut self, bits_per_second: u64) {
        self.bandwidth = Some(bits_per_second.max(1));
    }

    /// From now on, all paths to a node share their bandwidth. A datagram that would wait for more than `queue` is lost.
    pub fn share_bandwidth(&mut self, queue: Duration) {
        self.shared_queue = Some(queue);
    }

    /// From now on, this share of a node's datagrams, in thousandths, is 2 to 10 ms late.
    pub fn reorder(&mut self, from: usize, permille: u32) {
        self.reordering.insert(from, permille);
    }

    /// From now on, a node needs this long to send a datagram, and sends one at a time.
    pub fn slow_down(&mut self, node: usize, datagram_time: Duration) {
        self.slow_senders.insert(node, SlowSender { datagram_time, free_at: self.now });
    }

    /// Stops a node without a close frame.
    pub fn crash(&mut self, node: usize) {
        self.nodes[node].state = State::Crashed;
        self.nodes[node].backlog.clear();
        self.schedule(node);
    }

    /// Pauses a node: datagrams for it wait in its socket buffer.
    pub fn pause(&mut self, node: usize) {
        self.nodes[node].state = State::Paused;
        self.schedule(node);
    }

    /// Resumes a node, which first handles the waiting datagrams.
    pub fn resume(&mut self, node: usize) {
        self.nodes[node].state = State::Running;
        while let Some(Packet { from, data, .. }) = self.nodes[node].backlog.pop_front() {
            let Node { engine, host, .. } = &mut self.nodes[node];
            host.elapsed = self.now - self.start;
            engine.handle_datagram(self.now, from, None, None, data, host);
        }
        self.tick(node);
    }

    /// Runs until `done` holds, for at most `max` of simulated time. Returns whether it holds.
    pub fn run_until(&mut self, max: Duration, done: impl Fn(&Self) -> bool) -> bool {
        let end = self.now + max;
        loop {
            if done(self) {
                return true;
            }
            if !self.step(end) {
                return done(self);
            }
        }
    }

    /// Runs for `time`.
    pub fn run_for(&mut self, time: Duration) {
        let end = self.now + time;
        while self.step(end) {}
    }

    /// Handles the next event. Returns false, with the clock at `end`, if there is none before.
    fn step(&mut self, end: Instant) -> bool {
        let packet = self.flying.keys().next().map(|(at, _)| *at);
        let timer = self.timers.first().map(|(at, _)| *at);
        let Some(next) = packet.into_iter().chain(timer).min().filter(|next| *next <= end) else {
            self.set_now(end);
            return false;
        };
        self.set_now(next);
        while let Some(entry) = self.flying.first_entry()
            && entry.key().0 <= self.now
        {
            let packet = entry.remove();
            let (to, node) = (packet.to, &mut self.nodes[packet.to]);
            match node.state {
                State::Running => {
                    let Node { engine, host, .. } = node;
                    host.elapsed = self.now - self.start;
                    engine.handle_datagram(self.now, packet.from, None, None, packet.data, host);
                    self.drive(to);
                }
                State::Paused if node.backlog.len() < BACKLOG_MAX => node.backlog.push_back(packet),
                State::Paused | State::Crashed => {}
            }
        }
        while let Some((at, index)) = self.timers.first().copied()
            && at <= self.now
        {
            self.tick(index);
        }
        true
    }

    /// A node's timer expired.
    fn tick(&mut self, index: usize) {
        let Node { engine, host, .. } = &mut self.nodes[index];
        host.elapsed = self.now - self.start;
        engine.handle_timeout(self.now, host);
        self.drive(index);
    }

    /// Updates when a node's engine wants to be called.
    fn schedule(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let free_at = self.slow_senders.get(&index).map(|slow| slow.free_at).filter(|at| *at > self.now);
        let due = node.engine.poll_timeout().into_iter().chain(free_at).min();
        let due = due.filter(|_| node.state == State::Running);
        if let Some(before) = std::mem::replace(&mut node.due, due) {
            self.timers.remove(&(before, index));
        }
        self.timers.extend(due.map(|due| (due, index)));
    }

    /// Advances the clock. It never goes back.
    fn set_now(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }

    /// Runs an engine, and puts its datagrams on the network.
    fn drive(&mut self, index: usize) {
        let Node { engine, host, addr, .. } = &mut self.nodes[index];
        let from = *addr;
        host.elapsed = self.now - self.start;
        while let Some((route, command)) = engine.poll_stream_command() {
            if command == StreamCommand::Open {
                engine.handle_stream_event(self.now, route, StreamEvent::Opened, host);
            }
        }
        engine.process(self.now, host);
        let mut buffer = Vec::new();
        let mut sent = Vec::new();
        let mut slow = self.slow_senders.get_mut(&index);
        let datagrams_max = if slow.is_some() { 1 } else { 8 };
        while slow.as_ref().is_none_or(|slow| slow.free_at <= self.now)
            && let Some(transmit) = engine.poll_transmit(self.now, datagrams_max, &mut buffer)
        {
            if let Some(slow) = &mut slow {
                slow.free_at = self.now + slow.datagram_time;
            }
            let size = transmit.segment_size.unwrap_or(transmit.size);
            sent.extend(
                buffer[..transmit.size].chunks(size).map(|data| (transmit.destination, BytesMut::from(data))),
            );
            buffer.clear();
        }
        for (to, data) in sent {
            self.bytes_sent += data.len() as u64;
            let route = Route::decode(to);
            let from = route.reversed(from).encoded();
            let Some(to) = self.by_addr.get(&route.peer()).copied() else {
                if let Some(outbound) = &mut self.outbound {
                    outbound.push((from, to, data));
                }
                continue;
            };
            let path = self.paths.get(&(index, to)).copied().unwrap_or(self.path);
            let lost = self.chance(1_000) < u64::from(path.loss_permille);
            let is_filtered = route.kind() == PathKind::Udp
                && [index, to].iter().any(|node| self.without_udp.contains(node));
            if lost || is_filtered || self.cut.contains(&(index, to)) {
                continue;
            }
            let Some(left) = self.leaves_at(index, to, data.len()) else { continue };
            let jitter_us = path.jitter.as_micros() as u64;
            let mut jitter = Duration::from_micros(if jitter_us == 0 { 0 } else { self.chance(jitter_us) });
            if let Some(&permille) = self.reordering.get(&index)
                && self.chance(1_000) < u64::from(permille)
            {
                jitter += Duration::from_micros(2_000 + self.chance(8_000));
            }
            self.sent += 1;
            self.flying.insert((left + path.latency + jitter, self.sent), Packet { from, to, data });
        }
        self.schedule(index);
    }

    /// When a datagram has passed the narrowest part of its path. `None` if the queue there is full.
    fn leaves_at(&mut self, from: usize, to: usize, bytes: usize) -> Option<Instant> {
        let Some(bandwidth) = self.bandwidth else { return Some(self.now) };
        let (line, queue) = self.shared_queue.map_or(((from, to), QUEUE_TIME_MAX), |queue| ((to, to), queue));
        let free_at = self.free_at.entry(line).or_insert(self.now);
        if *free_at > self.now + queue {
            return None;
        }

        *free_at = self.now.max(*free_at) + Duration::from_nanos(bytes as u64 * 8_000_000_000 / bandwidth);
        Some(*free_at)
    }

    /// A random number below `below` (xorshift).
    fn chance(&mut self, below: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % below
    }
}
