//! Starts a command in the node's data folder, and reads its output until it ends.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write as _};
use std::pin::pin;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join;
use parking_lot::Mutex;
use regatta_scenario::model::CommandLine;
use regatta_text::name_text;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio::process::Command;
use tokio::time::timeout;

use super::template::fill;
use crate::behaviour::Setup;

/// The variables that a command gets from the harness. Others would make a run depend on the shell that has started it.
const INHERITED: [&str; 4] = ["PATH", "HOME", "LANG", "TMPDIR"];
/// A longer line is split.
const LINE_BYTES_MAX: u64 = 16 << 10;
/// How many lines of a command that has failed are shown.
const LAST_LINES: usize = 5;
/// How long the output may go on after the exit. A process that the command has left behind keeps its pipes open.
const OUTPUT_WITHIN: Duration = Duration::from_millis(200);

/// A command that runs. Dropping it kills its process group.
pub(super) struct Child {
    /// Its first word, for messages.
    pub(super) name: String,
    pub(super) group: Pid,
    process: tokio::process::Child,
}

/// The end of a command's output.
#[derive(Default)]
pub(super) struct LastLines(Mutex<VecDeque<String>>);

impl Child {
    /// # Errors
    /// Why it has not started.
    pub(super) fn start(line: &CommandLine, stdout: Stdio, setup: &Setup) -> Result<Self, String> {
        let words: Vec<_> = line.arguments.iter().map(|it| fill(it, setup)).collect::<Result<_, _>>()?;
        let (program, arguments) = words.split_first().ok_or("the command is empty")?;
        let name = name_text(program);

        let mut command = Command::new(program);
        command.args(arguments).current_dir(setup.data_path()).process_group(0).env_clear();
        command.envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        for (name, value) in line.env.iter() {
            command.env(name, fill(value, setup)?);
        }
        command.stdin(Stdio::null()).stdout(stdout).stderr(Stdio::piped());

        let process = command.spawn().map_err(|error| match error.kind() {
            ErrorKind::NotFound if name.contains('/') => {
                format!(
                    "`{name}` is not found; a path starts at the node's data folder, or at `{{{{project}}}}`"
                )
            }
            ErrorKind::NotFound => format!("`{name}` is not found; install it, or add its folder to PATH"),
            _ => format!("`{name}` cannot be started: {error}"),
        })?;
        let pid = process.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        Ok(Self { name, group: pid.expect("nothing has waited for it yet"), process })
    }

    /// Passes on each line of the two outputs, with its line break, until they are closed.
    pub(super) fn output<O: FnMut(&str), E: FnMut(&str)>(
        &mut self,
        on_stdout: O,
        on_stderr: E,
    ) -> impl Future<Output = ()> + use<O, E> {
        let (stdout, stderr) = (self.process.stdout.take(), self.process.stderr.take());
        join(read(stdout, on_stdout), read(stderr, on_stderr)).map(drop)
    }

    /// # Errors
    /// Its status is not known.
    pub(super) async fn exit(&mut self) -> Result<ExitStatus, String> {
        self.process.wait().await.map_err(|error| format!("the status of `{}` is lost: {error}", self.name))
    }

    /// Passes on its [`output`](Self::output) until it has exited.
    ///
    /// # Errors
    /// Its status is not known.
    pub(super) async fn finish(
        mut self,
        on_stdout: impl FnMut(&str),
        on_stderr: impl FnMut(&str),
    ) -> Result<ExitStatus, String> {
        let mut output = pin!(self.output(on_stdout, on_stderr));
        tokio::select! {
            status = self.exit() => {
                let _is_kept_open = timeout(OUTPUT_WITHIN, output).await;
                status
            }
            () = &mut output => self.exit().await,
        }
    }

    pub(super) fn signal(&self, signal: Signal) {
        let _ended = kill_process_group(self.group, signal);
    }

    /// Whether its process, or one that it has started, is still in its group.
    pub(super) fn has_processes(&self) -> bool {
        test_kill_process_group(self.group).is_ok()
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

impl LastLines {
    pub(super) fn push(&self, line: &str) {
        let mut lines = self.0.lock();
        lines.extend(Some(line.trim_end()).filter(|line| !line.is_empty()).map(str::to_owned));
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    }

    /// Like [`push`](Self::push), and writes the line to the node's log.
    pub(super) fn log(&self, line: &str, setup: &Setup) {
        let at = setup.shared.recorder.now().as_secs_f64();
        let entry = format!("{at:10.6} {}: {}\n", setup.label, line.trim_end());
        let _harness_is_gone = std::io::stderr().write_all(entry.as_bytes());
        self.push(line);
    }

    /// A message, and below it the lines.
    pub(super) fn below(&self, message: String) -> String {
        self.0.lock().iter().fold(message, |text, line| text + "\n" + line)
    }
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, mut on_line: impl FnMut(&str)) {
    let Some(mut reader) = pipe.map(BufReader::new) else { return };
    let mut line = Vec::new();
    while let Ok(1..) = (&mut reader).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await {
        on_line(&String::from_utf8_lossy(&line));
        line.clear();
    }
}
