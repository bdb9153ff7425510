//! Adds and removes processes and threads. A dying process is reaped at once, so nothing of it happens at a real time.

use super::call::Attempt;
use super::delivery::Signals;
use super::kernel::{Polling, Process, Thread};
use super::trace::Event;
use super::{Kernel, Place, ProcessId, Tracer};
use crate::threads::{Key, ThreadId};
use crate::traced::calls::{Credentials, Scheduling};
use crate::traced::host::{Status, Tracee, prepare_image};
use crate::traced::{ChildId, MachineId};

impl Kernel {
    /// The new process has stopped before its first instruction.
    pub(crate) fn add_process(&mut self, machine: MachineId, child: ChildId, tracee: Tracee) -> ProcessId {
        let id = ProcessId(self.next_id());
        let process = Process {
            machine,
            child,
            tracee,
            pid: 0,
            threads: Vec::new(),
            has_lost_main: false,
            vfork_parent: None,
            signals: Signals::default(),
            is_dumpable: true,
            calls: 0,
            calls_of_children: 0,
            refused: None,
            pidfd: tracee.pidfd(),
        };
        self.processes.push(id, process);

        let main = self.add_thread(id, tracee);
        self.process_mut(id).pid = self.thread(main).tid;
        if let Err(error) = self.process(id).pidfd {
            self.limit(main, format!("a process that the tracer cannot open ({error})"));
        }
        id
    }

    /// The new thread has stopped before its first instruction.
    pub(crate) fn add_thread(&mut self, process: ProcessId, tracee: Tracee) -> ThreadId {
        let status = Status::of(tracee);
        let spec = self.spec(self.machine_of(process));
        let id = self.threads.add_traced(spec.group, Some(thread_name(&status)));
        let thread = Thread {
            process,
            tracee,
            tid: status.inner_id(),
            place: Place::Free,
            registers: tracee.registers(),
            clear_at_exit: 0,
            scheduling: Scheduling::default(),
            credentials: Credentials::of(spec.layout.container.as_deref()),
            calls: 0,
            loops: Vec::new(),
            node: spec.name.clone(),
            attempt: Attempt::default(),
            may_have_signals: !status.pending().is_empty(),
            polling: Polling::default(),
        };
        self.note_start(self.machine_of(process), thread.tid);
        self.traced.push(id, thread);
        self.process_mut(process).threads.push(id);

        if self.traced.len() > THREADS_MAX {
            self.limit(id, format!("more than {THREADS_MAX} threads and processes at a time"));
        }
        id
    }

    /// The only thread of a process has left an `execve` that has succeeded.
    pub(crate) fn begin_program(&mut self, id: ProcessId) {
        let process = self.process_mut(id);
        let [main] = process.threads[..] else { unreachable!("`execve` ends all other threads") };
        process.has_lost_main = false;
        process.is_dumpable = true;
        process.refused = None;
        process.signals.fault_action = None;
        let Process { tracee, pid, machine, .. } = *process;

        // Whichever thread has made the call is the main thread now.
        let thread = self.thread_mut(main);
        thread.tracee = tracee;
        thread.tid = pid;
        thread.clear_at_exit = 0;
        thread.loops.clear();
        thread.credentials.execute();
        thread.registers = tracee.registers();
        self.threads.set_name(main, thread_name(&Status::of(tracee)));
        self.timers.remove_posix(id);
        self.release_vfork_parent(id);
        self.report.add_executable(tracee, &self.spec(machine).layout);

        let mut random = [0; 16];
        self.fill_random(&mut random);
        if let Err(error) = prepare_image(tracee, random, self.processor.traps_cpuid) {
            self.limit(main, format!("a program that cannot get the simulated clock ({error})"));
        }
    }

    /// A thread has been reaped.
    pub(crate) fn remove_thread(&mut self, id: ThreadId) {
        self.release_futexes(id);
        self.process_mut(self.thread(id).process).threads.retain(|other| *other != id);
        self.traced.remove(&id);
        self.threads.remove_traced(id);
    }

    /// Whether a thread has started a process with `vfork` that still uses its memory.
    pub(crate) fn has_vfork_child(&self, id: ThreadId) -> bool {
        self.processes.values().any(|process| process.vfork_parent == Some(id))
    }

    fn release_vfork_parent(&mut self, id: ProcessId) {
        if let Some(parent) = self.process_mut(id).vfork_parent.take() {
            self.wake(Key::Traced(parent));
        }
    }

    /// Why a process has ended, if that is neither its own doing nor that of the run.
    fn foreign_cause(&self, id: ProcessId, status: i32) -> Option<String> {
        let process = self.process(id);
        if status == 0 || process.signals.is_killed {
            return None;
        }
        if status == libc::SIGKILL {
            return Some("a `SIGKILL` from outside the run (the computer may lack memory)".to_owned());
        }
        let refusal = process
            .refused
            .filter(|it| !it.has_fallen_back && self.now_ns() - it.at_ns < GIVES_UP_WITHIN_NS)?;
        Some(format!("`{}` (the program has failed right after that call was refused)", refusal.name))
    }

    /// `None` if that is `init`. Linux is asked, because it gives an orphan a new parent.
    pub(super) fn parent_of(&self, id: ProcessId) -> Option<ProcessId> {
        let status = Status::of(self.process(id).tracee);
        self.processes_of(self.machine_of(id))
            .into_iter()
            .find(|it| status.is_child_of(self.process(*it).tracee))
    }
}

impl Tracer {
    /// Removes a process all of whose threads are dying.
    pub(super) fn reap(&mut self, id: ProcessId) {
        let Self { kernel, parts } = self;
        let Process { machine, child, pid, calls, calls_of_children, .. } = *kernel.process(id);
        let parent = kernel.parent_of(id);
        let is_orphan = parent.is_none() && kernel.is_left_in_group(id);
        let threads = kernel.process(id).threads.clone();

        // Linux reports the main thread last, with the status of the process.
        let mut status = 0;
        for thread in threads.iter().rev() {
            status = kernel.thread(*thread).tracee.reap();
        }
        kernel.log(threads[0], Event::Exit(status));
        if let Some(cause) = kernel.foreign_cause(id, status) {
            kernel.limit(threads[0], cause);
        }

        threads.into_iter().for_each(|thread| kernel.remove_thread(thread));
        kernel.timers.remove_all(id);
        kernel.release_vfork_parent(id);
        parts.exit(kernel, id);
        kernel.processes.remove(&id);

        // Linux has undone its operations on semaphores, and has signalled its parent and perhaps its children.
        kernel.wake(Key::SystemV);
        if let Some(parent) = parent {
            kernel.calls_of_ended(machine).insert(pid, calls + calls_of_children);
            kernel.has_signalled(parent, None, libc::SIGCHLD);
        }
        kernel.find_death_signals(machine);
        if let Some(init) = kernel.init(machine) {
            init.reap_children();
        }
        kernel.report_exit(child, id, status, is_orphan);
    }
}

pub(super) fn thread_name(status: &Status) -> String {
    format!("{} {}", status.name(), status.inner_id())
}

/// A program that needs a refused call ends without waiting for anything, but its threads may starve meanwhile.
const GIVES_UP_WITHIN_NS: u64 = 100_000_000;
/// They are real, so a program that starts them without end must not use up those of the computer.
const THREADS_MAX: usize = 4096;
