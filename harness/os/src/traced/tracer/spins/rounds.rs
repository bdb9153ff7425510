//! Compares the rounds of a loop, and moves a thread to a later round.

use std::collections::BTreeSet;

use super::flow::Flow;
use super::instruction::{GENERAL, Instruction, general, reads, writes};
use super::stepping::{Cut, Loop, Stepper, VECTOR_VALUES};

/// One round of a loop, and the state in which it has left its thread.
pub(super) struct Round {
    of: Loop,
    instructions: Vec<Instruction>,
    /// The address of each word that it has written to.
    written: Vec<u64>,
    /// The general registers, and then those words.
    values: Vec<u64>,
    vectors: Vec<u8>,
}

impl Round {
    /// Leaves the thread at the head of the next round.
    pub(super) fn step(stepper: &Stepper, of: Loop) -> Result<Self, Cut> {
        stepper.go_to_head(of)?;
        let instructions = (0..of.steps).map(|_| stepper.step()).collect::<Result<Vec<_>, _>>()?;
        let accesses = instructions.iter().flat_map(|it| &it.memory).filter(|it| writes(it.kind));
        let written = BTreeSet::from_iter(accesses.flat_map(|it| it.bytes.clone()).map(word_of));

        let tracee = stepper.tracee;
        let mut values = general(&mut tracee.registers()).map(|value| *value).to_vec();
        for address in &written {
            values.push(tracee.memory().read(*address).map_err(|_| Cut::Left)?);
        }
        let vectors = tracee.vector_registers()[VECTOR_VALUES].to_vec();
        Ok(Self { of, instructions, written: Vec::from_iter(written), values, vectors })
    }

    /// If the loop only counts, it never ends by itself, and the state of any round can be computed. This then moves the thread
    /// to the round in which a counter reaches the next multiple of [`FIXED_ROUND`]. Returns whether it has done so.
    pub(super) fn skip_to_fixed_round(&self, stepper: &Stepper) -> Result<bool, Cut> {
        let second = Self::step(stepper, self.of)?;
        let third = Self::step(stepper, self.of)?;
        // Sums that grow by the same amounts twice do so for ever.
        let Some(growth) = self.growth_to(&second).filter(|it| second.growth_to(&third).as_ref() == Some(it))
        else {
            return Ok(false);
        };
        let Some(counter) = growth.iter().position(|more| *more == 1) else { return Ok(false) };

        let rounds = FIXED_ROUND - third.values[counter] % FIXED_ROUND;
        let moved = third
            .values
            .iter()
            .zip(&growth)
            .map(|(value, more)| value.wrapping_add(more.wrapping_mul(rounds)));
        let moved = Vec::from_iter(moved);
        // A word may hold two numbers of 32 bits, and the lower one would not carry into the other.
        let carries = third
            .values
            .iter()
            .zip(&moved)
            .any(|(now, then)| (now ^ then) >> u32::BITS != 0 && *now as u32 != *then as u32)
            || growth.iter().any(|more| (*more as u32).cast_signed().unsigned_abs() > GROWTH_MAX);
        if carries || !self.counts(&growth).only_counts(&third.instructions) {
            return Ok(false);
        }

        let tracee = stepper.tracee;
        let mut registers = tracee.registers();
        general(&mut registers).into_iter().zip(&moved).for_each(|(register, value)| *register = *value);
        tracee.set_registers(&registers);
        for (address, value) in self.written.iter().zip(&moved[GENERAL..]) {
            let _killed = tracee.memory().write(*address, value);
        }
        // The flags are still those of the old round.
        Self::step(stepper, self.of).map(|_| true)
    }

    /// Whether the thread has done nothing until a much later round but count, and read memory that other threads could change.
    /// A scan moves its addresses, and a hash or a sum changes by far more than a count.
    pub(super) fn has_polled_until(&self, later: &Self) -> bool {
        let is_small = |more: &u64| more.cast_signed().unsigned_abs() < COUNT_MAX || *more as u32 == 0;
        let is_foreign = |instruction: &Instruction, address: u64| {
            address.abs_diff(instruction.registers.rsp) > FRAMES_BYTES
                && !self.written.contains(&word_of(address))
        };
        let polls = |it: &Instruction| {
            it.memory.iter().any(|access| reads(access.kind) && is_foreign(it, access.bytes.start))
        };
        self.growth_to(later).is_some_and(|growth| growth.iter().all(is_small))
            && self.instructions.iter().any(polls)
    }

    /// What has been added to each value. `None` if a later round has taken another way, or has used other memory.
    fn growth_to(&self, later: &Self) -> Option<Vec<u64>> {
        let is_same = |(one, other): (&Instruction, &Instruction)| {
            one.registers.rip == other.registers.rip && one.memory == other.memory
        };
        let are_alike = self.of == later.of
            && self.vectors == later.vectors
            && self.instructions.iter().zip(&later.instructions).all(is_same);
        are_alike.then(|| {
            later.values.iter().zip(&self.values).map(|(then, now)| then.wrapping_sub(*now)).collect()
        })
    }

    /// The registers that grow, and the halves of words.
    fn counts(&self, growth: &[u64]) -> Flow {
        let mut counts = Flow::default();
        counts.registers.extend((0..GENERAL).filter(|number| growth[*number] != 0));
        for (address, more) in self.written.iter().zip(&growth[GENERAL..]) {
            let halves = [(*address, *more as u32), (address + HALF_BYTES, (more >> u32::BITS) as u32)];
            counts.bytes.extend(
                halves.into_iter().filter(|(_, more)| *more != 0).flat_map(|(at, _)| at..at + HALF_BYTES),
            );
        }
        counts
    }
}

const fn word_of(address: u64) -> u64 {
    address & !(2 * HALF_BYTES - 1)
}

/// No loop makes so many rounds before the first look. Three times as many still fit into an `int`.
const FIXED_ROUND: u64 = 1 << 29;
/// A number of 32 bits that grows faster would wrap on the way to that round.
const GROWTH_MAX: u32 = 7;
/// More rounds than the fastest loop makes between two looks.
const COUNT_MAX: u64 = 1 << 35;
/// So near to the stack pointer lie only the thread's own variables.
const FRAMES_BYTES: u64 = 64 << 10;
const HALF_BYTES: u64 = size_of::<u32>() as u64;
