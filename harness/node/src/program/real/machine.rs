//! Starts commands as children of the node's own process, and signals their groups.

use std::any::Any;
use std::ffi::OsString;
use std::io::{self, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{OptionFuture, join3};
use regatta_os::traced::PROJECT;
use regatta_scenario::Scenario;
use regatta_text::files;
use rustix::process::{
    Pid, Signal, WaitOptions, kill_process, kill_process_group, test_kill_process_group, waitpgid,
};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::adoption::Adoption;
use super::image::ImageRoot;
use super::processes::Processes;
use super::spent::SpentTime;
use super::timed_output::TimedOutput;
use crate::behaviour::Lines;
use crate::behaviour::machine::{Command, Group, Machine, Spawned, Stdout};
use crate::behaviour::{Setup, SharedState};
use crate::image::Defaults;
use crate::program::files::CommandFiles;

/// The variables that a command gets from the harness. Others would make a run depend on the shell that has started it.
const INHERITED: [&str; 3] = ["PATH", "HOME", "LANG"];
const NODE_OPTIONS: &str = "NODE_OPTIONS";
/// As much as a buffered reader of the standard library takes.
const READ_BYTES: usize = 8 << 10;

/// The namespaces that this process is in.
#[derive(Debug)]
struct RealMachine(Option<ImageRoot>);

pub(super) struct RealGroup {
    pub(super) id: Pid,
    history: Option<Arc<TimedOutput>>,
}

impl Setup {
    /// What runs the commands of its node.
    pub(crate) fn machine(&self) -> &dyn Machine {
        static WITHOUT_IMAGE: RealMachine = RealMachine(None);
        self.own_machine.as_deref().unwrap_or(&WITHOUT_IMAGE)
    }
}

/// The machine of a node in namespaces, if that node runs an image.
pub(crate) fn machine_with_image(
    scenario: &Scenario,
    shared: &SharedState,
    node: &str,
) -> Option<Arc<dyn Machine>> {
    scenario.images().find(|(of, ..)| *of == node)?;
    let image = shared.folders.root().and_then(|all_data| ImageRoot::read(&all_data, node));
    Some(Arc::new(RealMachine(Some(image.expect("the harness has written it before it started the node")))))
}

impl Machine for RealMachine {
    fn spawn(
        &self,
        Command { arguments, env, stdout, stderr }: Command,
        setup: &Setup,
    ) -> io::Result<Spawned> {
        let mut command = tokio::process::Command::new(&arguments[0]);
        command.args(&arguments[1..]).current_dir(setup.data_path()).process_group(0).env_clear();
        if let Some(image) = &self.0 {
            image.confine(&mut command)?;
        } else {
            command.envs(INHERITED.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
        }
        command.envs(env.iter().cloned()).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let (stdout, history) = match stdout {
            Stdout::Lines(lines) => (Some(lines), None),
            Stdout::History(history) => {
                let (output, socket) = TimedOutput::new(history, setup.shared.recorder.clone())?;
                command.stdout(socket).env(NODE_OPTIONS, node_options(&env, setup)?);
                (None, Some(Arc::new(output)))
            }
        };

        let mut process = command.spawn()?;
        let id = process.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        let output = join3(
            read(process.stdout.take().zip(stdout)),
            read(process.stderr.take().zip(Some(stderr))),
            OptionFuture::from(history.clone().map(|history| async move { history.follow().await })),
        );
        Ok(Spawned {
            group: Arc::new(RealGroup { id: id.expect("nothing has waited for it yet"), history }),
            exit: Box::pin(async move { process.wait().await }),
            output: Box::pin(output.map(drop)),
        })
    }

    fn spawn_program(&self, command: Command, setup: &Setup) -> io::Result<Spawned> {
        let spent = SpentTime::of(&setup.shared.folders.root()?, &setup.node);
        let spawned = self.spawn(command, setup)?;
        Ok(Spawned { exit: spent.add_at(spawned.exit), ..spawned })
    }

    fn image(&self) -> Option<&Defaults> {
        self.0.as_ref().map(|image| &image.defaults)
    }

    fn seen(&self, path: PathBuf) -> PathBuf {
        self.0.as_ref().map(|image| image.seen(&path)).unwrap_or(path)
    }

    fn project(&self) -> io::Result<PathBuf> {
        if self.0.is_some() {
            return Ok(PROJECT.into());
        }
        let project = files::project();
        if project.as_os_str().is_empty() { std::env::current_dir() } else { Ok(project) }
    }

    fn log(&self, line: &str) {
        let _harness_is_gone = io::stderr().write_all(line.as_bytes());
    }

    fn memory_kib(&self) -> u64 {
        Processes::all().memory_kib()
    }
}

impl Group for RealGroup {
    fn signal(&self, signal: Signal) {
        let _ended = kill_process_group(self.id, signal);
    }

    fn signal_first(&self, signal: Signal) {
        // While its group has a member, no other process can have its id.
        if self.has_processes() {
            let _ended = kill_process(self.id, signal);
        }
    }

    fn kill_one(&self, choice: u64) -> Option<String> {
        Processes::of_group(self.id).kill_one(choice)
    }

    fn pause(&self, paused: bool) {
        if paused {
            Processes::stop(|| Processes::of_group(self.id));
        } else {
            Processes::of_group(self.id).signal(Signal::CONT);
        }
    }

    fn kill(&self) {
        // They are stopped first, so that none forks meanwhile.
        Processes::stop(|| Processes::of_group(self.id)).signal(Signal::KILL);
    }

    fn has_processes(&self) -> bool {
        test_kill_process_group(self.id).is_ok()
    }

    fn adopt_orphans(&self) -> Option<Box<dyn Any + Send>> {
        Some(Box::new(Adoption::begin()))
    }

    fn take_orphans(&self) -> Vec<ExitStatus> {
        let ended = std::iter::from_fn(|| waitpgid(self.id, WaitOptions::NOHANG).ok().flatten());
        ended.map(|(_, status)| ExitStatus::from_raw(status.as_raw())).collect()
    }

    fn drain(&self) {
        self.history.iter().for_each(|history| history.drain());
    }
}

/// The options that let Node.js print to the socket, also below a script or `npm`, followed by those of the file.
///
/// Node.js writes only to stream sockets (`uv_guess_handle` of libuv), which do not keep the time of each write.
fn node_options(env: &[(OsString, OsString)], setup: &Setup) -> io::Result<OsString> {
    let script = setup.machine().seen(CommandFiles::open(&setup.shared)?.script_for_node_js()?);
    let mut options = OsString::from(format!("--require {} ", json!(script.to_string_lossy())));
    options.extend(env.iter().rfind(|(name, _)| name == NODE_OPTIONS).map(|(_, value)| value.as_os_str()));
    Ok(options)
}

async fn read(output: Option<(impl AsyncRead + Unpin, Lines)>) {
    let Some((mut pipe, mut lines)) = output else { return };
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(bytes @ 1..) = pipe.read(&mut buffer).await {
        lines.write(&buffer[..bytes]);
    }
}
