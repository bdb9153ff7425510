//! Scenario files as tests: each matrix cell of each file is a test, which `cargo test` and `cargo nextest run` list.

mod arguments;
mod names;

use std::num::NonZeroU32;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use libtest_mimic::{Failed, Trial};
use regatta_console::arguments::revealed;
use regatta_node::behaviour::Behaviours;
use regatta_scenario::document::Outcome;
use regatta_scenario::{Scenario, Vocabulary, World};
use regatta_text::copied::with_hint;
use regatta_text::name_text;
use regatta_text::shell::quoted;

use self::arguments::TestArguments;
use self::names::{names, nextest_config, unmapped};
use crate::cli;
use crate::report::folder;
use crate::report::terminal::Reporter;
use crate::run::{self, COMMAND, RunOptions};
use crate::world::{lacks_sockets, needs_linux};

/// The environment variable with the factor for all time limits.
const TIME_FACTOR: &str = "REGATTA_TIME_FACTOR";
/// The factor without that variable.
const TIME_FACTOR_DEFAULT: NonZeroU32 = NonZeroU32::new(4).expect("it is four");

/// The environment variable with the command that has started this suite.
const COMMAND_VARIABLE: &str = "REGATTA_COMMAND";

/// Runs every scenario file below `folder` as a test. This is the `main` of a test target with `harness = false`.
///
/// Tests run beside each other, often in a debug build and on a busy machine. So time limits are four times as long in
/// `inproc` and `process`; the environment variable `REGATTA_TIME_FACTOR` sets another factor.
///
/// The name of a test is `area/name[cell]@world w=N`, where `N` is the number of test slots that it takes. It ends in ` long`
/// if the file has the tag `long` or `heavy`. `.config/nextest.toml` maps both. Under `cargo test`, long tests are ignored:
/// `-- --ignored` runs them. If files in different folders would give the same name, `area` is the whole path below `folder`.
/// Tests in the world `docker` need an engine, so they are ignored under nextest too: `--run-ignored only` runs them.
/// On macOS, tests that need Linux are ignored as well.
///
/// The program is started again for each simulation, and for each node of the world `process`. So what `main` does before and
/// after this call happens each time.
///
/// The target takes the arguments that other test targets take on stable Rust, such as several filters.
///
/// The target is also the `regatta` command with these behaviours: `cargo test --test scenarios -- regatta run scenarios --world
/// sim --seeds 0..1000`, and likewise `check`, `replay`, `shrink` and `explore`. A failing test shows such a line.
///
/// ```no_run
/// use std::process::ExitCode;
///
/// fn main() -> ExitCode {
///     regatta_harness::suite("scenarios", regatta_harness::behaviour::Behaviours::default())
/// }
/// ```
pub fn suite(folder: impl AsRef<Path>, mut behaviours: Behaviours) -> ExitCode {
    if let Some(ended) = regatta_node::world::run_node_if_asked(&behaviours) {
        return ended;
    }
    if let Some(ended) = run::simulate_if_asked(&behaviours) {
        return ended;
    }
    // A new start of the program would have the behaviours of its first suite. The built-in ones repeat in any process.
    static HAS_SUITE: AtomicBool = AtomicBool::new(false);
    let is_first = !HAS_SUITE.swap(true, Relaxed);
    behaviours.is_of_command = is_first;
    behaviours.is_of_suite = is_first && behaviours.vocabulary() != Vocabulary::default();

    let command = command(&behaviours);
    let mut arguments = std::env::args_os().skip(1);
    if arguments.next().is_some_and(|first| first == COMMAND) {
        let arguments = [COMMAND.into()].into_iter().chain(arguments);
        return ExitCode::from(cli::suite(arguments, &behaviours, &command));
    }

    let arguments = TestArguments::read(std::env::args_os()).unwrap_or_else(|error| revealed(error).exit());
    let is_nextest = std::env::var_os("NEXTEST").is_some();
    // The profiles of nextest choose the long tests by their names.
    let mut trials = trials(folder.as_ref(), &behaviours, &command, !is_nextest);
    if is_nextest {
        let names: Vec<&str> = trials.iter().map(Trial::name).collect();
        let missing = unmapped(&names, nextest_config().as_deref().unwrap_or_default());
        trials.extend(missing.map(|missing| broken("nextest's mapping".to_owned(), missing)));
    }
    libtest_mimic::run(&arguments.among(&trials), trials).exit_code()
}

/// The command that runs a single scenario of this suite.
fn command(behaviours: &Behaviours) -> Arc<str> {
    if let Ok(command) = std::env::var(COMMAND_VARIABLE) {
        return command.into();
    }
    if behaviours.vocabulary() == Vocabulary::default() {
        return COMMAND.into();
    }
    let program = std::env::current_exe().unwrap_or_default();
    let stem = program.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    // Cargo adds a hash after the last dash.
    let target = stem.rsplit_once('-').map_or(&*stem, |(target, _)| target);
    match std::env::var("CARGO_PKG_NAME") {
        Ok(package) => {
            let profile =
                profile_of(&program).map(|name| format!(" --profile {}", quoted(name))).unwrap_or_default();
            format!("cargo test{profile} -p {} --test {} -- {COMMAND}", quoted(package), quoted(target))
                .into()
        }
        Err(_) => format!("{} {COMMAND}", quoted(&program)).into(),
    }
}

/// The Cargo profile of a test program, unless it is the default. A seed repeats only with the same profile.
fn profile_of(program: &Path) -> Option<&str> {
    // Cargo puts tests into `PROFILE/deps`, and calls the folder of the default profile `debug`.
    let deps = program.parent().filter(|folder| folder.ends_with("deps"))?;
    deps.parent()?.file_name()?.to_str().filter(|name| *name != "debug")
}

fn trials(folder: &Path, behaviours: &Behaviours, command: &Arc<str>, ignores_long: bool) -> Vec<Trial> {
    let vocabulary = behaviours.vocabulary();
    let files = match regatta_scenario::discover([folder]) {
        Ok(files) => files,
        // A suite that finds nothing must not pass.
        Err(error) => return vec![broken("scenarios".to_owned(), error.to_string())],
    };

    let mut trials = Vec::new();
    let mut tests = Vec::new();
    for file in files {
        match regatta_scenario::load(&file, &vocabulary) {
            Ok(scenarios) => {
                for scenario in scenarios.into_iter().map(Arc::new) {
                    tests.extend(scenario.worlds.iter().map(|world| (scenario.clone(), *world)));
                }
            }
            Err(diagnostics) => trials.push(broken(name_text(&file), diagnostics.render(false))),
        }
    }

    for (name, (scenario, world)) in names(folder, &tests).into_iter().zip(tests) {
        let is_ignored = ignores_long && scenario.is_long(world)
            || world == World::Docker
            || scenario.has_url()
            || lacks_sockets(&scenario, world, behaviours)
            || needs_linux(&scenario, world).is_some();
        trials.push(
            trial(name, scenario, world, behaviours.clone(), command.clone()).with_ignored_flag(is_ignored),
        );
    }
    trials
}

fn broken(name: String, why: String) -> Trial {
    Trial::test(name, move || Err(Failed::from(why)))
}

fn trial(
    name: String,
    scenario: Arc<Scenario>,
    world: World,
    behaviours: Behaviours,
    command: Arc<str>,
) -> Trial {
    Trial::test(name, move || {
        let seed = scenario.seed.unwrap_or(1);
        let time_factor = Some(time_factor()?);
        let command = Some(command);
        let options = RunOptions { seed, behaviours, command, time_factor, ..RunOptions::default() };
        let mut report = run::run(scenario, world, &options);
        if report.outcome == Outcome::Pass {
            return Ok(());
        }
        let warning = folder::explain(&folder::root(), &mut report).err().unwrap_or_default();
        Err(Failed::from(Reporter::text(&report) + &warning))
    })
}

/// The factor for all time limits.
fn time_factor() -> Result<NonZeroU32, Failed> {
    let Some(text) = std::env::var_os(TIME_FACTOR) else { return Ok(TIME_FACTOR_DEFAULT) };
    let number = text.to_str().and_then(|text| text.parse().ok());
    number.ok_or_else(|| {
        let message = format!("{TIME_FACTOR} is {}: it must be a whole number from 1 on", name_text(&text));
        Failed::from(with_hint(message, &text.to_string_lossy()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_of_a_test_program_tells_its_profile() {
        let programs = ["target/release/deps/s-1", "target/debug/deps/s-1", "/opt/bin/s"];
        assert_eq!(programs.map(|program| profile_of(Path::new(program))), [Some("release"), None, None]);
    }
}
