//! `regatta run`: runs scenario files and reports.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::num::{NonZeroU32, NonZeroUsize};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use regatta_scenario::document::FORMAT;
use regatta_scenario::document::{Deselected, Outcome, RunDocument, WrongFile};
use regatta_scenario::{Scenario, World};
use regatta_text::seeds::{self, SEED_MAX};
use regatta_text::{exit, files, name_text, plural};

use super::previous::PreviousArgs;
use super::terminal::{Failure, Terminal};
use super::{orphans, stdout};
use crate::report::folder;
use crate::report::json::{document, ending};
use crate::report::junit;
use crate::report::terminal::Reporter;
use crate::run::{self, Job, Progress, RunOptions, RunReport, run_all};
use crate::world::{DockerOptions, URL_NOT_NAMED, runs_programs};

/// The most runs of one command: all reports are kept until the end.
const RUNS_MAX: usize = 1_000_000;
/// How many failures of a scenario that runs many times are explained.
const FAILURES_MAX: usize = 3;

/// Run scenarios and report what held.
#[derive(Debug, Args)]
#[command(after_help = "\
A run that does not pass leaves a folder that explains it. `replay` repeats the run, `shrink` reduces it. The project is the \
nearest folder, from the current one upwards, with a folder `results` or a Cargo.lock; without one, the current folder.")]
pub struct Run {
    /// Scenario files, and folders to search for *.toml.
    #[arg(value_name = "PATH", default_value = "scenarios")]
    paths: Vec<PathBuf>,
    /// Run in `inproc`, `process`, `namespace`, `docker` or `sim`, instead of the first world that each file names.
    #[arg(long, value_name = "WORLD")]
    world: Option<World>,
    #[command(flatten)]
    pub(super) previous: PreviousArgs,
    /// Run only scenarios whose name, cell or tags contain TEXT.
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Also run scenarios with the tag `long`; in `sim`, most of them run anyway.
    #[arg(long)]
    long: bool,
    /// Run up to N scenarios at the same time; a load always runs alone [default: one per core].
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Allow N times as long for everything that has a deadline in real time.
    #[arg(long, value_name = "N")]
    time_factor: Option<NonZeroU32>,
    /// Accept the current snapshots.
    #[arg(long)]
    accept: bool,
    /// The seed of random choices [default: that of the file, or 1].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(..=SEED_MAX), help_heading = "Repetition")]
    seed: Option<u64>,
    /// Run each scenario with every seed from A up to B, without B.
    #[arg(long, value_name = "A..B", value_parser = seeds::range, conflicts_with = "seed", help_heading = "Repetition")]
    seeds: Option<Range<u64>>,
    /// Run each scenario N times.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..), help_heading = "Repetition")]
    repeat: u32,
    /// In `sim`, run each passing seed again and check that both runs are the same.
    #[arg(long, help_heading = "Repetition")]
    twice: bool,
    /// Also show tables of loads and of failure detection, abnormal exits in runs that pass, and each scenario that is left out.
    #[arg(long, short, help_heading = "Reports")]
    verbose: bool,
    /// Write the results as JSON; `-` is the standard output.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    json: Option<PathBuf>,
    /// Write the results as JUnit tests.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    junit: Option<PathBuf>,
    /// Write the folders of runs that do not pass here [default: results/runs of the project, or its target/regatta].
    #[arg(long, value_name = "FOLDER", help_heading = "Reports")]
    report: Option<PathBuf>,
    /// Write the folders of runs that pass too.
    #[arg(long, conflicts_with_all = ["seeds", "repeat"], help_heading = "Reports")]
    explain: bool,
    /// Stop and open a prompt: before a step (its id, its number from 1, or `end`), at a time (`1.5s`), before a strike
    /// (`strike:2`), or when a condition holds.
    #[arg(long, value_name = "MOMENT", conflicts_with_all = ["seeds", "repeat", "twice"], help_heading = "Control")]
    break_at: Option<String>,
    /// Let `regatta attach` and `top` find the nodes, and print their addresses. Stops at `end` unless --break-at is given.
    #[arg(long, conflicts_with_all = ["seeds", "repeat", "twice", "in_turns"], help_heading = "Control")]
    attach: bool,
    /// Take turns with other programs: print `ready` before each slice of a load, and wait for `go`.
    #[arg(long, conflicts_with_all = ["seeds", "repeat", "twice", "break_at"], help_heading = "Control")]
    in_turns: bool,
    /// Write the progress as lines of JSON, for `regatta ui`.
    #[arg(long, hide = true, conflicts_with_all = ["json", "twice", "break_at", "attach", "in_turns"])]
    live: bool,
    /// In `sim`, activate a bug that the runtime has for this purpose.
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "BUG", help_heading = "Control")]
    plant: Option<String>,
    /// Leave the containers running after the run, and print how to attach to their nodes.
    #[arg(long, conflicts_with_all = ["seeds", "repeat", "twice", "in_turns"], help_heading = "Containers")]
    keep: bool,
    #[command(flatten)]
    docker: DockerOptions,
}

impl Run {
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        let files = regatta_scenario::discover(&self.paths).map_err(Failure::usage)?;
        if let Some(path) = self.json.as_deref().filter(|path| *path != Path::new("-")) {
            Failure::unless_writable(path)?;
            FORMAT.check_not_later(path).map_err(|error| Failure::new(exit::BAD_FILE, error))?;
        }
        Failure::unless_fit_for_junit(self.junit.as_deref(), self.json.as_deref())?;
        if let Some(root) = &self.report {
            Failure::unless_writable(&root.join(folder::MANIFEST))?;
        }
        let (accept, time_factor) = (self.accept, self.time_factor);
        let mut options = RunOptions { accept, time_factor, explain: self.explain, ..terminal.options() };
        options.docker.clone_from(&self.docker);
        // The web page names files too, but a click must not send a load to another machine.
        options.allow_urls = !self.live;
        options.docker.keep = self.keep;
        if let Some(world) = self.world.filter(|world| self.needs_docker() && *world != World::Docker) {
            return Err(Failure::usage(format!(
                "--hosts, --image and --keep are for the world `docker`, not `{world}`"
            )));
        }
        #[cfg(feature = "planted")]
        if let Some(bug) = &self.plant {
            options.plant(bug).map_err(Failure::usage)?;
        }
        let vocabulary = terminal.behaviours.vocabulary();
        let (mut selected, mut deselected, mut wrong) = (Vec::new(), Vec::new(), Vec::new());
        for file in &files {
            let scenarios = regatta_scenario::load(file, &vocabulary).unwrap_or_else(|diagnostics| {
                terminal.mistakes(&diagnostics);
                let (file, mistakes) = (name_text(file), diagnostics.render(false));
                wrong.push(WrongFile { file, mistakes });
                Vec::new()
            });
            let is_wanted =
                |scenario: &Scenario| self.filter.as_ref().is_none_or(|text| scenario.matches(text));
            for scenario in scenarios.into_iter().filter(is_wanted) {
                match self.world(&scenario) {
                    Ok(world) => selected.push((Arc::new(scenario), world)),
                    Err(reason) => deselected.push(Deselected { name: scenario.full_title(), reason }),
                }
            }
        }
        if selected.is_empty() && wrong.is_empty() {
            let none = Failure::usage(format!("no scenario is left to run{}", self.why_none(&deselected)));
            self.keep(&document(&[], deselected, Vec::new()), terminal)?;
            return Err(none);
        }
        if self.times().saturating_mul(selected.len()) > RUNS_MAX {
            let message = format!("at most {RUNS_MAX} runs at a time; choose fewer seeds or repeats");
            return Err(Failure::usage(message));
        }
        if self.keep && selected.len() > 1 {
            let count = selected.len();
            return Err(Failure::usage(format!(
                "--keep keeps one run, and these are {count}; choose one with --filter"
            )));
        }
        if self.in_turns {
            if let Some((scenario, _)) = selected.iter().find(|(_, world)| *world == World::Sim) {
                let title = scenario.full_title();
                let message = format!("--in-turns is for real time, and `{title}` would run in sim");
                return Err(Failure::usage(message));
            }
            let output = stdout::duplicate().map_err(|error| Failure::new(exit::INTERNAL, error))?;
            options.turns = Some(Arc::new(output));
        }
        options.previous = self.previous.open(None)?;
        let is_used = selected.iter().any(|(scenario, _)| scenario.uses_previous_build());
        if options.previous.is_some() && !is_used && wrong.is_empty() {
            return Err(Failure::usage(
                "--previous has no effect: no scenario has a node with `build = \"previous\"`",
            ));
        }
        self.set_breakpoint(&selected, &mut options).map_err(Failure::usage)?;
        // The tool that gives the turns has built the programs. A build now would disturb the runs that wait for theirs.
        if !self.in_turns {
            terminal.build_programs(selected.iter().map(|(scenario, _)| &**scenario))?;
        }
        let jobs = self.jobs(&selected);
        let live = self
            .live
            .then(stdout::duplicate)
            .transpose()
            .map_err(|error| Failure::new(exit::INTERNAL, error))?
            .map(Arc::new);
        // Several runs report only their ends.
        options.live = live.clone().filter(|_| jobs.len() == 1);
        let reports = self.play(&jobs, &mut deselected, &options, live.as_deref(), terminal);
        orphans::warn_of_snapshots(&self.paths, terminal);
        let mut codes: Vec<u8> = reports.iter().map(|report| report.outcome.code()).collect();
        if !wrong.is_empty() {
            let count = plural(wrong.len(), "scenario file");
            writeln!(terminal.err, "error: {count} with the mistakes above could not be run");
            codes.push(exit::BAD_FILE);
        }
        if reports.len() < jobs.len() {
            codes.push(exit::INTERRUPTED);
        }
        let as_tests = self.junit.iter().try_for_each(|path| {
            files::write(path, junit::of_runs(&reports, &deselected, &wrong))
                .map_err(|error| Failure::write(path, error))
        });
        let document = document(&reports, deselected, wrong);
        if let Err(Failure { code, message }) = self.keep(&document, terminal).and(as_tests) {
            writeln!(terminal.err, "{message}");
            codes.push(code);
        }
        Ok(exit::combine(codes))
    }

    /// Sets where to stop for commands, if anywhere.
    fn set_breakpoint(
        &self,
        selected: &[(Arc<Scenario>, World)],
        options: &mut RunOptions,
    ) -> Result<(), String> {
        let Some(place) = self.break_at.as_deref().or(self.attach.then_some(run::END)) else {
            return Ok(());
        };
        let [(scenario, world)] = selected else {
            let titles: Vec<_> = selected.iter().map(|(scenario, _)| scenario.full_title()).collect();
            return Err(format!(
                "{} holds one run, and these are {}; choose one with --filter: {}",
                if self.attach { "--attach" } else { "--break-at" },
                titles.len(),
                titles.join(", ")
            ));
        };
        if self.attach && *world == World::Sim {
            return Err("simulated nodes have no addresses; use --break-at for a prompt, or another --world"
                .to_owned());
        }
        if self.attach && *world == World::Namespace {
            return Err("no route leads to nodes in namespaces; use --break-at for a prompt".to_owned());
        }
        if self.attach && self.docker.hosts.len() > 1 {
            return Err(
                "only containers reach an overlay network; use --break-at for a prompt, or --keep".to_owned()
            );
        }
        run::break_at(options, scenario, place, self.attach)
    }

    fn why_none(&self, deselected: &[Deselected]) -> String {
        let reasons: BTreeSet<_> = deselected.iter().map(|left| left.reason.as_str()).collect();
        match &self.filter {
            Some(filter) if reasons.is_empty() => {
                format!("; no name, cell or tag holds `{}`", regatta_text::name_text(filter))
            }
            _ => format!(": {}", reasons.into_iter().collect::<Vec<_>>().join("; ")),
        }
    }

    /// The world to run a scenario in, or why it is not run.
    fn world(&self, scenario: &Scenario) -> Result<World, String> {
        let has_two_builds = self.previous.is_given() && scenario.uses_previous_build();
        let fitting = scenario.worlds.iter().find(|world| !has_two_builds || runs_programs(**world));
        let first = *fitting.unwrap_or(&scenario.worlds[0]);
        let world = self.world.unwrap_or(if self.needs_docker() { World::Docker } else { first });
        if scenario.is_long(world) && !self.long {
            Err(format!("tagged `{}`; run it with --long", scenario.long_tag()))
        } else if scenario.has_url() && !self.paths.contains(&scenario.file) {
            Err(URL_NOT_NAMED.to_owned())
        } else if world == World::Docker && self.world.is_none() && !self.needs_docker() {
            Err("it starts containers; run it with --world docker".to_owned())
        } else if !scenario.runs_in(world) {
            Err(format!("its file does not list the `{world}` world in `worlds`"))
        } else {
            Ok(world)
        }
    }

    /// Whether an option is given that only the world `docker` has.
    fn needs_docker(&self) -> bool {
        self.keep || self.docker.is_given()
    }

    /// Whether the document goes to the standard output, for another program.
    fn prints_json(&self) -> bool {
        self.json.as_deref() == Some(Path::new("-"))
    }

    /// How often each scenario runs.
    fn times(&self) -> usize {
        let seeds = self.seeds.as_ref().map_or(1, |seeds| seeds.end - seeds.start);
        usize::try_from(seeds.saturating_mul(u64::from(self.repeat))).unwrap_or(usize::MAX)
    }

    /// All runs, one scenario after another.
    fn jobs(&self, selected: &[(Arc<Scenario>, World)]) -> Vec<Job> {
        let mut jobs = Vec::new();
        for (scenario, world) in selected {
            let seed = self.seed.or(scenario.seed).unwrap_or(1);
            for seed in self.seeds.clone().unwrap_or(seed..seed.saturating_add(1)) {
                let job = Job { scenario: scenario.clone(), world: *world, seed, twice: self.twice };
                jobs.extend(std::iter::repeat_n(job, self.repeat as usize));
            }
        }
        jobs
    }

    /// Runs the jobs and reports them. Scenarios with runs that never started are added to `deselected`.
    fn play(
        &self,
        jobs: &[Job],
        deselected: &mut Vec<Deselected>,
        options: &RunOptions,
        live: Option<&File>,
        terminal: &mut Terminal<'_>,
    ) -> Vec<RunReport> {
        let names = jobs.iter().map(|job| job.scenario.full_title().chars().count());
        let width = names.max().unwrap_or(0);
        // A document on the standard output moves the report to the standard error.
        let to_err = self.prints_json() || self.live;
        let _reserved = to_err.then(stdout::Reserved::new);
        let out = if to_err { &mut terminal.err } else { &mut terminal.out };
        // The prompt must not be overwritten.
        out.live &= options.breakpoint.is_none();
        let repeats = self.times() > 1;
        let mut reporter = Reporter::new(out, width, jobs.len(), repeats);
        reporter.is_verbose = self.verbose;
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        let places = self.jobs.map_or(cores, NonZeroUsize::get);
        let mut reports: BTreeMap<usize, RunReport> = BTreeMap::new();
        let mut failures: BTreeMap<(PathBuf, usize), usize> = BTreeMap::new();
        run_all(jobs, places, options, |progress| {
            match progress {
                Progress::Started(index) => reporter.begin(&jobs[index]),
                Progress::Ended(index, mut report) => {
                    let count = failures
                        .entry((report.scenario.file.clone(), report.scenario.cell_index))
                        .or_default();
                    *count += usize::from(report.outcome != Outcome::Pass);
                    // Of many failures of a scenario, the first ones are enough. The others can be run again.
                    let is_shown = !repeats || (report.outcome != Outcome::Pass && *count <= FAILURES_MAX);
                    let root = self.report.clone().unwrap_or_else(folder::root);
                    let explained = if is_shown { folder::explain(&root, &mut report) } else { Ok(()) };
                    reporter.end(&report, is_shown);
                    if let Err(warning) = explained {
                        reporter.warn(&warning);
                    }
                    if let Some(out) = live {
                        run::live::write(out, &ending(&report));
                    }
                    report.artifacts = None;
                    reports.insert(index, *report);
                }
            }
            to_err || !reporter.out.is_closed()
        });
        let is_closed = !to_err && reporter.out.is_closed();
        let reason = if is_closed { "not run: the output was closed" } else { "not run: interrupted" };
        let left = jobs.iter().enumerate().filter(|(index, _)| !reports.contains_key(index));
        let mut left: Vec<String> = left.map(|(_, job)| job.scenario.full_title()).collect();
        left.dedup();
        deselected.extend(left.into_iter().map(|name| Deselected { name, reason: reason.to_owned() }));
        let reports: Vec<RunReport> = reports.into_values().collect();
        reporter.close(&reports, deselected);
        reports
    }

    /// Writes the document to the file of `--json`, and into `results/runs` if the project has a folder `results`.
    fn keep(&self, document: &RunDocument, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
        let json = serde_json::to_string_pretty(document)
            .map_err(|error| Failure::new(exit::INTERNAL, error))?
            + "\n";
        let results = files::project().join("results");
        if results.is_dir() && !self.prints_json() {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let copy = results.join(format!("runs/{}-{}.json", now.as_millis(), std::process::id()));
            if let Err(error) = files::write(&copy, &json) {
                let why = format!("`{}` cannot be written: {error}", name_text(&copy));
                writeln!(terminal.err, "warning: this run is not kept: {why}");
            }
        }
        match self.json.as_deref() {
            Some(_) if self.prints_json() => terminal.out.write_raw(&json),
            Some(path) => files::write(path, &json).map_err(|error| Failure::write(path, error))?,
            None => {}
        }
        Ok(())
    }
}
