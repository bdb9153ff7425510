//! Makes the decisions of a self-test.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{fmt, fs};

use regatta_scenario::model::{INSTRUCTIONS, Level};
use regatta_scenario::random::Random;
use regatta_suite::Suite;

use super::log::{Decision, Evidence, Log, Slowdown};
use super::slowdown::{CountedScenario, MessageTime, Target};
use super::{AllSelfTests, Decisions, MetricSelfTest, Plan, SelfTest, SlowdownResult, decisions};
use crate::error::{Error, TrialError};
use crate::results::{Document, Origin};
use crate::stats::median;
use crate::tiers::counters::Counter;
use crate::tiers::method::{Method, TimeLimit};
use crate::tiers::paired::{Extent, Pair, compare};
use crate::tiers::{Metric, Verdict, counts, paired_metrics};
use crate::trial::Arm;

/// Runs a self-test of `suite`, which is base and head.
///
/// # Errors
/// A scenario is unsuitable, or this program cannot run it.
pub fn run(
    suite: &Suite,
    method: &Method,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<SelfTest, Error> {
    run_logged(suite, method, TimeLimit::default(), plan, progress).map(|(test, _)| test)
}

/// As [`run`], with a time limit for each decision. It also returns each decision with its blocks.
///
/// # Errors
/// As [`run`].
pub fn run_logged(
    suite: &Suite,
    method: &Method,
    limit: TimeLimit,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<(SelfTest, Log), Error> {
    let started = Instant::now();
    let time = Duration::from_secs(plan.minutes.saturating_mul(60)).mul_f64(SHARE_FOR_STARTS);
    let folder = tempfile::tempdir()?;
    let tester = Tester::new(suite, method, folder.path())?;
    let tasks = tester.tasks(plan, method.seed);

    let mut log = Log::default();
    let mut failures = Vec::new();
    let mut timed_out = false;
    for (index, task) in tasks.iter().enumerate() {
        let Some(left) = time.checked_sub(started.elapsed()) else {
            timed_out = true;
            break;
        };
        progress(&format!("self-test: {index} of {} decisions, now {task}", tasks.len()));
        let extent = Extent { blocks_min: method.blocks, time_max: limit.max_time.min(left) };
        match tester.decide(*task, &log, extent, method.seed ^ (index as u64) << 20) {
            // The end of the self-test has cut it short, which says nothing about the gate.
            Ok(made) if made.verdict == Verdict::Inconclusive && started.elapsed() >= time => {
                timed_out = true;
            }
            Ok(made) => log.0.push(made),
            Err(error @ Error::Trial(TrialError::Interrupted)) => return Err(error),
            Err(why) => failures.push(why.to_string()),
        }
    }

    let identical = |counts: bool| {
        let of_tier = log.0.iter().filter(|made| matches!(made.result, Evidence::Counts(_)) == counts);
        of_tier.filter(|made| made.slowdown.is_none()).map(|made| made.verdict).collect()
    };
    let blocking = tester.pair.metrics.iter().filter(|metric| metric.level == Level::Block);
    let paired = blocking.map(|metric| summary(metric, Target::of(metric).map(|_| SLOWDOWN), &log));
    let counted = tester.counted.iter().map(|(metric, _)| summary(metric, Some(COUNT_SLOWDOWN), &log));
    let test = SelfTest {
        schema: SelfTest::SCHEMA.to_owned(),
        origin: Origin::of(suite),
        metrics: paired.chain(counted).collect(),
        plan: Plan { blocks: method.blocks, ..plan.clone() },
        identical: identical(false),
        identical_counts: identical(true),
        seconds: started.elapsed().as_secs_f64(),
        timed_out,
        failures,
        unsupported: tester.unsupported,
        all: AllSelfTests::default(),
    };
    Ok((test, log))
}

/// One decision to make.
#[derive(Debug, Clone, Copy)]
enum Task {
    Identical,
    Slower(Target),
    IdenticalCounts,
    MoreInstructions,
}

/// Everything that decisions share.
struct Tester<'a> {
    folder: &'a Path,
    /// The program with the unchanged scenario, twice.
    pair: Pair,
    /// The text of that scenario.
    text: String,
    time: MessageTime,
    /// The metric of instructions and its scenario. System calls depend on time and are only reported.
    counted: Option<(Metric, CountedScenario<'a>)>,
    unsupported: Vec<String>,
}

impl<'a> Tester<'a> {
    fn new(suite: &Suite, method: &Method, folder: &'a Path) -> Result<Self, Error> {
        let (program, vocabulary) = (&suite.program, &suite.info.vocabulary);
        let (scenario, metrics) = paired_metrics(method.paired(), vocabulary)?;
        let file = std::path::absolute(method.paired())?;
        let base = Arm { program: program.clone(), scenario: file, world: None };
        let time = MessageTime::measure(&base)?;

        let has_counts = method.counts.is_some() || method.counts().exists();
        let counts = has_counts.then(|| paired_metrics(method.counts(), vocabulary)).transpose()?;
        let mut counted = None;
        let mut unsupported = Vec::new();
        if let Some((count_scenario, count_metrics)) = counts
            && let Some(metric) = count_metrics.into_iter().find(|metric| metric.name.ends_with(INSTRUCTIONS))
        {
            let measure = |()| CountedScenario::measure(program, &count_scenario.source, folder);
            match Counter::Instructions.check().and_then(measure) {
                Ok(scenario) => counted = Some((metric, scenario)),
                Err(why) => unsupported.push(format!("{}: {why}", metric.name)),
            }
        }

        let pair = Pair { head: base.clone(), base, metrics, timeout: scenario.timeout };
        Ok(Self { folder, pair, text: scenario.source.to_string(), time, counted, unsupported })
    }

    /// All decisions. Each kind is spread evenly, so that it has its share whenever the time is over.
    fn tasks(&self, plan: &Plan, seed: u64) -> Vec<Task> {
        let targets =
            self.pair.metrics.iter().filter(|metric| metric.level == Level::Block).filter_map(Target::of);
        let mut kinds = vec![(Task::Identical, plan.identical)];
        kinds.extend(targets.map(|target| (Task::Slower(target), plan.per_slowdown)));
        if self.counted.is_some() {
            kinds.push((Task::IdenticalCounts, plan.identical.div_ceil(2 * TIMED_PER_COUNTED)));
            kinds.push((Task::MoreInstructions, plan.per_slowdown.div_ceil(TIMED_PER_COUNTED)));
        }

        let mut random = Random::apart(seed, "agenda");
        let mut placed = Vec::new();
        for (task, count) in kinds {
            // Each kind comes early once, even if it is rare.
            let offset = random.share() / FIRST_OF_EACH.max(count as f64);
            placed.extend((0..count).map(|number| (number as f64 / count as f64 + offset, task)));
        }
        placed.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        placed.into_iter().map(|(_, task)| task).collect()
    }

    fn decide(&self, task: Task, log: &Log, extent: Extent, seed: u64) -> Result<Decision, Error> {
        let started = Instant::now();
        let mut slowdown = None;
        let mut work = None;
        let result = match (task, &self.counted) {
            (Task::IdenticalCounts | Task::MoreInstructions, Some((metric, scenario))) => {
                let mut head = scenario.plain.clone();
                if matches!(task, Task::MoreInstructions) {
                    head = scenario.slow_down(COUNT_SLOWDOWN)?;
                    slowdown = Some(Slowdown { metric: metric.name.clone(), injected: COUNT_SLOWDOWN });
                }
                let program = &self.pair.base.program;
                Evidence::Counts(counts::decide(metric, program, program, &scenario.plain, &head)?)
            }
            _ => {
                let mut pair = self.pair.clone();
                if let Task::Slower(target) = task {
                    let share = *work.insert(work_for(target, log));
                    pair.head.scenario = self.folder.join("slower.toml");
                    fs::write(&pair.head.scenario, self.time.slow_down(&self.text, target, share)?)?;
                    pair.metrics.retain(|metric| Some(&*metric.name) != target.also_slows());
                    slowdown = Some(Slowdown { metric: target.metric().to_owned(), injected: SLOWDOWN });
                }
                Evidence::Paired(compare(&pair, extent, seed, &mut |_| {})?)
            }
        };

        let verdict = match &result {
            Evidence::Paired(comparison) => comparison.verdict(),
            Evidence::Counts(result) => result.verdict,
        };
        Ok(Decision { slowdown, work, verdict, seconds: started.elapsed().as_secs_f64(), result })
    }
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Identical => f.write_str("identical builds"),
            Self::Slower(target) => write!(f, "a worse {}", target.metric()),
            Self::IdenticalCounts => f.write_str("the instructions of identical builds"),
            Self::MoreInstructions => f.write_str("more instructions"),
        }
    }
}

/// The share of work that makes a target slower by [`SLOWDOWN`], by the effect that work has had so far. On a busy machine, work
/// also waits for the processor, so the plain share would be too easy to catch.
fn work_for(target: Target, log: &Log) -> f64 {
    let aimed =
        log.0.iter().filter(|made| made.slowdown.as_ref().is_some_and(|it| it.metric == target.metric()));
    let effects = aimed.filter_map(|made| Some(target.longer_by(made.on(target.metric())?.1?) / made.work?));
    // The expected effect counts too, so that one noisy decision does not take the next one near the limit.
    let effects: Vec<f64> = effects.chain([1.0]).collect();
    SLOWDOWN / median(&effects).unwrap_or(1.0).clamp(1.0 / EFFECT_MAX, EFFECT_MAX)
}

/// How one metric was judged. `injected` is its slowdown, if the self-test has one for it.
fn summary(metric: &Metric, injected: Option<f64>, log: &Log) -> MetricSelfTest {
    let judged = |injected: Option<f64>| {
        let slowdown = injected.map(|injected| Slowdown { metric: metric.name.clone(), injected });
        log.0.iter().filter(move |made| made.slowdown == slowdown).filter_map(|made| made.on(&metric.name))
    };
    let verdicts = |injected| judged(injected).map(|(verdict, _)| verdict).collect::<Decisions>();

    let slowdowns = Vec::from_iter(injected.map(|share| {
        let measured: Vec<f64> = judged(injected).filter_map(|(_, worse)| worse).collect();
        SlowdownResult { injected: share, measured: median(&measured), decisions: verdicts(injected) }
    }));
    MetricSelfTest {
        name: metric.name.clone(),
        threshold: metric.threshold,
        identical: verdicts(None),
        resolution: decisions::resolution(slowdowns.iter().map(|one| (one.injected, one.decisions))),
        slowdowns,
    }
}

/// The injected slowdown in time, as a share. Near a limit a decision takes minutes, so the tests of the rule cover that on
/// recorded blocks.
const SLOWDOWN: f64 = 0.20;
/// How far the effect of work is believed to differ from its size. Beside compilers it was five times as great, because the time
/// of a message was taken at a busy moment.
const EFFECT_MAX: f64 = 10.0;
/// The injected slowdown in instructions.
const COUNT_SLOWDOWN: f64 = 0.03;
/// Decisions on a slower time for each one on more instructions, which hardly vary.
const TIMED_PER_COUNTED: u64 = 20;
/// Every kind of decision comes once within the first of so many parts of a self-test.
const FIRST_OF_EACH: f64 = 5.0;
/// The share of the time in which decisions start. The rest is for the last of them.
const SHARE_FOR_STARTS: f64 = 0.94;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tiers::paired::PairedComparison;
    use crate::tiers::rule::{Series, judge};

    #[test]
    fn work_that_had_too_great_an_effect_is_reduced() {
        let name = Target::Rate.metric().to_owned();
        let metric =
            Metric { name: name.clone(), higher_is_better: true, threshold: 0.08, level: Level::Block };
        // The time between replies has grown by 30 %.
        let series = Series { base: vec![130.0; 12], copy: Vec::new(), head: vec![100.0; 12] };
        let metrics = judge(&[metric], vec![series], &[]);
        let made = Decision {
            slowdown: Some(Slowdown { metric: name, injected: SLOWDOWN }),
            work: Some(SLOWDOWN),
            verdict: Verdict::Regression,
            seconds: 1.0,
            result: Evidence::Paired(PairedComparison {
                metrics,
                same_programs: Vec::new(),
                second_round: None,
                health: Vec::new(),
                rounds: Vec::new(),
            }),
        };

        let log = Log(vec![made; 2]);
        assert!((work_for(Target::Rate, &log) - SLOWDOWN / 1.5).abs() < 1e-9);
        assert_eq!(work_for(Target::RoundTrip, &log), SLOWDOWN);
    }
}
