//! Helpers: nodes on loopback, and a process that shows what it receives.

use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use regatta::attach::GetHealth;
use regatta::{Bytes, ClusterNode, Context, Identity, Pid, ProcessHandle, Received, Runtime};
use tokio::sync::{mpsc, oneshot};

/// Runs a test on two worker threads. The deadline only keeps a failed test from hanging.
pub(crate) fn run(test: impl Future<Output = ()>) {
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let tokio = tokio.expect("a tokio runtime");
    let outcome = tokio.block_on(async { tokio::time::timeout(Duration::from_secs(150), test).await });
    outcome.expect("the test waits for something that does not happen");
}

pub(crate) fn anywhere() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

pub(crate) fn bind(name: &str, identity: &Identity) -> ClusterNode {
    ClusterNode::bind(name, Runtime::new(), anywhere(), identity).expect("the node starts")
}

pub(crate) fn shared() -> Identity {
    Identity::generate().expect("an identity")
}

/// Connects two nodes, and waits until both see the connection.
pub(crate) async fn connect(from: &ClusterNode, to: &ClusterNode) {
    let addr = to.local_addr().expect("the node runs");
    let remote = from.connect(addr).await.expect("the dial succeeds");
    assert_eq!(remote.id(), to.id());
    to.settled(|to| to.peers().iter().any(|peer| peer == from.name())).await;
}

/// What `check` would report of a node, with a line for each problem.
pub(crate) async fn concerns(node: &ClusterNode) -> String {
    let health = node.attach().ask(node.name(), &GetHealth {}).await.expect("it answers").reply;
    health.concerns.into_iter().map(|concern| concern.text + "\n").collect()
}

/// Asks until the node's [`concerns`] fit. No event announces them.
pub(crate) async fn until_concerns(node: &ClusterNode, fit: impl Fn(&str) -> bool) {
    let mut pace = tokio::time::interval(Duration::from_millis(20));
    while !fit(&concerns(node).await) {
        pace.tick().await;
    }
}

/// Two connected nodes, `a` and `b`.
pub(crate) async fn pair() -> (ClusterNode, ClusterNode) {
    let identity = shared();
    let (a, b) = (bind("a", &identity), bind("b", &identity));
    connect(&a, &b).await;
    (a, b)
}

/// A node on its own tokio runtime with one worker. A test may block that worker, so nothing that the test
/// waits for runs there.
pub(crate) struct Apart {
    pub(crate) node: ClusterNode,
    tokio: Option<tokio::runtime::Runtime>,
}

impl Apart {
    pub(crate) fn bind(name: &str, identity: &Identity) -> Self {
        let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let tokio = tokio.expect("a tokio runtime");
        let node = {
            let _inside = tokio.enter();
            let builder = ClusterNode::builder(name, Runtime::new(), identity).goodbye(false);
            builder.bind(anywhere()).expect("the node starts")
        };
        Self { node, tokio: Some(tokio) }
    }
}

impl Apart {
    /// Ends the node's loop and tasks without a goodbye, like a killed OS process, and waits for their end.
    /// Returns the node, because dropping its last handle before that would say goodbye.
    pub(crate) async fn kill(mut self) -> ClusterNode {
        self.tokio.take().expect("it is there until the end").shutdown_background();
        self.node.ended().await;
        self.node.clone()
    }
}

impl Drop for Apart {
    /// Does not wait for the worker: if a failed test has left it blocked, that would hang.
    fn drop(&mut self) {
        if let Some(tokio) = self.tokio.take() {
            tokio.shutdown_background();
        }
    }
}

/// A closure that a probe runs.
type Command = Box<dyn FnOnce(&Context) + Send>;

/// A process that traps exits, forwards everything that it receives, and runs closures for the test.
pub(crate) struct Probe {
    pub(crate) process: ProcessHandle,
    inbox: mpsc::UnboundedReceiver<Received>,
    commands: mpsc::UnboundedSender<Command>,
}

impl Probe {
    pub(crate) fn start(node: &ClusterNode) -> Self {
        let (seen, inbox) = mpsc::unbounded_channel();
        let (commands, mut commanded) = mpsc::unbounded_channel::<Command>();
        let process = node.runtime().spawn(|mut ctx| {
            ctx.trap_exit(true);
            async move {
                loop {
                    tokio::select! {
                        received = ctx.recv() => drop(seen.send(received)),
                        Some(command) = commanded.recv() => command(&ctx),
                    }
                }
            }
        });
        Self { process, inbox, commands }
    }

    /// Runs a closure as the process. Its signals to one node arrive in the order in which they were sent.
    pub(crate) async fn act<T: Send + 'static>(&self, act: impl FnOnce(&Context) -> T + Send + 'static) -> T {
        let (done, result) = oneshot::channel();
        // Fails if the test no longer waits.
        let command: Command = Box::new(move |ctx| drop(done.send(act(ctx))));
        assert!(self.commands.send(command).is_ok(), "the probe runs");
        result.await.expect("the probe runs")
    }

    pub(crate) fn pid(&self) -> Pid {
        self.process.pid()
    }

    pub(crate) async fn next(&mut self) -> Received {
        self.inbox.recv().await.expect("the probe runs")
    }

    pub(crate) async fn message(&mut self) -> Bytes {
        let next = self.next().await;
        next.clone().message().unwrap_or_else(|| panic!("a message, not {next:?}"))
    }
}

/// Panics when it is dropped.
pub(crate) struct Bomb;

impl Drop for Bomb {
    fn drop(&mut self) {
        panic!("in the destructor");
    }
}

/// Never ends.
pub(crate) async fn park() {
    std::future::pending::<()>().await;
}
