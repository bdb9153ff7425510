//! Notices a thread that waits for another thread without any call. It needs no performance counter.
//!
//! A thread that has computed for a while is stepped. Real time decides when the tracer looks, so a look must either change nothing,
//! or leave the thread in a state that does not depend on that time. There are three kinds of loop:
//!
//! - **All rounds are equal**, as in Go's runtime. The thread is left at the least state of a round.
//! - **The rounds only count**, and no branch depends on a count. The counts are moved to a fixed round. A breakpoint then stops the
//!   thread in each further round, which counts as a yield.
//! - **The rounds do more with a count.** Such a loop might end by itself, so it cannot be stopped in a way that repeats. It is a
//!   limit if it polls for a second.
//!
//! | File | Its one job |
//! |---|---|
//! | `instruction` | what an instruction reads and writes |
//! | `stepping` | steps a thread, and finds its loop |
//! | `rounds` | compares rounds, and moves a thread to a later round |
//! | `flow` | proves that the counts of a loop decide nothing |

mod flow;
mod instruction;
mod rounds;
mod stepping;

use std::time::Duration;

use self::rounds::Round;
pub(super) use self::stepping::Loop;
use self::stepping::{Cut, Look, Stepper};
use super::Kernel;
use super::patience::Patience;
use crate::threads::ThreadId;
use crate::traced::host::{BREAKPOINTS, NO_CALL, Registers, SYSCALL, Stop, own_processor_time};

/// Why a thread no longer runs.
pub(super) enum Halt {
    Stop(Stop),
    /// It is in a loop whose rounds are equal.
    Spin,
    /// It has made another round of a loop that counts.
    Round,
}

impl Kernel {
    /// Resumes a thread until it stops by itself, or waits.
    pub(super) fn run_to_stop(&mut self, id: ThreadId, signal: Option<i32>) -> Halt {
        let thread = self.thread(id);
        if thread.polling.spin_steps.is_none() {
            return self.run_and_look(id, signal);
        }

        let main = self.process(thread.process).tracee;
        let used = || main.processor_time() + own_processor_time();
        let before = used();
        let halt = self.run_and_look(id, signal);
        self.thread_mut(id).polling.spun += used().saturating_sub(before);

        if matches!(halt, Halt::Spin) && self.thread(id).polling.spun > self.computing_max() {
            self.give_up_computing(id);
            return Halt::Stop(Stop::Exiting);
        }
        halt
    }

    fn run_and_look(&mut self, id: ThreadId, mut signal: Option<i32>) -> Halt {
        let thread = self.thread_mut(id);
        let tracee = thread.tracee;
        // A thread that has spun may well go on with that, so it is stepped at once.
        let mut due_steps = thread.polling.spin_steps.take();
        let mut looks = 0;
        let mut last_round = None;
        let mut patience = Patience::default();

        loop {
            if let Some(steps) = due_steps.take() {
                match self.look(id, steps, &mut last_round, patience.computed) {
                    Ok(Some(halt)) => return halt,
                    Ok(None) | Err(Cut::Left) => {}
                    Err(Cut::Stopped(stop)) => return Halt::Stop(stop),
                }
                looks += 1;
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
                Stop::Signal(libc::SIGTRAP) if tracee.signal_info().code == libc::TRAP_HWBKPT => {
                    return self.end_round(id);
                }
                stop => return Halt::Stop(stop),
            }
        }
    }

    /// `None` if the thread seems to compute.
    fn look(
        &mut self,
        id: ThreadId,
        steps: usize,
        last_round: &mut Option<Round>,
        computed: Duration,
    ) -> Result<Option<Halt>, Cut> {
        let thread = self.thread_mut(id);
        let stepper = Stepper::new(thread.tracee, &thread.loops)?;
        let earlier = last_round.take();
        let seen = match stepper.look(steps)? {
            Look::Spins => {
                thread.polling.spin_steps = Some(steps);
                return Ok(Some(Halt::Spin));
            }
            Look::Computes => return Ok(None),
            Look::Loops(seen) => seen,
        };

        let round = Round::step(&stepper, seen)?;
        if thread.loops.len() < BREAKPOINTS && round.skip_to_fixed_round(&stepper)? {
            thread.loops.push(seen);
            thread.tracee.set_breakpoints(thread.loops.iter().map(|it| it.head.instruction));
            return Ok(Some(Halt::Spin));
        }

        let has_others = self.thread_count(self.thread(id).process) > 1;
        if has_others && computed >= WAITING_MAX && earlier.is_some_and(|it| it.has_polled_until(&round)) {
            let what = "a thread that waits in a loop without a system call, and branches on the count of its rounds";
            self.give_up_loop(id, what.to_owned());
            return Ok(Some(Halt::Stop(Stop::Exiting)));
        }
        *last_round = Some(round);
        Ok(None)
    }

    /// A thread has come to a breakpoint. It may hold a lock there, so it now and then goes on to another place in the round.
    fn end_round(&mut self, id: ThreadId) -> Halt {
        if self.random.below(ROUNDS_PER_CHANGE) > 0 {
            return Halt::Round;
        }
        let steps_max = self.thread(id).loops.iter().map(|it| it.steps).max().unwrap_or(1);
        let steps = self.random.below(steps_max as u64);

        let tracee = self.thread(id).tracee;
        match Stepper::new(tracee, &[])
            .and_then(|stepper| (0..steps).try_for_each(|_| stepper.step().map(drop)))
        {
            Ok(()) | Err(Cut::Left) => Halt::Round,
            Err(Cut::Stopped(stop)) => Halt::Stop(stop),
        }
    }
}

/// In processor time. Few turns take so long.
const FIRST_LOOK_AFTER: Duration = Duration::from_millis(15);
/// A step takes some tens of microseconds. Each further look takes twice as many steps.
const FIRST_STEPS: usize = 256;
const STEPS_MAX: usize = 8192;
/// In processor time. No useful loop does nothing but count and poll for so long.
const WAITING_MAX: Duration = Duration::from_secs(1);
/// A change of place costs a stop for each step.
const ROUNDS_PER_CHANGE: u64 = 16;
