//! Earlier names of this module, hidden and deprecated, so that suites written against a release keep compiling.

#![expect(deprecated, reason = "these are the aliases themselves")]

use std::ops::Deref;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use regatta::{ClusterNode, Pid, Runtime};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::behaviour::message::Message;
use crate::behaviour::{Behaviours, HARNESS_LABEL, ReceiveTimeout, Setup, SharedState, Tally};

#[doc(hidden)]
#[deprecated = "use `regatta_harness::behaviour::HARNESS_LABEL`"]
pub const OWN_LABEL: &str = HARNESS_LABEL;

#[doc(hidden)]
#[deprecated = "use `regatta_harness::behaviour::ReceiveTimeout`"]
pub type NothingCame = ReceiveTimeout;

#[doc(hidden)]
#[deprecated = "use `regatta_harness::behaviour::ReceiveTimeout`"]
#[expect(non_upper_case_globals, reason = "it is the value of a unit struct")]
pub const NothingCame: ReceiveTimeout = ReceiveTimeout;

impl Behaviours {
    #[doc(hidden)]
    #[deprecated = "`vocabulary` has the names that a suite added"]
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.all.keys().map(String::as_str)
    }
}

impl Message {
    #[doc(hidden)]
    #[deprecated = "use `to_vec`"]
    pub fn as_it_came(&self) -> Vec<u8> {
        self.to_vec()
    }
}

/// The argument of [`Setup::resolve`]. A reference to it coerces to the `&str` that the method takes.
#[doc(hidden)]
#[deprecated = "pass the text to `Setup::resolve`"]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Whom(String);

#[expect(non_snake_case, reason = "two of them stand for variants")]
impl Whom {
    pub fn parse(text: &str) -> Self {
        Self(text.to_owned())
    }

    pub const fn Called(name: String) -> Self {
        Self(name)
    }

    pub fn Local(name: String, node: String) -> Self {
        Self(format!("{name}@{node}"))
    }
}

impl Deref for Whom {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Setup {
    #[doc(hidden)]
    #[deprecated = "use `Setup::cluster_node` and `Setup::resolve`"]
    pub fn scene(&self) -> Arc<Scene> {
        Arc::new(Scene(self.shared.clone()))
    }
}

#[doc(hidden)]
#[deprecated = "it is the argument of `Scene::ask`"]
pub type Job = BoxFuture<'static, ()>;

/// The state that the processes of a run share.
#[doc(hidden)]
#[deprecated = "use `Setup::cluster_node` and `Setup::resolve`"]
#[derive(Debug, Default)]
pub struct Scene(Arc<SharedState>);

impl Scene {
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.0.changes()
    }

    pub fn number(&self) -> u64 {
        self.0.next_number()
    }

    pub fn enter(&self, label: &str, pid: Pid) -> Arc<Tally> {
        self.0.enter(label, pid)
    }

    pub fn pid(&self, label: &str) -> Option<Pid> {
        self.0.registry.pid(label)
    }

    pub fn tally(&self, label: &str) -> Option<Arc<Tally>> {
        self.0.tallies.find(label)
    }

    pub fn label(&self, pid: Pid) -> String {
        self.0.registry.label(pid)
    }

    pub fn local(&self, name: &str, node: &str) -> Option<Pid> {
        self.0.registry.named(&format!("{name}@{node}"))
    }

    pub fn ask(&self, runtime: &Runtime, pid: Pid, job: Job) -> bool {
        self.0.run_in(runtime, pid, job)
    }

    pub fn node_up(&self, name: &str, node: ClusterNode) {
        self.0.add_node(name, node);
    }

    pub fn node_gone(&self, name: &str) -> Option<ClusterNode> {
        let node = self.node(name);
        self.0.remove_node(name);
        node
    }

    pub fn node(&self, name: &str) -> Option<ClusterNode> {
        self.0.registry.node(name)
    }

    pub fn received(&self) -> Value {
        json!(self.0.tallies.total())
    }

    pub fn downs(&self) -> Value {
        self.0.downs()
    }

    /// The labels of processes that received what no process may receive, each with what that was.
    pub fn broken(&self) -> Vec<(String, String)> {
        let broken = self.0.tallies.total().into_iter().filter_map(|(label, counts)| {
            let forbidden = [
                (counts.out_of_order, "messages out of order"),
                (counts.corrupt, "corrupt messages"),
                (counts.duplicates, "messages twice"),
                (counts.uninvited, "signals of links and monitors that had ended"),
            ];
            let found = forbidden.iter().filter(|(count, _)| *count > 0);
            let found: Vec<_> = found.map(|(count, what)| format!("{count} {what}")).collect();
            (!found.is_empty()).then(|| (label, found.join(", ")))
        });
        broken.collect()
    }
}
