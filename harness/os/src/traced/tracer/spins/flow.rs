//! Follows the counts of a loop through its instructions, to prove that they decide nothing.
//!
//! Samples cannot show that. A loop may compare a count with a bound that lies far ahead, or look only at its upper bits.

use std::collections::BTreeSet;

use iced_x86::{Mnemonic, OpAccess, Register};

use super::instruction::{Instruction, number_of, reads, writes};

/// Where the values are that come from a count.
#[derive(Default, Clone, PartialEq, Eq)]
pub(super) struct Flow {
    /// By their numbers.
    pub(super) registers: BTreeSet<usize>,
    /// By their addresses.
    pub(super) bytes: BTreeSet<u64>,
    /// In the bits of `RflagsBits`.
    flags: u32,
}

impl Flow {
    /// Whether these values are only copied and added up, in any number of rounds. No branch and no address then depends on them.
    pub(super) fn only_counts(mut self, round: &[Instruction]) -> bool {
        for _ in 0..ROUNDS_MAX {
            let before = self.clone();
            if !round.iter().all(|instruction| self.pass(instruction)) {
                return false;
            }
            if self == before {
                return true;
            }
        }
        false
    }

    /// `false` if the instruction does anything else with a count.
    fn pass(&mut self, Instruction { decoded, operands, memory, .. }: &Instruction) -> bool {
        let holds_count =
            |register: Register| number_of(register).is_some_and(|it| self.registers.contains(&it));
        let is_unknown = decoded.is_invalid() || memory.iter().any(|it| it.bytes.is_empty());
        let has_count_in_address = memory.iter().flat_map(|it| it.through).any(holds_count);
        if is_unknown || has_count_in_address || decoded.rflags_read() & self.flags != 0 {
            return false;
        }

        let takes_count = operands.iter().any(|it| reads(it.access()) && holds_count(it.register()))
            || memory.iter().any(|it| reads(it.kind) && self.bytes.range(it.bytes.clone()).next().is_some());
        // A narrower number would wrap on the way to the fixed round.
        let is_wide =
            operands.iter().all(|it| !it.register().is_gpr() || it.register().size() >= size_of::<u32>())
                && memory.iter().all(|it| it.bytes.end - it.bytes.start >= size_of::<u32>() as u64);
        if takes_count && !(is_wide && COUNTING.contains(&decoded.mnemonic())) {
            return false;
        }

        for operand in operands.iter().filter(|it| writes(it.access())) {
            let Some(number) = number_of(operand.register()) else { continue };
            // `push` and `pop` move the stack pointer by a constant.
            if takes_count && !(decoded.is_stack_instruction() && operand.register() == Register::RSP) {
                self.registers.insert(number);
            } else if operand.access() == OpAccess::Write && operand.register().size() >= size_of::<u32>() {
                self.registers.remove(&number);
            }
        }
        for access in memory.iter().filter(|it| writes(it.kind)) {
            if takes_count {
                self.bytes.extend(access.bytes.clone());
            } else if access.kind == OpAccess::Write {
                self.bytes.retain(|byte| !access.bytes.contains(byte));
            }
        }
        // A shift by zero leaves the flags as they are.
        if takes_count {
            self.flags |= decoded.rflags_modified();
        } else if !operands.iter().any(|it| it.register() == Register::CL) {
            self.flags &= !decoded.rflags_modified();
        }
        true
    }
}

/// Each result of these is a sum of their inputs. None of them can fault on a value.
const COUNTING: [Mnemonic; 9] = [
    Mnemonic::Add,
    Mnemonic::Dec,
    Mnemonic::Inc,
    Mnemonic::Lea,
    Mnemonic::Mov,
    Mnemonic::Pop,
    Mnemonic::Push,
    Mnemonic::Sub,
    Mnemonic::Xadd,
];
/// A value may pass through some variables, one in each round.
const ROUNDS_MAX: usize = 8;
