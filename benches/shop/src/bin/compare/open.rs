//! An open load: orders begin at random times, whether or not earlier orders have ended.
//!
//! The harness gives no figures for an open load whose generator is often late, and that happens when the load shares two
//! cores with the shop. Here the lateness counts towards the response time instead, and is reported beside it.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use serde::Serialize;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use crate::customers::ITEMS;

/// An order that takes longer is lost. This is several times what the nodes need to take over from a killed node.
pub const ORDER_WITHIN_S: u64 = 60;

pub struct Schedule {
    /// The orders that begin in a second.
    pub rate: u64,
    /// The orders of these first seconds are not measured.
    pub warmup_s: u64,
    /// The seconds that are measured.
    pub seconds: u64,
}

#[derive(Serialize)]
pub struct Times {
    /// Completed orders a second, up to the last receipt.
    pub rate: f64,
    /// The median time from when an order is due until its receipt.
    pub p50_us: f64,
    /// The 99th percentile of that time.
    pub p99_us: f64,
    /// The 99th percentile of how late the load has begun an order.
    pub send_delay_p99_us: f64,
}

/// Calls `order` with the number and the item of each order when it is due. Fails if an order is lost.
pub fn run<F>(schedule: &Schedule, order: impl Fn(u64, u64) -> F) -> Result<Times>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let warmup = Duration::from_secs(schedule.warmup_s);
    let measured = Duration::from_secs(schedule.seconds);
    let mut offsets = arrivals(schedule.rate, warmup);
    offsets.extend(arrivals(schedule.rate, measured).into_iter().map(|offset| warmup + offset));

    // This thread paces the orders, because tokio's timers tick only once a millisecond.
    let runtime = Runtime::new()?;
    let begun = Instant::now();
    let mut tasks = Vec::new();
    for (number, offset) in (0..).zip(offsets) {
        let due = begun + offset;
        sleep(due.saturating_duration_since(Instant::now()));
        let order = order(number, draw(("item", number)) % ITEMS);
        let task = runtime.spawn(async move {
            let delay = due.elapsed();
            timeout(Duration::from_secs(ORDER_WITHIN_S), order).await??;
            anyhow::Ok((delay, due.elapsed()))
        });
        tasks.push((offset, task));
    }

    let mut delays = Vec::new();
    let mut times = Vec::new();
    for (offset, task) in tasks {
        let (delay, time) = runtime.block_on(task)?.context("an order is lost")?;
        if offset >= warmup {
            delays.push(delay);
            times.push(time);
        }
    }
    let took = begun.elapsed().saturating_sub(warmup).max(measured);
    Ok(Times {
        rate: times.len() as f64 / took.as_secs_f64(),
        p50_us: percentile_us(&mut times, 50)?,
        p99_us: percentile_us(&mut times, 99)?,
        send_delay_p99_us: percentile_us(&mut delays, 99)?,
    })
}

/// Times that are drawn uniformly and then sorted: a Poisson process with exactly this rate.
fn arrivals(rate: u64, span: Duration) -> Vec<Duration> {
    let offset = |number| span.mul_f64(draw(("due", number)) as f64 / u64::MAX as f64);
    let mut offsets: Vec<_> = (0..rate * span.as_secs()).map(offset).collect();
    offsets.sort_unstable();
    offsets
}

/// A random number that follows from its seed, so that each shop gets the same orders at the same times.
fn draw(seed: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    seed.hash(&mut hasher);
    hasher.finish()
}

fn percentile_us(times: &mut [Duration], percent: usize) -> Result<f64> {
    times.sort_unstable();
    let rank = (times.len() * percent).div_ceil(100);
    Ok(times[..rank].last().context("no order was measured")?.as_secs_f64() * 1e6)
}
