//! Measures typed calls between two nodes on loopback: `cargo bench --bench calls -- --rounds 5 --millis 1000 get rows`.
//! Without names, runs all workloads.
//!
//! Each node has a thread of its own, and every reply is checked. The file uses only what the last release has, so that a
//! copy of it measures that too.
//!
//! In `ping`, one caller sends a number. The other workloads have 64 callers, which send a number (`get`), send a
//! struct (`put`), receive 20 structs (`rows`) or transfer 1 KiB of bytes (`blob`).

use std::error::Error;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use regatta::server::ServerOptions;
use regatta::{ClusterNode, Context, ExitReason, Identity, Next, ReplyTo, Runtime, Server, ServerRef};
use regatta_benches::median;
use serde::{Deserialize, Serialize};

type Outcome<T> = Result<T, Box<dyn Error>>;

/// What the callers ask, and how many of them wait for a reply at a time.
struct Workload {
    name: &'static str,
    callers: u64,
    request: fn(u64) -> Ask,
}

const WORKLOADS: [Workload; 5] = [
    Workload { name: "ping", callers: 1, request: Ask::Get },
    Workload { name: "get", callers: 64, request: Ask::Get },
    Workload { name: "put", callers: 64, request: |id| Ask::Put { row: row(id), ttl_ms: Some(5_000) } },
    Workload { name: "rows", callers: 64, request: |from| Ask::List { from, count: 20 } },
    Workload { name: "blob", callers: 64, request: |id| Ask::Upload { id, data: vec![0xa5; 1_024] } },
];

#[derive(Serialize, Deserialize)]
enum Ask {
    Get(u64),
    Put { row: Row, ttl_ms: Option<u32> },
    List { from: u64, count: u64 },
    Upload { id: u64, data: Vec<u8> },
}

#[derive(Serialize, Deserialize)]
enum Answer {
    Done(u64),
    Rows(Vec<Row>),
}

#[derive(Serialize, Deserialize)]
struct Row {
    id: u64,
    name: String,
    price: f64,
    in_stock: bool,
}

fn row(id: u64) -> Row {
    Row { id, name: "a pound of apples".to_owned(), price: 2.5, in_stock: true }
}

/// Keeps nothing, so that the calls are all that is measured.
struct Store;

impl Server for Store {
    type Args = ();
    type Call = Ask;
    type Reply = Answer;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(match ask {
            Ask::Get(id) | Ask::Put { row: Row { id, .. }, .. } | Ask::Upload { id, .. } => Answer::Done(id),
            Ask::List { from, count } => Answer::Rows((from..from + count).map(row).collect()),
        });
        Next::Continue
    }
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    // `cargo test --benches` only checks that the program runs.
    if arguments.iter().any(|argument| argument == "--test" || argument == "--list") {
        return ExitCode::SUCCESS;
    }
    match report(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            say(&format!("{problem}\nUsage: calls [--rounds N] [--millis N] [ping|get|put|rows|blob]…"));
            ExitCode::FAILURE
        }
    }
}

fn report(arguments: &[String]) -> Outcome<()> {
    let mut rounds = 3;
    let mut millis = 1_000;
    let mut chosen = Vec::new();
    let mut arguments = arguments.iter();
    while let Some(argument) = arguments.next() {
        let mut number = || -> Outcome<u64> { Ok(arguments.next().ok_or("a number is missing")?.parse()?) };
        match argument.as_str() {
            // Added by Cargo.
            "--bench" => {}
            "--rounds" => rounds = number()?,
            "--millis" => millis = number()?,
            name => chosen.push(
                WORKLOADS
                    .iter()
                    .find(|known| known.name == name)
                    .ok_or(format!("there is no workload {name}"))?,
            ),
        }
    }
    if chosen.is_empty() {
        chosen.extend(&WORKLOADS);
    }

    say(&format!("typed calls between two nodes: {rounds} rounds of {millis} ms"));
    say(&format!("{:<8} {:>8} {:>12} {:>12} {:>12}  unit", "workload", "callers", "median", "min", "max"));
    for workload in chosen {
        let trials = (0..rounds).map(|_| trial(workload, Duration::from_millis(millis)));
        let rates = trials.collect::<Outcome<Vec<f64>>>()?;
        let median = median(&rates).ok_or("there must be a round")?;
        let min = rates.iter().copied().fold(median, f64::min);
        let max = rates.iter().copied().fold(median, f64::max);
        say(&format!(
            "{:<8} {:>8} {median:>12.0} {min:>12.0} {max:>12.0}  calls/s",
            workload.name, workload.callers
        ));
    }
    Ok(())
}

/// Calls per second between two new nodes, after a warm-up.
fn trial(workload: &Workload, time: Duration) -> Outcome<f64> {
    let identity = Identity::generate()?;
    let start = |name| -> Outcome<_> {
        let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let node = tokio.block_on(async {
            ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity)
        })?;
        Ok((tokio, node))
    };
    let (there, server) = start("server")?;
    let (here, client) = start("client")?;

    let store = there.block_on(server.runtime().start_with::<Store>(ServerOptions::default(), ()))?;
    here.block_on(async {
        client.connect(server.local_addr()?).await?;
        rate(client.runtime(), &store, workload, time / 5).await?;
        rate(client.runtime(), &store, workload, time).await
    })
}

async fn rate(rt: &Runtime, store: &ServerRef<Store>, workload: &Workload, time: Duration) -> Outcome<f64> {
    let (done, mut counts) = tokio::sync::mpsc::unbounded_channel();
    let start = Instant::now();
    for _ in 0..workload.callers {
        let store = store.clone();
        let done = done.clone();
        let request = workload.request;
        rt.spawn(
            move |ctx| async move { drop(done.send(call_until(&ctx, &store, request, start + time).await)) },
        );
    }
    drop(done);

    let mut calls = 0;
    while let Some(count) = counts.recv().await {
        calls += count?;
    }
    Ok(calls as f64 / start.elapsed().as_secs_f64())
}

/// Returns the number of calls.
async fn call_until(
    ctx: &Context,
    store: &ServerRef<Store>,
    request: fn(u64) -> Ask,
    end: Instant,
) -> Result<u64, String> {
    let mut calls = 0_u64;
    while !calls.is_multiple_of(16) || Instant::now() < end {
        let id = match ctx.call(store, request(calls)).await.map_err(|error| error.to_string())? {
            Answer::Done(id) => Some(id),
            Answer::Rows(rows) => rows.first().map(|row| row.id),
        };
        if id != Some(calls) {
            return Err(format!("call {calls} got the reply to {id:?}"));
        }
        calls += 1;
    }
    Ok(calls)
}

#[expect(clippy::print_stdout, reason = "the table is the output of the program")]
fn say(line: &str) {
    println!("{line}");
}
