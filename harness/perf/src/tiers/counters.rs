//! Counts what one message costs: runs a scenario in two lengths under valgrind or strace and divides the difference by
//! the messages between them, which leaves out start and end.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use regatta_scenario::World;
use regatta_scenario::model::SYSCALLS;
use regatta_suite::Program;
use toml::{Table, Value};

use super::losing_load;
use crate::error::Error;
use crate::results::write_text;
use crate::trial::arm::{LONG, Trial, figures_of};
use crate::trial::{Arm, NamedFigures};

/// How many times as many messages the long run has.
const LENGTH_RATIO: i64 = 4;

/// How long a run may take under a tool, which makes it up to a hundred times slower.
const COUNT_TIMEOUT: Duration = Duration::from_secs(20 * 60);

/// What is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Counter {
    /// Instructions, in `sim`, where a run does the same each time.
    Instructions,
    /// System calls, on real UDP.
    SystemCalls,
}

/// A count per message.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PerMessage {
    pub(crate) total: f64,
    /// By function, or by system call.
    pub(crate) parts: BTreeMap<String, f64>,
    /// The `errors` of each load in both runs. With any, the number of messages is wrong, and so are the counts.
    pub(crate) errors: NamedFigures,
}

impl Counter {
    /// The counter of a metric.
    pub(crate) fn of(metric: &str) -> Self {
        if metric.ends_with(SYSCALLS) { Self::SystemCalls } else { Self::Instructions }
    }

    const fn tool(self) -> &'static str {
        match self {
            Self::Instructions => "valgrind",
            Self::SystemCalls => "strace",
        }
    }

    /// An error says why this cannot be counted here.
    pub(crate) fn check(self) -> Result<(), Error> {
        let mut version = Command::new(self.tool());
        let status = version.arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
        let works = status.is_ok_and(|status| status.success());
        if works { Ok(()) } else { Err(format!("`{}` is not installed", self.tool()).into()) }
    }

    /// Counts what one message costs. Calls may run at the same time, since nothing depends on time.
    pub(crate) fn count(self, program: &Program, scenario: &TwoLengths) -> Result<PerMessage, Error> {
        let (short, long) = scenario.run_both(|file| self.run(program, file));
        let ((short, short_errors), (mut parts, mut errors)) = (short?, long?);
        for (name, count) in short_errors {
            *errors.entry(name).or_default() += count;
        }
        for (name, count) in short {
            *parts.entry(name).or_default() -= count;
        }
        parts.values_mut().for_each(|count| *count /= scenario.messages);
        parts.retain(|_, count| *count != 0.0);
        Ok(PerMessage { total: parts.values().sum(), parts, errors })
    }

    /// Runs the scenario once under the tool and returns its counts, and the `errors` of its loads.
    fn run(self, program: &Program, scenario: &Path) -> Result<(BTreeMap<String, f64>, NamedFigures), Error> {
        let file = tempfile::NamedTempFile::new()?;
        let mut tool = Command::new(self.tool());
        let world = match self {
            Self::Instructions => {
                tool.args(["--tool=cachegrind", "--cache-sim=no", "-q"]);
                tool.arg(format!("--cachegrind-out-file={}", file.path().display()));
                World::Sim
            }
            Self::SystemCalls => {
                tool.args(["-f", "-c", "-U", "calls,name", "-o"]).arg(file.path());
                World::Inproc
            }
        };
        let errors = run_under(tool, program, scenario, world)?;

        let counts = fs::read(file.path())?;
        let counts = String::from_utf8_lossy(&counts);
        let parts = match self {
            Self::Instructions => by_function(&counts),
            Self::SystemCalls => by_system_call(&counts),
        };
        Ok((parts, errors))
    }
}

/// Runs a scenario once under a tool. Returns the `errors` of its loads.
pub(crate) fn run_under(
    mut tool: Command,
    program: &Program,
    scenario: &Path,
    world: World,
) -> Result<NamedFigures, Error> {
    let arm = Arm { program: program.clone(), scenario: scenario.to_owned(), world: Some(world) };
    let command = arm.command(1);
    tool.arg(command.get_program()).args(command.get_args()).arg(LONG);
    if let Some(folder) = command.get_current_dir() {
        tool.current_dir(folder);
    }
    tool.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut trial = Trial::start(&mut tool, program.stop())?;
    trial.wait(COUNT_TIMEOUT)?;

    let mut errors = NamedFigures::new();
    for run in trial.results()? {
        errors.extend(figures_of(&run)?.into_iter().filter(|(name, _)| losing_load(name).is_some()));
    }
    Ok(errors)
}

/// The instructions of each function, from cachegrind's file: lines `fn=NAME`, each followed by lines `LINE COUNT`.
fn by_function(text: &str) -> BTreeMap<String, f64> {
    let mut all = BTreeMap::new();
    let mut name = String::new();
    for line in text.lines() {
        if let Some(function) = line.strip_prefix("fn=") {
            name = without_hash(function).to_owned();
        } else if line.as_bytes().first().is_some_and(u8::is_ascii_digit)
            && let Some((_, count)) = line.split_once(' ')
            && let Ok(count) = count.trim().parse::<f64>()
        {
            *all.entry(name.clone()).or_default() += count;
        }
    }
    all
}

/// A symbol without its hash, which differs from build to build.
pub(crate) fn without_hash(name: &str) -> &str {
    match name.rsplit_once("::h") {
        Some((path, hash)) if hash.len() == 16 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) => path,
        _ => name,
    }
}

/// The number of calls by name, from the table of `strace -c -U calls,name`.
fn by_system_call(text: &str) -> BTreeMap<String, f64> {
    let rows = text.lines().filter_map(|line| {
        let (calls, name) = line.trim().split_once(char::is_whitespace)?;
        Some((name.trim().to_owned(), calls.parse().ok()?))
    });
    rows.filter(|(name, _)| name != "total").collect()
}

/// The same scenario with few and with many messages.
#[derive(Debug, Clone)]
pub(crate) struct TwoLengths {
    short: PathBuf,
    long: PathBuf,
    /// One-way messages between the two.
    pub(crate) messages: f64,
}

impl TwoLengths {
    /// The results of `run` for the short and for the long file, which it gets at the same time.
    pub(crate) fn run_both<T: Send>(&self, run: impl Fn(&Path) -> T + Sync) -> (T, T) {
        thread::scope(|scope| {
            let short = scope.spawn(|| run(&self.short));
            let long = run(&self.long);
            (short.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)), long)
        })
    }

    /// Writes both into `folder` as `NAME-short.toml` and `NAME-long.toml`. The scenario's only load must be closed and end
    /// by `messages`.
    pub(crate) fn write(mut scenario: Table, folder: &Path, name: &str) -> Result<Self, Error> {
        let write = |table: &Table, length: &str| {
            let path = folder.join(format!("{name}-{length}.toml"));
            write_text(&path, &table.to_string()).map(|()| path)
        };
        let short = write(&scenario, "short")?;
        let load =
            find(&mut scenario, "load", |_| true).ok_or("a counted scenario needs a [[load]]".to_owned())?;
        let number = |load: &Table, key: &str| load.get(key).and_then(Value::as_integer);
        let few = number(load, "messages")
            .ok_or("the load of a counted scenario needs `messages`".to_owned())?
            .max(1);
        for multiplier in ["slices", "senders"] {
            if number(load, multiplier).is_some_and(|number| number > 1) {
                return Err(format!("the load of a counted scenario cannot have `{multiplier}`").into());
            }
        }
        load.insert("messages".to_owned(), Value::Integer(few.saturating_mul(LENGTH_RATIO)));
        let long = write(&scenario, "long")?;
        // Each round trip is two messages.
        Ok(Self { short, long, messages: 2.0 * few as f64 * (LENGTH_RATIO - 1) as f64 })
    }
}

/// A scenario file as a table.
pub(crate) fn parse(scenario: &str) -> Result<Table, Error> {
    scenario.parse().map_err(|error: toml::de::Error| Error::Usage(error.to_string()))
}

/// The first table of a list, as of `[[process]]`, that `is_wanted`.
pub(crate) fn find<'a>(
    scenario: &'a mut Table,
    list: &str,
    is_wanted: impl Fn(&Table) -> bool,
) -> Option<&'a mut Table> {
    let tables = scenario.get_mut(list)?.as_array_mut()?.iter_mut();
    tables.filter_map(Value::as_table_mut).find(|table| is_wanted(table))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCENARIO: &str = include_str!("../../../../scenarios/load/counts.toml");

    #[test]
    fn instructions_are_added_up_by_function_without_the_builds_hash() {
        let text = "desc: x\ncmd: regatta\nevents: Ir\nfl=/a.rs\nfn=regatta::send::h0123456789abcdef\n10 5\n11 7\n\
                    fn=memcpy\n0 3\nfl=/b.rs\nfn=regatta::send::hfedcba9876543210\n1 1\nsummary: 16\n";
        let parts: Vec<_> = by_function(text).into_iter().collect();
        assert_eq!(parts, [("memcpy".into(), 3.0), ("regatta::send".into(), 13.0)]);
    }

    #[test]
    fn system_calls_are_read_by_name() {
        let text = "    calls syscall\n--------- -------\n      120 sendmsg\n        7 futex\n--------- -------\n      127 total\n";
        let calls: Vec<_> = by_system_call(text).into_iter().collect();
        assert_eq!(calls, [("futex".into(), 7.0), ("sendmsg".into(), 120.0)]);
    }

    #[test]
    fn what_would_multiply_the_messages_is_refused() {
        let folder = tempfile::tempdir().expect("a folder");
        let text = SCENARIO.replacen("[[load]]\n", "[[load]]\nslices = 2\n", 1);
        let refused =
            TwoLengths::write(parse(&text).expect("toml"), folder.path(), "c").expect_err("it has slices");
        assert_eq!(refused.to_string(), "the load of a counted scenario cannot have `slices`");
    }

    #[test]
    fn both_lengths_are_the_same_scenario_with_other_numbers_of_messages() {
        let folder = tempfile::tempdir().expect("a folder");
        let lengths =
            TwoLengths::write(parse(SCENARIO).expect("toml"), folder.path(), "c").expect("it can be counted");
        let messages = |path: &Path| {
            let table: Table = fs::read_to_string(path).expect("written").parse().expect("toml");
            table["load"][0]["messages"].as_integer().expect("a number")
        };
        assert_eq!(messages(&lengths.long), 4 * messages(&lengths.short));
        assert!((lengths.messages - 6.0 * messages(&lengths.short) as f64).abs() < 1e-9);
    }
}
