//! The times of a healthy kind while other kinds of its node are in trouble.

use std::time::Duration;

use futures_util::future::join_all;
use regatta::always;
use tokio::time::{Instant, sleep};

use crate::kind::Kind;
use crate::simulated::rig::pad::{Do, Pad, tell};
use crate::simulated::rig::purse::{self, Purse};
use crate::simulated::rig::{Rig, ms};
use crate::simulated::way::EventTable;
use crate::{Counter, Operation};

#[derive(Debug, Clone, Copy)]
enum Trouble {
    /// So many purses keep writing states of so many bytes.
    States { keys: u32, bytes: usize },
    /// Pads keep emitting hundreds of events.
    Flood,
    /// A pad keeps emitting an event.
    Events(EventTable),
}

const TROUBLES: [Trouble; 7] = [
    Trouble::States { keys: 64, bytes: 500_000 },
    Trouble::States { keys: 32, bytes: 100_000 },
    Trouble::States { keys: 200, bytes: 20_000 },
    Trouble::Flood,
    Trouble::Events(EventTable::Slow),
    Trouble::Events(EventTable::Locked),
    Trouble::Events(EventTable::Failing),
];

pub(super) async fn neighbours(mut rig: Rig) {
    // Consecutive seeds meet each trouble.
    let mut troubles = vec![TROUBLES[rig.setup().seed as usize % TROUBLES.len()]];
    if rig.random.happens(0.3) {
        troubles.push(rig.pick(&TROUBLES));
    }
    let counters = rig.host::<Counter>(|it| it).await;
    for node in 0..rig.nodes.len() {
        rig.host_on(node, rig.hosting::<Pad>(node)).await;
        rig.host_on(node, rig.hosting::<Purse>(node)).await;
    }
    sleep(ms(3_000)).await;

    let calm = median_and_p90(&counters).await;
    let troubled = tokio::select! {
        biased;
        _ = join_all(troubles.iter().map(|trouble| trouble.keep_up(&rig))) => unreachable!("trouble lasts"),
        times = median_and_p90(&counters) => times,
    };
    always!(
        troubled[0] <= 2 * calm[0] && troubled[1] <= 2 * calm[1],
        "a kind in trouble holds up no other",
        "the median and p90 are {troubled:?} beside {troubles:?}, and otherwise {calm:?}"
    );

    *rig.faults.events.lock() = EventTable::Sound;
    tell(&rig.caller(), "0", Do::Emit(String::new())).await;
    same!(rig.caller::<Purse>().call("new", purse::Do::Add).await, Ok(1), "a call takes effect once");
}

impl Trouble {
    async fn keep_up(self, rig: &Rig) {
        let keys = match self {
            Self::States { keys, .. } => keys,
            Self::Flood => 4,
            Self::Events(table) => {
                *rig.faults.events.lock() = table;
                1
            }
        };
        let purses = rig.caller::<Purse>();
        let pads = rig.caller::<Pad>();
        let emit = || Do::Emit(String::new());

        let insist = async |key: u32| {
            let key = &key.to_string();
            if let Self::States { bytes, .. } = self {
                let _in_trouble = purses.call(key, purse::Do::Grow(bytes)).await;
            }
            loop {
                match self {
                    Self::States { .. } => drop(purses.call(key, purse::Do::Add).await),
                    Self::Flood => drop(pads.call(key, Do::All(vec![emit(); 300])).await),
                    Self::Events(_) => drop(pads.call(key, emit()).await),
                }
                sleep(ms(20)).await;
            }
        };
        join_all((0..keys).map(insist)).await;
    }
}

/// Of calls that last for longer than a kind stays apart after one incident.
async fn median_and_p90(counters: &Kind<Counter>) -> [Duration; 2] {
    let mut times = Vec::new();
    for turn in 0..100 {
        let begun = Instant::now();
        same!(counters.call(&(turn % 4).to_string(), Operation::Add).await.err(), None, "a call succeeds");
        times.push(begun.elapsed());
        sleep(ms(23)).await;
    }
    times.sort();
    [times[50], times[90]]
}
