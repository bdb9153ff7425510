//! Floods: processes that send as fast as they may. Their messages are too many to record, so a sink checks and counts them.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::{Context, Pid, Received};
use tokio::time::{Instant, sleep};

use super::player::Player;
use super::stage::Stage;
use crate::trace::{Act, Answer, FLOOD_SETTLES_MS, Flood, OpId, Record, Target};

const IN_ORDER: &str = "the messages of a flood arrive once, and in order";

/// A body begins with the operation, the sender, and its number among those of the sender; 0 if it is unordered.
const HEADER_BYTES: usize = 24;
const BYTES_MAX: usize = 1 << 20;

/// One per run.
#[derive(Default)]
pub(super) struct Floods {
    /// By the role that has started them.
    sinks: Mutex<BTreeMap<String, Pid>>,
    /// By operation and sender.
    arrived: Mutex<BTreeMap<(OpId, u64), Arrived>>,
}

#[derive(Default, Clone, Copy)]
struct Arrived {
    bytes: u64,
    latest: u64,
}

impl Player {
    pub(super) fn start_sink(&self) {
        let stage = self.stage.clone();
        let sink = self.context.runtime().spawn(move |context| drain(stage, context));
        self.stage.floods().sinks.lock().insert(self.role.clone(), sink.pid());
    }

    pub(super) fn start_flood(&self, act: &Act, flood: &Flood) {
        let Some(sink) = self.stage.floods().sinks.lock().get(&flood.to).copied() else { return };
        let runtime = self.context.runtime();
        let until = Instant::now() + flood.duration();

        self.stage.at_once(self.context.pid(), act, Some(Target::Pid(sink)), |op| {
            for sender in 0..u64::from(flood.senders) {
                let flood = flood.clone();
                runtime.spawn(move |context| pour(context, flood, (op, sender), sink, until));
            }

            let stage = self.stage.clone();
            let flood = flood.clone();
            runtime.spawn(move |_| measure(stage, flood, op));
            Answer::Done
        });
    }
}

/// One sender. It stops at its first error, and at once if the sink is on its own node, where nothing would slow it down.
async fn pour(context: Context, flood: Flood, (op, sender): (OpId, u64), sink: Pid, until: Instant) {
    if sink.incarnation() == context.pid().incarnation() {
        return;
    }

    for number in (1_u64..).take_while(|_| Instant::now() < until) {
        let mut body = [op, sender, if flood.unordered { 0 } else { number }].map(u64::to_le_bytes).concat();
        body.resize(flood.bytes.clamp(HEADER_BYTES, BYTES_MAX), 0);

        let sent = if flood.unordered {
            context.send_unordered(sink, body).await
        } else {
            context.send(sink, body).await
        };
        if sent.is_err() {
            return;
        }
    }
}

async fn drain(stage: Stage, mut context: Context) {
    while let Received::Message(body) = context.recv().await {
        let [op, sender, number, ..] = body.as_chunks().0 else { continue };
        let [op, sender, number] = [*op, *sender, *number].map(u64::from_le_bytes);

        let floods = stage.floods();
        let mut all = floods.arrived.lock();
        let arrived = all.entry((op, sender)).or_default();
        // Those that a lost connection has taken along leave a gap.
        if number != 0 && number <= arrived.latest {
            let details = format!("number {number} of the flood {op} came after number {}", arrived.latest);
            return stage.wrong(IN_ORDER, details);
        }
        *arrived = Arrived { bytes: arrived.bytes + body.len() as u64, latest: number };
    }
}

/// Records what has arrived of each sender between the time when the flood has settled and its end.
async fn measure(stage: Stage, flood: Flood, op: OpId) {
    let settles = Duration::from_millis(FLOOD_SETTLES_MS);
    let arrived = || -> Vec<u64> {
        let floods = stage.floods();
        let all = floods.arrived.lock();
        (0..u64::from(flood.senders)).map(|sender| all.get(&(op, sender)).map_or(0, |it| it.bytes)).collect()
    };

    sleep(settles).await;
    let before = arrived();
    sleep(flood.duration().saturating_sub(settles)).await;

    let bytes = arrived().into_iter().zip(before).map(|(now, before)| now - before).collect();
    stage.record(&Record::Carried { op, bytes });
}
