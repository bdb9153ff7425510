//! Steps a thread, and finds its rounds.

use std::hash::{DefaultHasher, Hasher as _};

use iced_x86::Mnemonic;

use super::instruction::{Access, Instruction};
use crate::traced::host::{NO_CALL, Registers, Stop, Tracee};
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
            let next = Instruction::next_of(self.tracee);
            let state = self.state(&next);
            if least == Some(state) {
                return Ok(Look::Spins);
            }
            states.push(state);
            least = least.or_else(|| last_round(&states)?.iter().min().copied());
            places.push(Place::of(&self.run(next)?.registers));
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
    pub(super) fn step(&self) -> Result<Instruction, Cut> {
        self.run(Instruction::next_of(self.tracee))
    }

    fn run(&self, next: Instruction) -> Result<Instruction, Cut> {
        // A call would not be stepped, and a breakpoint would be taken for the end of a step.
        let is_special = matches!(next.decoded.mnemonic(), Mnemonic::Syscall | Mnemonic::Int3);
        if is_special || self.breakpoints.contains(&next.registers.rip) {
            return Err(Cut::Left);
        }

        loop {
            match self.tracee.step() {
                Stop::Signal(libc::SIGTRAP) => return Ok(next),
                // An earlier request to stop has come first.
                Stop::Trap => {}
                stop => return Err(Cut::Stopped(stop)),
            }
        }
    }

    /// A hash of the registers, the top of the stack, and the memory that the next instruction uses.
    fn state(&self, next: &Instruction) -> u64 {
        let registers = next.registers;
        let top = Buffer { address: registers.rsp.wrapping_sub(RED_ZONE_BYTES), length: STACK_BYTES as u64 };
        let mut hasher = DefaultHasher::new();
        hasher.write(bytes_of(&Registers { eflags: registers.eflags & PROGRAM_FLAGS, ..registers }));
        hasher.write(&self.tracee.vector_registers()[VECTOR_VALUES]);
        hasher.write(&self.tracee.memory().gather(&[top], 0, STACK_BYTES).unwrap_or_default());
        for Access { bytes, .. } in &next.memory {
            let used = Buffer { address: bytes.start, length: bytes.end - bytes.start };
            hasher.write(&self.tracee.memory().gather(&[used], 0, STACK_BYTES).unwrap_or_default());
        }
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
fn last_round(states: &[u64]) -> Option<&[u64]> {
    let repeats = |length: &usize| {
        let Some(start) = states.len().checked_sub(REPEATED_STEPS_MIN.max(3 * length)) else { return false };
        states[start..states.len() - length] == states[start + length..]
    };
    (1..=states.len() / 3).find(repeats).map(|length| &states[states.len() - length..])
}

const REPEATED_STEPS_MIN: usize = 48;
/// Carry, parity, adjust, zero, sign, direction and overflow. Stepping changes other flags.
const PROGRAM_FLAGS: u64 = 0xcd5;
/// Where `fxsave` stores the values of the registers.
pub(super) const VECTOR_VALUES: std::ops::Range<usize> = 32..416;
/// A function may keep variables so far below the stack pointer.
const RED_ZONE_BYTES: u64 = 128;
const STACK_BYTES: usize = 512;
