//! This program as the process of one simulation.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::net::Shutdown;
use std::os::fd::{FromRawFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, Barrier, OnceLock};
use std::thread;
use std::time::Duration;

use regatta_node::behaviour::Behaviours;
use regatta_node::image::Images;
use regatta_node::instrument::quieten_panics;
use regatta_os::platform;
use regatta_scenario::model::Tolerance;
use regatta_scenario::{Scenario, Words, load_stored};
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Signal, getpid, getppid, kill_process};
use tokio::sync::watch;

use super::messages::{Order, Reply};
use super::{SOCKET_VARIABLE, ending};
use crate::run::programs;
use crate::run::session::{Breakpoint, RunOptions, SlowRuns, command};
use crate::run::verdict::RunReport;

/// Simulates a scenario in this process.
type Play = fn(Arc<Scenario>, &RunOptions) -> RunReport;

/// From the one order of this process.
static DISKS: OnceLock<String> = OnceLock::new();

/// Where the parent wants the disks of crashes.
pub(in crate::run) fn folder_for_disks() -> Option<&'static Path> {
    DISKS.get().map(Path::new)
}

/// Prepares the thread of a simulation, if that has the process to itself.
pub(in crate::run) fn prepare_thread(scenario: &Scenario) {
    if command::is_parent() {
        platform::reserve_heap();
        if scenario.nodes.iter().any(|node| node.threads) {
            platform::fix_arenas();
        }
    }
}

/// Simulates a run if the environment asks for one, and returns after its end.
pub(in crate::run) fn simulate_if_asked(behaviours: &Behaviours, play: Play) -> Option<ExitCode> {
    let socket: RawFd = std::env::var(SOCKET_VARIABLE).ok()?.parse().ok()?;
    if !command::set_to_parent() {
        // The program has a second suite, and the first one has done the work.
        return Some(ExitCode::SUCCESS);
    }

    let Err(error) = simulate(socket, behaviours, play) else { return Some(ExitCode::SUCCESS) };
    let _unseen = writeln!(io::stderr(), "error: this start of the suite was to simulate a run: {error}");
    Some(ExitCode::FAILURE)
}

fn simulate(socket: RawFd, behaviours: &Behaviours, play: Play) -> io::Result<()> {
    let socket = UnixStream::from(inherited(socket)?);
    let mut line = String::new();
    BufReader::new(&socket).read_line(&mut line)?;
    let order: Order = serde_json::from_str(&line)?;

    let loaded = load_stored(&order.file, &order.source, &behaviours.vocabulary());
    let cells = loaded.map_err(|mistakes| io::Error::other(mistakes.render(false)))?.cells;
    let mut scenario =
        cells.into_iter().nth(order.cell).ok_or_else(|| io::Error::other("its matrix is smaller"))?;
    scenario.tolerate = order.tolerate.iter().filter_map(|name| Tolerance::from_name(name)).collect();

    if order.only_sets_up {
        // The run itself meets the same error, and reports it.
        let _left_to_the_run = programs::fill_cache(scenario);
        return Ok(());
    }

    if let Some(folder) = order.disks {
        DISKS.get_or_init(|| folder);
    }
    let for_progress = socket.try_clone()?;
    let mut options = RunOptions {
        omits_packets: order.omits_packets,
        images: Images::in_folders(order.images)?,
        slow_runs: Some(SlowRuns::new(move |reached| {
            _ = write_line(&for_progress, &Reply::Reached(reached));
        })),
        seed: order.seed,
        accept: order.accept,
        explain: order.explain,
        behaviours: behaviours.clone(),
        command: Some(order.command.into()),
        time_factor: order.time_factor,
        standstill_max: order.standstill_max,
        breakpoint: order.breakpoint.map(|(before, lists_nodes)| Breakpoint { before, lists_nodes }),
        moment: order.moment,
        live: order.live.map(inherited).transpose()?.map(|live| Arc::new(File::from(live))),
        stop: Some(stop_at_end_of(socket.try_clone()?)?),
        ..RunOptions::default()
    };
    if let Some(bug) = &order.planted {
        options.plant(bug).map_err(io::Error::other)?;
    }
    if order.are_panics_quiet {
        quieten_panics();
    }

    let for_rescue = socket.try_clone()?;
    // Without a reply, the parent still reports how the process has ended.
    ending::watch(move |report| _ = send(for_rescue, Reply::Rescued(report.result)))?;
    send(socket, Reply::Finished(play(Arc::new(scenario), &options).result))
}

fn write_line(mut socket: &UnixStream, reply: &Reply) -> io::Result<()> {
    socket.write_all((serde_json::to_string(reply)? + "\n").as_bytes())
}

fn send(socket: UnixStream, reply: Reply) -> io::Result<()> {
    write_line(&socket, &reply)?;
    // The parent now owns the temporary folder that the result names.
    std::mem::forget(reply);
    // macOS may refuse this after the parent has closed its half. The end of this process closes the socket too.
    let _closed = socket.shutdown(Shutdown::Write);
    Ok(())
}

/// Takes a descriptor that the parent has left open, and keeps it from further programs.
fn inherited(descriptor: RawFd) -> io::Result<OwnedFd> {
    // SAFETY: `fcntl` only looks the number up.
    if unsafe { libc::fcntl(descriptor, libc::F_GETFD) } < 0 {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: it is open, and nothing else in this process knows it.
    let owned = unsafe { OwnedFd::from_raw_fd(descriptor) };
    fcntl_setfd(&owned, FdFlags::CLOEXEC)?;
    Ok(owned)
}

/// Becomes true when the parent has closed its half of the socket.
fn stop_at_end_of(mut socket: UnixStream) -> io::Result<watch::Receiver<bool>> {
    let (stop, stopped) = watch::channel(false);
    let is_running = Arc::new(Barrier::new(2));
    let has_started = is_running.clone();
    thread::Builder::new().name("interruption".to_owned()).spawn(move || {
        is_running.wait();
        let _either_way = io::copy(&mut socket, &mut io::sink());
        stop.send_replace(true);
        die_as_orphan();
    })?;

    // A thread maps memory when it starts, and the addresses of the run must not depend on who is first.
    has_started.wait();
    Ok(stopped)
}

/// Kills this process once the command has ended. Only Linux does that by itself, and a run may be unable to stop.
fn die_as_orphan() {
    while getppid() == Some(command::pid()) {
        thread::sleep(Duration::from_millis(50));
    }
    kill_process(getpid(), Signal::KILL).expect("a process may signal itself");
}
