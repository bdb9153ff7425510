//! Command lines of earlier releases. They work, and no help text shows them.
//!
//! Old verbs have a parser of their own; old flags are replaced before today's parser sees them.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, Parser, ValueEnum};
use regatta_harness::cli::Terminal;
use regatta_perf::Error;
use regatta_perf::bench::store;
use regatta_perf::gate::{Plan, Tier};
use regatta_perf::results::{self, MANIFEST, run_folder, unix_s, write_text};
use regatta_perf::suite::{Choice, Stop, Suite};
use regatta_perf::tiers::method::{Method, TimeLimit};
use regatta_text::{exit, name_text};

use crate::output::{Outputs, Shown};
use crate::{bench, gate};

/// The flags of `gate` that have another name now.
const GATE_FLAGS: [(&str, &str); 4] = [
    ("--scenario", "--paired"),
    ("--equal", "--identical"),
    ("--each", "--per-slowdown"),
    ("--within", "--minutes"),
];

/// What replaces the history of benchmarks.
const NO_HISTORY: &str = "there is no history of benchmarks any more; store a run with `regatta bench --save NAME` and \
    compare with it by `regatta bench --baseline NAME`, or compare two builds by `regatta gate --base REV`";

/// A command line, as today's parser takes it.
#[derive(Debug)]
pub(super) struct CommandLine {
    /// The arguments; the first is the name of the program.
    pub(super) arguments: Vec<OsString>,
    /// What the user has to know about a part that was left out.
    pub(super) warning: Option<&'static str>,
}

impl CommandLine {
    pub(super) fn new(mut arguments: Vec<OsString>) -> Self {
        let end = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
        let paths = arguments.split_off(end);
        let mut line = Self { arguments, warning: None };

        // Nothing could precede a verb.
        match line.verb() {
            "accept" => drop(line.arguments.splice(1..2, ["gate".into(), "--accept".into()])),
            "gate" => line.update_gate(),
            "bench" if line.arguments.iter().any(|argument| argument == "--record") => {
                line.arguments.retain(|argument| argument != "--record");
                line.warning = Some(NO_HISTORY);
            }
            _ => {}
        }
        line.arguments.extend(paths);
        line
    }

    /// Whether the command line is one for [`OldVerb`].
    pub(super) fn has_old_verb(&self) -> bool {
        matches!(self.verb(), "compare" | "schema" | "history")
    }

    fn verb(&self) -> &str {
        self.arguments.get(1).and_then(|verb| verb.to_str()).unwrap_or_default()
    }

    fn update_gate(&mut self) {
        let is_value = |argument: &OsString| !argument.as_encoded_bytes().starts_with(b"-");
        let mut tiers = Vec::new();
        let mut kept = Vec::new();
        let mut arguments = std::mem::take(&mut self.arguments).into_iter().peekable();
        while let Some(argument) = arguments.next() {
            let text = argument.to_str().unwrap_or_default();
            let (flag, value) = text.split_at(text.find('=').unwrap_or(text.len()));
            if let Some((_, new)) = GATE_FLAGS.iter().find(|(old, _)| *old == flag) {
                kept.push(format!("{new}{value}").into());
            } else if flag == "--tiers"
                && let Some(list) =
                    value.strip_prefix('=').map(OsString::from).or_else(|| arguments.next_if(is_value))
            {
                tiers.extend(list.to_string_lossy().split(',').map(str::to_owned));
            } else {
                kept.push(argument);
            }
        }

        let has_history = tiers.iter().any(|tier| tier == "history");
        tiers.retain(|tier| tier != "history");
        if !tiers.is_empty() {
            kept.push(format!("--tiers={}", tiers.join(",")).into());
            self.warning = has_history.then_some(NO_HISTORY);
        } else if has_history {
            kept.splice(1.., ["history".into()]);
        }
        self.arguments = kept;
    }
}

/// Verbs of earlier releases.
#[derive(Debug, Parser)]
#[command(name = "regatta")]
pub(super) enum OldVerb {
    Compare(Compare),
    Schema(Schema),
    #[command(about = NO_HISTORY)]
    History {
        #[arg(allow_hyphen_values = true, hide = true)]
        arguments: Vec<OsString>,
    },
}

impl OldVerb {
    pub(super) fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        match self {
            Self::Compare(compare) => compare.run(terminal),
            Self::Schema(schema) => schema.run(terminal),
            Self::History { .. } => Err(NO_HISTORY.to_owned().into()),
        }
    }
}

/// Compare two stored runs, or build two revisions and let them take turns.
///
/// Prefer `regatta bench --baseline A --stored B` for stored runs, and `regatta gate --base A` for revisions.
#[derive(Debug, Args)]
pub(super) struct Compare {
    /// The run or revision to compare with.
    a: String,
    /// The run or revision to compare.
    b: String,
    /// For revisions: the scenario with the paired gates [default: scenarios/load/gate.toml].
    #[arg(long, value_name = "FILE")]
    scenario: Option<PathBuf>,
    /// For revisions: the fewest blocks.
    #[arg(long, value_name = "N", default_value_t = 12)]
    blocks: usize,
    /// For revisions: the seed of the order of turns [default: the time].
    #[arg(long, value_name = "N", default_value_t = unix_s(), hide_default_value = true)]
    seed: u64,
    #[command(flatten)]
    outputs: Outputs,
}

impl Compare {
    fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        self.outputs.check()?;
        let results = results::folder();
        let is_stored = |name: &String| {
            [&run_folder(&results, name), Path::new(name)]
                .iter()
                .any(|folder| folder.join(MANIFEST).is_file())
        };
        if is_stored(&self.a) || is_stored(&self.b) {
            self.stored(&results, terminal)
        } else {
            self.revisions(terminal)
        }
    }

    fn stored(&self, results: &Path, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        let baseline = store::read(results, &self.a)?;
        let mut benchmark = store::read(results, &self.b)?;
        if let Err(error) = bench::check_machine(&baseline, &benchmark.origin.machine) {
            writeln!(terminal.err, "error: {error}");
            return Ok(exit::INVALID);
        }

        benchmark.compare(&baseline);
        benchmark.compare_files(&store::files(results, &self.a), &store::files(results, &self.b));
        self.outputs.write(&benchmark, &Shown::new(benchmark.report(), &benchmark), None, terminal)?;
        Ok(benchmark.exit_code())
    }

    fn revisions(&self, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        let suite = Suite::open(&Choice::default(), Stop::new(terminal.interruption()))?;
        let suite = suite.at_revision(&self.b).map_err(|error| {
            Error::Usage(format!("`{}` is neither a stored run nor a revision that builds: {error}", self.b))
        })?;

        let method =
            Method { counts: None, paired: self.scenario.clone(), blocks: self.blocks, seed: self.seed };
        let plan = Plan { paths: Vec::new(), base: Some(self.a.clone()), tiers: vec![Tier::Paired], method };
        let (result, profile) = gate::measure(&suite, &plan, TimeLimit::default(), terminal)?;
        gate::report(&result, profile.as_ref(), &self.outputs, terminal)
    }
}

/// Print the JSON Schema of scenario files or of a document, or write all of them.
///
/// Prefer `regatta check --schema` for scenario files; those of documents are in docs/schema.
#[derive(Debug, Args)]
pub(super) struct Schema {
    /// Which one.
    #[arg(required_unless_present = "write")]
    kind: Option<Kind>,
    /// Write all schemas into this folder.
    #[arg(long, value_name = "FOLDER", conflicts_with = "kind")]
    write: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Kind {
    Scenario,
    Run,
    Bench,
    Compare,
    Gate,
    SelfTest,
    Exact,
    #[value(hide = true)]
    History,
}

impl Schema {
    fn run(&self, terminal: &mut Terminal<'_>) -> Result<u8, Error> {
        if let Some(kind) = self.kind {
            terminal.out.write_raw(&kind.schema().ok_or(NO_HISTORY.to_owned())?);
        }
        if let Some(folder) = &self.write {
            for kind in Kind::value_variants() {
                let Some((name, schema)) = kind.to_possible_value().zip(kind.schema()) else { continue };
                let file = folder.join(format!("{}.schema.json", name.get_name()));
                write_text(&file, &schema)?;
                writeln!(terminal.out, "{}", name_text(&file));
            }
        }
        Ok(exit::PASS)
    }
}

impl Kind {
    fn schema(self) -> Option<String> {
        // The folder is a link to docs/schema, which puts these files into the package.
        let published = match self {
            Self::Scenario => return Some(format!("{:#}\n", regatta_scenario::schema())),
            Self::Run => include_str!("../schema/run.schema.json"),
            Self::Bench | Self::Compare => include_str!("../schema/bench.schema.json"),
            Self::Gate => include_str!("../schema/gate.schema.json"),
            Self::SelfTest => include_str!("../schema/self-test.schema.json"),
            Self::Exact => include_str!("../schema/exact.schema.json"),
            Self::History => return None,
        };
        Some(published.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn today(line: &str) -> (String, bool) {
        let line = CommandLine::new(format!("regatta {line}").split(' ').map(OsString::from).collect());
        (line.arguments[1..].join(" ".as_ref()).to_string_lossy().into_owned(), line.warning.is_some())
    }

    #[test]
    fn old_flags_get_their_new_names_and_paths_stay() {
        for (old, new) in [
            ("accept a.toml", "gate --accept a.toml"),
            (
                "gate --scenario=a=b --equal 1 --each=2 --within 3",
                "gate --paired=a=b --identical 1 --per-slowdown=2 --minutes 3",
            ),
            ("gate history --base history -- --each", "gate history --base history -- --each"),
            ("run --each accept", "run --each accept"),
        ] {
            assert_eq!(today(old), (new.to_owned(), false));
        }
    }

    #[test]
    fn the_history_is_left_out_with_a_warning_unless_it_is_all_that_was_asked_for() {
        for (old, new, has_warning) in [
            ("bench --record a.toml", "bench a.toml", true),
            ("gate --tiers exact,history a.toml", "gate a.toml --tiers=exact", true),
            ("gate --tiers=history,paired", "gate --tiers=paired", true),
            ("gate --tiers history --tiers exact", "gate --tiers=exact", true),
            ("gate --tiers history", "history", false),
        ] {
            assert_eq!(today(old), (new.to_owned(), has_warning));
        }
    }
}
