//! Messages in one direction, as fast as the connection takes them. The receiver counts.
//!
//! The flood gives up after 10 s in which no message has arrived.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use regatta::Pid;
use regatta_scenario::document::Figures;
use regatta_scenario::model::{Amount, Load};
use tokio::time::{Instant, sleep};

use super::cost::Reading;
use super::error::LoadError;
use super::payload::{SIZES_SEED, Sizes};
use super::source::{REPLY_WITHIN, Source};
use crate::behaviour::message::{self, Kind};
use crate::behaviour::{Tally, work};

/// How often the receiver's count is read once all has been sent.
const POLL: Duration = Duration::from_millis(5);

pub(super) async fn run(load: &Load, from: &Source, to: Pid, tally: &Tally) -> Result<Figures, LoadError> {
    let stop = Arc::new(AtomicBool::new(false));
    let each = match load.amount {
        Amount::Messages(messages) => messages,
        Amount::Duration(_) => u64::MAX,
    };
    let sizes = Arc::new(Sizes::of(load, SIZES_SEED));
    let work = load.work;
    let (before, reading, begun) = (tally.messages(), Reading::now(from), Instant::now());
    let mut senders = Vec::new();
    for _ in 0..load.senders.max(1) {
        let stop = stop.clone();
        let sizes = sizes.clone();
        let mut buffer = vec![0; sizes.of_number(0)];
        let (_, sender) = from.spawn(move |context| async move {
            let mut sent = 0;
            while sent < each && !stop.load(Relaxed) {
                work::spin(work);
                buffer.resize(sizes.of_number(sent), 0);
                message::seal(&mut buffer, Kind::Data, context.pid(), sent);
                if context.send(to, buffer.clone()).await.is_err() {
                    return (sent, 1);
                }
                sent += 1;
            }
            (sent, 0)
        });
        senders.push(sender);
    }
    // With a time, what arrives between the end of the warm-up and the end of the time counts.
    let timed = if let Amount::Duration(duration) = load.amount {
        sleep(load.warmup).await;
        let (warm, count) = (Instant::now(), tally.messages());
        sleep(duration).await;
        let measured = (warm.elapsed(), tally.messages() - count);
        stop.store(true, Relaxed);
        Some(measured)
    } else {
        None
    };
    let (mut requests, mut failed) = (0, 0);
    for sender in senders {
        let (sent, errors) = sender.await?;
        (requests, failed) = (requests + sent, failed + errors);
    }
    let (mut last, mut changed) = (tally.messages(), Instant::now());
    while last - before < requests && changed.elapsed() < REPLY_WITHIN {
        sleep(POLL).await;
        let now = tally.messages();
        if now != last {
            (last, changed) = (now, Instant::now());
        }
    }
    let replies = last - before;
    let (elapsed, counted) = timed.unwrap_or((begun.elapsed(), replies));
    if counted == 0 {
        return Err(LoadError::NoArrival);
    }
    if elapsed.is_zero() {
        return Err(LoadError::NoTime);
    }
    let mut figures = Figures {
        model: load.model.name().to_owned(),
        done: true,
        requests,
        replies,
        errors: requests.saturating_sub(replies) + failed,
        out_of_order: Some(tally.lock().out_of_order),
        rate: counted as f64 / elapsed.as_secs_f64(),
        ..Figures::default()
    };
    reading.since(load, from, replies, &mut figures);
    Ok(figures)
}
