//! ractor_cluster 0.16.5: the actors of ractor on nodes that connect over TCP, with a shared cookie and, by default, without
//! encryption.
//!
//! A process is an actor in a process group with its name, because nodes exchange groups but not names. The group is looked up
//! once. Messages are `Vec<u8>`, which ractor does not encode, and are sent by `cast`, which does not wait. They pass the
//! local proxy of the actor, the actors of the session and the connection, and a task that writes everything pending at once.
//! None of these queues is bounded. A second of 1 MiB messages would exceed the memory of a trial, so `bulk` is not measured.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use ractor::{Actor, ActorProcessingErr, ActorRef, ActorRuntime, pg};
use ractor_cluster::node::NodeServerSessionInformation;
use ractor_cluster::{NodeEventSubscription, NodeServer, NodeServerMessage, client_connect};

use super::body::{Body, Now, SlotMailbox};
use super::{AGAIN, Known, free_address};
use crate::workload::{Failure, Features, System, far};

/// The shared secret of all nodes.
const COOKIE: &str = "peers";
/// The part of a node's name after the `@`.
const HOST: &str = "localhost";

/// The node of this process.
#[derive(Clone)]
pub(crate) struct Ractor {
    server: ActorRef<NodeServerMessage>,
    address: SocketAddr,
    connected: Connected,
    known: Known<ActorRef<Vec<u8>>>,
}

/// The names of the nodes with a ready connection, as reported by the server of the node.
#[derive(Clone, Default)]
struct Connected(Arc<Mutex<Vec<String>>>);

impl NodeEventSubscription for Connected {
    fn node_session_opened(&self, _session: NodeServerSessionInformation) {}

    fn node_session_disconnected(&self, _session: NodeServerSessionInformation) {}

    fn node_session_authenticated(&self, _session: NodeServerSessionInformation) {}

    fn node_session_ready(&self, session: NodeServerSessionInformation) {
        if let Some(peer) = session.peer_name {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).push(peer.name);
        }
    }
}

/// An actor that runs a process of the workload.
struct Process;

impl Actor for Process {
    type Msg = Vec<u8>;
    type State = Body;
    type Arguments = (String, Body);

    async fn pre_start(
        &self,
        myself: ActorRef<Vec<u8>>,
        (name, body): (String, Body),
    ) -> Result<Body, ActorProcessingErr> {
        pg::join(name, vec![myself.get_cell()]);
        Ok(body)
    }

    async fn post_start(&self, myself: ActorRef<Vec<u8>>, body: &mut Body) -> Result<(), ActorProcessingErr> {
        if body.begin().await == Now::Ended {
            myself.stop(None);
        }
        Ok(())
    }

    async fn handle(
        &self,
        myself: ActorRef<Vec<u8>>,
        message: Vec<u8>,
        body: &mut Body,
    ) -> Result<(), ActorProcessingErr> {
        if body.handle(message).await == Now::Ended {
            myself.stop(None);
        }
        Ok(())
    }
}

impl System for Ractor {
    const NAME: &'static str = "ractor-cluster";
    const FEATURES: Features = Features::MESSAGES;
    type Authority = ();
    type Identity = ();
    type Mailbox = SlotMailbox;

    fn authority() -> Result<(), Failure> {
        Ok(())
    }

    fn issue((): &(), _name: &str) -> Result<(), Failure> {
        Ok(())
    }

    fn start(name: &str, _: Ipv4Addr, (): &()) -> Result<Self, Failure> {
        let failed = |error| Failure::system("start a node", error);
        let address = free_address()?;
        let server = NodeServer::new(address.port(), COOKIE.into(), name.into(), HOST.into(), None, None);
        let (server, started) =
            ActorRuntime::spawn_instant(None, server.with_listen_addr(address.ip()), ()).map_err(failed)?;
        let connected = Connected::default();
        let subscribe = NodeServerMessage::SubscribeToEvents {
            id: "connected".into(),
            subscription: Box::new(connected.clone()),
        };
        server.cast(subscribe).map_err(|error| Failure::system("subscribe to connections", error))?;
        tokio::spawn(async move {
            if let Ok(Err(error)) = started.await {
                // The connecting side reports no cause, so it is printed here.
                eprintln!("ractor-cluster: cannot start a node: {error}");
            }
        });
        Ok(Self { server, address, connected, known: Known::none() })
    }

    fn address(&self) -> Result<SocketAddr, Failure> {
        Ok(self.address)
    }

    async fn connect(&self, address: SocketAddr) -> Result<(), Failure> {
        // The other node does not report when it listens.
        while client_connect(&self.server, address).await.is_err() {
            tokio::time::sleep(AGAIN).await;
        }
        while !self.sees(&far(0)) {
            tokio::time::sleep(AGAIN).await;
        }
        Ok(())
    }

    fn sees(&self, peer: &str) -> bool {
        let connected = self.connected.0.lock().unwrap_or_else(PoisonError::into_inner);
        connected.iter().any(|name| name.split_once('@').is_some_and(|(name, _)| name == peer))
    }

    fn process<F, Fut>(&self, name: &str, body: F) -> Result<(), Failure>
    where
        F: FnOnce(SlotMailbox) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let started = ActorRuntime::spawn_instant(None, Process, (name.into(), Body::new(body)));
        started.map(drop).map_err(|error| Failure::system("start a process", error))
    }

    async fn send(&self, _to: &str, name: &str, payload: &[u8]) -> Result<(), Failure> {
        let cast = |actor: &ActorRef<Vec<u8>>| {
            actor.cast(payload.into()).map_err(|error| Failure::system("cast", error))
        };
        if let Some(actor) = self.known.get(name) {
            return cast(actor);
        }
        let actor = find(name).await;
        cast(&actor)?;
        self.known.keep(name, actor);
        Ok(())
    }

    fn offer_spawn(&self) -> Result<(), Failure> {
        Err(Failure::system("spawn_remote", "ractor cannot start processes on other nodes"))
    }

    async fn spawn_remote(&self, _to: &str) -> Result<(), Failure> {
        self.offer_spawn()
    }

    async fn shutdown(self) {
        self.server.stop(None);
    }
}

/// The remote actor in the group `name`. Groups are synchronized with a delay, and there is no event for the first remote
/// member.
async fn find(name: &str) -> ActorRef<Vec<u8>> {
    let group = name.to_owned();
    loop {
        let members = pg::get_members(&group);
        if let Some(actor) = members.into_iter().find(|actor| !actor.get_id().is_local()) {
            return actor.into();
        }
        tokio::time::sleep(AGAIN).await;
    }
}
