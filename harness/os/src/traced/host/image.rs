//! Prepares a program before its first instruction: it gets the simulation's clock, and no chance from the host.

use std::io;
use std::sync::LazyLock;

use super::page::{PAGE_DESCRIPTOR, SHARED_BYTES, replacements};
use super::{SYSCALL, SYSCALL_ADDRESS, Tracee};

/// The thread has just left `execve`. `random` replaces the bytes from which stack canaries and hash seeds are made.
pub(crate) fn prepare_image(tracee: Tracee, random: [u8; 16], traps_cpuid: bool) -> io::Result<()> {
    let registers = tracee.registers();
    if registers.cs != CODE_SEGMENT_64 {
        return Err(io::Error::other("it is a program for 32 bits"));
    }
    let memory = tracee.memory();

    // Until the shared page is mapped, the program's first instruction makes the calls.
    let code: [u8; 8] = memory.read(registers.rip)?;
    tracee.patch(registers.rip, [SYSCALL[0], SYSCALL[1], 0, 0, 0, 0, 0, 0])?;
    let call = |number, arguments: &[u64]| tracee.call(registers, number, arguments);
    if traps_cpuid {
        call(libc::SYS_arch_prctl, &[ARCH_SET_CPUID, 0])?;
    }

    let path = format!("/proc/1/fd/{PAGE_DESCRIPTOR}\0");
    let path_address = registers.rsp - path.len() as u64;
    memory.write_list(path_address, path.as_bytes())?;
    let file = call(libc::SYS_open, &[path_address, libc::O_RDWR as u64])?;
    let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_SHARED | libc::MAP_FIXED_NOREPLACE) as u64;
    call(libc::SYS_mmap, &[SYSCALL_ADDRESS, SHARED_BYTES, access, flags, file])?;
    call(libc::SYS_close, &[file])?;
    tracee.patch(registers.rip, code)?;
    tracee.set_registers(&registers);

    let vector = std::fs::read(format!("/proc/{}/auxv", tracee.0))?;
    for entry in vector.as_chunks::<8>().0.as_chunks::<2>().0 {
        match entry.map(u64::from_le_bytes) {
            [libc::AT_RANDOM, address] => memory.write(address, &random)?,
            [libc::AT_SYSINFO_EHDR, _] if PATCHES.is_empty() => {
                return Err(io::Error::other("the harness finds no vDSO of its own"));
            }
            [libc::AT_SYSINFO_EHDR, vdso] => {
                PATCHES.iter().try_for_each(|patch| tracee.patch(vdso + patch.offset, patch.code))?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// A jump from a function of the vDSO to its replacement.
struct Patch {
    offset: u64,
    code: [u8; 8],
}

/// All processes have the same vDSO, so the harness looks the functions up in its own. Older kernels lack some.
static PATCHES: LazyLock<Vec<Patch>> = LazyLock::new(|| {
    // SAFETY: this loads nothing.
    let vdso = unsafe { libc::dlopen(c"linux-vdso.so.1".as_ptr(), libc::RTLD_NOW | libc::RTLD_NOLOAD) };
    // SAFETY: the function has no precondition.
    let start = unsafe { libc::getauxval(libc::AT_SYSINFO_EHDR) };

    let patches = replacements().filter(|_| !vdso.is_null()).filter_map(|(name, replacement)| {
        // SAFETY: the handle is open.
        let offset = (unsafe { libc::dlsym(vdso, name.as_ptr()) } as u64).checked_sub(start)?;
        let [a, b, c, d] = replacement.to_le_bytes();
        // mov eax, replacement; jmp rax; nop
        Some(Patch { offset, code: [0xb8, a, b, c, d, 0xff, 0xe0, 0x90] })
    });
    patches.collect()
});

/// From arch_prctl(2). Each `execve` undoes it.
pub(crate) const ARCH_SET_CPUID: u64 = 0x1012;
/// `__USER_CS` of Linux.
const CODE_SEGMENT_64: u64 = 0x33;
