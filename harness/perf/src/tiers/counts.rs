//! Tier `counts`: instructions and system calls per message, of two builds.
//!
//! Counts hardly vary, so there are no blocks and no statistics. Base and head are each counted twice: the two counts of
//! the base show how much they vary, and the head is worse if both of its counts exceed the threshold.
//!
//! Lost requests are a regression if the head loses more in both of its counts than the base in either count. Any other
//! loss makes the metric inconclusive.

use std::path::Path;

use regatta_scenario::World;
use regatta_scenario::model::Level;
use regatta_scenario::model::{INSTRUCTIONS, SYSCALLS};
use regatta_suite::{Program, Suite};
use serde::{Deserialize, Serialize};

use super::counters::{Counter, PerMessage, TwoLengths, parse};
use super::{Metric, Verdict, check_not_simulated, paired_metrics};
use crate::error::{Error, TrialError};

/// How far two counts of the base may differ, as a share of the threshold.
const BASE_DIFFERENCE_MAX: f64 = 0.5;
/// How many of the parts that grew are reported.
const GROWTH_SHOWN_MAX: usize = 5;
/// The smallest reported growth of a part, as a share of the total.
const GROWTH_SHARE_MIN: f64 = 0.002;

/// What the tier found.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Counts {
    /// Each metric.
    pub metrics: Vec<CountResult>,
    /// Metrics that cannot be counted here, and why.
    pub unsupported: Vec<String>,
}

/// What the tier found about one metric. Shares are relative to the base.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CountResult {
    /// The metric.
    pub metric: Metric,
    /// The verdict.
    pub verdict: Verdict,
    /// Why there is no verdict.
    pub notes: Vec<String>,
    /// Both counts of the base.
    pub base: [f64; 2],
    /// Both counts of the head.
    pub head: [f64; 2],
    /// How much worse the head is, as a share: the smallest difference between any two counts.
    pub worse: f64,
    /// How far the two counts of the base are apart, as a share.
    pub base_difference: f64,
    /// The call paths, functions or system calls that grew most.
    pub growth: Vec<Growth>,
}

/// A call path, function or system call that costs more than before.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Growth {
    /// Its name.
    pub name: String,
    /// Count per message in the base.
    pub base: f64,
    /// Count per message in the head.
    pub head: f64,
}

/// Counts the metrics of a scenario's paired gates for two builds.
pub(crate) fn compare(
    base: &Program,
    head: &Suite,
    scenario: &Path,
    progress: &mut dyn FnMut(&str),
) -> Result<Counts, Error> {
    let (scenario, metrics) = paired_metrics(scenario, &head.info.vocabulary)?;
    check_not_simulated(&scenario, World::Sim)?;
    let folder = tempfile::tempdir()?;
    let lengths = TwoLengths::write(parse(&scenario.source)?, folder.path(), "counts")?;
    let mut counts = Counts::default();
    for metric in &metrics {
        if let Some(result) = uncountable(metric) {
            counts.metrics.push(result);
            continue;
        }

        progress(&format!("counting {}", metric.name));
        let counter = Counter::of(&metric.name);
        match counter.check().and_then(|()| decide(metric, base, &head.program, &lengths, &lengths)) {
            Ok(result) => counts.metrics.push(result),
            Err(error @ Error::Trial(TrialError::Interrupted)) => return Err(error),
            // The tool works with the base, so the head is at fault.
            Err(error) if counter.count(base, &lengths).is_ok() => return Err(error),
            Err(why) if metric.level == Level::Block => {
                let notes = vec![format!("not counted: {why}")];
                counts.metrics.push(CountResult { notes, ..judge(metric, [0.0; 2], [0.0; 2]) });
            }
            Err(why) => counts.unsupported.push(format!("{}: {why}", metric.name)),
        }
    }
    Ok(counts)
}

/// The result for a gate that this tier cannot judge.
fn uncountable(metric: &Metric) -> Option<CountResult> {
    let is_count = metric.name.ends_with(INSTRUCTIONS) || metric.name.ends_with(SYSCALLS);
    if is_count && !metric.higher_is_better {
        return None;
    }

    let why = format!("this tier judges only a `max_increase` of `{INSTRUCTIONS}` or `{SYSCALLS}`");
    Some(CountResult { notes: vec![format!("not counted: {why}")], ..judge(metric, [0.0; 2], [0.0; 2]) })
}

/// Counts one metric of both builds, twice each, and decides. Base and head may run different scenarios. If a build
/// loses requests, the result is about that loss instead.
pub(crate) fn decide(
    metric: &Metric,
    base: &Program,
    head: &Program,
    base_scenario: &TwoLengths,
    head_scenario: &TwoLengths,
) -> Result<CountResult, Error> {
    let counter = Counter::of(&metric.name);
    let count = || Ok::<_, Error>((counter.count(base, base_scenario)?, counter.count(head, head_scenario)?));
    let (first, second) = (count()?, count()?);
    if let Some(loss) = judge_loss(metric, [&first.0, &second.0], [&first.1, &second.1]) {
        return Ok(loss);
    }

    let result = judge(metric, [first.0.total, second.0.total], [first.1.total, second.1.total]);
    Ok(CountResult { growth: growth(&first.0, &first.1), ..result })
}

/// The result for the first load that has lost requests. A closed load that loses them ends early, and seems to cost less.
fn judge_loss(counted: &Metric, base: [&PerMessage; 2], head: [&PerMessage; 2]) -> Option<CountResult> {
    let (name, _) = head.iter().chain(&base).flat_map(|run| &run.errors).find(|(_, count)| **count > 0.0)?;
    let [base, head] = [base, head].map(|runs| runs.map(|run| run.errors.get(name).copied().unwrap_or(0.0)));

    let loses_more = head[0].min(head[1]) > base[0].max(base[1]);
    let level = if loses_more { Level::Block } else { counted.level };
    Some(CountResult {
        metric: Metric { level, ..Metric::of_loss(name) },
        verdict: if loses_more { Verdict::Regression } else { Verdict::Inconclusive },
        notes: vec![format!("`{}` is not counted, because requests were lost", counted.name)],
        base,
        head,
        worse: 0.0,
        base_difference: 0.0,
        growth: Vec::new(),
    })
}

fn judge(metric: &Metric, base: [f64; 2], head: [f64; 2]) -> CountResult {
    let excess = |of: f64, over: f64| if over > 0.0 { of / over - 1.0 } else { 0.0 };
    let (least, most) = (base[0].min(base[1]), base[0].max(base[1]));
    let base_difference = excess(most, least);
    let worse = excess(head[0].min(head[1]), most);
    let better = excess(least, head[0].max(head[1]));
    let mut notes = Vec::new();
    if least <= 0.0 || head.iter().any(|count| *count <= 0.0) {
        notes.push("nothing was counted".to_owned());
    } else if base_difference > metric.threshold * BASE_DIFFERENCE_MAX {
        notes.push(format!("two counts of the base differ by {:.2} %", base_difference * 100.0));
    }
    let verdict = metric.verdict(&notes, worse > metric.threshold, better > metric.threshold);
    let worse = if worse < 0.0 && better > 0.0 { -better } else { worse.max(0.0) };
    CountResult {
        metric: metric.clone(),
        verdict,
        notes,
        base,
        head,
        worse,
        base_difference,
        growth: Vec::new(),
    }
}

/// The parts that grew most, the greatest first.
fn growth(base: &PerMessage, head: &PerMessage) -> Vec<Growth> {
    let mut all: Vec<Growth> = head
        .parts
        .iter()
        .map(|(name, head)| Growth {
            name: name.clone(),
            base: base.parts.get(name).copied().unwrap_or(0.0),
            head: *head,
        })
        .filter(|part| part.head - part.base > base.total * GROWTH_SHARE_MIN)
        .collect();
    all.sort_by(|a, b| (b.head - b.base).total_cmp(&(a.head - a.base)));
    all.truncate(GROWTH_SHOWN_MAX);
    all
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn verdict(base: [f64; 2], head: [f64; 2]) -> Verdict {
        let metric = Metric {
            name: "busy.instructions_per_message".to_owned(),
            higher_is_better: false,
            threshold: 0.02,
            level: Level::Block,
        };
        judge(&metric, base, head).verdict
    }

    #[test]
    fn three_per_cent_more_is_a_regression_and_one_is_not() {
        assert_eq!(verdict([1_000.0, 1_001.0], [1_030.0, 1_031.0]), Verdict::Regression);
        assert_eq!(verdict([1_000.0, 1_001.0], [1_010.0, 1_011.0]), Verdict::Pass);
        assert_eq!(verdict([1_000.0, 1_001.0], [970.0, 971.0]), Verdict::Improved);
    }

    #[test]
    fn counts_of_a_run_that_has_lost_requests_are_no_improvement() {
        let verdict = |base: f64, head: f64| {
            let run = |errors| PerMessage {
                errors: [("l.errors".to_owned(), errors)].into(),
                ..PerMessage::default()
            };
            let (base, head) = (run(base), run(head));
            judge_loss(&Metric::of_loss("any"), [&base; 2], [&head; 2]).map(|result| result.verdict)
        };
        assert_eq!(verdict(0.0, 0.0), None);
        assert_eq!(verdict(0.0, 2.0), Some(Verdict::Regression));
        assert_eq!(verdict(2.0, 2.0), Some(Verdict::Inconclusive));
    }

    #[test]
    fn a_gate_on_another_figure_is_not_judged_by_instructions() {
        let verdict = |name: &str, higher_is_better| {
            let metric =
                Metric { name: name.to_owned(), higher_is_better, threshold: 0.02, level: Level::Block };
            uncountable(&metric).map(|result| result.verdict)
        };
        assert_eq!(verdict("busy.p99_us", false), Some(Verdict::Inconclusive));
        assert_eq!(verdict("busy.instructions_per_message", true), Some(Verdict::Inconclusive));
        assert_eq!(verdict("busy.instructions_per_message", false), None);
        assert_eq!(verdict("busy.syscalls_per_message", false), None);
    }

    #[test]
    fn both_counts_of_the_head_must_be_worse() {
        assert_eq!(verdict([1_000.0, 1_000.0], [1_050.0, 1_001.0]), Verdict::Pass);
    }

    #[test]
    fn counts_of_the_base_that_vary_are_inconclusive() {
        assert_eq!(verdict([1_000.0, 1_015.0], [1_200.0, 1_200.0]), Verdict::Inconclusive);
        assert_eq!(verdict([0.0, 0.0], [1.0, 1.0]), Verdict::Inconclusive);
    }

    #[test]
    fn what_grew_is_named_and_the_greatest_comes_first() {
        let of = |parts: &[(&str, f64)]| PerMessage {
            total: parts.iter().map(|(_, count)| count).sum(),
            parts: parts.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect(),
            ..PerMessage::default()
        };
        let base = of(&[("send", 100.0), ("seal", 900.0), ("same", 50.0)]);
        let head = of(&[("send", 160.0), ("seal", 890.0), ("same", 50.5), ("malloc", 90.0)]);
        let names: Vec<String> = growth(&base, &head).into_iter().map(|part| part.name).collect();
        assert_eq!(names, ["malloc", "send"]);
    }

    proptest! {
        #[test]
        fn variation_below_half_the_threshold_raises_no_alarm(
            scatter in prop::collection::vec(0f64..0.009, 4)
        ) {
            let of = |index: usize| 1_000.0 * (1.0 + scatter[index]);
            prop_assert_eq!(verdict([of(0), of(1)], [of(2), of(3)]), Verdict::Pass);
        }
    }
}
