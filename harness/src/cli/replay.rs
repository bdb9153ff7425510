//! `regatta replay`: runs again what did not pass, with the same choices.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use regatta_node::image::NodeImages;
use regatta_scenario::World;
use regatta_scenario::document::revision;
use regatta_text::name_text;

use super::previous::PreviousArgs;
use super::terminal::{Failure, Terminal};
use crate::report::folder;
use crate::report::kept::{self, Kept};
use crate::report::terminal::Reporter;
use crate::run::{Job, RunOptions, break_at, programs};

/// Why two digests differ.
const OTHER_BUILD: &str = "another build stored the run, and digests repeat only within one build; \
    to look for the failure in this one, run the scenario with `--seeds`";
const NOT_DETERMINISTIC: &str = "this build stored the run, so it should repeat";
const AT_PROMPT: &str = "a command at the prompt can change the rest of the run";
/// An update of one package can change hundreds of files.
const NAMED_MAX: usize = 5;

/// Repeat a run that did not pass.
#[derive(Debug, Args)]
#[command(after_help = "\
Scenario, cell, world, seed, profile and previous build come from the folder of the run, even if the scenario file has changed since. In `sim`, \
equal digests prove that every datagram was the same. The exit code is that of the run.")]
pub struct Replay {
    /// The folder of the run, its name in results/runs or target/regatta, its scenario file, or `last`.
    #[arg(value_name = "RUN", default_value = kept::LAST)]
    run: PathBuf,
    /// Write a folder that explains the run into FOLDER, even if it passes.
    #[arg(long, value_name = "FOLDER")]
    report: Option<PathBuf>,
    /// Stop and open a prompt: before a step (its id, its number from 1, or `end`), at a time (`1.5s`), before a strike
    /// (`strike:2`), or when a condition holds.
    #[arg(long, value_name = "MOMENT")]
    break_at: Option<String>,
    #[command(flatten)]
    previous: PreviousArgs,
}

impl Replay {
    pub(super) fn revision_to_build(&self) -> Option<String> {
        self.previous.revision_to_build(kept::manifest(&self.run)?.previous.as_ref())
    }

    pub(super) fn profile_to_build(&self) -> Option<String> {
        kept::manifest(&self.run)?.profile
    }

    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        if let Some(root) = &self.report {
            Failure::unless_writable(&root.join(folder::MANIFEST))?;
        }
        let kept = kept::read(&self.run, &terminal.behaviours.vocabulary())?;
        let Kept { folder, manifest, scenario, warnings, changed } = kept;
        let then = &manifest.run;
        let Ok(world) = then.world.parse::<World>() else {
            let message = format!("it ran in a world `{}`, which there is not", then.world);
            return Err(Failure::usage(message));
        };
        // Only a run that is explained says what it depends on.
        let explain = self.report.is_some() || !manifest.dependencies.is_empty();
        let time_factor = manifest.time_factor;
        let mut options = RunOptions { explain, time_factor, ..terminal.options() };
        let mut with = String::new();
        if let Some(bug) = &manifest.planted {
            options.plant(bug).map_err(Failure::usage)?;
            with = format!(", with the planted bug `{bug}`");
        }
        options.previous = self.previous.open(manifest.previous.as_ref())?;
        if let Some(place) = &self.break_at {
            break_at(&mut options, &scenario, place, false).map_err(Failure::usage)?;
            // The prompt must not be overwritten.
            terminal.out.live = false;
        }
        terminal.build_programs([&scenario])?;
        let (file, seed) = (&then.file, then.seed);
        let finding = then.findings.first().map_or("nothing", |finding| &finding.what);
        writeln!(
            terminal.out,
            "{file}{}, world {world}, seed {seed}{with}: {} then, by {finding}",
            then.cell, then.outcome
        );
        if let Some(changed) = changed {
            let copy = folder.join(folder::SCENARIO);
            writeln!(terminal.err, "note: {file} {changed}; what is run is {}", name_text(&copy));
        }
        for warning in warnings {
            let text = warning.render_warning(terminal.err.colour);
            terminal.err.write_raw(&format!("{text}\n\n"));
        }
        let (revision, before) = (revision(), &manifest.revision);
        if revision != *before {
            writeln!(terminal.err, "note: it ran at revision {before}, and this is {revision}");
        }

        let twice = self.break_at.is_none() && manifest.twice;
        let job = Job { scenario: Arc::new(scenario), world, seed, twice };
        let width = job.scenario.full_title().chars().count();
        let mut reporter = Reporter::new(&mut terminal.out, width, 1, false);
        reporter.begin(&job);
        let mut report = job.run(&options);
        let now = report.digest.map(|digest| format!("{digest:016x}"));
        let differs = then.digest.is_some() && now.is_some() && then.digest != now;
        let changed = programs::changed(&manifest.dependencies, &report);
        // A stored checksum of a value would confirm a guess, so nobody knows whether one has changed.
        let variables = Vec::from_iter(job.scenario.variables().into_iter().map(|name| format!("`{name}`")));
        let must_repeat = changed.is_empty()
            && variables.is_empty()
            && self.break_at.is_none()
            && manifest.is_of_this_build();
        let diverges = differs && must_repeat && job.scenario.has_only_commands();
        if diverges && !twice {
            programs::overrule_as_divergent(&mut report, programs::WHY_IT_DIVERGES);
        }
        reporter.end(&report, true);
        if let Some(root) = &self.report
            && let Some(folder) = folder::write(root, &report).map_err(|error| Failure::write(root, error))?
        {
            writeln!(terminal.out, "explained in  {}/", name_text(&folder));
        }
        let digest = match (&then.digest, &now) {
            (Some(then), Some(now)) if then == now => format!("digest {now}, as recorded: the same run"),
            (Some(then), Some(now)) => format!("digest {now}, recorded was {then}: not the same run"),
            _ if world == World::Sim => "no digest: one of the two runs did not complete".to_owned(),
            _ => format!("no digest: in `{world}` no two runs are the same"),
        };
        writeln!(terminal.out, "{digest}");
        let digests = report.artifacts.as_ref().map(|artifacts| &artifacts.dependencies);
        for name in
            BTreeSet::from_iter(job.scenario.images().map(|(.., it)| NodeImages::in_message(&it.name)))
        {
            let is_other = |then: &&String| digests.and_then(|all| all.get(&name)) != Some(then);
            if let Some(then) = manifest.dependencies.get(&name).filter(is_other) {
                writeln!(terminal.err, "note: in the stored run, {name} was {}", name_text(then));
            }
        }
        if !changed.is_empty() {
            let (named, rest) = changed.split_at(changed.len().min(NAMED_MAX));
            let more = if rest.is_empty() { String::new() } else { format!(", and {} more", rest.len()) };
            writeln!(terminal.err, "note: not the same as in the stored run: {}{more}", named.join(", "));
        } else if differs && !diverges {
            let why = if !manifest.is_of_this_build() {
                OTHER_BUILD.to_owned()
            } else if self.break_at.is_some() {
                AT_PROMPT.to_owned()
            } else if !variables.is_empty() {
                format!(
                    "the file reads {}, and no value is stored; set each as it was in that run",
                    variables.join(", ")
                )
            } else {
                format!("{NOT_DETERMINISTIC}; {}", report.why_it_differs())
            };
            writeln!(terminal.err, "note: {why}");
        }
        let now = report.outcome.name();
        if now != then.outcome {
            writeln!(terminal.out, "the outcome was `{}` then, and is `{now}` now", then.outcome);
        }
        Ok(report.outcome.code())
    }
}
