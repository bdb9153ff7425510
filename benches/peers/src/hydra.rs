//! hydra 0.1.40: Erlang-like processes on tokio, over TCP with a shared secret and without encryption.
//!
//! An operating-system process is one node, so hydra supports only the layouts with two processes, and one connection. A node
//! does not report when it listens, so `connect` retries.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use hydra::{Message, Node, NodeOptions, NodeState, Process};
use serde_bytes::ByteBuf;

use crate::layout::Layout;
use crate::process;
use crate::workload::{Failure, Features, Mailbox, System, far};

/// The layouts with one node per process.
pub(crate) const LAYOUTS: &[Layout] = &[Layout::TwoProcesses, Layout::TwoProcesses1w];

/// The shared secret of all nodes.
const COOKIE: &str = "peers";
/// The time between two attempts to connect.
const AGAIN: Duration = Duration::from_millis(20);

/// The node of this process.
#[derive(Clone)]
pub(crate) struct Hydra {
    address: SocketAddr,
    /// The node at the other end of the connection.
    other: Arc<OnceLock<Node>>,
}

/// The mailbox of the running process, which needs no handle.
pub(crate) struct HydraMailbox;

impl Mailbox for HydraMailbox {
    type Message = ByteBuf;

    async fn recv(&mut self) -> Option<ByteBuf> {
        match Process::receive().await {
            Message::User(body) => Some(body),
            Message::System(_) => None,
        }
    }
}

impl System for Hydra {
    const NAME: &'static str = "hydra";
    const FEATURES: Features = Features { bulk: true, ..Features::MESSAGES };
    type Authority = ();
    type Identity = ();
    type Mailbox = HydraMailbox;

    fn authority() -> Result<(), Failure> {
        Ok(())
    }

    fn issue((): &(), _name: &str) -> Result<(), Failure> {
        Ok(())
    }

    fn start(name: &str, _: Ipv4Addr, (): &()) -> Result<Self, Failure> {
        // Processes of hydra panic when a connection ends, as at the end of every trial.
        process::hush("hydra-0.1.40");
        // hydra needs a port number. This one is free again after the statement.
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?;
        Node::set_cookie(COOKIE);
        Node::start(name, NodeOptions::new().listen_address(address).broadcast_address(address));
        Ok(Self { address, other: Arc::default() })
    }

    fn address(&self) -> Result<SocketAddr, Failure> {
        Ok(self.address)
    }

    async fn connect(&self, address: SocketAddr) -> Result<(), Failure> {
        while !self.sees(&far(0)) {
            Node::connect((far(0), address));
            tokio::time::sleep(AGAIN).await;
        }
        Ok(())
    }

    fn sees(&self, peer: &str) -> bool {
        Node::list_by_state(NodeState::Connected).iter().any(|node| node.name() == Some(peer))
    }

    fn process<F, Fut>(&self, name: &str, body: F) -> Result<(), Failure>
    where
        F: FnOnce(HydraMailbox) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let process = Process::spawn(body(HydraMailbox));
        let failed = |error| Failure::system("register a process", format!("{error:?}"));
        Process::register(process, name).map_err(failed)
    }

    async fn send(&self, to: &str, name: &str, payload: &[u8]) -> Result<(), Failure> {
        let other = match self.other.get() {
            Some(other) => other,
            None => {
                let nodes = Node::list_by_state(NodeState::Connected);
                let found = nodes.into_iter().find(|node| node.name() == Some(to));
                self.other.get_or_init(|| found.expect("processes start after the connection"))
            }
        };
        Process::send((name.to_owned(), other.clone()), ByteBuf::from(payload));
        Ok(())
    }

    fn offer_spawn(&self) -> Result<(), Failure> {
        Err(Failure::system("spawn_remote", "hydra cannot start processes on other nodes"))
    }

    async fn spawn_remote(&self, _to: &str) -> Result<(), Failure> {
        self.offer_spawn()
    }

    async fn shutdown(self) {
        Node::stop();
    }
}
