//! One node: `raft-store FOLDER NUMBER ADDRESS…`. The addresses are those of all nodes, and the first has the number 1.

use anyhow::{Context, ensure};
use raft_store::Settings;
use regatta::disk::DataFolder;

const USAGE: &str = "usage: raft-store FOLDER NUMBER ADDRESS…";

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args().skip(1);
    let folder = arguments.next().context(USAGE)?;
    let id = arguments.next().context(USAGE)?.parse().context(USAGE)?;
    let addresses = arguments.map(|address| address.parse());
    let addresses: Vec<_> = addresses.collect::<Result<_, _>>().context(USAGE)?;
    ensure!((1..=addresses.len() as u64).contains(&id), USAGE);

    let settings = Settings {
        id,
        nodes: (1..).zip(addresses).collect(),
        folder: DataFolder::open(folder)?,
        snapshot_every: 1000,
        entries_kept: 1000,
        batch: 300,
    };
    raft_store::run(settings, |_| ()).await
}
