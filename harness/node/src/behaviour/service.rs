//! A service with sockets of its own: how it is started, where its peers are, and which states it reports.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;
use std::sync::Arc;

use futures_util::FutureExt;
use futures_util::future::Either;
use parking_lot::Mutex;
use regatta_os::linked::{SocketUse, threads};

use super::behaviours::Behaviours;
use super::inbox::Inbox;
use super::main_end::Main;
use super::main_thread::{on_own_runtime, on_own_thread};
use super::setup::Setup;
use crate::history::{SERVICE_FAILED, STATE_ENTERED, STATE_LEFT};

/// How many states a node may have at once. Every observation copies them.
const STATES_MAX: usize = 64;

/// A node as a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Host {
    /// The name of the node, such as `n2`. On Linux, the code of every node can look it up as a host name.
    pub name: String,
    /// The name in its `[[node]]` table, such as `n`.
    pub group: String,
    /// Its place in that table, from 1.
    pub number: u64,
    /// Its address, which it keeps when it restarts. On macOS, all nodes outside of `sim` have 127.0.0.1.
    ///
    /// After the fault `disconnect`, the node has a new address, but this is still the old one.
    pub ip: IpAddr,
}

/// What the function of [`Behaviours::add_main`] may return: `()`, an [`ExitCode`], or a `Result` of those.
pub trait MainOutput {
    /// Whether the service has succeeded.
    ///
    /// # Errors
    /// Why the service has failed.
    fn into_result(self) -> Result<(), String>;
}

impl MainOutput for () {
    fn into_result(self) -> Result<(), String> {
        Ok(())
    }
}

impl MainOutput for ExitCode {
    fn into_result(self) -> Result<(), String> {
        if self == Self::SUCCESS { Ok(()) } else { Err(format!("it has returned {self:?}")) }
    }
}

impl<T: MainOutput, E: Display> MainOutput for Result<T, E> {
    fn into_result(self) -> Result<(), String> {
        // With this flag, anyhow and eyre write the causes too.
        self.map_err(|error| format!("{error:#}"))?.into_result()
    }
}

/// The states that one start of a node reports.
#[derive(Debug, Default)]
pub(crate) struct States(pub(crate) Mutex<BTreeSet<String>>);

impl Host {
    /// A port at its address.
    #[must_use]
    pub const fn port(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, port)
    }
}

impl Behaviours {
    /// Adds the entry function of a tokio service as a behaviour. It runs again whenever its node starts.
    ///
    /// The service may spawn tasks and use `tokio::net`. Its tasks and sockets end with the node. If it returns an error, the
    /// run fails, unless a fault lets its disk fail at that time. To test its graceful shutdown, let it wait for [`Setup::stopping`].
    ///
    /// ```
    /// use regatta_harness::behaviour::Behaviours;
    /// use tokio::net::TcpListener;
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_service("web", async |setup| {
    ///     let listener = TcpListener::bind(setup.host().port(8080)).await?;
    ///     let routes = axum::Router::new().route("/", axum::routing::get("hello"));
    ///     axum::serve(listener, routes).await
    /// });
    /// ```
    ///
    /// On a simulated node with `threads = true`, it gets a runtime with two workers, as from `#[tokio::main]`.
    ///
    /// The service may call `std::panic::set_hook` at any time. The harness records each panic first, and then calls that hook. In
    /// `sim` and `inproc`, all nodes share the hook that was set last. A service that keeps the result of `take_hook` must pass each
    /// panic on to it, or the harness can miss a panic. `inproc` does not record the panics of threads that a service starts.
    ///
    /// In `sim`, such a service needs Linux with a dynamically linked glibc. Elsewhere, its simulated tests are ignored.
    pub fn add_service<F, E>(
        &mut self,
        name: impl Into<String>,
        run: impl Fn(Setup) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let run = Arc::new(run);
        // With this flag, anyhow and eyre write the causes too.
        let describe = |result: Result<(), E>| result.map_err(|error| format!("{error:#}"));
        self.add_entry_function(name.into(), move |setup| {
            if !threads::is_on_node() {
                return Either::Left(run(setup).map(describe));
            }
            let run = run.clone();
            Either::Right(on_own_runtime(move || run(setup).map(describe)))
        });
    }

    /// Like [`add_service`](Self::add_service), for a function that was the body of `main`, and may return no `Result`.
    ///
    /// ```
    /// use regatta_harness::behaviour::Behaviours;
    /// use tokio::net::TcpListener;
    ///
    /// async fn run() {
    ///     let listener = TcpListener::bind("0.0.0.0:3000").await.expect("the port is free");
    ///     axum::serve(listener, axum::Router::new()).await.expect("it serves");
    /// }
    ///
    /// Behaviours::default().add_main("web", |_setup| run());
    /// ```
    pub fn add_main<F>(&mut self, name: impl Into<String>, run: impl Fn(Setup) -> F + Send + Sync + 'static)
    where
        F: Future<Output: MainOutput> + Send + 'static,
    {
        let name = name.into();
        self.add_service(name.clone(), move |setup| {
            let main = Main::new(&name, &setup);
            run(setup).map(move |output| output.into_result().inspect(|()| main.has_returned()))
        });
    }

    /// Like [`add_main`](Self::add_main), for a plain function that blocks, starts threads or builds its own runtime. That may
    /// be a function with `#[tokio::main]` or `#[actix_web::main]`.
    ///
    /// ```
    /// use std::io::Write;
    /// use std::net::TcpListener;
    ///
    /// use regatta_harness::behaviour::Behaviours;
    ///
    /// fn run() -> std::io::Result<()> {
    ///     for stream in TcpListener::bind("0.0.0.0:3000")?.incoming() {
    ///         let mut stream = stream?;
    ///         std::thread::spawn(move || stream.write_all(b"hello"));
    ///     }
    ///     Ok(())
    /// }
    ///
    /// Behaviours::default().add_program("greeter", |_setup| run());
    /// ```
    ///
    /// The function gets a thread of its own, which only the end of its node stops. In `sim`, that node needs `threads = true`.
    /// The world `inproc` cannot end a thread, so it does not support such a service.
    ///
    /// A program ends when its `main` returns. So the run is invalid if the function returns and its threads go on serving.
    /// Join those threads. If the real `main` goes on where the function ends, end the function with `loop { thread::park() }`.
    pub fn add_program<R: MainOutput>(
        &mut self,
        name: impl Into<String>,
        run: impl Fn(Setup) -> R + Send + Sync + 'static,
    ) {
        let name = name.into();
        let run = Arc::new(run);
        let behaviour = name.clone();
        self.add_entry_function(name.clone(), move |setup| {
            let run = run.clone();
            let main = Main::new(&behaviour, &setup);
            on_own_thread(move || main.run(|| run(setup).into_result()))
        });
        self.programs.insert(name);
    }

    fn add_entry_function<F>(&mut self, name: String, run: impl Fn(Setup) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let behaviour = name.clone();
        self.add(&name, move |inbox: Inbox, setup: Setup| {
            let now_ns = setup.shared.recorder.now_ns();
            setup.shared.instruments.observed.lock().hosting.note_start(&behaviour, &setup.node, now_ns);
            setup.shared.instruments.note_socket(&setup.node, SocketUse::Listen);
            setup.shutdown.services.lock().insert(setup.label.clone());
            let service = run(setup.clone());
            async move {
                // A service that is being killed in `inproc` may still see its tasks cancelled.
                if let Err(error) = service.await
                    && setup.shared.registry.runs_here(&setup.node, inbox.context.pid())
                {
                    if setup.shared.folders.writes.is_failing(&setup.node) {
                        tracing::warn!(error, "the service has ended while its disk fails");
                    } else {
                        setup.record(SERVICE_FAILED, &error);
                    }
                }
            }
        });
        self.services.insert(name);
    }
}

impl Setup {
    /// The machine that the process runs on.
    ///
    /// # Panics
    /// If the harness that has started this node is of a release without addresses.
    #[must_use]
    pub fn host(&self) -> Host {
        let mut hosts = self.shared.hosts().iter();
        hosts
            .find(|host| host.name == self.node)
            .expect("the harness has told the addresses of all nodes")
            .clone()
    }

    /// The machines of a `[[node]]` table, or the one machine with this name. That includes nodes which do not run.
    #[must_use]
    pub fn hosts(&self, name: &str) -> Vec<Host> {
        self.shared.hosts().iter().filter(|host| host.group == name || host.name == name).cloned().collect()
    }

    /// How often the node was started before.
    #[must_use]
    pub const fn starts_before(&self) -> u64 {
        self.starts_before
    }

    /// Says whether the node is in a state, such as `leader`. A node starts without any, and can have up to 64 at once.
    ///
    /// Conditions read `'leader' in n.states`, and a fault can choose `{ in_state = "leader" }`. `regatta explore` aims some of
    /// its faults at the states that it has seen.
    pub fn report_state(&self, state: &str, holds: bool) {
        if !holds {
            let mut denied = self.shared.denied_states.lock();
            if denied.len() < STATES_MAX && !denied.contains(state) {
                denied.insert(state.to_owned());
            }
        }

        let mut states = self.states.0.lock();
        if holds == states.contains(state) {
            return;
        }
        if !holds {
            states.remove(state);
        } else if states.len() < STATES_MAX {
            states.insert(state.to_owned());
        } else {
            return tracing::warn!(state, "a state is ignored, because the node has {STATES_MAX} already");
        }
        drop(states);

        tracing::info!(target: "state", "{} {state:?}", if holds { "enters" } else { "leaves" });
        self.record(if holds { STATE_ENTERED } else { STATE_LEFT }, &state);
        self.shared.touch();
    }
}
