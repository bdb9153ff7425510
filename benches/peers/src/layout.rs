//! Where the nodes run: on one runtime, on a runtime each, or in two processes.
//!
//! The workload does not depend on the layout: it starts processes on the runtime of the near node, and sends requests to the
//! far nodes. The measuring thread is not a worker of any runtime.

use std::net::Ipv4Addr;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::far_process::{Counts, FarProcess, RESPONSE_TIMEOUT, Request, Response};
use crate::network::Network;
use crate::process::rss_peak_kib;
use crate::relay;
use crate::workload::{self, Failure, NEAR, System, Tally};

/// How the nodes share threads and processes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
pub(crate) enum Layout {
    /// All nodes in one process on one tokio runtime of two workers.
    #[value(name = "one-process-2w")]
    #[serde(rename = "one-process-2w")]
    OneProcess2w,
    /// All nodes in one process, each on a single-threaded tokio runtime.
    #[value(name = "runtime-per-node")]
    #[serde(rename = "runtime-per-node")]
    RuntimePerNode,
    /// The near node in one process and the far ones in another, each on a tokio runtime of two workers.
    #[value(name = "two-processes")]
    #[serde(rename = "two-processes")]
    TwoProcesses,
    /// Like `two-processes`, each process with a single-threaded tokio runtime.
    #[value(name = "two-processes-1w")]
    #[serde(rename = "two-processes-1w")]
    TwoProcesses1w,
    /// Like `two-processes`, in a network namespace whose loopback has the MTU of Ethernet.
    #[value(name = "two-processes-mtu1500")]
    #[serde(rename = "two-processes-mtu1500")]
    TwoProcessesMtu1500,
    /// Like `two-processes`, each in a network namespace, with 100 Mbit/s and a queue of 50 ms between them.
    #[value(name = "two-processes-shaped")]
    #[serde(rename = "two-processes-shaped")]
    TwoProcessesShaped,
    /// Like `two-processes-shaped`, with a round trip of 10 ms.
    #[value(name = "two-processes-distant")]
    #[serde(rename = "two-processes-distant")]
    TwoProcessesDistant,
    /// Like `two-processes-distant`, and 1 % of the packets are lost in each direction.
    #[value(name = "two-processes-lossy")]
    #[serde(rename = "two-processes-lossy")]
    TwoProcessesLossy,
}

impl Layout {
    /// The name in results.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::OneProcess2w => "one-process-2w",
            Self::RuntimePerNode => "runtime-per-node",
            Self::TwoProcesses => "two-processes",
            Self::TwoProcesses1w => "two-processes-1w",
            Self::TwoProcessesMtu1500 => "two-processes-mtu1500",
            Self::TwoProcessesShaped => "two-processes-shaped",
            Self::TwoProcessesDistant => "two-processes-distant",
            Self::TwoProcessesLossy => "two-processes-lossy",
        }
    }

    /// Whether a router with a bottleneck lies between the nodes.
    pub(crate) const fn is_shaped(self) -> bool {
        matches!(self, Self::TwoProcessesShaped | Self::TwoProcessesDistant | Self::TwoProcessesLossy)
    }

    /// The name, with the number of connections if that is not 1.
    pub(crate) fn with_connections(self, connections: u32) -> String {
        let name = self.name();
        if connections == 1 { name.into() } else { format!("{name}, {connections} connections") }
    }
}

/// A near node and the far nodes that it is connected to.
pub(crate) struct Nodes<S: System> {
    /// The near node.
    pub(crate) near: S,
    /// The runtime of the near node.
    pub(crate) near_runtime: Handle,
    /// What issued the certificates of the nodes.
    pub(crate) authority: Arc<S::Authority>,
    /// The number of far nodes.
    pub(crate) connections: u32,
    far: Far<S>,
    _runtimes: Vec<Runtime>,
    /// Where the nodes are. It is dropped after them.
    pub(crate) network: Network,
}

enum Far<S: System> {
    Here(FarSide<S>),
    There(FarProcess),
}

impl<S: System> Nodes<S> {
    /// Starts the near node and `connections` far ones, and connects them.
    pub(crate) fn start(layout: Layout, connections: u32, loss_per_mille: u32) -> Result<Self, Failure> {
        let network = Network::enter(layout)?;
        let authority = S::authority()?;
        let near_identity = S::issue(&authority, NEAR)?;
        let identities = (0..connections).map(|connection| S::issue(&authority, &workload::far(connection)));
        let identities = identities.collect::<Result<Vec<_>, _>>()?;
        let (near_runtime, far, runtimes) = match layout {
            Layout::OneProcess2w => {
                let runtime = workers()?;
                let handle = runtime.handle().clone();
                let far = FarSide::start(network.far, identities, |_| Ok(handle.clone()))?;
                (handle, Far::Here(far), vec![runtime])
            }
            Layout::RuntimePerNode => {
                let far = FarSide::start(network.far, identities, single_threaded)?;
                (single_threaded(NEAR)?, Far::Here(far), Vec::new())
            }
            Layout::TwoProcesses
            | Layout::TwoProcessesMtu1500
            | Layout::TwoProcessesShaped
            | Layout::TwoProcessesDistant
            | Layout::TwoProcessesLossy => {
                let far = FarProcess::fork(|| {
                    network.move_to_far_end()?;
                    let runtime = workers()?;
                    let mut far =
                        FarSide::<S>::start(network.far, identities, |_| Ok(runtime.handle().clone()))?;
                    Ok(move |request| {
                        let _keep = &runtime;
                        far.respond(request).unwrap_or_else(|failure| Response::Failed(failure.to_string()))
                    })
                })?;
                let runtime = workers()?;
                (runtime.handle().clone(), Far::There(far), vec![runtime])
            }
            Layout::TwoProcesses1w => {
                let far = FarProcess::fork(|| {
                    let handle = single_threaded("far")?;
                    let mut far = FarSide::<S>::start(network.far, identities, |_| Ok(handle.clone()))?;
                    Ok(move |request| {
                        far.respond(request).unwrap_or_else(|failure| Response::Failed(failure.to_string()))
                    })
                })?;
                (single_threaded(NEAR)?, Far::There(far), Vec::new())
            }
        };
        let near = run_on(&near_runtime, async move { S::start(NEAR, network.near, &near_identity) })??;
        let authority = Arc::new(authority);
        let mut nodes =
            Self { near, near_runtime, authority, connections, far, _runtimes: runtimes, network };
        nodes.connect(loss_per_mille)?;
        Ok(nodes)
    }

    fn connect(&mut self, loss_per_mille: u32) -> Result<(), Failure> {
        for (seed, mut address) in (0..).zip(self.far_addresses()?) {
            if loss_per_mille > 0 {
                address = relay::start(address, loss_per_mille, seed)?;
            }
            let near = self.near.clone();
            run_on(&self.near_runtime, async move { near.connect(address).await })??;
        }
        // The accepting side may have the connection a moment later, and rusm-cluster has no event for it.
        let begin = Instant::now();
        while !matches!(self.request(Request::Connected(NEAR.into()))?, Response::Connected(true)) {
            if begin.elapsed() > RESPONSE_TIMEOUT {
                return Err(Failure::Missing("a connection of a far node"));
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Sends a request to the far nodes. [`Response::Failed`] is returned as an error.
    pub(crate) fn request(&mut self, request: Request) -> Result<Response, Failure> {
        let response = match &mut self.far {
            Far::Here(far) => far.respond(request)?,
            Far::There(process) => process.request(&request)?,
        };
        match response {
            Response::Failed(message) => Err(Failure::Far(message)),
            response => Ok(response),
        }
    }

    /// The addresses of the far nodes, in the order of the connections.
    pub(crate) fn far_addresses(&mut self) -> Result<Vec<std::net::SocketAddr>, Failure> {
        match self.request(Request::Addresses)? {
            Response::Addresses(addresses) => Ok(addresses),
            other => Err(Failure::Far(format!("unexpected response {other:?}"))),
        }
    }

    /// What the sinks of the far nodes have counted.
    pub(crate) fn counts(&mut self) -> Result<Counts, Failure> {
        match self.request(Request::Counts)? {
            Response::Counts(counts) => Ok(counts),
            other => Err(Failure::Far(format!("unexpected response {other:?}"))),
        }
    }

    /// Runs `start` on the runtime of the near node.
    pub(crate) fn on_near<T: Send + 'static>(
        &self,
        start: impl FnOnce(S) -> Result<T, Failure> + Send + 'static,
    ) -> Result<T, Failure> {
        let near = self.near.clone();
        run_on(&self.near_runtime, async move { start(near) })?
    }
}

/// The far nodes, each with its runtime.
struct FarSide<S: System> {
    nodes: Vec<(Handle, S)>,
    tallies: Vec<Arc<Tally>>,
    began: Instant,
}

impl<S: System> FarSide<S> {
    /// Starts a node for each identity, on the runtime that `runtime` returns for its name.
    fn start(
        host: Ipv4Addr,
        identities: Vec<S::Identity>,
        runtime: impl Fn(&str) -> Result<Handle, Failure>,
    ) -> Result<Self, Failure> {
        let nodes = (0..).zip(identities).map(|(connection, identity)| {
            let name = workload::far(connection);
            let runtime = runtime(&name)?;
            let node = run_on(&runtime, async move { S::start(&name, host, &identity) })??;
            Ok((runtime, node))
        });
        let nodes = nodes.collect::<Result<Vec<_>, Failure>>()?;
        Ok(Self { nodes, tallies: Vec::new(), began: Instant::now() })
    }

    fn respond(&mut self, request: Request) -> Result<Response, Failure> {
        let connections = u32::try_from(self.nodes.len()).expect("connections are counted in 32 bits");
        match request {
            Request::Addresses => {
                let addresses = self.nodes.iter().map(|(_, node)| node.address());
                return addresses.collect::<Result<_, _>>().map(Response::Addresses);
            }
            Request::Connected(peer) => {
                return Ok(Response::Connected(self.nodes.iter().all(|(_, node)| node.sees(&peer))));
            }
            Request::Counts => return Ok(Response::Counts(self.counts())),
            Request::OfferSpawn => self.distribute(connections, |_, node| node.offer_spawn())?,
            Request::ServeCalls => self.distribute(connections, |_, node| node.serve_calls())?,
            Request::ProbeEcho => {
                self.distribute(connections, |connection, node| workload::probe_echo(node, connection))?;
            }
            Request::Echo(count) => self.distribute(count, |index, node| workload::echo(node, index))?,
            Request::Sink(count) => {
                let tallies: Vec<_> = (0..count).map(|_| Arc::<Tally>::default()).collect();
                self.tallies.extend(tallies.iter().cloned());
                self.distribute(count, move |index, node| {
                    workload::sink(node, index, tallies[index as usize].clone())
                })?;
            }
        }
        Ok(Response::Done)
    }

    /// Calls `start` for the indexes below `count`, each on the far node `index` modulo the number of connections.
    fn distribute(
        &self,
        count: u32,
        start: impl Fn(u32, &S) -> Result<(), Failure> + Send + Sync + 'static,
    ) -> Result<(), Failure> {
        let start = Arc::new(start);
        let connections = self.nodes.len();
        for (connection, (runtime, node)) in (0u32..).zip(&self.nodes) {
            let (node, start) = (node.clone(), start.clone());
            let mut indexes = (connection..count).step_by(connections);
            run_on(runtime, async move { indexes.try_for_each(|index| start(index, &node)) })??;
        }
        Ok(())
    }

    fn counts(&self) -> Counts {
        Counts {
            at_ns: workload::elapsed_ns(self.began),
            received: self.tallies.iter().map(|tally| tally.received.count()).sum(),
            out_of_order: self.tallies.iter().map(|tally| tally.out_of_order.count()).sum(),
            rss_peak_kib: rss_peak_kib(),
        }
    }
}

/// Runs `future` as a task of `runtime` and blocks this thread, which is not one of its workers, until it ends.
pub(crate) fn run_on<T: Send + 'static>(
    runtime: &Handle,
    future: impl Future<Output = T> + Send + 'static,
) -> Result<T, Failure> {
    let (sender, receiver) = mpsc::sync_channel(1);
    runtime.spawn(async move {
        let _ = sender.send(future.await);
    });
    receiver.recv_timeout(RESPONSE_TIMEOUT).map_err(|_| Failure::Missing("the response of a node"))
}

fn workers() -> Result<Runtime, Failure> {
    Ok(Builder::new_multi_thread().worker_threads(2).enable_all().build()?)
}

/// A single-threaded runtime that runs until the process ends.
fn single_threaded(name: &str) -> Result<Handle, Failure> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = runtime.handle().clone();
    let drive = move || runtime.block_on(std::future::pending::<()>());
    thread::Builder::new().name(name.into()).spawn(drive)?;
    Ok(handle)
}
