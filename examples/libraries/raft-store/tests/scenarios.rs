//! The store as it ships, its clients, and an audit of its replicas.

use std::collections::BTreeMap;
use std::process::ExitCode;

use raft_store::Settings;
use regatta::disk::DataFolder;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use regatta_harness::http::Request;
use regatta_harness::linear::{Keyed, Register, RegisterInput, Reply};

const PORT: u16 = 7000;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("store", store);
    behaviours.add_client("user", Keyed(Register::default()), draw, perform);
    behaviours.add_audit("replicas-agree", replicas_agree);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

async fn store(setup: Setup) -> anyhow::Result<()> {
    let nodes = setup.hosts("n").into_iter();
    let settings = Settings {
        id: setup.host().number,
        nodes: nodes.map(|host| (host.number, host.port(PORT))).collect(),
        folder: DataFolder::open(setup.data_path())?,
        snapshot_every: setup.number("snapshot_every", 20),
        entries_kept: setup.number("entries_kept", 20),
        batch: setup.number("batch", 300),
    };
    raft_store::run(settings, |leads| setup.report_state("leader", leads)).await
}

fn draw(random: &mut Random) -> (String, RegisterInput<u64>) {
    let key = format!("key-{}", random.below(3));
    if random.happens(0.5) {
        (key, RegisterInput::Read)
    } else {
        (key, RegisterInput::Write(random.below(1_000_000)))
    }
}

/// Tries the nodes in turn, until one of them may have done the operation.
async fn perform(client: Client, (key, input): (String, RegisterInput<u64>)) -> Result<Reply<u64>, Failure> {
    let path = format!("/keys/{key}");
    let request = match input {
        RegisterInput::Write(value) => Request::new("PUT", path).json(&value),
        _ => Request::new("GET", path),
    };

    let mut nodes = client.setup.hosts("n");
    Random::new(client.id).shuffle(&mut nodes);
    for node in nodes {
        let response = match request.send(node.port(PORT)).await {
            Err(Failure::NoEffect(_)) => continue,
            sent => sent?,
        };
        match response.status() {
            200 => return Ok(response.json::<Option<u64>>().await?.into()),
            204 => return Ok(Reply::Done),
            503 => {}
            status => return Err(Failure::Unknown(format!("status {status}"))),
        }
    }
    Err(Failure::NoEffect("no node leads".to_owned()))
}

async fn replicas_agree(setup: Setup) -> Result<(), String> {
    let mut replicas: Vec<BTreeMap<String, u64>> = Vec::new();
    for node in setup.hosts("n") {
        let request = Request::new("GET", "/replica");
        let replica = async { request.send(node.port(PORT)).await?.json().await };
        let replica = replica.await;
        replicas.push(replica.map_err(|error| format!("{}: {error}", node.name))?);
    }

    if replicas.iter().all(|replica| *replica == replicas[0]) {
        Ok(())
    } else {
        Err(format!("the replicas differ: {replicas:?}"))
    }
}
