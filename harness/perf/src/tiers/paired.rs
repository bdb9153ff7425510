//! Tier `paired`: two builds that take turns in the same blocks.
//!
//! A round consists of blocks. In each block the base, a second copy of it and the head run one trial each. A regression
//! must show in two rounds.
//!
//! A metric is inconclusive if more than a fifth of the blocks are invalid, if an expectation of the scenario fails in
//! some blocks, or if too few blocks can be compared, for example because a time is lost in both builds.

use std::collections::BTreeSet;

use regatta_scenario::document::{MARGINS, Outcome, lost};
use regatta_scenario::random::Random;
use serde::{Deserialize, Serialize};

use super::rule::{PairedResult, Series, judge, judge_loss};
use super::{Metric, Verdict, losing_load};
use crate::error::TrialError;
use crate::trial::{Arm, Health, HealthMonitor, NamedFigures, turns};

/// Makes the second round use other random numbers.
const SECOND_ROUND: u64 = 0x5ec0_4d00;

/// What the tier found.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PairedComparison {
    /// Each metric: the verdict over all rounds, and the figures of the first. The `errors` of each load that has lost
    /// requests follow those of the file.
    pub metrics: Vec<PairedResult>,
    /// The figures of the second round, if there was one.
    pub second_round: Option<Vec<PairedResult>>,
    /// The state of the machine in each round.
    pub health: Vec<Health>,
    /// All figures of all rounds; kept in a file of their own.
    #[serde(skip)]
    pub rounds: Vec<Vec<Block>>,
}

/// The figures of one block.
#[derive(Debug, Clone, Serialize)]
pub struct Block {
    /// The base.
    #[serde(with = "lost")]
    pub base: NamedFigures,
    /// The second copy of the base.
    #[serde(with = "lost")]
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
}

impl PairedComparison {
    /// The verdict over all metrics.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        Verdict::overall(self.metrics.iter().map(|result| (result.verdict, result.metric.level)))
    }
}

/// Compares two builds over `blocks` blocks a round.
///
/// # Errors
/// [`TrialError`] if a build cannot run the scenario at all.
pub(crate) fn compare(
    pair: &Pair,
    blocks: usize,
    seed: u64,
    progress: &mut dyn FnMut(&str),
) -> Result<PairedComparison, TrialError> {
    let first = round(pair, blocks, seed, &mut |text| progress(&format!("round 1: {text}")))?;
    let mut metrics = first.judge(&pair.metrics);
    let (mut health, mut rounds, mut second_round) = (vec![first.health], vec![first.blocks], None);
    if metrics.iter().any(|result| matches!(result.verdict, Verdict::Regression | Verdict::Warn)) {
        let second =
            round(pair, blocks, seed ^ SECOND_ROUND, &mut |text| progress(&format!("round 2: {text}")))?;
        let results = second.judge(&pair.metrics);
        for first in &mut metrics {
            match results.iter().find(|second| second.metric == first.metric) {
                Some(second) => first.confirm(second),
                // Only a loss can be absent, from a round in which nothing was lost.
                None => first.verdict = Verdict::Pass,
            }
        }
        health.push(second.health);
        rounds.push(second.blocks);
        second_round = Some(results);
    }
    Ok(PairedComparison { metrics, second_round, health, rounds })
}

struct Round {
    blocks: Vec<Block>,
    /// Why blocks have no figures; they do not count.
    failures: Vec<TrialError>,
    health: Health,
}

fn round(pair: &Pair, blocks: usize, seed: u64, progress: &mut dyn FnMut(&str)) -> Result<Round, TrialError> {
    let mut random = Random::apart(seed, "blocks");
    let monitor = HealthMonitor::start();
    let (mut done, mut failures): (Vec<Block>, Vec<TrialError>) = (Vec::new(), Vec::new());
    while done.len() < blocks && failures.len() <= blocks {
        progress(&format!("{} of {blocks} blocks", done.len()));
        let monitor = HealthMonitor::start();
        match turns::run([&pair.base, &pair.base, &pair.head], seed, &mut random) {
            Ok([base, copy, head]) => done.push(Block { base, copy, head, health: monitor.health() }),
            Err(error @ TrialError::Interrupted) => return Err(error),
            // A build that cannot run the scenario now cannot do so later.
            Err(error @ (TrialError::Start { .. } | TrialError::NoResults { .. })) if done.is_empty() => {
                return Err(error);
            }
            Err(error) if done.is_empty() && failures.len() == 2 => return Err(error),
            Err(error) => failures.push(error),
        }
    }
    Ok(Round { blocks: done, failures, health: monitor.health() })
}

impl Round {
    fn judge(&self, metrics: &[Metric]) -> Vec<PairedResult> {
        let mut disturbances = self.health.problems();
        if self.failures.len() > self.blocks.len() / 4 {
            let (count, first) = (self.failures.len(), &self.failures[0]);
            disturbances.push(format!("{count} blocks failed; the first: {first}"));
        } else if let Some(failure) = self.failures.iter().find(|failure| breaks_expectation(failure)) {
            // To repeat such a block until it passes would hide a build that is sometimes wrong.
            disturbances.push(format!("a block failed: {failure}"));
        }
        let mut results =
            judge(metrics, metrics.iter().map(|metric| self.series(&metric.name)).collect(), &disturbances);

        // A whole search is one turn, so its noise does not cancel out, and could hide any regression.
        let searched = results.iter_mut().filter(|result| self.has_margin(&result.metric.name));
        searched.for_each(PairedResult::pass_only_if_decided);

        // A file that gates the `errors` of a load says itself how many it accepts.
        let names = self.blocks.iter().flat_map(|block| block.head.keys());
        let losses: BTreeSet<&String> = names
            .filter(|name| losing_load(name).is_some() && metrics.iter().all(|metric| metric.name != **name))
            .collect();
        results.extend(losses.into_iter().filter_map(|name| judge_loss(name, self.series(name))));
        results
    }

    /// Whether a metric is a rate that a search has estimated.
    fn has_margin(&self, metric: &str) -> bool {
        let Some((load, figure)) = metric.rsplit_once('.') else { return false };
        let is_reported = |name: String| self.blocks.iter().any(|block| block.head.contains_key(&name));
        MARGINS
            .iter()
            .any(|(estimated, margin)| *estimated == figure && is_reported(format!("{load}.{margin}")))
    }

    /// The values of a metric. A missing value is 0, which no ratio uses.
    fn series(&self, metric: &str) -> Series {
        let values = |arm: fn(&Block) -> &NamedFigures| {
            self.blocks.iter().map(|block| arm(block).get(metric).copied().unwrap_or(0.0)).collect()
        };
        Series {
            base: values(|block| &block.base),
            copy: values(|block| &block.copy),
            head: values(|block| &block.head),
        }
    }
}

fn breaks_expectation(failure: &TrialError) -> bool {
    matches!(failure, TrialError::Failed { outcome, .. } if outcome == Outcome::Fail.name())
}

#[cfg(test)]
mod tests {
    use regatta_scenario::model::Level;

    use super::*;

    /// The verdicts on twelve equal blocks in which the head loses so many requests, beside these failures.
    fn verdicts(errors: f64, failures: Vec<TrialError>) -> Vec<(String, Verdict)> {
        let figures =
            |errors| NamedFigures::from([("l.p50_us".to_owned(), 9.0), ("l.errors".to_owned(), errors)]);
        let block = Block {
            base: figures(0.0),
            copy: figures(0.0),
            head: figures(errors),
            health: Health::default(),
        };
        let round = Round { blocks: vec![block; 12], failures, health: Health::default() };

        let name = "l.p50_us".to_owned();
        let results =
            round.judge(&[Metric { name, higher_is_better: false, threshold: 0.08, level: Level::Block }]);
        results.into_iter().map(|result| (result.metric.name, result.verdict)).collect()
    }

    #[test]
    fn a_loss_is_judged_although_no_gate_names_it() {
        let expected = [("l.p50_us".to_owned(), Verdict::Pass), ("l.errors".to_owned(), Verdict::Regression)];
        assert_eq!(verdicts(3.0, Vec::new()), expected);
        assert_eq!(verdicts(0.0, Vec::new()), expected[..1]);
    }

    #[test]
    fn a_block_that_is_invalid_is_replaced_and_one_that_fails_is_not() {
        let verdict = |outcome: &str| {
            verdicts(0.0, vec![TrialError::Failed { outcome: outcome.to_owned(), detail: String::new() }])[0]
                .1
        };
        assert_eq!([verdict("invalid"), verdict("fail")], [Verdict::Pass, Verdict::Inconclusive]);
    }

    #[test]
    fn the_rate_of_a_search_is_inconclusive_only_if_its_noise_could_hide_a_regression() {
        let verdict = |rate: f64, noise: f64| {
            let figures =
                |rate| NamedFigures::from([("l.rate".to_owned(), rate), ("l.rate_margin".to_owned(), 0.2)]);
            let block = |number: u8| Block {
                base: figures(100.0),
                copy: figures(100.0),
                head: figures(rate + noise * (f64::from(number) / 5.5 - 1.0)),
                health: Health::default(),
            };
            let round = Round {
                blocks: (0..12).map(block).collect(),
                failures: Vec::new(),
                health: Health::default(),
            };
            let name = "l.rate".to_owned();
            round.judge(&[Metric { name, higher_is_better: true, threshold: 0.08, level: Level::Block }])[0]
                .verdict
        };
        assert_eq!(verdict(100.0, 5.0), Verdict::Pass);
        assert_eq!(verdict(90.0, 30.0), Verdict::Inconclusive);
        assert_eq!(verdict(60.0, 30.0), Verdict::Regression);
    }
}
