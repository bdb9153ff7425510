//! Calls into the engine, and the work that follows them.

use std::cell::Cell;
use std::sync::atomic::Ordering;
use std::time::Instant;

use regatta_proto::engine::Engine;

use super::host::NodeHost;
use super::shared::Core;
use crate::cluster::state::work::Work;

impl Core {
    /// Calls `act` with the engine, does the resulting work, and wakes the loop to send what came of it.
    ///
    /// Do not call it from a generic or `async` function: each crate that uses one would compile the engine again.
    pub(crate) fn with_engine<T>(&self, act: impl FnOnce(Instant, &mut Engine, &mut NodeHost<'_>) -> T) -> T {
        let mut engine = self.engine.lock();
        let (result, work) = self.drive(self.runtime.clock().now(), &mut engine, act);
        drop(engine);
        self.perform(work);
        self.wake();
        result
    }

    /// Reads the engine.
    pub(crate) fn read_engine<T>(&self, read: impl FnOnce(&Engine) -> T) -> T {
        read(&self.engine.lock())
    }

    /// Calls `act` with the locked engine. Returns the work to do once it is unlocked.
    pub(super) fn drive<T>(
        &self,
        now: Instant,
        engine: &mut Engine,
        act: impl FnOnce(Instant, &mut Engine, &mut NodeHost<'_>) -> T,
    ) -> (T, Vec<Work>) {
        let in_engine = InEngine::enter();
        let mut host = NodeHost::new(self, now);
        let result = act(now, engine, &mut host);
        engine.process(now, &mut host);
        // The end of a connection returns the frames that were queued for it, and the engine fails them. That
        // ends no other connection.
        for (connection, mut outgoing) in host.take_abandoned() {
            engine.flush(now, connection, &mut outgoing, &mut host);
        }
        self.is_sparse.store(engine.is_sparse(), Ordering::Relaxed);
        drop(in_engine);
        (result, host.into_work())
    }

    /// Does work that may run user code. The engine must not be locked by this thread.
    pub(super) fn perform(&self, work: Vec<Work>) {
        for item in work {
            (self.worker)(self, item);
        }
    }
}

thread_local! {
    static IN_ENGINE: Cell<bool> = const { Cell::new(false) };
}

/// Marks this thread as inside an engine until it is dropped. Whatever needs an engine's lock must then do
/// without.
struct InEngine {
    before: bool,
}

impl InEngine {
    fn enter() -> Self {
        Self { before: IN_ENGINE.replace(true) }
    }
}

impl Drop for InEngine {
    fn drop(&mut self) {
        IN_ENGINE.set(self.before);
    }
}

/// Whether this thread is inside an engine, of any node.
pub(super) fn is_in_engine() -> bool {
    IN_ENGINE.get()
}
