//! The simulation as a whole, and its loop.

use std::future::pending;
use std::io;
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta_os::linked::{self, start::Start};
use regatta_os::sockets::{Output, Remark};
use regatta_scenario::random::Random;
use tokio::runtime::{Builder, RuntimeMetrics};
use tokio::sync::oneshot;
use tokio::task::coop::unconstrained;
use tokio::time::sleep_until;

use super::blocking;
use super::crypto::SeededCrypto;
use super::executor::{Executor, Kind, OwnerId, Turn};
use super::machines::Machines;
use super::network::{Network, Timeline};
use super::programs::SimPrograms;
use super::queue::{EventQueue, SimEvent};
use super::system::{SimSystem, TICK_NS};
use super::threads::SimThreads;
use crate::fault::capture::Capture;
use crate::fault::emulator::NetworkEmulator;
use crate::history::Spawners;
use crate::world::backend::Alarm;
use crate::world::backend::Boxed;
use crate::world::pulse::Pulse;

/// How much time passes with each turn of the executor. Events and timers wait until no task is ready, though.
const TURN_NS: u64 = 1_000;
/// Each event takes a turn, so all nodes together handle a million in a second at most. More nodes than this would overload
/// each other, and send ever more for what they take to be lost. So all events that are due share a turn once one is
/// [`LATE_NS_MAX`] late.
const FEW_NODES: usize = 32;
const LATE_NS_MAX: u64 = 1_000_000;
/// How long a thread takes to wake up for what its own machine has sent. A packet between two machines takes as long.
const WAKE_NS: u64 = 50_000;

/// One simulation.
pub struct Sim {
    pub(super) seed: u64,
    pub(super) started: Instant,
    pub(super) executor: Executor,
    pub(super) machines: Machines,
    pub(super) queue: Mutex<EventQueue>,
    pub(super) network: Mutex<Network>,
    pub(super) system: Arc<SimSystem>,
    /// Set if a node has the key `threads`, or runs a command.
    pub(super) threads: OnceLock<SimThreads>,
    pub(super) programs: OnceLock<Arc<SimPrograms>>,
    /// With its tick. It is neither a task nor an event, so it changes nothing in the run.
    alarm: Mutex<Option<(u64, Alarm)>>,
}

impl Sim {
    /// A simulation at its start. The last datagrams go into `capture`.
    pub fn new(seed: u64, capture: Option<Capture>) -> Arc<Self> {
        let system = Arc::new(SimSystem::new(seed));
        // A checker of another simulation may have called this.
        let started = linked::real(|| {
            let _entered = linked::enter(system.clone());
            Instant::now()
        });

        Arc::new(Self {
            seed,
            started,
            executor: Executor::new(Random::apart(seed, "order")),
            machines: Machines::new(Random::apart(seed, "machines")),
            queue: Mutex::default(),
            network: Mutex::new(Network::new(NetworkEmulator::new(Random::apart(seed, "wire")), capture)),
            system,
            threads: OnceLock::new(),
            programs: OnceLock::new(),
            alarm: Mutex::default(),
        })
    }

    /// The digest of all datagrams so far, and of all system calls of programs.
    pub fn digest(&self) -> u64 {
        self.network.lock().digest.0 ^ self.programs().map_or(0, |programs| programs.tracer().digest())
    }

    /// The programs, if a node runs a command.
    pub fn programs(&self) -> Option<&SimPrograms> {
        self.programs.get().map(|programs| &**programs)
    }

    /// What the run has used that a simulation cannot repeat, each as a sentence.
    pub fn escapes(&self) -> Vec<String> {
        self.system.escaped().causes()
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        let remarks = self.system.with_sockets(|sockets| sockets.stack.remarks.notes(&sockets.stack.hosts));
        let escapes = self.system.escaped().notes();
        [escapes, remarks, self.machines.notes(), self.notes_of_threads()].concat()
    }

    /// Those that any thread may ask for, also while the simulation stands still.
    pub fn notes_of_threads(&self) -> Vec<String> {
        self.threads.get().map(|threads| threads.all.notes()).unwrap_or_default()
    }

    /// Calls `alarm` before time passes beyond the tick that holds `time`.
    pub(super) fn set_alarm(&self, time: Duration, alarm: Alarm) {
        let at_ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        *self.alarm.lock() = Some((at_ns / TICK_NS * TICK_NS, alarm));
    }

    /// Makes [`run`](Self::run) return as soon as the task that it polls yields. Any thread may call this.
    pub fn halt(&self) {
        self.executor.halt();
    }

    /// Runs the simulation until `root`, a task of the harness, has ended; `None` if it was halted before. `pulse` beats
    /// with each event and each tick of the clock. Each other thread of a node calls `adopt` first.
    ///
    /// # Errors
    /// The error of the operating system if it provides no tokio runtime.
    ///
    /// # Panics
    /// If `root` panics.
    pub fn run<T: Send + 'static>(
        self: &Arc<Self>,
        root: impl Future<Output = T> + Send + 'static,
        pulse: &Pulse,
        adopt: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<Option<T>> {
        let (done, mut result) = oneshot::channel();
        let root = async move { drop(done.send(root.await)) };
        self.run_boxed(Box::pin(root), pulse, Box::new(adopt))?;
        Ok(result.try_recv().ok())
    }

    /// It is not generic, because the loop would then be compiled in the caller's crate, without optimisation.
    fn run_boxed(
        self: &Arc<Self>,
        root: Boxed<()>,
        pulse: &Pulse,
        adopt: Box<dyn Fn() + Send + Sync>,
    ) -> io::Result<()> {
        let _crypto = SeededCrypto::new(self.seed);
        let _system = linked::enter(self.system.clone());
        let spawners = Spawners::new()?;
        spawners.adopt_thread();

        let adopted = spawners.clone();
        let adopt = Arc::new(move || {
            adopted.adopt_thread();
            adopt();
        });
        let _role = self.threads.get().map(|threads| threads.run_here(adopt.clone()));

        let system = self.system.clone();
        let new_builder = move |start: Option<Arc<Start>>| {
            let mut builder = Builder::new_current_thread();
            // Blocking tasks take turns like any other thread of such a node.
            if start.as_ref().is_none_or(|start| start.threads.is_none()) {
                let adopt = adopt.clone();
                blocking::configure(&mut builder, &system, start, move || adopt());
            }
            builder
        };

        let mut builder = new_builder(None);
        // The paused clock advances only while its runtime parks.
        let system = self.system.clone();
        let started = self.started;
        builder.on_thread_unpark(move || system.set_tick(tokio::time::Instant::now().into_std() - started));
        let tokio = builder.enable_time().start_paused(true).build()?;
        spawners.set_outside(Some(tokio.handle().clone()));
        if linked::HAS_SOCKETS {
            *self.machines.new_builder.lock() = Some(Box::new(new_builder));
        }
        // Dropped before the runtime, which waits for its threads.
        let _gate = OpenAtEnd(&self.system);

        let (done, end) = oneshot::channel();
        let root = Box::pin(async move {
            root.await;
            let _unwanted = done.send(());
        });
        self.executor.spawn(OwnerId::HARNESS, Kind::Harness, root);

        let mut driver = Driver { end, turn: Turn::default(), metrics: tokio.metrics(), tick_ns: 0, pulse };
        loop {
            // To tokio, the whole simulation is one task, and it would throttle one that never yields.
            match tokio.block_on(unconstrained(self.drive(&mut driver))) {
                Pause::End => break,
                // One `block_on` cannot run within another.
                Pause::Machines => self.machines.step_woken(driver.tick_ns, || self.after_task()),
            }
        }

        let _inside = tokio.enter();
        self.settle_threads();
        self.programs().inspect(|programs| programs.tracer().shut_down());
        self.executor.clear();
        self.machines.end_all();
        spawners.set_outside(None);
        // It keeps the whole run alive.
        self.threads.get().map(|threads| threads.adopt.lock().take());
        Ok(())
    }

    /// Runs tasks and lets time pass, until a machine has work, the root task has ended, or the simulation is halted.
    async fn drive(&self, driver: &mut Driver<'_>) -> Pause {
        // Up to 1.54, tokio forgets a task that has yielded if `block_on` returns before its next round.
        let mut may_have_yielded = false;
        while !self.executor.is_halted() {
            while self.executor.turn(&mut driver.turn, || self.after_task()) {
                self.system.begin_turn();
                self.system.advance_to(self.now_ns() + TURN_NS);
                may_have_yielded = true;
            }
            if driver.end.try_recv().is_ok() {
                return Pause::End;
            }

            // Tasks that processes have given to tokio run now, at the same moment. So does a busy worker that has yielded
            // to tokio, which wakes it only when this task yields too.
            if self.executor.take_has_run_worker() || driver.metrics.num_alive_tasks() > 0 {
                tokio::task::yield_now().await;
                self.after_task();
                may_have_yielded = false;
            }

            // No tick begins while a process is ready, and that process may be polling for a task of a late machine.
            if self.executor.is_ready() {
                self.machines.end_lateness();
            }
            if !self.machines.are_woken() {
                if self.executor.is_ready() {
                    continue;
                }
                let Step::Wait(event_ns) = self.step(driver.tick_ns, driver.pulse) else { continue };
                // The timers that their code has set must be known before time passes.
                if !self.machines.wake_touched() {
                    let alarm_ns = self.ring_if_due(driver.tick_ns);
                    self.wait([event_ns, self.machines.next_ns(), alarm_ns].into_iter().flatten().min())
                        .await;
                    self.begin_tick(driver);
                }
            }

            if self.machines.are_woken() {
                if may_have_yielded {
                    tokio::task::yield_now().await;
                }
                return Pause::Machines;
            }
        }
        Pause::End
    }

    /// Calls the alarm if this is its tick. Returns its tick if that is still to come.
    fn ring_if_due(&self, tick_ns: u64) -> Option<u64> {
        let mut set = self.alarm.lock();
        let Some((_, alarm)) = set.take_if(|(at_ns, _)| *at_ns <= tick_ns) else {
            return set.as_ref().map(|(at_ns, _)| *at_ns);
        };
        drop(set);
        alarm();
        None
    }

    /// Lets time pass until this tick, or until an earlier timer of the harness or another thread has brought work.
    async fn wait(&self, until_ns: Option<u64>) {
        let has_work = || self.executor.is_ready() || self.executor.is_halted() || self.machines.are_woken();
        if linked::HAS_SOCKETS && blocking::hold_time(&self.system, has_work) {
            return self.after_task();
        }
        match until_ns {
            Some(ns) => {
                self.executor.sleep(sleep_until((self.started + Duration::from_nanos(ns)).into())).await;
            }
            None => self.executor.sleep(pending()).await,
        }
    }

    fn begin_tick(&self, driver: &mut Driver<'_>) {
        let tick_ns = self.system.tick_ns();
        if std::mem::replace(&mut driver.tick_ns, tick_ns) != tick_ns {
            driver.pulse.beat();
        }
        self.machines.wake_due(tick_ns);
    }

    /// Runs the blocking tasks and the threads that a task has woken, and sends what all have written to their sockets.
    fn after_task(&self) {
        blocking::run(&self.system);
        if self.system.blocking.take_has_run() {
            self.machines.touch_all();
        }
        self.run_threads();
        for output in self.system.take_output().into_iter().flatten() {
            match output {
                Output::Send(packet) => {
                    let arrivals = self.network.lock().carry(self.now_ns(), &packet);
                    if arrivals.is_empty() && self.network.lock().is_oversized_segment(&packet) {
                        self.system.with_sockets(|sockets| {
                            sockets.stack.remarks.add(Remark::SmallMtu, packet.from_host, packet.to);
                        });
                    }
                    for at_ns in arrivals {
                        self.queue.lock().add(at_ns, SimEvent::Packet(Box::new(packet.clone())));
                    }
                }
                Output::Arrived(packet) => {
                    self.network.lock().record(self.now_ns(), &packet, Ok(&[self.now_ns()]));
                }
                Output::Wake(socket) => {
                    self.queue.lock().add(self.now_ns() + WAKE_NS, SimEvent::Wake(socket));
                }
                Output::Timer(at_ns, socket) => drop(self.queue.lock().add(at_ns, SimEvent::Socket(socket))),
                Output::Overflow(address) => {
                    tracing::debug!(target: "sockets", %address, "a datagram is dropped, because its socket is full");
                }
            }
        }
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
        self.system.advance_to(at_ns);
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
            Some(SimEvent::Packet(packet)) => {
                let now_ns = self.now_ns();
                self.system.with_sockets(|sockets| {
                    let stack = &mut sockets.stack;
                    stack.handle_packet(&packet);
                    // Each read of a program costs a stop, so all packets of an instant arrive before it runs.
                    let mut queue = self.queue.lock();
                    while let Some(packet) =
                        queue.pop_packet(now_ns, |it| stack.hosts.is_isolated(it.to_host))
                    {
                        stack.handle_packet(&packet);
                    }
                });
                return self.after_task();
            }
            Some(SimEvent::Socket(id)) => {
                self.system.with_sockets(|sockets| sockets.stack.handle_timeout(id));
                return self.after_task();
            }
            Some(SimEvent::Wake(id)) => {
                self.system.with_sockets(|sockets| sockets.wake(id));
                return self.after_task();
            }
            Some(SimEvent::Threads) => {
                self.threads.get().inspect(|threads| threads.ring());
                return self.after_task();
            }
            Some(SimEvent::Timer(waker)) => Some(waker),
            None => None,
        };
        waker.into_iter().for_each(Waker::wake);
    }

    /// Acts on TCP streams, and schedules what follows from that.
    pub(super) fn with_streams(&self, act: impl FnOnce(&mut Network, &mut Timeline)) {
        let mut time = Timeline::at(self.now_ns());
        act(&mut self.network.lock(), &mut time);

        for (at_ns, event) in time.events {
            self.queue.lock().add(at_ns, SimEvent::Tcp(event));
        }
        time.woken.into_iter().for_each(Waker::wake);
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.system.now_ns()
    }
}

/// What the loop of a simulation keeps while machines run.
struct Driver<'a> {
    /// Tells that the root task has ended.
    end: oneshot::Receiver<()>,
    turn: Turn,
    metrics: RuntimeMetrics,
    /// The time of tokio, which passes only while the loop waits.
    tick_ns: u64,
    pulse: &'a Pulse,
}

/// Why [`Sim::drive`] has returned.
enum Pause {
    /// The root task has ended, or the simulation was halted.
    End,
    Machines,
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

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use regatta::Clock;

    use super::*;
    use crate::world::sim::SimClock;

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
