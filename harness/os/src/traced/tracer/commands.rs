//! Starts a command on a machine, and reports its output and its end.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::ExitStatus;
use std::task::{Poll, Waker};

use rustix::io::Errno;

use super::kernel::Process;
use super::lives::thread_name;
use super::{Kernel, ProcessId, Tracer};
use crate::traced::host::{Status, Tracee};
use crate::traced::{ChildId, Command, MachineId, Puppet, SignalSet, Sink, Stream};

/// A command that has been started and not released.
pub(super) struct Child {
    first: ProcessId,
    /// The first process also names the process group, even after its end.
    group: Tracee,
    status: Option<ExitStatus>,
    /// How the members of its group have ended that have outlived their parents and the first process.
    orphans: Vec<ExitStatus>,
    waker: Option<Waker>,
    /// For each [`Stream`], while a process descends from the command.
    sinks: Option<[Sink; 2]>,
}

impl Tracer {
    pub(crate) fn spawn(&mut self, machine: MachineId, command: Command) -> io::Result<ChildId> {
        let Self { kernel, parts } = self;
        let Command { arguments, env, stdout, stderr } = command;
        let env = kernel.processor.variables().chain(env).collect();

        let mut puppet = kernel.init(machine).ok_or_else(|| io::Error::other("its node is down"))?.fork(0)?;
        let id = ChildId(kernel.next_id());
        let first = kernel.add_process(machine, id, puppet.tracee);
        let child = Child {
            first,
            group: puppet.tracee,
            status: None,
            orphans: Vec::new(),
            waker: None,
            sinks: Some([stdout, stderr]),
        };
        kernel.children.insert(id, child);

        let started = parts
            .spawn(kernel, first, id, &mut puppet)
            .and_then(|()| Ok(execute(&mut puppet, &arguments, &env)?));
        if started.is_ok() {
            kernel.begin_program(first);
            parts.exec(kernel, first);
        } else {
            kernel.children.remove(&id);
            kernel.send(first, libc::SIGKILL);
        }
        self.settle();
        started.map(|()| id)
    }

    pub(crate) fn signal_all(&mut self, processes: Vec<ProcessId>, signal: i32) {
        for process in processes {
            self.kernel.send(process, signal);
        }
        self.settle();
    }

    pub(crate) fn kill_one(&mut self, child: ChildId, choice: u64) -> Option<String> {
        let all = self.kernel.descendants_of(child);
        let chosen = all[choice.checked_rem(all.len() as u64)? as usize];
        let name = thread_name(&Status::of(self.kernel.process(chosen).tracee));
        self.signal_all(vec![chosen], libc::SIGKILL);
        Some(name)
    }

    pub(crate) fn release(&mut self, child: ChildId) {
        self.signal_all(self.kernel.group_of(child), libc::SIGKILL);
        self.kernel.children.remove(&child);
    }
}

impl Kernel {
    /// The output of a released command has no reader.
    pub(crate) fn print(&mut self, child: ChildId, stream: Stream, bytes: &[u8]) {
        if let Some(Child { sinks: Some(sinks), .. }) = self.children.get_mut(&child) {
            sinks[stream as usize](bytes);
        }
    }

    pub(crate) fn poll_exit(&mut self, child: ChildId, waker: &Waker) -> Poll<ExitStatus> {
        let Some(child) = self.children.get_mut(&child) else { return Poll::Pending };
        child.waker = Some(waker.clone());
        child.status.map_or(Poll::Pending, Poll::Ready)
    }

    /// The living processes in the process group of a command.
    pub(crate) fn group_of(&self, child: ChildId) -> Vec<ProcessId> {
        let Some(Child { group, .. }) = self.children.get(&child) else { return Vec::new() };
        self.descendants_of(child)
            .into_iter()
            .filter(|id| self.process(*id).tracee.group() == Some(*group))
            .collect()
    }

    /// The first process of a command, unless it has ended.
    pub(crate) fn first_of(&self, child: ChildId) -> Vec<ProcessId> {
        Vec::from_iter(
            self.children.get(&child).map(|it| it.first).filter(|id| self.processes.contains_key(id)),
        )
    }

    pub(crate) fn descendants_of(&self, child: ChildId) -> Vec<ProcessId> {
        self.processes.iter().filter(|(_, it)| it.child == child).map(|(id, _)| *id).collect()
    }

    pub(crate) fn take_orphans(&mut self, child: ChildId) -> Vec<ExitStatus> {
        self.children.get_mut(&child).map(|it| std::mem::take(&mut it.orphans)).unwrap_or_default()
    }

    /// Whether a process without a parent is a member of its command's group, and has outlived the first process.
    pub(super) fn is_left_in_group(&self, process: ProcessId) -> bool {
        let Process { child, tracee, .. } = self.process(process);
        self.children.get(child).is_some_and(|it| it.status.is_some() && tracee.group() == Some(it.group))
    }

    /// A process that descends from a command has been removed.
    pub(super) fn report_exit(&mut self, id: ChildId, process: ProcessId, status: i32, is_orphan: bool) {
        let Some(child) = self.children.get_mut(&id) else { return };
        if self.processes.values().all(|it| it.child != id) {
            child.sinks = None;
        }
        // After a limit, the end of a program must not be taken for its failure.
        if child.first == process && !self.report.is_halted() {
            child.status = Some(ExitStatus::from_raw(status));
            child.waker.take().into_iter().for_each(Waker::wake);
        } else if is_orphan && !self.report.is_halted() {
            child.orphans.push(ExitStatus::from_raw(status));
        }
    }
}

/// Searches the program as `execvp` does, but among the files of the machine.
fn execute(
    puppet: &mut Puppet,
    arguments: &[OsString],
    env: &BTreeMap<OsString, OsString>,
) -> Result<(), Errno> {
    let program = arguments.first().filter(|it| !it.is_empty()).ok_or(Errno::NOENT)?;
    let candidates: Vec<PathBuf> = if program.as_bytes().contains(&b'/') {
        vec![program.into()]
    } else {
        let folders = env.get(OsStr::new("PATH")).map_or(OsStr::new(DEFAULT_PATH), |path| path);
        std::env::split_paths(folders).map(|folder| folder.join(program)).collect()
    };

    let variables: Vec<OsString> =
        env.iter().map(|(name, value)| [&**name, value].join(OsStr::new("="))).collect();
    let arguments = place_list(puppet, arguments)?;
    let variables = place_list(puppet, &variables)?;
    puppet.call(libc::SYS_setpgid, &[])?;
    puppet.tracee.set_mask(SignalSet::EMPTY);

    let mut error = Errno::NOENT;
    for path in candidates {
        match puppet.call(libc::SYS_execve, &[path.as_path().into(), arguments.into(), variables.into()]) {
            Err(Errno::NOENT | Errno::NOTDIR) => {}
            Err(Errno::ACCESS) => error = Errno::ACCESS,
            result => return result.map(drop),
        }
    }
    Err(error)
}

/// Returns the address of a list of C strings that ends with a null pointer.
fn place_list(puppet: &mut Puppet, texts: &[OsString]) -> Result<u64, Errno> {
    let mut pointers = Vec::new();
    for text in texts {
        if text.as_bytes().contains(&0) {
            return Err(Errno::INVAL);
        }
        pointers.extend(puppet.place(text.as_bytes())?.to_le_bytes());
    }
    pointers.extend(0_u64.to_le_bytes());
    puppet.place(&pointers)
}

/// That of glibc's `execvp`.
const DEFAULT_PATH: &str = "/bin:/usr/bin";
