//! What a simulation holds of its programs. Each method hands over to the tracer, with the real clocks.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::task::{Context, Poll};
use std::thread;

use super::host::try_tracing;
use super::tracer::{Kernel, Report, Tracer};
use super::{ChildId, Command, MachineId, MachineSpec, Parts, Settings, Unsupported};
use crate::allocation::uncounted;
use crate::files::Files;
use crate::linked::{Simulated, real};
use crate::threads::{AwaitedCalls, Limit, TakesTurns, Threads, Turn};

/// Whether this computer can run programs in a simulation. The first call tries it.
///
/// # Errors
/// What is forbidden or missing, with the remedy.
pub fn support() -> Result<(), Unsupported> {
    static SUPPORT: OnceLock<Result<(), Unsupported>> = OnceLock::new();
    real(|| SUPPORT.get_or_init(try_tracing).clone())
}

/// The programs of one simulation. They run whenever its [`Threads`] do.
///
/// A method that is given a machine or a command which has ended does nothing.
pub struct Programs {
    /// `None` after the shutdown.
    tracer: Mutex<Option<Tracer>>,
    /// Linux lets only this thread trace the programs.
    owner: thread::ThreadId,
    report: Arc<Report>,
}

/// For the simulation's thread, between turns.
impl Programs {
    /// Makes the calling thread the tracer, and pins it to one core.
    ///
    /// Call this before [`follow_raw_calls`](crate::linked::follow_raw_calls), whose filter programs must not inherit.
    ///
    /// # Errors
    /// Tracing is [not supported](support), or the computer has run out of processes or descriptors.
    pub fn new(
        system: Arc<dyn Simulated>,
        threads: Arc<Threads>,
        files: Arc<Files>,
        seed: u64,
        settings: Settings,
    ) -> io::Result<Arc<Self>> {
        real(|| {
            let kernel = Kernel::new(system, threads.clone(), seed, settings)?;
            let parts = Parts::new(&kernel, files)?;
            let report = kernel.report.clone();

            let tracer = Mutex::new(Some(Tracer { kernel, parts }));
            let programs = Arc::new(Self { tracer, owner: thread::current().id(), report });
            threads.set_tracer(Arc::<Self>::downgrade(&programs));
            Ok(programs)
        })
    }

    /// Starts a machine, so far without a program.
    ///
    /// # Errors
    /// Its namespaces or mounts cannot be made. Nothing of it is left then.
    pub fn boot(&self, spec: MachineSpec) -> io::Result<MachineId> {
        self.with(|tracer| tracer.boot(spec)).unwrap_or_else(|| Err(io::Error::other("the run has ended")))
    }

    /// Ends a machine with all its processes. Their sockets close as after `SIGKILL`.
    pub fn kill(&self, machine: MachineId) {
        self.with(|tracer| tracer.halt(machine));
    }

    /// Stops all threads of a machine, or lets them go on. No parent is told, but the waits fail that `SIGSTOP` would end.
    pub fn pause(&self, machine: MachineId, is_paused: bool) {
        self.with(|tracer| tracer.kernel.pause(machine, is_paused));
    }

    /// The wall clock of a machine has jumped, so a wait for a time of day may be over.
    pub fn clock_has_changed(&self, machine: MachineId) {
        self.with(|tracer| tracer.clock_has_changed(machine));
    }

    /// The resident memory of a machine's processes. It is real, so it differs between runs.
    pub fn memory_kib(&self, machine: MachineId) -> u64 {
        self.with(|tracer| tracer.kernel.memory_kib(machine)).unwrap_or(0)
    }

    /// Whether no process of any command is left on a machine.
    pub fn is_empty(&self, machine: MachineId) -> bool {
        self.with(|tracer| tracer.kernel.processes_of(machine).is_empty()).unwrap_or(true)
    }

    /// Starts a command.
    ///
    /// # Errors
    /// Those of `execve`, or the machine has ended. No instruction of the program has run then.
    pub fn spawn(&self, machine: MachineId, command: Command) -> io::Result<ChildId> {
        self.with(|tracer| tracer.spawn(machine, command))
            .unwrap_or_else(|| Err(io::Error::other("the run has ended")))
    }

    /// The status of a command's first process. A command that is released, or whose run has ended, stays pending.
    pub fn poll_exit(&self, child: ChildId, context: &mut Context<'_>) -> Poll<ExitStatus> {
        self.with(|tracer| tracer.kernel.poll_exit(child, context.waker())).unwrap_or(Poll::Pending)
    }

    /// Sends a signal to the process group of a command.
    pub fn signal(&self, child: ChildId, signal: i32) {
        self.with(|tracer| tracer.signal_all(tracer.kernel.group_of(child), signal));
    }

    /// Sends a signal to the first process of a command.
    pub fn signal_first(&self, child: ChildId, signal: i32) {
        self.with(|tracer| tracer.signal_all(tracer.kernel.first_of(child), signal));
    }

    /// Kills one of the processes that descend from a command, which the number chooses. Returns its name.
    pub fn kill_one(&self, child: ChildId, choice: u64) -> Option<String> {
        self.with(|tracer| tracer.kill_one(child, choice)).flatten()
    }

    /// Since when each waiting thread is in its call, and which thread holds the lock that it wants.
    pub fn awaited_calls(&self) -> AwaitedCalls {
        self.with(|tracer| tracer.kernel.awaited_calls()).unwrap_or_default()
    }

    /// Sends a signal to all processes that descend from a command, also to those that have left its group.
    pub fn signal_descendants(&self, child: ChildId, signal: i32) {
        self.with(|tracer| tracer.signal_all(tracer.kernel.descendants_of(child), signal));
    }

    /// Whether a process is left in the process group of a command.
    pub fn has_processes(&self, child: ChildId) -> bool {
        self.with(|tracer| !tracer.kernel.group_of(child).is_empty()).unwrap_or(false)
    }

    /// How the members of a command's group have ended that have outlived their parents and its first process, since the last call.
    pub fn take_orphans(&self, child: ChildId) -> Vec<ExitStatus> {
        self.with(|tracer| tracer.kernel.take_orphans(child)).unwrap_or_default()
    }

    /// Kills the process group of a command, and forgets the command.
    pub fn release(&self, child: ChildId) {
        self.with(|tracer| tracer.release(child));
    }

    /// Ends all machines, and gives the thread its cores back. The reports stay.
    pub fn shut_down(&self) {
        self.with(Tracer::halt_all);
        real(|| drop(self.tracer.lock().unwrap_or_else(PoisonError::into_inner).take()));
    }

    fn with<T>(&self, act: impl FnOnce(&mut Tracer) -> T) -> Option<T> {
        real(|| {
            let mut tracer = self.tracer.lock().unwrap_or_else(PoisonError::into_inner);
            let tracer = tracer.as_mut()?;
            assert_eq!(thread::current().id(), self.owner, "only the simulation's thread traces programs");
            tracer.kernel.catch_up();
            Some(uncounted(|| act(tracer)))
        })
    }
}

/// For any thread, at any time.
impl Programs {
    /// Lets no program run any more. Linux kills them all when the simulation's thread ends.
    pub fn abort(&self) {
        self.report.halt();
    }

    /// The first thing that a program has done although it is not modelled. No program runs after that.
    pub fn limit(&self) -> Option<Limit> {
        self.report.limit.get().cloned()
    }

    /// Whether there is a [limit](Self::limit).
    pub fn has_limit(&self) -> bool {
        self.report.limit.get().is_some()
    }

    /// Covers the whole trace, also the lines that are no longer kept.
    pub fn digest(&self) -> u64 {
        self.report.trace().digest()
    }

    /// How many calls the tracer has answered.
    pub fn calls(&self) -> u64 {
        self.report.trace().calls()
    }

    /// A line for each call, signal and exit. Two runs part at the first line that differs.
    pub fn trace(&self) -> String {
        self.report.trace().to_string()
    }

    /// The programs that have run, by their paths within their machines.
    pub fn executables(&self) -> Vec<PathBuf> {
        self.report.executables()
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        self.report.notes()
    }
}

impl TakesTurns for Programs {
    fn take_turn(&self, turn: Turn) {
        self.with(|tracer| {
            // A bug of the tracer says nothing about the program, so it must not become a finding.
            if catch_unwind(AssertUnwindSafe(|| tracer.take_turn(turn))).is_err() {
                tracer.kernel.limit(turn.thread, "a call at which the tracer has panicked".to_owned());
            }
        });
    }
}

impl Drop for Programs {
    fn drop(&mut self) {
        if thread::current().id() == self.owner {
            self.shut_down();
        } else {
            // This thread could wait for a traced process for ever. Linux kills them all when their tracer ends.
            std::mem::forget(self.tracer.get_mut().unwrap_or_else(PoisonError::into_inner).take());
        }
    }
}
