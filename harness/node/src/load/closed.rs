//! Round trips with a fixed number in flight: the next request leaves when a reply arrives.

use std::sync::Arc;

use regatta::{Context, Pid};
use regatta_scenario::model::{Load, Round};
use tokio::time::Instant;

use super::cost::Reading;
use super::error::LoadError;
use super::payload::{SIZES_SEED, Sizes};
use super::source::{REPLY_WITHIN, Source, reply};
use super::trial::{Measurement, Trial};
use crate::behaviour::message::{self, Kind};
use crate::behaviour::work;

pub(super) async fn run(
    load: &Load,
    from: &Source,
    receivers: &[Pid],
    in_flight: u64,
) -> Result<Trial, LoadError> {
    let replies = match &load.round {
        Round::Group(group) => from.node.runtime().group_members(group).len(),
        _ => receivers.len(),
    };
    if replies == 0 {
        return Err(LoadError::NoPeer("there is no process to send to"));
    }
    let (shared, receivers, sizes) = (Arc::new(load.clone()), receivers.into(), Sizes::of(load, SIZES_SEED));
    let meter = from.meter.clone();
    let sender = move |context| {
        let sender = Sender {
            measurement: Measurement::start(&shared, in_flight, meter),
            context,
            load: shared,
            receivers,
            replies,
            rounds: vec![None; in_flight.max(1) as usize],
            started: 0,
            latest: 0,
            buffer: Vec::new(),
            sizes,
        };
        sender.run()
    };
    measure(load, from, in_flight, load.senders, sender).await
}

/// Runs `count` senders at the same time, each with `in_flight` requests under way. Returns their trials as one.
pub(super) async fn measure<F>(
    load: &Load,
    from: &Source,
    in_flight: u64,
    count: u64,
    sender: impl FnOnce(Context) -> F + Clone + Send + 'static,
) -> Result<Trial, LoadError>
where
    F: Future<Output = Trial> + Send + 'static,
{
    let before = Reading::now(from);
    let senders: Vec<_> = (0..count.max(1)).map(|_| from.spawn(sender.clone()).1).collect();
    let mut trials = Vec::new();
    for sender in senders {
        trials.push(sender.await?);
    }
    let mut all = Trial::new(load, in_flight);
    let handled = trials.iter().map(|one| one.handled).sum::<u64>();
    // Costs are read before histograms are merged, which is not the load's work.
    before.since(load, from, 2 * handled, &mut all.figures);
    trials.iter().for_each(|one| all.add(one));
    Ok(all.finish())
}

/// A request that waits for its replies.
#[derive(Clone)]
struct Pending {
    number: u64,
    /// Its place in the order in which this sender started its rounds.
    turn: u64,
    started: Instant,
    /// Replies that are still to come.
    left: usize,
}

/// One sender.
struct Sender {
    context: Context,
    load: Arc<Load>,
    /// The processes to which each request is sent, unless the load names a group.
    receivers: Arc<[Pid]>,
    /// The number of replies to each request.
    replies: usize,
    /// The rounds in flight, or given up. The index of a round is its number modulo the length.
    rounds: Vec<Option<Pending>>,
    /// The number of rounds that were started.
    started: u64,
    /// Of the rounds that have ended, the one that was started last.
    latest: u64,
    buffer: Vec<u8>,
    sizes: Sizes,
    measurement: Measurement,
}

impl Sender {
    async fn run(mut self) -> Trial {
        // Several receivers reply in any order.
        self.measurement.trial.figures.out_of_order = (self.receivers.len() == 1).then_some(0);

        let in_flight = self.rounds.len() as u64;
        let mut waiting: u64 = 0;
        for number in 0..in_flight {
            waiting += u64::from(self.send(number).await);
        }
        while waiting > 0 {
            let Some(received) = self.context.recv_timeout(REPLY_WITHIN).await else { break };
            let Some(reply) = reply(received) else { continue };
            let now = Instant::now();
            let round = self.rounds[(reply.number % in_flight) as usize].as_mut();
            // A round is given up if one of its requests could not be sent. A reply to a round that has ended is a duplicate.
            let Some(round) = round.filter(|round| round.number == reply.number && round.left > 0) else {
                continue;
            };
            self.measurement.trial.handled += 1;
            round.left -= 1;
            if round.left > 0 {
                continue;
            }
            if let Some(out_of_order) = &mut self.measurement.trial.figures.out_of_order {
                *out_of_order += u64::from(round.turn < self.latest);
            }
            self.latest = self.latest.max(round.turn);
            waiting -= 1;
            self.measurement.record(round.started, now);
            if self.measurement.goes_on(now) {
                waiting += u64::from(self.send(reply.number + in_flight).await);
            }
        }

        for round in self.rounds.iter().flatten().filter(|round| round.left > 0) {
            self.measurement.record_lost(round.started);
        }
        self.measurement.end()
    }

    /// Starts the round with this number. Returns whether all of its requests were sent.
    async fn send(&mut self, number: u64) -> bool {
        work::spin(self.load.work);
        self.buffer.resize(self.sizes.of_number(number), 0);
        message::seal(&mut self.buffer, Kind::Request, self.context.pid(), number);
        self.started += 1;
        let round = Pending { number, turn: self.started, started: Instant::now(), left: self.replies };
        let mut all_sent = true;
        if let Round::Group(group) = &self.load.round {
            all_sent = self.context.send_group(group, self.buffer.clone()).await.failed == 0;
        }
        for to in self.receivers.iter() {
            all_sent &= self.context.send(*to, self.buffer.clone()).await.is_ok();
        }
        if !all_sent {
            self.measurement.record_lost(round.started);
        }
        let in_flight = self.rounds.len();
        self.rounds[number as usize % in_flight] = all_sent.then_some(round);
        all_sent
    }
}
