//! Which thread takes a signal, and when.
//!
//! Signals are real, and are sent while their target is stopped. Linux queues them, and delivers them when a thread is resumed.
//! The tracer only has to wake the waiting threads, and to end the call of the thread that takes the signal.

use std::mem::take;

use rustix::io::Errno;

use super::call::{OnSignal, OnStop};
use super::kernel::Thread;
use super::trace::{Answer, Event};
use super::{Blocked, Call, Kernel, Place, ProcessId};
use crate::threads::{Key, ThreadId};
use crate::traced::host::{NO_CALL, Registers, SYSCALL_ADDRESS, SignalInfo, Status, Stop};
use crate::traced::{MachineId, SignalSet, bytes_of};

/// What the tracer knows about the signals of a process.
#[derive(Default)]
pub(crate) struct Signals {
    /// The kernel's `sigaction` for `SIGSEGV`, if that has a handler.
    pub(crate) fault_action: Option<[u64; 4]>,
    /// What it gets when its parent ends.
    pub(crate) at_parent_death: Option<i32>,
    /// Whether the run has sent it `SIGKILL`.
    pub(super) is_killed: bool,
    pub(crate) is_stopped: bool,
    /// Those that were last sent to the process, and not to one of its threads.
    for_any_thread: SignalSet,
    /// Those that another thread has taken, and that the main thread is to get.
    handed_over: Vec<SignalInfo>,
}

/// What happens to a whole process, without a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Dies,
    /// This thread takes the signal.
    Stops(ThreadId),
    Continues,
}

impl Kernel {
    /// The tracer signals a process.
    pub(crate) fn send(&mut self, process: ProcessId, signal: i32) {
        self.process(process).tracee.signal_process(signal);
        self.has_signalled(process, None, signal);
    }

    /// Linux has queued a signal for a process, or for one of its threads.
    pub(crate) fn has_signalled(&mut self, id: ProcessId, thread: Option<ThreadId>, signal: i32) {
        let process = self.process_mut(id);
        let targets = thread.map_or_else(|| process.threads.clone(), |thread| vec![thread]);
        let signals = &mut process.signals;
        signals.for_any_thread = match thread {
            None => signals.for_any_thread | SignalSet::of(signal),
            Some(_) => signals.for_any_thread & !SignalSet::of(signal),
        };
        signals.is_killed |= signal == libc::SIGKILL;

        match signal {
            libc::SIGKILL => self.effects.push_back((id, Effect::Dies)),
            libc::SIGSTOP => self.effects.push_back((id, Effect::Stops(targets[0]))),
            libc::SIGCONT => self.effects.push_back((id, Effect::Continues)),
            _ => {}
        }
        for target in targets {
            self.thread_mut(target).may_have_signals = true;
            self.wake(Key::Traced(target));
        }
    }

    /// Linux may have queued a signal for a process.
    pub(crate) fn look_for_signal(&mut self, process: ProcessId, signal: i32) {
        if Status::of(self.process(process).tracee).pending().contains(signal) {
            self.has_signalled(process, None, signal);
        }
    }

    /// A thread has ended, whose children may have asked for a signal at that moment.
    pub(crate) fn find_death_signals(&mut self, machine: MachineId) {
        for process in self.processes_of(machine) {
            if let Some(signal) = self.process(process).signals.at_parent_death {
                self.look_for_signal(process, signal);
            }
        }
    }

    /// A thread has taken a signal from a queue. Returns the signal with which the thread is resumed.
    pub(super) fn deliver(&mut self, id: ThreadId, signal: i32) -> Option<i32> {
        let Thread { process: process_id, tracee, .. } = *self.thread(id);
        let process = self.process_mut(process_id);
        let main = process.threads[0];
        let signals = &mut process.signals;
        let mut info = tracee.signal_info();

        let is_for_any_thread = signals.for_any_thread.contains(signal);
        signals.for_any_thread = signals.for_any_thread & !SignalSet::of(signal);
        let handed_over = signals.handed_over.iter().position(|it| it.signal == signal);
        if id == main {
            info = handed_over.map_or(info, |index| signals.handed_over.remove(index));
        } else if is_for_any_thread
            && !process.tracee.mask().contains(signal)
            && Status::of(tracee).caught().contains(signal)
        {
            // Linux prefers the main thread unless that is stopped, as it always is here. Python relies on the preference.
            if handed_over.is_none() {
                signals.handed_over.push(info);
            }
            process.tracee.signal_thread(signal);
            self.has_signalled(process_id, Some(main), signal);
            return None;
        }

        if signal == libc::SIGSEGV {
            signals.fault_action.take_if(|[_, flags, ..]| *flags as i32 & libc::SA_RESETHAND != 0);
        }
        tracee.set_signal_info(&info.without_times());
        self.log(id, Event::Signal(signal));
        Some(signal)
    }

    /// Linux tells the parent of a stopped process only when each thread has noticed the stop.
    pub(super) fn stop_process(&mut self, id: ProcessId, first: ThreadId) {
        // Within `vfork`, a thread takes no signal. The signal stays pending until after that call.
        if self.process(id).signals.is_stopped || self.thread(first).place == Place::Inside {
            return;
        }
        self.process_mut(id).signals.is_stopped = true;
        self.let_notice(first);
        for other in self.process(id).threads.clone().into_iter().filter(|it| *it != first) {
            self.let_notice(other);
        }
        self.fail_waits_for_stop(id);
        self.tell_parent(id);
    }

    /// Ends the waits that do not outlast a stop. Their threads learn of it when they run again.
    pub(super) fn fail_waits_for_stop(&mut self, id: ProcessId) {
        for waiting in self.process(id).threads.clone() {
            let thread = self.thread_mut(waiting);
            if thread.place != Place::Free && thread.attempt.on_stop == OnStop::Fails {
                thread.attempt.on_stop = OnStop::HasFailed;
                self.wake(Key::Traced(waiting));
            }
        }
    }

    pub(super) fn continue_process(&mut self, id: ProcessId) {
        if take(&mut self.process_mut(id).signals.is_stopped) {
            for thread in self.process(id).threads.clone() {
                self.let_notice(thread);
                self.wake(Key::Traced(thread));
            }
            self.tell_parent(id);
        }
    }

    fn tell_parent(&mut self, id: ProcessId) {
        if let Some(parent) = self.parent_of(id) {
            self.has_signalled(parent, None, libc::SIGCHLD);
        }
    }

    /// Lets a thread notice that its process stops or goes on. It runs no code of its program, and its call keeps its deadline.
    fn let_notice(&mut self, id: ThreadId) {
        let thread = self.thread_mut(id);
        match thread.place {
            Place::Inside => return,
            Place::Entry => thread.place = Place::Exit,
            Place::Free | Place::Exit => {}
        }
        let tracee = thread.tracee;
        let registers = Registers { orig_rax: NO_CALL, ..tracee.registers() };
        let mask = tracee.mask();

        // Linux looks for signals on the way to this call, which then stops the thread if no signal does.
        tracee.set_mask(SignalSet::ALL);
        tracee.set_registers(&Registers {
            rip: SYSCALL_ADDRESS,
            rax: libc::SYS_getcpu as u64,
            rdi: 0,
            rsi: 0,
            ..registers
        });
        tracee.resume(None);
        loop {
            match tracee.wait() {
                Stop::Signal(signal) => tracee.resume(Some(signal)),
                Stop::Trap => tracee.resume(None),
                Stop::Call => tracee.resume_to_boundary(),
                _ => break,
            }
        }
        tracee.set_registers(&registers);
        tracee.set_mask(mask);
    }
}

impl Call<'_> {
    /// Sends a signal to the caller.
    pub(crate) fn raise(&mut self, signal: i32) {
        let Self { process, thread, tracee, .. } = *self;
        tracee.signal_thread(signal);
        self.has_signalled(process, Some(thread), signal);
    }

    /// The signals that are queued for the caller or its process, blocked or not.
    pub(crate) fn pending_signals(&mut self) -> SignalSet {
        if !self.caller().may_have_signals {
            return SignalSet::EMPTY;
        }
        let queues = [self.tracee.pending_for_thread(), self.tracee.pending_for_process()];
        let pending: SignalSet = queues.iter().flatten().map(|info| info.signal).collect();
        self.caller().may_have_signals = !pending.is_empty();
        pending
    }

    /// Whether a signal would end a wait now, with this mask instead of the thread's.
    pub(crate) fn is_interrupted(&mut self, mask: Option<SignalSet>) -> bool {
        let mut signals = self.pending_signals();
        if signals.is_empty() {
            return false;
        }
        signals = signals & !mask.unwrap_or_else(|| self.tracee.mask());

        let process = self.process(self.process);
        let shared = signals & process.signals.for_any_thread;
        if !shared.is_empty() && process.tracee != self.tracee {
            let for_main = shared & !process.tracee.mask();
            signals = signals & !for_main;
        }
        // For a traced process, Linux queues even the signals that it ignores.
        !signals.is_empty() && !(signals & !Status::of(self.tracee).ignored()).is_empty()
    }

    /// Ends a wait with one of the kernel's own codes. Linux then decides between `EINTR` and a restart.
    pub(super) fn end_by_signal(&mut self, blocked: &Blocked) -> Answer {
        if let progress @ 1.. = *self.progress() {
            return self.finish(Ok(progress as u64));
        }

        if let Some(mask) = blocked.mask {
            // This returns at once, and leaves the mask in place until the handler has been entered.
            let mask = self.scratch(bytes_of(&mask));
            let _interrupted =
                self.perform_as(libc::SYS_rt_sigsuspend, &[mask, size_of::<SignalSet>() as u64]);
        } else if self.caller().place == Place::Entry {
            // Linux reads those codes only after a call that it has made.
            let _pid = self.perform_as(libc::SYS_getpid, &[]);
        }
        let may_restart = blocked.on_signal == OnSignal::MayRestart && blocked.wait.deadline_ns.is_none();
        self.finish(Err(Errno::from_raw_os_error(if may_restart { ERESTARTSYS } else { ERESTARTNOHAND })))
    }
}

/// Whether this is a code that Linux replaces before a program sees it.
pub(super) fn is_restart(error: Errno) -> bool {
    (ERESTARTSYS..=ERESTARTNOHAND).contains(&error.raw_os_error())
}

/// From `linux/errno.h`: a restart, unless a handler without `SA_RESTART` runs.
const ERESTARTSYS: i32 = 512;
/// A restart, unless any handler runs.
const ERESTARTNOHAND: i32 = 514;
