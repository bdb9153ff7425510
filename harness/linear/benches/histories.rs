//! The processor time and the memory that it takes to read and judge a long history. It needs Linux.
//!
//! Without arguments, it measures all cases and fails if one misses its bounds. `CASE OPERATIONS` measures one.
#![expect(clippy::print_stdout, reason = "the figures are the output")]

use std::collections::VecDeque;
use std::error::Error;
use std::fs::read_to_string;
use std::process::Command;

use fastrand::Rng;
use regatta_linear::jepsen::{Log, Options};
use regatta_linear::{Isolation, Verdict};

const CASES: [&str; 9] =
    ["transactions", "stale-read", "snapshots", "unread", "set", "counter", "bank", "queue", "register"];
const CLIENTS: usize = 10;
/// The lists that are in use at a time, and the length at which one is replaced.
const LISTS: usize = 10;
const LENGTH_MAX: usize = 32;

/// The bounds for a short history, and how much more one of ten times its length may cost.
const SHORT: usize = 100_000;
const SECONDS_MAX: f64 = 10.0;
const MIB_MAX: f64 = 1024.0;
const GROWTH_MAX: f64 = 15.0;

type Result<T> = std::result::Result<T, Box<dyn Error>>;

fn main() -> Result<()> {
    if let [case, operations] = &std::env::args().skip(1).filter(|it| it != "--bench").collect::<Vec<_>>()[..]
    {
        return measure(case, operations.parse()?);
    }

    for case in CASES {
        let (seconds, mib) = measure_apart(case, SHORT)?;
        let (long_seconds, long_mib) = measure_apart(case, 10 * SHORT)?;
        assert!(seconds <= SECONDS_MAX && mib <= MIB_MAX, "{case} costs too much");
        assert!(
            (long_seconds / seconds).max(long_mib / mib) <= GROWTH_MAX,
            "the cost of {case} grows too fast"
        );
    }
    Ok(())
}

/// Seconds and MiB. The peak of memory is that of a process, so each measurement has its own.
fn measure_apart(case: &str, operations: usize) -> Result<(f64, f64)> {
    let output = Command::new(std::env::current_exe()?).args([case, &operations.to_string()]).output()?;
    let line = String::from_utf8(output.stdout)?;
    print!("{line}");
    match line.split_whitespace().collect::<Vec<_>>()[..] {
        [.., seconds, "s", mib, "MiB"] => Ok((seconds.parse()?, mib.parse()?)),
        _ => Err(String::from_utf8(output.stderr)?.into()),
    }
}

fn measure(case: &str, operations: usize) -> Result<()> {
    let text = history(case, operations);
    let mut options = Options::default();
    options.isolation = match case {
        "transactions" | "stale-read" => Some(Isolation::StrictSerializable),
        "snapshots" | "unread" => Some(Isolation::SnapshotIsolation),
        _ => None,
    };

    let started_ns = number_in("/proc/self/schedstat", "")?;
    let verdict = Log::read(&text).and_then(|log| log.check(&options)).map_err(|problem| problem.message)?;
    let seconds = (number_in("/proc/self/schedstat", "")? - started_ns) / 1e9;
    let mib = number_in("/proc/self/status", "VmHWM:")? / 1024.0;

    let is_right = matches!(
        (case == "stale-read", &verdict),
        (true, Verdict::Violation(_)) | (false, Verdict::Linearizable)
    );
    assert!(is_right, "{verdict:?}");
    println!("{case:12} {operations:8} operations {seconds:6.2} s {mib:5.0} MiB");
    Ok(())
}

/// The first number behind `label`.
fn number_in(path: &str, label: &str) -> Result<f64> {
    let text = read_to_string(path)?;
    let word = text.split_once(label).and_then(|(_, rest)| rest.split_whitespace().next());
    Ok(word.ok_or("the kernel does not report this")?.parse()?)
}

/// Each operation takes effect at its invocation, and ends when its client begins the next one.
fn history(case: &str, operations: usize) -> String {
    let mut random = Rng::with_seed(1);
    let mut lists: Vec<_> = (0..LISTS).map(|key| (key, Vec::new())).collect();
    let mut ends = VecDeque::from(vec![String::new(); CLIENTS]);
    let mut text = String::new();

    for number in 0..operations {
        let is_last = number + 1 == operations;
        let change = |f, value: String| (f, value.clone(), value);
        let read = |f, value: String| (f, "nil".to_owned(), value);
        let (f, input, output) = match (case, number % 2) {
            ("stale-read", _) if is_last => change("txn", "[[:r 0 nil]]".to_owned()),
            ("unread", _) => change("txn", skewed_steps(number)),
            ("transactions" | "stale-read" | "snapshots", _) => {
                let steps = (0..4).map(|_| step(&mut lists[random.usize(..LISTS)], random.bool()));
                let (input, output): (String, String) = steps.unzip();
                ("txn", format!("[{input}]"), format!("[{output}]"))
            }
            ("set", _) if is_last => read("read", format!("{:?}", Vec::from_iter(0..number))),
            ("set", _) => change("add", number.to_string()),
            ("counter", 0) => change("add", "2".to_owned()),
            ("counter", _) => read("read", (number + 1).to_string()),
            ("bank", 0) => change("transfer", "{:from 0, :to 1, :amount 2}".to_owned()),
            ("bank", _) => read("read", format!("{{0 {}, 1 {number}}}", operations - number)),
            ("queue", 0) => change("enqueue", number.to_string()),
            ("queue", _) => read("dequeue", (number - 1).to_string()),
            ("register", 0) => change("write", number.to_string()),
            ("register", _) => read("read", (number - 1).to_string()),
            _ => panic!("the cases are {CASES:?}"),
        };

        let line = |kind, value| {
            format!("{{:process {}, :type :{kind}, :f :{f}, :value {value}}}\n", number % CLIENTS)
        };
        text.extend(ends.pop_front());
        text += &line("invoke", input);
        ends.push_back(line("ok", output));
    }
    text.extend(ends);
    text
}

/// In each round, one transaction has a write skew with eight others. No read orders their appends, so the search has to.
fn skewed_steps(number: usize) -> String {
    let client = number % CLIENTS;
    let [x, y, z] = [0, 1, 2].map(|key| number - client + key);
    match client {
        0 => format!("[[:r {z} []] [:append {x} 0] [:append {y} 0]]"),
        1 => format!("[[:r {x} [0]] [:append {y} 1]]"),
        _ => format!("[[:r {x} []] [:append {z} {client}]]"),
    }
}

/// A step of a transaction, as it is invoked and as it is answered.
fn step((key, list): &mut (usize, Vec<usize>), is_read: bool) -> (String, String) {
    if is_read {
        return (format!("[:r {key} nil]"), format!("[:r {key} {list:?}]"));
    }
    if list.len() == LENGTH_MAX {
        *key += LISTS;
        list.clear();
    }
    list.push(list.len() + 1);
    let step = format!("[:append {key} {}]", list.len());
    (step.clone(), step)
}
