//! Makes the decisions of a self-test.

use std::path::Path;
use std::time::Instant;
use std::{fmt, fs};

use regatta_scenario::model::{INSTRUCTIONS, Level};
use regatta_scenario::random::Random;

use super::slowdown::{CountedScenario, MessageTime};
use super::{AllSelfTests, Decisions, MetricSelfTest, Plan, SelfTest, SlowdownResult, decisions};
use crate::error::{Error, TrialError};
use crate::results::Document;
use crate::stats::median;
use crate::suite::Suite;
use crate::tiers::counters::Counter;
use crate::tiers::counts::{self, CountResult};
use crate::tiers::method::Method;
use crate::tiers::paired::{Pair, compare};
use crate::tiers::rule::PairedResult;
use crate::tiers::{Metric, Verdict, paired_metrics};
use crate::trial::Arm;

/// Injected slowdowns in time, as shares.
const SLOWDOWNS: [f64; 4] = [0.05, 0.10, 0.20, 0.30];
/// Injected slowdowns in instructions.
const COUNT_SLOWDOWNS: [f64; 1] = [0.03];
/// Decisions on the time of identical builds for each one on their counts, which hardly vary.
const IDENTICAL_PER_COUNT: u64 = 20;

/// One decision to make.
#[derive(Debug, Clone, Copy)]
struct Task {
    /// Whether the tier `counts` decides; otherwise `paired`.
    counts: bool,
    /// The injected slowdown; `None` for identical builds.
    injected: Option<f64>,
}

/// A decision on one metric.
struct Decision {
    metric: Metric,
    injected: Option<f64>,
    verdict: Verdict,
    worse: Option<f64>,
}

/// Runs a self-test of `program`, which is base and head.
///
/// # Errors
/// A scenario is unsuitable, or this program cannot run it.
pub fn run(
    suite: &Suite,
    method: &Method,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<SelfTest, Error> {
    let started = Instant::now();
    let folder = tempfile::tempdir()?;
    let tester = Tester::new(suite, method, folder.path())?;
    let tasks = tasks(plan, tester.counted.is_some(), method.seed);
    let (mut identical, mut identical_counts) = (Decisions::default(), Decisions::default());
    let (mut decisions, mut failures, mut timed_out) = (Vec::new(), Vec::new(), false);
    for (index, task) in tasks.iter().enumerate() {
        if started.elapsed().as_secs() > plan.minutes.saturating_mul(60) {
            timed_out = true;
            break;
        }
        progress(&format!("self-test: {index} of {} decisions, now {task}", tasks.len()));
        match tester.decide(*task, method.seed ^ (index as u64) << 20) {
            Ok(made) => {
                if task.injected.is_none() {
                    let all = made.iter().map(|one| (one.verdict, one.metric.level));
                    if task.counts { &mut identical_counts } else { &mut identical }
                        .add(Verdict::overall(all));
                }
                decisions.extend(made);
            }
            Err(error @ Error::Trial(TrialError::Interrupted)) => return Err(error),
            Err(why) => failures.push(why.to_string()),
        }
    }
    let blocking = tester.metrics.iter().filter(|metric| metric.level == Level::Block);
    let paired = blocking.map(|metric| summary(metric, &SLOWDOWNS, &decisions));
    let counted = tester.counted.iter();
    let counts = counted.map(|(metric, _)| summary(metric, &COUNT_SLOWDOWNS, &decisions));
    Ok(SelfTest {
        schema: SelfTest::SCHEMA.to_owned(),
        origin: suite.origin(),
        metrics: paired.chain(counts).collect(),
        plan: Plan { blocks: method.blocks, ..plan.clone() },
        identical,
        identical_counts,
        seconds: started.elapsed().as_secs_f64(),
        timed_out,
        failures,
        unsupported: tester.unsupported,
        all: AllSelfTests::default(),
    })
}

/// Everything that decisions share.
struct Tester<'a> {
    folder: &'a Path,
    blocks: usize,
    /// The program with the unchanged scenario.
    base: Arm,
    /// The text of that scenario.
    text: String,
    metrics: Vec<Metric>,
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

        let text = scenario.source.to_string();
        Ok(Self { folder, blocks: method.blocks, base, text, metrics, time, counted, unsupported })
    }

    fn decide(&self, task: Task, seed: u64) -> Result<Vec<Decision>, Error> {
        let Task { injected, .. } = task;
        if let Some((metric, scenario)) = self.counted.as_ref().filter(|_| task.counts) {
            let head =
                injected.map_or_else(|| Ok(scenario.plain.clone()), |share| scenario.slow_down(share))?;
            let program = &self.base.program;
            let CountResult { metric, verdict, worse, .. } =
                counts::decide(metric, program, program, &scenario.plain, &head)?;
            return Ok(vec![Decision { metric, injected, verdict, worse: Some(worse) }]);
        }
        let mut head = self.base.clone();
        if let Some(share) = injected {
            head.scenario = self.folder.join(format!("slower-{:.0}.toml", share * 1_000.0));
            fs::write(&head.scenario, self.time.slow_down(&self.text, share)?)?;
        }
        let pair = Pair { base: self.base.clone(), head, metrics: self.metrics.clone() };
        let results = compare(&pair, self.blocks, seed, &mut |_| {})?.metrics.into_iter();
        let decisions = results.map(|PairedResult { metric, verdict, worse, .. }| Decision {
            metric,
            injected,
            verdict,
            worse: worse.map(|worse| worse.estimate),
        });
        Ok(decisions.collect())
    }
}

/// All decisions in random order, so that a busy quarter of an hour affects every kind.
fn tasks(plan: &Plan, counts: bool, seed: u64) -> Vec<Task> {
    let of = |counts: bool, identical: u64, slowdowns: &[f64]| -> Vec<Task> {
        let slowdowns = slowdowns.iter().flat_map(|share| (0..plan.per_slowdown).map(|_| Some(*share)));
        let all = (0..identical).map(|_| None).chain(slowdowns);
        all.map(|injected| Task { counts, injected }).collect()
    };
    let mut tasks = of(false, plan.identical, &SLOWDOWNS);
    if counts {
        tasks.extend(of(true, plan.identical.div_ceil(IDENTICAL_PER_COUNT), &COUNT_SLOWDOWNS));
    }
    Random::apart(seed, "agenda").shuffle(&mut tasks);
    tasks
}

impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.injected {
            Some(share) => write!(f, "{:.0} % slower", share * 100.0)?,
            None => f.write_str("identical builds")?,
        }
        f.write_str(if self.counts { ", instructions" } else { "" })
    }
}

fn summary(metric: &Metric, slowdowns: &[f64], decisions: &[Decision]) -> MetricSelfTest {
    let of = |injected: Option<f64>| {
        let (mut all, mut measured) = (Decisions::default(), Vec::new());
        for one in decisions.iter().filter(|one| one.metric.name == metric.name && one.injected == injected) {
            all.add(one.verdict);
            measured.extend(one.worse);
        }
        (all, median(&measured))
    };
    let changes =
        ["_us", ".rate", "cpu_us_per_message", INSTRUCTIONS].iter().any(|end| metric.name.ends_with(end));
    let slowdowns = slowdowns.iter().filter(|_| changes).map(|injected| {
        let (decisions, measured) = of(Some(*injected));
        SlowdownResult { injected: *injected, measured, decisions }
    });
    let slowdowns: Vec<SlowdownResult> = slowdowns.collect();
    MetricSelfTest {
        name: metric.name.clone(),
        threshold: metric.threshold,
        identical: of(None).0,
        resolution: decisions::resolution(slowdowns.iter().map(|one| (one.injected, one.decisions))),
        slowdowns,
    }
}
