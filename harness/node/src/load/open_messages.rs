//! Messages at given times. The generator sends them, and `senders` processes receive the replies.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use regatta::{Context, Pid, SendError};

use super::error::LoadError;
use super::open::{Answers, Schedule, Sent};
use super::pacing::{Clock, pace};
use super::payload::Sizes;
use super::source::{REPLY_WITHIN, Source};
use crate::behaviour::message::{self, Kind, Message};

pub(super) async fn send(
    from: &Source,
    to: Pid,
    senders: u64,
    sizes: Sizes,
    schedule: &Arc<Schedule>,
    empty: &Answers,
    mut before_each: impl FnMut(usize) + Send + 'static,
) -> Result<Sent, LoadError> {
    let start_collector = |_| {
        let (schedule, answers) = (schedule.clone(), empty.clone());
        from.spawn(move |context| collect(context, schedule, answers))
    };
    let senders = (senders.max(1) as usize).min(schedule.due.len());
    let (pids, collectors): (Vec<Pid>, Vec<_>) = (0..senders).map(start_collector).unzip();

    let (runtime, own) = (from.node.runtime().clone(), schedule.clone());
    let generator = async move {
        let mut buffer = Vec::new();
        let mut sent = vec![0; pids.len()];
        let send = |index| {
            before_each(index);
            let collector = index % pids.len();
            buffer.resize(sizes.of_number(index as u64), 0);
            message::seal(&mut buffer, Kind::Request, pids[collector], index as u64);
            own.sent_at[index].store(own.time.now(), Relaxed);
            let result = runtime.try_send(to, buffer.clone());
            sent[collector] += u64::from(result.is_ok());
            !matches!(result, Err(SendError::Busy | SendError::MailboxFull))
        };
        let late = pace(&own.time, &own.due, own.give_up, send).await;

        for (pid, sent) in pids.into_iter().zip(sent) {
            // A collector that has ended needs no number.
            let _ = runtime.try_send(pid, message::write(Kind::Data, pid, sent, &[]));
        }
        late
    };
    let late = schedule.time.start(from, generator)?.await?;

    let mut answers = empty.clone();
    for collector in collectors {
        answers.add(&collector.await?);
    }
    Ok(Sent { answers, late, delays: None })
}

/// Receives the replies to one sender's requests.
async fn collect(mut context: Context, schedule: Arc<Schedule>, mut answers: Answers) -> Answers {
    // The generator tells at its end how many requests it has sent.
    let mut sent = None;
    while sent.is_none_or(|sent| answers.trial.handled < sent) {
        let Some(received) = context.recv_timeout(REPLY_WITHIN).await else {
            if sent.is_some() {
                break;
            }
            continue;
        };
        let now = schedule.time.now();
        match received.message().and_then(Message::read) {
            Some(Message { kind: Kind::Data, number, .. }) => sent = Some(number),
            Some(Message { kind: Kind::Reply, number, .. }) => {
                answers.record(&schedule, number as usize, now);
            }
            _ => {}
        }
    }
    answers
}
