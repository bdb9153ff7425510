//! Slowdowns of a known size: scenarios whose messages take longer, or more instructions, by a given share.

use std::path::Path;
use std::time::Duration;

use regatta_scenario::random::Random;
use regatta_suite::Program;
use toml::{Table, Value};

use crate::error::{Error, TrialError};
use crate::stats::median;
use crate::tiers::Metric;
use crate::tiers::counters::{Counter, TwoLengths, find, parse};
use crate::trial::{Arm, turns};

/// Blocks from which the time of a message is known.
const BASELINE_BLOCKS: u64 = 6;
/// Turns of work from which the instructions of one are known.
const TURNS_TRIED: i64 = 1_000;

/// A metric of `scenarios/load/gate.toml` that the self-test can make worse.
#[derive(Debug, Clone, Copy)]
pub(super) enum Target {
    RoundTrip,
    Rate,
    ProcessorTime,
}

impl Target {
    pub(super) fn of(metric: &Metric) -> Option<Self> {
        [Self::RoundTrip, Self::Rate, Self::ProcessorTime]
            .into_iter()
            .find(|target| target.metric() == metric.name)
    }

    pub(super) const fn metric(self) -> &'static str {
        match self {
            Self::RoundTrip => "latency.p50_us",
            Self::Rate => "saturation.rate",
            Self::ProcessorTime => "saturation.cpu_us_per_message",
        }
    }

    /// By which share its time has grown, if its metric is `worse` by this share.
    pub(super) fn longer_by(self, worse: f64) -> f64 {
        if matches!(self, Self::Rate) { worse / (1.0 - worse) } else { worse }
    }

    /// The metric that the same work makes worse too.
    pub(super) const fn also_slows(self) -> Option<&'static str> {
        match self {
            Self::RoundTrip => None,
            Self::Rate => Some(Self::ProcessorTime.metric()),
            Self::ProcessorTime => Some(Self::Rate.metric()),
        }
    }
}

/// What a message takes without a slowdown, in nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct MessageTime {
    /// The median round trip on the idle connection.
    round_trip: f64,
    /// The time between two round trips on the busy connection.
    period: f64,
    /// The processor time of a one-way message on that connection.
    processor: f64,
}

impl MessageTime {
    /// Measures it under the conditions of a real decision.
    pub(super) fn measure(base: &Arm) -> Result<Self, TrialError> {
        let mut random = Random::apart(0, "baseline");
        let mut trials = Vec::new();
        for seed in 0..BASELINE_BLOCKS {
            trials.extend(turns::run([base, base], seed, Duration::ZERO, &mut random)?);
        }

        let usual = |target: Target| {
            let values: Vec<f64> =
                trials.iter().filter_map(|figures| figures.get(target.metric()).copied()).collect();
            median(&values).unwrap_or_default()
        };
        Ok(Self {
            round_trip: usual(Target::RoundTrip) * 1e3,
            period: 1e9 / usual(Target::Rate),
            processor: usual(Target::ProcessorTime) * 1e3,
        })
    }

    /// The paired scenario in which the time of a target is longer by `share`. On the idle connection the echo works for
    /// that long. On the busy one, both ends share the work.
    pub(super) fn slow_down(self, text: &str, target: Target, share: f64) -> Result<String, Error> {
        let mut scenario = parse(text)?;
        let (echo, time) = match target {
            Target::RoundTrip => ("idle-echo", self.round_trip),
            Target::Rate => ("busy-echo", self.period / 2.0),
            Target::ProcessorTime => ("busy-echo", self.processor),
        };
        let work = (time * share).round() as i64;

        set_work(named(&mut scenario, "process", "label", echo)?, "work_ns", work);
        if !matches!(target, Target::RoundTrip) {
            let load = named(&mut scenario, "load", "id", "saturation")?;
            load.insert("work".to_owned(), Value::String(format!("{}us", work as f64 / 1e3)));
        }
        Ok(scenario.to_string())
    }
}

/// The table of a list whose `key` has this value.
fn named<'a>(scenario: &'a mut Table, list: &str, key: &str, value: &str) -> Result<&'a mut Table, Error> {
    let found = find(scenario, list, |table| table.get(key).and_then(Value::as_str) == Some(value));
    found.ok_or_else(|| format!("the self-test needs a [[{list}]] with {key} = \"{value}\"").into())
}

fn set_work(process: &mut Table, key: &str, work: i64) {
    let args: Table = [(key.to_owned(), Value::Integer(work))].into_iter().collect();
    process.insert("args".to_owned(), Value::Table(args));
}

/// The counted scenario, as it is and with more instructions per message.
#[derive(Debug)]
pub(super) struct CountedScenario<'a> {
    text: String,
    folder: &'a Path,
    pub(super) plain: TwoLengths,
    /// Instructions of one message.
    message: f64,
    /// Instructions of one turn of work, as a share of both messages of a round trip.
    turn: f64,
}

impl<'a> CountedScenario<'a> {
    /// Counts what a message and a turn of work take.
    pub(super) fn measure(program: &Program, text: &str, folder: &'a Path) -> Result<Self, Error> {
        let plain = TwoLengths::write(parse(text)?, folder, "plain")?;
        let worked = with_work(text, folder, "work", TURNS_TRIED)?;
        let message = Counter::Instructions.count(program, &plain)?.total;
        let more = Counter::Instructions.count(program, &worked)?.total - message;
        if more <= 0.0 {
            return Err("work in the echo costs no instructions".to_owned().into());
        }
        let turn = more / TURNS_TRIED as f64;
        Ok(Self { text: text.to_owned(), folder, plain, message, turn })
    }

    /// The scenario with messages that take more instructions by `share`.
    pub(super) fn slow_down(&self, share: f64) -> Result<TwoLengths, Error> {
        let turns = (self.message * share / self.turn).round().max(1.0) as i64;
        with_work(&self.text, self.folder, &format!("slower-{:.0}", share * 1_000.0), turns)
    }
}

fn with_work(text: &str, folder: &Path, name: &str, turns: i64) -> Result<TwoLengths, Error> {
    let mut scenario = parse(text)?;
    let process = find(&mut scenario, "process", |_| true);
    set_work(process.ok_or("the counted scenario needs a [[process]]".to_owned())?, "work_turns", turns);
    TwoLengths::write(scenario, folder, name)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use regatta_scenario::{Vocabulary, load_str};

    use super::*;

    #[test]
    fn a_slowdown_is_the_same_scenario_with_work_on_one_connection() {
        let text = include_str!("../../../../scenarios/load/gate.toml");
        let time = MessageTime { round_trip: 12_000.0, period: 1_500.0, processor: 900.0 };
        let work_ns = |target| {
            let slower = time.slow_down(text, target, 0.10).expect("a scenario");
            let scenario =
                load_str("slower.toml", &slower, &Vocabulary::default()).expect("still valid").remove(0);
            let of_echo = |index: usize| {
                scenario.processes[index].args.as_ref().and_then(|args| args["work_ns"].as_u64()).unwrap_or(0)
            };
            [of_echo(0), of_echo(1), scenario.loads[1].work.as_nanos() as u64]
        };

        assert_eq!(work_ns(Target::RoundTrip), [1_200, 0, 0]);
        assert_eq!(work_ns(Target::Rate), [0, 75, 75]);
        assert_eq!(work_ns(Target::ProcessorTime), [0, 90, 90]);
    }

    #[test]
    fn more_instructions_are_turns_of_work_in_the_echo() {
        let folder = tempfile::tempdir().expect("a folder");
        let text = include_str!("../../../../scenarios/load/counts.toml").to_owned();
        let plain =
            TwoLengths::write(parse(&text).expect("toml"), folder.path(), "plain").expect("a scenario");
        let counted = CountedScenario { text, folder: folder.path(), plain, message: 10_000.0, turn: 2.0 };
        counted.slow_down(0.03).expect("a scenario");
        let slower = fs::read_to_string(folder.path().join("slower-30-long.toml")).expect("written");
        let table: Table = slower.parse().expect("toml");
        assert_eq!(table["process"][0]["args"]["work_turns"].as_integer(), Some(150));
    }
}
