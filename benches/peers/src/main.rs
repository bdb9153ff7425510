//! Compares Regatta with other cluster systems, and with the transports alone, on the same workload.
//!
//! This file reads the arguments and determines the order. Each round measures everything once, and the systems follow each
//! other in random order, so that a slow phase of the machine affects them all. Each trial is a separate process
//! ([`trial_process`]), which runs [`trial`] and [`workload`].

mod busy;
mod calls;
mod clients;
mod erlang;
mod far_process;
mod hydra;
mod layout;
mod line;
mod machine;
mod network;
mod pem;
mod plan;
mod process;
mod raw;
mod regatta;
mod relay;
#[cfg(feature = "remote-actors")]
mod remote;
mod report;
mod rusm;
mod stats;
mod systems;
mod trial;
mod trial_process;
mod workload;
#[cfg(feature = "zenoh")]
mod zenoh;

use std::fs;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Parser, ValueEnum};

use crate::busy::Body;
use crate::layout::Layout;
use crate::machine::{Interference, Machine, Neighbours};
use crate::plan::Plan;
use crate::report::{FailedTrial, Report, SCHEMA};
use crate::stats::{Cell, Results};
use crate::trial::{Outcome, Probe, Trial};

/// Compare Regatta with other systems on one workload.
#[derive(Debug, Parser)]
struct Options {
    /// Run fewer and shorter rounds, in less than two minutes.
    #[arg(long)]
    quick: bool,
    /// Measure the other systems on plain loopback and at 100 Mbit/s, with Regatta as the base.
    #[arg(long, conflicts_with_all = ["systems", "base", "connections", "layouts", "measures"])]
    published: bool,
    /// Measure what docs/PERFORMANCE.md shows: UDP and TCP at MTU 1,500, with Regatta over UDP as the base.
    #[arg(long, conflicts_with_all = ["published", "systems", "base", "connections", "layouts", "measures"])]
    headline: bool,
    /// Write the result as JSON; `-` is the standard output, and the table then goes to standard error.
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Systems to measure, or `all` that are installed.
    #[arg(long, value_delimiter = ',', value_name = "A,B", default_values = ["rusm-cluster", "regatta"], value_parser = system_names(&["all"]))]
    systems: Vec<String>,
    /// Compare the others with this system [default: the first of --systems].
    #[arg(long, value_name = "NAME", value_parser = system_names(&[]))]
    base: Option<String>,
    /// Numbers of connections of the near node, each to another node.
    #[arg(long, value_delimiter = ',', value_name = "N,M", default_values_t = [1], value_parser = clap::value_parser!(u32).range(1..=CONNECTIONS_MAX))]
    connections: Vec<u32>,
    /// Where the nodes run.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Layout::OneProcess2w, Layout::RuntimePerNode, Layout::TwoProcesses])]
    layouts: Vec<Layout>,
    /// What to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Measure::Rtt, Measure::Saturation, Measure::Flood])]
    measures: Vec<Measure>,
    /// The number of rounds [default: 7, with --quick 3].
    #[arg(long)]
    rounds: Option<usize>,
    /// The measured time of each trial; trials beside a flood take twice as long [default: 1000, with --quick 500].
    #[arg(long, value_name = "MS")]
    window_ms: Option<u64>,
    /// The seed of the random order [default: the time].
    #[arg(long, value_name = "N")]
    order_seed: Option<u64>,
    /// Run one trial, given as JSON, and print its outcome.
    #[arg(long, hide = true, value_name = "JSON")]
    trial: Option<String>,
}

impl Options {
    fn systems(&self) -> Vec<systems::Entry> {
        let all = self.systems.iter().any(|name| name == "all");
        // Keeps the order of the arguments: the others are compared with the first.
        let given = || self.systems.iter().filter_map(|name| systems::named(name)).collect();
        let here = || systems::SYSTEMS.iter().copied().filter(|entry| entry.installed());
        if all { here().collect() } else { given() }
    }

    fn plan(&self) -> Result<Plan, String> {
        if self.published {
            return Plan::published();
        }
        if self.headline {
            return Plan::headline();
        }
        let probes: Vec<Probe> = self.measures.iter().flat_map(|measure| measure.probes()).collect();
        let mut plan = Plan::default();
        for &layout in &self.layouts {
            for &connections in &self.connections {
                plan.add(layout, connections, &probes, &self.systems());
            }
        }
        Ok(plan)
    }

    /// The name of the system that the others are compared with.
    fn base(&self) -> &'static str {
        let given = if self.published || self.headline { Some("regatta") } else { self.base.as_deref() };
        given.and_then(systems::named).unwrap_or_else(|| self.systems()[0]).name
    }
}

/// What can be measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Measure {
    /// The round trip, one in flight.
    Rtt,
    /// Round trips per second with 16, 64, 256 and 1024 in flight.
    Saturation,
    /// Round trips with 32 in flight over a path that drops 0.5 % of the datagrams.
    Loss,
    /// One-way messages per second, and their order.
    Flood,
    /// One-way messages of 1 MiB, in bytes per second.
    Bulk,
    /// Starting a process on the other node.
    Spawn,
    /// Connecting to another node.
    Handshake,
    /// Typed calls: the time of one, and the rate of 64 callers.
    Calls,
    /// Small round trips beside a flood of 1 KiB messages, and the rate of the flood.
    #[value(name = "beside-1kib")]
    Beside1Kib,
    /// The same beside a flood of 1 MiB messages.
    #[value(name = "beside-1mib")]
    Beside1Mib,
    /// The same beside 64,000 messages of 1 KiB a second, on every system.
    BesidePaced,
}

impl Measure {
    fn probes(self) -> Vec<Probe> {
        match self {
            Self::Rtt => vec![Probe::RoundTrip],
            Self::Saturation => plan::SATURATION.to_vec(),
            Self::Loss => vec![Probe::Loss],
            Self::Flood => vec![Probe::Flood],
            Self::Bulk => vec![Probe::Bulk],
            Self::Spawn => vec![Probe::Spawn],
            Self::Handshake => vec![Probe::Handshake],
            Self::Calls => vec![Probe::Call, Probe::Calls],
            Self::Beside1Kib => vec![Probe::Busy(Body::Kib)],
            Self::Beside1Mib => vec![Probe::Busy(Body::Mib)],
            Self::BesidePaced => vec![Probe::Busy(Body::PacedKib)],
        }
    }
}

/// Most far nodes in a trial.
const CONNECTIONS_MAX: i64 = 100;
/// A trial is killed this long after the end of its warm-up and window.
const GRACE: Duration = Duration::from_secs(10);

fn main() -> ExitCode {
    let mut options = Options::parse();
    if let Some(trial) = options.trial.take() {
        let outcome =
            serde_json::from_str(&trial).map_err(|error| error.to_string()).and_then(|t| run_here(&t));
        trial_process::print_outcome(&outcome);
        return if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let report = match options.plan() {
        Ok(plan) => run(&options, &plan),
        Err(problem) => {
            eprintln!("regatta-peers: {problem}");
            return ExitCode::FAILURE;
        }
    };
    match print(&options, &report) {
        Ok(()) if report.failures.is_empty() => ExitCode::SUCCESS,
        Ok(()) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("regatta-peers: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The values of `--systems` and `--base`.
fn system_names(more: &[&'static str]) -> PossibleValuesParser {
    let names = systems::SYSTEMS.iter().map(|entry| entry.name).chain(more.iter().copied());
    let alias = PossibleValue::new(systems::RUSM_ALIAS).hide(true);
    PossibleValuesParser::new(names.map(PossibleValue::new).chain([alias]))
}

/// Runs one trial in this process.
fn run_here(trial: &Trial) -> Result<Outcome, String> {
    let system = systems::named(&trial.system).ok_or(format!("this build has no system {:?}", trial.system));
    system?.run(trial).map_err(|failure| failure.to_string())
}

/// Runs all rounds, each trial in a separate process.
fn run(options: &Options, plan: &Plan) -> Report {
    let rounds = options.rounds.unwrap_or(if options.quick { 3 } else { 7 });
    let window = Duration::from_millis(options.window_ms.unwrap_or(if options.quick { 500 } else { 1000 }));
    let order_seed = options.order_seed.unwrap_or_else(|| {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        u64::from(now.subsec_nanos()) ^ now.as_secs()
    });
    let mut random = fastrand::Rng::with_seed(order_seed);
    let (begin, neighbours) = (Instant::now(), Neighbours::watch());
    let mut worst = Interference { other_cores: 0.0, stolen_cores: 0.0 };
    let (mut results, mut failures) = (Results::new(options.base()), Vec::new());
    for round in 1..=rounds {
        for (cell, system) in plan.round(round, rounds, &mut random) {
            let Cell { layout, connections, probe } = cell;
            eprint!("\rround {round} of {rounds}: {:<30}", layout.with_connections(connections));
            let system = system.name.to_owned();
            let (warm_up, window) = probe.durations(window);
            let trial = Trial { system: system.clone(), layout, connections, probe, warm_up, window };

            let watch = Neighbours::watch();
            let outcome = trial_process::run(&trial, warm_up + window + GRACE);
            let now = watch.since();
            worst.other_cores = worst.other_cores.max(now.other_cores);
            worst.stolen_cores = worst.stolen_cores.max(now.stolen_cores);

            if let Err(reason) = &outcome {
                let reason = reason.clone();
                let probe = format!("{probe:?}");
                let system = system.clone();
                failures.push(FailedTrial { round, system, layout, connections, probe, reason });
            }
            results.add(cell, &system, outcome.ok());
        }
    }
    eprintln!("\r{:<50}", "");
    let (rows, extra) = results.rows();
    let mut machine = Machine::read();
    machine.crates.extend(plan.version());
    Report {
        schema: SCHEMA,
        command: ["regatta-peers".into()]
            .into_iter()
            .chain(std::env::args().skip(1))
            .collect::<Vec<_>>()
            .join(" "),
        order_seed,
        rounds,
        warm_up_ms: Probe::RoundTrip.durations(window).0.as_millis(),
        window_ms: window.as_millis(),
        duration_s: begin.elapsed().as_secs_f64(),
        machine,
        interference: neighbours.since(),
        interference_worst: worst,
        base: results.base().to_owned(),
        rows,
        extra,
        failures,
    }
}

fn print(options: &Options, report: &Report) -> std::io::Result<()> {
    let json = || serde_json::to_string_pretty(report).map(|text| text + "\n");
    match options.json.as_deref() {
        Some(path) if path.as_os_str() == "-" => {
            write!(std::io::stderr(), "{report}")?;
            write!(std::io::stdout(), "{}", json()?)
        }
        Some(path) => {
            fs::write(path, json()?)?;
            write!(std::io::stdout(), "{report}")
        }
        None => write!(std::io::stdout(), "{report}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_is_a_hidden_name_of_rusm_cluster() {
        let options = Options::parse_from(["peers", "--systems", "regatta,seed", "--base", "seed"]);
        let names: Vec<_> = options.systems().iter().map(|system| system.name).collect();
        assert_eq!((names, options.base()), (vec!["regatta", "rusm-cluster"], "rusm-cluster"));

        let help = Options::try_parse_from(["peers", "--help"]).expect_err("it is the help").to_string();
        assert!(
            help.contains("rusm-cluster") && !help.contains("seed,") && !help.contains(", seed"),
            "{help}"
        );
    }
}
