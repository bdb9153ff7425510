//! Calls of the command `docker`. All of them block.

use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use regatta_text::shell::quoted;
use rustix::process::{Pid, Signal, kill_process_group};

use super::error::DockerError;

/// How long an engine may take for a command, or for the start of a container.
pub(super) const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// The same for a command that is sent an image.
const IMPORT_WITHIN: Duration = Duration::from_secs(600);
/// How long a command is repeated that fails until the engine has finished something else.
const SETTLES_WITHIN: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A Docker engine.
#[derive(Debug, Clone)]
pub(super) struct Engine {
    /// Its context; the current one if absent.
    pub(super) context: Option<String>,
}

impl Engine {
    /// The command with these arguments, and all of its standard streams piped.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("docker");
        command.args(self.context.iter().map(|context| format!("--context={context}"))).args(arguments);
        // Ctrl-C reaches only the harness, which needs these commands to clean up.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        command
    }

    /// The same for a person to type.
    pub(super) fn text(&self, arguments: &[&str]) -> String {
        let context = self.context.iter().flat_map(|context| ["--context", context]);
        let words: Vec<String> =
            ["docker"].into_iter().chain(context).chain(arguments.iter().copied()).map(quoted).collect();
        words.join(" ")
    }

    /// Runs the command, and returns what it printed.
    pub(super) fn run(&self, arguments: &[&str]) -> Result<String, DockerError> {
        self.call(arguments, ANSWER_WITHIN, &|_| Ok(()))
    }

    /// Like [`run`](Self::run), for a command that reads an archive.
    pub(super) fn send(&self, arguments: &[&str], write: Writes<'_>) -> Result<String, DockerError> {
        self.call(arguments, IMPORT_WITHIN, write)
    }

    fn call(&self, arguments: &[&str], limit: Duration, write: Writes<'_>) -> Result<String, DockerError> {
        let failed = |reason: String| DockerError::Command { command: self.text(arguments), reason };
        let mut child = self.command(arguments).spawn().map_err(|error| failed(error.to_string()))?;
        let mut stdin = child.stdin.take().expect("it is piped");

        let ended = within(limit, Pid::from_child(&child), || {
            let written = write(&mut stdin);
            drop(stdin);
            (written, child.wait_with_output())
        });
        let (written, output) =
            ended.ok_or_else(|| failed(format!("no answer within {} s", limit.as_secs())))?;
        let output = output.map_err(|error| failed(error.to_string()))?;

        if !output.status.success() {
            return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        written.map_err(|error| failed(error.to_string()))?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

/// Writes the input of a command.
pub(super) type Writes<'a> = &'a dyn Fn(&mut dyn Write) -> io::Result<()>;

/// Does `work`, which waits for the process group `group`. If that takes too long, kills the group and returns `None`.
pub(super) fn within<T>(limit: Duration, group: Pid, work: impl FnOnce() -> T) -> Option<T> {
    let (working, done) = channel::<()>();
    thread::scope(|scope| {
        let is_late = scope.spawn(move || {
            done.recv_timeout(limit) == Err(RecvTimeoutError::Timeout)
                && kill_process_group(group, Signal::KILL).is_ok()
        });
        let result = work();
        drop(working);
        (!is_late.join().unwrap_or(false)).then_some(result)
    })
}

/// Repeats `attempt` while the engine refuses it, for a bounded time. An engine frees addresses, networks and volumes some
/// time after their containers have ended.
pub(super) fn patiently<T>(mut attempt: impl FnMut() -> Result<T, DockerError>) -> Result<T, DockerError> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Err(DockerError::Command { .. }) if begun.elapsed() < SETTLES_WITHIN => {
                thread::sleep(RETRY_PAUSE);
            }
            result => return result,
        }
    }
}

/// Does `work` for all items at the same time.
pub(super) fn each<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let work = &work;
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(move || work(item))).collect();
        let joined = threads.into_iter().map(thread::ScopedJoinHandle::join);
        joined.map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}
