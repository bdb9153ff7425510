//! The services, and their clients. One client tests all the key-value services.

use std::net::SocketAddr;
use std::process::ExitCode;

use anyhow::bail;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use regatta_harness::http::{Request, Response};
use regatta_harness::linear::{self, Keyed, Register, RegisterInput, Reply};
use threads::counter::Locking;
use threads::{actix, blocking, counter, fjall, pool, rayon, sqlx, workers};

const PORT: u16 = 7000;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_program("actix", |setup| actix::run(setup.host().port(PORT), &setup.data_path()));
    behaviours.add_program("workers", |setup| workers::run(setup.host().port(PORT), &setup.data_path()));
    behaviours.add_program("blocking", |setup| blocking::run(setup.host().port(PORT), &setup.data_path()));
    behaviours.add_program("sqlx", |setup| sqlx::run(setup.host().port(PORT), &setup.data_path()));
    behaviours.add_program("rayon", |setup| rayon::run(setup.host().port(PORT), &setup.data_path()));
    behaviours.add_program("fjall", run_fjall);
    behaviours.add_client("user", Keyed(Register::default()), draw, perform);

    behaviours.add_program("pool", run_pool);
    behaviours.add_workload("reader", read_report);

    let model = linear::from_fn(0, |total: &mut u64, amount: &u64| {
        *total += amount;
        *total
    });
    behaviours.add_program("total", run_counter);
    behaviours.add_client("adder", model, |random| 1 + random.below(3), add);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

fn run_fjall(setup: Setup) -> anyhow::Result<()> {
    let settings = fjall::Settings {
        memtable_bytes_max: setup.number("memtable_bytes_max", 16_000),
        // With several workers, the first one spins while a compaction waits for another worker.
        workers: setup.number("workers", 1).try_into()?,
    };
    fjall::run(setup.host().port(PORT), &setup.data_path(), settings)
}

fn run_pool(setup: Setup) -> anyhow::Result<()> {
    pool::run(setup.host().port(PORT), setup.number("size", 1).try_into()?)
}

fn run_counter(setup: Setup) -> anyhow::Result<()> {
    let locking = match setup.text("locking").unwrap_or("once") {
        "once" => Locking::Once,
        "twice" => Locking::Twice,
        other => bail!("`locking` must be `once` or `twice`, not `{other}`"),
    };
    counter::run(setup.host().port(PORT), locking)
}

fn draw(random: &mut Random) -> (String, RegisterInput<u64>) {
    let key = format!("key-{}", random.below(10));
    if random.happens(0.5) {
        (key, RegisterInput::Read)
    } else {
        (key, RegisterInput::Write(random.below(1_000_000)))
    }
}

/// A value is a number, repeated to some size.
async fn perform(client: Client, (key, input): (String, RegisterInput<u64>)) -> Result<Reply<u64>, Failure> {
    let path = format!("/keys/{key}");
    let request = match input {
        RegisterInput::Write(number) => {
            let bytes = Random::new(number).below(client.setup.number("value_bytes_max", 100));
            Request::new("PUT", path).body(number.to_le_bytes().repeat(1 + bytes as usize / 8))
        }
        _ => Request::new("GET", path),
    };

    let response = request.send(server(&client)).await?;
    match response.status() {
        204 => Ok(Reply::Done),
        404 => Ok(None.into()),
        200 => {
            let value = response.bytes().await?;
            let number = value.first_chunk().expect("a value has a number");
            assert!(value == number.repeat(value.len() / 8), "the value of {key} is torn");
            Ok(Some(u64::from_le_bytes(*number)).into())
        }
        _ => Err(unexpected(response).await),
    }
}

async fn read_report(client: Client, _: Random) -> Result<(), Failure> {
    let response = Request::new("GET", "/report").send(server(&client)).await?;
    match response.status() {
        200 => Ok(()),
        _ => Err(unexpected(response).await),
    }
}

async fn add(client: Client, amount: u64) -> Result<u64, Failure> {
    let response = Request::new("POST", "/add").json(&amount).send(server(&client)).await?;
    match response.status() {
        200 => response.json().await,
        _ => Err(unexpected(response).await),
    }
}

fn server(client: &Client) -> SocketAddr {
    client.setup.hosts("server")[0].port(PORT)
}

async fn unexpected(response: Response) -> Failure {
    let status = response.status();
    Failure::Unknown(format!("status {status}: {}", response.text().await.unwrap_or_default()))
}
