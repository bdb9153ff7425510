//! `regatta gate`: whether this build may replace another one.

use std::path::PathBuf;

use clap::Args;
use regatta_harness::cli::Terminal;
use regatta_perf::gate::{self, Tier};
use regatta_perf::results::{self, RunFolder, write_text};
use regatta_perf::suite::{Choice, Stop, Suite};
use regatta_perf::{Error, self_test};

use super::output::{Outputs, Progress, keep};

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
    /// Accept the exact values of this build.
    #[arg(long, conflicts_with_all = ["base", "tiers", "self_test"])]
    accept: bool,
    /// Measure the gate itself: its false positives, and the slowdowns that it catches.
    #[arg(long, conflicts_with_all = ["base", "tiers"])]
    self_test: bool,
    #[command(flatten)]
    self_test_plan: self_test::Plan,
    #[command(flatten)]
    outputs: Outputs,
    /// Write the verdicts as JUnit tests.
    #[arg(long, value_name = "FILE", conflicts_with = "self_test", help_heading = "Reports")]
    junit: Option<PathBuf>,
}

impl GateArgs {
    pub(super) fn run(&self, choice: &Choice, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        self.outputs.check()?;
        self.junit.as_deref().map_or(Ok(()), results::check_writable)?;
        let suite = Suite::open(choice, Stop::new(terminal.interruption()))?;
        let needs_speed = self.self_test || self.plan.runs(Tier::Counts) || self.plan.runs(Tier::Paired);
        if needs_speed && !suite.info.machine.optimised {
            let why =
                "the figures of a build without optimisation mean nothing; use --release, or --tiers exact";
            return Err(why.to_owned().into());
        }
        if self.self_test { self.test_itself(&suite, terminal) } else { self.compare(&suite, terminal) }
    }

    fn compare(&self, suite: &Suite, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        let results = results::folder();
        let mut gate = {
            let mut progress = Progress::new(terminal);
            gate::run(suite, &results, &self.plan, &mut |text| progress.show(text))?
        };
        if self.accept {
            gate.accept(&results)?;
        }
        let report = gate.report();
        if let Some(path) = &self.junit {
            write_text(path, &report.junit())?;
        }
        let store = || {
            let run = RunFolder::unique(&results, &format!("gate-{}", gate.origin.revision))?;
            gate.store(run.path())?;
            Ok(run.finish()?)
        };
        let folder = if results.is_dir() { keep(terminal, store) } else { None };
        self.outputs.write(&gate, &report, folder.as_deref(), terminal)?;
        Ok(gate.verdict.exit_code())
    }

    fn test_itself(&self, suite: &Suite, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        let test = {
            let mut progress = Progress::new(terminal);
            let mut show = |text: &str| progress.show(text);
            self_test::run(suite, &self.plan.method, &self.self_test_plan, &mut show)?
        };
        self.outputs.write(&test, &test.report(), None, terminal)?;
        let results = results::folder();
        if results.is_dir() {
            keep(terminal, || Ok(test.store(&results)?));
        }
        Ok(test.exit_code())
    }
}
