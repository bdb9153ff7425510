//! Tier `paired`: two builds that take turns in the same blocks.
//!
//! In each block the base and the head run one trial each. The tier adds blocks until the [rule](super::rule) has decided
//! every metric that can fail the gate, has found a regression, or has no more time. It first looks at the intervals after
//! 12 blocks, and again each time their number has grown by half.
//!
//! A block in which the harness could not keep up is replaced. No metric passes if that happens to more than a fifth of the
//! blocks, or if a block fails in any other way.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use regatta_scenario::document::lost;
use regatta_scenario::model::Level;
use regatta_scenario::random::Random;
use regatta_text::{name_text, plural};
use serde::{Deserialize, Serialize};

use super::rule::{LOOKS, PairedResult, Series, judge, judge_loss};
use super::{Metric, Verdict, losing_load};
use crate::error::{Error, TrialError};
use crate::trial::{Arm, Health, HealthMonitor, NamedFigures, turns};

/// What the tier found.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PairedComparison {
    /// Each metric. The `errors` of each load that has lost requests follow those of the file.
    pub metrics: Vec<PairedResult>,
    /// A sentence for each part of the service for which both sides run the same program, so that nothing is compared.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub same_programs: Vec<String>,
    /// Only from earlier releases: the figures of a second round, if there was one.
    pub second_round: Option<Vec<PairedResult>>,
    /// The state of the machine in each round. Only earlier releases had more than one.
    pub health: Vec<Health>,
    /// All figures of each round; kept in a file of their own.
    #[serde(skip)]
    pub rounds: Vec<Vec<Block>>,
}

/// The figures of one block.
#[derive(Debug, Clone, Serialize)]
pub struct Block {
    /// The base.
    #[serde(with = "lost")]
    pub base: NamedFigures,
    /// Empty, because only earlier releases ran a second copy of the base.
    #[serde(with = "lost", skip_serializing_if = "NamedFigures::is_empty")]
    pub copy: NamedFigures,
    /// The head.
    #[serde(with = "lost")]
    pub head: NamedFigures,
    /// The state of the machine.
    pub health: Health,
}

/// Two builds to compare.
#[derive(Debug, Clone)]
pub(crate) struct Pair {
    pub(crate) base: Arm,
    pub(crate) head: Arm,
    pub(crate) metrics: Vec<Metric>,
    /// The `timeout` of the scenario. One turn may take nearly all of it.
    pub(crate) timeout: Duration,
}

/// How many blocks a comparison runs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    /// So many, however long they take.
    pub(crate) blocks_min: usize,
    /// After this time, no further block starts.
    pub(crate) time_max: Duration,
}

impl PairedComparison {
    /// The verdict over all metrics.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        Verdict::overall(self.metrics.iter().map(|result| (result.verdict, result.metric.level)))
    }
}

/// Compares two builds.
///
/// # Errors
/// A build cannot run the scenario at all, or does not measure a metric.
pub(crate) fn compare(
    pair: &Pair,
    extent: Extent,
    seed: u64,
    progress: &mut dyn FnMut(&str),
) -> Result<PairedComparison, Error> {
    let mut random = Random::apart(seed, "blocks");
    let monitor = HealthMonitor::start();
    let started = Instant::now();
    let mut blocks = Blocks::default();
    let mut undecided = String::new();

    let mut metrics = loop {
        progress(&format!("block {}{undecided}", blocks.done.len() + 1));
        let is_added = blocks.add(pair, seed, &mut random)?;

        let count = blocks.done.len();
        let has_enough = count >= extent.blocks_min.max(1);
        let is_over = has_enough && (count >= BLOCKS_MAX || started.elapsed() >= extent.time_max);
        if is_over || blocks.failures.len() > count.max(LOOKS[0]) {
            break blocks.judge(&pair.metrics);
        }
        if is_added && has_enough && LOOKS.contains(&count) {
            let results = blocks.judge(&pair.metrics);
            let open = still_open(&results);
            if open.is_empty() {
                break results;
            }
            undecided = format!("; undecided: {}", open.join(", "));
        }
    };

    let health = monitor.health();
    let doubt = blocks.doubt();
    let is_cut_short = !still_open(&metrics).is_empty();
    for result in &mut metrics {
        if result.verdict == Verdict::Inconclusive && result.notes.is_empty() && is_cut_short {
            result.notes.push(what_would_decide(result, health.seconds));
            result.notes.extend(health.problems());
        }
        result.doubt(doubt.as_slice());
    }
    if doubt.is_none() {
        metrics[0].notes.extend(blocks.replaced());
    }
    Ok(PairedComparison {
        metrics,
        same_programs: Vec::new(),
        second_round: None,
        health: vec![health],
        rounds: vec![blocks.done],
    })
}

/// The metrics for which more blocks can change the verdict of the gate.
fn still_open(results: &[PairedResult]) -> Vec<&str> {
    if results.iter().any(|result| result.verdict == Verdict::Regression) {
        return Vec::new();
    }
    // Metrics that only warn do not prolong a gate, unless it has no others.
    let has_blocking = results.iter().any(|result| result.metric.level == Level::Block);
    let deciding = results.iter().filter(|result| !has_blocking || result.metric.level == Level::Block);
    let failing = failing_in_base(results);
    deciding
        .filter(|result| result.verdict == Verdict::Inconclusive)
        .filter(|result| !failing.iter().any(|load| is_measured_by(&result.metric, load)))
        .map(|result| &*result.metric.name)
        .collect()
}

/// The loads that lose clearly more requests in the base.
fn failing_in_base(results: &[PairedResult]) -> Vec<String> {
    let improved = results.iter().filter(|result| result.verdict == Verdict::Improved);
    improved.filter_map(|result| losing_load(&result.metric.name).map(str::to_owned)).collect()
}

/// Whether it is a time, a rate or a cost of this load.
fn is_measured_by(metric: &Metric, load: &str) -> bool {
    losing_load(&metric.name).is_none() && metric.name.split_once('.').is_some_and(|(of, _)| of == load)
}

/// For a metric that is undecided after so many seconds.
fn what_would_decide(result: &PairedResult, seconds: f64) -> String {
    if losing_load(&result.metric.name).is_some() {
        return "this build may lose more requests, but too few blocks have a loss to be sure; lengthen the load, or raise \
                --max-time"
            .to_owned();
    }

    let blocks = result.series.base.len() as f64;
    let more = match result.blocks_to_decide().map(|needed| needed.max(blocks) * SAFETY_FACTOR) {
        Some(needed) if needed <= BLOCKS_MAX as f64 => {
            let minutes = (needed / blocks * seconds / 60.0).ceil();
            format!("about {needed:.0} blocks would decide it: pass `--max-time {minutes}min`")
        }
        _ => "more blocks would hardly decide it: lengthen the load, or use a quieter machine".to_owned(),
    };
    let passing_limit = result.worse.and_then(|worse| worse.upper).map(|upper| (upper * 100.0).ceil());
    let or_limit =
        passing_limit.map(|limit| format!("; a limit of {limit} % would pass")).unwrap_or_default();
    format!("the interval includes the limit, and {more}{or_limit}")
}

/// The blocks so far.
#[derive(Default)]
struct Blocks {
    done: Vec<Block>,
    /// Why blocks have no figures; they do not count.
    failures: Vec<TrialError>,
}

impl Blocks {
    /// Runs a block, and returns whether it has figures.
    fn add(&mut self, pair: &Pair, seed: u64, random: &mut Random) -> Result<bool, Error> {
        let monitor = HealthMonitor::start();
        let is_first = self.done.is_empty();
        let [base, head] = match turns::run([&pair.base, &pair.head], seed, pair.timeout, random) {
            Ok(figures) => figures,
            Err(error @ TrialError::Interrupted) => return Err(error.into()),
            // A build that cannot run the scenario now cannot do so later.
            Err(error @ (TrialError::Start { .. } | TrialError::NoResults { .. })) if is_first => {
                return Err(error.into());
            }
            Err(error) if is_first && self.failures.len() == 2 => return Err(error.into()),
            Err(error) => {
                self.failures.push(error);
                return Ok(false);
            }
        };

        for (build, figures) in [("this build", &head), ("the base", &base)] {
            if let Some(metric) =
                pair.metrics.iter().find(|metric| is_first && !figures.contains_key(&metric.name))
            {
                let name = name_text(&metric.name);
                return Err(format!(
                    "`{name}` cannot be gated, because {build} does not measure it for this load"
                )
                .into());
            }
        }
        self.done.push(Block { base, copy: NamedFigures::new(), head, health: monitor.health() });
        Ok(true)
    }

    fn judge(&self, gated: &[Metric]) -> Vec<PairedResult> {
        // A file that gates the `errors` of a load says itself how many it accepts.
        let figures = self.done.iter().flat_map(|block| block.base.iter().chain(&block.head));
        let losses: BTreeSet<&String> = figures
            .filter(|(name, count)| **count > 0.0 && losing_load(name).is_some())
            .map(|(name, _)| name)
            .filter(|name| gated.iter().all(|metric| metric.name != **name))
            .collect();
        let all: Vec<Metric> =
            gated.iter().cloned().chain(losses.into_iter().map(|name| Metric::of_loss(name))).collect();

        let mut results = judge(&all, gated.iter().map(|metric| self.series(&metric.name)).collect(), &[]);
        results.extend(all[gated.len()..].iter().map(|loss| judge_loss(loss, self.series(&loss.name), &all)));

        // A lost request counts as infinitely slow, so any build would look better than such a base.
        for load in failing_in_base(&results) {
            let why = format!(
                "the base fails requests of `{}` that this build serves, so the two did different work; add a request to the \
                 load only after the base serves it",
                name_text(&load)
            );
            let of_load = results.iter_mut().filter(|result| is_measured_by(&result.metric, &load));
            of_load.for_each(|result| result.doubt(std::slice::from_ref(&why)));
        }
        results
    }

    /// How many blocks were replaced, if any were.
    fn replaced(&self) -> Option<String> {
        let first = self.failures.first()?;
        Some(format!("{} failed; the first: {first}", plural(self.failures.len(), "block")))
    }

    /// Why the blocks that have figures cannot show that the head is good.
    fn doubt(&self) -> Option<String> {
        // To repeat such a block until it passes would hide a build that is sometimes wrong, hangs or crashes.
        match self.failures.iter().find(|it| !matches!(it, TrialError::Failed { harness_was_late: true, .. }))
        {
            Some(failure) => Some(format!("a block failed: {failure}")),
            None => self.replaced().filter(|_| self.failures.len() > self.done.len() / 4),
        }
    }

    /// The values of a metric, in the blocks in which both builds have measured it.
    fn series(&self, metric: &str) -> Series {
        let pairs =
            self.done.iter().filter_map(|block| Some((*block.base.get(metric)?, *block.head.get(metric)?)));
        let (base, head) = pairs.unzip();
        Series { base, copy: Vec::new(), head }
    }
}

/// A gate ends after so many blocks, unless it was asked for more.
const BLOCKS_MAX: usize = LOOKS[LOOKS.len() - 1];
/// With just the blocks that an estimate needs, every second gate would be undecided again.
const SAFETY_FACTOR: f64 = 1.5;

#[cfg(test)]
mod tests {
    use super::*;

    /// Twelve blocks in which the base takes 100 µs. `head` gives the head's time and its lost requests in each block.
    fn blocks(head: impl Fn(f64) -> [f64; 2]) -> Blocks {
        let figures = |[p50, errors]: [f64; 2]| {
            NamedFigures::from([("l.p50_us".to_owned(), p50), ("l.errors".to_owned(), errors)])
        };
        let block = |number: u8| Block {
            base: figures([100.0, 0.0]),
            copy: NamedFigures::new(),
            head: figures(head(number.into())),
            health: Health::default(),
        };
        Blocks { done: (0..12).map(block).collect(), failures: Vec::new() }
    }

    fn judged(blocks: &Blocks) -> Vec<PairedResult> {
        let name = "l.p50_us".to_owned();
        blocks.judge(&[Metric { name, higher_is_better: false, threshold: 0.08, level: Level::Block }])
    }

    #[test]
    fn a_loss_is_judged_although_no_gate_names_it() {
        let verdicts =
            |errors| judged(&blocks(|_| [100.0, errors])).iter().map(|it| it.verdict).collect::<Vec<_>>();
        assert_eq!(verdicts(3.0), [Verdict::Pass, Verdict::Regression]);
        assert_eq!(verdicts(0.0), [Verdict::Pass]);
    }

    #[test]
    fn a_base_that_fails_requests_is_no_measure_and_hides_no_regression() {
        for (head_us, verdict) in [(50.0, Verdict::Inconclusive), (200.0, Verdict::Regression)] {
            let mut blocks = blocks(|_| [head_us, 0.0]);
            for block in &mut blocks.done {
                block.base.insert("l.errors".to_owned(), 3.0);
            }

            let results = judged(&blocks);
            assert_eq!(results[0].verdict, verdict);
            let says_why =
                results[0].notes.iter().any(|note| note.starts_with("the base fails requests of `l`"));
            assert_eq!(says_why, verdict == Verdict::Inconclusive);
            assert!(still_open(&results).is_empty(), "more blocks would not help");
        }
    }

    #[test]
    fn only_a_block_in_which_the_harness_was_late_is_replaced() {
        let doubt = |failures| Blocks { failures, ..blocks(|_| [100.0, 0.0]) }.doubt().unwrap_or_default();
        let failed = |outcome: &str, harness_was_late| TrialError::Failed {
            outcome: outcome.to_owned(),
            detail: "why".to_owned(),
            harness_was_late,
        };
        let late = |count| (0..count).map(|_| failed("invalid", true)).collect();

        assert_eq!(doubt(late(3)), "");
        assert!(doubt(late(4)).starts_with("4 blocks failed; the first: "));
        for outcome in ["fail", "invalid"] {
            let expected = format!("a block failed: the scenario's outcome is `{outcome}`: why");
            assert_eq!(doubt(vec![failed(outcome, false)]), expected);
        }
        let hung = TrialError::Timeout(Duration::from_secs(120));
        assert_eq!(doubt(vec![hung]), "a block failed: the trial took longer than 120 s");
    }

    #[test]
    fn an_undecided_metric_says_what_would_decide_it() {
        let advice = |middle: f64| {
            let results = judged(&blocks(|number| [middle + 3.0 * (number - 5.5), 0.0]));
            assert_eq!(still_open(&results), ["l.p50_us"]);
            what_would_decide(&results[0], 60.0)
        };
        assert!(
            advice(102.0)
                .contains("blocks would decide it: pass `--max-time 5min`; a limit of 13 % would pass"),
            "{}",
            advice(102.0)
        );
        assert!(advice(108.0).contains("more blocks would hardly decide it"), "{}", advice(108.0));
    }
}
