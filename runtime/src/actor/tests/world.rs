//! Processes and seeds for tests.

use std::fmt::Display;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context as Poller, Poll};
use std::thread;
use std::time::Duration;

use fastrand::Rng;
use tokio::sync::mpsc;

use crate::actor::{ProcessHandle, Received, Runtime};
use regatta_proto::id::Pid;

/// A process that traps exits and forwards what it receives.
pub(crate) struct Probe {
    pub(crate) process: ProcessHandle,
    rt: Runtime,
    inbox: mpsc::UnboundedReceiver<Received>,
}

impl Probe {
    pub(crate) fn start(rt: &Runtime) -> Self {
        let (seen, inbox) = mpsc::unbounded_channel();
        let process = rt.spawn(|mut ctx| {
            ctx.trap_exit(true);
            async move { while seen.send(ctx.recv().await).is_ok() {} }
        });
        Self { process, rt: rt.clone(), inbox }
    }

    pub(crate) fn pid(&self) -> Pid {
        self.process.pid()
    }

    /// Returns what is in its mailbox now.
    pub(crate) async fn all(&mut self) -> Vec<Received> {
        self.rt.try_send(self.pid(), MARK).expect("the probe lives");
        let mut all = Vec::new();
        loop {
            match self.inbox.recv().await.expect("the probe lives") {
                Received::Message(message) if message == MARK => return all,
                received => all.push(received),
            }
        }
    }
}

/// Spawns a process that waits for ever.
pub(crate) fn parked(rt: &Runtime) -> ProcessHandle {
    rt.spawn(|_| std::future::pending::<()>())
}

/// The pid of a process that has ended.
pub(crate) async fn dead(rt: &Runtime) -> Pid {
    let process = rt.spawn(|_| async {});
    process.join().await;
    process.pid()
}

/// Runs a test in paused time with each seed, on a thread that is named after the seed, so that a panic prints it.
///
/// Every second seed makes the runtime's pages and batches tiny.
pub(crate) fn seeded(test: impl AsyncFn(&mut Rng) + Sync) {
    for seed in 0..SEEDS {
        let run = || {
            if seed % 2 == 1 {
                regatta_proto::constants::seed_thread(seed);
            }
            let tokio =
                tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
            tokio.expect("a tokio runtime").block_on(test(&mut Rng::with_seed(seed)));
        };
        thread::scope(|scope| {
            let thread = thread::Builder::new().name(format!("seed {seed}")).spawn_scoped(scope, run);
            assert!(thread.expect("a thread").join().is_ok(), "the test fails with the seed {seed}");
        });
    }
}

pub(crate) fn pick<T: Clone>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.usize(..all.len())].clone()
}

/// In paused time, waits until all processes that are ready have run.
pub(crate) async fn settle() {
    tokio::time::sleep(ms(2)).await;
}

pub(crate) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// Asserts an error whose text has `cause` in it.
#[track_caller]
pub(crate) fn assert_fails<T>(result: Result<T, impl Display>, cause: &str) {
    let result = result.map(drop).map_err(|error| error.to_string());
    assert!(
        result.as_ref().is_err_and(|text| text.contains(cause)),
        "{result:?} is no error about {cause:?}"
    );
}

/// A message, or a body that waits for ever. Its destructor panics.
pub(crate) struct Bomb;

impl AsRef<[u8]> for Bomb {
    fn as_ref(&self) -> &[u8] {
        b"bomb"
    }
}

impl Future for Bomb {
    type Output = ();

    fn poll(self: Pin<&mut Self>, _: &mut Poller<'_>) -> Poll<()> {
        Poll::Pending
    }
}

impl Drop for Bomb {
    fn drop(&mut self) {
        panic!("in the destructor");
    }
}

const MARK: &str = "up to here";

const SEEDS: u64 = 16;
