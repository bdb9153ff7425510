//! Starts the nodes of a test, with a network, a date and keys from its seed.

use std::fmt::{Debug, Display};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use regatta::attach::Attach;
use regatta::cluster::{BindError, CA_VALID_FOR, ClusterNodeBuilder, IssueOptions, Role};
use regatta::{Clock, ClusterCa, ClusterNode, Identity, Incarnation, NodeId, Runtime, RuntimeBuilder};
use tokio::time::{Instant, sleep, timeout};

use crate::protocol::socket::{Network, Settings};

/// Runs a test with each seed, on a thread that is named after the seed, so that a panic prints it.
///
/// Every second seed makes the runtime's logs, pages and batches tiny.
pub(super) fn seeded(test: impl AsyncFn(&mut Rng, &mut World) + Sync) {
    for_each_seed(&|seed| {
        let tokio = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
        tokio.expect("a tokio runtime").block_on(async {
            let mut rng = Rng::with_seed(seed);
            let mut world = World::new(rng.fork());
            let ended = timeout(DEADLINE, test(&mut rng, &mut world)).await;
            ended.expect("the test waits for something that does not happen");
        });
    });
}

/// The part of [`seeded`] that is compiled only once.
fn for_each_seed(run: &(dyn Fn(u64) + Sync)) {
    for seed in 0..SEEDS {
        thread::scope(|scope| {
            let thread = thread::Builder::new().name(format!("seed {seed}")).spawn_scoped(scope, || {
                if seed % 2 == 1 {
                    regatta_proto::constants::seed_thread(seed);
                }
                run(seed);
            });
            assert!(thread.expect("a thread").join().is_ok(), "the test fails with the seed {seed}");
        });
    }
}

pub(super) struct World {
    pub(super) network: Network,
    pub(super) ca: ClusterCa,
    rng: Rng,
    clock: Arc<VirtualClock>,
    is_ipv6: bool,
    /// Makes addresses and incarnations differ.
    count: u16,
}

impl World {
    fn new(mut rng: Rng) -> Self {
        // From 2023 to 2065: certificates write dates from 2050 on in another way.
        let start = Duration::from_secs(rng.u64(1_700_000_000..=3_000_000_000));
        let options = issue_options(&mut rng, SystemTime::UNIX_EPOCH + start);
        let settings = Settings {
            latency: ms(rng.u64(1..=3)),
            segments_max: pick(&mut rng, &[1, 4, 64]),
            // The search for the largest datagram costs more than most tests.
            may_fragment: rng.f64() < 0.8,
            full_every: pick(&mut rng, &[3, 10, u64::MAX]),
        };

        Self {
            network: Network::new(settings),
            ca: ca("main", &IssueOptions { valid_for: CA_VALID_FOR, ..options }),
            clock: Arc::new(VirtualClock { start, started: Instant::now() }),
            is_ipv6: rng.f64() < 0.3,
            count: 0,
            rng,
        }
    }

    pub(super) fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.clock.unix_us())
    }

    pub(super) fn runtime(&mut self) -> RuntimeBuilder {
        self.count += 1;
        let incarnation = Incarnation::at(self.clock.unix_us(), self.count.into());
        Runtime::builder().clock(self.clock.clone()).incarnation(incarnation)
    }

    /// For a certificate with a new key that is valid for a day.
    pub(super) fn issue_options(&mut self) -> IssueOptions {
        let now = self.now();
        issue_options(&mut self.rng, now)
    }

    pub(super) fn identity(&mut self, role: Role, name: &str) -> Identity {
        let options = self.issue_options();
        self.ca.issue_as(role, name, &options).expect("a certificate")
    }

    /// An address that no node has yet.
    pub(super) fn address(&mut self) -> SocketAddr {
        self.count += 1;
        let host = if self.is_ipv6 { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
        SocketAddr::new(host, 4_000 + self.count)
    }

    pub(super) fn builder(&mut self, name: &str) -> ClusterNodeBuilder {
        let identity = self.identity(Role::Node, name);
        ClusterNode::builder(name, self.runtime().build(), &identity)
    }

    pub(super) fn start_at(
        &mut self,
        address: SocketAddr,
        builder: ClusterNodeBuilder,
    ) -> Result<ClusterNode, BindError> {
        // Spinning and the fallback thread go by real time.
        let builder = builder.spin(Duration::ZERO).fallback_driver(false);
        builder.entropy(entropy(&mut self.rng)).start(self.network.socket(address))
    }

    pub(super) fn start(&mut self, builder: ClusterNodeBuilder) -> Result<ClusterNode, BindError> {
        let address = self.address();
        self.start_at(address, builder)
    }

    pub(super) fn node(&mut self, name: &str) -> ClusterNode {
        self.node_with(name, |builder| builder)
    }

    pub(super) fn node_with(
        &mut self,
        name: &str,
        configure: impl FnOnce(ClusterNodeBuilder) -> ClusterNodeBuilder,
    ) -> ClusterNode {
        let builder = configure(self.builder(name));
        self.start(builder).expect("it starts")
    }

    pub(super) fn node_as(&mut self, name: &str, identity: &Identity) -> Result<ClusterNode, BindError> {
        let builder = ClusterNode::builder(name, self.runtime().build(), identity);
        self.start(builder)
    }

    /// The nodes `here` and `there`. The first has dialled the second.
    pub(super) async fn pair(&mut self) -> (ClusterNode, ClusterNode) {
        let here = self.node("here");
        let there = self.node("there");
        connect(&here, &there).await;
        (here, there)
    }

    /// The node inside of a `ClusterClient`, which itself would open a real socket.
    pub(super) fn client(&mut self, identity: &Identity) -> ClusterNode {
        let runtime = self.runtime().build();
        let id = NodeId::client(runtime.incarnation());
        self.start(ClusterNode::builder(id.name.as_str(), runtime, identity).hidden(true)).expect("it starts")
    }

    /// A client with the certificate `operator/ann`.
    pub(super) async fn operator(&mut self, of: &ClusterNode) -> Attach {
        let identity = self.identity(Role::Operator, "ann");
        let client = self.client(&identity);
        connect(&client, of).await;
        client.attach()
    }
}

pub(super) fn ca(cluster: &str, options: &IssueOptions) -> ClusterCa {
    ClusterCa::generate_with(cluster.parse().expect("a name"), options).expect("a CA")
}

pub(super) fn addr(node: &ClusterNode) -> SocketAddr {
    node.local_addr().expect("it runs")
}

pub(super) async fn connect(from: &ClusterNode, to: &ClusterNode) {
    from.connect(addr(to)).await.expect("the dial succeeds");
    calm().await;
}

/// Waits for ten round trips or more.
pub(super) async fn calm() {
    sleep(ms(60)).await;
}

/// Waits until all processes that are ready have run.
pub(super) async fn settle() {
    sleep(ms(2)).await;
}

pub(super) const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

pub(super) fn pick<T: Clone>(rng: &mut Rng, all: &[T]) -> T {
    all[rng.usize(..all.len())].clone()
}

#[track_caller]
pub(super) fn assert_within<T: PartialOrd + Debug>(found: T, range: RangeInclusive<T>, what: &str) {
    assert!(range.contains(&found), "{what}: {found:?} is not within {range:?}");
}

/// Asserts an error whose text has `cause` in it.
#[track_caller]
pub(super) fn assert_fails<T>(result: Result<T, impl Display>, cause: &str) {
    let result = result.map(drop).map_err(|error| error.to_string());
    assert!(
        result.as_ref().is_err_and(|text| text.contains(cause)),
        "{result:?} is no error about {cause:?}"
    );
}

fn issue_options(rng: &mut Rng, at: SystemTime) -> IssueOptions {
    IssueOptions { at, entropy: Some(entropy(rng)), ..IssueOptions::default() }
}

fn entropy(rng: &mut Rng) -> [u8; 32] {
    std::array::from_fn(|_| rng.u8(..))
}

/// A wall clock that follows tokio's paused time.
struct VirtualClock {
    /// Since 1970.
    start: Duration,
    started: Instant,
}

impl Clock for VirtualClock {
    fn unix_us(&self) -> u64 {
        (self.start + self.started.elapsed()).as_micros() as u64
    }
}

/// Few enough to keep each test short. A case that must not be left to chance is a loop in its test.
const SEEDS: u64 = 6;
/// In virtual time. It only keeps a failed test from hanging.
const DEADLINE: Duration = Duration::from_secs(600);
