//! The changes since a stored run. Its figures are from another time, when the machine may have been faster or slower, so
//! times and rates only inform; `regatta gate --base` lets both builds take turns instead. More loss is a regression.
//!
//! That is the case if a round loses requests and the baseline lost none, or if every round loses more, in number and
//! in share, than every round of the baseline.
//!
//! The command warns of loads and figures that only the baseline has, and refuses a baseline from another kind of
//! machine.

use std::collections::BTreeMap;
use std::path::Path;

use regatta_scenario::document::lost::{self, LOST};
use regatta_scenario::document::{FigureInfo, RequestTimes};
use serde::{Deserialize, Serialize};

use super::settings::evident_differences;
use super::{Benchmark, LoadResult, Spread};
use crate::stats::worse_by;

/// The [`Change::figure`] of a load's [share of lost requests](LoadResult::lost_share).
pub const LOST_SHARE: &str = "lost_share";

/// The fewest rounds whose ranges can tell two runs apart. With three each, one figure in ten differs for identical builds.
const ROUNDS_MIN: u64 = 3;

/// A benchmark compared with a stored run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Comparison {
    /// The name of the stored run.
    pub baseline: String,
    /// Its revision.
    pub revision: String,
    /// Each figure of each load that both runs have. If either run has lost requests, the first is `lost_share`.
    pub changes: Vec<Change>,
    /// Loads that only one of the runs has, and figures that only the stored run has. An entry that begins with `differs: `
    /// is about a load that both runs have, with other settings.
    pub unmatched: Vec<String>,
    /// Distributions of response times in the stored run, by load, as in [`LoadResult`].
    pub distributions: BTreeMap<String, Vec<(f64, f64)>>,
}

/// The change of one figure.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Change {
    /// The load, as in [`LoadResult::title`].
    pub load: String,
    /// The name of the figure.
    pub figure: String,
    /// In the stored run.
    pub before: Spread,
    /// Now.
    pub now: Spread,
    /// How much worse the median is, as a share of the stored one; negative is better. Lost if only this run has a loss or a lost time, and
    /// -1 if only the stored run has.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "lost::Figure"))]
    pub worse: f64,
    /// How the rounds of both runs compare.
    pub rounds: Rounds,
}

/// How the rounds of two runs compare.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Rounds {
    /// Their ranges overlap: the change may be noise.
    Overlap,
    /// Every round now is worse than every round before.
    Worse,
    /// Every round now is better than every round before.
    Better,
    /// There are too few rounds to tell.
    Few,
}

impl Comparison {
    /// Whether a load has lost more requests than in the stored run.
    #[must_use]
    pub fn loses_more(&self) -> bool {
        self.changes.iter().any(|change| change.figure == LOST_SHARE && change.rounds == Rounds::Worse)
    }
}

impl Benchmark {
    /// Compares this run with a stored one.
    pub fn compare(&mut self, baseline: &Self) {
        let mut changes = Vec::new();
        let mut unmatched = Vec::new();
        let mut matched = Vec::new();
        let mut distributions: BTreeMap<_, _> =
            baseline.loads.iter().map(|load| (load.title(), load.distribution.clone())).collect();
        let mut left: Vec<&LoadResult> = baseline.loads.iter().collect();

        for now in &self.loads {
            let Some(before) = self.counterpart(now, baseline) else {
                unmatched.push(format!("{} (not in {})", now.title(), baseline.name));
                continue;
            };
            matched.push((before, now));
            changes.extend(compare_loss(before, now));
            changes.extend(compare(before, now));
            let gone = gone(before, now)
                .map(|figure| format!("{figure} of {} (only in {})", now.title(), baseline.name));
            unmatched.extend(gone);
            distributions.remove(&before.title());
            distributions.insert(now.title(), before.distribution.clone());
            left.retain(|load| !std::ptr::eq(*load, before));
        }
        unmatched.extend(left.iter().map(|before| format!("{} (only in {})", before.title(), baseline.name)));

        let mut comparison = Comparison {
            baseline: baseline.name.clone(),
            revision: baseline.origin.revision.clone(),
            changes,
            unmatched,
            distributions,
        };
        for (before, now) in matched {
            comparison.set_differences(now, &evident_differences(before, now));
            comparison.note_earlier_search(before, now);
        }
        self.comparison = Some(comparison);
    }

    /// The load of another run that is the same as this one of ours.
    fn counterpart<'a>(&self, load: &LoadResult, other: &'a Self) -> Option<&'a LoadResult> {
        let is_alike =
            |a: &LoadResult, b: &LoadResult| a.load == b.load && a.cell == b.cell && a.world == b.world;
        let same = other.loads.iter().find(|of| is_alike(load, of) && of.scenario == load.scenario);
        // Runs without the checksum of their program name a scenario by its folder and name, not by its whole path.
        let has_short_names = self.origin.program.is_empty() != other.origin.program.is_empty();
        if same.is_some() || !has_short_names {
            return same;
        }

        let only = |run: &'_ Self, like: &LoadResult| {
            let ends_alike = |of: &LoadResult| {
                Path::new(&of.scenario).ends_with(&like.scenario)
                    || Path::new(&like.scenario).ends_with(&of.scenario)
            };
            let mut found =
                run.loads.iter().enumerate().filter(|(_, of)| is_alike(like, of) && ends_alike(of));
            found.next().filter(|_| found.next().is_none()).map(|(index, _)| index)
        };
        let found = &other.loads[only(other, load)?];
        only(self, found).map(|_| found)
    }
}

/// The change in loss, if either run has lost a request. One round counts, because a slow machine alone loses nothing.
fn compare_loss(before: &LoadResult, now: &LoadResult) -> Option<Change> {
    let (was, is) = (before.lost_share(), now.lost_share());
    if was.max == 0.0 && is.max == 0.0 {
        return None;
    }

    // The requests of a closed load follow its speed, so the same number of lost ones can be a greater share.
    let errors = [before, now].map(|load| load.figures.get("errors"));
    let loses_more = matches!(errors, [Some(earlier), Some(later)] if later.min > earlier.max);
    let rounds = if was.max == 0.0 || (loses_more && is.min > was.max) {
        Rounds::Worse
    } else if is.max < was.min {
        Rounds::Better
    } else {
        Rounds::Overlap
    };
    let worse = if is.median == was.median { 0.0 } else { is.median / was.median - 1.0 };
    Some(Change { load: now.title(), figure: LOST_SHARE.to_owned(), before: was, now: is, worse, rounds })
}

/// The figures that the stored run has, and this one has not. A search whose goal is never met has the rate 0.
fn gone<'a>(before: &'a LoadResult, now: &'a LoadResult) -> impl Iterator<Item = &'static str> + 'a {
    FigureInfo::all().filter_map(|figure| {
        let higher_is_better = figure.higher_is_better?;
        let is_gone = now.median(figure.name).is_none_or(|is| higher_is_better && is == 0.0);
        (before.median(figure.name)? > 0.0 && is_gone).then_some(figure.name)
    })
}

fn compare(before: &LoadResult, now: &LoadResult) -> Vec<Change> {
    let of_load =
        FigureInfo::all().filter_map(|figure| Some((figure.name.to_owned(), figure.higher_is_better?)));
    let of_requests = now.named_requests().flat_map(|request| {
        ["p50_us", "p99_us"].map(|time| (RequestTimes::figure_name(request, time), false))
    });

    let changes = of_load.chain(of_requests).filter_map(|(figure, higher_is_better)| {
        let (was, is) = (*before.figures.get(&figure)?, *now.figures.get(&figure)?);
        let worse = match (was.median, is.median) {
            (LOST, LOST) => 0.0,
            (LOST, _) => -1.0,
            (_, LOST) => LOST,
            (was, is) => worse_by(was, is, higher_is_better)?,
        };
        let (earlier, later) = (before.bounds(&figure)?, now.bounds(&figure)?);
        let rounds = if before.rounds.min(now.rounds) < ROUNDS_MIN {
            Rounds::Few
        } else if later.min <= earlier.max && later.max >= earlier.min {
            Rounds::Overlap
        } else if (is.min > was.max) == higher_is_better {
            Rounds::Better
        } else {
            Rounds::Worse
        };
        Some(Change { load: now.title(), figure, before: was, now: is, worse, rounds })
    });
    changes.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(rounds: u64, figures: &[(&str, [f64; 3])]) -> LoadResult {
        let spread = |of: &[f64; 3]| Spread { min: of[0], median: of[1], max: of[2] };
        LoadResult {
            rounds,
            figures: figures.iter().map(|(name, of)| ((*name).to_owned(), spread(of))).collect(),
            ..LoadResult::default()
        }
    }

    #[test]
    fn what_is_better_depends_on_the_figure_and_ranges_that_overlap_are_no_change() {
        let a = load(3, &[("rate", [90.0, 100.0, 110.0]), ("p50_us", [9.0, 10.0, 11.0])]);
        let b = load(3, &[("rate", [120.0, 125.0, 130.0]), ("p50_us", [12.0, 12.5, 13.0])]);
        let changes = compare(&a, &b);
        assert_eq!((changes[0].rounds, changes[1].rounds), (Rounds::Better, Rounds::Worse));
        assert!(
            (changes[0].worse + 0.25).abs() < 1e-9 && (changes[1].worse - 0.25).abs() < 1e-9,
            "{changes:?}"
        );
        let near = load(3, &[("rate", [105.0, 106.0, 107.0])]);
        assert_eq!(compare(&a, &near)[0].rounds, Rounds::Overlap);
        let few = load(1, &[("rate", [200.0, 200.0, 200.0])]);
        assert_eq!(compare(&a, &few)[0].rounds, Rounds::Few);
    }

    #[test]
    fn figures_that_do_not_apply_are_left_out() {
        let a = load(3, &[("p50_us", [0.0, 0.0, 0.0]), ("rate", [1.0, 1.0, 1.0])]);
        let names: Vec<String> = compare(&a, &a).into_iter().map(|change| change.figure).collect();
        assert_eq!(names, ["rate"]);
    }

    #[test]
    fn any_loss_is_worse_than_none_and_other_losses_are_compared_by_their_ranges() {
        let rounds = |before, now| {
            let of = |errors| load(3, &[("requests", [100.0; 3]), ("errors", errors)]);
            compare_loss(&of(before), &of(now)).map(|change| change.rounds)
        };
        assert_eq!(rounds([0.0; 3], [0.0; 3]), None);
        assert_eq!(rounds([0.0; 3], [0.0, 0.0, 1.0]), Some(Rounds::Worse));
        assert_eq!(rounds([4.0, 5.0, 6.0], [7.0; 3]), Some(Rounds::Worse));
        assert_eq!(rounds([4.0, 5.0, 6.0], [6.0; 3]), Some(Rounds::Overlap));
        assert_eq!(rounds([4.0, 5.0, 6.0], [0.0; 3]), Some(Rounds::Better));
    }

    #[test]
    fn the_same_number_of_lost_requests_in_a_slower_run_is_no_more_loss() {
        let of = |requests| load(3, &[("requests", [requests; 3]), ("errors", [1.0; 3])]);
        let change = compare_loss(&of(304.0), &of(274.0)).expect("both have a loss");
        assert_eq!(change.rounds, Rounds::Overlap);
    }

    #[test]
    fn a_figure_that_is_gone_and_a_rate_of_zero_are_named() {
        let before = load(3, &[("rate", [9.0; 3]), ("p50_us", [1.0; 3]), ("bytes_per_message", [5.0; 3])]);
        let now = load(3, &[("rate", [0.0; 3]), ("p50_us", [1.0; 3])]);
        assert_eq!(gone(&before, &now).collect::<Vec<_>>(), ["rate", "bytes_per_message"]);
    }
}
