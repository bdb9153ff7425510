//! Notices a thread that waits for another thread without any call, as Go's runtime does. It needs no performance counter.
//!
//! A thread that has computed for a while is stepped. If its registers and the top of its stack keep coming round, all rounds
//! are taken to be equal, so it does not matter in which round the thread was met. It is left at the least state of a round.
//! Real time decides only when the tracer looks, so a look that finds no spin must change nothing.

use std::hash::{DefaultHasher, Hasher as _};
use std::time::{Duration, Instant};

use super::kernel::Thread;
use super::{Kernel, rules};
use crate::threads::ThreadId;
use crate::traced::host::{NO_CALL, Registers, SYSCALL, Status, Stop, Tracee, own_processor_time};
use crate::traced::{Buffer, SignalSet, bytes_of};

/// How long a thread has gone without a stop.
#[derive(Default)]
pub(super) struct Patience {
    /// The processor time of its process when the wait was first interrupted.
    start: Option<Duration>,
    computed: Duration,
    asleep_since: Option<Instant>,
}

/// What stepping a thread has shown.
enum Look {
    Spins,
    Computes,
    Stopped(Stop),
}

impl Kernel {
    /// Resumes a thread until it stops for a reason of its own. `None` if it spins.
    pub(super) fn run_to_stop(&mut self, id: ThreadId, signal: Option<i32>) -> Option<Stop> {
        let thread = self.thread(id);
        if thread.polling.spin_steps.is_none() {
            return self.run_and_look(id, signal);
        }

        let main = self.process(thread.process).tracee;
        let used = || main.processor_time() + own_processor_time();
        let before = used();
        let stop = self.run_and_look(id, signal);
        self.thread_mut(id).polling.spun += used().saturating_sub(before);

        if stop.is_none() && self.thread(id).polling.spun > self.computing_max() {
            self.give_up_loop(id);
            return Some(Stop::Exiting);
        }
        stop
    }

    fn run_and_look(&mut self, id: ThreadId, mut signal: Option<i32>) -> Option<Stop> {
        let thread = self.thread_mut(id);
        let tracee = thread.tracee;
        // A thread that has spun may well go on with that, so it is stepped at once.
        let mut due_steps = thread.polling.spin_steps.take();
        let mut looks = 0;
        let mut patience = Patience::default();

        loop {
            if let Some(steps) = due_steps.take() {
                match look(tracee, steps) {
                    Look::Spins => {
                        self.thread_mut(id).polling.spin_steps = Some(steps);
                        return None;
                    }
                    Look::Computes | Look::Stopped(Stop::Trap) => looks += 1,
                    Look::Stopped(stop) => return Some(stop),
                }
            }

            tracee.resume(signal.take());
            let mut is_asked = false;
            let stop = loop {
                if let Some(stop) = self.await_stop(id, &mut patience) {
                    break stop;
                }
                // Looks get rarer faster than they get longer, so a long computation loses little to them.
                if !is_asked && patience.computed >= FIRST_LOOK_AFTER * 3_u32.pow(looks) {
                    tracee.interrupt();
                    is_asked = true;
                }
            };
            match stop {
                Stop::Trap => due_steps = is_asked.then(|| (FIRST_STEPS << looks).min(STEPS_MAX)),
                // The request may still be pending, and could interrupt the call. So the thread makes the call anew.
                Stop::Call if is_asked => {
                    let registers = tracee.registers();
                    let rip = registers.rip - SYSCALL.len() as u64;
                    tracee.set_registers(&Registers {
                        rip,
                        rax: registers.orig_rax,
                        orig_rax: NO_CALL,
                        ..registers
                    });
                }
                stop => return Some(stop),
            }
        }
    }

    /// Waits a moment for a running thread. A thread that will not stop by itself is killed, as a limit.
    pub(super) fn await_stop(&mut self, id: ThreadId, patience: &mut Patience) -> Option<Stop> {
        let Thread { tracee, process, registers: Registers { orig_rax: number, .. }, .. } = *self.thread(id);
        if let Some(stop) = self.watch.wait(tracee) {
            return Some(stop);
        }
        self.report_progress();

        let status = Status::of(tracee);
        let time = self.process(process).tracee.processor_time();
        patience.computed = time.saturating_sub(*patience.start.get_or_insert(time));
        patience.asleep_since =
            status.is_asleep().then(|| patience.asleep_since.unwrap_or_else(Instant::now));

        if self.report.is_halted() {
            self.send(process, libc::SIGKILL);
        } else if patience.computed > self.computing_max() {
            self.give_up_loop(id);
        } else if patience.asleep_since.is_some_and(|since| since.elapsed() > ASLEEP_MAX) {
            let name = rules::find(number).map_or("execve", |rule| rule.name());
            self.give_up(id, format!("a call that blocks in the real kernel, at or after `{name}`"));
        } else if !status.is_dead() {
            // A dead main thread would not be reported before the other threads have been reaped.
            return None;
        }
        Some(Stop::Exiting)
    }

    fn computing_max(&self) -> Duration {
        self.settings.computing_max.unwrap_or(COMPUTING_MAX)
    }

    fn give_up_loop(&mut self, id: ThreadId) {
        let time = self.computing_max();
        self.give_up(id, format!("a loop that computes or spins for more than {time:?} without a wait"));
    }

    /// A limit, at which the tracer has lost control of a thread.
    pub(super) fn give_up(&mut self, id: ThreadId, what: String) {
        self.limit(id, what);
        self.send(self.thread(id).process, libc::SIGKILL);
    }
}

fn look(tracee: Tracee, steps_max: usize) -> Look {
    // The thread has just left a call that passes the filter, and Linux may restart that.
    if tracee.registers().orig_rax != NO_CALL {
        return Look::Computes;
    }
    // A step raises `SIGTRAP`. If that were blocked, Linux would remove its handler.
    let mask = tracee.mask();
    tracee.set_mask(mask & !SignalSet::of(libc::SIGTRAP));
    let seen = step_to_least_state(tracee, steps_max);
    tracee.set_mask(mask);
    seen
}

fn step_to_least_state(tracee: Tracee, steps_max: usize) -> Look {
    let mut states = Vec::new();
    let mut least = None;
    // A spin that is found at the last step gets time for one more round.
    while states.len() < if least.is_some() { 2 * steps_max } else { steps_max } {
        let registers = tracee.registers();
        // A call would not be stepped, and a breakpoint would be taken for the end of a step.
        if matches!(tracee.memory().read(registers.rip), Ok(SYSCALL | [BREAKPOINT, _])) {
            break;
        }
        let state = state_of(tracee, registers);
        if least == Some(state) {
            return Look::Spins;
        }
        states.push(state);
        least = least.or_else(|| last_round(&states)?.iter().min().copied());

        match tracee.step() {
            Stop::Signal(libc::SIGTRAP) => {}
            stop => return Look::Stopped(stop),
        }
    }
    Look::Computes
}

/// The round with which the states end, if it has come three times and for at least [`REPEATED_STEPS_MIN`] steps.
///
/// A counter in memory may show only in the parity flag, and a pattern of parities can come twice in a row.
fn last_round(states: &[u64]) -> Option<&[u64]> {
    let repeats = |length: &usize| {
        let Some(start) = states.len().checked_sub(REPEATED_STEPS_MIN.max(3 * length)) else { return false };
        states[start..states.len() - length] == states[start + length..]
    };
    (1..=states.len() / 3).find(repeats).map(|length| &states[states.len() - length..])
}

fn state_of(tracee: Tracee, registers: Registers) -> u64 {
    let top = Buffer { address: registers.rsp.wrapping_sub(RED_ZONE_BYTES), length: STACK_BYTES as u64 };
    let mut hasher = DefaultHasher::new();
    hasher.write(bytes_of(&Registers { eflags: registers.eflags & PROGRAM_FLAGS, ..registers }));
    hasher.write(&tracee.vector_registers()[VECTOR_VALUES]);
    hasher.write(&tracee.memory().gather(&[top], 0, STACK_BYTES).unwrap_or_default());
    hasher.finish()
}

/// In processor time. Few turns take so long.
const FIRST_LOOK_AFTER: Duration = Duration::from_millis(15);
/// A step takes some tens of microseconds. Each further look takes twice as many steps.
const FIRST_STEPS: usize = 256;
const STEPS_MAX: usize = 8192;
const REPEATED_STEPS_MIN: usize = 48;
/// Far more than a compiler or the generation of a key needs between two calls.
const COMPUTING_MAX: Duration = Duration::from_secs(20);
/// In real time. Nothing within the run can wake a thread that sleeps in the kernel, but a network file system may.
const ASLEEP_MAX: Duration = Duration::from_secs(10);

/// The instruction `int3`.
const BREAKPOINT: u8 = 0xcc;
/// Carry, parity, adjust, zero, sign, direction and overflow. Stepping changes other flags.
const PROGRAM_FLAGS: u64 = 0xcd5;
/// Where `fxsave` stores the values of the registers.
const VECTOR_VALUES: std::ops::Range<usize> = 32..416;
/// A function may keep variables so far below the stack pointer.
const RED_ZONE_BYTES: u64 = 128;
const STACK_BYTES: usize = 512;
