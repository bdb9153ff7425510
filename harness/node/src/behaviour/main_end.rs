//! Notices a `main` that returns and leaves work behind. That would end a program, but a node goes on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use regatta_os::linked::family::{self, Family};

use super::setup::Setup;

/// One call of a function that stands for a program's `main`.
pub(super) struct Main {
    behaviour: String,
    setup: Setup,
    /// Whether it has bound a socket, as a server does.
    has_bound: AtomicBool,
    /// Whether it has returned unasked, and none of its threads has been seen serving since.
    is_watched: AtomicBool,
}

impl Main {
    pub(super) fn new(behaviour: &str, setup: &Setup) -> Self {
        Self {
            behaviour: behaviour.to_owned(),
            setup: setup.clone(),
            has_bound: false.into(),
            is_watched: false.into(),
        }
    }

    /// Calls a plain function, and follows the threads that it starts.
    pub(super) fn run<E>(self, function: impl FnOnce() -> Result<(), E>) -> Result<(), E> {
        let main = Arc::new(self);
        family::join(main.clone());
        function()?;

        // This thread has two references, and each other thread has one.
        if Arc::strong_count(&main) > 2 || !family::IS_INHERITED {
            main.has_returned();
        }
        Ok(())
    }

    /// The function has succeeded, and may have left threads or tasks.
    pub(super) fn has_returned(&self) {
        if !self.setup.shutdown.has_begun() {
            self.setup.shared.instruments.observed.lock().hosting.returned.insert(self.behaviour.clone());
            self.is_watched.store(true, Relaxed);
        }
    }
}

impl Family for Main {
    fn binds(&self) {
        if !self.has_bound.swap(true, Relaxed) {
            self.setup.shared.instruments.reclaim_panic_hook();
        }
    }

    fn watches_sends(&self) -> bool {
        self.is_watched.load(Relaxed) && self.has_bound.load(Relaxed)
    }

    fn sends(&self) {
        self.is_watched.store(false, Relaxed);
        self.setup.shared.instruments.observed.lock().hosting.outlived.insert(self.behaviour.clone());
    }
}
