//! Runs the tasks of `spawn_blocking` one at a time, while the simulation waits.
//!
//! Tokio starts a thread for such a task, and here keeps no idle one. The thread waits at a gate until the code that has
//! spawned the task yields. So the task takes no virtual time, and races with nothing.
//!
//! A task that waits for a channel or a lock gives its turn back. When simulated code wakes it, it comes to the gate again, so a
//! lasting worker repeats too. A task that waits in another way, or computes for seconds, goes on beside the simulation.

use std::cell::RefCell;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use litemap::LiteMap;

// Not those of parking_lot: the gate is used from within its waits.
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use regatta_os::linked::start::{self, Following, Start};
use regatta_os::linked::{self, Entered, Escape};
use tokio::runtime::Builder;

use super::system::SimSystem;
use crate::history::{current_node, enter_for_good};

/// How long the simulation waits for a thread, in real time. One that takes longer may be polling for what async code does.
const PATIENCE: Duration = Duration::from_secs(3);
/// How often it looks for other work meanwhile.
const LOOK_EVERY: Duration = Duration::from_millis(1);
/// The first thread runs all tasks that are queued, so more are needed only beside tasks that wait.
const THREADS_MAX: usize = 32;
/// The name of a thread is this and its ticket.
const NAME: &str = "blocking ";

/// The node whose code has spawned a task, if that is known.
type Spawner = Option<Arc<str>>;
/// Numbers the threads, from 1. Those that are due pass the gate in this order.
type Ticket = u64;

#[derive(Default)]
pub(super) struct BlockingPool {
    gate: Mutex<Gate>,
    changed: Condvar,
    /// Whether any thread may be due. The simulation asks after each of its tasks.
    has_due: AtomicBool,
    /// Whether a thread has run since the simulation last asked. It may have set a timer.
    has_run: AtomicBool,
    /// Whether any thread lives.
    has_threads: AtomicBool,
    /// Whether the next new thread is one of these.
    is_starting: AtomicBool,
    /// Whether the service has started threads of its own, for which a task may wait.
    pub(super) has_foreign_threads: AtomicBool,
}

#[derive(Default)]
struct Gate {
    issued: Ticket,
    threads: LiteMap<Ticket, Thread>,
    is_open: bool,
}

struct Thread {
    spawner: Spawner,
    state: State,
    /// Whether it has slept, or waited in a way that the simulation cannot follow.
    has_waited: bool,
    /// Whether it has waited for so long that virtual time goes on without it.
    is_lasting: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// It is at the gate, or on its way there.
    Due,
    /// It runs, and the simulation waits.
    HasTurn,
    /// It waits on the futex at this address.
    Parked(usize),
    /// It goes on beside the simulation.
    Loose,
}

thread_local! {
    /// On a thread of the pool: its ticket, its simulated system, and the start of its node.
    static PASSED: RefCell<Option<(Ticket, Entered, Option<Following>)>> = const { RefCell::new(None) };
}

/// Lets the runtime's blocking threads use the gate of a system. Each calls `adopt` when it has passed.
pub(super) fn configure(
    tokio: &mut Builder,
    system: &Arc<SimSystem>,
    start: Option<Arc<Start>>,
    adopt: impl Fn() + Send + Sync + 'static,
) {
    let [named, started, stopped, parked] = [(); 4].map(|()| system.clone());
    tokio.thread_keep_alive(Duration::ZERO).max_blocking_threads(THREADS_MAX);

    // The only hook that tokio calls on the spawning thread.
    tokio.thread_name_fn(move || format!("{NAME}{}", linked::real(|| named.blocking.issue())));
    tokio.on_thread_start(move || {
        let ticket = thread::current().name().and_then(|name| name.strip_prefix(NAME)?.parse().ok());
        let ticket = ticket.expect("the thread has got its name above");
        started.blocking.pass(ticket).iter().for_each(enter_for_good);
        adopt();
        PASSED.set(Some((ticket, linked::enter(started.clone()), start.as_ref().map(start::follow))));
    });
    tokio.on_thread_stop(move || {
        if let Some(ticket) = PASSED.take().map(|(ticket, ..)| ticket) {
            stopped.blocking.remove(ticket);
        }
    });
    // For those that tasks of tokio have spawned.
    tokio.on_thread_park(move || run(&parked));
}

/// Runs the tasks that were spawned or woken since the last call.
#[inline]
pub(super) fn run(system: &SimSystem) {
    if system.blocking.has_due.load(Relaxed) {
        linked::real(|| system.blocking.run_due(|spawner| system.note(Escape::BlockingTask, spawner)));
    }
}

/// Keeps virtual time from passing while a task runs beside the simulation. Returns whether the simulation `has_work` instead.
#[inline]
pub(super) fn hold_time(system: &SimSystem, has_work: impl Fn() -> bool) -> bool {
    let pool = &system.blocking;
    pool.has_threads.load(Relaxed)
        && linked::real(|| pool.hold_time(|| has_work() || pool.has_due.load(Relaxed)))
}

/// The calling thread begins to wait. A blocking task may wait for the simulation, and the simulation for a blocking task.
pub(super) fn waits(system: &SimSystem) {
    match PASSED.try_with(|passed| passed.borrow().is_some()) {
        Ok(true) => {
            if let Some(ticket) = ticket_of_task() {
                system.note(Escape::BlockingTask, current_node());
                system.blocking.change(ticket, |thread| {
                    thread.state = State::Loose;
                    thread.has_waited = true;
                });
            }
        }
        Ok(false) => run(system),
        Err(_) => {}
    }
}

/// The calling thread calls `wait`, which waits without a timeout on the futex at this address.
pub(super) fn waits_on(system: &SimSystem, address: usize, wait: &mut dyn FnMut()) {
    let Some(ticket) = ticket_of_task() else {
        waits(system);
        return wait();
    };
    let pool = &system.blocking;
    pool.change(ticket, |thread| thread.state = State::Parked(address));
    wait();

    // Simulated code changes the futex first and wakes it then, so the wait may have ended just before that call.
    let grace = if pool.has_foreign_threads.load(Relaxed) { Duration::ZERO } else { PATIENCE };
    let is_parked = |gate: &mut Gate| !gate.is_open && gate.state(ticket) == Some(State::Parked(address));
    let waited = pool.changed.wait_timeout_while(pool.gate(), grace, is_parked);
    let is_woken_from_outside = is_parked(&mut waited.unwrap_or_else(PoisonError::into_inner).0);
    if is_woken_from_outside {
        waits(system);
    }
    pool.pass(ticket);
}

/// The calling thread has slept.
pub(super) fn has_slept(system: &SimSystem) {
    if let Some(ticket) = ticket_of_task() {
        system.blocking.change(ticket, |thread| thread.has_waited = true);
    }
}

/// Whether [`waits`] would run tasks.
#[cfg(target_os = "macos")]
pub(super) fn has_tasks_to_run(system: &SimSystem) -> bool {
    system.blocking.has_due.load(Relaxed) && PASSED.try_with(|passed| passed.borrow().is_none()) == Ok(true)
}

/// That of this thread, if it belongs to the pool and runs a task.
fn ticket_of_task() -> Option<Ticket> {
    let ticket = PASSED.try_with(|passed| passed.borrow().as_ref().map(|(ticket, ..)| *ticket)).ok()??;
    tokio::task::try_id().map(|_| ticket)
}

impl BlockingPool {
    /// Whether a thread that starts now is one of these.
    pub(super) fn is_starting_thread(&self) -> bool {
        self.is_starting.swap(false, Relaxed)
    }

    /// Lets all threads pass from now on, so that the runtimes can end.
    pub(super) fn open(&self) {
        linked::real(|| self.gate().is_open = true);
        self.changed.notify_all();
    }

    pub(super) fn take_has_run(&self) -> bool {
        self.has_run.load(Relaxed) && self.has_run.swap(false, Relaxed)
    }

    /// The node of a task that keeps virtual time from passing.
    pub(super) fn holder(&self) -> Spawner {
        let gate = self.gate();
        let mut threads = gate.threads.values().filter(|thread| !thread.is_lasting);
        threads.find(|thread| matches!(thread.state, State::HasTurn | State::Loose))?.spawner.clone()
    }

    /// Simulated code wakes the futex at this address. Returns whether threads of the pool wait on it.
    pub(super) fn wakes(&self, address: usize) -> bool {
        if !self.has_threads.load(Relaxed) {
            return false;
        }
        let mut is_any = false;
        for (_, thread) in
            self.gate().threads.iter_mut().filter(|(_, thread)| thread.state == State::Parked(address))
        {
            thread.state = State::Due;
            is_any = true;
        }
        if is_any {
            self.has_due.store(true, Relaxed);
            self.changed.notify_all();
        }
        is_any
    }

    fn gate(&self) -> MutexGuard<'_, Gate> {
        self.gate.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn issue(&self) -> Ticket {
        let mut gate = self.gate();
        gate.issued += 1;
        let ticket = gate.issued;
        let thread =
            Thread { spawner: current_node(), state: State::Due, has_waited: false, is_lasting: false };
        gate.threads.insert(ticket, thread);

        for flag in [&self.has_due, &self.has_threads, &self.is_starting] {
            flag.store(true, Relaxed);
        }
        ticket
    }

    fn pass(&self, ticket: Ticket) -> Spawner {
        let is_held = |gate: &mut Gate| !gate.is_open && gate.state(ticket) == Some(State::Due);
        let gate = self.changed.wait_while(self.gate(), is_held).unwrap_or_else(PoisonError::into_inner);
        gate.threads.get(&ticket)?.spawner.clone()
    }

    fn change(&self, ticket: Ticket, change: impl FnOnce(&mut Thread)) {
        self.gate().threads.get_mut(&ticket).map(change);
        self.changed.notify_all();
    }

    fn remove(&self, ticket: Ticket) {
        let mut gate = self.gate();
        gate.threads.remove(&ticket);
        self.has_threads.store(!gate.threads.is_empty(), Relaxed);
        self.changed.notify_all();
    }

    fn run_due(&self, escapes: impl Fn(Spawner)) {
        self.has_due.store(false, Relaxed);
        self.has_run.store(true, Relaxed);
        let mut gate = self.gate();
        while let Some((&ticket, thread)) = gate.threads.iter_mut().find(|(_, it)| it.state == State::Due) {
            thread.state = State::HasTurn;
            self.changed.notify_all();

            let has_turn = |gate: &mut Gate| gate.state(ticket) == Some(State::HasTurn);
            gate = self
                .changed
                .wait_timeout_while(gate, PATIENCE, has_turn)
                .unwrap_or_else(PoisonError::into_inner)
                .0;
            if let Some(thread) = gate.threads.get_mut(&ticket).filter(|it| it.state == State::HasTurn) {
                thread.state = State::Loose;
                escapes(thread.spawner.clone());
            }
        }
    }

    /// A thread that only computes holds the time for as long as it takes. One that waits may do so for good.
    fn hold_time(&self, has_work: impl Fn() -> bool) -> bool {
        let has_foreign_threads = self.has_foreign_threads.load(Relaxed);
        let holds = |thread: &Thread| match thread.state {
            State::Loose => !thread.is_lasting,
            State::Parked(_) => !thread.is_lasting && has_foreign_threads,
            State::Due | State::HasTurn => false,
        };

        let mut begun = None;
        let mut gate = self.gate();
        while gate.threads.values().any(holds) && !has_work() {
            if begun.get_or_insert_with(Instant::now).elapsed() > PATIENCE {
                for (_, thread) in &mut gate.threads {
                    thread.is_lasting |= thread.has_waited || matches!(thread.state, State::Parked(_));
                }
            }
            gate = self.changed.wait_timeout(gate, LOOK_EVERY).unwrap_or_else(PoisonError::into_inner).0;
        }
        drop(gate);

        // What a thread has done meanwhile must be looked at before time passes.
        self.has_run.fetch_or(begun.is_some(), Relaxed);
        begun.is_some() || has_work()
    }
}

impl Gate {
    fn state(&self, ticket: Ticket) -> Option<State> {
        self.threads.get(&ticket).map(|thread| thread.state)
    }
}
