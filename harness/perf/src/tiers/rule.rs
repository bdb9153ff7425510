//! The decision of the tier `paired`: statistics over the blocks of a round.
//!
//! In each block the base, a second copy of the base and the head take turns, in random order. A metric is a regression
//! only if all of this holds:
//!
//! 1. The exact signed-rank test over the blocks' log ratios rejects, after Holm's correction over all metrics that can
//!    fail the gate.
//! 2. The Hodges-Lehmann estimate of the shift exceeds the metric's threshold, and its lower bound zero.
//! 3. The shift exceeds three times the difference between the two copies of the base.
//! 4. A second round of new blocks agrees (`PairedResult::confirm`).
//!
//! If the copies differ significantly, or the machine was not quiet, the verdict is inconclusive.

use regatta_scenario::document::lost::{self, LOST};
use regatta_scenario::model::Level;
use serde::{Deserialize, Serialize};

use super::{Metric, Verdict};
use crate::stats::shift::{Shift, hodges_lehmann, median, spread};
use crate::stats::wilcoxon::SignedRanks;
use crate::stats::{holm, times_worse};

/// The probability of any false positive among the metrics of one round.
const FAMILY_ALPHA: f64 = 0.005;
/// The probability that a bound of a reported interval is wrong.
const BOUND_ALPHA: f64 = 0.005;
/// The probability that the copies of the base are called different, over all metrics of a round.
const COPY_ALPHA: f64 = 0.01;
/// How many times the difference between the copies a shift must exceed.
const COPY_FACTOR: f64 = 3.0;
/// The fewest blocks for a verdict: with fewer, several metrics cannot reach [`FAMILY_ALPHA`].
const BLOCKS_MIN: usize = 12;
/// The ratio of a lost time to any other one. It only has to rank above all real ratios: times are from 1 ns to 60 s.
const LOST_RATIO: f64 = 1e12;

/// The values of one metric: one per block and arm.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Series {
    /// The base.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub base: Vec<f64>,
    /// The second copy of the base.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub copy: Vec<f64>,
    /// The build in question.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub head: Vec<f64>,
}

/// What the tier found about one metric. Shares are relative to the base: 0.1 is 10 % worse, -0.1 is better.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PairedResult {
    /// The metric.
    pub metric: Metric,
    /// The verdict.
    pub verdict: Verdict,
    /// Why there is no verdict.
    pub notes: Vec<String>,
    /// How much worse the head is.
    pub worse: Option<Interval>,
    /// How much worse the copy of the base is.
    pub copy_worse: Option<Interval>,
    /// What the shift had to exceed because of the copy.
    pub copy_limit: f64,
    /// Wilcoxon's W, and the greatest that it can be.
    pub w: (f64, f64),
    /// The probability of such a W without a difference, corrected for the number of metrics.
    pub p: f64,
    /// The same for the copy, two-sided.
    pub copy_p: f64,
    /// The measured values.
    pub series: Series,
}

/// An estimate with its bounds, as shares.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Interval {
    /// The estimate.
    pub estimate: f64,
    /// The lower bound, if there are enough blocks for one.
    pub lower: Option<f64>,
    /// The upper bound, in the same case.
    pub upper: Option<f64>,
}

impl From<Shift> for Interval {
    fn from(shift: Shift) -> Self {
        let share = |log: f64| log.is_finite().then(|| log.exp_m1());
        Self { estimate: shift.estimate.exp_m1(), lower: share(shift.lower), upper: share(shift.upper) }
    }
}

impl Metric {
    /// Log ratios of `values` to `base`, block by block; positive is worse. Blocks without two positive values are left
    /// out, and so are those in which both are lost.
    fn log_ratios(&self, base: &[f64], values: &[f64]) -> Vec<f64> {
        let ratios = base.iter().zip(values).filter_map(|(base, value)| match (*base, *value) {
            (LOST, LOST) => None,
            (LOST, value) => times_worse(LOST_RATIO, 1.0, self.higher_is_better).filter(|_| value > 0.0),
            (base, LOST) => times_worse(1.0, LOST_RATIO, self.higher_is_better).filter(|_| base > 0.0),
            (base, value) => times_worse(base, value, self.higher_is_better),
        });
        ratios.map(f64::ln).collect()
    }
}

/// Judges all metrics of one round. `disturbances` are reasons not to trust the round as a whole.
#[must_use]
pub fn judge(metrics: &[Metric], series: Vec<Series>, disturbances: &[String]) -> Vec<PairedResult> {
    let ratios = |of: fn(&Series) -> &Vec<f64>| -> Vec<Vec<f64>> {
        metrics
            .iter()
            .zip(&series)
            .map(|(metric, series)| metric.log_ratios(&series.base, of(series)))
            .collect()
    };
    let (head, copy) = (ratios(|series| &series.head), ratios(|series| &series.copy));
    let test = |ratios: &[Vec<f64>], p: fn(&SignedRanks) -> f64| -> Vec<f64> {
        ratios.iter().map(|ratios| p(&SignedRanks::of(ratios))).collect()
    };
    let worse_p = adjust_by_level(metrics, &test(&head, SignedRanks::p_greater));
    let better_p = holm::adjust(&test(&head, SignedRanks::p_less));
    let copy_p = holm::adjust(&test(&copy, SignedRanks::p_two_sided));
    let each = metrics.iter().zip(series).enumerate().map(|(index, (metric, series))| {
        let p = Probabilities { worse: worse_p[index], better: better_p[index], copy: copy_p[index] };
        judge_one(metric, series, &head[index], &copy[index], p, disturbances)
    });
    each.collect()
}

/// Judges the lost requests of a load, whose figure `errors` has this name; `None` if no arm has lost any. The head is worse
/// if it alone loses requests, or if the signed-rank test over the differences rejects. Ratios would leave out every block
/// without a loss. A machine that is not quiet is no excuse: the copies of the base have met it too.
pub(super) fn judge_loss(name: &str, series: Series) -> Option<PairedResult> {
    let loses = |values: &[f64]| values.iter().any(|count| *count > 0.0);
    let base_loses = loses(&series.base) || loses(&series.copy);
    if !base_loses && !loses(&series.head) {
        return None;
    }

    let ranks = |values: &[f64]| {
        SignedRanks::of(
            &values.iter().zip(&series.base).map(|(value, base)| value - base).collect::<Vec<_>>(),
        )
    };
    let (head, copy) = (ranks(&series.head), ranks(&series.copy));
    let metric = Metric::of_loss(name);
    let worse = !base_loses || head.p_greater() <= FAMILY_ALPHA;
    Some(PairedResult {
        verdict: metric.verdict(&[], worse, head.p_less() <= FAMILY_ALPHA),
        metric,
        notes: Vec::new(),
        worse: None,
        copy_worse: None,
        copy_limit: 0.0,
        w: (head.w(), head.w_max()),
        p: head.p_greater(),
        copy_p: copy.p_two_sided(),
        series,
    })
}

/// Corrects among the metrics of the same level, so that those that are only reported take no power from the others.
fn adjust_by_level(metrics: &[Metric], p: &[f64]) -> Vec<f64> {
    let adjust = |level: Level| {
        let of_level = metrics.iter().zip(p).filter(|(metric, _)| metric.level == level);
        holm::adjust(&of_level.map(|(_, p)| *p).collect::<Vec<_>>()).into_iter()
    };
    let (mut block, mut warn) = (adjust(Level::Block), adjust(Level::Warn));
    let next = |metric: &Metric| if metric.level == Level::Block { block.next() } else { warn.next() };
    metrics.iter().map(next).map(|p| p.unwrap_or(1.0)).collect()
}

/// Corrected probabilities of one metric's ranks without a difference.
struct Probabilities {
    worse: f64,
    better: f64,
    copy: f64,
}

fn judge_one(
    metric: &Metric,
    series: Series,
    head: &[f64],
    copy: &[f64],
    p: Probabilities,
    disturbances: &[String],
) -> PairedResult {
    let shift = hodges_lehmann(head, BOUND_ALPHA);
    let copy_shift = hodges_lehmann(copy, BOUND_ALPHA);
    // How far apart two identical builds are: their estimated shift, or its standard error if that is greater.
    let error = spread(copy) / (copy.len().max(1) as f64).sqrt();
    let copy_limit = COPY_FACTOR * copy_shift.map_or(0.0, |shift| shift.estimate.abs()).max(error);
    let mut notes = disturbances.to_vec();
    let blocks = head.len().min(copy.len());
    if blocks < BLOCKS_MIN {
        notes.push(format!("{blocks} blocks have figures of all arms; a verdict needs {BLOCKS_MIN}"));
    }
    if p.copy <= COPY_ALPHA {
        let by = copy_shift.map_or(0.0, |shift| shift.estimate.exp_m1()) * 100.0;
        notes.push(format!("the two copies of the base differ by {by:+.1} % (p {:.2e})", p.copy));
    }
    let exceeds = |estimate: f64, bound: f64| {
        bound > 0.0 && estimate > (1.0 + metric.threshold).ln() && estimate > copy_limit
    };
    let worse = p.worse <= FAMILY_ALPHA && shift.is_some_and(|shift| exceeds(shift.estimate, shift.lower));
    let better =
        p.better <= FAMILY_ALPHA && shift.is_some_and(|shift| exceeds(-shift.estimate, -shift.upper));
    let verdict = metric.verdict(&notes, worse, better);
    let ranks = SignedRanks::of(head);
    // A lost time has a rank, and no size that could be reported.
    let has_sizes = [&series.base, &series.copy, &series.head].iter().all(|values| !values.contains(&LOST));
    PairedResult {
        metric: metric.clone(),
        verdict,
        notes,
        worse: shift.filter(|_| has_sizes).map(Interval::from),
        copy_worse: copy_shift.filter(|_| has_sizes).map(Interval::from),
        copy_limit: copy_limit.exp_m1(),
        w: (ranks.w(), ranks.w_max()),
        p: p.worse,
        copy_p: p.copy,
        series,
    }
}

impl PairedResult {
    /// The median over the blocks of one arm.
    pub(crate) fn median(&self, arm: fn(&Series) -> &Vec<f64>) -> f64 {
        median(arm(&self.series)).unwrap_or(0.0)
    }

    /// Makes a pass inconclusive unless the interval of the shift rules out a change beyond the threshold.
    pub(super) fn pass_only_if_decided(&mut self) {
        let upper = self.worse.and_then(|worse| worse.upper).unwrap_or(f64::INFINITY);
        if self.verdict == Verdict::Pass && upper > self.metric.threshold {
            self.verdict = Verdict::Inconclusive;
            self.notes.push(format!(
                "the searches cannot rule out that the head is {:.1} % worse; raise --blocks or the limit",
                upper * 100.0
            ));
        }
    }

    /// Combines the verdict with that of a second round of new blocks. What only the first round shows passes.
    pub(crate) fn confirm(&mut self, second: &Self) {
        if !matches!(self.verdict, Verdict::Regression | Verdict::Warn) || self.verdict == second.verdict {
            return;
        }
        if second.verdict == Verdict::Inconclusive {
            (self.verdict, self.notes) = (Verdict::Inconclusive, second.notes.clone());
        } else {
            self.verdict = Verdict::Pass;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn metric(threshold: f64) -> Metric {
        Metric { name: "latency.p50_us".to_owned(), higher_is_better: false, threshold, level: Level::Block }
    }

    /// Twenty blocks with a little noise, the head slower by this share.
    fn series(slower: f64) -> Series {
        let noise = |block: usize, arm: usize| 1.0 + 0.01 * (((block * 7 + arm * 5) % 11) as f64 - 5.0) / 5.0;
        let arm = |arm: usize, by: f64| (0..20).map(|block| 10.0 * by * noise(block, arm)).collect();
        Series { base: arm(0, 1.0), copy: arm(1, 1.0), head: arm(2, 1.0 + slower) }
    }

    fn result(metric: &Metric, series: &Series, disturbances: &[String]) -> PairedResult {
        judge(std::slice::from_ref(metric), vec![series.clone()], disturbances).remove(0)
    }

    fn verdict(metric: &Metric, series: &Series) -> Verdict {
        result(metric, series, &[]).verdict
    }

    #[test]
    fn a_clear_slowdown_is_a_regression_and_the_same_faster_an_improvement() {
        assert_eq!(verdict(&metric(0.08), &series(0.15)), Verdict::Regression);
        assert_eq!(verdict(&metric(0.08), &series(-0.15)), Verdict::Improved);
        assert_eq!(verdict(&metric(0.08), &series(0.0)), Verdict::Pass);
        let rate = Metric { higher_is_better: true, ..metric(0.08) };
        assert_eq!(verdict(&rate, &series(-0.15)), Verdict::Regression);
        assert_eq!(verdict(&Metric { level: Level::Warn, ..metric(0.08) }, &series(0.15)), Verdict::Warn);
    }

    #[test]
    fn a_certain_slowdown_below_the_threshold_passes() {
        let result = result(&metric(0.08), &series(0.05), &[]);
        assert!(result.p <= FAMILY_ALPHA, "it is certain: {result:?}");
        assert_eq!(result.verdict, Verdict::Pass);
    }

    #[test]
    fn copies_of_the_base_that_differ_are_inconclusive() {
        let mut series = series(0.30);
        series.copy.iter_mut().for_each(|value| *value *= 1.2);
        assert_eq!(verdict(&metric(0.08), &series), Verdict::Inconclusive);
    }

    #[test]
    fn a_shift_within_three_times_the_spread_of_the_copy_is_no_regression() {
        let mut series = series(0.12);
        // The copy is far off in two blocks of three, up and down: not significant, but wide.
        for (block, value) in series.copy.iter_mut().enumerate() {
            *value *= [1.25, 1.0 / 1.25, 1.0][block % 3];
        }
        assert_eq!(verdict(&metric(0.08), &series), Verdict::Pass);
    }

    #[test]
    fn few_blocks_and_disturbances_are_inconclusive() {
        let few = series(0.5);
        let few =
            Series { base: few.base[..11].into(), copy: few.copy[..11].into(), head: few.head[..11].into() };
        assert_eq!(verdict(&metric(0.08), &few), Verdict::Inconclusive);
        let disturbed = result(&metric(0.08), &series(0.5), &["steal".to_owned()]);
        assert_eq!(
            (disturbed.verdict, &disturbed.notes[..]),
            (Verdict::Inconclusive, &["steal".to_owned()][..])
        );
    }

    #[test]
    fn a_lost_time_is_worse_than_any_other_and_has_no_size() {
        let lost = vec![LOST; 20];
        let worse = result(&metric(0.08), &Series { head: lost.clone(), ..series(0.0) }, &[]);
        assert_eq!((worse.verdict, worse.worse), (Verdict::Regression, None));

        let all_lost = Series { base: lost.clone(), copy: lost.clone(), head: lost };
        assert_eq!(verdict(&metric(0.08), &all_lost), Verdict::Inconclusive);
    }

    #[test]
    fn more_loss_is_a_regression_and_as_much_is_none() {
        let verdict = |base: f64, head: &[f64]| {
            let series =
                Series { base: vec![base; 12], copy: vec![base; 12], head: head.repeat(12 / head.len()) };
            judge_loss("l.errors", series).map(|result| result.verdict)
        };
        assert_eq!(verdict(0.0, &[0.0]), None);
        assert_eq!(verdict(0.0, &[0.0, 0.0, 0.0, 1.0]), Some(Verdict::Regression));
        assert_eq!(verdict(5.0, &[6.0, 7.0]), Some(Verdict::Regression));
        assert_eq!(verdict(5.0, &[4.0, 6.0]), Some(Verdict::Pass));
        assert_eq!(verdict(5.0, &[5.0]), Some(Verdict::Pass));
        assert_eq!(verdict(5.0, &[0.0]), Some(Verdict::Improved));
    }

    #[test]
    fn a_regression_needs_two_rounds_that_agree() {
        let rounds = |first, second| {
            let mut confirmed = result(&metric(0.08), &series(first), &[]);
            confirmed.confirm(&result(&metric(0.08), &series(second), &[]));
            confirmed.verdict
        };
        assert_eq!(rounds(0.2, 0.2), Verdict::Regression);
        assert_eq!(rounds(0.2, 0.0), Verdict::Pass);
        assert_eq!(rounds(0.0, 0.2), Verdict::Pass);
    }

    proptest! {
        #[test]
        fn what_is_slower_is_never_judged_better_than_what_is_faster(a in -0.3f64..0.5, more in 0f64..0.5) {
            let rank = |slower| match verdict(&metric(0.08), &series(slower)) {
                Verdict::Improved => 0,
                Verdict::Pass => 1,
                _ => 2,
            };
            prop_assert!(rank(a) <= rank(a + more));
        }

        #[test]
        fn identical_builds_with_symmetric_noise_raise_no_alarm(
            noise in prop::collection::vec((-0.07f64..0.07, -0.07f64..0.07, -0.07f64..0.07), 12..24)
        ) {
            // Noise below the threshold cannot look like a regression, whatever its signs.
            let value = |noise: f64| 10.0 * (noise / 2.0).exp();
            let series = Series {
                base: noise.iter().map(|(base, ..)| value(*base)).collect(),
                copy: noise.iter().map(|(_, copy, _)| value(*copy)).collect(),
                head: noise.iter().map(|(.., head)| value(*head)).collect(),
            };
            prop_assert!(verdict(&metric(0.08), &series) != Verdict::Regression);
        }
    }
}
