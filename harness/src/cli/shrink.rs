//! `regatta shrink`: reduces a failing run, and writes the result as a scenario file.

use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use regatta_scenario::{Scenario, Vocabulary, World};
use regatta_text::{exit, files, name_text, plural};

use super::explore::searched_world;
use super::terminal::{Failure, Terminal};
use crate::report::commands::argument;
use crate::report::kept::{self, KeptError};
use crate::report::manifest::MANIFEST;
use crate::report::output::Output;
use crate::run::RunOptions;
use crate::shrink::{self, Ended, Progress, ShrinkError, Shrunk, Size};

/// Where the results are written by default.
const REPORTED: &str = "scenarios/reported";

/// Reduce a run that fails in `sim` or `namespace` to a minimal scenario.
#[derive(Debug, Args)]
#[command(after_help = "\
Random faults are written out with their times and nodes. Then faults, steps, processes and nodes are removed, and \
values simplified, as long as the run fails with the same finding and no other. Ctrl-C keeps the smallest scenario so \
far.")]
pub struct Shrink {
    /// A scenario file, the folder or name of a run, or `last`.
    #[arg(value_name = "FILE|RUN", default_value = kept::LAST)]
    what: PathBuf,
    /// The seed that fails [default: that of the run or file, or 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=i64::MAX as u64))]
    seed: Option<u64>,
    /// Run in `sim` or `namespace` [default: `sim` for a run in `sim`, or else as `explore` does].
    #[arg(long, value_name = "WORLD", value_parser = searched_world)]
    world: Option<World>,
    /// Choose the matrix cell whose name contains TEXT.
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Stop after N runs [default: 1000, or 12 in real time].
    #[arg(long, value_name = "N")]
    runs: Option<usize>,
    /// The file to write [default: scenarios/reported/AREA-NAME-SEED.toml].
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Activate a bug that the runtime has for this purpose.
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
}

impl Shrink {
    pub(super) fn profile_to_build(&self) -> Option<String> {
        kept::manifest(&self.what)?.profile
    }

    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        let (mut scenario, seed, planted) = self.case(&terminal.behaviours.vocabulary())?;
        scenario.worlds = self.world.map_or(scenario.worlds, |world| vec![world]);
        let out = self.out.clone().unwrap_or_else(|| {
            let name = scenario.area_and_name().replace('/', "-");
            // The name of a finding's file has the seed already.
            let name = name.strip_suffix(&format!("-{seed}")).unwrap_or(&name);
            files::project().join(REPORTED).join(format!("{name}-{seed}.toml"))
        });
        if out.exists() {
            let message =
                format!("`{}` is there already; delete it, or name another file with --out", name_text(&out));
            return Err(Failure::usage(message));
        }
        Failure::unless_writable(&out)?;
        let mut options = RunOptions { seed, ..terminal.options() };
        let mut again =
            format!("{} run {} --world {}", terminal.command, argument(&out), scenario.searched_in());
        if let Some(bug) = &planted {
            options.plant(bug).map_err(Failure::usage)?;
            again.push_str(&format!(" --plant {bug}"));
        }
        terminal.build_programs([&scenario])?;
        let runs_max = self.runs.unwrap_or_else(|| shrink::runs_default(&scenario)).max(2);
        let scenario = Arc::new(scenario);
        let (err, mut best) = (&mut terminal.err, None);
        let shrunk = shrink::shrink(&scenario, &options, runs_max, &mut |progress| {
            show(progress, &mut best, err);
        });
        if terminal.err.live {
            terminal.err.overwrite("");
        }
        let shrunk = shrunk.map_err(|error| match error {
            ShrinkError::Interrupted => Failure::new(exit::INTERRUPTED, error),
            _ => Failure::new(exit::INVALID, error),
        })?;
        let text = shrunk.text(&about(&shrunk, &scenario, seed, &again));
        files::write(&out, text).map_err(|error| Failure::write(&out, error))?;
        report(&shrunk, &again, terminal);
        Ok(if shrunk.ended == Ended::Interrupted { exit::INTERRUPTED } else { exit::PASS })
    }

    /// The run to reduce: a scenario, its seed, and the planted bug.
    fn case(&self, vocabulary: &Vocabulary) -> Result<(Scenario, u64, Option<String>), Failure> {
        #[cfg(feature = "planted")]
        let planted = self.plant.clone();
        #[cfg(not(feature = "planted"))]
        let planted = None;
        if !self.what.is_file() || self.what.ends_with(MANIFEST) {
            let mut kept = kept::read(&self.what, vocabulary)?;
            // The result is a new scenario file, which has to pass today's checks.
            let Scenario { file, source, .. } = &kept.scenario;
            regatta_scenario::load_str(file, source, vocabulary).map_err(|mistakes| {
                let seed = kept.manifest.run.seed;
                let advice =
                    format!("correct `{}`, and shrink that file with `--seed {seed}`", name_text(file));
                Failure::new(exit::BAD_FILE, format!("{}\n\n{advice}", KeptError::Scenario(mistakes)))
            })?;

            if kept.manifest.run.world == World::Sim.name() {
                kept.scenario.worlds = vec![World::Sim];
            }
            let seed = self.seed.unwrap_or(kept.manifest.run.seed);
            return Ok((kept.scenario, seed, planted.or(kept.manifest.planted)));
        }
        let cells = regatta_scenario::load(&self.what, vocabulary)
            .map_err(|wrong| Failure { code: exit::BAD_FILE, message: wrong.render(false) })?;
        let all: Vec<String> = cells.iter().map(Scenario::full_title).collect();
        let filter = self.filter.as_deref().unwrap_or_default();
        let mut chosen = cells.into_iter().filter(|cell| cell.full_title().contains(filter));
        let (Some(scenario), None) = (chosen.next(), chosen.next()) else {
            let all = all.join(", ");
            let message = format!("one cell can be made small at a time; choose with --filter one of {all}");
            return Err(Failure::usage(message));
        };
        let seed = self.seed.or(scenario.seed).unwrap_or(1);
        Ok((scenario, seed, planted))
    }
}

/// Why the file exists, with the line that runs it.
fn about(shrunk: &Shrunk, scenario: &Scenario, seed: u64, again: &str) -> String {
    let message = shrunk.finding.message.lines().next().unwrap_or_default();
    let what = match shrunk.ended {
        Ended::Minimal => "This is what is needed for it".to_owned(),
        Ended::Runs | Ended::Stalled | Ended::Interrupted => {
            format!("This is as small as it got in {} runs", shrunk.runs)
        }
    };
    let mut about = format!(
        "{} with seed {seed} failed by {}: {message}. {what}. Again with:\n{again}",
        scenario.full_title(),
        shrunk.finding.what,
    );
    if shrunk.passes_without_faults == Some(true) {
        about.push_str("\nWithout its faults it passes.");
    }
    about
}

/// Shows how large the scenario is now, and why it is not smaller.
fn report(shrunk: &Shrunk, again: &str, terminal: &mut Terminal<'_>) {
    let Terminal { out, err, .. } = terminal;
    writeln!(out, "fails by {}: {}", shrunk.finding.what, shrunk.finding.message);
    writeln!(out, "from  {}", sizes(&shrunk.before));
    writeln!(out, "to    {}", sizes(&shrunk.after));
    let why = match shrunk.ended {
        Ended::Minimal | Ended::Stalled => "nothing that was tried makes it smaller",
        Ended::Runs => "no more runs were allowed; --runs N allows more",
        Ended::Interrupted => "interrupted",
    };
    writeln!(out, "in    {} runs: {why}", shrunk.runs);
    if !shrunk.explicit {
        writeln!(err, "note: with its random faults written out it does not fail, so they stay random");
    }
    if shrunk.passes_without_faults == Some(false) {
        let message = "it fails without its faults too, and its finding could come from a part that is missing: \
                       steps, processes and nodes were left as they are";
        writeln!(err, "note: {message}");
    }
    writeln!(out, "again {again}");
}

fn sizes(size: &Size) -> String {
    let Size { strikes, steps, processes, nodes, expectations } = *size;
    let counts = [
        (strikes, "strike"),
        (steps, "step"),
        (processes, "process"),
        (nodes as usize, "node"),
        (expectations, "expectation"),
    ];
    counts.map(|(count, noun)| plural(count, noun)).join(", ")
}

/// Shows the progress: one line that is overwritten, or a line whenever the scenario has become smaller.
fn show(progress: &Progress, best: &mut Option<Size>, err: &mut Output<'_>) {
    let line = format!("{} of {} runs: {}", progress.runs, progress.runs_max, sizes(&progress.best));
    if err.live {
        err.overwrite(&line);
    } else if *best != Some(progress.best) {
        writeln!(err, "{line}");
    }
    *best = Some(progress.best);
}
