//! Drills: one process draws settings and operations from the seed, and compares each result with `docs/ENTITIES.md`.
//!
//! The network has no faults, so results and times are exact. `rig` and `purse` are shared; each other file has the drills
//! of one part of that page, and `outbox` those of `docs/OUTBOX.md`.

/// An `always!` that shows both values.
macro_rules! same {
    ($actual:expr, $expected:expr, $promise:literal) => {{
        let actual = &$actual;
        let expected = &$expected;
        regatta::always!(actual == expected, $promise, "{actual:?} instead of {expected:?}");
    }};
}

mod calls;
mod cycles;
mod limits;
mod operator;
mod outages;
mod outbox;
mod placement;
mod purse;
mod rig;
mod state;
mod timers;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use regatta_harness::behaviour::{Behaviours, Inbox, Random, Setup};

use rig::Rig;

#[derive(Clone, Copy)]
pub(crate) struct Drill {
    pub(crate) name: &'static str,
    /// The sizes of cluster that it is for.
    pub(crate) nodes: &'static [u32],
    /// Its share of the seeds. Drills that wait for minutes have a small one.
    weight: usize,
    run: fn(Rig) -> BoxFuture<'static, ()>,
}

/// The nodes that have started.
type Members = Mutex<Vec<Setup>>;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("member", member);
    behaviours.add("drill", run);
}

pub(crate) fn draw(random: &mut Random) -> Drill {
    let lots: Vec<_> = DRILLS.iter().flat_map(|drill| std::iter::repeat_n(*drill, drill.weight)).collect();
    pick(random, &lots)
}

pub(crate) fn pick<T: Clone>(random: &mut Random, all: &[T]) -> T {
    all[random.below(all.len() as u64) as usize].clone()
}

async fn member(_: Inbox, setup: Setup) {
    setup.shared::<Members>().lock().push(setup);
}

/// Runs the drill `args.of` at its first message, and then takes the name `done`.
async fn run(mut inbox: Inbox, setup: Setup) {
    inbox.next().await;
    let drill = DRILLS.iter().find(|drill| setup.text("of") == Some(drill.name)).expect("`of` names a drill");
    setup.cluster_node().expect("the node runs").ready().await;
    let members = std::mem::take(&mut *setup.shared::<Members>().lock());
    (drill.run)(Rig::new(members)).await;

    let pid = regatta::actor::current().expect("this is a process");
    setup.cluster_node().expect("the node runs").register_global("done", pid);
    std::future::pending::<()>().await;
}

const DRILLS: &[Drill] = &[
    Drill { name: "calls", nodes: &[1, 1, 2], weight: 20, run: |rig| Box::pin(calls::sequence(rig)) },
    Drill { name: "cycles", nodes: &[1, 3], weight: 8, run: |rig| Box::pin(cycles::routes(rig)) },
    Drill { name: "memory", nodes: &[1], weight: 8, run: |rig| Box::pin(limits::memory(rig)) },
    Drill { name: "callers", nodes: &[1], weight: 1, run: |rig| Box::pin(limits::callers(rig)) },
    Drill { name: "queues", nodes: &[1, 2], weight: 8, run: |rig| Box::pin(limits::queues(rig)) },
    Drill { name: "inspection", nodes: &[1], weight: 8, run: |rig| Box::pin(operator::inspection(rig)) },
    Drill { name: "lists", nodes: &[1], weight: 4, run: |rig| Box::pin(operator::lists(rig)) },
    Drill { name: "usage", nodes: &[1], weight: 6, run: |rig| Box::pin(operator::usage(rig)) },
    Drill { name: "outages", nodes: &[1, 2], weight: 6, run: |rig| Box::pin(outages::for_all(rig)) },
    Drill { name: "cuts", nodes: &[2], weight: 3, run: |rig| Box::pin(outages::for_one(rig)) },
    Drill { name: "locks", nodes: &[1], weight: 4, run: |rig| Box::pin(outages::for_a_key(rig)) },
    Drill { name: "blocks", nodes: &[3], weight: 2, run: |rig| Box::pin(placement::blocks(rig)) },
    Drill { name: "moves", nodes: &[3, 4], weight: 5, run: |rig| Box::pin(placement::moves(rig)) },
    Drill { name: "refusals", nodes: &[2], weight: 3, run: |rig| Box::pin(placement::refusals(rig)) },
    Drill { name: "versions", nodes: &[3], weight: 3, run: |rig| Box::pin(state::versions(rig)) },
    Drill { name: "exports", nodes: &[1], weight: 6, run: |rig| Box::pin(state::exports(rig)) },
    Drill { name: "expiry", nodes: &[1], weight: 1, run: |rig| Box::pin(state::expiry(rig)) },
    Drill { name: "timers", nodes: &[1, 1, 2], weight: 8, run: |rig| Box::pin(timers::schedule(rig)) },
    Drill { name: "retries", nodes: &[1], weight: 2, run: |rig| Box::pin(timers::failure(rig)) },
    Drill { name: "messages", nodes: &[1, 3], weight: 4, run: |rig| Box::pin(outbox::messages::order(rig)) },
    Drill { name: "misuse", nodes: &[1], weight: 1, run: |rig| Box::pin(outbox::messages::misuse(rig)) },
    Drill { name: "parking", nodes: &[1], weight: 3, run: |rig| Box::pin(outbox::messages::parking(rig)) },
    Drill {
        name: "neighbours",
        nodes: &[1],
        weight: 1,
        run: |rig| Box::pin(outbox::messages::neighbours(rig)),
    },
    Drill { name: "backlog", nodes: &[1, 2], weight: 2, run: |rig| Box::pin(outbox::messages::backlog(rig)) },
    Drill { name: "effects", nodes: &[1, 2], weight: 3, run: |rig| Box::pin(outbox::effects::attempts(rig)) },
    Drill { name: "feed", nodes: &[1, 3], weight: 3, run: |rig| Box::pin(outbox::queries::feed(rig)) },
    Drill { name: "scans", nodes: &[1, 2], weight: 2, run: |rig| Box::pin(outbox::queries::scans(rig)) },
    Drill {
        name: "projections",
        nodes: &[3],
        weight: 2,
        run: |rig| Box::pin(outbox::queries::projections(rig)),
    },
    Drill { name: "rebuilds", nodes: &[3], weight: 1, run: |rig| Box::pin(outbox::queries::rebuilds(rig)) },
    Drill { name: "silence", nodes: &[3], weight: 1, run: |rig| Box::pin(outbox::queries::silence(rig)) },
    Drill { name: "ids", nodes: &[1, 2], weight: 2, run: |rig| Box::pin(outbox::ids::once(rig)) },
    Drill { name: "moving", nodes: &[3], weight: 2, run: |rig| Box::pin(outbox::moving::exports(rig)) },
];
