//! Answers the instructions `rdtsc` and `cpuid`, which Linux turns into `SIGSEGV` for the programs.

use std::arch::x86_64::{__cpuid_count, CpuidResult};
use std::collections::BTreeMap;
use std::ffi::OsString;

use super::Kernel;
use super::kernel::Thread;
use crate::threads::ThreadId;
use crate::traced::host::{CPUID, RDTSC, RDTSCP, Registers, SYSCALL_ADDRESS, Status};
use crate::traced::{Buffer, SignalSet, bytes_of};

/// The processor as programs see it: the real one, without what differs between its cores or between runs.
pub(super) struct Processor {
    pub(super) traps_cpuid: bool,
    /// By leaf and subleaf. The real instruction is slow in a virtual machine.
    answers: BTreeMap<[u32; 2], CpuidResult>,
}

impl Kernel {
    /// A thread has stopped with `SIGSEGV`. Returns whether that was a trap, which is then answered.
    pub(super) fn answer_trap(&mut self, id: ThreadId) -> bool {
        let tracee = self.thread(id).tracee;
        let mut registers = tracee.registers();
        let code =
            tracee.memory().gather(&[Buffer { address: registers.rip, length: 3 }], 0, 3).unwrap_or_default();

        let Some(instruction) = [CPUID, RDTSC, RDTSCP].into_iter().find(|it| code.starts_with(it)) else {
            return false;
        };
        if instruction == CPUID {
            let CpuidResult { eax, ebx, ecx, edx } =
                self.processor.cpuid(registers.rax as u32, registers.rcx as u32);
            [registers.rax, registers.rbx, registers.rcx, registers.rdx] =
                [eax, ebx, ecx, edx].map(u64::from);
        } else {
            let machine = self.machine_of(self.thread(id).process);
            let ticks = (self.uptime_offset_ns(machine) + self.page.take_reading()) * TICKS_PER_NS;
            registers.rax = ticks & u64::from(u32::MAX);
            registers.rdx = ticks >> 32;
            if instruction == RDTSCP {
                // The number of the core.
                registers.rcx = 0;
            }
        }
        registers.rip += instruction.len() as u64;

        self.restore_fault_handler(id, registers);
        tracee.set_registers(&registers);
        true
    }

    /// If a thread blocks `SIGSEGV` at a fault, Linux unblocks that signal and removes its handler: see `force_sig_info_to_task`.
    fn restore_fault_handler(&mut self, id: ThreadId, registers: Registers) {
        let Thread { process, tracee, .. } = *self.thread(id);
        let Some(action) = self.process(process).signals.fault_action else { return };
        if Status::of(tracee).caught().contains(libc::SIGSEGV) {
            return;
        }

        let action = self.page.write_scratch(0, bytes_of(&action));
        let arguments = [libc::SIGSEGV as u64, action, 0, size_of::<SignalSet>() as u64];
        let _killed =
            tracee.call(Registers { rip: SYSCALL_ADDRESS, ..registers }, libc::SYS_rt_sigaction, &arguments);
        tracee.set_mask(tracee.mask() | SignalSet::of(libc::SIGSEGV));
    }
}

impl Processor {
    pub(super) const fn new(traps_cpuid: bool) -> Self {
        Self { traps_cpuid, answers: BTreeMap::new() }
    }

    /// Without the trap, this hides `rdrand` and `rdseed` at least from OpenSSL and its forks: see OPENSSL_ia32cap(3).
    pub(super) fn variables(&self) -> impl Iterator<Item = (OsString, OsString)> + use<> {
        let hidden = format!("~{:#x}:~{RDSEED:#x}", u64::from(RDRAND) << 32);
        (!self.traps_cpuid).then(|| ("OPENSSL_ia32cap".into(), hidden.into())).into_iter()
    }

    fn cpuid(&mut self, leaf: u32, subleaf: u32) -> CpuidResult {
        if self.answers.len() == ANSWERS_MAX {
            self.answers.clear();
        }
        *self.answers.entry([leaf, subleaf]).or_insert_with(|| {
            let mut answer = __cpuid_count(leaf, subleaf);
            match (leaf, subleaf) {
                (1, _) => {
                    answer.ebx &= !APIC_ID;
                    answer.ecx &= !RDRAND;
                }
                (7, 0) => {
                    answer.ebx &= !(RDSEED | TRANSACTIONS);
                    answer.ecx &= !(RDPID | TIMED_PAUSE);
                }
                // The leaves on topology name the core.
                (0xb | 0x1f | 0x8000_0026, _) => answer.edx = 0,
                (0x8000_001e, _) => answer = CpuidResult { eax: 0, ebx: answer.ebx & !0xff, ecx: 0, edx: 0 },
                _ => {}
            }
            answer
        })
    }
}

/// The bits of `cpuid` that name the core, or announce an instruction that cannot be trapped and does not repeat.
const APIC_ID: u32 = 0xff << 24;
const RDRAND: u32 = 1 << 30;
const RDSEED: u32 = 1 << 18;
const TRANSACTIONS: u32 = 1 << 4 | 1 << 11;
const RDPID: u32 = 1 << 22;
const TIMED_PAUSE: u32 = 1 << 5;

/// A processor of 2 GHz.
const TICKS_PER_NS: u64 = 2;
/// A program may pass anything as the subleaf of a leaf that has none.
const ANSWERS_MAX: usize = 1024;
