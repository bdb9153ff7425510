//! `regatta bench`: latency, throughput and costs of load scenarios.

use clap::Args;
use regatta_harness::internal::{DockerOptions, Terminal};
use regatta_perf::Error;
use regatta_perf::bench::{Benchmark, Plan, ScenarioFiles, UrlLoad, measure, store};
use regatta_perf::results::{self, RunFolder};
use regatta_scenario::World;
use regatta_scenario::document::{Machine, revision};
use regatta_suite::{Choice, Scratch, Stop, Suite};
use regatta_text::exit;

use super::output::{Outputs, Progress, Shown, keep};

/// Measure latency, throughput and costs of load scenarios, or of the server at a URL.
#[derive(Debug, Args)]
#[command(after_help = "\
Each scenario runs several times, in fresh processes and random order. The result is stored in results/runs with a \
report, and can be the baseline of a later run.")]
pub(super) struct BenchArgs {
    #[command(flatten)]
    plan: Plan,
    /// Store the run under this name, replacing an earlier one.
    #[arg(long, value_name = "NAME")]
    save: Option<String>,
    /// Compare with the stored run NAME.
    #[arg(long, value_name = "NAME")]
    baseline: Option<String>,
    /// Report the stored run NAME instead of measuring.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["paths", "rounds", "save", "world", "filter", "long", "seed", "hosts", "image"])]
    stored: Option<String>,
    #[command(flatten)]
    outputs: Outputs,
    #[command(flatten)]
    docker: DockerOptions,
    #[command(flatten)]
    url_load: UrlLoad,
    /// What `cargo bench` passes to every benchmark.
    #[arg(long = "bench", hide = true)]
    cargo: bool,
}

impl BenchArgs {
    pub(super) fn run(&self, choice: &Choice, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        self.outputs.check()?;
        let results = results::folder();
        let read = |name: &Option<String>| name.as_ref().map(|name| store::read(&results, name)).transpose();
        let (baseline, stored) = (read(&self.baseline)?, read(&self.stored)?);
        let plan = self.plan()?;
        let url = self.url_load.url(&plan)?;
        let in_containers = plan.world == Some(World::Docker);
        if let Some(baseline) = &baseline {
            let machine = match &stored {
                Some(run) => run.origin.machine.clone(),
                None if in_containers => self.docker.machine(&Machine::this())?,
                None => Machine::this(),
            };
            check_machine(baseline, &machine)?;
        }
        let compare = |benchmark: &mut Benchmark, files: &ScenarioFiles| {
            if let Some((baseline, name)) = baseline.as_ref().zip(self.baseline.as_ref()) {
                benchmark.compare(baseline);
                benchmark.compare_files(&store::files(&results, name), files);
            }
        };
        if let Some((mut benchmark, name)) = stored.zip(self.stored.as_ref()) {
            compare(&mut benchmark, &store::files(&results, name));
            self.outputs.write(&benchmark, &Shown::new(benchmark.report(), &benchmark), None, terminal)?;
            return Ok(if baseline.is_some() { benchmark.exit_code() } else { exit::PASS });
        }
        self.save.as_deref().map_or(Ok(()), |name| store::check_place(&results, name))?;
        let stop = Stop::new(terminal.interruption());
        // A running server needs no code of the project, so nothing is built for it.
        let mut suite = if url.is_some() { Suite::of_this_program(stop) } else { Suite::open(choice, stop) }?;
        if in_containers {
            let machine = self.docker.machine(&suite.info.machine)?;
            suite = suite.in_containers(self.docker.arguments(), machine);
        }
        // The scenarios for a URL may hold credentials.
        let scratch = Scratch::new()?;
        let mut measurement = {
            let mut progress = Progress::new(terminal);
            let progress = &mut |text: &str| progress.show(text);
            match url {
                Some(url) => self.url_load.measure(url, scratch.path(), &suite, &plan, progress)?,
                None => measure(&suite, &results, &plan, progress)?,
            }
        };
        compare(&mut measurement.benchmark, &ScenarioFiles::read(measurement.files.clone()));
        let folder = keep(terminal, || {
            let run = match &self.save {
                Some(name) => {
                    // Something else may have taken the name during the measurement.
                    store::check_place(&results, name)?;
                    RunFolder::named(&results, name)?
                }
                None => RunFolder::unique(&results, &revision())?,
            };
            store::write(&run, &mut measurement)?;
            Ok(run.finish()?)
        });
        let benchmark = &measurement.benchmark;
        self.outputs.write(
            benchmark,
            &Shown::new(measurement.report(), benchmark),
            folder.as_deref(),
            terminal,
        )?;
        if self.save.is_some() && folder.is_none() {
            return Ok(exit::INTERNAL);
        }
        Ok(benchmark.exit_code())
    }

    /// The plan, in the world that the other options imply.
    fn plan(&self) -> Result<Plan, Error> {
        match self.plan.world {
            _ if !self.docker.is_given() => Ok(self.plan.clone()),
            None | Some(World::Docker) => Ok(Plan { world: Some(World::Docker), ..self.plan.clone() }),
            Some(world) => {
                Err(format!("--hosts and --image are for the world `docker`, not `{world}`").into())
            }
        }
    }
}

/// Checks that figures from `machine` can be compared with a stored run.
fn check_machine(baseline: &Benchmark, machine: &Machine) -> Result<(), Error> {
    let other = &baseline.origin.machine;
    if other.id == machine.id {
        return Ok(());
    }
    Err(format!("`{}` is from another kind of machine ({other}, not {machine})", baseline.name).into())
}
