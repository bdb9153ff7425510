//! Takes each feature through the command or the API, at a usual size and at ten times that, and prints time, memory and growth:
//! `cargo bench --bench growth -- names topics`. Words choose the rows that contain them, and `--regatta FILE` measures another
//! build of the command.
//!
//! Each trial is an OS process of its own. Its time is processor time, so waiting does not count.

mod api;
mod command;

use std::error::Error;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, fs, io};

use regatta_harness::load::allocation::Counting;

/// As in the command.
#[global_allocator]
static ALLOCATOR: Counting = Counting;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// A feature, and what grows.
struct Row {
    name: &'static str,
    usual: u64,
    trial: Trial,
    /// A trial that needs more fails the benchmark. Unlike time, memory hardly depends on the machine.
    mib_max: Option<u64>,
}

enum Trial {
    /// Writes its files into the current folder, and returns the command line of `regatta` with its exit code.
    Command(fn(u64) -> Outcome<(String, i32)>),
    Api(fn(u64) -> Outcome<()>),
}

struct Cost {
    seconds: f64,
    mib: u64,
}

/// The first argument of a trial of the API.
const TRIAL: &str = "--trial";
/// Is set where this program is the command. `bench` starts copies of it, under any name.
const IS_COMMAND: &str = "REGATTA_GROWTH_COMMAND";

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().collect();
    if env::var_os(IS_COMMAND).is_some() {
        return ExitCode::from(regatta_cli::main(arguments));
    }

    let result = match &Vec::from_iter(arguments.iter().skip(1).map(String::as_str))[..] {
        // `cargo test --benches` only checks that the program runs.
        arguments if arguments.contains(&"--test") || arguments.contains(&"--list") => Ok(()),
        [TRIAL, name, size] => run_api(name, size),
        arguments => report(arguments),
    };
    result.map_or_else(
        |problem| {
            say(&format!("error: {problem}"));
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}

fn run_api(name: &str, size: &str) -> Outcome<()> {
    match api::ROWS.iter().find(|row| row.name == name) {
        Some(Row { trial: Trial::Api(run), .. }) => run(size.parse()?),
        _ => Err(format!("there is no row `{name}`").into()),
    }
}

fn report(arguments: &[&str]) -> Outcome<()> {
    let mut other_build = None;
    let mut words = Vec::new();
    let mut arguments = arguments.iter();
    while let Some(&argument) = arguments.next() {
        match argument {
            // Added by Cargo.
            "--bench" => {}
            "--regatta" => {
                other_build = Some(fs::canonicalize(arguments.next().ok_or("a file is missing")?)?);
            }
            word => words.push(word),
        }
    }

    say("| Feature | Sizes | Seconds | MiB | Factor in time |\n|---|--:|--:|--:|--:|");
    let mut too_large = Vec::new();
    let rows = command::ROWS.iter().chain(api::ROWS);
    for row in rows.filter(|row| words.is_empty() || words.iter().any(|word| row.name.contains(word))) {
        let Row { name, usual, mib_max, .. } = row;
        let [small, large] = [
            measure(row, *usual, other_build.as_deref())?,
            measure(row, 10 * usual, other_build.as_deref())?,
        ];
        say(&format!(
            "| {name} | {usual}, {} | {:.2}, {:.2} | {}, {} | {:.0} |",
            10 * usual,
            small.seconds,
            large.seconds,
            small.mib,
            large.mib,
            large.seconds / small.seconds
        ));
        too_large.extend(
            mib_max.filter(|most| large.mib > *most).map(|most| format!("`{name}` may take {most} MiB")),
        );
    }
    if too_large.is_empty() { Ok(()) } else { Err(too_large.join("; ").into()) }
}

fn measure(row: &Row, size: u64, other_build: Option<&Path>) -> Outcome<Cost> {
    let this = env::current_exe()?;
    let folder = tempfile::tempdir()?;
    env::set_current_dir(folder.path())?;

    let (mut program, expected) = match row.trial {
        Trial::Command(prepare) => {
            let (line, code) = prepare(size)?;
            let mut program = Command::new(other_build.map_or(this, PathBuf::from));
            program.arg0("regatta").env(IS_COMMAND, "1").args(line.split(' '));
            (program, code)
        }
        Trial::Api(_) => {
            let mut program = Command::new(this);
            program.args([TRIAL, row.name, &size.to_string()]);
            (program, 0)
        }
    };
    let log = fs::File::create("log")?;
    let (code, cost) = run(program.stdout(log.try_clone()?).stderr(log))?;
    if code != Some(expected) {
        return Err(format!(
            "`{}` at {size} has ended with {code:?}:\n{}",
            row.name,
            fs::read_to_string("log")?
        )
        .into());
    }
    Ok(cost)
}

/// The exit code of a program, its processor time with that of its children, and the peak memory of the largest.
fn run(program: &mut Command) -> io::Result<(Option<i32>, Cost)> {
    let pid = program.spawn()?.id().cast_signed();
    let mut status = 0;
    // SAFETY: `rusage` has only integers, and `wait4` writes only through its two pointers, which are valid.
    let (ended, usage) = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        (libc::wait4(pid, &raw mut status, 0, &raw mut usage), usage)
    };
    if ended != pid {
        return Err(io::Error::last_os_error());
    }

    let seconds = [usage.ru_utime, usage.ru_stime].map(|time| time.tv_sec as f64 + time.tv_usec as f64 / 1e6);
    let units_in_mib = if cfg!(target_os = "macos") { 1 << 20 } else { 1 << 10 };
    let cost = Cost { seconds: seconds.iter().sum(), mib: usage.ru_maxrss as u64 / units_in_mib };
    Ok((libc::WIFEXITED(status).then(|| libc::WEXITSTATUS(status)), cost))
}

#[expect(clippy::print_stdout, reason = "the table is the output of the program")]
fn say(line: &str) {
    println!("{line}");
}
