//! The behaviours and checkers that a run knows, by name.

use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
use std::sync::Arc;

use litemap::LiteMap;
use regatta::server::ServerOptions;
use regatta::{ClusterNode, Context, Pid, Runtime, Server};
use regatta_scenario::Vocabulary;
use regatta_scenario::model::JEPSEN;

use super::audits::Audit;
use super::finder::{FINDER, finder};
use super::inbox::Inbox;
use super::message::{Kind, Message};
use super::requests::Connect;
use super::roster::GiveRoster;
use super::setup::{HARNESS_LABEL, Setup, SpawnArgs};
use super::{basic, caller, client, mixer, names, register, server, supervisor, watcher};
use crate::history::{self, Checker, FinishedRun, History, Linearizability, Rules, Violation};

type Start = Arc<dyn Fn(&Runtime, Setup) -> Pid + Send + Sync>;
/// Writes the scenario file of a seed.
pub type Generator = Arc<dyn Fn(u64) -> String + Send + Sync>;

/// The behaviours that processes can have, and the checkers that expectations can name.
///
/// A behaviour reaches its label, arguments and node through its [`Setup`], and its runtime through the context:
///
/// ```
/// use regatta::supervisor::{Strategy, Supervisor, SupervisorSpec};
/// use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
///
/// async fn greeter(mut inbox: Inbox, setup: Setup) {
///     let Some(node) = setup.cluster_node() else { return };
///     inbox.context.runtime().join_group("greeters", inbox.context.pid()).expect("a valid name");
///     tracing::info!(label = setup.label, node = node.name(), "at your service");
///     while inbox.next().await.is_some() {}
/// }
///
/// let mut behaviours = Behaviours::default();
/// behaviours.add("greeter", greeter);
/// // A server. A supervisor is one too.
/// behaviours.add_server::<Supervisor>("service", |_setup| SupervisorSpec::new(Strategy::OneForOne));
/// ```
#[derive(Clone)]
pub struct Behaviours {
    pub(crate) all: LiteMap<String, Start>,
    /// Those of the behaviours that have sockets of their own.
    #[doc(hidden)]
    pub services: BTreeSet<String>,
    /// Those among the services that are plain functions.
    #[doc(hidden)]
    pub programs: BTreeSet<String>,
    /// The functions that make the requests of loads.
    pub(crate) requests: LiteMap<String, Connect>,
    checkers: LiteMap<String, Checker>,
    /// Those of the checkers that can also find a history inconclusive, draw it and export it.
    #[doc(hidden)]
    pub linearizability: LiteMap<String, Arc<dyn Linearizability>>,
    #[doc(hidden)]
    pub rules: LiteMap<String, Rules>,
    /// Those of the checkers that ask the service itself.
    #[doc(hidden)]
    pub audits: LiteMap<String, Audit>,
    #[doc(hidden)]
    pub generators: LiteMap<String, Generator>,
    pub(crate) roster: Option<GiveRoster>,
    /// The names of those that are not built in.
    added: Vocabulary,
    /// Whether this program has the same ones when it is started again, and then simulates a run with them.
    #[doc(hidden)]
    pub is_of_suite: bool,
    /// The same, also if they repeat in any process. Then only a run with programs gets a new start.
    #[doc(hidden)]
    pub is_of_command: bool,
}

impl Default for Behaviours {
    /// The built-in behaviours and checkers.
    fn default() -> Self {
        let mut all = Self {
            all: LiteMap::new(),
            services: BTreeSet::new(),
            programs: BTreeSet::new(),
            requests: LiteMap::new(),
            checkers: history::built_in(),
            linearizability: LiteMap::new(),
            rules: history::built_in_rules(),
            audits: LiteMap::new(),
            generators: LiteMap::new(),
            roster: None,
            added: Vocabulary::default(),
            is_of_suite: false,
            is_of_command: false,
        };
        all.add("echo", basic::echo);
        all.add("counter", |inbox, _| basic::counter(inbox));
        all.add("sink", |inbox, _| basic::sink(inbox));
        all.add("relay", basic::relay);
        all.add("ticker", basic::ticker);
        all.add("linker", basic::linker);
        all.add("watcher", watcher::watcher);
        all.add("mixer", mixer::mixer);
        all.add_server::<server::NumberServer>("server", |setup| setup.shared.tallies.of(&setup.label));
        all.add("asker", server::asker);
        all.add("register", register::register);
        all.add("replica", |inbox, _| register::replica(inbox));
        all.add("client", client::client);
        all.add("caller", caller::caller);
        all.add("holder", names::holder);
        all.add("churn", names::churn);
        all.add("unique", names::unique);
        all.add("supervisor", supervisor::supervisor);
        all.add(FINDER, finder);
        all.add_linearizability(history::LINEARIZABLE, history::register_checker());
        all.add_linearizability(JEPSEN, Arc::new(history::PrintedOperations));
        all.added = Vocabulary::default();
        all
    }
}

impl Behaviours {
    /// Adds a behaviour, or replaces the one with this name.
    pub fn add<F>(
        &mut self,
        name: impl Into<String>,
        body: impl Fn(Inbox, Setup) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        self.insert(name.into(), move |runtime, setup| {
            runtime
                .spawn_with(setup.spawn_options(), |context: Context| {
                    body(Inbox::new(context, &setup), setup)
                })
                .pid()
        });
    }

    /// Adds a server as a behaviour, or replaces the behaviour with this name. `args` makes the argument of its `init`.
    ///
    /// The process is the server itself, so that other processes can call it by the names that the scenario gives it. It
    /// does not answer the steps `call` and `send`, nor loads. For those, use [`add_server_proxy`](Self::add_server_proxy).
    pub fn add_server<S: Server>(
        &mut self,
        name: impl Into<String>,
        args: impl Fn(&Setup) -> S::Args + Send + Sync + 'static,
    ) {
        self.insert(name.into(), move |runtime, setup| {
            let options = ServerOptions {
                label: Some(setup.label.clone()),
                mailbox: setup.spawn_options().mailbox,
                ..ServerOptions::default()
            };
            let pid = runtime.spawn_server::<S>(options, args(&setup)).pid();
            setup.shared.enter(&setup.label, pid);
            pid
        });
    }

    /// Adds a server that steps and loads can call, or replaces the behaviour with this name.
    ///
    /// The process is a proxy, which starts the server and is linked to it. For each message, it calls the server
    /// with what `call` makes of it. A request gets the server's reply as JSON, and none if the call fails.
    ///
    /// The proxy makes one call at a time. For a load with concurrent calls, use [`add_request`](Self::add_request).
    pub fn add_server_proxy<S: Server>(
        &mut self,
        name: impl Into<String>,
        args: impl Fn(&Setup) -> S::Args + Send + Sync + 'static,
        call: impl Fn(&Message) -> S::Call + Clone + Send + Sync + 'static,
    ) {
        self.add(name, move |inbox, setup| proxy::<S>(inbox, args(&setup), call.clone()));
    }

    fn insert(&mut self, name: String, start: impl Fn(&Runtime, Setup) -> Pid + Send + Sync + 'static) {
        self.added.behaviours.insert(name.clone());
        self.services.remove(&name);
        self.programs.remove(&name);
        self.all.insert(name, Arc::new(start));
    }

    /// Adds a checker for `history = "name"` in expectations, or replaces the one with this name. Its error
    /// says what is wrong, in a few lines.
    pub fn add_checker(
        &mut self,
        name: impl Into<String>,
        check: impl Fn(&History) -> Result<(), String> + Send + Sync + 'static,
    ) {
        let name = name.into();
        self.added.checkers.insert(name.clone());
        self.audits.remove(&name);
        self.rules.remove(&name);
        self.linearizability.remove(&name);
        self.checkers.insert(name, Arc::new(check));
    }

    pub(super) fn add_linearizability(&mut self, name: &str, checker: Arc<dyn Linearizability>) {
        let plain = checker.clone().plain();
        self.add_checker(name, move |history| plain(history));
        self.linearizability.insert(name.to_owned(), checker);
    }

    /// Like [`add_checker`](Self::add_checker), for a checker of several rules, or one that has to know the faults.
    ///
    /// Each rule that is broken is a finding of its own, so that `explore` and `shrink` tell them apart.
    pub fn add_rules(
        &mut self,
        name: impl Into<String>,
        check: impl Fn(&FinishedRun<'_>) -> Vec<Violation> + Send + Sync + 'static,
    ) {
        let name = name.into();
        self.added.checkers.insert(name.clone());
        self.audits.remove(&name);
        self.checkers.remove(&name);
        self.linearizability.remove(&name);
        self.rules.insert(name, Arc::new(check));
    }

    /// Adds a source of scenarios for `explore`, or replaces the one with this name. `write` returns the text of a
    /// scenario file for the world `sim`, and the same one for the same seed.
    pub fn add_generator(
        &mut self,
        name: impl Into<String>,
        write: impl Fn(u64) -> String + Send + Sync + 'static,
    ) {
        self.generators.insert(name.into(), Arc::new(write));
    }

    /// The names that were added to the built-in ones: scenario files may use them.
    #[must_use]
    pub fn vocabulary(&self) -> Vocabulary {
        let mut vocabulary = self.added.clone();
        self.requests.keys().for_each(|name| vocabulary.add_request(name));
        vocabulary
    }

    /// The checker with this name.
    #[doc(hidden)]
    pub fn checker(&self, name: &str) -> Option<&Checker> {
        self.checkers.get(name)
    }

    /// Starts a process; `None` if there is no such behaviour.
    #[doc(hidden)]
    pub fn start(&self, behaviour: &str, runtime: &Runtime, setup: Setup) -> Option<Pid> {
        Some(self.all.get(behaviour)?(runtime, setup))
    }

    pub(crate) fn has(&self, behaviour: &str) -> bool {
        self.all.contains_key(behaviour)
    }

    /// Makes every behaviour a factory of a node. `setup` is what its processes start with, but for label and
    /// arguments.
    pub(crate) fn register_factories(&self, node: &ClusterNode, setup: &Setup) {
        for (name, start) in &self.all {
            let (start, setup) = (start.clone(), setup.clone());
            node.register_spawnable(name, move |runtime, bytes| {
                let SpawnArgs { label, args } = serde_json::from_slice(&bytes).unwrap_or_default();
                start(runtime, Setup { label, args, ..setup.clone() })
            });
        }
    }
}

impl fmt::Debug for Behaviours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.all.keys()).finish()
    }
}

async fn proxy<S: Server>(mut inbox: Inbox, args: S::Args, call: impl Fn(&Message) -> S::Call) {
    // The report lists a server that fails to start.
    let Ok(server) = inbox.context.start_link::<S>(args).await else { return };
    while let Some(message) = inbox.next().await {
        let request = call(&message);
        let body = inbox.context.call(&server, request).await.map(|reply| serde_json::to_vec(&reply));
        match body {
            Ok(body) if message.kind == Kind::Request => {
                let reply = message.reply(inbox.context.pid(), Some(&body.unwrap_or_default()));
                inbox.send(message.from, reply).await;
            }
            Ok(_) => {}
            Err(error) => tracing::warn!(%error, "a call of the proxy failed"),
        }
    }
}

/// Starts the process that acts for the harness on a node. Its label in the run is the node's name.
pub(crate) fn start_control(runtime: &Runtime, setup: &Setup) -> Pid {
    let handle = runtime.spawn(|context| {
        let inbox = Inbox::new(context, setup);
        inbox.context.set_label(format!("{HARNESS_LABEL}control"));
        inbox.context.trap_exit(true);
        basic::sink(inbox)
    });
    handle.pid()
}
