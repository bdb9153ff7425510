//! Runs a thread from call to call, until it waits or loses its turn.

use std::ops::ControlFlow::{self, Break, Continue};
use std::time::Duration;

use rustix::io::Errno;

use super::call::{Attempt, OnSignal, OnStop};
use super::delivery::Effect;
use super::kernel::{Polling, Thread};
use super::spins::Halt;
use super::trace::{Answer, Event};
use super::{Blocked, Call, Kernel, Next, Place, Tracer, rules};
use crate::threads::{Interruption, Key, Reason, ThreadId, Turn, Wait};
use crate::traced::host::{NO_CALL, OwnTrap, Registers, Stop, encode_result};

impl Tracer {
    pub(crate) fn take_turn(&mut self, turn: Turn) {
        if self.kernel.report.is_halted() {
            return;
        }
        if turn.thread == self.kernel.timers.thread {
            self.kernel.ring_timers(&mut self.parts);
        } else {
            self.kernel
                .own_trap
                .iter()
                .filter(|_| self.kernel.settings.has_no_foreign_code)
                .for_each(OwnTrap::renew);
            self.kernel.show_clocks(self.kernel.machine_of(self.kernel.thread(turn.thread).process));
            let wakes_max = self.kernel.threads.wakes() + u64::from(turn.slice.wakes);
            while self.run_one_call(turn, wakes_max).is_continue() {}
        }
        self.settle();
    }

    /// Completes what calls and signals have caused, so that another thread may run.
    pub(super) fn settle(&mut self) {
        while let Some((process, effect)) = self.kernel.effects.pop_front() {
            match effect {
                _ if !self.kernel.processes.contains_key(&process) => {}
                Effect::Dies => self.reap(process),
                Effect::Stops(first) => self.kernel.stop_process(process, first),
                Effect::Continues => self.kernel.continue_process(process),
            }
        }
        self.parts.settle(&mut self.kernel);
    }

    /// Breaks at the end of the turn.
    fn run_one_call(&mut self, Turn { thread: id, slice, .. }: Turn, wakes_max: u64) -> ControlFlow<()> {
        let kernel = &mut self.kernel;
        if kernel.process(kernel.thread(id).process).signals.is_stopped {
            return kernel.park(id, Reason::Signal, None);
        }
        if kernel.thread(id).place == Place::Free {
            kernel.run_to_call(id)?;

            let Thread { registers, polling, .. } = kernel.thread(id);
            if polling.calls.is_multiple_of(CALLS_PER_YIELD) {
                return kernel.interrupt(id, Interruption::Yielded);
            }
            // Many calls come from one function of a library, so their numbers tell more places apart.
            if slice.ends_at((registers.rip ^ registers.orig_rax) as usize) {
                return kernel.interrupt(id, Interruption::Preempted);
            }
        }

        self.parts.settle(&mut self.kernel);
        match self.answer(id) {
            None | Some(Answer::Waits) => Break(()),
            // Linux has yet to make the call or to deliver the signal, and no other thread may come first.
            Some(Answer::Passed | Answer::Interrupted) => Continue(()),
            Some(Answer::Done(_)) => {
                self.settle();
                if !self.kernel.traced.contains_key(&id) || self.kernel.report.is_halted() {
                    Break(())
                } else if self.kernel.threads.wakes() > wakes_max {
                    self.kernel.interrupt(id, Interruption::Preempted)
                } else {
                    Continue(())
                }
            }
        }
    }

    /// Decides the call at which a thread has stopped. `None` if the thread cannot go on.
    fn answer(&mut self, id: ThreadId) -> Option<Answer> {
        let number = self.kernel.thread(id).registers.orig_rax;
        let Some(rule) = rules::find(number) else {
            self.kernel.limit(id, format!("the system call number {}", number.cast_signed()));
            return None;
        };
        let mut call = Call::new(&mut self.kernel, id, rule);
        let arguments = call.arguments;
        let has_waited = call.has_waited();

        let outcome = match (call.caller().attempt.on_stop, *call.progress()) {
            (OnStop::HasFailed, 0) => Err(Errno::INTR),
            (OnStop::HasFailed, done) => Ok(Next::Done(done as u64)),
            _ => (rule.handler)(&mut call, &mut self.parts),
        };
        if !call.traced.contains_key(&id) || call.is_dying() {
            return None;
        }
        let answer = match outcome {
            Ok(Next::Done(value)) => call.finish(Ok(value)),
            Err(error) => call.finish(Err(error)),
            Ok(Next::Pass) => call.pass(),
            Ok(Next::Wait(blocked)) => call.block(blocked),
            Ok(Next::Limit(what)) => {
                call.log(id, Event::Call { rule, arguments, answer: Answer::Waits });
                call.limit(id, what);
                return None;
            }
        };

        if has_waited && answer == Answer::Waits {
            call.report.trace().detach();
        } else {
            call.log(id, Event::Call { rule, arguments, answer });
        }
        Some(answer)
    }
}

impl Kernel {
    /// Resumes a thread, and handles its other stops until it makes a call.
    fn run_to_call(&mut self, id: ThreadId) -> ControlFlow<()> {
        let Thread { process, tracee, .. } = *self.thread(id);
        let mut signal = None;
        self.page.renew_readings();

        for _ in 0..SIGNALS_MAX {
            let stop = match self.run_to_stop(id, signal.take()) {
                Halt::Stop(stop) => stop,
                Halt::Spin => {
                    self.log(id, Event::Spin(tracee.registers().rip));
                    return self.park(id, Reason::Lock, Some(self.now_ns() + DELAY_NS_MAX));
                }
                Halt::Round => {
                    let until_ns = self.end_of_yield(id);
                    return self.park(id, Reason::Lock, Some(until_ns));
                }
            };
            match stop {
                Stop::Call => {
                    self.begin_call(id);
                    return Continue(());
                }
                Stop::Signal(libc::SIGSEGV) if self.answer_trap(id) => {
                    if !self.page.has_readings_left() {
                        let until_ns = self.end_of_yield(id);
                        return self.park(id, Reason::Sleep, Some(until_ns));
                    }
                }
                Stop::Signal(taken) => signal = self.deliver(id, taken),
                Stop::Group => {
                    self.effects.push_back((process, Effect::Stops(id)));
                    return self.park(id, Reason::Signal, None);
                }
                Stop::Exiting | Stop::Gone(_) => {
                    self.effects.push_back((process, Effect::Dies));
                    return Break(());
                }
                Stop::Trap | Stop::Boundary | Stop::Cloned | Stop::Executed => {
                    unreachable!("{stop:?} outside of a call")
                }
            }
        }
        self.limit(id, format!("{SIGNALS_MAX} signals or traps in a row without a system call"));
        Break(())
    }

    fn begin_call(&mut self, id: ThreadId) {
        let began_ns = self.now_ns();
        let thread = self.thread_mut(id);
        thread.place = Place::Entry;
        thread.registers = thread.tracee.registers();
        thread.attempt = Attempt { began_ns, ..Attempt::default() };
        thread.calls += 1;
        thread.polling.calls += 1;
        thread.polling.spun = Duration::ZERO;

        let Thread { process: process_id, registers, .. } = *thread;
        let process = self.process_mut(process_id);
        if let Some(refusal) = &mut process.refused {
            refusal.has_fallen_back |= matches!(
                registers.orig_rax.cast_signed(),
                libc::SYS_epoll_ctl | libc::SYS_epoll_wait | libc::SYS_epoll_pwait
            );
        }
        process.calls += 1;
        if process.calls % CALLS_PER_REPORT == 1 {
            self.report_progress();
        }
        self.ring_processor_timers(process_id);
    }

    /// When a thread goes on that yields now. It is polling, so each further yield lets twice as much time pass.
    pub(crate) fn end_of_yield(&mut self, id: ThreadId) -> u64 {
        let yields = &mut self.thread_mut(id).polling.yields;
        let delay_ns = DELAY_NS_MIN << *yields;
        if delay_ns < DELAY_NS_MAX {
            *yields += 1;
        }
        self.now_ns() + delay_ns
    }

    fn park(&self, id: ThreadId, reason: Reason, deadline_ns: Option<u64>) -> ControlFlow<()> {
        self.threads.wait_traced(id, Wait { keys: vec![Key::Traced(id)], deadline_ns, reason });
        Break(())
    }

    fn interrupt(&self, id: ThreadId, why: Interruption) -> ControlFlow<()> {
        self.threads.interrupt_traced(id, why);
        Break(())
    }
}

impl Call<'_> {
    /// Gives the thread its result, and its other registers back.
    pub(super) fn finish(&mut self, result: Result<u64, Errno>) -> Answer {
        let Thread { place, registers, .. } = *self.caller();
        // To restart a call, Linux needs its number.
        let may_restart = place == Place::Exit && result.is_err_and(super::delivery::is_restart);
        let orig_rax = if may_restart { registers.orig_rax } else { NO_CALL };
        self.caller().tracee.set_registers(&Registers { rax: encode_result(result), orig_rax, ..registers });

        self.leave();
        if may_restart { Answer::Interrupted } else { Answer::Done(result) }
    }

    fn pass(&mut self) -> Answer {
        if self.caller().place != Place::Entry {
            let result = self.perform();
            return self.finish(result);
        }
        self.leave();
        Answer::Passed
    }

    fn block(&mut self, mut blocked: Blocked) -> Answer {
        if blocked.on_signal != OnSignal::WaitsOn && self.is_interrupted(blocked.mask) {
            return self.end_by_signal(&blocked);
        }
        if self.number != libc::SYS_sched_yield {
            self.caller().polling = Polling::default();
        }
        self.caller().attempt.has_waited = true;
        self.caller().attempt.on_stop = blocked.on_stop;
        blocked.wait.keys.push(Key::Traced(self.thread));
        self.threads.wait_traced(self.thread, blocked.wait);
        Answer::Waits
    }

    fn leave(&mut self) {
        let thread = self.caller();
        thread.place = Place::Free;
        thread.attempt.state = None;
    }
}

/// So many calls without a wait count as a yield. The scheduler then lets a thread make 32,000 calls at one instant, and after
/// that 320 in a millisecond, about as a real computer would.
const CALLS_PER_YIELD: u64 = 32;
/// So many calls take some milliseconds.
const CALLS_PER_REPORT: u64 = 256;
/// Even the shortest delay lets all other threads run until they wait.
const DELAY_NS_MIN: u64 = 1_000;
/// About a millisecond, which is far below common timeouts.
const DELAY_NS_MAX: u64 = DELAY_NS_MIN << 10;
/// A handler that returns to a fault without mending it would run for ever. This many take some seconds.
const SIGNALS_MAX: u32 = 200_000;
