//! The functions through which a program sleeps, waits and gets randomness on Linux.

use std::ffi::{c_int, c_long, c_uint, c_void};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use libc::{clockid_t, timespec};

use super::posix::{clock_gettime, fill, original, simulated, to_duration, to_timespec};
use crate::linked::{Simulated, threads};
use crate::threads::{Key, Reason, is_scheduling};

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_nanosleep(
    clock: clockid_t,
    flags: c_int,
    time: *const timespec,
    left: *mut timespec,
) -> c_int {
    type Sleep = unsafe extern "C" fn(clockid_t, c_int, *const timespec, *mut timespec) -> c_int;

    // SAFETY: the caller gives a time, and the type is that of the function.
    unsafe {
        let sleep = original!(c"clock_nanosleep" as Sleep);
        let is_deadline = flags & libc::TIMER_ABSTIME != 0;
        let span = simulated(|system| span_of(system, *time, is_deadline, clock == libc::CLOCK_REALTIME));
        if span.is_some_and(|span| threads::sleep(span, Reason::Sleep)) {
            return 0;
        }
        let span = span.inspect(|span| _ = simulated(|system| system.has_slept(*span))).map(to_timespec);
        match span {
            Some(span) => sleep(clock, flags & !libc::TIMER_ABSTIME, &raw const span, left),
            None => sleep(clock, flags, time, left),
        }
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    // SAFETY: these are the arguments of that system call.
    unsafe {
        syscall(libc::SYS_getrandom, buffer as c_long, length as c_long, flags as c_long, 0, 0, 0) as isize
    }
}

/// The original has variable arguments, which Linux passes like these. Some crates ask for randomness this way, and all
/// locks of Rust wait this way.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    // SAFETY: the type is that of the function, and the caller answers for the arguments.
    let call = |c: c_long, d: c_long| unsafe {
        original!(c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long)(number, a, b, c, d, e, f)
    };

    let answer = match (number, b as c_int & libc::FUTEX_CMD_MASK) {
        // SAFETY: the caller gives room for so many bytes.
        (libc::SYS_getrandom, _) if b > 0 => unsafe { fill(a as *mut u8, b as usize) }.then_some(b),
        (libc::SYS_futex, _) if is_scheduling() => None,
        (libc::SYS_futex, libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET) => {
            #[cfg(all(shared_glibc, not(regatta_portable)))]
            // SAFETY: the caller answers for the arguments.
            if let Some(result) = unsafe { super::threads::futex::wait(a as _, b as _, c as _, d as _) } {
                return result.map_or_else(|error| super::redefine::fail(error).into(), |_| 0);
            }
            simulated(|system| {
                // SAFETY: a wait has a timeout there, or none, and a futex has 32 bits that are changed atomically.
                let (timeout, futex) =
                    unsafe { ((d as *const timespec).as_ref(), AtomicU32::from_ptr(a as *mut u32)) };
                match timeout {
                    Some(timeout) => wait(system, b as c_int, timeout, |timeout| call(c, timeout)),
                    // A caller looks at the futex again after any wake-up, so it may always be told of one.
                    None if futex.load(Relaxed) != c as u32 => 0,
                    None => {
                        system.waits_on(a as usize, &mut || _ = call(c, 0));
                        0
                    }
                }
            })
        }
        (libc::SYS_futex, libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET) => {
            let wakes_all = simulated(|system| system.wakes(a as usize)) == Some(true);
            let in_kernel = || if wakes_all { call(c_int::MAX.into(), d).min(c) } else { call(c, d) };
            Some(threads::wake_futex(a as usize, c as c_int, in_kernel))
        }
        (
            libc::SYS_futex,
            operation @ (libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE | libc::FUTEX_WAKE_OP),
        ) => {
            // The kernel compares or changes the values. Waiters that it would move, or wake on a condition, are simply woken:
            // futex(2) tells each waiter to expect a wake-up without a cause.
            let second = if operation == libc::FUTEX_WAKE_OP { e } else { a };
            let wake = |address, count| {
                threads::wake(Key::Address(address as usize), count as u32 as usize) as c_long
            };
            let in_kernel = call(c, d);
            Some(if in_kernel < 0 { in_kernel } else { in_kernel + wake(a, c) + wake(second, d) })
        }
        #[cfg(all(shared_glibc, not(regatta_portable)))]
        // SAFETY: the caller answers for the arguments.
        _ if number != libc::SYS_futex => unsafe { super::files::answer(number, [a, b, c, d, e, f]) }
            .map(|result| result.map_or_else(|error| super::redefine::fail(error).into(), |it| it as c_long)),
        _ => None,
    };
    answer.unwrap_or_else(|| call(c, d))
}

/// Waits on a futex. A deadline is one of the simulated clock, which the kernel does not know.
fn wait(
    system: &dyn Simulated,
    operation: c_int,
    timeout: &timespec,
    call: impl Fn(c_long) -> c_long,
) -> c_long {
    system.waits();

    let is_deadline = operation & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET;
    let is_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
    let span = span_of(system, *timeout, is_deadline, is_wall);

    let mut begun = to_timespec(Duration::ZERO);
    if is_deadline {
        // SAFETY: it has room for a time.
        unsafe {
            clock_gettime(if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC }, &raw mut begun)
        };
    }
    let timeout = to_timespec(to_duration(begun).saturating_add(span));

    let result = call((&raw const timeout) as c_long);
    if result < 0 && std::io::Error::last_os_error().raw_os_error() == Some(libc::ETIMEDOUT) {
        system.has_slept(span);
    }
    result
}

/// Defines `posix_memalign` as a jump to [`allocate_aligned`]. The symbol is weak, because an allocator may define it too.
/// It is needed only where all nodes share one tokio runtime.
#[cfg(regatta_portable)]
macro_rules! weak_posix_memalign {
    ($jump:literal) => {
        std::arch::global_asm!(
            ".balign 4",
            ".weak posix_memalign",
            ".type posix_memalign, %function",
            "posix_memalign:",
            $jump,
            sym allocate_aligned,
        );
    };
}

#[cfg(all(regatta_portable, target_arch = "x86_64"))]
weak_posix_memalign!("jmp {}");
#[cfg(all(regatta_portable, target_arch = "aarch64"))]
weak_posix_memalign!("b {}");

#[cfg(regatta_portable)]
unsafe extern "C" fn allocate_aligned(result: *mut *mut c_void, alignment: usize, size: usize) -> c_int {
    if !alignment.is_power_of_two() || alignment < size_of::<usize>() {
        return libc::EINVAL;
    }
    super::posix::note_allocation(alignment);

    // SAFETY: the alignment is valid, and the caller gives room for a pointer.
    unsafe {
        // Not the original: the memory must come from the allocator that has `free`, which may be a sanitizer's.
        let memory = libc::memalign(alignment, size);
        if memory.is_null() {
            return libc::ENOMEM;
        }
        result.write(memory);
    }
    0
}

/// How long a wait takes that has this timeout, or this deadline on a simulated clock.
fn span_of(system: &dyn Simulated, time: timespec, is_deadline: bool, is_wall: bool) -> Duration {
    let now = match (is_deadline, is_wall) {
        (false, _) => Duration::ZERO,
        (true, false) => system.monotonic(),
        (true, true) => system.wall(),
    };
    to_duration(time).saturating_sub(now)
}
