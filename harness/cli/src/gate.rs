//! `regatta gate`: whether this build may replace another one.

use clap::Args;
use regatta_harness::internal::{DockerOptions, Terminal};
use regatta_perf::gate::{self, GateResult, Tier};
use regatta_perf::profile::Profile;
use regatta_perf::report::bencher::Measures;
use regatta_perf::results::{self, RunFolder};
use regatta_perf::self_test::SelfTest;
use regatta_perf::tiers::method::TimeLimit;
use regatta_perf::{Error, self_test};
use regatta_suite::{Choice, Stop, Suite};

use super::output::{Outputs, Progress, Shown, keep};

/// Compare this build with another one, and fail if it is worse.
#[derive(Debug, Args)]
#[command(after_help = "\
Tiers:
  exact   values that repeat to the last digit in `sim`, compared with the accepted ones in results/exact
  counts  instructions and system calls per message, compared with the base
  paired  latency, throughput, processor time and memory, while both builds take turns")]
pub(super) struct GateArgs {
    #[command(flatten)]
    plan: gate::Plan,
    #[command(flatten)]
    time_limit: TimeLimit,
    /// Accept the exact values of this build.
    #[arg(long, conflicts_with_all = ["base", "tiers", "self_test"])]
    accept: bool,
    /// Measure the gate itself: how often it fails equal builds, and how often it passes slower ones.
    #[arg(long, conflicts_with_all = ["base", "tiers", "bencher"])]
    self_test: bool,
    #[command(flatten)]
    self_test_plan: self_test::Plan,
    #[command(flatten)]
    outputs: Outputs,
    #[command(flatten)]
    docker: DockerOptions,
}

impl GateArgs {
    pub(super) fn run(&self, choice: &Choice, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        self.outputs.check()?;
        let compares_builds = self.plan.runs(Tier::Counts) || self.plan.runs(Tier::Paired);
        let open =
            if compares_builds && self.plan.base.is_some() { Suite::open_for_base } else { Suite::open };
        if self.docker.is_given() && !self.plan.runs(Tier::Paired) {
            return Err("--hosts and --image are for the tier `paired`, which needs --base REV"
                .to_owned()
                .into());
        }
        let mut suite = open(choice, Stop::new(terminal.interruption()))?;
        if self.docker.is_given() {
            let machine = self.docker.machine(&suite.info.machine)?;
            suite = suite.in_containers(self.docker.arguments(), machine);
        }
        if (self.self_test || compares_builds) && !suite.info.machine.optimised {
            // The programs are then optimised as their project says, and only the load generator is not.
            let is_only_generator = !self.self_test
                && !suite.is_of_project()
                && self.plan.compares_only_programs(&suite.info.vocabulary);
            let why = "the figures of a build without optimisation mean nothing; measure a program that was built \
                       with `cargo build --release`, or pass `--tiers exact`";
            if !is_only_generator {
                return Err(why.to_owned().into());
            }
            writeln!(
                terminal.err,
                "warning: this `regatta` is not optimised, and its own time can hide a slowdown"
            );
        }
        if self.self_test {
            return self.test_itself(&suite, terminal);
        }

        let (mut gate, profile) = measure(&suite, &self.plan, self.time_limit, terminal)?;
        if self.accept {
            gate.accept(&results::folder())?;
        }
        report(&gate, profile.as_ref(), &self.outputs, terminal)
    }

    fn test_itself(&self, suite: &Suite, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        let results = results::folder();
        // The result is added to the stored one, and takes a quarter of an hour.
        SelfTest::read(&results, &suite.info.machine)?;

        let (test, log) = {
            let mut progress = Progress::new(terminal);
            let mut show = |text: &str| progress.show(text);
            self_test::run_logged(suite, &self.plan.method, self.time_limit, &self.self_test_plan, &mut show)?
        };
        let report = test.report();
        let store_run = || {
            let run = RunFolder::unique(&results, &format!("self-test-{}", test.origin.revision))?;
            log.store(run.path())?;
            report.store(run.path())?;
            Ok(run.finish()?)
        };
        let mut folder = None;
        if results.is_dir() {
            keep(terminal, || Ok(test.store(&results)?));
            folder = keep(terminal, store_run);
        }

        self.outputs.write(&test, &Shown::new(report, Measures::default()), folder.as_deref(), terminal)?;
        Ok(test.exit_code())
    }
}

/// Runs the tiers of a gate, and shows their progress.
fn measure(
    suite: &Suite,
    plan: &gate::Plan,
    time_limit: TimeLimit,
    terminal: &mut Terminal<'_>,
) -> Result<(GateResult, Option<Profile>), Error> {
    let results = results::folder();
    if let Err(error) = SelfTest::read(&results, &suite.info.machine) {
        writeln!(terminal.err, "warning: the report leaves out the self-test: {error}");
    }
    for note in plan.dropped_gates(&suite.info.vocabulary) {
        writeln!(terminal.err, "note: {note}");
    }

    let mut progress = Progress::new(terminal);
    gate::run_within(suite, &results, plan, time_limit, &mut |text| progress.show(text))
}

/// Stores and shows the result of a gate, and returns its exit code.
fn report(
    gate: &GateResult,
    profile: Option<&Profile>,
    outputs: &Outputs,
    terminal: &mut Terminal<'_>,
) -> Result<u8, Error> {
    let results = results::folder();
    let shown = Shown { profile, ..Shown::new(gate.report(), gate) };
    let store = || {
        let run = RunFolder::unique(&results, &format!("gate-{}", gate.origin.revision))?;
        gate.store(run.path())?;
        if let Some(profile) = profile {
            profile.store(&shown.report, run.path())?;
        }
        Ok(run.finish()?)
    };
    let folder = if results.is_dir() { keep(terminal, store) } else { None };

    outputs.write(gate, &shown, folder.as_deref(), terminal)?;
    Ok(gate.verdict.exit_code())
}
