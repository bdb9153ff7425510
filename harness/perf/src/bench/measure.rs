//! Runs load scenarios in rounds: each file in a process of its own, in another random order each round.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use regatta_scenario::document::ScenarioResult;
use regatta_scenario::random::Random;
use regatta_scenario::{self as scenario, BuildCommand, Scenario, Vocabulary, World};
use regatta_suite::Suite;

use super::Benchmark;
use super::merge::merge;
use crate::error::{Error, TrialError};
use crate::results::{Document, Origin, scenario_name, unix_s};
use crate::tiers::check_not_simulated;
use crate::trial::arm::figures_of;
use crate::trial::{Arm, HealthMonitor};

/// Time that the process of a file needs in addition to its scenarios.
const STARTUP_TIME: Duration = Duration::from_secs(30);

/// What to measure.
#[derive(Debug, Clone, Args)]
pub struct Plan {
    /// Scenario files, and folders to search for *.toml; files without a load are skipped, and so are files with a `url` in a folder. Or the URL of a running server.
    #[arg(value_name = "PATH", default_value = "scenarios/load")]
    pub paths: Vec<PathBuf>,
    /// Run each scenario N times.
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pub rounds: u64,
    /// Run in this world instead of the first that each file names.
    #[arg(long, value_name = "WORLD")]
    pub world: Option<World>,
    /// Run only scenarios whose name, cell or tags contain TEXT.
    #[arg(long, value_name = "TEXT")]
    pub filter: Option<String>,
    /// Also run scenarios with the tag `long`.
    #[arg(long)]
    pub long: bool,
    /// The seed of the scenarios and their order [default: from the time].
    // Small enough to type again.
    #[arg(long, value_name = "N", default_value_t = unix_s() % 1_000_000, hide_default_value = true)]
    pub seed: u64,
}

/// A benchmark, and the runs that it is made of.
#[derive(Debug, Clone)]
pub struct Measurement {
    /// Its result.
    pub benchmark: Benchmark,
    /// Every run that passed, with its round, in the order of the files.
    pub runs: Vec<(u64, ScenarioResult)>,
    /// The scenario files, with their names.
    pub files: Vec<(String, PathBuf)>,
}

/// Runs the plan. The result gets its name when it is stored.
///
/// # Errors
/// A scenario file is wrong, none has a load, or the program cannot be started.
pub fn measure(
    suite: &Suite,
    results: &Path,
    plan: &Plan,
    progress: &mut dyn FnMut(&str),
) -> Result<Measurement, Error> {
    measure_named(suite, plan, &|file| scenario_name(results, file), &[], progress)
}

/// The same, where `name_of` gives each file its name in the results, and each `run` also gets `options`.
pub(super) fn measure_named(
    suite: &Suite,
    plan: &Plan,
    name_of: &dyn Fn(&Path) -> String,
    options: &[&str],
    progress: &mut dyn FnMut(&str),
) -> Result<Measurement, Error> {
    let (files, cells) = plan.files(&suite.info.vocabulary)?;
    // Each run builds too, but a first build may take longer than a run is given.
    for command in BuildCommand::all(&cells) {
        progress(&format!("building: {command}"));
        suite.program.build(command)?;
    }

    let monitor = HealthMonitor::start();
    let mut random = Random::apart(plan.seed, "bench");
    let filter = plan.filter.iter().flat_map(|text| ["--filter", text]);
    let options: Vec<&str> =
        plan.long.then_some("--long").into_iter().chain(filter).chain(options.iter().copied()).collect();
    let (mut runs, mut failures) = (Vec::new(), Vec::new());
    for round in 1..=plan.rounds {
        let mut order: Vec<usize> = (0..files.len()).collect();
        random.shuffle(&mut order);
        for index in order {
            let (file, timeout) = &files[index];
            let name = name_of(file);
            progress(&format!("round {round} of {}: {name}", plan.rounds));
            let arm =
                Arm { program: suite.placed(&suite.program), scenario: file.clone(), world: plan.world };
            match arm.run(plan.seed.wrapping_add(round), &options, *timeout) {
                Ok(all) => {
                    for run in all {
                        let run = ScenarioResult { name: name.clone(), ..run };
                        match figures_of(&run) {
                            Ok(_) => runs.push((index, round, run)),
                            Err(error @ TrialError::Interrupted) => return Err(error.into()),
                            Err(error) => {
                                failures.push(format!("{}{} in round {round}: {error}", run.name, run.cell));
                            }
                        }
                    }
                }
                Err(
                    error @ (TrialError::Start { .. } | TrialError::Document(_) | TrialError::Interrupted),
                ) => return Err(error.into()),
                Err(error) => failures.push(format!("{name} in round {round}: {error}")),
            }
        }
    }
    runs.sort_by_key(|(index, round, _)| (*index, *round));
    let runs: Vec<_> = runs.into_iter().map(|(_, round, run)| (round, run)).collect();
    let benchmark = Benchmark {
        schema: Benchmark::SCHEMA.to_owned(),
        name: String::new(),
        origin: Origin::of(suite),
        health: monitor.health(),
        rounds: plan.rounds,
        seed: plan.seed,
        loads: merge(runs.iter().map(|(_, run)| run)),
        failures,
        comparison: None,
    };
    let files = files.into_iter().map(|(file, _)| (name_of(&file), file)).collect();
    Ok(Measurement { benchmark, runs, files })
}

/// A scenario file with its timeout.
type TimedFile = (PathBuf, Duration);

impl Plan {
    /// The files to run, each with a timeout for all its cells together; and those cells.
    fn files(&self, vocabulary: &Vocabulary) -> Result<(Vec<TimedFile>, Vec<Scenario>), Error> {
        let mut files = Vec::new();
        let mut selected = Vec::new();
        let mut has_skipped_url = false;
        for file in scenario::discover(&self.paths)? {
            let mut cells = scenario::load(&file, vocabulary).map_err(Error::Scenario)?;
            cells.retain(|cell| self.selects(cell));
            if cells.iter().any(Scenario::has_url) && !self.paths.contains(&file) {
                has_skipped_url = true;
                continue;
            }
            for cell in &cells {
                check_not_simulated(cell, self.world.unwrap_or(cell.worlds[0]))?;
            }
            let time: Duration = cells.iter().map(|cell| cell.timeout).sum();
            selected.extend(cells);
            if !time.is_zero() {
                files.push((std::path::absolute(file)?, time + STARTUP_TIME));
            }
        }

        if files.is_empty() {
            let filter = self.filter.as_ref().map(|text| format!(" matches --filter {text:?}"));
            let help = if has_skipped_url {
                "; one with a `url` runs only if you name its file"
            } else if self.long {
                ""
            } else {
                "; one that is tagged `long` needs --long"
            };
            return Err(format!("no scenario with a load to run{}{help}", filter.unwrap_or_default()).into());
        }
        Ok((files, selected))
    }

    fn selects(&self, cell: &Scenario) -> bool {
        let world = self.world.unwrap_or(cell.worlds[0]);
        let is_wanted = self.filter.as_ref().is_none_or(|text| cell.matches(text));
        // Results name the hosts only if containers were asked for.
        let is_asked_for = world != World::Docker || self.world.is_some();
        let can_run = is_asked_for && cell.runs_in(world) && (self.long || !cell.is_long(world));
        !cell.loads.is_empty() && is_wanted && can_run
    }
}
