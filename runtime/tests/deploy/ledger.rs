//! A service with a global store and a global leader. Its count is on disk only between their lives, so each hand-over must be in order.

use std::error::Error;
use std::path::PathBuf;
use std::time::Duration;

use regatta::prelude::*;

use crate::service::tell;

/// The variable that names the file of the store.
pub(crate) const FILE: &str = "DEPLOY_TEST_LEDGER";
const CALLERS: usize = 20;

#[tokio::main]
pub(crate) async fn run(file: PathBuf) -> Result<(), Box<dyn Error>> {
    let settings = NodeSettings::load()?;
    let node = settings.start(Runtime::new()).await?;
    let left = node.leave_on_signal(settings.leave_within());

    let spec = SupervisorSpec::new(Strategy::RestForOne)
        .child(ChildSpec::global_server::<Store>("store", ServerOptions::default(), move || file.clone()))
        .child(ChildSpec::global_server::<Leader>("leader", ServerOptions::default(), || ()));
    node.runtime().start::<Supervisor>(spec).await?;
    node.ready().await;
    tell("ready");

    for _ in 0..CALLERS {
        tokio::spawn(add(node.clone()));
    }
    left.await?;
    Ok(())
}

/// Adds one again and again, until this node leaves.
async fn add(node: ClusterNode) {
    let leader = ServerRef::<Leader>::global("leader").expect("a name");
    let mut acknowledged = 0_u64;
    while node.time_to_leave().is_none() {
        match node.runtime().call_timeout(&leader, (), Duration::from_secs(60)).await {
            Ok(()) => acknowledged += 1,
            Err(error) if error.may_have_happened() => tell(&format!("uncertain {error}")),
            Err(_) => {}
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    tell(&format!("answered {acknowledged}"));
}

struct Store {
    file: PathBuf,
    count: u64,
}

impl Server for Store {
    type Args = PathBuf;
    type Call = u64;
    type Reply = ();
    type Cast = ();

    async fn init(file: PathBuf, _: &mut Context) -> Result<Self, ExitReason> {
        let count = std::fs::read_to_string(&file).expect("the test has made it").parse().expect("a number");
        Ok(Self { file, count })
    }

    async fn call(&mut self, more: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.count += more;
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        tokio::time::sleep(SAVING).await;
        std::fs::write(&self.file, self.count.to_string()).expect("it is saved");
    }
}

struct Leader {
    unsaved: u64,
}

impl Server for Leader {
    type Args = ();
    type Call = ();
    type Reply = ();
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        tell("leading");
        Ok(Self { unsaved: 0 })
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.unsaved += 1;
        caller.reply(());
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, ctx: &mut Context) {
        tokio::time::sleep(SAVING).await;
        let store = ServerRef::<Store>::global("store").expect("a name");
        ctx.call(&store, self.unsaved).await.expect("the store ends after its leader");
    }
}

/// How long `terminate` takes.
const SAVING: Duration = Duration::from_millis(100);
