//! Runs the tasks of `spawn_blocking` one at a time, while the simulation waits.
//!
//! Tokio starts a thread for such a task, and here keeps no idle one. The thread waits at a gate until the code that has
//! spawned the task yields. So the task takes no virtual time, and races with nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
// Not those of parking_lot: the gate is used from within its waits.
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use tokio::runtime::Builder;

use super::system::SimSystem;
use crate::history::{current_node, enter_for_good};
use crate::system::{self, Entered, Escape};

/// How long the simulation waits for a thread, in real time. One that takes longer may be polling for what async code does.
const PATIENCE: Duration = Duration::from_secs(3);
/// The first thread runs all tasks that are queued, so more are needed only beside tasks that wait.
const THREADS_MAX: usize = 32;
/// The name of a thread is this and its ticket.
const NAME: &str = "blocking ";

/// The node whose code has spawned a task, if that is known.
type Spawner = Option<Arc<str>>;

#[derive(Default)]
pub(super) struct BlockingPool {
    gate: Mutex<Gate>,
    changed: Condvar,
    /// Whether any thread has yet to be admitted. The simulation asks after each of its tasks.
    has_waiting: AtomicBool,
    /// Whether the next new thread is one of these.
    is_starting: AtomicBool,
}

/// Threads pass in the order of their tickets, which count from 1.
#[derive(Default)]
struct Gate {
    issued: u64,
    admitted: u64,
    /// Those of the threads that have not passed, by ticket.
    spawners: BTreeMap<u64, Spawner>,
    /// How the thread that was admitted last has given its turn back.
    end: Option<End>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Done,
    /// It waits for other code, and goes on beside the simulation.
    Waits,
}

thread_local! {
    /// On a thread of the pool: its ticket, and its simulated system.
    static PASSED: RefCell<Option<(u64, Entered)>> = const { RefCell::new(None) };
}

/// Lets the runtime's blocking threads use the gate of a system. Each calls `adopt` when it has passed.
pub(super) fn configure(
    tokio: &mut Builder,
    system: &Arc<SimSystem>,
    adopt: impl Fn() + Send + Sync + 'static,
) {
    let [named, started, stopped, parked] = [(); 4].map(|()| system.clone());
    tokio.thread_keep_alive(Duration::ZERO).max_blocking_threads(THREADS_MAX);

    // The only hook that tokio calls on the spawning thread.
    tokio.thread_name_fn(move || format!("{NAME}{}", system::real(|| named.blocking.issue())));
    tokio.on_thread_start(move || {
        let ticket = thread::current().name().and_then(|name| name.strip_prefix(NAME)?.parse().ok());
        let ticket = ticket.expect("the thread has got its name above");
        started.blocking.pass(ticket).iter().for_each(enter_for_good);
        adopt();
        PASSED.set(Some((ticket, system::enter(started.clone()))));
    });
    tokio.on_thread_stop(move || {
        if let Some(ticket) = PASSED.take().map(|(ticket, _)| ticket) {
            stopped.blocking.end(ticket, End::Done);
        }
    });
    // For those that tasks of tokio have spawned.
    tokio.on_thread_park(move || run(&parked));
}

/// Runs the tasks that were spawned since the last call.
#[inline]
pub(super) fn run(system: &SimSystem) {
    if system.blocking.has_waiting.load(Relaxed) {
        system::real(|| system.blocking.run_all(|spawner| system.note(Escape::BlockingTask, spawner)));
    }
}

/// The calling thread begins to wait. A blocking task may wait for the simulation, and the simulation for a blocking task.
pub(super) fn waits(system: &SimSystem) {
    match PASSED.try_with(|passed| passed.borrow().as_ref().map(|(ticket, _)| *ticket)) {
        Ok(Some(ticket)) if tokio::task::try_id().is_some() => system.blocking.end(ticket, End::Waits),
        Ok(None) => run(system),
        _ => {}
    }
}

/// Whether [`waits`] would run tasks.
#[cfg(target_os = "macos")]
pub(super) fn has_tasks_to_run(system: &SimSystem) -> bool {
    system.blocking.has_waiting.load(Relaxed)
        && PASSED.try_with(|passed| passed.borrow().is_none()) == Ok(true)
}

impl BlockingPool {
    /// Whether a thread that starts now is one of these.
    pub(super) fn is_starting_thread(&self) -> bool {
        self.is_starting.swap(false, Relaxed)
    }

    /// Lets all threads pass from now on, so that the runtime can end.
    pub(super) fn open(&self) {
        system::real(|| self.gate().admitted = u64::MAX);
        self.changed.notify_all();
    }

    fn gate(&self) -> MutexGuard<'_, Gate> {
        self.gate.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn issue(&self) -> u64 {
        let mut gate = self.gate();
        gate.issued += 1;
        let ticket = gate.issued;
        gate.spawners.insert(ticket, current_node());

        self.has_waiting.store(true, Relaxed);
        self.is_starting.store(true, Relaxed);
        ticket
    }

    fn pass(&self, ticket: u64) -> Spawner {
        let gate = self.changed.wait_while(self.gate(), |gate| gate.admitted < ticket);
        gate.unwrap_or_else(PoisonError::into_inner).spawners.remove(&ticket).flatten()
    }

    fn end(&self, ticket: u64, end: End) {
        let mut gate = self.gate();
        if gate.admitted == ticket {
            gate.end.get_or_insert(end);
            self.changed.notify_all();
        }
    }

    fn run_all(&self, escapes: impl Fn(Spawner)) {
        self.has_waiting.store(false, Relaxed);
        let mut gate = self.gate();
        while gate.admitted < gate.issued {
            gate.admitted += 1;
            gate.end = None;
            let spawner = gate.spawners.get(&gate.admitted).cloned().flatten();
            self.changed.notify_all();

            let waited = self.changed.wait_timeout_while(gate, PATIENCE, |gate| gate.end.is_none());
            gate = waited.unwrap_or_else(PoisonError::into_inner).0;
            if gate.end != Some(End::Done) {
                escapes(spawner);
            }
        }
    }
}
