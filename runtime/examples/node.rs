//! A node as in production: its identity is a folder from `regatta ca`, and is reloaded when that changes.
//!
//! The arguments are the folder, the node's address, and the addresses of any other nodes:
//!
//! ```console
//! $ cargo run -p regatta --example node -- certs/nodes/paris 127.0.0.1:4002 127.0.0.1:4001
//! ```

use std::error::Error;
use std::process::ExitCode;

use regatta::cluster::StaticSeeds;
use regatta::{ClusterNode, Identity, Runtime};

#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().init();
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    tracing::error!("{error}");
    ExitCode::FAILURE
}

async fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [folder, addr, seeds @ ..] = &arguments[..] else {
        return Err("usage: node FOLDER ADDRESS [SEED]...".into());
    };
    let seeds = StaticSeeds(seeds.iter().map(|seed| seed.parse()).collect::<Result<_, _>>()?);

    let identity = Identity::watch(folder)?;
    let name = identity.node_name().ok_or("the identity names no node")?;
    let node = ClusterNode::builder(name.as_str(), Runtime::new(), &identity)
        .discovery(seeds)
        .bind(addr.parse()?)?;

    tokio::signal::ctrl_c().await?;
    node.shutdown();
    node.ended().await;
    Ok(())
}
