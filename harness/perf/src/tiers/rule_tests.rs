//! The rule on made-up blocks, and its error rates on blocks that were recorded on real machines.

use proptest::prelude::*;
use regatta_scenario::document::lost::LOST;
use regatta_scenario::model::Level;
use regatta_scenario::random::Random;

use super::rule::{ALPHA, LOOKS, PairedResult, Series, judge, judge_loss};
use super::{Metric, Verdict};

fn metric(threshold: f64) -> Metric {
    Metric { name: "latency.p50_us".to_owned(), higher_is_better: false, threshold, level: Level::Block }
}

/// Twenty blocks with a little noise. The head's values are higher by this share.
fn series(higher: f64) -> Series {
    let noise = |block: usize, arm: usize| 1.0 + 0.01 * (((block * 7 + arm * 5) % 11) as f64 - 5.0) / 5.0;
    let arm = |arm: usize, by: f64| (0..20).map(|block| 10.0 * by * noise(block, arm)).collect();
    Series { base: arm(0, 1.0), copy: Vec::new(), head: arm(2, 1.0 + higher) }
}

fn result(metric: &Metric, series: &Series, disturbances: &[String]) -> PairedResult {
    judge(std::slice::from_ref(metric), vec![series.clone()], disturbances).remove(0)
}

fn verdict(metric: &Metric, series: &Series) -> Verdict {
    result(metric, series, &[]).verdict
}

#[test]
fn the_verdict_says_on_which_side_of_the_limit_the_interval_lies() {
    let verdicts =
        [-0.15, 0.0, 0.05, 0.08, 0.11].map(|higher| verdict(&metric(0.08), &series(higher)).name());
    assert_eq!(verdicts, ["improved", "pass", "pass", "inconclusive", "regression"]);
    assert_eq!(verdict(&Metric { level: Level::Warn, ..metric(0.08) }, &series(0.15)), Verdict::Warn);
}

#[test]
fn a_limit_on_a_decrease_is_a_share_of_the_base() {
    let rate = Metric { higher_is_better: true, ..metric(0.5) };
    let within = result(&rate, &series(-0.41), &[]);
    assert_eq!(within.verdict, Verdict::Pass);
    assert!(within.worse.is_some_and(|worse| (worse.estimate - 0.41).abs() < 0.01), "{:?}", within.worse);

    assert_eq!(verdict(&rate, &series(-0.55)), Verdict::Regression);
    assert_eq!(verdict(&rate, &series(-1.0)), Verdict::Regression, "a rate of 0 is no missing figure");
}

#[test]
fn one_disturbed_block_delays_a_regression_and_never_makes_it_a_pass() {
    let with_blocks = |blocks: usize| {
        let mut base = vec![20.0; blocks];
        base[4] = 100.0;
        verdict(&metric(0.08), &Series { base, copy: Vec::new(), head: vec![40.0; blocks] })
    };
    assert_eq!([12, 18].map(with_blocks), [Verdict::Inconclusive, Verdict::Regression]);
}

#[test]
fn a_disturbance_prevents_a_pass_and_not_a_regression() {
    let why = ["a block failed".to_owned()];
    let doubted = result(&metric(0.08), &series(0.0), &why);
    assert_eq!((doubted.verdict, &doubted.notes[..]), (Verdict::Inconclusive, &why[..]));
    assert_eq!(result(&metric(0.08), &series(0.5), &why).verdict, Verdict::Regression);
}

#[test]
fn a_figure_that_is_always_zero_or_lost_proves_nothing() {
    for (base, head) in [(0.0, 0.0), (LOST, LOST), (10.0, 0.0)] {
        let nothing = result(
            &metric(0.08),
            &Series { base: vec![base; 20], copy: Vec::new(), head: vec![head; 20] },
            &[],
        );
        assert_eq!(nothing.verdict, Verdict::Inconclusive);
        assert_eq!(nothing.notes, ["0 blocks have figures that can be compared; a verdict needs 12"]);
    }
}

#[test]
fn a_lost_time_is_worse_than_any_other_and_has_no_size() {
    let worse = result(&metric(0.08), &Series { head: vec![LOST; 20], ..series(0.0) }, &[]);
    assert_eq!((worse.verdict, worse.worse), (Verdict::Regression, None));
}

#[test]
fn a_gate_on_errors_passes_without_any_and_fails_with_the_first() {
    let errors = Metric { name: "l.errors".to_owned(), ..metric(0.1) };
    let with =
        |head| verdict(&errors, &Series { base: vec![0.0; 12], copy: Vec::new(), head: vec![head; 12] });
    assert_eq!([0.0, 1.0].map(with), [Verdict::Pass, Verdict::Regression]);
}

fn loss_verdict(series: Series) -> Verdict {
    let metric = [Metric::of_loss("l.errors")];
    judge_loss(&metric[0], series, &metric).verdict
}

#[test]
fn a_great_loss_in_a_few_blocks_is_no_pass() {
    let mut series = Series { base: vec![0.0; 40], copy: Vec::new(), head: vec![0.0; 40] };
    series.base[0] = 1.0;
    series.head[1..3].fill(1_000.0);

    assert_eq!(
        verdict(&Metric { name: "l.errors".to_owned(), ..metric(0.1) }, &series),
        Verdict::Inconclusive
    );
    assert_eq!(loss_verdict(series), Verdict::Inconclusive);
}

#[test]
fn more_loss_is_a_regression_and_a_sign_of_more_is_no_pass() {
    let verdict = |blocks: usize, base: f64, head: &[f64]| {
        let series =
            Series { base: vec![base; blocks], copy: Vec::new(), head: head.repeat(blocks / head.len()) };
        loss_verdict(series)
    };
    assert_eq!(verdict(12, 0.0, &[0.0, 0.0, 0.0, 1.0]), Verdict::Inconclusive);
    assert_eq!(verdict(40, 0.0, &[0.0, 0.0, 0.0, 1.0]), Verdict::Regression);
    assert_eq!(verdict(12, 5.0, &[6.0, 7.0]), Verdict::Regression);
    let with_one_contrary = [[6.0; 11].as_slice(), &[0.0]].concat();
    assert_eq!(verdict(12, 5.0, &with_one_contrary), Verdict::Inconclusive);
    assert_eq!(verdict(12, 5.0, &[4.0, 6.0]), Verdict::Pass);
    assert_eq!(verdict(12, 5.0, &[5.0]), Verdict::Pass);
    assert_eq!(verdict(12, 5.0, &[0.0]), Verdict::Improved);
}

proptest! {
    #[test]
    fn what_is_slower_is_never_judged_better_than_what_is_faster(a in -0.3f64..0.5, more in 0f64..0.5) {
        let order = [Verdict::Improved, Verdict::Pass, Verdict::Inconclusive, Verdict::Regression];
        let rank = |slower| order.iter().position(|it| *it == verdict(&metric(0.08), &series(slower)));
        prop_assert!(rank(a) <= rank(a + more));
    }
}

/// The limits of the four figures of a recorded build, as in `scenarios/load/gate.toml`.
const LIMITS: [f64; 4] = [0.08, 0.08, 0.05, 0.05];
const GATES: usize = 100;

/// How many of [`GATES`] gates end with a regression, and how many pass. Each draws its blocks from a recording of equal
/// builds, gives two of them their roles at random, and raises the head's figures by these shares.
fn gates(recording: &str, slower: [f64; 4]) -> [usize; 2] {
    let numbers = |line: &str| line.split(' ').map(|number| number.parse().expect("a number")).collect();
    let blocks: Vec<Vec<f64>> =
        recording.lines().filter(|line| !line.starts_with('#')).map(numbers).collect();
    let metrics = LIMITS.map(metric);
    let mut random = Random::apart(1, "gates");

    let mut gate = || {
        let mut series: [Series; 4] = Default::default();
        // The last looks take long, and a gate on such a machine rarely has the time for them.
        for look in LOOKS.into_iter().take_while(|look| *look < 100) {
            while series[0].base.len() < look {
                let mut builds: Vec<_> =
                    blocks[random.below(blocks.len() as u64) as usize].chunks(4).collect();
                random.shuffle(&mut builds);
                for (index, series) in series.iter_mut().enumerate() {
                    series.base.push(builds[0][index]);
                    series.head.push(builds[1][index] * (1.0 + slower[index]));
                }
            }
            let verdicts =
                metrics.iter().zip(&series).map(|(metric, series)| metric.decide(series, &metrics).0);
            match Verdict::overall(verdicts.map(|verdict| (verdict, Level::Block))) {
                Verdict::Inconclusive => {}
                decided => return decided,
            }
        }
        Verdict::Inconclusive
    };
    let verdicts: Vec<Verdict> = (0..GATES).map(|_| gate()).collect();
    [Verdict::Regression, Verdict::Pass].map(|wanted| verdicts.iter().filter(|it| **it == wanted).count())
}

const BUSY: &str = include_str!("recorded/busy.txt");
const OVERLOADED: &str = include_str!("recorded/overloaded.txt");

#[test]
fn builds_at_their_limits_get_a_verdict_no_more_often_than_the_rule_states() {
    let stated = (ALPHA * GATES as f64) as usize;
    for recording in [BUSY, OVERLOADED] {
        // All four metrics can raise a false alarm, and the others do not stand in the way of a false pass of the first.
        let [false_alarms, _] = gates(recording, LIMITS);
        let [_, false_passes] = gates(recording, [LIMITS[0], -0.5, -0.5, -0.5]);
        assert!(
            false_alarms <= stated && false_passes <= stated,
            "{false_alarms} alarms, {false_passes} passes"
        );
    }
}

#[test]
fn on_a_busy_machine_most_equal_builds_pass_and_most_slower_ones_are_caught() {
    let [alarms, passes] = gates(BUSY, [0.0; 4]);
    assert!(alarms == 0 && passes >= 90, "equal: {alarms} alarms, {passes} passes");
    let [alarms, passes] = gates(BUSY, [0.05, 0.0, 0.0, 0.0]);
    assert_eq!(alarms, 0, "below the limit, with {passes} passes");
    let [alarms, passes] = gates(BUSY, [0.2, 0.0, 0.0, 0.0]);
    assert!(alarms >= 90 && passes == 0, "slower: {alarms} alarms, {passes} passes");
}

#[test]
fn an_overloaded_machine_gives_no_wrong_verdict() {
    assert_eq!(gates(OVERLOADED, [0.0; 4])[0], 0);
    assert_eq!(gates(OVERLOADED, [0.2, 0.0, 0.0, 0.0])[1], 0);
}
