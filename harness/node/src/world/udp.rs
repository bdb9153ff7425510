//! A node on a real UDP socket, for the worlds in real time.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use regatta::cluster::ClusterNodeBuilder;
use regatta::{ClusterNode, Identity, Runtime};
use regatta_os::NodeIndex;
use regatta_os::platform;
use regatta_scenario::model::Trust;
use regatta_scenario::random::Random;

use super::agent::{Agent, NodePlatform};
use super::backend::{Boxed, NodeLaunch};
use super::clock::NodeClock;
use super::context::RunContext;
use super::error::StartError;
use crate::behaviour::Setup;
use crate::fault::capture::Capture;
use crate::fault::network::Network;
use crate::fault::socket::{FaultSocket, Tap, bind_socket};
use crate::instrument::for_the_harness;

/// Bytes of a node's last datagrams that are kept for a report.
pub const CAPTURE_BYTES: usize = 8 << 20;

/// The port and the last byte of the address at which a run holds its [`LoopbackNetwork`]. No node has that address.
const HELD_AT: (u8, u16) = (254, 47_700);
/// How many values the last two bytes of a node's address each have.
const NUMBERS: u32 = 250;

/// The loopback addresses of a run. No other run on the machine has them meanwhile, so a service can listen on a fixed port.
pub(super) struct LoopbackNetwork {
    third_byte: u8,
    /// `None` if all networks are held, or if all nodes have one address anyway.
    _held: Option<UdpSocket>,
}

impl LoopbackNetwork {
    pub(super) fn new() -> Self {
        // Runs begin their search in different places, and do not take a network that was just given up.
        static RUNS: AtomicU32 = AtomicU32::new(0);
        let first = RUNS.fetch_add(1, Relaxed).wrapping_add(std::process::id().wrapping_mul(7)) % NUMBERS;
        let third_byte = |offset| ((first + offset) % NUMBERS) as u8 + 1;

        let hold = |third_byte| {
            let held = UdpSocket::bind((platform::loopback(third_byte, HELD_AT.0), HELD_AT.1)).ok()?;
            Some(Self { third_byte, _held: Some(held) })
        };
        let free = platform::IS_LINUX.then(|| (0..NUMBERS).map(third_byte).find_map(hold));
        free.flatten().unwrap_or_else(|| Self { third_byte: third_byte(0), _held: None })
    }

    /// The address of a node, with any port.
    pub(super) fn address(&self, index: NodeIndex) -> SocketAddr {
        let host = (index % NUMBERS as usize) as u8 + 1;
        SocketAddr::from((platform::loopback(self.third_byte, host), 0))
    }
}

/// A node that was started on a real socket.
pub(super) struct UdpNode {
    pub(super) agent: Arc<Agent>,
    pub(super) addr: SocketAddr,
    /// Injects faults at the socket, if the run has any.
    pub(super) tap: Option<Arc<Tap>>,
}

impl UdpNode {
    /// Starts a node at its last address, or at `fresh` if it has none or another process has taken the port.
    /// Runs inside the node's tokio runtime.
    pub(super) fn start(
        context: &Arc<RunContext>,
        launch: &NodeLaunch,
        identity: &Identity,
        fresh: SocketAddr,
    ) -> Result<Self, StartError> {
        let clock = NodeClock::new(context.clock.clone());
        let bind = |addr: SocketAddr| {
            bind(context, launch, identity, addr, clock.clone()).map(|bound| (addr.ip(), bound))
        };
        let (ip, (node, tap)) = match launch.addr {
            Some(addr) => bind(addr).or_else(|_| bind(fresh))?,
            None => bind(fresh)?,
        };
        // In real time, a peer's handshake could be faster than the command that restores the fault.
        clock.set(launch.clock_offset_ms, 0.0);

        let addr = SocketAddr::new(ip, node.local_addr()?.port());
        let platform = UdpPlatform { tap: tap.clone(), tokio: tokio::runtime::Handle::current() };
        let agent = Agent::new(launch.index, launch.before, node, context, clock.clone(), Arc::new(platform));
        Ok(Self { agent, addr, tap })
    }
}

/// Binds a socket and starts the node on it. A run without faults gets the plain socket.
fn bind(
    context: &RunContext,
    launch: &NodeLaunch,
    identity: &Identity,
    mut addr: SocketAddr,
    clock: Arc<NodeClock>,
) -> Result<(ClusterNode, Option<Arc<Tap>>), StartError> {
    let node = &context.scenario.nodes[launch.index];
    let exits = context.shared.exit_recorder(&node.name);
    let runtime = Runtime::builder().clock(clock).on_abnormal_exit(exits).build();
    let mut builder = node_builder(context, launch, identity, runtime)?;
    if let Some(spin) = node.spin {
        builder = builder.spin(spin);
    }
    // On a busy machine, peers acknowledge the last messages of a node that leaves late too.
    let mut limits = node.limits.applied();
    limits.leave_timeout = limits.leave_timeout.saturating_mul(context.settings.time_factor);
    builder = builder.limits(limits);

    // The socket has to outlive a change of the container's address.
    if context.settings.in_containers {
        builder = builder.advertise(SocketAddr::new(addr.ip(), 0));
        addr.set_ip(Ipv4Addr::UNSPECIFIED.into());
    }

    if !context.settings.faults {
        return Ok((builder.bind(addr)?, None));
    }
    let socket = bind_socket(addr, node.tcp).map_err(|error| format!("{addr}: {error}"))?;
    let random = Random::apart(context.settings.seed, &format!("wire {} {}", node.name, launch.before));
    let captures = context.settings.records && !context.settings.in_namespaces;
    let capture = captures.then(|| Capture::new(CAPTURE_BYTES));
    let started = context.shared.recorder.started;
    let tap = Tap::new(launch.index, socket.local_addr()?, node.tcp, random, started, capture);
    Ok((builder.start(FaultSocket::new(socket, tap.clone()))?, Some(tap)))
}

/// The node as the scenario describes it, the same in every backend.
pub(super) fn node_builder(
    context: &RunContext,
    launch: &NodeLaunch,
    identity: &Identity,
    runtime: Runtime,
) -> Result<ClusterNodeBuilder, StartError> {
    let node = &context.scenario.nodes[launch.index];
    // Without a goodbye, a killed node is indistinguishable from one that lost power.
    let mut builder = ClusterNode::builder(&node.name, runtime, identity)
        .goodbye(false)
        .limits(node.limits.applied())
        .connect_all(node.connect_all)
        .expect_nodes(node.expect_nodes.unwrap_or(0) as usize)
        .tcp(node.tcp.into())
        .hidden(node.hidden);
    if let Trust::Issued { claims: Some(name), .. } = &context.scenario.trust[&node.trust] {
        builder = builder.announce(name);
    }
    if let Some(acl) = &node.acl {
        builder = builder.acl(acl.clone());
    }
    if context.settings.records {
        builder = builder.key_log(context.keys.clone());
    }
    if node.roster {
        let give = context.behaviours.roster.as_ref();
        let give = give.ok_or_else(|| {
            "it has `roster = true`, but the suite has no roster; call `Behaviours::set_roster`".to_owned()
        })?;
        let first = context.scenario.processes.iter().find(|process| process.on == node.name);
        let args = first.and_then(|process| process.args.clone()).unwrap_or_default();
        builder = give(builder, &Setup { args, ..context.setup(launch.index, launch.before) });
    }
    Ok(builder)
}

struct UdpPlatform {
    tap: Option<Arc<Tap>>,
    tokio: tokio::runtime::Handle,
}

impl NodePlatform for UdpPlatform {
    fn set_network(&self, network: Network) {
        if let Some(tap) = &self.tap {
            tap.network(network);
        }
    }

    fn rebind(&self) -> io::Result<SocketAddr> {
        let _inside = self.tokio.enter();
        let tap = self.tap.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        for_the_harness(|| tap.rebind())
    }

    fn spawn(&self, task: Boxed<()>) {
        self.tokio.spawn(task);
    }
}
