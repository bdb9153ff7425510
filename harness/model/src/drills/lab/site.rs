//! Starts runtimes and nodes, and ends them with the drill.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use regatta::actor::Spawner;
use regatta::attach::Attach;
use regatta::cluster::{BindError, CA_VALID_FOR, ClusterNodeBuilder, IssueOptions, Role};
use regatta::{Clock, ClusterCa, ClusterNode, Identity, Incarnation, NodeId, Runtime, RuntimeBuilder};
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

use super::network::Network;
use crate::dice::Dice;
use crate::drills::support::{Checked, ms};

pub(in crate::drills) struct Lab {
    pub(in crate::drills) network: Arc<Network>,
    pub(in crate::drills) ca: ClusterCa,
    dice: Dice,
    clock: Arc<LabClock>,
    tasks: Arc<Mutex<Vec<AbortHandle>>>,
    is_ipv6: bool,
    /// Makes addresses and incarnations differ.
    count: u16,
}

impl Lab {
    pub(in crate::drills) fn new(seed: u64) -> Checked<Self> {
        let mut dice = Dice::apart(seed, "lab");
        // From 2023 to 2065: certificates write dates from 2050 on in another way.
        let start = Duration::from_secs(dice.within(1_700_000_000..=3_000_000_000));
        let options = issue_options(&mut dice, SystemTime::UNIX_EPOCH + start);
        let ca =
            ClusterCa::generate_with("main".parse()?, &IssueOptions { valid_for: CA_VALID_FOR, ..options })?;

        Ok(Self {
            network: Network::draw(&mut dice),
            ca,
            clock: Arc::new(LabClock { start, started: Instant::now() }),
            tasks: Arc::default(),
            is_ipv6: dice.happens(0.3),
            count: 0,
            dice,
        })
    }

    pub(in crate::drills) fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.clock.unix_us())
    }

    pub(in crate::drills) fn runtime(&mut self) -> RuntimeBuilder {
        self.count += 1;
        Runtime::builder()
            .clock(self.clock.clone())
            .spawner(Arc::new(Tasks(Arc::downgrade(&self.tasks))))
            .incarnation(Incarnation::at(self.clock.unix_us(), self.count.into()))
    }

    /// For a certificate with a new key that is valid for a day.
    pub(in crate::drills) fn issue_options(&mut self) -> IssueOptions {
        let now = self.now();
        issue_options(&mut self.dice, now)
    }

    pub(in crate::drills) fn identity(&mut self, role: Role, name: &str) -> Checked<Identity> {
        let options = self.issue_options();
        Ok(self.ca.issue_as(role, name, &options)?)
    }

    /// One that no node has yet.
    pub(in crate::drills) fn address(&mut self) -> SocketAddr {
        self.count += 1;
        let host = if self.is_ipv6 { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
        SocketAddr::new(host, 4_000 + self.count)
    }

    pub(in crate::drills) fn builder(&mut self, name: &str) -> Checked<ClusterNodeBuilder> {
        let identity = self.identity(Role::Node, name)?;
        Ok(ClusterNode::builder(name, self.runtime().build(), &identity))
    }

    pub(in crate::drills) fn start_at(
        &mut self,
        address: SocketAddr,
        builder: ClusterNodeBuilder,
    ) -> Result<ClusterNode, BindError> {
        builder.spin(Duration::ZERO).entropy(entropy(&mut self.dice)).start(self.network.open(address))
    }

    pub(in crate::drills) fn start(&mut self, builder: ClusterNodeBuilder) -> Result<ClusterNode, BindError> {
        let address = self.address();
        self.start_at(address, builder)
    }

    pub(in crate::drills) fn node(&mut self, name: &str) -> Checked<ClusterNode> {
        self.node_with(name, |builder| builder)
    }

    pub(in crate::drills) fn node_with(
        &mut self,
        name: &str,
        configure: impl FnOnce(ClusterNodeBuilder) -> ClusterNodeBuilder,
    ) -> Checked<ClusterNode> {
        let builder = configure(self.builder(name)?);
        Ok(self.start(builder)?)
    }

    pub(in crate::drills) fn node_as(
        &mut self,
        name: &str,
        identity: &Identity,
    ) -> Result<ClusterNode, BindError> {
        let builder = ClusterNode::builder(name, self.runtime().build(), identity);
        self.start(builder)
    }

    /// The nodes `here` and `there`. The first has dialled the second.
    pub(in crate::drills) async fn pair(&mut self) -> Checked<(ClusterNode, ClusterNode)> {
        let here = self.node("here")?;
        let there = self.node("there")?;
        connect(&here, &there).await?;
        Ok((here, there))
    }

    /// The node inside of a `ClusterClient`, which itself would open a real socket.
    pub(in crate::drills) fn client(&mut self, identity: &Identity) -> Checked<ClusterNode> {
        let runtime = self.runtime().build();
        let id = NodeId::client(runtime.incarnation());
        Ok(self.start(ClusterNode::builder(id.name.as_str(), runtime, identity).hidden(true))?)
    }

    /// A client with the certificate `operator/ann`.
    pub(in crate::drills) async fn operator(&mut self, of: &ClusterNode) -> Checked<Attach> {
        let identity = self.identity(Role::Operator, "ann")?;
        let client = self.client(&identity)?;
        connect(&client, of).await?;
        Ok(client.attach())
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        self.tasks.lock().iter().for_each(AbortHandle::abort);
    }
}

pub(in crate::drills) async fn connect(from: &ClusterNode, to: &ClusterNode) -> Checked {
    from.connect(to.local_addr()?).await?;
    calm().await;
    Ok(())
}

/// Waits for ten round trips or more.
pub(in crate::drills) async fn calm() {
    sleep(ms(60)).await;
}

fn issue_options(dice: &mut Dice, at: SystemTime) -> IssueOptions {
    IssueOptions { at, entropy: Some(entropy(dice)), ..IssueOptions::default() }
}

fn entropy(dice: &mut Dice) -> [u8; 32] {
    std::array::from_fn(|_| dice.below(256) as u8)
}

struct LabClock {
    /// Since 1970.
    start: Duration,
    started: Instant,
}

impl Clock for LabClock {
    fn unix_us(&self) -> u64 {
        (self.start + self.started.elapsed()).as_micros() as u64
    }
}

struct Tasks(Weak<Mutex<Vec<AbortHandle>>>);

impl Spawner for Tasks {
    fn spawn(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        if let Some(tasks) = self.0.upgrade() {
            let task = tokio::spawn(task);
            tasks.lock().push(task.abort_handle());
        }
    }
}
