//! What the life cycle of a program needs of its world: a machine that starts commands, and the processes of each command.
//!
//! No process id passes this interface. The ids of a simulation are virtual, and must never reach the host's `kill`.

use std::any::Any;
use std::ffi::OsString;
use std::fmt::Debug;
use std::io;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use rustix::process::Signal;

use super::lines::Lines;
use super::setup::Setup;
use crate::image::Defaults;

/// One start of a node, as its commands see it.
pub(crate) trait Machine: Debug + Send + Sync {
    /// Starts a command as a new process group: in the node's data folder, or in the working folder of its image.
    fn spawn(&self, command: Command, setup: &Setup) -> io::Result<Spawned>;

    /// Like [`spawn`](Self::spawn), for a command whose processor time still counts for the node after its end.
    fn spawn_program(&self, command: Command, setup: &Setup) -> io::Result<Spawned> {
        self.spawn(command, setup)
    }

    /// What its commands get from the node's image, if it has one.
    fn image(&self) -> Option<&Defaults>;

    /// Where commands find the project.
    fn project(&self) -> io::Result<PathBuf>;

    /// Where commands find this path below the root of the data folders.
    fn seen(&self, path: PathBuf) -> PathBuf;

    /// Changes the node's data folder, and keeps a power cut from undoing anything that the folder then holds.
    fn change_durably(&self, change: &mut dyn FnMut() -> io::Result<()>) -> io::Result<()> {
        change()
    }

    /// Fills the data folder with what this program's set-up has left before, if that is kept. Returns how long it took then.
    fn restore_set_up(&self, _setup: &Setup) -> io::Result<Option<Duration>> {
        Ok(None)
    }

    /// A fault has set the node's wall clock.
    fn clock_has_changed(&self) {}

    /// Adds a line, with its line break, to the node's log.
    fn log(&self, line: &str);

    /// The memory of all commands.
    fn memory_kib(&self) -> u64;
}

/// The process group of a command. Acting on a group that has ended does nothing.
pub(crate) trait Group: Any + Send + Sync {
    fn signal(&self, signal: Signal);

    /// Signals only the process that the command has started.
    fn signal_first(&self, signal: Signal);

    /// Kills one of its members or their descendants, which the number chooses. Returns the name of that process.
    fn kill_one(&self, choice: u64) -> Option<String>;

    /// Stops its members and their descendants, or lets them go on.
    fn pause(&self, paused: bool);

    /// Kills its members and their descendants, so that none reacts to the end of another.
    fn kill(&self);

    fn has_processes(&self) -> bool;

    /// Keeps the statuses of the members that outlive their parents, while the result lives.
    fn adopt_orphans(&self) -> Option<Box<dyn Any + Send>> {
        None
    }

    /// The statuses of those that have ended since the last call. Call it only after the exit of the first process.
    fn take_orphans(&self) -> Vec<ExitStatus>;

    /// Records the operations that it has printed so far.
    fn drain(&self) {}
}

/// A command whose placeholders are filled in.
pub(crate) struct Command {
    /// The program, and then its arguments. Never empty.
    pub(crate) arguments: Vec<OsString>,
    /// The variables of the image and of the file. Without an image, the machine adds a few. Of two with one name, the later one counts.
    pub(crate) env: Vec<(OsString, OsString)>,
    pub(crate) stdout: Stdout,
    pub(crate) stderr: Lines,
}

/// What takes the standard output of a command.
pub(crate) enum Stdout {
    Lines(Lines),
    History(TimedWrites),
}

/// Takes each write of a client by itself, with its time since the run's start.
pub(crate) type TimedWrites = Box<dyn Fn(&[u8], Duration) + Send + Sync>;

/// Waits for the end of a process.
pub(crate) type Exit = BoxFuture<'static, io::Result<ExitStatus>>;

/// A command that has started.
pub(crate) struct Spawned {
    pub(crate) group: Arc<dyn Group>,
    /// The status of its first process.
    pub(crate) exit: Exit,
    /// Passes its two outputs on, and ends when both are closed.
    pub(crate) output: BoxFuture<'static, ()>,
}
