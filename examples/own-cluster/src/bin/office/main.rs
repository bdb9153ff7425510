//! The box office as it is deployed: a node, and the commands that are run in its container.

mod commands;
mod forget;

use std::error::Error;
use std::process::ExitCode;

use forget::Forget;
use own_cluster::ledger::Ledger;
use own_cluster::seller;
use regatta::disk::DataFolder;
use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{NodeSettings, Runtime, ServerRef};

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();

    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let done = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["serve", data] => serve(data).await,
        ["ready"] => commands::ready(),
        ["buy"] => commands::buy().await,
        ["forget", node] => commands::forget(node).await,
        _ => Err("usage: office serve FOLDER | ready | buy | forget NODE".into()),
    };

    let Err(error) = done else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

/// Runs a node until SIGTERM. Its settings come from `REGATTA_*` variables.
async fn serve(data: &str) -> Result<(), Box<dyn Error>> {
    let settings = NodeSettings::load()?;
    let folder = DataFolder::open(data)?;
    let node = settings.start(Runtime::new()).await?;
    let left = node.leave_on_signal(settings.leave_within());

    if node.id().name.as_str() == FIRST_NODE {
        let options = ServerOptions::named("ledger");
        let ledger = ChildSpec::server::<Ledger>("ledger", options, move || folder.clone());
        node.runtime().start::<Supervisor>(SupervisorSpec::new(Strategy::OneForOne).child(ledger)).await?;
    }
    node.runtime().start_with::<Forget>(ServerOptions::named("forget"), node.clone()).await?;
    seller::stand_by_with(&node, ServerRef::on(FIRST_NODE, "ledger")?);

    left.await;
    Ok(())
}

/// The node that a cluster of any size has. It keeps the ledger.
const FIRST_NODE: &str = "office-0";
