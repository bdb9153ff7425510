//! The decision of the tier `paired`: an interval over the blocks, held against the limit.
//!
//! In each block the base and the head take turns, in random order. The Hodges-Lehmann interval of the blocks' log ratios
//! says how much worse the head is. A metric passes if the whole interval is within its limit, and is a regression if the
//! whole interval is beyond it. Otherwise it is inconclusive, and the tier adds blocks.
//!
//! A build that is exactly at a limit passes at most once in 20 gates, and is a regression at most once in 20. Further from
//! the limit, the wrong verdict is far rarer. These rates hold although a gate looks at its blocks repeatedly, and at
//! several metrics: each look and each metric gets a share of them. They assume only that a block's noise is as likely to
//! favour one build as the other.

use regatta_scenario::document::lost::{self, LOST};
use serde::{Deserialize, Serialize};

use super::{Metric, Verdict, losing_load};
use crate::stats::shift::{Shift, hodges_lehmann, median};
use crate::stats::wilcoxon::SignedRanks;

/// The values of one metric: one per block and build.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Series {
    /// The base.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub base: Vec<f64>,
    /// A second copy of the base, which only the gates of earlier releases ran. No verdict depends on it.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub copy: Vec<f64>,
    /// The build in question.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "Vec<lost::Figure>"))]
    pub head: Vec<f64>,
}

impl Series {
    /// Whether the sum of the head's values is above that of the base's by more than this share.
    fn exceeds_in_sum(&self, share: f64) -> bool {
        self.head.iter().sum::<f64>() > self.base.iter().sum::<f64>() * (1.0 + share)
    }
}

/// What the tier found about one metric. Shares are relative to the base: 0.1 is a time that has risen by 10 %, or a rate
/// that has fallen by 10 %.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PairedResult {
    /// The metric.
    pub metric: Metric,
    /// The verdict.
    pub verdict: Verdict,
    /// Why there is no verdict, or what to know about it.
    pub notes: Vec<String>,
    /// How much worse the head is.
    pub worse: Option<Interval>,
    /// Only from earlier releases: how much worse the copy of the base was.
    pub copy_worse: Option<Interval>,
    /// Only from earlier releases, and otherwise 0: what the shift had to exceed because of the copy.
    pub copy_limit: f64,
    /// Wilcoxon's W, and the greatest that it can be.
    pub w: (f64, f64),
    /// The probability of such a W without any difference. It decides only about lost requests.
    pub p: f64,
    /// Only from earlier releases, and otherwise 1: the same for the copy, two-sided.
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
        Self::of(shift, false)
    }
}

impl Interval {
    /// From the logarithms of how many times worse the head is.
    fn of(shift: Shift, higher_is_better: bool) -> Self {
        let share = |log: f64| if higher_is_better { -(-log).exp_m1() } else { log.exp_m1() };
        // A lost time has a rank, and no size that could be reported.
        let bound = |log: f64| (log.abs() < SIZE_MAX).then(|| share(log));
        Self { estimate: share(shift.estimate), lower: bound(shift.lower), upper: bound(shift.upper) }
    }
}

/// Judges each metric that has a series by its blocks so far. `disturbances` are reasons why none may pass; a regression stands all the same.
///
/// The error rates hold if you judge the same blocks, with more added, at most ten times.
#[must_use]
pub fn judge(metrics: &[Metric], series: Vec<Series>, disturbances: &[String]) -> Vec<PairedResult> {
    let results = metrics.iter().zip(series).map(|(metric, series)| {
        let (verdict, shift) = metric.decide(&series, metrics);
        let worse = shift.filter(|shift| shift.estimate.abs() < SIZE_MAX);
        let ratios = metric.log_ratios(&series);

        let mut result = PairedResult::new(metric.clone(), verdict, &SignedRanks::of(&ratios), series);
        result.worse = worse.map(|shift| Interval::of(shift, metric.higher_is_better));
        if ratios.len() < LOOKS[0] {
            let blocks = ratios.len();
            result.notes.push(format!(
                "{blocks} blocks have figures that can be compared; a verdict needs {}",
                LOOKS[0]
            ));
        }
        result.doubt(disturbances);
        result
    });
    results.collect()
}

/// Judges the lost requests of a load, which is one of `all` metrics.
///
/// The limit is no further loss at all, which no interval can prove. So the head passes if nothing suggests that it loses more:
/// neither the ranks of the blocks nor their sum.
pub(super) fn judge_loss(metric: &Metric, series: Series, all: &[Metric]) -> PairedResult {
    // Ratios would leave out every block without a loss.
    let differences: Vec<f64> =
        series.head.iter().zip(&series.base).map(|(head, base)| head - base).collect();
    let ranks = SignedRanks::of(&differences);
    let verdict = if ranks.p_greater() <= metric.alarm_alpha(all) {
        Verdict::Regression
    } else if series.exceeds_in_sum(SUM_OF_LOSS_MAX) {
        Verdict::Inconclusive
    } else if ranks.p_less() <= LOOK_ALPHA {
        Verdict::Improved
    } else if ranks.p_greater() >= NO_SIGN_OF_MORE {
        Verdict::Pass
    } else {
        Verdict::Inconclusive
    };
    PairedResult::new(metric.clone(), verdict, &ranks, series)
}

impl Metric {
    /// The verdict on one of these metrics, and how many times worse the head is, in logarithms.
    pub(super) fn decide(&self, series: &Series, all: &[Self]) -> (Verdict, Option<Shift>) {
        let ratios = self.log_ratios(series);
        let shift = hodges_lehmann(&ratios, [self.alarm_alpha(all), LOOK_ALPHA]);

        let limit = self.log_limit();
        let verdict = match shift.filter(|_| ratios.len() >= LOOKS[0]) {
            Some(shift) if shift.lower > limit => self.verdict(&[], true, false),
            // A few blocks can hold all losses, and ranks do not see how many those are.
            _ if losing_load(&self.name).is_some() && series.exceeds_in_sum(self.threshold) => {
                Verdict::Inconclusive
            }
            Some(shift) if shift.upper <= limit => self.verdict(&[], false, shift.upper < -limit),
            _ => Verdict::Inconclusive,
        };
        (verdict, shift)
    }

    /// Its chance of a false alarm at one look. Any one metric can fail a gate, so they share that chance, whereas a false
    /// pass needs all of them. Metrics that only warn take nothing from the others.
    fn alarm_alpha(&self, all: &[Self]) -> f64 {
        LOOK_ALPHA / all.iter().filter(|other| other.level == self.level).count() as f64
    }

    /// How many times worse a value at the limit is, as a logarithm. A rate that falls by half is twice as bad.
    fn log_limit(&self) -> f64 {
        if self.higher_is_better { -(-self.threshold).ln_1p() } else { self.threshold.ln_1p() }
    }

    /// How many times worse the head is in each block, as logarithms. Blocks that say nothing are left out.
    fn log_ratios(&self, series: &Series) -> Vec<f64> {
        let counts_loss = losing_load(&self.name).is_some();
        let ratios = series.base.iter().zip(&series.head).filter_map(|(base, head)| {
            let (over, under) = if self.higher_is_better { (*base, *head) } else { (*head, *base) };
            match (over, under) {
                (LOST, LOST) => None,
                (0.0, 0.0) => counts_loss.then_some(1.0),
                // No time or cost is 0, so such a figure was not measured. That must not count in the head's favour.
                (0.0, _) => counts_loss.then_some(1.0 / LOST_RATIO),
                (LOST, _) | (_, 0.0) => Some(LOST_RATIO),
                (_, LOST) => Some(1.0 / LOST_RATIO),
                _ => Some(over / under),
            }
        });
        ratios.map(f64::ln).filter(|log| log.is_finite()).collect()
    }
}

impl PairedResult {
    fn new(metric: Metric, verdict: Verdict, ranks: &SignedRanks, series: Series) -> Self {
        Self {
            metric,
            verdict,
            notes: Vec::new(),
            worse: None,
            copy_worse: None,
            copy_limit: 0.0,
            w: (ranks.w(), ranks.w_max()),
            p: ranks.p_greater(),
            copy_p: 1.0,
            series,
        }
    }

    /// The median over the blocks of one build.
    pub(crate) fn median(&self, arm: fn(&Series) -> &Vec<f64>) -> f64 {
        median(arm(&self.series)).unwrap_or(0.0)
    }

    /// Makes a pass inconclusive for these reasons, if there are any.
    pub(super) fn doubt(&mut self, reasons: &[String]) {
        if !reasons.is_empty() && !matches!(self.verdict, Verdict::Regression | Verdict::Warn) {
            self.verdict = Verdict::Inconclusive;
            self.notes.extend_from_slice(reasons);
        }
    }

    /// About how many blocks would take the limit out of the interval, if the estimate stayed where it is.
    pub(super) fn blocks_to_decide(&self) -> Option<f64> {
        let Interval { estimate, lower, upper } = self.worse?;
        let limit = self.metric.threshold;
        let bound = if estimate > limit { lower? } else { upper? };
        // An interval narrows with the root of the number of blocks.
        Some(self.series.base.len() as f64 * ((bound - estimate) / (limit - estimate)).powi(2))
    }
}

/// The numbers of blocks after which a gate looks at them. It also looks once when its time is over. With fewer than the
/// first number, several metrics cannot have a bound.
pub(super) const LOOKS: [usize; 9] = [12, 18, 27, 40, 60, 90, 135, 200, 300];
/// The highest probability of a false pass, and that of a false alarm, for a build that is exactly at a limit.
pub(super) const ALPHA: f64 = 0.05;
const LOOK_ALPHA: f64 = ALPHA / (LOOKS.len() + 1) as f64;
/// Builds that lose equally often have a higher p in four looks of five.
const NO_SIGN_OF_MORE: f64 = 0.2;
/// The share by which the head may lose more requests in all blocks together, which leaves equal builds room for chance.
const SUM_OF_LOSS_MAX: f64 = 0.25;
/// The ratio of a lost time to any other one. It only has to rank above all real ratios: times are from 1 ns to 60 s.
const LOST_RATIO: f64 = 1e24;
/// A greater logarithm comes from [`LOST_RATIO`], alone or averaged with a real ratio.
const SIZE_MAX: f64 = 14.0;
