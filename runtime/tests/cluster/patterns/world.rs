//! Three nodes, the callers on the first of them, and a server.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use regatta::Limits;
use regatta::cluster::ConfirmName;
use regatta::prelude::*;
use tokio::runtime::Builder;
use tokio::sync::Barrier;
use tokio::time::{interval, sleep, timeout};

use crate::cluster::world::{anywhere, connect, shared};

/// Only keeps a failed test from hanging.
const DEADLINE: Duration = Duration::from_secs(100);

/// A process on the node `a`.
pub(super) struct Caller {
    pub(super) ctx: Context,
    pub(super) a: ClusterNode,
    pub(super) b: ClusterNode,
    pub(super) c: ClusterNode,
    pub(super) identity: Identity,
    /// No other caller uses it.
    pub(super) name: String,
    all: Arc<Barrier>,
}

type Body = Pin<Box<dyn Future<Output = ()> + Send>>;

pub(super) fn each_setting<F: Future<Output = ()> + Send + 'static>(pattern: fn(Caller) -> F) {
    run_settings(&|caller| Box::pin(pattern(caller)));
}

/// The settings run side by side, each on a thread whose name a panic prints.
fn run_settings(pattern: &(dyn Fn(Caller) -> Body + Sync)) {
    std::thread::scope(|scope| {
        for (workers, callers) in [(1, 1), (1, 20), (4, 1), (4, 20)] {
            let thread = std::thread::Builder::new().name(format!("{workers} workers, {callers} callers"));
            let run = move || {
                let mut tokio =
                    if workers == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
                let tokio = tokio.worker_threads(workers).enable_all().build().expect("a tokio runtime");
                let ended = tokio.block_on(async { timeout(DEADLINE, run_callers(pattern, callers)).await });
                ended.expect("a caller waits for something that does not happen");
            };
            thread.spawn_scoped(scope, run).expect("a thread");
        }
    });
}

async fn run_callers(pattern: &dyn Fn(Caller) -> Body, count: usize) {
    let identity = shared();
    let [a, b, c] = ["a", "b", "c"].map(|name| {
        // A busy machine must not end a wait early.
        let limits = Limits { call_timeout: DEADLINE, ..Limits::default() };
        let builder = ClusterNode::builder(name, Runtime::new(), &identity).limits(limits).expect_nodes(3);
        builder.spin(Duration::ZERO).bind(anywhere()).expect("the node starts")
    });
    connect(&b, &c).await;
    connect(&a, &b).await;
    for node in [&a, &c] {
        node.settled(|node| node.peers().len() == 2).await;
    }

    let all = Arc::new(Barrier::new(count));
    let spawn = |number| {
        let name = format!("name-{number}");
        a.runtime().spawn(|ctx| {
            pattern(Caller {
                ctx,
                a: a.clone(),
                b: b.clone(),
                c: c.clone(),
                identity: identity.clone(),
                name,
                all: all.clone(),
            })
        })
    };
    for caller in Vec::from_iter((0..count).map(spawn)) {
        assert_eq!(caller.join().await, ExitReason::Normal);
    }
}

impl Caller {
    /// Waits for all other callers. Returns `true` for one of them.
    pub(super) async fn meet(&self) -> bool {
        self.all.wait().await.is_leader()
    }

    pub(super) fn worker(&self, node: &ClusterNode, naming: Naming) -> Worker {
        Worker {
            node: node.clone(),
            name: self.name.clone(),
            naming,
            fails: false,
            init_time: None,
            counts: Arc::default(),
        }
    }

    /// A remote child whose factory has the caller's name.
    pub(super) fn remote_child(&self, places: &[&str], naming: Naming) -> ChildSpec {
        let global = (naming == Naming::Started).then_some(self.name.as_str());
        let child = self.a.remote_server("remote", places.iter().copied(), factory(&self.name), global, &());
        child.expect("it has no arguments")
    }

    /// Starts a supervisor that allows so many restarts in its whole life.
    pub(super) async fn supervise(&self, restarts: u32, child: ChildSpec) -> ServerRef<Supervisor> {
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(restarts, DEADLINE).child(child);
        self.ctx.start::<Supervisor>(spec).await.expect("the supervisor starts")
    }

    pub(super) async fn child(&self, supervisor: &ServerRef<Supervisor>) -> Option<Pid> {
        supervisor.which_children(self.ctx.runtime()).await.expect("the supervisor runs")[0].pid()
    }

    /// Asks until the supervisor has another child than `before`. No event announces that.
    pub(super) async fn next_child(&self, supervisor: &ServerRef<Supervisor>, before: Option<Pid>) -> Pid {
        let mut pace = interval(Duration::from_millis(20));
        loop {
            pace.tick().await;
            if let Some(pid) = self.child(supervisor).await.filter(|pid| Some(*pid) != before) {
                return pid;
            }
        }
    }

    /// Returns at the `Down`.
    pub(super) async fn kill(&mut self, pid: Pid) {
        let monitor = self.ctx.monitor(pid);
        self.ctx.exit(pid, ExitReason::Killed);
        assert_eq!(self.ctx.recv().await.down(), Some((monitor, pid, ExitReason::Killed)));
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Naming {
    Local,
    /// It registers a global name in `init`.
    Registered,
    /// It has a name confirmed in `init`.
    Confirmed,
    /// It is started under a global name.
    Started,
}

pub(super) const NAMINGS: [Naming; 4] =
    [Naming::Local, Naming::Registered, Naming::Confirmed, Naming::Started];

#[derive(Clone)]
pub(super) struct Worker {
    pub(super) node: ClusterNode,
    pub(super) name: String,
    pub(super) naming: Naming,
    /// Whether `init` fails, after it has taken the name.
    pub(super) fails: bool,
    pub(super) init_time: Option<Duration>,
    pub(super) counts: Arc<Counts>,
}

#[derive(Default)]
pub(super) struct Counts {
    pub(super) refused: AtomicUsize,
    pub(super) started: AtomicUsize,
    pub(super) terminated: AtomicUsize,
}

impl Worker {
    pub(super) fn options(&self) -> ServerOptions {
        ServerOptions {
            name: (self.naming == Naming::Local).then(|| self.name.clone()),
            ..ServerOptions::default()
        }
    }

    pub(super) fn spec(self) -> ChildSpec {
        match self.naming {
            Naming::Started => {
                ChildSpec::global_server::<Self>(self.name.clone(), self.options(), move || self.clone())
            }
            _ => ChildSpec::server::<Self>(self.name.clone(), self.options(), move || self.clone()),
        }
    }

    /// Registers a factory under its name on its node.
    pub(super) fn offer(self) -> Arc<Counts> {
        let counts = self.counts.clone();
        self.node.clone().offer_server(factory(&self.name), self.options(), move |()| self.clone());
        counts
    }
}

/// Each caller has a factory of its own.
pub(super) fn factory(name: &str) -> Factory<Worker, ()> {
    Factory::new(name.to_owned().leak())
}

impl Server for Worker {
    type Args = Self;
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init(worker: Self, ctx: &mut Context) -> Result<Self, ExitReason> {
        let Self { node, name, counts, .. } = &worker;
        let has_name = match worker.naming {
            Naming::Registered => node.register_global(name, ctx.pid()),
            Naming::Confirmed => {
                node.register_global_confirmed(name, ctx.pid(), ConfirmName::default()).await.is_ok()
            }
            Naming::Local | Naming::Started => true,
        };
        if !has_name {
            counts.refused.fetch_add(1, SeqCst);
            return Err(ExitReason::custom("no name"));
        }

        if let Some(time) = worker.init_time {
            sleep(time).await;
        }
        if worker.fails {
            return Err(ExitReason::custom("as asked"));
        }
        counts.started.fetch_add(1, SeqCst);
        Ok(worker)
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        self.counts.terminated.fetch_add(1, SeqCst);
    }
}
