//! The crate `regatta`, with its defaults except for `connect_all(false)`.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use ::regatta::actor::SpawnOptions;
use ::regatta::net::{PathKind, TcpMode};
use ::regatta::server::ServerOptions;
use ::regatta::{
    Bytes, ClusterCa, ClusterNode, Context, ExitReason, Identity, Next, ReplyTo, Runtime, Server, ServerRef,
};

use crate::calls::{self, Put};
use crate::clients::Client;
use crate::workload::{Failure, Features, Mailbox, System};

/// Spins only on a runtime with one worker, the default.
pub(crate) const DEFAULT: u8 = 0;
/// Never spins.
pub(crate) const SLEEPS: u8 = 1;
/// Also spins on a runtime with several workers.
pub(crate) const SPINS: u8 = 2;
/// Prefers TCP.
pub(crate) const TCP: u8 = 3;

/// The time that [`SPINS`] spins before it sleeps, as by default.
const SPIN: Duration = Duration::from_micros(100);

/// A node of Regatta; `SETUP` is one of the constants above.
#[derive(Clone)]
pub(crate) struct Regatta<const SETUP: u8>(ClusterNode);

/// A mailbox of Regatta.
pub(crate) struct RegattaMailbox(Context);

impl Mailbox for RegattaMailbox {
    type Message = Bytes;

    async fn recv(&mut self) -> Option<Bytes> {
        self.0.recv().await.message()
    }
}

/// Keeps nothing, so that the calls are all that is measured.
struct Store;

impl Server for Store {
    type Args = ();
    type Call = Put;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, put: Put, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(put.id);
        Next::Continue
    }
}

impl<const SETUP: u8> System for Regatta<SETUP> {
    const NAME: &'static str = match SETUP {
        SLEEPS => "regatta-sleeps",
        SPINS => "regatta-spins",
        TCP => "regatta-tcp",
        _ => "regatta",
    };
    const FEATURES: Features =
        Features { spawn: true, handshake: true, bulk: true, reliable: true, calls: true };
    type Authority = ClusterCa;
    type Identity = Identity;
    type Mailbox = RegattaMailbox;

    fn authority() -> Result<ClusterCa, Failure> {
        ClusterCa::generate().map_err(|error| Failure::system("generate a CA", error))
    }

    fn issue(authority: &ClusterCa, name: &str) -> Result<Identity, Failure> {
        authority.issue(name).map_err(|error| Failure::system("issue a certificate", error))
    }

    fn start(name: &str, host: Ipv4Addr, identity: &Identity) -> Result<Self, Failure> {
        let address = SocketAddr::from((host, 0));
        // As on the other systems, far nodes are not connected to each other.
        let mut builder = ClusterNode::builder(name, Runtime::new(), identity).connect_all(false);
        match SETUP {
            SLEEPS => builder = builder.spin(Duration::ZERO),
            SPINS => builder = builder.spin(SPIN),
            TCP => builder = builder.tcp(TcpMode::Prefer),
            _ => {}
        }
        builder.bind(address).map(Self).map_err(|error| Failure::system("bind", error))
    }

    fn address(&self) -> Result<SocketAddr, Failure> {
        self.0.local_addr().map_err(|error| Failure::system("local_addr", error))
    }

    async fn connect(&self, address: SocketAddr) -> Result<(), Failure> {
        let far = self.0.connect(address).await.map_err(|error| Failure::system("connect", error))?;
        if SETUP == TCP && self.0.path_to(far.id().name.as_str()) != Some(PathKind::Tcp) {
            return Err(Failure::system("connect", "the node has fallen back to UDP"));
        }
        Ok(())
    }

    fn sees(&self, peer: &str) -> bool {
        self.0.peers().iter().any(|name| name == peer)
    }

    fn process<F, Fut>(&self, name: &str, body: F) -> Result<(), Failure>
    where
        F: FnOnce(RegattaMailbox) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static,
    {
        let runtime = self.0.runtime();
        // The process starts after its name is registered, because replies may arrive at once.
        let held = SpawnOptions { held: true, ..SpawnOptions::default() };
        let handle = runtime.spawn_with(held, |context| body(RegattaMailbox(context)));
        runtime.register(name, handle.pid()).map_err(|error| Failure::system("register", error))?;
        runtime.release(handle.pid());
        Ok(())
    }

    async fn send(&self, to: &str, name: &str, payload: &[u8]) -> Result<(), Failure> {
        self.0.send(to, name, payload).await.map_err(|error| Failure::system("send", error))
    }

    fn offer_spawn(&self) -> Result<(), Failure> {
        self.0.register_spawnable("brief", |runtime, _| runtime.spawn(|_| async {}).pid());
        Ok(())
    }

    async fn spawn_remote(&self, to: &str) -> Result<(), Failure> {
        let pid = self.0.spawn_remote(to, "brief", Vec::new()).await;
        pid.map(drop).map_err(|error| Failure::system("spawn_remote", error))
    }

    fn serve_calls(&self) -> Result<(), Failure> {
        self.0.runtime().spawn_server::<Store>(ServerOptions::named(calls::SERVER), ());
        Ok(())
    }

    fn caller(&self, to: &str, client: Arc<Client>) -> Result<(), Failure> {
        let store = ServerRef::<Store>::on(to, calls::SERVER);
        let store = store.map_err(|error| Failure::system("name the server", error))?;
        self.0.runtime().spawn(move |context| async move {
            loop {
                let reply = context.call(&store, Put::next(&client)).await;
                if !calls::replied(&client, reply.map_err(|error| Failure::system("call", error))) {
                    break;
                }
            }
        });
        Ok(())
    }

    async fn shutdown(self) {
        self.0.shutdown();
        self.0.ended().await;
    }
}
