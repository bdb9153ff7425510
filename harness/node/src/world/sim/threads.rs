//! Joins the threads of the nodes to the simulation: it runs them when one is ready, and keeps their next deadline as an event.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_os::linked::threads::{
    Joined, NodeThreads, run_here, runs_simulation, stop_timers_of_parking_lot,
};
use regatta_os::linked::{probe_for_spin_lock, real};
use regatta_os::threads::{Awaited, Listing, Preemption, Threads};
use regatta_scenario::Scenario;
use regatta_scenario::model::TaskOrder;
use regatta_scenario::random::Random;

use super::queue::{EventKey, SimEvent};
use super::simulation::Sim;
use crate::disk::{FirstSyncs, sync_times};
use crate::history::enter_for_good;

/// Gives a thread the log and the observers of the run.
pub(super) type Adopt = Arc<dyn Fn() + Send + Sync>;

/// The threads of a simulation in which a node has the key `threads`, or runs a command.
pub(super) struct SimThreads {
    pub(super) all: Arc<Threads>,
    /// Set while the simulation runs.
    pub(super) adopt: Mutex<Option<Adopt>>,
    /// The event at which a thread is next due, with its time.
    timer: Mutex<Option<(u64, EventKey)>>,
}

/// When the threads of one start of a node lose their turns, and how long their syncs take.
pub(super) struct Timing {
    pub(super) preemption: Preemption,
    pub(super) sync_times: Box<dyn Fn() -> [Duration; 2] + Send + Sync>,
}

impl SimThreads {
    fn new(seed: u64) -> Self {
        let all = Arc::new(Threads::new(Random::apart(seed, "threads"), probe_for_spin_lock));
        Self { all, adopt: Mutex::default(), timer: Mutex::default() }
    }

    /// The calling thread runs the simulation until it drops the result.
    pub(super) fn run_here(&self, adopt: Adopt) -> Joined {
        *self.adopt.lock() = Some(adopt);
        stop_timers_of_parking_lot();
        run_here(&self.all)
    }

    /// The event of the timer has happened.
    pub(super) fn ring(&self) {
        self.timer.lock().take();
        self.all.ask_for_run();
    }
}

impl Sim {
    /// Lets nodes have threads that take turns. Without this call, a run has no trace of them.
    pub(super) fn allow_threads(&self, seed: u64) -> Arc<Threads> {
        let threads = self.threads.get_or_init(|| SimThreads::new(seed));
        self.system.with_sockets(|sockets| sockets.threads = Some(threads.all.clone()));
        threads.all.clone()
    }

    /// What the linked threads of a start of this node share.
    pub(super) fn node_threads(
        &self,
        node: &str,
        Timing { preemption, sync_times }: Timing,
    ) -> Option<NodeThreads> {
        let SimThreads { all, adopt, .. } = self.threads.get()?;
        let adopt = adopt.lock().clone()?;
        let name: Arc<str> = node.into();

        Some(NodeThreads {
            threads: all.clone(),
            group: all.add_group(node, preemption),
            system: self.system.clone(),
            adopt: Box::new(move || {
                enter_for_good(&name);
                adopt();
            }),
            sync_times,
        })
    }

    /// `purpose` sets its choices apart from those of other starts.
    pub(super) fn timing(&self, scenario: &Scenario, purpose: &str, is_first_start: bool) -> Timing {
        let seed = self.seed;
        let mut preemption = match scenario.task_order {
            TaskOrder::Seeded => Preemption::seeded(Random::apart(seed, &format!("threads of {purpose}"))),
            _ => Preemption::at_wakes(),
        };
        let disk = Mutex::new(Random::apart(seed, &format!("syncs of {purpose}")));
        let latency = scenario.disk_latency;
        let first_syncs = (is_first_start && scenario.instant_first_start).then(Mutex::<FirstSyncs>::default);
        if first_syncs.is_some() {
            // A thread that starves would create its files late.
            preemption.starve_from(self.now_ns() + FirstSyncs::WITHIN_NS);
        }
        let system = self.system.clone();

        Timing {
            preemption,
            sync_times: Box::new(move || {
                let is_instant =
                    first_syncs.as_ref().is_some_and(|first| first.lock().include(system.now_ns()));
                if is_instant { [Duration::ZERO; 2] } else { sync_times(latency, &mut disk.lock()) }
            }),
        }
    }

    /// Runs the threads that are ready.
    #[inline]
    pub(super) fn run_threads(&self) {
        let Some(threads) = self.threads.get().filter(|threads| threads.all.needs_run()) else { return };
        self.system.begin_turn();
        let next_ns = real(|| threads.all.run(self.now_ns())).filter(|at_ns| *at_ns < NEVER_NS);

        let mut timer = threads.timer.lock();
        if timer.map(|(at_ns, _)| at_ns) != next_ns {
            let mut queue = self.queue.lock();
            timer.take().into_iter().for_each(|(_, event)| queue.cancel(event));
            *timer = next_ns.map(|at_ns| (at_ns, queue.add(at_ns, SimEvent::Threads)));
        }
    }

    /// Lets each thread run on until it waits, so that it holds no lock of the harness.
    pub(super) fn settle_threads(&self) {
        self.threads
            .get()
            .filter(|_| runs_simulation())
            .inspect(|threads| real(|| threads.all.settle(self.now_ns())));
    }

    /// The threads of all nodes, if any node has the key `threads`.
    pub fn threads(&self) -> Option<&Threads> {
        self.threads.get().map(|threads| &*threads.all)
    }

    /// Says what the threads of the running nodes do, and where.
    pub(super) fn list_threads(&self, listing: Listing) -> String {
        let Some(threads) = self.threads.get() else { return String::new() };
        // The watchdog asks too, while the simulation may be stuck within the tracer or the sockets.
        let awaited = runs_simulation().then(|| Awaited {
            sockets: self.system.with_sockets(|sockets| sockets.awaited()),
            calls: self.programs().map(|programs| programs.tracer().awaited_calls()).unwrap_or_default(),
        });
        real(|| threads.all.list(listing, &awaited.unwrap_or_default(), self.now_ns()))
    }
}

/// No run lasts a year, and the timers of tokio do not reach much further.
const NEVER_NS: u64 = 365 * 24 * 3_600 * 1_000_000_000;
