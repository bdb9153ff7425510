//! Makes many runs, as many at the same time as the machine allows.

use std::any::Any;
use std::collections::{BTreeSet, VecDeque};
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use regatta_node::behaviour::Behaviours;
use regatta_os::allocation::uncounted;
use regatta_os::files::without_temporary_names;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::{Scenario, World};
use tokio::sync::watch;

use super::session::RunOptions;
use super::single::{run, simulate};
use super::verdict::RunReport;
use super::{apart, programs};

/// From this many nodes on, a run in real time takes two places. Five nodes, which mostly wait, keep half a
/// core busy.
const HEAVY_NODES: usize = 8;
/// How long runs may take to end after an interruption. Code that never yields does not end by itself.
const LATE_AFTER: Duration = Duration::from_secs(5);
/// The same if runs have containers to remove.
const LATE_IN_DOCKER_AFTER: Duration = Duration::from_secs(60);

/// A run to be made.
#[derive(Debug, Clone)]
pub(crate) struct Job {
    /// The scenario.
    pub(crate) scenario: Arc<Scenario>,
    /// The world.
    pub(crate) world: World,
    /// The seed.
    pub(crate) seed: u64,
    /// Whether to repeat a simulation that passes, or one with programs that fails, and to compare the digests.
    pub(crate) twice: bool,
}

/// The progress of many runs.
#[derive(Debug)]
pub(crate) enum Progress {
    /// The job with this index has started.
    Started(usize),
    /// It has ended.
    Ended(usize, Box<RunReport>),
}

impl Job {
    /// Makes the run. A panic of the harness is a finding of this run, and does not affect others.
    pub(crate) fn run(&self, options: &RunOptions) -> RunReport {
        let repeats = self.twice && self.world == World::Sim;
        let explain = options.explain || repeats;
        let own = RunOptions { seed: self.seed, explain, ..options.clone() };
        let once = || run(self.scenario.clone(), self.world, &own);
        let make = || {
            let mut first = once();
            let has_doubtful_failure =
                first.outcome == Outcome::Fail && first.digest.is_some() && self.scenario.has_commands();
            if repeats && (first.outcome == Outcome::Pass || has_doubtful_failure) {
                let second = once();
                if second.outcome == Outcome::Interrupted {
                    return second;
                }
                if first.digest == second.digest {
                    first.artifacts.take_if(|_| !options.explain && !has_doubtful_failure);
                } else if !programs::report_divergence(&mut first, &second) {
                    let message = difference(&first, &second);
                    if self.scenario.has_only_commands() {
                        programs::overrule_as_divergent(&mut first, &message);
                    } else {
                        first.add(Outcome::Invalid, Subject::Digest, message);
                        first.judge();
                    }
                }
            }
            first
        };
        self.catching_panic(make)
    }

    fn catching_panic(&self, make: impl FnOnce() -> RunReport) -> RunReport {
        catch_unwind(AssertUnwindSafe(make))
            .unwrap_or_else(|panic| self.failed(format!("it panicked: {}", panic_text(&*panic))))
    }

    /// Like [`run`](Self::run), but a failure of simulated programs counts only if a second run has the same digest.
    pub(crate) fn run_confirmed(&self, options: &RunOptions) -> RunReport {
        let mut report = self.run(options);
        if !self.twice
            && report.outcome == Outcome::Fail
            && report.digest.is_some()
            && self.scenario.has_commands()
        {
            let again = self.run(options);
            if again.outcome != Outcome::Interrupted && again.digest != report.digest {
                programs::overrule_as_divergent(&mut report, programs::WHY_IT_DIVERGES);
            }
        }
        report
    }

    /// The report of a run that the harness could not make.
    fn failed(&self, message: String) -> RunReport {
        self.without_result(Outcome::Internal, Subject::Harness, message)
    }

    fn without_result(&self, outcome: Outcome, subject: Subject, message: String) -> RunReport {
        let mut report = RunReport::new(self.scenario.clone(), self.world, self.seed);
        report.add(outcome, subject, message);
        report.judge();
        report
    }

    /// How many of `places` the run takes: all if it measures, so that nothing disturbs it.
    #[must_use]
    pub(crate) fn weight(&self, places: usize) -> usize {
        if !self.scenario.loads.is_empty() {
            places
        } else if self.world != World::Sim && self.scenario.nodes.len() >= HEAVY_NODES {
            2.min(places)
        } else {
            1
        }
    }
}

/// Does the job for which a suite has started this program again, if it has.
pub(crate) fn simulate_if_asked(behaviours: &Behaviours) -> Option<ExitCode> {
    apart::simulate_if_asked(behaviours, |scenario, options| {
        let job = Job { scenario, world: World::Sim, seed: options.seed, twice: false };
        job.catching_panic(|| simulate(job.scenario.clone(), options))
    })
}

/// The message of a panic; empty if it has none.
pub(crate) fn panic_text(panic: &dyn Any) -> &str {
    let owned = || panic.downcast_ref::<String>().map(String::as_str);
    panic.downcast_ref::<&str>().copied().or_else(owned).unwrap_or_default()
}

/// Where two runs with the same seed first differ.
fn difference(one: &RunReport, other: &RunReport) -> String {
    let [first, second] = [one, other].map(|report| report.digest.unwrap_or_default());
    let mut message = format!(
        "the run does not repeat: with the same seed its digest was {first:016x}, and then {second:016x}\n{}",
        one.why_it_differs()
    );
    let (Some(one), Some(other)) = (&one.artifacts, &other.artifacts) else { return message };
    let datagrams = one.captured.iter().zip(&other.captured).find(|(one, other)| {
        (one.at_ns, one.from, one.to, one.data.len(), one.dropped)
            != (other.at_ns, other.from, other.to, other.data.len(), other.dropped)
    });
    // Writing to a string does not fail.
    for datagram in datagrams.into_iter().flat_map(|(one, other)| [one, other]) {
        let (at_ns, from, to, bytes) = (datagram.at_ns, datagram.from, datagram.to, datagram.data.len());
        let _ = write!(message, "\ndatagram at {at_ns} ns from {from} to {to}, {bytes} bytes");
    }
    let events = one.events.iter().zip(&other.events).find(|(one, other)| one != other);
    for event in events.into_iter().flat_map(|(one, other)| [one, other]) {
        let _ = write!(message, "\nevent at {} ns: {:?}", event.at_ns, event.kind);
    }

    let lines = one.logs.iter().find_map(|(node, log)| {
        let mut pairs = log.lines().zip(other.logs.get(node)?.lines());
        let (one, other) =
            pairs.find(|(one, other)| without_temporary_names(one) != without_temporary_names(other))?;
        Some([(node, one), (node, other)])
    });
    for (node, line) in lines.into_iter().flatten() {
        let _ = write!(message, "\nlog of `{node}`: {}", line.trim_start());
    }
    message
}

/// Makes all runs in order, as many at the same time as fit into `places`, and reports the progress of each.
/// None starts once `report` has returned `false`, or the options ask to stop. A run that does not end then is reported
/// without its result.
pub(crate) fn run_all(
    jobs: &[Job],
    places: usize,
    options: &RunOptions,
    mut report: impl FnMut(Progress) -> bool,
) {
    let places = places.max(1);
    let (done, ended) = channel();
    let mut waiting: VecDeque<(usize, &Job)> = jobs.iter().enumerate().collect();
    let (mut free, mut running, mut go_on) = (places, BTreeSet::new(), true);
    let has_containers = jobs.iter().any(|job| job.world == World::Docker);
    let late_after = if has_containers { LATE_IN_DOCKER_AFTER } else { LATE_AFTER };
    if let Some(stop) = options.stop.clone() {
        let late = done.clone();
        // It ends with the process, or with the source of interruptions.
        let wait = move || is_late(stop, late_after) && late.send(None).is_ok();
        let _ = thread::Builder::new().name("late runs".to_owned()).spawn(|| uncounted(wait));
    }
    loop {
        while go_on
            && !options.is_stopped()
            && let Some((index, job)) = waiting.pop_front_if(|(_, job)| job.weight(places) <= free)
        {
            free -= job.weight(places);
            running.insert(index);
            go_on &= report(Progress::Started(index));
            let (finished, own, options) = (done.clone(), job.clone(), options.clone());
            // Nothing waits for a run that was given up.
            let make = move || drop(finished.send(Some((index, own.run(&options)))));
            if let Err(error) = thread::Builder::new().name(format!("run {index}")).spawn(make) {
                let _received = done.send(Some((index, job.failed(format!("no thread: {error}")))));
            }
        }
        if running.is_empty() {
            return;
        }
        let Ok(Some((index, result))) = uncounted(|| ended.recv()) else { break };
        free += jobs[index].weight(places);
        running.remove(&index);
        go_on &= report(Progress::Ended(index, Box::new(result)));
    }
    for index in running {
        let message = format!("it still ran {} s after the interruption", late_after.as_secs());
        let result = jobs[index].without_result(Outcome::Interrupted, Subject::Interrupted, message);
        report(Progress::Ended(index, Box::new(result)));
    }
}

/// Waits until runs that were asked to stop should have ended. `false` if they can no longer be asked.
fn is_late(mut stop: watch::Receiver<bool>, after: Duration) -> bool {
    let Ok(tokio) = tokio::runtime::Builder::new_current_thread().build() else { return false };
    let stopped = tokio.block_on(async { stop.wait_for(|stop| *stop).await.is_ok() });
    if stopped {
        thread::sleep(after);
    }
    stopped
}
