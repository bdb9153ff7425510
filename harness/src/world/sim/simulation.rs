//! The simulation as a whole: its loop, and the clock, timers and sockets that nodes get.

use std::collections::VecDeque;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::net::{PathKind, Received, Route, Socket, StreamCommand, StreamEvent, Streams, Transmit};
use regatta::{Clock, Timer};
use regatta_scenario::random::Random;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;
use tokio::time::sleep_until;

use super::blocking;
use super::crypto::SeededCrypto;
use super::executor::{Executor, Kind, OwnerId, Turn};
use super::network::{Network, SocketId, Timeline};
use super::queue::{EventKey, EventQueue, SimEvent};
use super::system::{START_UNIX_US, SimSystem};
use crate::fault::capture::Capture;
use crate::fault::emulator::NetworkEmulator;
use crate::history::Spawners;
use crate::system;
use crate::world::pulse::Pulse;

/// The resolution of tokio's clock.
const TICK_NS: u64 = 1_000_000;
/// How much time passes with each turn of the executor. Events and timers wait until no task is ready, though.
const TURN_NS: u64 = 1_000;
/// Each event takes a turn, so all nodes together handle a million in a second at most. More nodes than this would overload
/// each other, and send ever more for what they take to be lost. So all events that are due share a turn once one is
/// [`LATE_NS_MAX`] late.
const FEW_NODES: usize = 32;
const LATE_NS_MAX: u64 = 1_000_000;
/// Datagrams in one transmit, like with segmentation offload.
const SEGMENTS_MAX: usize = 10;

/// One simulation.
pub(crate) struct Sim {
    seed: u64,
    started: Instant,
    /// Nanoseconds since the start. Never decreases.
    now_ns: AtomicU64,
    pub(super) executor: Executor,
    queue: Mutex<EventQueue>,
    pub(super) network: Mutex<Network>,
    pub(super) system: Arc<SimSystem>,
}

impl Sim {
    /// A simulation at its start. The last datagrams go into `capture`.
    pub(crate) fn new(seed: u64, capture: Option<Capture>) -> Arc<Self> {
        let system = Arc::new(SimSystem::new(seed));
        // A checker of another simulation may have called this.
        let started = system::real(|| {
            let _entered = system::enter(system.clone());
            Instant::now()
        });

        Arc::new(Self {
            seed,
            started,
            now_ns: AtomicU64::new(0),
            executor: Executor::new(Random::apart(seed, "order")),
            queue: Mutex::default(),
            network: Mutex::new(Network::new(NetworkEmulator::new(Random::apart(seed, "wire")), capture)),
            system,
        })
    }

    /// The digest of all datagrams so far.
    pub(crate) fn digest(&self) -> u64 {
        self.network.lock().digest.0
    }

    /// What the run has used that a simulation cannot repeat, each as a sentence.
    pub(crate) fn escapes(&self) -> Vec<String> {
        self.system.causes()
    }

    /// Makes [`run`](Self::run) return as soon as the task that it polls yields. Any thread may call this.
    pub(crate) fn halt(&self) {
        self.executor.halt();
    }

    /// Runs the simulation until `root`, a task of the harness, has ended; `None` if it was halted before. `pulse` beats
    /// with each event and each tick of the clock. Each thread for blocking tasks calls `adopt` first.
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
        adopt: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<Option<T>> {
        let _crypto = SeededCrypto::new(self.seed);
        let _system = system::enter(self.system.clone());
        let spawners = Spawners::new()?;
        spawners.adopt_thread();

        let mut builder = Builder::new_current_thread();
        blocking::configure(&mut builder, &self.system, move || {
            spawners.adopt_thread();
            adopt();
        });
        // The clock of tokio advances only while it parks.
        let system = self.system.clone();
        let started = self.started;
        builder.on_thread_unpark(move || system.set_tick(tokio::time::Instant::now().into_std() - started));
        let tokio = builder.enable_time().start_paused(true).build()?;
        // Dropped before the runtime, which waits for its threads.
        let _gate = OpenAtEnd(&self.system);

        let (done, result) = oneshot::channel();
        let root = Box::pin(async move {
            let _unwanted = done.send(root.await);
        });
        self.executor.spawn(OwnerId::HARNESS, Kind::Harness, root);
        // To tokio, the whole simulation is one task, and it would throttle one that never yields.
        let result = tokio.block_on(unconstrained(self.drive(result, pulse)));
        let _inside = tokio.enter();
        self.executor.clear();
        Ok(result)
    }

    /// Runs tasks and lets time pass, until there is a result or the simulation is halted.
    async fn drive<T>(&self, mut result: oneshot::Receiver<T>, pulse: &Pulse) -> Option<T> {
        let metrics = Handle::current().metrics();
        let begun = tokio::time::Instant::now();
        let mut turn = Turn::default();
        // The time of tokio, which passes only while this waits.
        let mut tick_ns = 0;

        while !self.executor.is_halted() {
            while self.executor.turn(&mut turn, || blocking::run(&self.system)) {
                self.system.begin_turn();
                self.advance_to(self.now_ns() + TURN_NS);
            }
            if let Ok(result) = result.try_recv() {
                return Some(result);
            }

            // Tasks that processes have given to tokio run now, at the same moment. So does a busy worker that has yielded
            // to tokio, which wakes it only when this task yields too.
            let mut has_waited = self.executor.take_has_run_worker() || metrics.num_alive_tasks() > 0;
            if has_waited {
                tokio::task::yield_now().await;
                blocking::run(&self.system);
            }
            if !self.executor.is_ready()
                && let Step::Wait(until_ns) = self.step(tick_ns, pulse)
            {
                has_waited = true;
                match until_ns {
                    Some(ns) => self.executor.sleep(sleep_until(begun + Duration::from_nanos(ns))).await,
                    None => self.executor.sleep(pending()).await,
                }
            }

            if has_waited {
                let now_ns = u64::try_from(begun.elapsed().as_nanos()).unwrap_or(u64::MAX);
                if std::mem::replace(&mut tick_ns, now_ns) != now_ns {
                    pulse.beat();
                }
                // A task that a tokio timer has woken runs at the time of that timer.
                self.advance_to(tick_ns);
            }
        }
        None
    }

    /// Lets the next event happen if tokio has reached its tick: tokio's timers fire before the events of their tick.
    fn step(&self, tick_ns: u64, pulse: &Pulse) -> Step {
        let mut queue = self.queue.lock();
        let Some(due_ns) = queue.next_ns() else { return Step::Wait(None) };
        let at_ns = due_ns.max(self.now_ns());
        if at_ns / TICK_NS > tick_ns / TICK_NS {
            return Step::Wait(Some(at_ns / TICK_NS * TICK_NS));
        }
        let event = queue.pop();
        drop(queue);

        pulse.beat();
        self.advance_to(at_ns);
        self.happen(event);

        if at_ns - due_ns > LATE_NS_MAX && self.network.lock().open_sockets() > FEW_NODES {
            while self.queue.lock().next_ns().is_some_and(|due_ns| due_ns <= at_ns) {
                let event = self.queue.lock().pop();
                self.happen(event);
            }
        }
        Step::Happened
    }

    fn happen(&self, event: Option<SimEvent>) {
        let waker = match event {
            Some(SimEvent::Arrival(datagram)) => self.network.lock().arrive(self.now_ns(), datagram),
            Some(SimEvent::Tcp(event)) => {
                return self.with_streams(|network, time| network.happen(time, event));
            }
            Some(SimEvent::Timer(waker)) => Some(waker),
            None => None,
        };
        waker.into_iter().for_each(Waker::wake);
    }

    /// Acts on TCP streams, and schedules what follows from that.
    fn with_streams(&self, act: impl FnOnce(&mut Network, &mut Timeline)) {
        let mut time = Timeline::at(self.now_ns());
        act(&mut self.network.lock(), &mut time);

        for (at_ns, event) in time.events {
            self.queue.lock().add(at_ns, SimEvent::Tcp(event));
        }
        time.woken.into_iter().for_each(Waker::wake);
    }

    fn now_ns(&self) -> u64 {
        self.now_ns.load(Relaxed)
    }

    /// Advances to a time, unless it is over.
    fn advance_to(&self, at_ns: u64) {
        // Only the simulation's thread writes, so this needs no locked instruction.
        self.now_ns.store(self.now_ns().max(at_ns), Relaxed);
    }
}

/// Lets the blocking tasks run that are left.
struct OpenAtEnd<'a>(&'a SimSystem);

impl Drop for OpenAtEnd<'_> {
    fn drop(&mut self) {
        self.0.blocking.open();
    }
}

/// The result of [`Sim::step`].
enum Step {
    Happened,
    /// Tokio has to reach this tick first. `None` if only its timers are left.
    Wait(Option<u64>),
}

/// The clock of a simulation.
#[derive(Clone)]
pub(crate) struct SimClock(pub(crate) Arc<Sim>);

impl Clock for SimClock {
    fn unix_us(&self) -> u64 {
        START_UNIX_US + self.0.now_ns() / 1_000
    }

    fn now(&self) -> Instant {
        self.0.started + Duration::from_nanos(self.0.now_ns())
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
            self.sim.queue.lock().cancel(event);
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
        let Some(at_ns) = self.at_ns else { return Poll::Pending };
        if at_ns <= self.sim.now_ns() {
            return Poll::Ready(());
        }

        let mut queue = self.sim.queue.lock();
        match self.event.and_then(|key| queue.get_mut(key)) {
            Some(SimEvent::Timer(waker)) => waker.clone_from(cx.waker()),
            _ => self.event = Some(queue.add(at_ns, SimEvent::Timer(cx.waker().clone()))),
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
    pub(super) has_tcp: bool,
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
        if Route::decode(transmit.destination).kind() == PathKind::Tcp {
            self.sim.with_streams(|network, time| network.send_on_stream(time, self.id, transmit));
            return Ok(());
        }

        let mut queue = self.sim.queue.lock();
        self.sim.network.lock().send(self.sim.now_ns(), self.id, transmit, |at_ns, datagram| {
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

    fn streams(&mut self) -> Option<&mut dyn Streams> {
        if self.has_tcp { Some(self) } else { None }
    }
}

impl Streams for SimSocket {
    fn command(&mut self, route: Route, command: StreamCommand) {
        self.sim.with_streams(|network, time| network.command(time, self.id, route, command));
    }

    fn next_event(&mut self) -> Option<(Route, StreamEvent)> {
        self.sim.network.lock().next_stream_event(self.id)
    }

    fn has_event(&self) -> bool {
        self.sim.network.lock().has_stream_event(self.id)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    #[test]
    fn a_worker_that_yields_to_tokio_goes_on_before_the_next_event() {
        let sim = Sim::new(1, None);
        let clock = SimClock(sim.clone());
        let mut timer = clock.timer();
        timer.set(sim.started + Duration::from_micros(900));
        sim.executor.spawn(OwnerId::HARNESS, Kind::Loop, Box::pin(poll_fn(move |cx| timer.poll(cx))));

        let (done, resumed) = oneshot::channel();
        let worker = async move {
            tokio::task::yield_now().await;
            done.send(clock.now()).expect("the root waits");
        };
        sim.executor.spawn_worker(OwnerId::HARNESS, Box::pin(worker));

        let resumed = sim.run(resumed, &Pulse::default(), || ()).expect("a runtime");
        assert_eq!(resumed, Some(Ok(sim.started + Duration::from_nanos(TURN_NS))));
    }

    #[test]
    fn the_events_of_many_nodes_do_not_wait_long_for_each_other() {
        let sim = Sim::new(1, None);
        for node in 0..=FEW_NODES {
            sim.network.lock().open(node, None);
        }

        // With a turn for each, the last would be 10 ms late.
        let due = sim.started + Duration::from_millis(1);
        let latest = Arc::new(Mutex::new(due));
        for _ in 0..10_000 {
            let clock = SimClock(sim.clone());
            let latest = latest.clone();
            let wait = async move {
                let mut timer = clock.timer();
                timer.set(due);
                poll_fn(|cx| timer.poll(cx)).await;
                *latest.lock() = clock.now();
            };
            sim.executor.spawn(OwnerId::HARNESS, Kind::Loop, Box::pin(wait));
        }

        let root = async { tokio::time::sleep(Duration::from_secs(1)).await };
        sim.run(root, &Pulse::default(), || ()).expect("a runtime");
        assert_eq!((*latest.lock() - due).as_millis(), 1);
    }
}
