//! What a process of a scenario is started with.

use std::fmt::{Debug, Display};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::{ClusterNode, ParseIdError, Pid, Server, ServerRef};
use regatta_scenario::model::{Mailbox, Overflow, Template};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::oneshot;

use super::machine::Machine;
use super::service::States;
use super::shared::SharedState;
use super::shutdown::Shutdown;
use crate::history::{BEGUN, DONE, EventKind};

/// How the labels of the harness's own processes begin. Views leave those processes out.
pub const HARNESS_LABEL: &str = "regatta/";

/// What a behaviour is started with.
#[derive(Debug, Clone)]
pub struct Setup {
    /// The process's label in the scenario.
    pub label: String,
    /// Its arguments; `null` if it has none.
    pub args: Value,
    /// The limit of its mailbox; the runtime's if absent.
    pub(crate) mailbox: Option<Mailbox>,
    /// The node that it runs on.
    pub node: String,
    /// The run's seed.
    pub seed: u64,
    /// How often its node was started before.
    pub(crate) starts_before: u64,
    /// Those of its node, if they are simulated.
    pub(crate) workers: Option<Arc<dyn Workers>>,
    /// What runs the commands of its node, if that is simulated or has an image.
    pub(crate) own_machine: Option<Arc<dyn Machine>>,
    /// The variables of the program that names its node's image. All commands of that node have them, as with `docker exec`.
    pub(crate) image_env: Arc<[(String, Template)]>,
    /// Those that this start of its node reports.
    pub(crate) states: Arc<States>,
    /// That of this start of its node.
    pub(crate) shutdown: Arc<Shutdown>,
    /// The state that the run shares.
    pub(crate) shared: Arc<SharedState>,
}

/// The workers of a simulated node.
pub(crate) trait Workers: Debug + Send + Sync {
    /// Blocks them for the calling process, unless they are blocked. The channel closes when that ends.
    fn block(self: Arc<Self>, node: ClusterNode, time: Duration) -> Option<oneshot::Receiver<()>>;

    /// Whether no process of the node can run now.
    fn are_blocked(&self) -> bool;
}

/// What a factory gets from the node that spawns.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct SpawnArgs {
    pub(crate) label: String,
    pub(crate) args: Value,
}

impl Setup {
    /// That of a node's first start, without arguments and with the node's name as its label.
    pub(crate) fn of_node(node: &str, seed: u64, shared: Arc<SharedState>) -> Self {
        Self {
            label: node.to_owned(),
            args: Value::Null,
            mailbox: None,
            node: node.to_owned(),
            seed,
            starts_before: 0,
            workers: None,
            own_machine: None,
            image_env: Arc::default(),
            states: Arc::default(),
            shutdown: Arc::default(),
            shared,
        }
    }

    /// Adds an event to the history of the run. A checker reads the events of one kind with
    /// [`History::recorded`](crate::history::History::recorded).
    ///
    /// ```
    /// use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add("till", async |mut inbox: Inbox, setup: Setup| {
    ///     while let Some(order) = inbox.next().await {
    ///         setup.record("sold", &order.number);
    ///     }
    /// });
    /// behaviours.add_checker("ten-at-most", |history| match history.recorded::<u64>("sold")?.len() {
    ///     0..=10 => Ok(()),
    ///     sold => Err(format!("{sold} tickets were sold")),
    /// });
    /// ```
    ///
    /// # Panics
    /// If the value cannot be written as JSON, like a map whose keys are lists.
    pub fn record(&self, kind: &str, value: &impl Serialize) {
        let value = serde_json::to_value(value).expect("a recorded event can be written as JSON");
        let node = self.node.clone();
        let label = self.label.clone();
        self.shared.recorder.mix_value(&(&label, &value));
        self.shared.recorder.record(EventKind::Recorded { node, label, kind: kind.to_owned(), value });
    }

    /// Records that a piece of work has begun, such as `transfer 17`. The checker `finished` demands that some node
    /// [finishes](Self::finished) it, at the latest 30 s after the clients have stopped.
    pub fn begun(&self, work: impl Display) {
        self.record(BEGUN, &work.to_string());
    }

    /// Records that a piece of work is done or undone. Either may be recorded more than once.
    pub fn finished(&self, work: impl Display) {
        self.record(DONE, &work.to_string());
    }

    /// The run's one value of this type, which starts as its default and outlives restarts of nodes. It stands in for
    /// something outside of the cluster, such as a database.
    ///
    /// Only `sim` and `inproc` share the value. In the other worlds, each start of a node gets a new value.
    #[must_use]
    pub fn shared<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.shared.common.of()
    }

    /// Holds the caller's worker for a time, as a computation or a blocking call would.
    ///
    /// In `sim`, a node has one worker: for that virtual time its network goes on, and none of its processes runs.
    /// In the other worlds, the thread sleeps.
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta_harness::behaviour::{Inbox, Setup};
    ///
    /// /// Stands in for a library that has no async interface.
    /// async fn printer(mut inbox: Inbox, setup: Setup) {
    ///     while inbox.next().await.is_some() {
    ///         setup.block(Duration::from_secs(15)).await;
    ///     }
    /// }
    /// ```
    pub async fn block(&self, time: Duration) {
        let Some(workers) = &self.workers else { return std::thread::sleep(time) };
        while let Some(node) = self.cluster_node() {
            match workers.clone().block(node, time) {
                Some(ended) => return drop(ended.await),
                // Another process of this turn was first.
                None => tokio::time::sleep(Duration::from_millis(1)).await,
            }
        }
    }

    /// How its process is spawned.
    pub(super) fn spawn_options(&self) -> SpawnOptions {
        let limits = |mailbox: Mailbox| MailboxLimits {
            messages_max: mailbox.messages,
            policy: match mailbox.overflow {
                Overflow::Reject => OverflowPolicy::Reject,
                Overflow::DropNewest => OverflowPolicy::DropNewest,
                Overflow::DropOldest => OverflowPolicy::DropOldest,
                Overflow::ExitReceiver => OverflowPolicy::ExitReceiver,
            },
            ..MailboxLimits::default()
        };
        SpawnOptions { mailbox: self.mailbox.map(limits), ..SpawnOptions::default() }
    }

    /// The argument `to`, for [`resolve`](Self::resolve).
    pub(super) fn to(&self) -> &str {
        // It is read for each message, and its type was checked with the file.
        self.args["to"].as_str().unwrap_or_default()
    }

    /// A server by its pid if the text is a label, by node and name if it is one as in `name@node`, and otherwise by its
    /// global name.
    pub(super) fn server<S: Server>(&self, target: &str) -> Result<ServerRef<S>, ParseIdError> {
        let registry = &self.shared.registry;
        match (target.rsplit_once('@'), registry.pid(target).filter(|_| registry.named(target).is_none())) {
            (_, Some(pid)) => Ok(ServerRef::from_pid(pid)),
            (Some((name, node)), None) => ServerRef::on(node, name),
            (None, None) => ServerRef::global(target),
        }
    }

    /// A body of as many bytes as the argument says; empty by default, at most 1 GiB.
    pub(super) fn body(&self, key: &str) -> Vec<u8> {
        vec![b'x'; usize::try_from(self.number(key, 0).min(1 << 30)).unwrap_or_default()]
    }

    /// The argument `every_ms`, which is at least 1.
    pub(super) fn every(&self, default_ms: u64) -> Duration {
        Duration::from_millis(self.number("every_ms", default_ms).max(1))
    }

    /// The node that the process runs on; `None` once the node has ended.
    #[must_use]
    pub fn cluster_node(&self) -> Option<ClusterNode> {
        self.shared.registry.node(&self.node)
    }

    /// The data folder of the node, a real folder in every world. It is empty when the run starts, survives restarts of the
    /// node, and is removed after the run.
    ///
    /// In `sim` on Linux, a crash acts like `kill -9`: what the node's destructors write does not reach the folder. The fault
    /// `power-cut` also loses what was not synced.
    ///
    /// # Panics
    /// If no temporary folder can be created.
    #[must_use]
    pub fn data_path(&self) -> PathBuf {
        self.shared.folders.path(&self.node).unwrap_or_else(|error| self.no_folder(&error))
    }

    /// A real folder that all nodes of the run share, for a file that stands in for their database. It is removed after the run.
    /// With `--hosts`, each host has its own.
    ///
    /// # Panics
    /// If no temporary folder can be created.
    #[must_use]
    pub fn shared_path(&self) -> PathBuf {
        self.shared.folders.shared_path().unwrap_or_else(|error| self.no_folder(&error))
    }

    fn no_folder(&self, error: &std::io::Error) -> ! {
        panic!("node `{}` gets no data folder in {}: {error}", self.node, std::env::temp_dir().display())
    }

    /// The process that a text stands for now, as this node knows it: a label, a local name with its node as in
    /// `inbox@n2`, or a global name.
    #[must_use]
    pub fn resolve(&self, target: &str) -> Option<Pid> {
        let registry = &self.shared.registry;
        let local = match target.rsplit_once('@') {
            Some((name, node)) if node == self.node => self.cluster_node()?.runtime().whereis(name),
            Some(_) => registry.named(target),
            None => None,
        };
        // The label of a process on a group of nodes has an `@` too.
        local.or_else(|| registry.pid(target)).or_else(|| self.cluster_node()?.whereis_global_pid(target))
    }
}
