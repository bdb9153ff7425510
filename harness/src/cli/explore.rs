//! `regatta explore`: runs seed after seed, and turns what fails into scenario files.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::Write as _;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use owo_colors::Style;
use regatta_scenario::document::explore::{Exploration, FORMAT};
use regatta_scenario::document::{Deselected, WrongFile};
use regatta_scenario::model::FaultFamily;
use regatta_scenario::{Scenario, Words, World};
use regatta_text::seeds::{self, SEED_MAX};
use regatta_text::{exit, files, name_text, plural, units};

use super::stdout;
use super::terminal::{Failure, Terminal};
use crate::explore::{self, Keeping, Plan, Source};
use crate::report::explored::{self, Progress};
use crate::report::{folder, junit, manifest};
use crate::run::RunOptions;

/// How long it explores without `--for` and `--seeds`.
const TIME_DEFAULT: Duration = Duration::from_secs(60);
/// How much longer it may then take to test each source under faults, so that a slow machine gets the same verdict.
const OVERTIME_DEFAULT: Duration = Duration::from_secs(9 * 60);
/// New seeds begin at one of this many multiples of this number, so two explorations hardly ever share one.
const SEED_BLOCK: u64 = 1_000_000;
/// The most runs at the same time.
const JOBS_MAX: usize = 1024;
/// How often `--live` writes the document.
const LIVE_EVERY: Duration = Duration::from_millis(500);

/// Look for failures with new seeds and added faults, and shrink each to a scenario file.
#[derive(Debug, Clone, Args)]
#[command(after_help = "\
Each seed adds a random subset of faults to each scenario, and ends with a calm phase. A step or an expectation that these \
faults may keep from being met is no finding. In `namespace`, the runs take real time. Ctrl-C ends with the report so far.")]
pub struct Explore {
    /// Scenario files, and folders to search for *.toml [default: the generators of the suite, or else `scenarios`].
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Explore for this long, such as `5m`; shrinking comes after it [default: 1m, or until --seeds are done].
    #[arg(long = "for", value_name = "TIME", value_parser = time)]
    time: Option<Duration>,
    /// Explore every seed from A up to B, without B [default: new seeds].
    #[arg(long, value_name = "A..B", value_parser = seeds::range)]
    seeds: Option<Range<u64>>,
    /// Explore only generators and scenarios whose name, cell or tags contain TEXT.
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Run in `sim` or `namespace` [default: `sim`, unless that is not among the worlds of a file and `namespace` is].
    #[arg(long, value_name = "WORLD", value_parser = searched_world)]
    world: Option<World>,
    /// Add only these faults to scenario files.
    #[arg(long, value_name = "FAULT,…", value_delimiter = ',', default_value = "all", value_parser = family())]
    faults: Vec<FaultFamily>,
    /// Make up to N runs at the same time [default: one per core].
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
    /// Stop at the first finding.
    #[arg(long)]
    fail_fast: bool,
    /// Write the files of findings as they were run.
    #[arg(long)]
    no_shrink: bool,
    /// Activate a bug that the runtime has for this purpose.
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "BUG")]
    plant: Option<String>,
    /// Also show the runs of each scenario, each situation, and each scenario that is left out.
    #[arg(long, short, help_heading = "Reports")]
    verbose: bool,
    /// Write the results as JSON; `-` is the standard output.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    json: Option<PathBuf>,
    /// Write the results as JUnit tests.
    #[arg(long, value_name = "FILE", help_heading = "Reports")]
    junit: Option<PathBuf>,
    /// Write the files and folders of findings here [default: results/runs of the project, or its target/regatta].
    #[arg(long, value_name = "FOLDER", help_heading = "Reports")]
    report: Option<PathBuf>,
    /// Write the results so far as lines of JSON, for `regatta ui`.
    #[arg(long, hide = true, conflicts_with = "json")]
    live: bool,
}

/// What the command line chooses.
#[derive(Default)]
struct Selection {
    sources: Vec<Source>,
    deselected: Vec<Deselected>,
    wrong: Vec<WrongFile>,
}

impl Explore {
    /// Carries out the verb, and returns the exit code.
    pub fn run(&self, terminal: &mut Terminal<'_>) -> u8 {
        self.explore(terminal).unwrap_or_else(|Failure { code, message }| {
            writeln!(terminal.err, "{message}");
            code
        })
    }

    /// Like [`run`](Self::run), in a project without a suite. If the files in its folder `scenarios` start programs, those
    /// files are the default, because the generators of the command test only Regatta itself.
    pub fn run_without_suite(&self, terminal: &mut Terminal<'_>) -> u8 {
        let vocabulary = terminal.behaviours.vocabulary();
        // A file with mistakes counts too, so that the search reports them.
        let may_have_programs = |file: PathBuf| {
            let cells = regatta_scenario::load(&file, &vocabulary).ok();
            cells.is_none_or(|cells| cells.iter().any(|cell| cell.programs().next().is_some()))
        };
        let paths = vec![PathBuf::from("scenarios")];
        if self.paths.is_empty()
            && regatta_scenario::discover(&paths).into_iter().flatten().any(may_have_programs)
        {
            return Self { paths, ..self.clone() }.run(terminal);
        }
        self.run(terminal)
    }

    fn explore(&self, terminal: &mut Terminal<'_>) -> Result<u8, Failure> {
        self.check_outputs()?;
        let options = self.options(terminal)?;
        let Selection { sources, deselected, wrong } = self.select(terminal)?;
        terminal.build_programs(sources.iter().filter_map(Source::written))?;
        let plan = self.plan();
        let root = self.report.clone().unwrap_or_else(folder::root);
        let keeping = Keeping { root, shrinks: !self.no_shrink, jobs: plan.jobs };

        let internal = |error| Failure::new(exit::INTERNAL, error);
        let mut live = self.live.then(stdout::duplicate).transpose().map_err(internal)?.map(Live::new);
        // A document on the standard output moves the report to the standard error.
        let to_err = self.prints_json() || self.live;
        let reserved = to_err.then(stdout::Reserved::new);
        self.announce(&sources, &plan, terminal);

        let count =
            self.seeds.as_ref().map(|seeds| (seeds.end - seeds.start).saturating_mul(sources.len() as u64));
        let mut progress = Progress::new(plan.time, count, keeping.shrinks);
        let options = RunOptions { slow_runs: Some(progress.slow_runs()), ..options };
        let mut show = |exploration: &Exploration| {
            progress.show(&mut terminal.err, exploration);
            live.iter_mut().for_each(|live| live.show(exploration));
        };
        regatta_node::instrument::quieten_panics();
        let tally = explore::search(sources, &plan, &options, &mut show).map_err(internal)?;
        let mut exploration = explore::keep(tally, &keeping, &options, &mut show);
        Progress::clear(&mut terminal.err);
        drop(reserved);

        for WrongFile { file, mistakes } in &exploration.wrong {
            writeln!(terminal.err, "error: {file} is no valid scenario");
            terminal.err.write_lines(mistakes);
        }
        exploration.deselected = deselected;
        exploration.wrong.extend(wrong);
        explored::report(
            if to_err { &mut terminal.err } else { &mut terminal.out },
            &exploration,
            self.verbose,
        );
        live.iter_mut().for_each(|live| live.write(&exploration));
        self.write(&exploration, terminal)?;
        Ok(exploration.exit_code())
    }

    /// Checks that the requested files can be written, before anything runs.
    fn check_outputs(&self) -> Result<(), Failure> {
        Failure::unless_fit_for_junit(self.junit.as_deref(), self.json.as_deref())?;
        if let Some(path) = self.json.as_deref().filter(|_| !self.prints_json()) {
            Failure::unless_writable(path)?;
            FORMAT.check_not_later(path).map_err(|error| Failure::new(exit::BAD_FILE, error))?;
        }
        self.report.iter().try_for_each(|root| Failure::unless_writable(&root.join(folder::MANIFEST)))
    }

    fn options(&self, terminal: &Terminal<'_>) -> Result<RunOptions, Failure> {
        #[cfg(feature = "planted")]
        let planted = self.plant.as_deref();
        #[cfg(not(feature = "planted"))]
        let planted = None;

        let mut options = terminal.options();
        planted.map(|bug| options.plant(bug)).transpose().map_err(Failure::usage)?;
        Ok(options)
    }

    /// The generators or scenarios to explore: at least one.
    fn select(&self, terminal: &mut Terminal<'_>) -> Result<Selection, Failure> {
        let generators = &terminal.behaviours.generators;
        let filter = self.filter.as_deref().unwrap_or_default();
        if self.paths.is_empty() && !generators.is_empty() {
            if self.faults != [FaultFamily::All] {
                return Err(Failure::usage(
                    "generators choose their own faults; --faults needs scenario files",
                ));
            }
            if self.world.is_some() {
                return Err(Failure::usage(
                    "generators choose their own world; --world needs scenario files",
                ));
            }
            let chosen = generators.iter().filter(|(name, _)| name.contains(filter));
            let sources: Vec<_> =
                chosen.map(|(name, write)| Source::generator(name.clone(), write.clone())).collect();
            if sources.is_empty() {
                let names = generators.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
                let message = format!(
                    "no generator has `{filter}` in its name: there are {names}; for scenario files, give their path"
                );
                return Err(Failure::usage(message));
            }
            return Ok(Selection { sources, ..Selection::default() });
        }

        let paths = if self.paths.is_empty() { &[PathBuf::from("scenarios")][..] } else { &self.paths };
        let vocabulary = terminal.behaviours.vocabulary();
        let mut selection = Selection::default();
        for file in regatta_scenario::discover(paths).map_err(Failure::usage)? {
            let scenarios = regatta_scenario::load(&file, &vocabulary).unwrap_or_else(|diagnostics| {
                terminal.mistakes(&diagnostics);
                selection
                    .wrong
                    .push(WrongFile { file: name_text(&file), mistakes: diagnostics.render(false) });
                Vec::new()
            });
            for mut scenario in scenarios.into_iter().filter(|scenario| scenario.matches(filter)) {
                let is_named = paths.contains(&file);
                let unlisted =
                    self.world.filter(|world| !is_named && !scenario.runs_in(*world)).map(not_listed);
                scenario.worlds = self.world.map_or(scenario.worlds, |world| vec![world]);
                match unlisted.or_else(|| why_not(&scenario, is_named)) {
                    None => selection.sources.push(Source::file(scenario, &self.faults)),
                    Some(reason) => {
                        selection.deselected.push(Deselected { name: scenario.full_title(), reason });
                    }
                }
            }
        }

        match (&selection.sources[..], &selection.deselected[..]) {
            ([_, ..], _) => Ok(selection),
            _ if !selection.wrong.is_empty() => {
                Err(Failure::new(exit::BAD_FILE, "no scenario without mistakes is left to explore"))
            }
            (_, [Deselected { name, reason }, ..]) => {
                Err(Failure::usage(format!("no scenario is left to explore; {name}: {reason}")))
            }
            (_, []) => Err(Failure::usage(format!(
                "no scenario is left to explore; no name, cell or tag holds `{}`",
                regatta_text::name_text(filter)
            ))),
        }
    }

    fn plan(&self) -> Plan {
        let new_seeds = || RandomState::new().hash_one(()) % SEED_BLOCK * SEED_BLOCK..SEED_MAX;
        let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
        Plan {
            seeds: self.seeds.clone().unwrap_or_else(new_seeds),
            time: self.time.or(self.seeds.is_none().then_some(TIME_DEFAULT)),
            overtime: if self.time.is_some() { Duration::ZERO } else { OVERTIME_DEFAULT },
            jobs: self.jobs.map_or(cores, NonZeroUsize::get).min(JOBS_MAX),
            ends_at_finding: self.fail_fast,
        }
    }

    /// Says what is explored, so that a log has the seeds even if the command is killed.
    fn announce(&self, sources: &[Source], plan: &Plan, terminal: &mut Terminal<'_>) {
        let what = match sources {
            [one] => one.name.clone(),
            _ if self.paths.is_empty() && !terminal.behaviours.generators.is_empty() => {
                plural(sources.len(), "generator")
            }
            _ => plural(sources.len(), "scenario"),
        };
        let seeds = match &self.seeds {
            Some(seeds) => format!("seeds {seeds:?}"),
            None => format!("new seeds from {}", plan.seeds.start),
        };
        let text = format!("{what} with {seeds}, {} at a time", plural(plan.jobs, "run"));
        explored::entry(&mut terminal.err, "exploring", Style::new().bold(), &text);
        if sources.iter().any(|source| source.is_never_as_written(&plan.seeds)) {
            let text = "each of these seeds adds faults; only a multiple of 8 judges the whole file, as it is written";
            explored::entry(&mut terminal.err, "note", Style::new().dimmed(), text);
        }
        if cfg!(debug_assertions) && manifest::profile().is_none() {
            let text =
                "this is a debug build; in a project, the command `regatta explore` builds a faster one";
            explored::entry(&mut terminal.err, "note", Style::new().dimmed(), text);
        }
    }

    /// Whether the document goes to the standard output, for another program.
    fn prints_json(&self) -> bool {
        self.json.as_deref() == Some(Path::new("-"))
    }

    /// Writes the files of `--json` and `--junit`.
    fn write(&self, exploration: &Exploration, terminal: &mut Terminal<'_>) -> Result<(), Failure> {
        let write =
            |path: &Path, text: String| files::write(path, text).map_err(|error| Failure::write(path, error));
        if let Some(path) = &self.json {
            let json = serde_json::to_string_pretty(exploration)
                .map_err(|error| Failure::new(exit::INTERNAL, error))?
                + "\n";
            if self.prints_json() {
                terminal.out.write_raw(&json);
            } else {
                write(path, json)?;
            }
        }
        self.junit.iter().try_for_each(|path| write(path, junit::junit(exploration)))
    }
}

/// Why a scenario is not explored. One whose file the command line names need only be able to run in its world.
fn why_not(scenario: &Scenario, is_named: bool) -> Option<String> {
    let world = scenario.searched_in();
    let unsupported = crate::world::unsupported(scenario, world).into_iter().next();
    if is_named || unsupported.is_some() {
        unsupported
    } else if !scenario.worlds.contains(&world) {
        Some(not_listed(world))
    } else {
        let tag = scenario.long_tag();
        scenario.is_long(world).then(|| format!("tagged `{tag}`; name the file to explore it anyway"))
    }
}

fn not_listed(world: World) -> String {
    format!("its file does not list `{world}` in `worlds`; name the file to explore it anyway")
}

/// The reader of `--live`.
struct Live {
    out: File,
    written: Option<Instant>,
}

impl Live {
    const fn new(out: File) -> Self {
        Self { out, written: None }
    }

    fn show(&mut self, exploration: &Exploration) {
        if self.written.is_none_or(|at| at.elapsed() >= LIVE_EVERY) {
            self.write(exploration);
        }
    }

    fn write(&mut self, exploration: &Exploration) {
        self.written = Some(Instant::now());
        let line = serde_json::to_string(exploration).unwrap_or_default() + "\n";
        // The reader may have gone away.
        let _closed = self.out.write_all(line.as_bytes());
    }
}

fn time(text: &str) -> Result<Duration, String> {
    Some(units::duration(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "it must be above 0".to_owned())
}

pub(super) fn searched_world(text: &str) -> Result<World, String> {
    let world = World::from_name(text).filter(|world| matches!(world, World::Sim | World::Namespace));
    world.ok_or_else(|| "a search runs in `sim` or `namespace`".to_owned())
}

fn family() -> impl TypedValueParser<Value = FaultFamily> {
    let names = PossibleValuesParser::new(FaultFamily::ALL.iter().map(|family| family.name()));
    names.map(|name| FaultFamily::from_name(&name).unwrap_or_default())
}
