//! Programs that a measurement starts: Cargo, Git and trials. None outlives the command.
//!
//! They stay in the process group of the command, so the terminal reaches them. A signal for the command alone does not.

use std::io::{self, Read};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::error::Error;
use crate::{Stop, processes};

/// How soon a wait ends after an interruption.
pub const STOPS_WITHIN: Duration = Duration::from_millis(100);
/// How long a program may take to clean up after SIGTERM.
const ENDS_WITHIN: Duration = Duration::from_secs(3);

/// As [`Command::spawn`]. On Linux, the program gets SIGTERM when this thread ends, so also if the command is killed.
///
/// # Errors
/// The program cannot be started.
pub fn spawn(command: &mut Command) -> io::Result<Child> {
    #[cfg(target_os = "linux")]
    {
        use std::os::unix::process::CommandExt;

        use rustix::process::{getpid, getppid, set_parent_process_death_signal};

        let parent = getpid();
        let bind = move || {
            set_parent_process_death_signal(Some(Signal::TERM))?;
            // The parent may have ended before that.
            if getppid() == Some(parent) { Ok(()) } else { Err(rustix::io::Errno::SRCH.into()) }
        };
        // SAFETY: The closure only makes system calls. It neither allocates nor locks.
        unsafe { command.pre_exec(bind) };
    }
    command.spawn()
}

/// As [`Command::output`], but the standard error is captured only if the command pipes it.
///
/// # Errors
/// The program cannot be started, or the measurement was interrupted.
pub(crate) fn output(command: &mut Command, stop: &Stop) -> Result<Output, Error> {
    let started = spawn(command.stdin(Stdio::null()).stdout(Stdio::piped()));
    let mut child = started.map_err(|error| {
        Error::Usage(format!("cannot start `{}`: {error}", command.get_program().display()))
    })?;

    // Each pipe has its own reader, since a full one would block the program.
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let messages = thread::spawn(move || read_all(stderr));
    let (done, read) = mpsc::channel();
    thread::spawn(move || drop(done.send(read_all(stdout))));

    let stdout = loop {
        match read.recv_timeout(STOPS_WITHIN) {
            Ok(stdout) => break stdout?,
            Err(RecvTimeoutError::Timeout) if !stop.is_stopped() => {}
            Err(_) => {
                end(&mut child);
                return Err(Error::Interrupted);
            }
        }
    };

    // Ctrl-C may end the program before this one has noted it.
    let status = child.wait()?;
    if stop.is_stopped() || status.signal() == Some(Signal::INT.as_raw()) {
        return Err(Error::Interrupted);
    }
    Ok(Output { status, stdout, stderr: messages.join().expect("reading does not panic")? })
}

/// As [`Command::status`], whose result this returns unless the measurement is interrupted.
pub(crate) fn status(command: &mut Command, stop: &Stop) -> Result<io::Result<ExitStatus>, Error> {
    let mut child = match spawn(command) {
        Ok(child) => child,
        Err(error) => return Ok(Err(error)),
    };
    loop {
        let ended = child.try_wait().transpose();
        // Ctrl-C may end the program before this one has noted it.
        if stop.is_stopped()
            || matches!(&ended, Some(Ok(status)) if status.signal() == Some(Signal::INT.as_raw()))
        {
            end(&mut child);
            return Err(Error::Interrupted);
        }
        match ended {
            Some(ended) => return Ok(ended),
            None => thread::sleep(STOPS_WITHIN),
        }
    }
}

/// Ends a program and all that it has started. SIGTERM comes first, so that a run removes its folders.
pub fn end(child: &mut Child) {
    let is_running = |child: &mut Child| matches!(child.try_wait(), Ok(None));
    for signal in [Signal::TERM, Signal::KILL] {
        if !is_running(child) {
            return;
        }
        for pid in family(Pid::from_child(child)) {
            // Fails if it has just ended.
            let _ = kill_process(pid, signal);
        }

        let sent = Instant::now();
        while is_running(child) && sent.elapsed() < ENDS_WITHIN {
            thread::sleep(Duration::from_millis(1));
        }
    }
}

/// A process and its descendants, parents first.
fn family(ancestor: Pid) -> Vec<Pid> {
    let all = processes::parents();
    let mut family = vec![ancestor];
    let mut next = 0;
    while let Some(&member) = family.get(next) {
        family.extend(all.iter().filter(|(_, parent)| *parent == member).map(|(process, _)| *process));
        next += 1;
    }
    family
}

fn read_all(pipe: Option<impl Read>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.map(|mut pipe| pipe.read_to_end(&mut bytes)).transpose()?;
    Ok(bytes)
}
