//! What looking into a node costs: the figures of `docs/PERFORMANCE.md`.
//!
//! `cargo run --release -p regatta-benches --example attach`. The node has one worker. With `taskset -c 0`, the thread
//! that answers and the client share its core, and all their work counts.
//!
//! The `cost` line of a command shows how long the nodes worked on their answers. It leaves out the work of the
//! processes that the command waited for.

#![expect(clippy::print_stdout, reason = "the figures are its result")]

use std::error::Error;
use std::hint::black_box;
use std::time::{Duration, Instant};

use regatta::attach::{Attach, GetStatus, ListProcesses, ProcessOrder, ReadTrace, StartTrace, TraceState};
use regatta::{ClusterClient, ClusterNode, Identity, Pid, Runtime};
use tokio::time::sleep;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

const PAIRS: usize = 21;
const HALF_A_SECOND: Duration = Duration::from_millis(500);

#[tokio::main(worker_threads = 1)]
async fn main() -> Result<()> {
    let identity = Identity::generate()?;
    let node = ClusterNode::bind("a", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
    let (runtime, attach) =
        (node.runtime(), ClusterClient::connect([node.local_addr()?], &identity).await?.attach());

    let busy = saturate(runtime);
    compare("trace", runtime, busy, async || trace(&attach, busy).await).await?;
    fill(runtime, 10_000).await?;
    compare("top, 10,000 processes", runtime, busy, async || top(&attach).await).await?;
    runtime.kill(busy);

    fill(runtime, 1_000_000).await?;
    let (request, mut times) =
        (ListProcesses { order: ProcessOrder::Mailbox.into(), max: 20, ..Default::default() }, Vec::new());
    for _ in 0..PAIRS {
        let begun = Instant::now();
        attach.ask("a", &request).await?;
        times.push(begun.elapsed().as_secs_f64() * 1e3);
    }
    println!("ps --sort mailbox, 1,000,000 processes: {} ms", summary(times));
    Ok(())
}

/// Starts a process that is never without messages, and computes for about 10 µs for each.
fn saturate(runtime: &Runtime) -> Pid {
    let compute = |turns| (0..turns).fold(1_u64, |value, turn| black_box(value.wrapping_mul(31) ^ turn));
    let begun = Instant::now();
    compute(100_000_000);
    let turns = (1e3 / begun.elapsed().as_secs_f64()) as u64;
    let process = runtime.spawn(move |mut ctx| async move {
        while ctx.try_send(ctx.pid(), "work").is_ok() {
            ctx.recv().await;
            compute(turns);
            ctx.yield_now().await;
        }
    });
    process.pid()
}

/// Adds waiting processes. Each has received a message, and some have more.
async fn fill(runtime: &Runtime, count: usize) -> Result<()> {
    for number in runtime.process_count()..count {
        let process = runtime.spawn(|mut ctx| async move {
            ctx.recv().await;
            std::future::pending::<()>().await;
        });
        let messages = if number % 1_000 == 0 { 1 + number % 97 } else { 1 };
        (0..messages).try_for_each(|_| runtime.try_send(process.pid(), "x"))?;
    }
    runtime.spawn(|_| async {}).join().await;
    Ok(())
}

/// Prints the rate of a process while `look` runs, relative to its rate before and afterwards.
async fn compare(name: &str, runtime: &Runtime, busy: Pid, look: impl AsyncFn() -> Result<()>) -> Result<()> {
    let handled = || runtime.process_info(busy).map_or(0, |info| info.messages_handled);
    let mut rates = Vec::new();
    for turn in 0..=2 * PAIRS {
        let (before, begun) = (handled(), Instant::now());
        if turn % 2 == 0 {
            sleep(HALF_A_SECOND).await;
        } else {
            look().await?;
        }
        rates.push((handled() - before) as f64 / begun.elapsed().as_secs_f64());
    }
    let ratios = rates.windows(3).step_by(2).map(|three| three[1] / three[0].midpoint(three[2]));
    println!("{name}: {} of {:.0} messages/s", summary(ratios.collect()), rates[0]);
    Ok(())
}

/// The requests of one refresh.
async fn top(attach: &Attach) -> Result<()> {
    attach.ask("a", &GetStatus {}).await?;
    attach
        .ask(
            "a",
            &ListProcesses {
                order: ProcessOrder::Messages.into(),
                max: 20,
                window: true,
                ..Default::default()
            },
        )
        .await?;
    sleep(HALF_A_SECOND).await;
    Ok(())
}

/// Reads a trace as the command does, until it stops.
async fn trace(attach: &Attach, process: Pid) -> Result<()> {
    let (messages_max, mut events) = (50_000, 0);
    let start = StartTrace {
        process: process.into(),
        messages_max,
        rate_max: u32::MAX,
        duration_ms: 10_000,
        ..Default::default()
    };
    attach.ask("a", &start).await?;
    let mut read = ReadTrace::default();
    loop {
        let page = attach.ask("a", &read).await?.reply;
        events += page.events.len() as u64;
        if read.end && !page.more {
            assert_eq!(
                (page.state(), events + page.lost),
                (TraceState::CountLimit, 2 * u64::from(messages_max))
            );
            return Ok(());
        }
        read.end = page.state() != TraceState::Running;
        if !page.more && !read.end {
            sleep(Duration::from_millis(50)).await;
        }
    }
}

fn summary(mut values: Vec<f64>) -> String {
    values.sort_by(f64::total_cmp);
    format!("median {:.3} ({:.3} to {:.3})", values[values.len() / 2], values[0], values[values.len() - 1])
}
