//! The thread through which every packet between two nodes passes. It applies the rules of the network, and captures.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta_os::NodeIndex;
use regatta_os::platform;
use regatta_scenario::random::Random;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::net::{RecvFlags, SendFlags, recv, send};
use rustix::time::{ClockId, clock_gettime};

use super::interface::{self, hardware_address_of, is_for_all, node_at};
use super::packet::{ETHERNET_HEADER_BYTES, Headers, Protocol};
use crate::fault::capture::{Capture, Captured, ServicePacket};
use crate::fault::emulator::{Counts, NetworkEmulator, PacketFate};
use crate::fault::network::{Key, Network};
use crate::world::backend::{self, SwitchUsage};
use crate::world::udp::CAPTURE_BYTES;

/// More than the MTU, which a node has no right to raise.
const FRAME_BYTES_MAX: usize = 2048;
/// So many frames of one node are passed on before the next node has its turn.
const BATCH: usize = 64;
/// The bytes of all frames that are being delayed. That is a second at half a gigabit.
const DELAYED_BYTES_MAX: usize = 64 << 20;

/// A packet socket at the end of a node's cable.
pub(super) type Port = Arc<OwnedFd>;

/// The switch of a run.
pub(super) struct Switch {
    state: Mutex<State>,
    /// Makes the thread look at the state again.
    wake: OwnedFd,
}

struct State {
    /// When the run started.
    started: Instant,
    ports: LiteMap<NodeIndex, Port>,
    emulator: NetworkEmulator,
    capture: Option<Capture>,
    /// Frames with their receivers, by the time at which they are due and then in their order.
    delayed: BTreeMap<(Duration, u64), (NodeIndex, Vec<u8>)>,
    delayed_bytes: usize,
    delayed_so_far: u64,
    usage: SwitchUsage,
    is_over: bool,
}

impl Switch {
    /// Starts its thread, which runs until [`close`](Self::close).
    pub(super) fn start(seed: u64) -> io::Result<Arc<Self>> {
        let state = State {
            started: Instant::now(),
            ports: LiteMap::new(),
            emulator: NetworkEmulator::new(Random::apart(seed, "switch")),
            capture: None,
            delayed: BTreeMap::new(),
            delayed_bytes: 0,
            delayed_so_far: 0,
            usage: SwitchUsage::default(),
            is_over: false,
        };
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let switch = Arc::new(Self { state: Mutex::new(state), wake });
        let own = switch.clone();
        std::thread::Builder::new().name("switch".to_owned()).spawn(move || own.run())?;
        Ok(switch)
    }

    /// Sets the time from which the run counts, and whether packets are captured.
    pub(super) fn begin(&self, started: Instant, captures: bool) {
        let mut state = self.state.lock();
        state.started = started;
        state.capture = captures.then(|| Capture::new(CAPTURE_BYTES));
    }

    pub(super) fn connect(&self, node: NodeIndex, port: Port) {
        self.change(|state| state.ports.insert(node, port));
    }

    /// Passes on what a node has sent so far, and nothing later. Does nothing if the node has another port by now.
    pub(super) fn disconnect(&self, node: NodeIndex, port: &Port) {
        self.change(|state| {
            if state.ports.get(&node).is_some_and(|known| Arc::ptr_eq(known, port)) {
                state.receive(node, port);
                state.usage.overflowed += interface::overflowed(port);
                state.ports.remove(&node);
            }
        });
    }

    pub(super) fn set_network(&self, network: Network) {
        self.state.lock().emulator.set(network);
    }

    pub(super) fn counts(&self) -> BTreeMap<Key, Counts> {
        self.state.lock().emulator.counts().clone()
    }

    pub(super) fn captured(&self) -> backend::Capture {
        self.state.lock().capture.as_mut().map(Capture::take).unwrap_or_default()
    }

    pub(super) fn usage(&self) -> SwitchUsage {
        let state = &mut *self.state.lock();
        state.usage.overflowed += state.ports.values().map(|port| interface::overflowed(port)).sum::<u64>();
        state.usage
    }

    pub(super) fn close(&self) {
        self.change(|state| state.is_over = true);
    }

    fn change<T>(&self, change: impl FnOnce(&mut State) -> T) {
        change(&mut self.state.lock());
        let _is_awake = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }

    fn run(&self) {
        platform::wake_early();
        while let Some((ports, pause)) = self.deliver_what_is_due() {
            let sockets = ports.values().map(|port| &**port).chain([&self.wake]);
            let mut events: Vec<_> = sockets.map(|socket| PollFd::new(socket, PollFlags::IN)).collect();
            let _interrupted =
                poll(&mut events, pause.and_then(|pause| Timespec::try_from(pause).ok()).as_ref());
            if events.pop().is_some_and(|wake| !wake.revents().is_empty()) {
                let _was_reset = rustix::io::read(&self.wake, &mut [0; 8]);
                continue;
            }

            let mut state = self.state.lock();
            for ((node, port), _) in
                ports.iter().zip(&events).filter(|(_, event)| !event.revents().is_empty())
            {
                if state.ports.contains_key(node) {
                    state.receive(*node, port);
                }
            }
            state.usage.time = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
        }
    }

    /// Returns the ports, and the time until the next frame is due; `None` if the run is over.
    fn deliver_what_is_due(&self) -> Option<(LiteMap<NodeIndex, Port>, Option<Duration>)> {
        let mut state = self.state.lock();
        let now = state.started.elapsed();
        while let Some(first) = state.delayed.first_entry().filter(|first| first.key().0 <= now) {
            let (to, frame) = first.remove();
            state.delayed_bytes -= frame.len();
            state.deliver(to, &frame);
        }

        let pause =
            state.delayed.first_key_value().map(|((due, _), _)| due.saturating_sub(state.started.elapsed()));
        (!state.is_over).then(|| (state.ports.clone(), pause))
    }
}

impl State {
    fn receive(&mut self, from: NodeIndex, port: &Port) {
        let mut buffer = [0; FRAME_BYTES_MAX];
        for _ in 0..BATCH {
            let Ok((bytes, _)) = recv(port, &mut buffer, RecvFlags::DONTWAIT) else { return };
            let frame = &mut buffer[..bytes];
            // The node's kernel makes no such frame.
            let Some(headers) = Headers::of(frame) else { continue };

            if is_for_all(headers.to_ip) {
                let others: Vec<NodeIndex> = self.ports.keys().copied().filter(|to| *to != from).collect();
                others.into_iter().for_each(|to| self.forward(from, to, frame, &headers));
            } else if let Some(to) = node_at(headers.to_ip) {
                self.forward(from, to, frame, &headers);
            }
        }
    }

    fn forward(&mut self, from: NodeIndex, to: NodeIndex, frame: &mut [u8], headers: &Headers) {
        // Without ARP, a node sends all but multicast to its own hardware address, which the receiver would ignore.
        if !headers.to_ip.is_multicast() {
            let receiver = hardware_address_of(to);
            frame[..receiver.len()].copy_from_slice(&receiver);
        }

        let now = self.started.elapsed();
        let (kept, judged) = frame.split_at(headers.judged_from());
        let fate = self.emulator.judge(now, from, to, judged);
        self.keep(now, (from, to), frame, headers, &fate);
        if fate == PacketFate::Pass {
            return self.deliver(to, frame);
        }

        for copy in fate.copies() {
            if self.delayed_bytes + frame.len() > DELAYED_BYTES_MAX {
                self.usage.overflowed += 1;
                continue;
            }
            self.delayed_bytes += frame.len();
            self.delayed_so_far += 1;
            self.delayed
                .insert((now + copy.late, self.delayed_so_far), (to, [kept, &copy.data(judged)].concat()));
        }
    }

    /// A node that does not run gets nothing, like a machine without power.
    fn deliver(&mut self, to: NodeIndex, frame: &[u8]) {
        if self.ports.get(&to).is_some_and(|port| send(port, frame, SendFlags::DONTWAIT).is_err()) {
            self.usage.overflowed += 1;
        }
    }

    fn keep(
        &mut self,
        now: Duration,
        hosts: (NodeIndex, NodeIndex),
        frame: &[u8],
        of: &Headers,
        fate: &PacketFate,
    ) {
        let Some(capture) = &mut self.capture else { return };
        let arrives_ns = fate.clone().copies().next().map(|copy| (now + copy.late).as_nanos() as u64);
        let of_service = |tcp| ServicePacket { from_host: hosts.0, to_host: hosts.1, tcp, arrives_ns };
        let service = match of.protocol {
            Protocol::Tcp(header) => Some(of_service(Some(header))),
            Protocol::Udp if self.emulator.node_at(of.from).is_none() => Some(of_service(None)),
            Protocol::Udp | Protocol::Other => None,
        };

        capture.push(Captured {
            at_ns: now.as_nanos() as u64,
            from: of.from,
            to: of.to,
            data: frame[of.end..].into(),
            dropped: fate.dropped_by(),
            service,
            headers: Some(frame[ETHERNET_HEADER_BYTES..of.end].into()),
        });
    }
}
