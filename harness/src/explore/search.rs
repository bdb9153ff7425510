//! Runs seeds on all cores, until the time or the seeds are used up.
//!
//! Sources share the time equally, so that a slow one does not keep the others from their seeds. Only a file that checks little
//! gets less, and sources that have not been tested under faults come first.
//! Nothing of a run is kept but what the [`Tally`] takes.
//!
//! If a generator writes a scenario with mistakes, the search ends at once.

use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta_scenario::document::explore::Exploration;
use regatta_scenario::{Scenario, World};
use tokio::sync::watch;

use super::TICK;
use super::source::Source;
use super::tally::{Origin, Tally, Trial};
use crate::run::{Job, RunOptions, RunReport};

/// Of so many seeds, one runs twice. It is odd, so that files are repeated both as written and with added faults.
const TWICE_EVERY: u64 = 25;
/// How long runs may go on after the search is over, and then how long they may take to stop.
const GRACE: Duration = Duration::from_secs(5);
/// The real time after which a run that stands still is given up.
const STANDSTILL_MAX: Duration = Duration::from_secs(10);
/// The search ends after so many runs that stood still, because each may leave a thread behind.
const STANDSTILLS_MAX: u64 = 4;
/// Longer than most runs, so that all threads do not pick a source whose first run turns out to be slow.
const UNDER_WAY: Duration = Duration::from_secs(60);
/// The time of a file that checks little counts so many times. Such a file can still show a panic or a failed assertion.
const LITTLE_CHECKED_COST: u32 = 5;

/// What to run, and until when.
#[derive(Debug, Clone)]
pub(crate) struct Plan {
    pub(crate) seeds: Range<u64>,
    /// The time after which no run starts.
    pub(crate) time: Option<Duration>,
    /// How much longer runs start while a source has not been tested under faults.
    pub(crate) overtime: Duration,
    /// How many runs go on at the same time.
    pub(crate) jobs: usize,
    /// Whether the first finding ends the search.
    pub(crate) ends_at_finding: bool,
}

/// What the threads share.
struct Work {
    sources: Vec<Source>,
    /// One for each source.
    shares: Mutex<Vec<Share>>,
    options: RunOptions,
    is_over: AtomicBool,
}

/// How far a source has come.
#[derive(Clone)]
struct Share {
    /// The seeds that have not started.
    seeds: Range<u64>,
    /// The time of its runs. One that goes on counts as [`UNDER_WAY`].
    spent: Duration,
    /// Whether it has had the runs that a verdict needs.
    has_enough: bool,
}

/// Runs the seeds of a plan with at least one source, and calls `show` with the progress. `options.stop` interrupts it.
///
/// # Errors
/// The operating system provides no thread.
pub(crate) fn search(
    sources: Vec<Source>,
    plan: &Plan,
    options: &RunOptions,
    show: &mut dyn FnMut(&Exploration),
) -> io::Result<Tally> {
    let mut tally = Tally::new(plan.seeds.start, &sources);
    let (stop, stopped) = watch::channel(false);
    let work = Arc::new(Work {
        shares: Mutex::new(vec![
            Share { seeds: plan.seeds.clone(), spent: Duration::ZERO, has_enough: false };
            sources.len()
        ]),
        sources,
        options: RunOptions { stop: Some(stopped), standstill_max: Some(STANDSTILL_MAX), ..options.clone() },
        is_over: AtomicBool::new(false),
    });

    let (done, trials) = sync_channel(plan.jobs);
    for number in 0..plan.jobs {
        let work = work.clone();
        let done = done.clone();
        thread::Builder::new().name(format!("run {number}")).spawn(move || work.run_all(&done))?;
    }
    drop(done);

    let started = Instant::now();
    let mut over_since = None;
    loop {
        let trial = trials.recv_timeout(TICK);
        tally.document.duration_ms = started.elapsed().as_millis() as u64;
        match trial {
            Ok(trial) => {
                let source = trial.source;
                tally.add(trial);
                work.shares.lock()[source].has_enough =
                    tally.coverage[source].is_enough(&work.sources[source]);
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => break,
        }
        show(&tally.document);

        let has_enough = work.shares.lock().iter().all(|share| share.has_enough);
        let is_late = plan.is_late(started.elapsed(), has_enough);
        if options.is_stopped() || is_late || plan.ends_early(&tally) {
            work.is_over.store(true, Relaxed);
            let waited = over_since.get_or_insert_with(Instant::now).elapsed();
            let may_go_on = if options.is_stopped() { Duration::ZERO } else { GRACE };
            // Even sending `false` would wake the simulations, and that extra turn changes their digests.
            if waited >= may_go_on {
                stop.send_replace(true);
            }
            if waited >= may_go_on + GRACE {
                break;
            }
        }
    }

    tally.close(&work.sources);
    if plan.time.is_some() && !options.is_stopped() && !plan.ends_early(&tally) {
        tally.name_unfinished(&work.sources, &plan.seeds);
    }
    Ok(tally)
}

impl Plan {
    fn is_late(&self, elapsed: Duration, has_enough: bool) -> bool {
        let overtime = if has_enough { Duration::ZERO } else { self.overtime };
        self.time.is_some_and(|time| elapsed >= time + overtime)
    }

    const fn ends_early(&self, tally: &Tally) -> bool {
        self.ends_at_finding && !tally.document.findings.is_empty()
            || !tally.document.wrong.is_empty()
            || tally.standstills >= STANDSTILLS_MAX
    }
}

impl Work {
    /// Makes one run after another, as long as there are any.
    fn run_all(&self, done: &SyncSender<Trial>) {
        while let Some((source, seed)) = self.next() {
            let started = Instant::now();
            let trial = self.run(source, seed, done);
            {
                let cost = if self.sources[source].checks_little { LITTLE_CHECKED_COST } else { 1 };
                let share = &mut self.shares.lock()[source];
                share.spent = share.spent - UNDER_WAY + started.elapsed() * cost;
            }
            if done.send(trial).is_err() {
                return;
            }
        }
    }

    /// The source whose turn it is, and its next seed.
    fn next(&self) -> Option<(usize, u64)> {
        if self.is_over.load(Relaxed) {
            return None;
        }
        let mut shares = self.shares.lock();
        let open = shares.iter_mut().enumerate().filter(|(_, share)| !share.seeds.is_empty());
        let (source, share) = open.min_by_key(|(_, share)| (share.has_enough, share.spent))?;
        share.spent += UNDER_WAY;
        Some((source, share.seeds.next()?))
    }

    fn run(&self, source: usize, seed: u64, done: &SyncSender<Trial>) -> Trial {
        let failed_rehearsal = |report: RunReport| {
            let trial = Trial {
                source,
                seed: report.seed,
                origin: Origin::Rehearsal,
                twice: false,
                result: Ok(slim(report)),
            };
            let _search_is_over = done.send(trial);
        };

        let origin =
            if self.sources[source].adds_faults(seed) { Origin::AddedFaults } else { Origin::AsWritten };
        let scenario = self.sources[source].scenario(seed, &self.options, failed_rehearsal);
        let world = scenario.as_ref().map_or(World::Sim, Scenario::searched_in);
        let twice = seed % TWICE_EVERY == 1 && world == World::Sim;
        let result = scenario.map(|scenario| {
            let seed = scenario.seed.unwrap_or(seed);
            slim(Job { scenario: Arc::new(scenario), world, seed, twice }.run_confirmed(&self.options))
        });
        Trial { source, seed, origin, twice, result }
    }
}

/// A report without what its folder needs, if another run can make that again.
fn slim(mut report: RunReport) -> RunReport {
    report.result.artifacts.take_if(|_| report.world == World::Sim);
    report
}
