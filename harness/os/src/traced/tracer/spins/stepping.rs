//! Steps a thread, and finds its rounds.

use std::hash::{DefaultHasher, Hasher as _};

use crate::traced::host::{NO_CALL, Registers, SYSCALL, Stop, Tracee};
use crate::traced::{Buffer, SignalSet, bytes_of};

/// A thread that is being stepped. Dropping it gives the thread its mask of signals back.
pub(super) struct Stepper {
    pub(super) tracee: Tracee,
    mask: SignalSet,
    /// A step from a breakpoint would swallow its stop.
    breakpoints: Vec<u64>,
}

/// Why the steps have ended early.
pub(super) enum Cut {
    /// The thread has left its loop, or has come to an instruction that must not be stepped.
    Left,
    Stopped(Stop),
}

/// What some steps have shown.
pub(super) enum Look {
    /// All rounds are equal, and the thread is at the least state of a round.
    Spins,
    /// All rounds have the same instructions.
    Loops(Loop),
    Computes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Loop {
    /// It comes once in each round, and lies in the outermost function.
    pub(super) head: Place,
    /// Of one round.
    pub(super) steps: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    stack: u64,
    pub(super) instruction: u64,
}

/// A thread just before one of its steps.
pub(super) struct Step {
    pub(super) registers: Registers,
    /// Whether the instruction depends on the flags.
    pub(super) is_conditional: bool,
}

impl Stepper {
    pub(super) fn new(tracee: Tracee, loops: &[Loop]) -> Result<Self, Cut> {
        // The thread has just left a call that passes the filter, and Linux may restart that.
        if tracee.registers().orig_rax != NO_CALL {
            return Err(Cut::Left);
        }
        // A step raises `SIGTRAP`. If that were blocked, Linux would remove its handler.
        let mask = tracee.mask();
        tracee.set_mask(mask & !SignalSet::of(libc::SIGTRAP));
        Ok(Self { tracee, mask, breakpoints: loops.iter().map(|it| it.head.instruction).collect() })
    }

    pub(super) fn look(&self, steps_max: usize) -> Result<Look, Cut> {
        let mut states = Vec::new();
        let mut places = Vec::new();
        let mut least = None;
        // A spin that is found at the last step gets time for one more round.
        while states.len() < if least.is_some() { 2 * steps_max } else { steps_max } {
            let state = self.state();
            if least == Some(state) {
                return Ok(Look::Spins);
            }
            states.push(state);
            least = least.or_else(|| last_round(&states)?.iter().min().copied());
            places.push(Place::of(&self.step()?.registers));
        }
        Ok(Loop::of(&places).map_or(Look::Computes, Look::Loops))
    }

    pub(super) fn go_to_head(&self, of: Loop) -> Result<(), Cut> {
        for _ in 0..of.steps {
            if Place::of(&self.tracee.registers()) == of.head {
                return Ok(());
            }
            self.step()?;
        }
        Err(Cut::Left)
    }

    /// Runs one instruction.
    pub(super) fn step(&self) -> Result<Step, Cut> {
        let registers = self.tracee.registers();
        let code = Buffer { address: registers.rip, length: CODE_BYTES as u64 };
        let code = self.tracee.memory().gather(&[code], 0, CODE_BYTES).unwrap_or_default();
        // A call would not be stepped, and a breakpoint would be taken for the end of a step.
        if code.starts_with(&SYSCALL)
            || code.starts_with(&[INT3])
            || self.breakpoints.contains(&registers.rip)
        {
            return Err(Cut::Left);
        }

        loop {
            match self.tracee.step() {
                Stop::Signal(libc::SIGTRAP) => {
                    return Ok(Step { registers, is_conditional: is_conditional(&code) });
                }
                // An earlier request to stop has come first.
                Stop::Trap => {}
                stop => return Err(Cut::Stopped(stop)),
            }
        }
    }

    /// A hash of the registers and the top of the stack.
    fn state(&self) -> u64 {
        let registers = self.tracee.registers();
        let top = Buffer { address: registers.rsp.wrapping_sub(RED_ZONE_BYTES), length: STACK_BYTES as u64 };
        let mut hasher = DefaultHasher::new();
        hasher.write(bytes_of(&Registers { eflags: registers.eflags & PROGRAM_FLAGS, ..registers }));
        hasher.write(&self.tracee.vector_registers()[VECTOR_VALUES]);
        hasher.write(&self.tracee.memory().gather(&[top], 0, STACK_BYTES).unwrap_or_default());
        hasher.finish()
    }
}

impl Drop for Stepper {
    fn drop(&mut self) {
        self.tracee.set_mask(self.mask);
    }
}

impl Loop {
    /// The loop of which these are three rounds or more.
    fn of(places: &[Place]) -> Option<Self> {
        let steps =
            (1..=places.len() / 3).find(|steps| places[*steps..] == places[..places.len() - steps])?;
        let round = &places[..steps];
        let comes_once =
            |place: &&Place| round.iter().filter(|it| it.instruction == place.instruction).count() == 1;
        Some(Self { head: *round.iter().filter(comes_once).max()?, steps })
    }
}

impl Place {
    const fn of(registers: &Registers) -> Self {
        Self { stack: registers.rsp, instruction: registers.rip }
    }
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

/// Whether code begins with `jcc`, `loop`, `cmovcc` or `setcc`, after the prefixes for the size of its operands.
fn is_conditional(code: &[u8]) -> bool {
    match code {
        [0x66 | 0x40..=0x4f, rest @ ..] => is_conditional(rest),
        _ => matches!(code, [0x70..=0x7f | 0xe0..=0xe3, ..] | [0x0f, 0x40..=0x4f | 0x80..=0x9f, ..]),
    }
}

const REPEATED_STEPS_MIN: usize = 48;
/// Two prefixes and an opcode.
const CODE_BYTES: usize = 4;
const INT3: u8 = 0xcc;
/// Carry, parity, adjust, zero, sign, direction and overflow. Stepping changes other flags.
pub(super) const PROGRAM_FLAGS: u64 = 0xcd5;
/// Where `fxsave` stores the values of the registers.
pub(super) const VECTOR_VALUES: std::ops::Range<usize> = 32..416;
/// A function may keep variables so far below the stack pointer.
const RED_ZONE_BYTES: u64 = 128;
const STACK_BYTES: usize = 512;
