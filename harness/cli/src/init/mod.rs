//! `regatta init`: adds the suite and the scenario in `template-init` to an existing crate, or only a scenario for a program or a
//! Compose project.
//!
//! It works out all changes before it makes the first, so a refusal changes nothing. It adds only what the crate lacks, so a
//! second run changes nothing either.

// | File | Job |
// |---|---|
// | `compose` | writes the scenario for a Compose project |
// | `program` | writes the scenario for a command or a binary |
// | `package` | asks Cargo about the crate |
// | `manifest` | adds entries to `Cargo.toml` |
// | `split` | turns `main.rs` into a library and a small program |
// | `changes` | writes all files or none |
// | `versions` | finds out which locked dependencies will move |

mod changes;
mod compose;
mod manifest;
mod package;
mod program;
mod split;
mod versions;

use std::fs;
use std::io;
use std::path::Path;

use clap::Args;
use regatta_harness::internal::Terminal;
use regatta_suite::Choice;
use regatta_text::{exit, indented, name_text, plural};

use self::changes::Change;
use self::manifest::Manifest;
use self::package::Package;
use self::program::ProgramArgs;
use self::versions::Locked;
use crate::source::SourceArgs;

/// Add a first scenario to this project: for its Compose file, for any program, or with a test suite for the crate in this folder.
#[derive(Debug, Args)]
#[command(args = regatta_console::verb::without_suite_options())]
#[command(
    after_help = "By default, the suite depends on the same source as the crate's other dependencies on \
    Regatta, or else on the source that this command was built from. If the crate has a test called `scenarios` \
    already, give the suite another name with --suite NAME."
)]
pub(super) struct InitArgs {
    /// In a crate without a library, move src/main.rs to src/lib.rs, and write a main.rs that calls it.
    #[arg(long)]
    split_main: bool,
    /// Test the services of the Compose file. This is the default in a folder with such a file and without a Cargo.toml.
    #[arg(long, conflicts_with_all = ["split_main", "git", "path", "program"])]
    compose: bool,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    program: ProgramArgs,
}

/// What `init` is going to do, and what it leaves to the user.
#[derive(Default)]
struct Plan {
    changes: Vec<Change>,
    steps: Vec<String>,
    warnings: Vec<String>,
}

impl InitArgs {
    pub(super) fn run(&self, choice: &Choice, terminal: &mut Terminal<'_>) -> u8 {
        if let Some(code) = self.program.run(terminal) {
            return code;
        }
        if self.compose || compose::is_here() && !Path::new(MANIFEST).exists() {
            return compose::run(terminal);
        }

        let planned = Package::around_here().and_then(|package| Ok((self.plan(&package, choice)?, package)));
        let (plan, package) = match planned {
            Ok(planned) => planned,
            Err(error) => {
                writeln!(terminal.err, "error: {error}\nNothing was changed.");
                return exit::USAGE;
            }
        };

        // What is shipped now must be known before the manifest changes.
        let locked = if package.uses_harness() { None } else { Locked::read(&package.workspace, terminal) };
        if let Err(error) = changes::apply(package.folder(), &plan.changes) {
            writeln!(terminal.err, "error: {error}");
            return exit::BAD_FILE;
        }

        plan.report(&package, locked.as_ref(), terminal);
        exit::PASS
    }

    fn plan(&self, package: &Package, choice: &Choice) -> Result<Plan, String> {
        if package.edition == "2015" {
            return Err("a suite needs `async`, so set `edition` in Cargo.toml to 2018 or later".to_owned());
        }
        let name = suite_name(package, choice)?;
        let suite = package.test_file(name).unwrap_or_else(|| format!("tests/{name}.rs").into());
        let shown = name_text(&suite);
        let has_suite = match read(package, &suite)? {
            Some(code) if code.contains("regatta_harness") => true,
            Some(_) => {
                return Err(format!(
                    "{shown} exists, and is no suite of Regatta; name the suite with --suite NAME"
                ));
            }
            None => false,
        };

        let mut plan = Plan::default();
        let library = package.library();
        match library {
            None if self.split_main => {
                plan.changes.extend(split::main(package)?);
                plan.steps.push(SPLIT_STEP.to_owned());
            }
            _ if has_suite => {}
            None => plan.steps.push(NO_LIBRARY_STEP.to_owned()),
            Some(library) => plan.steps.push(format!(
                "The suite starts your service with `{library}::run()`. Write that async function, or change the call\n\
                 in {shown}."
            )),
        }

        // An existing suite may not have the behaviours that the scenario names.
        if !has_suite {
            let library = library.map_or_else(|| package.default_library(), str::to_owned);
            plan.changes.push(Change::create(&suite, SUITE.replace("my_service", &library)));
            plan.add_scenario(package)?;
        }
        if !plan.changes.is_empty() {
            plan.steps.push(format!(
                "In {shown}, set `PORT`, and list your service's requests in `visit`.\n\
                 The service must listen at 0.0.0.0. If it keeps files, pass it `setup.data_path()` as their folder."
            ));
        }

        self.plan_manifest(package, name, &mut plan)?;
        Ok(plan)
    }

    fn plan_manifest(&self, package: &Package, suite: &str, plan: &mut Plan) -> Result<(), String> {
        let before = read(package, Path::new(MANIFEST))?.unwrap_or_default();
        let mut manifest = Manifest::parse(&before)?;

        if !package.uses_harness() {
            // With two copies of Regatta, the harness would not see the service's `always!` and `fault_point!`.
            let source = match package.source_of_harness().filter(|_| !self.source.is_given()) {
                Some(source) => source,
                None => self.source.source()?.dependency("harness"),
            };
            let dependency = format!("{{ {source} }}").parse().expect("a source consists of TOML keys");
            manifest.add_key(&["dev-dependencies"], "regatta-harness", dependency)?;
        }
        manifest.add_test(suite)?;
        if suite != SUITE_NAME && package.named_suite().is_none() {
            manifest.add_key(&["package", "metadata", "regatta"], "suite", suite.into())?;
        }

        if let Some(after) = manifest.into_text() {
            plan.changes.push(Change::replace(MANIFEST, before, after));
        }
        Ok(())
    }
}

impl Plan {
    fn add_scenario(&mut self, package: &Package) -> Result<(), String> {
        if read(package, Path::new(SCENARIO_PATH))?.is_none() {
            self.changes.push(Change::create(SCENARIO_PATH, SCENARIO.to_owned()));
        }

        let existing = regatta_scenario::discover([package.folder().join("scenarios")]).unwrap_or_default();
        if !existing.is_empty() {
            self.warnings.push(format!(
                "`scenarios` has {} already, which the suite will run too; move away any that is no scenario of Regatta",
                plural(existing.len(), "TOML file")
            ));
        }
        Ok(())
    }

    fn report(&self, package: &Package, locked: Option<&Locked>, terminal: &mut Terminal<'_>) {
        if self.changes.is_empty() {
            return writeln!(terminal.out, "`{}` has a suite already. Nothing was changed.", package.name);
        }
        for change in &self.changes {
            writeln!(terminal.out, "    {change}");
        }
        for warning in &self.warnings {
            writeln!(terminal.err, "warning: {warning}");
        }
        match locked.map(Locked::forecast) {
            Some(Ok(forecast)) => writeln!(terminal.out, "\n{forecast}"),
            Some(Err(why)) => writeln!(
                terminal.err,
                "warning: Cargo cannot resolve the dependencies with the harness: {}\n\
                 Once that is fixed, `cargo update --workspace --dry-run` lists the versions that a build will change.",
                indented(&why)
            ),
            None => {}
        }

        let place = place_of(package.folder());
        let explore = format!("Run `regatta explore`{place}. Its first build takes some minutes.");
        list_steps(self.steps.iter().chain([&explore]), terminal);
    }
}

fn list_steps<'a>(steps: impl IntoIterator<Item = &'a String>, terminal: &mut Terminal<'_>) {
    writeln!(terminal.out, "\nNext:");
    for (number, step) in (1..).zip(steps) {
        writeln!(terminal.out, "{number}. {}", step.replace('\n', "\n   "));
    }
}

/// Says where to run a verb, unless that is here. The verbs look for `scenarios` in the current folder.
fn place_of(folder: &Path) -> String {
    let is_here = std::env::current_dir().is_ok_and(|here| here == folder);
    if is_here { String::new() } else { format!(" in {}", name_text(folder)) }
}

/// The name of the suite's test target.
fn suite_name<'a>(package: &'a Package, choice: &'a Choice) -> Result<&'a str, String> {
    let name = choice.suite.as_deref().or(package.named_suite()).unwrap_or(SUITE_NAME);
    let is_allowed = |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
    if !name.starts_with(|first: char| first.is_ascii_alphabetic()) || !name.chars().all(is_allowed) {
        let name = name_text(name);
        return Err(format!(
            "`{name}` cannot name a suite; use letters, digits, `-` and `_`, and a letter first"
        ));
    }
    Ok(name)
}

/// The text of a file of the package, if the file exists.
fn read(package: &Package, file: &Path) -> Result<Option<String>, String> {
    match fs::read_to_string(package.folder().join(file)) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("{} cannot be used: {error}", name_text(file))),
    }
}

const MANIFEST: &str = "Cargo.toml";
/// The test target that the command `regatta` finds without being told.
const SUITE_NAME: &str = "scenarios";
const SUITE: &str = include_str!("../../template-init/tests/scenarios.rs");
const SCENARIO_PATH: &str = "scenarios/http/visits.toml";
const SCENARIO: &str = include_str!("../../template-init/scenarios/http/visits.toml");

const NO_LIBRARY_STEP: &str = "\
A test can call only a library, and this crate has none. Run `regatta init --split-main`, which moves
src/main.rs to src/lib.rs and renames `main` to `run`. Or write a library with a `pub async fn run()` yourself.
To test the binary as it is, without a suite, use `regatta init --bin --port N` instead.";
const SPLIT_STEP: &str = "\
Your `main` is now `run` in src/lib.rs, and a test calls it again after each crash. If it sets up logging
or reads the command line, move those lines back to src/main.rs.";
