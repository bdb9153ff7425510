//! The service of `docs/DEPLOY.md`. Its servers print what happens to them, a line each.

use std::error::Error;
use std::time::{Duration, SystemTime};

use regatta::cluster::{FencingToken, NotReady, Quorum};
use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Context, ExitReason, Next, NodeSettings, ReplyTo, Runtime, Server, ServerRef};

pub(crate) const NODES: [&str; 3] = ["a", "b", "c"];

pub(crate) fn run() {
    main().expect("the node runs");
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().init();
    let settings = NodeSettings::load()?;
    let node = settings.start(Runtime::new()).await?;
    let left = node.leave_on_signal(settings.leave_within());

    // A supervised server on each node, and one server in the whole cluster.
    let args = node.clone();
    let shard = ChildSpec::server::<Shard>("shard", ServerOptions::named("shard"), move || args.clone());
    node.runtime().start::<Supervisor>(SupervisorSpec::new(Strategy::OneForOne).child(shard)).await?;
    node.run_unique_server::<Billing>("billing", Quorum::default(), |token| token)?;

    tracing::info!("{}", node.ready().await);
    left.await?;
    Ok(())
}

/// Microseconds since 1970, which all processes of one machine agree on.
pub(crate) fn now() -> u128 {
    SystemTime::UNIX_EPOCH.elapsed().expect("it is after 1970").as_micros()
}

pub(crate) fn tell(event: &str) {
    println!("\nevent {} {event}", now());
}

struct Shard;

impl Server for Shard {
    type Args = ClusterNode;
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init(node: ClusterNode, ctx: &mut Context) -> Result<Self, ExitReason> {
        ctx.trap_exit(true);
        tokio::spawn(async move {
            node.ready().await;
            tell("ready");
            for peer in NODES {
                tokio::spawn(load(node.clone(), peer, ServerRef::<Self>::on(peer, "shard").expect("names")));
            }
            load(node, "billing", ServerRef::<Billing>::global("billing").expect("a name")).await;
        });
        Ok(Self)
    }

    async fn call(&mut self, number: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(number);
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        tokio::time::sleep(SAVING).await;
        tell("shard-saved");
    }
}

struct Billing;

impl Server for Billing {
    type Args = FencingToken;
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init(token: FencingToken, _: &mut Context) -> Result<Self, ExitReason> {
        tell(&format!("billing-started {}", token.raw()));
        Ok(Self)
    }

    async fn call(&mut self, number: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(number);
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        tokio::time::sleep(SAVING).await;
        tell("billing-saved");
    }
}

impl Drop for Billing {
    fn drop(&mut self) {
        tell("billing-ended");
    }
}

/// Calls a server again and again, until this node leaves.
async fn load<S: Server<Call = u64, Reply = u64>>(node: ClusterNode, target: &str, server: ServerRef<S>) {
    let mut answered = 0;
    while node.readiness().reasons() != [NotReady::Leaving] {
        let begun = now();
        match node.runtime().call_timeout(&server, answered, Duration::from_secs(60)).await {
            Ok(reply) if reply == answered => answered += 1,
            Ok(_) => tell("wrong-reply"),
            Err(error) => {
                tell(&format!("failed {target} {begun} {} {error}", error.may_have_happened()));
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    tell(&format!("answered {answered}"));
}

/// How long `terminate` takes.
const SAVING: Duration = Duration::from_millis(200);
