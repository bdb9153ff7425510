//! Starts the process of a simulation, and waits for its result.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::{AsRawFd, BorrowedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use regatta_node::instrument::are_panics_quiet;
use regatta_node::world::SetUps;
use regatta_os::files::{Remover, temporary_folder};
use regatta_os::platform;
use regatta_scenario::Scenario;
use regatta_scenario::document::finding::{Ending, Kind, Limit, Subject};
use regatta_scenario::document::{Finding, Outcome};
use rustix::io::{FdFlags, fcntl_setfd};

use super::messages::{Order, Reply};
use super::{ENDED_AFTER_CRASH, SOCKET_VARIABLE};
use crate::run::programs;
use crate::run::session::{RunOptions, command};
use crate::run::verdict::RunReport;

/// Keeps the simulations in the process of the command, for a profiler, or a debugger that cannot attach.
const ONE_PROCESS_VARIABLE: &str = "REGATTA_ONE_PROCESS";
/// Variables that differ between hosts, and that libraries read without the user's doing. With backtraces, errors such as
/// anyhow's allocate more, and print another text. The backtraces of panics still follow `RUST_BACKTRACE`.
const FIXED_VARIABLES: [(&str, &str); 2] = [("RUST_LIB_BACKTRACE", "0"), ("TZ", "UTC0")];
/// How often the parent looks whether the run has to stop.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A result can have many megabytes.
const READ_BYTES: usize = 64 << 10;

/// Whether a simulation with these options gets its own process.
pub(in crate::run) fn is_possible(scenario: &Scenario, options: &RunOptions) -> bool {
    // Valgrind counts the instructions of one process, and the gate gives it one run.
    let is_counted = platform::is_under_valgrind();
    // A tracer holds pipes of its programs, which a fork by another run would keep open.
    let traces = scenario.has_commands() && options.behaviours.is_of_command && !command::is_parent();
    (options.behaviours.is_of_suite || traces)
        && !is_counted
        && std::env::var_os(ONE_PROCESS_VARIABLE).is_none()
}

/// Completes the report of a run that has not started.
///
/// # Errors
/// The operating system provides no process, or its result cannot be read.
pub(in crate::run) fn simulate(options: &RunOptions, report: &mut RunReport) -> io::Result<()> {
    // In the process of the run, that work would move the addresses and the seeds of linked services.
    if SetUps::are_missing(&report.scenario) {
        carry_out(&Order { only_sets_up: true, ..order(options, report) }, options)?;
    }

    // A search holds the disks of its findings until it ends, and those of a database are large.
    let may_keep_disks = report.scenario.has_commands()
        && (report.scenario.tests_disks() || !report.scenario.has_only_commands());
    let folder = may_keep_disks.then(temporary_folder).transpose()?;
    let remover = folder.as_ref().map(|it| platform::spawning(|| Remover::start(it.path()))).transpose()?;
    let disks = folder.and_then(|it| it.keep().into_os_string().into_string().ok());

    let (answer, status) = carry_out(&Order { disks, ..order(options, report) }, options)?;
    match answer {
        Some(Reply::Finished(result)) => report.result = result,
        None if options.is_stopped() => {
            report.add(Outcome::Interrupted, Subject::Interrupted, "it had no result yet".to_owned());
        }
        _ if report.scenario.has_only_commands() => {
            let message = format!(
                "the process of the simulation has ended with {status}\nsee whether the host has run out of memory"
            );
            programs::overrule(report, Limit::Ended(status.to_string()), message);
        }
        _ if status.code() == Some(ENDED_AFTER_CRASH) => {
            let message = "a crash has interrupted a call on a file, and the service has ended the whole program when that \
                           call failed; let it panic or return the error instead";
            report.add(Outcome::Unsupported, Subject::World, message.to_owned());
        }
        Some(Reply::Rescued(result)) => {
            report.result = result;
            report_end(status, report);
        }
        None | Some(Reply::Reached(_)) => {
            report.notes.push(
                "the program has ended before it could hand over the run's log, disks and faults".into(),
            );
            report_end(status, report);
        }
    }
    if let Some((artifacts, remover)) = report.artifacts.as_mut().zip(remover) {
        artifacts.disks.hold(remover);
    }
    Ok(())
}

/// Returns the reply of a new process, and how that has ended.
fn carry_out(order: &Order, options: &RunOptions) -> io::Result<(Option<Reply>, ExitStatus)> {
    let (socket, mut child) = platform::spawning(|| {
        let (socket, far_end) = UnixStream::pair()?;
        // macOS refuses this once the far end is closed.
        socket.set_read_timeout(Some(LOOK_EVERY))?;
        io::Result::Ok((socket, start(far_end.as_raw_fd(), order.live)?))
    })?;

    let answer = ask(&socket, order, options);
    drop(socket);
    let status = child.wait()?;
    Ok((answer?, status))
}

/// Fails a run whose process has ended before the verdict.
fn report_end(status: ExitStatus, report: &mut RunReport) {
    let ending = Ending::Simulation(status.to_string());
    let is_end = |found: &&mut Finding| {
        found.subject == Subject::Exit
            && matches!(found.kind, Kind::Panic(_) | Kind::Exit { ending: Ending::Simulation(_), .. })
    };
    if let Some(end) = report.findings.iter_mut().find(is_end) {
        let advice =
            if end.values.is_none() { "; let it print why, so that its bugs can be told apart" } else { "" };
        end.message = format!("{ending}{advice}");
        if let Kind::Exit { ending: unknown, .. } = &mut end.kind {
            *unknown = ending;
        }
    } else {
        let output = if are_panics_quiet() {
            "run it again to see what it has printed"
        } else {
            "if it has printed anything, that is above"
        };
        let message = format!("{ending}; {output}");
        let kind = Kind::Exit { ending, output: String::new() };
        report.findings.push(Finding::failure(Subject::Exit, kind, message));
    }
    // Only a run with artifacts gets the folder that `replay` needs.
    report.artifacts.get_or_insert_default();

    if status.signal() == Some(libc::SIGSYS) && report.scenario.tests_disks() {
        let note = "the harness follows calls on files by the signal SIGSYS, which the service has likely blocked or reset; \
                    leave that signal alone, also in the mask of a handler, or test without faults of the disk";
        report.notes.push(note.into());
    }
}

fn order(options: &RunOptions, report: &RunReport) -> Order {
    let scenario = &report.scenario;
    Order {
        file: scenario.file.clone().into(),
        source: scenario.source.to_string(),
        cell: scenario.cell_index,
        tolerate: scenario.tolerate.iter().map(|tolerance| tolerance.name().to_owned()).collect(),
        seed: options.seed,
        accept: options.accept,
        explain: options.explain,
        command: report.command.to_string(),
        planted: report.planted.map(str::to_owned),
        time_factor: options.time_factor,
        standstill_max: options.standstill_max,
        breakpoint: options.breakpoint.map(|at| (at.before, at.lists_nodes)),
        moment: options.moment.clone(),
        live: options.live.as_ref().map(|file| file.as_raw_fd()),
        are_panics_quiet: are_panics_quiet(),
        omits_packets: options.omits_packets,
        images: if scenario.images().next().is_some() { options.images.folders() } else { Vec::new() },
        only_sets_up: false,
        disks: None,
    }
}

/// Starts this program again, with these descriptors.
fn start(socket: RawFd, live: Option<RawFd>) -> io::Result<Child> {
    let mut command = Command::new(platform::this_program());
    let mut arguments = std::env::args_os();
    command
        .arg0(arguments.next().unwrap_or_default())
        .args(arguments)
        .envs(FIXED_VARIABLES)
        .env(SOCKET_VARIABLE, socket.to_string());

    let prepare = move || {
        for descriptor in [socket].into_iter().chain(live) {
            // SAFETY: the caller keeps both open until the process has started.
            fcntl_setfd(unsafe { BorrowedFd::borrow_raw(descriptor) }, FdFlags::empty())?;
        }
        // It dies with the thread that waits for it.
        platform::die_with_parent()?;

        // SAFETY: these are plain system calls.
        unsafe {
            // Signals to the group are for the command, which passes an interruption on.
            for signal in [libc::SIGINT, libc::SIGTERM, libc::SIGHUP] {
                libc::signal(signal, libc::SIG_IGN);
            }
        }
        // Some hash maps take their seeds from addresses.
        platform::fix_addresses();
        Ok(())
    };
    // SAFETY: between fork and exec, `prepare` neither allocates nor locks.
    unsafe { command.pre_exec(prepare) }.spawn()
}

/// Sends the order, and reads up to the result. `None` if the process has died before. The end of our half tells it to stop.
fn ask(mut socket: &UnixStream, order: &Order, options: &RunOptions) -> io::Result<Option<Reply>> {
    if socket.write_all((serde_json::to_string(order)? + "\n").as_bytes()).is_err() {
        return Ok(None);
    }

    let mut lines = BufReader::with_capacity(READ_BYTES, socket);
    let mut line = Vec::new();
    loop {
        match lines.read_until(b'\n', &mut line) {
            Ok(_) if line.ends_with(b"\n") => match serde_json::from_slice(&std::mem::take(&mut line))? {
                Reply::Reached(reached) => options.slow_runs.iter().for_each(|it| it.report(reached.clone())),
                result => return Ok(Some(result)),
            },
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            _ => return Ok(None),
        }
        if options.is_stopped() {
            // macOS fails the second time, and the result is still to come.
            let _closed = socket.shutdown(Shutdown::Write);
        }
    }
}
