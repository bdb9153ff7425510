//! Tells the processes of a node to shut down, and knows which of them a step has to wait for.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use regatta::Runtime;
use regatta_os::platform::signals;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::setup::Setup;

/// The shutdown of one start of a node. Each set has labels of the scenario's processes.
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    has_begun: watch::Sender<bool>,
    /// The processes that have called [`Setup::stopping`].
    listeners: Mutex<BTreeSet<String>>,
    /// The processes that run the entry function of a service.
    pub(super) services: Mutex<BTreeSet<String>>,
}

/// What may still have work to do before a node ends.
#[derive(Debug, Serialize, Deserialize)]
pub struct ShutdownState {
    /// The running processes that have called [`Setup::stopping`].
    pub listeners: Vec<String>,
    /// The processes that have called it, and have ended.
    pub ended_listeners: Vec<String>,
    /// The running services that have not called it.
    pub other_services: Vec<String>,
    /// The signal that the user's code handles. Handlers belong to the OS process, so this may be the code of any of its nodes.
    pub handled: Option<StopSignal>,
    /// Whether the suite's `main` handles that signal. A service may then handle it too, or not.
    pub is_handled_by_main: bool,
}

/// A signal that asks a program to shut down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopSignal {
    /// `SIGTERM`.
    Terminate,
    /// SIGINT, which is Ctrl-C.
    Interrupt,
}

impl Shutdown {
    /// Completes each future of [`Setup::stopping`].
    pub(crate) fn begin(&self) {
        self.has_begun.send_replace(true);
    }

    pub(super) fn has_begun(&self) -> bool {
        *self.has_begun.borrow()
    }
}

impl Setup {
    /// Returns a future that completes when a step `stop` or `upgrade` shuts this node down. It takes the place of SIGTERM, and
    /// works in every world.
    ///
    /// From this call on, such a step waits until the process has ended. For a service, that is when its entry function returns.
    /// The step fails if that takes longer than its `within`. The future does not complete in a crash, nor at the end of the run.
    ///
    /// ```
    /// use regatta_harness::behaviour::Behaviours;
    /// use tokio::net::TcpListener;
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_service("web", async |setup| {
    ///     let listener = TcpListener::bind(setup.host().port(8080)).await?;
    ///     let routes = axum::Router::new().route("/", axum::routing::get("hello"));
    ///     axum::serve(listener, routes).with_graceful_shutdown(setup.stopping()).await
    /// });
    /// ```
    ///
    /// The future is cancel safe. If the shutdown has already begun, it completes at once.
    pub fn stopping(&self) -> impl Future<Output = ()> + Send + use<> {
        let shutdown = self.shutdown.clone();
        shutdown.listeners.lock().insert(self.label.clone());
        async move {
            let mut has_begun = shutdown.has_begun.subscribe();
            has_begun.wait_for(|has_begun| *has_begun).await.expect("this future keeps the sender alive");
        }
    }

    /// The state of this node, whose processes run in `runtime`.
    pub(crate) fn shutdown_state(&self, runtime: &Runtime) -> ShutdownState {
        let is_running =
            |label: &String| self.shared.registry.pid(label).is_some_and(|pid| runtime.is_alive(pid));
        let listeners = self.shutdown.listeners.lock().clone();
        let services = self.shutdown.services.lock().clone();
        let other_services =
            services.difference(&listeners).filter(|label| is_running(label)).cloned().collect();
        let (listeners, ended_listeners) = listeners.into_iter().partition(is_running);

        let handled = if signals::has_foreign_handler(libc::SIGTERM) {
            Some(StopSignal::Terminate)
        } else {
            signals::has_foreign_handler(libc::SIGINT).then_some(StopSignal::Interrupt)
        };
        let is_handled_by_main = signals::was_main_first();
        ShutdownState { listeners, ended_listeners, other_services, handled, is_handled_by_main }
    }
}
