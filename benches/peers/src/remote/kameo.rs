//! kameo 0.22.2 with its feature `remote`: the actors of kameo on nodes of libp2p, over TCP, encrypted with Noise and
//! multiplexed with Yamux.
//!
//! The node is that of kameo's `bootstrap` with the default configuration, except that it dials a given address instead of using
//! multicast, and listens on loopback only. A process is an actor with the default mailbox of 64 messages. Its name is
//! registered in the Kademlia table of the nodes and looked up once.
//!
//! Each message is a request and a response of libp2p on a new stream. It is sent with `send_ack`, which waits until the message
//! is in the mailbox, so each sender has one message in flight. Plain `send` costs the same but does not wait, and a connection
//! drops everything beyond 100 streams, so that a flood would lose most messages or stall. The 100 streams also limit the
//! pairs of client and echo ([`IN_FLIGHT_MAX`]). `bulk` is not measured, because a request may have at most 1 MiB with its
//! encoding.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use kameo::actor::{ActorRef, RemoteActorRef, Spawn};
use kameo::message::{Context, Message};
use kameo::remote::{Behaviour, messaging};
use kameo::{Actor, RemoteActor, remote_message};
use libp2p::futures::StreamExt;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, Swarm, SwarmBuilder, noise, tcp, yamux};
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;
use tokio::sync::{mpsc, oneshot};

use super::body::{Body, Now, SlotMailbox};
use super::{AGAIN, Known, free_address};
use crate::process;
use crate::workload::{Failure, Features, System};

/// Most pairs of client and echo: the highest measured number for which the default of 100 streams suffices.
pub(crate) const IN_FLIGHT_MAX: u32 = 64;

/// The node of this process.
#[derive(Clone)]
pub(crate) struct Kameo {
    address: SocketAddr,
    /// Requests to connect.
    dials: mpsc::UnboundedSender<Dial>,
    /// Whether the node is connected.
    connected: Arc<AtomicBool>,
    known: Known<RemoteActorRef<Process>>,
}

/// A request to connect.
struct Dial {
    address: Multiaddr,
    done: oneshot::Sender<Result<(), Failure>>,
}

/// An actor that runs a process of the workload.
#[derive(RemoteActor)]
struct Process(Body);

impl Actor for Process {
    type Args = Body;
    type Error = Infallible;

    async fn on_start(mut body: Body, myself: ActorRef<Self>) -> Result<Self, Infallible> {
        if body.begin().await == Now::Ended {
            myself.kill();
        }
        Ok(Self(body))
    }
}

#[remote_message]
impl Message<ByteBuf> for Process {
    type Reply = ();

    async fn handle(&mut self, message: ByteBuf, context: &mut Context<Self, ()>) {
        if self.0.handle(message.into_vec()).await == Now::Ended {
            context.stop();
        }
    }
}

/// Tests whether a process is reachable, before the measurement.
#[derive(Serialize, Deserialize)]
struct Hello;

#[remote_message]
impl Message<Hello> for Process {
    type Reply = ();

    async fn handle(&mut self, Hello: Hello, _: &mut Context<Self, ()>) {}
}

impl System for Kameo {
    const NAME: &'static str = "kameo";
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

    fn start(_name: &str, _: Ipv4Addr, (): &()) -> Result<Self, Failure> {
        // A node panics if its runtime ends while it delivers a message, as at the end of a trial.
        process::hush("kameo-0.22.2");
        let address = free_address()?;
        let swarm = swarm(address)?;
        let (dials, asked) = mpsc::unbounded_channel();
        let connected = Arc::new(AtomicBool::new(false));
        tokio::spawn(run(swarm, asked, connected.clone()));
        Ok(Self { address, dials, connected, known: Known::none() })
    }

    fn address(&self) -> Result<SocketAddr, Failure> {
        Ok(self.address)
    }

    async fn connect(&self, address: SocketAddr) -> Result<(), Failure> {
        let (done, answer) = oneshot::channel();
        let dial = Dial { address: multiaddr(address), done };
        self.dials.send(dial).map_err(|error| Failure::system("dial", error))?;
        answer.await.map_err(|error| Failure::system("dial", error))?
    }

    fn sees(&self, _peer: &str) -> bool {
        // There is only one connection.
        self.connected.load(Relaxed)
    }

    fn process<F, Fut>(&self, name: &str, body: F) -> Result<(), Failure>
    where
        F: FnOnce(SlotMailbox) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let (process, name) = (Process::spawn(Body::new(body)), name.to_owned());
        tokio::spawn(async move {
            if let Err(error) = process.register(name.as_str()).await {
                // The near node now waits until the deadline of the trial, so the cause is printed here.
                eprintln!("kameo: cannot register {name}: {error}");
            }
        });
        Ok(())
    }

    async fn send(&self, _to: &str, name: &str, payload: &[u8]) -> Result<(), Failure> {
        let (payload, failed) = (ByteBuf::from(payload), |error| Failure::system("tell", error));
        if let Some(process) = self.known.get(name) {
            return process.tell(&payload).send_ack().await.map_err(failed);
        }
        let process = find(name).await?;
        process.tell(&payload).send_ack().await.map_err(failed)?;
        self.known.keep(name, process);
        Ok(())
    }

    fn offer_spawn(&self) -> Result<(), Failure> {
        Err(Failure::system("spawn_remote", "kameo cannot start processes on other nodes"))
    }

    async fn spawn_remote(&self, _to: &str) -> Result<(), Failure> {
        self.offer_spawn()
    }

    async fn shutdown(self) {}
}

/// The node for the actors of this process, which listens at `address`.
fn swarm(address: SocketAddr) -> Result<Swarm<Behaviour>, Failure> {
    let secured = SwarmBuilder::with_new_identity().with_tokio().with_tcp(
        tcp::Config::default(),
        noise::Config::new,
        yamux::Config::default,
    );
    let secured = secured.map_err(|error| Failure::system("set up a transport", error))?;
    let built =
        secured.with_behaviour(|key| Behaviour::new(key.public().to_peer_id(), messaging::Config::default()));
    let mut swarm = built.map_err(|error| Failure::system("set up a node", error))?.build();
    swarm.behaviour().try_init_global().map_err(|error| Failure::system("start a node", error))?;
    swarm.listen_on(multiaddr(address)).map_err(|error| Failure::system("listen", error))?;
    Ok(swarm)
}

/// Runs the node. It accepts requests to connect until it is connected.
async fn run(
    mut swarm: Swarm<Behaviour>,
    mut dials: mpsc::UnboundedReceiver<Dial>,
    connected: Arc<AtomicBool>,
) {
    let mut dialling = None;
    while !connected.load(Relaxed) {
        tokio::select! {
            Some(Dial { address, done }) = dials.recv() => match swarm.dial(address) {
                Ok(()) => dialling = Some(done),
                Err(error) => drop(done.send(Err(Failure::system("dial", error)))),
            },
            event = swarm.select_next_some() => match event {
                SwarmEvent::ConnectionEstablished { peer_id, endpoint, .. } => {
                    // With multicast, both nodes would already have the address.
                    swarm.add_peer_address(peer_id, endpoint.get_remote_address().clone());
                    connected.store(true, Relaxed);
                    if let Some(done) = dialling.take() {
                        let _ = done.send(Ok(()));
                    }
                }
                SwarmEvent::OutgoingConnectionError { error, .. } => {
                    if let Some(done) = dialling.take() {
                        let _ = done.send(Err(Failure::system("dial", error)));
                    }
                }
                _ => {}
            },
        }
    }
    loop {
        swarm.select_next_some().await;
    }
}

/// The actor `name`. Retries until its registration has arrived and its node accepts messages for it; earlier messages would
/// be lost.
async fn find(name: &str) -> Result<RemoteActorRef<Process>, Failure> {
    let failed = |error| Failure::system("look up a process", error);
    loop {
        if let Some(process) = RemoteActorRef::<Process>::lookup(name).await.map_err(failed)?
            && process.tell(&Hello).send_ack().await.is_ok()
        {
            return Ok(process);
        }
        tokio::time::sleep(AGAIN).await;
    }
}

fn multiaddr(address: SocketAddr) -> Multiaddr {
    Multiaddr::from(address.ip()).with(Protocol::Tcp(address.port()))
}
