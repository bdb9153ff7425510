//! Slowdowns of a known size: scenarios whose messages take longer, or more instructions, by a given share.

use std::path::Path;

use regatta_scenario::random::Random;
use toml::{Table, Value};

use crate::error::{Error, TrialError};
use crate::stats::median;
use crate::suite::Program;
use crate::tiers::counters::{Counter, TwoLengths, find, parse};
use crate::trial::{Arm, turns};

/// Blocks from which the time of a message is known.
const BASELINE_BLOCKS: u64 = 4;
/// Turns of work from which the instructions of one are known.
const TURNS_TRIED: i64 = 1_000;

/// What a message takes without a slowdown, in nanoseconds.
#[derive(Debug, Clone, Copy)]
pub(super) struct MessageTime {
    /// The median round trip on the idle connection.
    round_trip: f64,
    /// The time between two round trips on the busy connection.
    period: f64,
}

impl MessageTime {
    /// Measures it under the conditions of a real decision.
    pub(super) fn measure(base: &Arm) -> Result<Self, TrialError> {
        let (mut round_trips, mut periods) = (Vec::new(), Vec::new());
        let mut random = Random::apart(0, "baseline");
        for seed in 0..BASELINE_BLOCKS {
            for figures in turns::run([base, base, base], seed, &mut random)? {
                round_trips.extend(figures.get("latency.p50_us").map(|us| us * 1e3));
                periods.extend(figures.get("saturation.rate").map(|rate| 1e9 / rate));
            }
        }
        let median = |values: &[f64]| median(values).unwrap_or(0.0);
        Ok(Self { round_trip: median(&round_trips), period: median(&periods) })
    }

    /// The paired scenario with messages that take longer by `share`: the echo of the idle connection works for that long, and
    /// both ends of the busy one for half of it each.
    pub(super) fn slow_down(self, text: &str, share: f64) -> Result<String, Error> {
        let mut scenario = parse(text)?;
        let idle = (self.round_trip * share).round() as i64;
        let busy = (self.period * share / 2.0).round() as i64;
        for (echo, work) in [("idle-echo", idle), ("busy-echo", busy)] {
            set_work(named(&mut scenario, "process", "label", echo)?, "work_ns", work);
        }
        let load = named(&mut scenario, "load", "id", "saturation")?;
        load.insert("work".to_owned(), Value::String(format!("{}us", busy as f64 / 1e3)));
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
    use std::time::Duration;

    use regatta_scenario::Vocabulary;

    use super::*;
    use crate::tiers::paired_metrics;

    #[test]
    fn a_slowdown_is_the_same_scenario_with_work_on_both_ends() {
        let text = include_str!("../../../../scenarios/load/gate.toml");
        let time = MessageTime { round_trip: 12_000.0, period: 1_500.0 };
        let slower = time.slow_down(text, 0.10).expect("a scenario");
        let table: Table = slower.parse().expect("toml");
        let process = table["process"].as_array().expect("processes");
        assert_eq!(process[0]["args"]["work_ns"].as_integer(), Some(1_200));
        assert_eq!(process[1]["args"]["work_ns"].as_integer(), Some(75));
        assert_eq!(table["load"][1]["work"].as_str(), Some("0.075us"));
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("slower.toml");
        fs::write(&path, slower).expect("written");
        let (scenario, _) = paired_metrics(&path, &Vocabulary::default()).expect("still a gate");
        assert_eq!(scenario.loads[1].work, Duration::from_nanos(75));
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
