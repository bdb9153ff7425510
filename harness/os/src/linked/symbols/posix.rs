//! The functions that both C libraries have, and what all definitions share.

use std::ffi::{CStr, c_int, c_void};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::Duration;
use std::{ptr, slice};

use libc::{clockid_t, pthread_attr_t, timespec};

use crate::linked::{IS_REAL, SYSTEM, Simulated, SocketUse, WATCHER, real, threads};
use crate::threads::Reason;

/// Asks the simulated system of this thread, if it has one.
#[inline]
pub(super) fn simulated<T>(ask: impl FnOnce(&dyn Simulated) -> T) -> Option<T> {
    if IS_REAL.get() {
        return None;
    }
    SYSTEM.with(|slot| slot.with(|system| real(|| ask(system))))
}

/// The C library's own function with this name and type.
macro_rules! original {
    ($name:literal as $type:ty) => {{
        use std::sync::atomic::AtomicPtr;

        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        std::mem::transmute::<*mut c_void, $type>($crate::linked::symbols::posix::look_up($name, &ADDRESS))
    }};
}
pub(super) use original;

/// This takes no lock: a lock would call `syscall`.
#[inline]
pub(super) fn look_up(name: &CStr, address: &AtomicPtr<c_void>) -> *mut c_void {
    if address.load(Relaxed).is_null() {
        // SAFETY: the name ends with a zero.
        let found =
            unsafe { newer_version(name).unwrap_or_else(|| libc::dlsym(libc::RTLD_NEXT, name.as_ptr())) };
        assert!(!found.is_null(), "the C library has no {name:?}");
        address.store(found, Relaxed);
    }
    address.load(Relaxed)
}

/// Before glibc 2.36, `dlsym` finds the functions of an older layout of condition variables on x86-64.
fn newer_version(_name: &CStr) -> Option<*mut c_void> {
    #[cfg(all(shared_glibc, target_arch = "x86_64"))]
    if _name.to_bytes().starts_with(b"pthread_cond_") {
        // SAFETY: both names end with a zero.
        let found = unsafe { libc::dlvsym(libc::RTLD_NEXT, _name.as_ptr(), c"GLIBC_2.3.2".as_ptr()) };
        return (!found.is_null()).then_some(found);
    }
    None
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let read = |system: &dyn Simulated| match clock {
        libc::CLOCK_REALTIME => Some(system.wall()),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW => Some(system.monotonic()),
        #[cfg(target_os = "linux")]
        libc::CLOCK_REALTIME_COARSE => Some(system.wall()),
        #[cfg(target_os = "linux")]
        libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_BOOTTIME => Some(system.monotonic()),
        // That of `Instant`.
        #[cfg(target_os = "macos")]
        libc::CLOCK_UPTIME_RAW => Some(system.monotonic()),
        // Processor time is a cost, and stays real.
        _ => None,
    };

    threads::polls();
    // SAFETY: the caller gives room for a time, and the type is that of the function.
    unsafe {
        let Some(now) = simulated(read).flatten() else {
            #[cfg(traces_programs)]
            if crate::linked::counter::is_trapped() {
                return libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int;
            }
            return original!(c"clock_gettime" as unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int)(
                clock, time,
            );
        };
        time.write(to_timespec(now));
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn nanosleep(time: *const timespec, left: *mut timespec) -> c_int {
    // SAFETY: the caller gives a time, and the type is that of the function.
    unsafe {
        if threads::is_on_node() && threads::sleep(to_duration(*time), Reason::Sleep) {
            return 0;
        }
        simulated(|system| system.has_slept(to_duration(*time)));
        original!(c"nanosleep" as unsafe extern "C" fn(*const timespec, *mut timespec) -> c_int)(time, left)
    }
}

#[cfg(not(all(shared_glibc, not(regatta_portable))))]
#[unsafe(no_mangle)]
extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    simulated(|system| system.escapes(crate::linked::Escape::Socket));
    real_socket(domain, kind, protocol)
}

pub(super) fn real_socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    if let Some(watcher) = WATCHER.get().filter(|_| [libc::AF_INET, libc::AF_INET6].contains(&domain)) {
        (watcher.note)(SocketUse::Open);
    }
    // SAFETY: the type is that of the function.
    unsafe {
        original!(c"socket" as unsafe extern "C" fn(c_int, c_int, c_int) -> c_int)(domain, kind, protocol)
    }
}

/// The standard library calls this for each new thread. `pthread_create` may be that of a sanitizer.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_attr_init(attributes: *mut pthread_attr_t) -> c_int {
    #[cfg(traces_programs)]
    crate::linked::counter::set_trap(false);
    if !threads::is_on_node() && simulated(|system| system.starts_thread()) == Some(true) {
        #[cfg(all(shared_glibc, not(regatta_portable)))]
        super::sockets::before_new_thread();
    }
    // SAFETY: the type is that of the function, and the caller answers for the argument.
    unsafe {
        original!(c"pthread_attr_init" as unsafe extern "C" fn(*mut pthread_attr_t) -> c_int)(attributes)
    }
}

/// Reports an allocation that may be a task.
#[cfg_attr(
    not(any(target_os = "macos", regatta_portable)),
    expect(dead_code, reason = "each node has a runtime of its own")
)]
#[inline]
pub(super) fn note_allocation(alignment: usize) {
    /// Tokio gives its tasks this alignment, and little else has it.
    const TASK_ALIGNMENT: usize = 128;

    if alignment >= TASK_ALIGNMENT {
        simulated(|system| system.may_spawn());
    }
}

/// Fills a buffer with the randomness of this thread's simulation. Returns whether it has one.
///
/// # Safety
/// The buffer has room for so many bytes.
pub(super) unsafe fn fill(buffer: *mut u8, length: usize) -> bool {
    let fill = |system: &dyn Simulated| {
        // SAFETY: the bytes are initialised before they are lent.
        let bytes = unsafe {
            ptr::write_bytes(buffer, 0, length);
            slice::from_raw_parts_mut(buffer, length)
        };
        let mut random = system.random();
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&random.next_u64().to_le_bytes()[..chunk.len()]);
        }
    };
    length > 0 && simulated(fill).is_some()
}

pub(super) fn to_duration(time: timespec) -> Duration {
    Duration::new(time.tv_sec.try_into().unwrap_or(0), time.tv_nsec.try_into().unwrap_or(0))
}

pub(super) fn to_timespec(time: Duration) -> timespec {
    // SAFETY: it consists of integers, on some targets also of private padding.
    let mut result: timespec = unsafe { std::mem::zeroed() };
    result.tv_sec = time.as_secs().try_into().unwrap_or(libc::time_t::MAX);
    result.tv_nsec = time.subsec_nanos() as _;
    result
}
