//! Models for a model checker, which runs the real code in many thread interleavings:
//!
//! ```console
//! $ cargo nextest run -p regatta --features model --lib -E 'test(/models::/)'
//! ```
//!
//! A model has a few threads and processes, each with a few steps. Each run uses a random interleaving, whose
//! seed a failure prints. A lost wake-up shows as a deadlock, because there is no clock and no watchdog.
//! Limits: atomics are taken as sequentially consistent, and crossbeam's queues as atomic.

mod alarms;
mod calls;
mod exits;
mod mailbox;
mod names;
mod schedulers;

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use regatta_proto::id::{Incarnation, Pid};
use regatta_proto::reason::ExitReason;
use shuttle::future::{JoinHandle, block_on};
use shuttle::thread;

use super::context::Context;
use super::executor::Spawner;
use super::process::ProcessHandle;
use super::received::Received;
use super::runtime::Runtime;
use crate::clock::{Clock, SystemClock};

/// Runs `model` in many interleavings.
fn check(model: impl Fn(&Runtime) + Send + Sync + 'static) {
    shuttle::check_random(move || run_on_runtime(Arc::new(SystemClock), &model), RUNS);
}

/// Runs `model` once on a new runtime, and waits until the runtime's tasks have ended too.
fn run_on_runtime(clock: Arc<dyn Clock>, model: impl FnOnce(&Runtime)) {
    let threads = Arc::new(Threads::default());
    let rt =
        Runtime::builder().spawner(threads.clone()).clock(clock).incarnation(Incarnation::at(1, 1)).build();
    model(&rt);
    assert_eq!(rt.process_count(), 0, "a model ends what it has started");

    // The checker stops a leftover task wherever it is, also inside a lock that the destructor of another task needs.
    drop(rt);
    while let Some(task) = threads.take_task() {
        block_on(task).expect("no task of the runtime is aborted");
    }
}

/// Runs two schedulers, each on its own thread.
#[derive(Default)]
struct Threads {
    /// Not the checker's mutex, which would add interleavings that the runtime does not have.
    tasks: std::sync::Mutex<Vec<JoinHandle<()>>>,
}

impl Threads {
    fn take_task(&self) -> Option<JoinHandle<()>> {
        self.tasks.lock().expect("no thread panics while it has the lock").pop()
    }
}

impl Spawner for Threads {
    fn spawn(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let task = shuttle::future::spawn(task);
        self.tasks.lock().expect("no thread panics while it has the lock").push(task);
    }

    fn workers(&self) -> usize {
        2
    }
}

/// Calls `act` on another thread.
fn aside<T: Send + 'static>(
    rt: &Runtime,
    act: impl FnOnce(&Runtime) -> T + Send + 'static,
) -> thread::JoinHandle<T> {
    let rt = rt.clone();
    thread::spawn(move || act(&rt))
}

/// Joins all threads.
fn all<T, const N: usize>(threads: [thread::JoinHandle<T>; N]) -> [T; N] {
    threads.map(|thread| thread.join().expect("it does not panic"))
}

fn end_of(process: &ProcessHandle) -> ExitReason {
    block_on(process.join())
}

fn end(process: &ProcessHandle) {
    process.kill();
    end_of(process);
}

/// A process that waits for a message.
fn parked(rt: &Runtime) -> ProcessHandle {
    rt.spawn(|mut ctx| async move { drop(ctx.recv().await) })
}

/// A process that records what it receives.
struct Witness {
    process: ProcessHandle,
    seen: Arc<std::sync::Mutex<Vec<Received>>>,
}

impl Witness {
    fn start(rt: &Runtime) -> Self {
        let seen = Arc::new(std::sync::Mutex::new(Vec::new()));
        let notes = Arc::clone(&seen);
        let body = |mut ctx: Context| {
            ctx.trap_exit(true);
            async move {
                loop {
                    let received = ctx.recv().await;
                    if received == Received::Message(STOP.into()) {
                        return;
                    }
                    notes.lock().expect("no thread panics while it has the lock").push(received);
                }
            }
        };
        Self { process: rt.spawn(body), seen }
    }

    fn pid(&self) -> Pid {
        self.process.pid()
    }

    /// Ends it, and returns what it has received.
    fn stop(self, rt: &Runtime) -> Vec<Received> {
        rt.try_send(self.pid(), STOP).expect("it lives");
        assert_eq!(end_of(&self.process), ExitReason::Normal);
        std::mem::take(&mut *self.seen.lock().expect("no thread panics while it has the lock"))
    }
}

const STOP: &str = "stop";
/// Interleavings of each model.
const RUNS: usize = 2_000;
