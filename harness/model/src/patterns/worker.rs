//! The server of all patterns. Its `init` takes time, takes a name of any kind, and can fail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::Incarnation;
use regatta::cluster::{ConfirmName, ConfirmNameError};
use regatta::prelude::*;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::Caller;
use crate::checks::panic_as_asked;

pub(super) const FACTORY: &str = "model/worker";
/// Its server gets the global name of the start.
pub(super) const SERVER: Factory<Worker, Order> = Factory::new("model/server");
/// A real node also runs for a while before it has its factories.
const FACTORY_AFTER: Duration = Duration::from_secs(2);

/// What the patterns have done on all nodes.
#[derive(Default)]
pub(crate) struct Notes {
    /// By the name of the workers.
    starts: Mutex<BTreeMap<String, Starts>>,
    /// How many names were confirmed for the processes of each node.
    leases: Mutex<BTreeMap<Incarnation, u64>>,
}

#[derive(Clone, Default)]
pub(super) struct Starts {
    /// The workers whose `init` has succeeded.
    pub(super) succeeded: Vec<Pid>,
    /// How many were told in `init` that their name is taken.
    pub(super) refused: usize,
    /// How many found no majority.
    pub(super) unconfirmed: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Naming {
    None,
    Local,
    /// It registers a global name in `init`.
    Registered,
    /// It has a name confirmed in `init`.
    Confirmed,
    /// It is started under a global name.
    Started,
    /// It has the same name in each of these ways.
    All,
}

/// The arguments of the factory.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Order {
    pub(super) name: String,
    pub(super) naming: Naming,
    pub(super) init_ms: u64,
    pub(super) terminate_ms: u64,
    /// The node on which `init` fails, after it has taken the name.
    pub(super) fails_on: Option<String>,
    /// Whether the process ends before its factory returns.
    pub(super) is_stillborn: bool,
}

#[derive(Clone)]
pub(super) struct Worker {
    node: ClusterNode,
    notes: Arc<Notes>,
    order: Order,
}

pub(crate) fn register_factory_later(node: &ClusterNode, notes: Arc<Notes>) {
    let own = node.clone();
    node.runtime().spawn(move |_| async move {
        sleep(FACTORY_AFTER).await;
        let (node, shared) = (own.clone(), notes.clone());
        own.offer_server(SERVER, ServerOptions::default(), move |order| Worker {
            node: node.clone(),
            notes: shared.clone(),
            order,
        });
        own.clone().register_spawnable(FACTORY, move |runtime, order| {
            let order = serde_json::from_slice(&order).expect("only patterns use this factory");
            Worker { node: own.clone(), notes: notes.clone(), order }.spawn(runtime)
        });
    });
}

impl Caller {
    pub(super) fn draw_order(&mut self) -> Order {
        use Naming::{All, Confirmed, Local, Registered, Started};
        Order {
            name: self.name.clone(),
            naming: self.dice.pick(&[Naming::None, Local, Registered, Registered, Confirmed, Started, All]),
            init_ms: self.dice.pick(&[0, 0, 5, 200]),
            terminate_ms: self.dice.pick(&[0, 0, 200]),
            fails_on: None,
            is_stillborn: false,
        }
    }

    /// A worker on the caller's node.
    pub(super) fn local_child(&self, order: Order) -> ChildSpec {
        let options = order.options();
        let is_started = order.is_named(Naming::Started);
        let worker = Worker { node: self.node.clone(), notes: self.notes.clone(), order };
        if is_started {
            ChildSpec::global_server::<Worker>(&self.name, options, move || worker.clone())
        } else {
            ChildSpec::server::<Worker>(&self.name, options, move || worker.clone())
        }
    }

    /// A worker on the first of these nodes that starts it.
    pub(super) fn remote_child(&self, places: &[String], order: &Order) -> ChildSpec {
        if order.is_named(Naming::Started) {
            let child = self.node.remote_server("worker", places, SERVER, Some(&order.name), order);
            return child.expect("an order is plain data");
        }
        self.node.remote_child("worker", places, FACTORY, order.bytes())
    }

    pub(super) fn starts(&self) -> Starts {
        self.notes.of(&self.name)
    }
}

impl Notes {
    pub(super) fn of(&self, name: &str) -> Starts {
        self.starts.lock().get(name).cloned().unwrap_or_default()
    }

    pub(super) fn count_lease(&self, holder: Pid) {
        *self.leases.lock().entry(holder.incarnation()).or_default() += 1;
    }

    pub(crate) fn leases(&self, node: Incarnation) -> u64 {
        self.leases.lock().get(&node).copied().unwrap_or_default()
    }
}

impl Order {
    pub(super) fn bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("an order is plain data")
    }

    fn is_named(&self, way: Naming) -> bool {
        self.naming == way || self.naming == Naming::All
    }

    fn options(&self) -> ServerOptions {
        ServerOptions {
            name: self.is_named(Naming::Local).then(|| self.name.clone()),
            ..ServerOptions::default()
        }
    }
}

impl Worker {
    fn spawn(self, runtime: &Runtime) -> Pid {
        let options = self.order.options();
        if self.order.is_stillborn {
            runtime.spawn(|_| -> std::future::Ready<()> { panic_as_asked() }).pid()
        } else {
            runtime.spawn_server::<Self>(options, self).pid()
        }
    }

    fn note(&self, change: impl FnOnce(&mut Starts)) {
        change(self.notes.starts.lock().entry(self.order.name.clone()).or_default());
    }

    /// Returns whether it has got its name.
    async fn register(&self, me: Pid) -> bool {
        let name = &self.order.name;
        if self.order.is_named(Naming::Registered) && !self.node.register_global(name, me) {
            self.note(|starts| starts.refused += 1);
            return false;
        }
        if !self.order.is_named(Naming::Confirmed) {
            return true;
        }

        let confirmed = self.node.register_global_confirmed(name, me, ConfirmName::default()).await;
        match confirmed {
            Ok(_) => self.notes.count_lease(me),
            Err(ConfirmNameError::Taken { .. }) => self.note(|starts| starts.refused += 1),
            Err(_) => self.note(|starts| starts.unconfirmed += 1),
        }
        confirmed.is_ok()
    }
}

impl Server for Worker {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(worker: Self, context: &mut Context) -> Result<Self, ExitReason> {
        context.trap_exit(worker.order.terminate_ms > 0);
        if !worker.register(context.pid()).await {
            return Err(ExitReason::custom("no name"));
        }
        if worker.order.init_ms > 0 {
            sleep(Duration::from_millis(worker.order.init_ms)).await;
        }
        if worker.order.fails_on.as_deref() == Some(worker.node.name()) {
            panic_as_asked();
        }

        worker.note(|starts| starts.succeeded.push(context.pid()));
        Ok(worker)
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        sleep(Duration::from_millis(self.order.terminate_ms)).await;
    }
}
