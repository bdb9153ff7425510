//! Helpers: nodes on loopback, and an entity that does as it is told.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, UNIX_EPOCH};

use futures_util::future::join_all;
use regatta::attach::{GetHealth, Health};
use regatta::topic::Topic;
use regatta::{Clock, ClusterNode, Identity, Runtime, SystemClock};
use regatta_console::{Command, Console};
use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use serde::{Deserialize, Serialize};

use crate::kind::{Hosting, Kind};

pub(crate) const SHARDS: u32 = 16;
/// Outlasts any pause of a busy machine.
pub(crate) const LONG: Duration = Duration::from_secs(60);
/// For calls that are meant to fail at their deadline.
pub(crate) const SHORT: Duration = Duration::from_secs(2);

/// Runs a test on two worker threads. The deadline only keeps a failed test from hanging.
pub(crate) fn run(test: impl Future<Output = ()>) {
    run_within(Duration::from_secs(150), test);
}

pub(crate) fn run_within(time: Duration, test: impl Future<Output = ()>) {
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let outcome = tokio.expect("a tokio runtime").block_on(async { tokio::time::timeout(time, test).await });
    outcome.expect("the test waits for something that does not happen");
}

/// Asks until a condition holds that no event announces.
pub(crate) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    while !holds().await {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// As [`until`], for a check that is costly. If it keeps failing, so does the test, with the last reason.
pub(crate) async fn until_ok<T>(mut check: impl AsyncFnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + 2 * LONG;
    let mut pause = Duration::from_millis(50);
    loop {
        match check().await {
            Ok(value) => return value,
            Err(reason) => assert!(Instant::now() < deadline, "{reason}"),
        }
        tokio::time::sleep(pause).await;
        pause = SHORT.min(2 * pause);
    }
}

/// Connected nodes `n0`, `n1`, … that are a whole cluster.
pub(crate) async fn cluster(count: usize, identity: &Identity) -> Vec<ClusterNode> {
    let mut nodes: Vec<ClusterNode> = Vec::new();
    for index in 0..count {
        let node = bind(&format!("n{index}"), Runtime::new(), identity, count);
        if let Some(first) = nodes.first() {
            node.connect(first.local_addr().expect("it runs")).await.expect("they connect");
        }
        nodes.push(node);
    }
    nodes
}

pub(crate) fn identity() -> Identity {
    Identity::generate().expect("an identity")
}

/// A cluster of one node.
pub(crate) fn alone() -> ClusterNode {
    bind("n0", Runtime::new(), &identity(), 1)
}

/// The same, with a wall clock that the test sets.
pub(crate) fn alone_with_clock() -> (ClusterNode, Arc<Ahead>) {
    let clock = Arc::new(Ahead::default());
    (bind("n0", Runtime::builder().clock(clock.clone()).build(), &identity(), 1), clock)
}

pub(crate) fn bind(name: &str, runtime: Runtime, identity: &Identity, expected: usize) -> ClusterNode {
    let builder = ClusterNode::builder(name, runtime, identity).expect_nodes(expected);
    builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts")
}

#[derive(Default)]
pub(crate) struct Ahead(AtomicU64);

impl Ahead {
    pub(crate) fn skip(&self, time: Duration) {
        self.0.fetch_add(time.as_micros() as u64, Ordering::SeqCst);
    }
}

impl Clock for Ahead {
    fn unix_us(&self) -> u64 {
        SystemClock.unix_us() + self.0.load(Ordering::SeqCst)
    }
}

pub(crate) fn builder(store: &Arc<Simulated>) -> Hosting<Tally> {
    Hosting::on(store.clone()).shards(SHARDS)
}

pub(crate) async fn host<E: Durable>(builder: Hosting<E>, node: &ClusterNode) -> Kind<E> {
    builder.host(node).await.expect("the node hosts").with_timeout(LONG)
}

pub(crate) async fn health(node: &ClusterNode) -> Health {
    node.attach().ask(node.name(), &GetHealth {}).await.expect("it answers").reply
}

/// Waits until the node has a concern with this text.
pub(crate) async fn until_concern(node: &ClusterNode, text: &str) {
    until(async || health(node).await.concerns.iter().any(|concern| concern.text.contains(text))).await;
}

pub(crate) async fn until_spread(nodes: &[ClusterNode]) {
    let even = u64::from(SHARDS) / nodes.len() as u64;
    until(async || {
        let shards = join_all(nodes.iter().map(|node| gauge(node, "shards"))).await;
        shards.iter().sum::<u64>() == u64::from(SHARDS) && shards.iter().all(|shards| *shards >= even)
    })
    .await;
}

/// What the prompt shows for a command.
pub(crate) async fn ask(node: &ClusterNode, command: &str) -> String {
    let command = Command::parse(command).expect("a command");
    Console::new(node.attach(), node.name()).run(&command).await.to_string()
}

pub(crate) async fn gauge(node: &ClusterNode, name: &str) -> u64 {
    health(node).await.gauges.get(&format!("regatta_entities_{name}")).copied().unwrap_or_default()
}

/// The HTTP port of a node.
pub(crate) struct Metrics(SocketAddr);

impl Metrics {
    pub(crate) fn of(node: &ClusterNode) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("it is bound");
        node.serve_http(listener).expect("it is served");
        Self(address)
    }

    pub(crate) fn page(&self) -> String {
        let mut page = String::new();
        let mut stream = TcpStream::connect(self.0).expect("it accepts");
        stream.write_all(b"GET /metrics HTTP/1.1\r\n\r\n").expect("it reads");
        stream.read_to_string(&mut page).expect("a page");
        page
    }

    pub(crate) fn total(&self, name: &str) -> u64 {
        let series = format!("regatta_entities_{name}_total{{");
        let page = self.page();
        let line = page.lines().find(|line| line.starts_with(&series)).expect("there is such a counter");
        line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("it has a value")
    }
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    count: u64,
    ballast: String,
}

/// The reply to each is the count.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Do {
    Read,
    Add,
    AddAndPanic,
    AddAndGrow(usize),
    AddAndPublish,
    /// Adds the `u64` that the builder was given.
    AddExtension,
    /// Sets the timer `soon`, which adds.
    AddIn(Then, Duration),
    /// Sets another timer, which adds and publishes.
    SetSecond(Duration),
    SetThird(Duration),
    CancelSecond,
    Clear,
    Delete,
    /// Replies with the seconds since 1970 instead.
    TellTime,
    /// Never replies.
    Hang(String),
}

/// What a timer does after it has added.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) enum Then {
    Publish,
    /// Only the first time. It publishes after that.
    Panic,
    Hang,
}

#[derive(Serialize, Deserialize)]
struct Timer<const NUMBER: u8>(Then);

impl Durable for Tally {
    const KIND: &str = "tally";
    type Event = Never;
}

handlers! {
    Tally {
        calls { Do = "do" }
        timers { Timer<0> = "soon", Timer<1> = "second", Timer<2> = "third" }
    }
}

impl Handle<Do> for Tally {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, request: Do, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        self.count +=
            u64::from(matches!(request, Do::Add | Do::AddAndPanic | Do::AddAndGrow(_) | Do::AddAndPublish));
        match request {
            Do::Read | Do::Add => {}
            Do::AddAndPanic => {
                ctx.publish(&counts(), &self.count);
                panic!("out of ink");
            }
            Do::AddAndGrow(bytes) => self.ballast = "x".repeat(bytes),
            Do::AddAndPublish => ctx.publish(&counts(), &self.count),
            Do::AddExtension => self.count += ctx.extension::<u64>().expect("there is one"),
            Do::AddIn(then, delay) => ctx.set_timer(delay, Timer::<0>(then)),
            Do::SetSecond(delay) => ctx.set_timer(delay, Timer::<1>(Then::Publish)),
            Do::SetThird(delay) => ctx.set_timer(delay, Timer::<2>(Then::Publish)),
            Do::CancelSecond => assert!(ctx.cancel_timer::<Timer<1>>()),
            Do::Clear => *self = Self::default(),
            Do::Delete => return Ok(ctx.delete(self).count),
            Do::TellTime => return Ok(ctx.now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs()),
            Do::Hang(_) => std::future::pending().await,
        }
        Ok(self.count)
    }
}

impl<const NUMBER: u8> OnTimer<Timer<NUMBER>> for Tally {
    async fn on_timer(
        &mut self,
        Timer(then): Timer<NUMBER>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.count += 1;
        match then {
            Then::Publish => {}
            Then::Panic => {
                let tries = ctx.extension::<Arc<AtomicU64>>().expect("there is one");
                assert!(tries.fetch_add(1, Ordering::SeqCst) > 0, "not yet");
            }
            Then::Hang => std::future::pending().await,
        }
        ctx.publish(&counts(), &self.count);
        Ok(())
    }
}

pub(crate) fn counts() -> Topic<u64> {
    Topic::new("counts").expect("a name")
}
