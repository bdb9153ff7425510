//! What the handler of a system call can do, and what it answers.
//!
//! A handler never blocks. It answers [`Next::Wait`], and runs again from its start after any wake-up, also a needless one.

use std::any::Any;
use std::ffi::c_long;
use std::ops::{Deref, DerefMut};
use std::os::fd::{OwnedFd, RawFd};
use std::time::Duration;

use rustix::io::Errno;

use super::delivery::Effect;
use super::kernel::{Process, Thread};
use super::patience::Patience;
use super::{Kernel, Place, ProcessId, Rule};
use crate::NodeIndex;
use crate::threads::{Key, Reason, ThreadId, Wait};
use crate::traced::host::{Registers, SYSCALL_ADDRESS, Stop, Tracee, with_arguments};
use crate::traced::{MachineId, Memory, Plain, SignalSet};

/// A system call at which the thread that has the turn has stopped.
pub(crate) struct Call<'a> {
    pub(crate) number: c_long,
    pub(crate) arguments: [u64; 6],
    pub(crate) thread: ThreadId,
    pub(crate) process: ProcessId,
    pub(crate) machine: MachineId,
    pub(crate) memory: Memory,
    pub(crate) tracee: Tracee,
    pub(crate) rule: &'static Rule,
    kernel: &'a mut Kernel,
    scratch_bytes: usize,
}

/// An error is the program's answer.
pub(crate) type Outcome = Result<Next, Errno>;

/// How a call goes on.
pub(crate) enum Next {
    Done(u64),
    /// Linux makes the call before any other thread runs, and the tracer does not see its result.
    Pass,
    Wait(Blocked),
    /// What the program has used although it is not modelled.
    Limit(String),
}

/// What a call waits for, and what a signal does to it.
pub(crate) struct Blocked {
    pub(super) wait: Wait,
    pub(super) on_signal: OnSignal,
    /// Replaces the thread's mask of signals during the wait.
    pub(super) mask: Option<SignalSet>,
    pub(super) on_stop: OnStop,
}

/// What it does to a waiting call that its process is stopped and goes on.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum OnStop {
    #[default]
    WaitsOn,
    Fails,
    /// The stop has come.
    HasFailed,
}

/// signal(7) lists which calls do what.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnSignal {
    /// The call is made again after a handler with `SA_RESTART`, unless it has a deadline.
    MayRestart,
    Fails,
    WaitsOn,
}

/// What outlives the waits of one call.
#[derive(Default)]
pub(super) struct Attempt {
    pub(super) began_ns: u64,
    pub(super) has_waited: bool,
    pub(super) on_stop: OnStop,
    pub(super) progress: usize,
    pub(super) state: Option<Box<dyn Any + Send>>,
}

impl<'a> Call<'a> {
    pub(super) fn new(kernel: &'a mut Kernel, thread: ThreadId, rule: &'static Rule) -> Self {
        let Thread { process, tracee, registers: Registers { rdi, rsi, rdx, r10, r8, r9, .. }, .. } =
            *kernel.thread(thread);
        Self {
            number: rule.number,
            arguments: [rdi, rsi, rdx, r10, r8, r9],
            thread,
            process,
            machine: kernel.machine_of(process),
            memory: tracee.memory(),
            tracee,
            rule,
            kernel,
            scratch_bytes: 0,
        }
    }

    /// An argument of the type `int`.
    pub(crate) const fn int(&self, index: usize) -> i32 {
        self.arguments[index] as i32
    }

    /// Lets Linux make the call now. It must not block.
    pub(crate) fn perform(&mut self) -> Result<u64, Errno> {
        if self.caller().place == Place::Entry {
            return self.complete();
        }
        let arguments = self.arguments;
        self.perform_as(self.number, &arguments)
    }

    /// Lets the thread make any call that does not block. The first costs one stop, and each further call up to three.
    pub(crate) fn perform_as(&mut self, number: c_long, arguments: &[u64]) -> Result<u64, Errno> {
        self.replace(number, arguments)?;
        self.complete()
    }

    /// Brings the thread to the entry of this call.
    pub(crate) fn replace(&mut self, number: c_long, arguments: &[u64]) -> Result<(), Errno> {
        let Thread { place, registers, .. } = *self.caller();
        if self.is_dying() {
            return Err(Errno::SRCH);
        }
        if place == Place::Entry {
            self.tracee.set_registers(&Registers {
                orig_rax: number as u64,
                ..with_arguments(registers, arguments)
            });
            return Ok(());
        }
        let entered = self.tracee.enter(Registers { rip: SYSCALL_ADDRESS, ..registers }, number, arguments);
        entered.inspect_err(|_| {
            self.kernel.give_up(self.thread, "a call after the loss of its process or its clock".to_owned());
        })
    }

    /// Lets Linux go on to the end of the call.
    pub(crate) fn complete(&mut self) -> Result<u64, Errno> {
        while self.advance()? != Stop::Boundary {}
        self.tracee.result()
    }

    /// Lets Linux go on to the end of the call, or to an event within it. Fails with `ESRCH` if the process dies.
    pub(crate) fn advance(&mut self) -> Result<Stop, Errno> {
        let mut patience = Patience::default();
        self.tracee.resume_to_boundary();
        loop {
            match self.kernel.await_stop(self.thread, &mut patience) {
                None => {}
                Some(Stop::Call) => self.tracee.resume_to_boundary(),
                Some(Stop::Exiting | Stop::Gone(_)) => {
                    self.kernel.effects.push_back((self.process, Effect::Dies));
                    return Err(Errno::SRCH);
                }
                Some(stop) => {
                    self.caller().place = if stop == Stop::Boundary { Place::Exit } else { Place::Inside };
                    return Ok(stop);
                }
            }
        }
    }

    pub(crate) fn is_dying(&self) -> bool {
        self.kernel.effects.contains(&(self.process, Effect::Dies))
    }

    /// The address of a copy in the program's memory, which lasts until the handler returns. There is room for 64 KiB.
    pub(crate) fn scratch(&mut self, bytes: &[u8]) -> u64 {
        let address = self.kernel.page.write_scratch(self.scratch_bytes, bytes);
        self.scratch_bytes += bytes.len().next_multiple_of(8);
        address
    }

    /// What Linux has written to an address from [`scratch`](Self::scratch).
    pub(crate) fn read_scratch<T: Plain>(&self, address: u64) -> T {
        self.kernel.page.read_scratch(address)
    }

    pub(crate) fn has_waited(&self) -> bool {
        self.kernel.thread(self.thread).attempt.has_waited
    }

    pub(crate) fn began_ns(&self) -> u64 {
        self.kernel.thread(self.thread).attempt.began_ns
    }

    /// How many bytes the call has moved. A signal that ends its wait makes it return that count, unless it is zero.
    pub(crate) fn progress(&mut self) -> &mut usize {
        &mut self.caller().attempt.progress
    }

    /// A value that lasts until the end of the call.
    pub(crate) fn state<T: Any + Send + Default>(&mut self) -> &mut T {
        let state = self.caller().attempt.state.get_or_insert_with(|| Box::new(T::default()));
        state.downcast_mut().expect("a call has one type of state")
    }

    /// That value, if the call has one of this type.
    pub(crate) fn existing_state<T: Any>(&self) -> Option<&T> {
        self.kernel.thread(self.thread).attempt.state.as_ref()?.downcast_ref()
    }

    /// When a timeout ends that has begun with the call.
    pub(crate) fn deadline_after(&self, timeout: Option<Duration>) -> Option<u64> {
        let timeout_ns = u64::try_from(timeout?.as_nanos()).unwrap_or(u64::MAX);
        let slack_ns = if timeout_ns == 0 { 0 } else { SLACK_NS };
        Some(timeout_ns.saturating_add(self.began_ns() + slack_ns))
    }

    pub(crate) fn is_past(&self, deadline_ns: Option<u64>) -> bool {
        deadline_ns.is_some_and(|deadline_ns| deadline_ns <= self.now_ns())
    }

    /// Adds bytes to the digest, and their start to the call's line in the trace.
    pub(crate) fn record(&mut self, bytes: &[u8]) {
        self.report.trace().attach(bytes);
    }

    pub(crate) fn host(&self) -> NodeIndex {
        self.spec(self.machine).host
    }

    /// The name of the thread in the tracer's `/proc`.
    pub(crate) const fn host_tid(&self) -> i32 {
        self.tracee.0
    }

    /// Gives the tracer a duplicate of a descriptor of the caller.
    pub(crate) fn duplicate(&self, number: RawFd) -> Result<OwnedFd, Errno> {
        self.duplicate_of(self.process, number)
    }

    pub(crate) fn caller(&mut self) -> &mut Thread {
        self.kernel.thread_mut(self.thread)
    }

    pub(crate) fn own_process(&mut self) -> &mut Process {
        self.kernel.process_mut(self.process)
    }
}

impl Deref for Call<'_> {
    type Target = Kernel;

    fn deref(&self) -> &Kernel {
        self.kernel
    }
}

impl DerefMut for Call<'_> {
    fn deref_mut(&mut self) -> &mut Kernel {
        self.kernel
    }
}

impl Blocked {
    pub(crate) const fn new(reason: Reason, keys: Vec<Key>) -> Self {
        Self {
            wait: Wait { keys, deadline_ns: None, reason },
            on_signal: OnSignal::MayRestart,
            mask: None,
            on_stop: OnStop::WaitsOn,
        }
    }

    pub(crate) const fn until(mut self, deadline_ns: Option<u64>) -> Self {
        self.wait.deadline_ns = deadline_ns;
        self
    }

    /// After a signal handler, the call fails with `EINTR` even with `SA_RESTART`.
    pub(crate) const fn never_restarted(mut self) -> Self {
        self.on_signal = OnSignal::Fails;
        self
    }

    /// The call fails with `EINTR` after `SIGSTOP` and `SIGCONT`, even without a handler. signal(7) lists such calls.
    pub(crate) const fn failing_after_stop(mut self) -> Self {
        self.on_stop = OnStop::Fails;
        self
    }

    /// Only `SIGKILL` ends the wait.
    pub(crate) const fn uninterruptible(mut self) -> Self {
        self.on_signal = OnSignal::WaitsOn;
        self
    }

    pub(crate) const fn with_mask(mut self, mask: Option<SignalSet>) -> Self {
        self.mask = mask;
        self
    }
}

impl From<Blocked> for Next {
    fn from(blocked: Blocked) -> Self {
        Self::Wait(blocked)
    }
}

/// The default timer slack of Linux. Without it, a loop that rounds the rest of its timeout down could stand still.
pub(crate) const SLACK_NS: u64 = 50_000;
