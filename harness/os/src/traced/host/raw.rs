//! The tracer's own system calls. They bypass the functions of the C library that the harness defines again.

use std::arch::asm;
use std::ffi::c_long;
use std::time::Duration;

use rustix::io::Errno;

/// Makes a system call. Missing arguments are zero. This neither allocates nor locks, so a forked child may use it.
///
/// # Safety
/// The arguments are right for that call.
pub(crate) unsafe fn raw_call(number: c_long, arguments: &[u64]) -> Result<u64, Errno> {
    let argument = |index: usize| if index < arguments.len() { arguments[index] } else { 0 };
    let result: u64;
    // SAFETY: these are the registers of syscall(2). The caller answers for the call.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number as u64 => result,
            in("rdi") argument(0),
            in("rsi") argument(1),
            in("rdx") argument(2),
            in("r10") argument(3),
            in("r8") argument(4),
            in("r9") argument(5),
            lateout("rcx") _,
            lateout("r11") _,
            options(nostack),
        );
    }
    decode_result(result)
}

/// The real processor time of the calling thread.
pub(crate) fn own_processor_time() -> Duration {
    read_clock(libc::CLOCK_THREAD_CPUTIME_ID)
}

/// Zero for the clock of a process that is gone.
pub(super) fn read_clock(clock: i32) -> Duration {
    let mut time = [0_u64; 2];
    // SAFETY: the call writes a `timespec`.
    let _gone = unsafe { raw_call(libc::SYS_clock_gettime, &[clock as u64, &raw mut time as u64]) };
    Duration::new(time[0], time[1] as u32)
}

/// What the register `rax` means after a call.
pub(super) fn decode_result(register: u64) -> Result<u64, Errno> {
    match register.wrapping_neg() {
        error @ 1..=ERRNO_MAX => Err(Errno::from_raw_os_error(error as i32)),
        _ => Ok(register),
    }
}

/// The register `rax` after a call with this result.
pub(crate) fn encode_result(result: Result<u64, Errno>) -> u64 {
    result.unwrap_or_else(|error| -i64::from(error.raw_os_error()) as u64)
}

/// `MAX_ERRNO` of Linux.
const ERRNO_MAX: u64 = 4095;
