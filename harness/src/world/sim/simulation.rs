//! The simulation as a whole: its loop, and the clock, timers and sockets that nodes get.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::net::{Received, Socket, Transmit};
use regatta::{Clock, Timer};
use regatta_scenario::random::Random;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;

use super::crypto::SeededCrypto;
use super::executor::{Executor, Kind, OwnerId};
use super::network::{Network, SocketId};
use super::queue::{EventKey, EventQueue, SimEvent};
use crate::fault::capture::Capture;
use crate::fault::emulator::NetworkEmulator;
use crate::world::pulse::Pulse;

/// The resolution of tokio's clock.
const TICK_NS: u64 = 1_000_000;
/// When every simulation starts, in microseconds since 1970: 2026-01-01.
const START_UNIX_US: u64 = 1_767_225_600_000_000;
/// Datagrams in one transmit, like with segmentation offload.
const SEGMENTS_MAX: usize = 10;

/// One simulation.
pub(crate) struct Sim {
    seed: u64,
    started: Instant,
    pub(super) executor: Executor,
    queue: Mutex<EventQueue>,
    pub(super) network: Mutex<Network>,
}

impl Sim {
    /// A simulation at its start. The last datagrams go into `capture`.
    pub(crate) fn new(seed: u64, capture: Option<Capture>) -> Arc<Self> {
        Arc::new(Self {
            seed,
            started: Instant::now(),
            executor: Executor::new(Random::apart(seed, "order")),
            queue: Mutex::default(),
            network: Mutex::new(Network::new(NetworkEmulator::new(Random::apart(seed, "wire")), capture)),
        })
    }

    /// The digest of all datagrams so far.
    pub(crate) fn digest(&self) -> u64 {
        self.network.lock().digest.0
    }

    /// Makes [`run`](Self::run) return as soon as the task that it polls yields. Any thread may call this.
    pub(crate) fn halt(&self) {
        self.executor.halt();
    }

    /// Runs the simulation until `root`, a task of the harness, has ended; `None` if it was halted before. `pulse` beats
    /// with each event and each tick of the clock.
    ///
    /// # Errors
    /// The error of the operating system if it provides no tokio runtime.
    ///
    /// # Panics
    /// If `root` panics.
    pub(crate) fn run<T: Send + 'static>(
        self: &Arc<Self>,
        root: impl Future<Output = T> + Send + 'static,
        pulse: &Pulse,
    ) -> io::Result<Option<T>> {
        let _crypto = SeededCrypto::new(self.seed);
        let tokio = Builder::new_current_thread().enable_time().start_paused(true).build()?;
        let (done, mut result) = oneshot::channel();
        let root = Box::pin(async move {
            let _unwanted = done.send(root.await);
        });
        self.executor.spawn(OwnerId::HARNESS, Kind::Harness, root);
        // To tokio, the whole simulation is one task, and it would throttle one that never yields.
        let result = tokio.block_on(unconstrained(async {
            let begun = tokio::time::Instant::now();
            let tick_ns = || u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX);
            let mut last_tick_ns = 0;
            while !self.executor.is_halted() {
                let now_tick_ns = tick_ns();
                if std::mem::replace(&mut last_tick_ns, now_tick_ns) != now_tick_ns {
                    pulse.beat();
                }
                // A task that a tokio timer has woken runs at the time of that timer.
                self.queue.lock().advance_to(now_tick_ns);
                while self.executor.turn() {
                    self.queue.lock().advance_turn();
                }
                if let Ok(result) = result.try_recv() {
                    return Some(result);
                }
                // Tasks that processes have given to tokio run now, at the same moment.
                if Handle::current().metrics().num_alive_tasks() > 0 {
                    tokio::task::yield_now().await;
                    if self.executor.is_ready() {
                        continue;
                    }
                }
                let next_ns = self.queue.lock().next_ns();
                match next_ns {
                    // Tokio timers of a tick fire before the events within it.
                    Some(next_ns) if next_ns / TICK_NS <= tick_ns() / TICK_NS => {
                        pulse.beat();
                        self.next_event();
                    }
                    Some(next_ns) => {
                        let tick = begun + Duration::from_nanos(next_ns / TICK_NS * TICK_NS);
                        tokio::select! {
                            biased;
                            () = self.executor.until_ready() => {}
                            () = tokio::time::sleep_until(tick) => {}
                        }
                    }
                    // Only tokio timers are left.
                    None => self.executor.until_ready().await,
                }
            }
            None
        }));
        let _inside = tokio.enter();
        self.executor.clear();
        Ok(result)
    }

    fn next_event(&self) {
        let mut queue = self.queue.lock();
        let waker = match queue.pop() {
            Some(SimEvent::Arrival(datagram)) => self.network.lock().arrive(queue.now_ns(), datagram),
            Some(SimEvent::Timer(waker)) => Some(waker),
            None => None,
        };
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The clock of a simulation.
#[derive(Clone)]
pub(crate) struct SimClock(pub(crate) Arc<Sim>);

impl Clock for SimClock {
    fn unix_us(&self) -> u64 {
        START_UNIX_US + self.0.queue.lock().now_ns() / 1_000
    }

    fn now(&self) -> Instant {
        self.0.started + Duration::from_nanos(self.0.queue.lock().now_ns())
    }

    fn timer(&self) -> Box<dyn Timer> {
        Box::new(SimTimer { sim: self.0.clone(), at_ns: None, event: None })
    }
}

struct SimTimer {
    sim: Arc<Sim>,
    /// When it is due. It stays due until it is set again.
    at_ns: Option<u64>,
    /// Its event, once a task has waited for it.
    event: Option<EventKey>,
}

impl SimTimer {
    fn cancel(&mut self) {
        if let Some(event) = self.event.take() {
            self.sim.queue.lock().events.remove(&event);
        }
    }
}

impl Timer for SimTimer {
    fn set(&mut self, at: Instant) {
        self.cancel();
        let at_ns = at.saturating_duration_since(self.sim.started).as_nanos();
        self.at_ns = Some(u64::try_from(at_ns).unwrap_or(u64::MAX));
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let mut queue = self.sim.queue.lock();
        let Some(at_ns) = self.at_ns else { return Poll::Pending };
        if at_ns <= queue.now_ns() {
            return Poll::Ready(());
        }
        let event = SimEvent::Timer(cx.waker().clone());
        match self.event {
            Some(key) => drop(queue.events.insert(key, event)),
            None => self.event = Some(queue.add(at_ns, event)),
        }
        Poll::Pending
    }
}

impl Drop for SimTimer {
    fn drop(&mut self) {
        self.cancel();
    }
}

/// A socket on the virtual network.
pub(super) struct SimSocket {
    pub(super) sim: Arc<Sim>,
    pub(super) id: SocketId,
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        self.sim.network.lock().close(self.id);
    }
}

impl Socket for SimSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.sim.network.lock().address(self.id)
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        let any = self.sim.network.lock().receive(self.id, received, Some(cx.waker()));
        if any { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        let any = self.sim.network.lock().receive(self.id, received, None);
        if any { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        let mut queue = self.sim.queue.lock();
        let now_ns = queue.now_ns();
        self.sim.network.lock().send(now_ns, self.id, transmit, |at_ns, datagram| {
            queue.add(at_ns, SimEvent::Arrival(datagram));
        });
        Ok(())
    }

    fn poll_writable(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        SEGMENTS_MAX
    }

    fn may_fragment(&self) -> bool {
        false
    }
}
