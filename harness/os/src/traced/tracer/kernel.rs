//! The tables of machines, processes and threads. Their keys count up within a run, so their order repeats.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::fd::{OwnedFd, RawFd};
use std::sync::Arc;
use std::time::Duration;

use regatta_types::random::Random;
use rustix::io::Errno;
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};

use super::call::Attempt;
use super::commands::Child;
use super::delivery::{Effect, Signals};
use super::spins::Loop;
use super::table::Table;
use super::trace::Event;
use super::traps::Processor;
use super::{Report, rules};
use crate::linked::Simulated;
use crate::threads::{Holder, Key, Limit, Stack, ThreadId, Threads};
use crate::traced::calls::{Credentials, Futexes, Scheduling, Timers};
use crate::traced::host::{
    Launcher, OwnTrap, Pinned, Puppet, Registers, SharedPage, Tracee, Watch, frames_of,
};
use crate::traced::{ChildId, MachineId, MachineSpec, Settings};

/// What the tracer keeps in place of Linux, apart from descriptors and files.
pub(crate) struct Kernel {
    pub(crate) system: Arc<dyn Simulated>,
    pub(crate) threads: Arc<Threads>,
    pub(crate) report: Arc<Report>,
    pub(crate) page: SharedPage,
    pub(crate) futexes: Futexes,
    pub(crate) timers: Timers,
    pub(super) settings: Settings,
    pub(super) machines: BTreeMap<MachineId, Machine>,
    pub(super) children: BTreeMap<ChildId, Child>,
    pub(super) processes: Table<ProcessId, Process>,
    pub(super) traced: Table<ThreadId, Thread>,
    /// What has to happen to processes before any thread runs again.
    pub(super) effects: VecDeque<(ProcessId, Effect)>,
    pub(super) processor: Processor,
    pub(super) launcher: Launcher,
    pub(super) watch: Watch,
    pub(crate) random: Random,
    /// Draws the uptime of each machine.
    pub(super) boots: Random,
    last_id: u64,
    _pinned: Option<Pinned>,
    pub(super) own_trap: Option<OwnTrap>,
}

pub(super) struct Machine {
    pub(super) spec: Arc<MachineSpec>,
    /// The parent of its commands and its orphans. It is `None` during the boot.
    pub(super) init: Option<Puppet>,
    /// What its monotonic clocks add to the time since the start of the run.
    pub(super) uptime_offset_ns: u64,
    /// The uptime at which each thread began, by its id in the machine. That outlasts the thread, which may be a zombie.
    pub(super) starts_ns: BTreeMap<i32, u64>,
    /// The calls of each zombie, with those of its children.
    pub(super) calls_of_ended: BTreeMap<i32, u64>,
}

/// Numbers the processes of a run. A number is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ProcessId(pub(super) u64);

pub(crate) struct Process {
    pub(crate) machine: MachineId,
    /// The command from which it descends.
    pub(crate) child: ChildId,
    /// Its main thread.
    pub(crate) tracee: Tracee,
    /// Within its machine.
    pub(crate) pid: i32,
    /// The main thread comes first.
    pub(crate) threads: Vec<ThreadId>,
    /// Whether the main thread has called `exit`, and is only kept until the other threads have ended.
    pub(crate) has_lost_main: bool,
    /// The thread that waits until this process has executed a program or has ended.
    pub(crate) vfork_parent: Option<ThreadId>,
    pub(crate) signals: Signals,
    /// What it believes. The tracer could not inspect a process that really was not dumpable.
    pub(crate) is_dumpable: bool,
    /// How many of its calls have stopped. That stands in for its processor time.
    pub(crate) calls: u64,
    /// Those of the children that it has waited for, and of theirs.
    pub(crate) calls_of_children: u64,
    pub(crate) refused: Option<Refusal>,
    pub(super) pidfd: Result<OwnedFd, Errno>,
}

/// A call that a process was refused, although it may have no other way.
#[derive(Clone, Copy)]
pub(crate) struct Refusal {
    pub(crate) name: &'static str,
    pub(crate) at_ns: u64,
    /// Whether it has used `epoll` since, and so has another way. libuv tries io_uring for each of its loops.
    pub(crate) has_fallen_back: bool,
}

pub(crate) struct Thread {
    pub(crate) process: ProcessId,
    pub(crate) tracee: Tracee,
    /// Within its machine.
    pub(crate) tid: i32,
    pub(crate) place: Place,
    /// As they were at the entry of its last call.
    pub(crate) registers: Registers,
    /// The futex that is cleared and woken at its end, or zero.
    pub(crate) clear_at_exit: u64,
    pub(crate) scheduling: Scheduling,
    pub(crate) credentials: Credentials,
    /// Its share of the calls of its process.
    pub(crate) calls: u64,
    /// The loops in which it waits without a call. Each has a breakpoint at its head.
    pub(super) loops: Vec<Loop>,
    pub(super) node: Arc<str>,
    pub(super) attempt: Attempt,
    /// False only if no signal is pending for it.
    pub(super) may_have_signals: bool,
    pub(super) polling: Polling,
}

/// Where a thread has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    /// It needs no answer, and can be resumed.
    Free,
    /// At a call that Linux has not begun.
    Entry,
    /// Within `clone` or `execve`.
    Inside,
    /// Linux has left the call, or another call in its place. The thread has no answer yet.
    Exit,
}

/// What a thread has done since it has last waited for something.
#[derive(Default)]
pub(super) struct Polling {
    pub(super) calls: u64,
    pub(super) yields: u32,
    /// If its last turn has ended in a spin, how many steps were enough to show that.
    pub(super) spin_steps: Option<usize>,
    /// The processor time that its spins have cost it and the tracer since its last call.
    pub(super) spun: Duration,
}

impl Kernel {
    pub(crate) fn new(
        system: Arc<dyn Simulated>,
        threads: Arc<Threads>,
        seed: u64,
        settings: Settings,
    ) -> io::Result<Self> {
        // The tracer holds a descriptor for each process, and for each pipe of each program.
        crate::platform::allow_many_files();
        let watch = Watch::start()?;
        let pinned = Pinned::on_free_core();
        let page = SharedPage::new()?;
        let mut launcher = Launcher::start(&page, &rules::filter())?;
        let traps_cpuid = !settings.leaves_cpuid && launcher.set_cpuid_trap(settings.may_handle_faults);
        let own_trap = if settings.may_handle_faults { OwnTrap::start(traps_cpuid) } else { None };

        Ok(Self {
            system,
            report: Arc::new(Report::new(settings.keeps_whole_trace)),
            page,
            futexes: Futexes::default(),
            timers: Timers::new(&threads),
            threads,
            machines: BTreeMap::new(),
            children: BTreeMap::new(),
            processes: Table::new(),
            traced: Table::new(),
            effects: VecDeque::new(),
            processor: Processor::new(traps_cpuid),
            settings,
            launcher,
            watch,
            random: Random::apart(seed, "programs"),
            boots: Random::apart(seed, "boots"),
            last_id: 0,
            _pinned: pinned,
            own_trap,
        })
    }

    /// Wakes all threads that wait for a key.
    pub(crate) fn wake(&mut self, key: Key) {
        self.threads.wake(key, usize::MAX);
    }

    pub(crate) fn fill_random(&mut self, bytes: &mut [u8]) {
        for chunk in bytes.chunks_mut(size_of::<u64>()) {
            chunk.copy_from_slice(&self.random.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    /// Tells the user what limits the worth of the run.
    pub(crate) fn note(&mut self, sentence: String) {
        self.report.note(sentence);
    }

    /// A thread has done something that is not modelled. No program runs from now on.
    pub(crate) fn limit(&mut self, id: ThreadId, call: String) {
        self.limit_with_remedy(id, call, LIMIT_REMEDY);
    }

    pub(super) fn limit_with_remedy(&mut self, id: ThreadId, call: String, remedy: &'static str) {
        let (caller, frames) = match self.traced.get(&id) {
            Some(thread) => {
                self.log(id, Event::Limit);
                let name = self.threads.name_of(id);
                (Holder { node: thread.node.clone(), name, kernel_id: None }, frames_of(thread.tracee))
            }
            None => (
                Holder { node: "the harness".into(), name: "the tracer".to_owned(), kernel_id: None },
                Vec::new(),
            ),
        };
        let limit = Limit { call, remedy, caller, stack: Stack::OfProgram(frames) };
        self.threads.set_limit(self.report.limit.get_or_init(|| limit).clone());
        self.report.halt();
    }

    /// Adds a line to the trace.
    pub(super) fn log(&self, id: ThreadId, event: Event) {
        let thread = self.thread(id);
        self.report.trace().push(self.now_ns(), &thread.node, thread.tid, event);
    }

    pub(super) fn report_progress(&self) {
        self.settings.on_progress.iter().for_each(|report| report());
    }

    pub(super) const fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn spec(&self, machine: MachineId) -> &Arc<MachineSpec> {
        &self.machines[&machine].spec
    }

    #[inline]
    pub(crate) fn thread(&self, id: ThreadId) -> &Thread {
        &self.traced[&id]
    }

    #[inline]
    pub(crate) fn thread_mut(&mut self, id: ThreadId) -> &mut Thread {
        self.traced.get_mut(&id).expect("a thread is known until it is reaped")
    }

    #[inline]
    pub(crate) fn process(&self, id: ProcessId) -> &Process {
        &self.processes[&id]
    }

    #[inline]
    pub(crate) fn process_mut(&mut self, id: ProcessId) -> &mut Process {
        self.processes.get_mut(&id).expect("a process is known until it is reaped")
    }

    /// The living processes of a machine, oldest first.
    pub(crate) fn processes_of(&self, machine: MachineId) -> Vec<ProcessId> {
        self.processes.iter().filter(|(_, it)| it.machine == machine).map(|(id, _)| *id).collect()
    }

    /// The living thread that has this id within a machine.
    pub(crate) fn find_thread(&self, machine: MachineId, tid: i32) -> Option<ThreadId> {
        self.traced
            .iter()
            .find(|(_, it)| it.tid == tid && self.machine_of(it.process) == machine)
            .map(|(id, _)| *id)
    }

    #[inline]
    pub(crate) fn machine_of(&self, process: ProcessId) -> MachineId {
        self.process(process).machine
    }

    pub(crate) fn pid(&self, process: ProcessId) -> i32 {
        self.process(process).pid
    }

    pub(crate) fn thread_count(&self, process: ProcessId) -> usize {
        let process = self.process(process);
        if process.has_lost_main { process.threads.len() - 1 } else { process.threads.len() }
    }

    /// Gives the tracer a duplicate of a descriptor of a process.
    pub(crate) fn duplicate_of(&self, process: ProcessId, number: RawFd) -> Result<OwnedFd, Errno> {
        let pidfd = self.process(process).pidfd.as_ref().map_err(|error| *error)?;
        pidfd_getfd(pidfd, number, PidfdGetfdFlags::empty())
    }
}

const LIMIT_REMEDY: &str = "turn that off in the program's settings";
