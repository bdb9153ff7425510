//! What one instruction of a stopped thread reads and writes.

use std::ops::Range;

use iced_x86::{Decoder, DecoderOptions, InstructionInfoFactory, OpAccess, Register, UsedRegister};

use crate::traced::Buffer;
use crate::traced::host::{Registers, Tracee};

/// An instruction that a thread is about to run. One of AVX is decoded as invalid.
pub(super) struct Instruction {
    pub(super) registers: Registers,
    pub(super) decoded: iced_x86::Instruction,
    pub(super) operands: Vec<UsedRegister>,
    pub(super) memory: Vec<Access>,
}

#[derive(PartialEq, Eq)]
pub(super) struct Access {
    /// It is empty if the length is not known, as for `rep movs`.
    pub(super) bytes: Range<u64>,
    pub(super) kind: OpAccess,
    /// The registers that make the address.
    pub(super) through: [Register; 2],
}

impl Instruction {
    pub(super) fn next_of(tracee: Tracee) -> Self {
        let registers = tracee.registers();
        let code = Buffer { address: registers.rip, length: BYTES_MAX as u64 };
        let code = tracee.memory().gather(&[code], 0, BYTES_MAX).unwrap_or_default();
        let decoded = Decoder::with_ip(64, &code, registers.rip, DecoderOptions::NONE).decode();

        let mut factory = InstructionInfoFactory::new();
        let used = factory.info(&decoded);
        let memory = used.used_memory().iter().map(|it| {
            let start = it.virtual_address(0, |register, _, _| value_of(register, registers)).unwrap_or(0);
            let bytes = start..start.saturating_add(it.memory_size().size() as u64);
            Access { bytes, kind: it.access(), through: [it.base(), it.index()] }
        });
        Self { registers, decoded, memory: memory.collect(), operands: used.used_registers().to_vec() }
    }
}

pub(super) const fn reads(access: OpAccess) -> bool {
    matches!(access, OpAccess::Read | OpAccess::CondRead | OpAccess::ReadWrite | OpAccess::ReadCondWrite)
}

pub(super) const fn writes(access: OpAccess) -> bool {
    matches!(access, OpAccess::Write | OpAccess::CondWrite | OpAccess::ReadWrite | OpAccess::ReadCondWrite)
}

/// The general registers, by their numbers in an instruction.
pub(super) const fn general(registers: &mut Registers) -> [&mut u64; GENERAL] {
    let Registers { rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15, .. } =
        registers;
    [rax, rcx, rdx, rbx, rsp, rbp, rsi, rdi, r8, r9, r10, r11, r12, r13, r14, r15]
}

/// The number of the general register that this is a part of.
pub(super) fn number_of(register: Register) -> Option<usize> {
    register.is_gpr().then(|| register.full_register().number())
}

fn value_of(register: Register, mut registers: Registers) -> Option<u64> {
    match register {
        Register::FS => Some(registers.fs_base),
        Register::GS => Some(registers.gs_base),
        _ if register.is_segment_register() => Some(0),
        _ => Some(*general(&mut registers)[number_of(register)?]),
    }
}

pub(super) const GENERAL: usize = 16;
const BYTES_MAX: usize = 15;
