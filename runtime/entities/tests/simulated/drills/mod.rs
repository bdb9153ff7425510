//! Drills: one process draws settings, operations and faults from the seed, and compares each result with
//! `docs/ENTITIES.md` and `docs/OUTBOX.md`.
//!
//! The faults are those of the store and of blocked hosts. The network has none, so results and times are exact. A check
//! without any fault belongs to `promises`.

mod blocks;
mod calls;
mod effects;
mod ids;
mod kinds;
mod messages;
mod outages;
mod queries;

use regatta_harness::behaviour::Random;

use super::rig::{Body, pick};

#[derive(Clone, Copy)]
pub(crate) struct Drill {
    pub(crate) name: &'static str,
    /// The sizes of cluster that it is for.
    pub(crate) nodes: &'static [u32],
    /// Its share of the seeds. Drills that wait for minutes have a small one.
    weight: usize,
    run: Body,
}

pub(crate) fn draw(random: &mut Random) -> Drill {
    let lots: Vec<_> = DRILLS.iter().flat_map(|drill| std::iter::repeat_n(*drill, drill.weight)).collect();
    pick(random, &lots)
}

pub(crate) fn find(name: &str) -> Option<Body> {
    DRILLS.iter().find(|drill| drill.name == name).map(|drill| drill.run)
}

const DRILLS: &[Drill] = &[
    Drill { name: "calls", nodes: &[1, 1, 2], weight: 20, run: |rig| Box::pin(calls::sequence(rig)) },
    Drill { name: "outages", nodes: &[1, 2], weight: 6, run: |rig| Box::pin(outages::for_all(rig)) },
    Drill { name: "cuts", nodes: &[2], weight: 3, run: |rig| Box::pin(outages::for_one(rig)) },
    Drill { name: "locks", nodes: &[1], weight: 4, run: |rig| Box::pin(outages::for_a_key(rig)) },
    Drill { name: "blocks", nodes: &[3], weight: 2, run: |rig| Box::pin(blocks::twice(rig)) },
    Drill { name: "messages", nodes: &[1, 3], weight: 4, run: |rig| Box::pin(messages::order(rig)) },
    Drill { name: "effects", nodes: &[1, 2], weight: 3, run: |rig| Box::pin(effects::attempts(rig)) },
    Drill { name: "feed", nodes: &[1, 3], weight: 3, run: |rig| Box::pin(queries::feed(rig)) },
    Drill { name: "projections", nodes: &[3], weight: 2, run: |rig| Box::pin(queries::projections(rig)) },
    Drill { name: "rebuilds", nodes: &[3], weight: 1, run: |rig| Box::pin(queries::rebuilds(rig)) },
    Drill { name: "silence", nodes: &[3], weight: 1, run: |rig| Box::pin(queries::silence(rig)) },
    Drill { name: "ids", nodes: &[1, 2], weight: 2, run: |rig| Box::pin(ids::once(rig)) },
    Drill { name: "kinds", nodes: &[1, 1, 2], weight: 5, run: |rig| Box::pin(kinds::neighbours(rig)) },
];
