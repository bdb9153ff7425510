//! The functions through which a program waits and gets randomness on macOS.
//!
//! Only code that is linked into the program gets these: the libraries of the system keep calling each other. Deadlines come from
//! `gettimeofday` and `dispatch_time`, which stay real, so they are passed on as they are.

use std::ffi::{c_int, c_void};
use std::time::Instant;

use libc::{pthread_cond_t, pthread_mutex_t, timespec};

use super::posix::{fill, note_allocation, original, simulated, to_duration};

type Random = unsafe extern "C" fn(*mut u8, usize) -> c_int;
type TimedWait = unsafe extern "C" fn(*mut pthread_cond_t, *mut pthread_mutex_t, *const timespec) -> c_int;

/// For `HashMap`, and newer versions of the crate `getrandom`.
#[unsafe(export_name = "CCRandomGenerateBytes")]
unsafe extern "C" fn generate_bytes(buffer: *mut u8, length: usize) -> c_int {
    // SAFETY: the caller gives room for so many bytes, and the type is that of the function.
    unsafe {
        if fill(buffer, length) { 0 } else { original!(c"CCRandomGenerateBytes" as Random)(buffer, length) }
    }
}

/// For its older versions.
#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(buffer: *mut u8, length: usize) -> c_int {
    // SAFETY: the caller gives room for so many bytes, and the type is that of the function.
    unsafe { if fill(buffer, length) { 0 } else { original!(c"getentropy" as Random)(buffer, length) } }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn posix_memalign(result: *mut *mut c_void, alignment: usize, size: usize) -> c_int {
    type Allocate = unsafe extern "C" fn(*mut *mut c_void, usize, usize) -> c_int;

    note_allocation(alignment);
    // SAFETY: the type is that of the function, and the caller answers for the arguments.
    unsafe { original!(c"posix_memalign" as Allocate)(result, alignment, size) }
}

/// For `thread::park`, and so for channels.
#[unsafe(no_mangle)]
unsafe extern "C" fn dispatch_semaphore_wait(semaphore: *mut c_void, deadline: u64) -> isize {
    type Wait = unsafe extern "C" fn(*mut c_void, u64) -> isize;

    simulated(|system| system.waits());
    // SAFETY: the type is that of the function, and the caller answers for the arguments.
    until_deadline(|| unsafe { original!(c"dispatch_semaphore_wait" as Wait)(semaphore, deadline) })
}

/// For `Condvar`, and all locks of `parking_lot`.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_cond_wait(condition: *mut pthread_cond_t, mutex: *mut pthread_mutex_t) -> c_int {
    type Wait = unsafe extern "C" fn(*mut pthread_cond_t, *mut pthread_mutex_t) -> c_int;

    // SAFETY: the caller holds the mutex, and the type is that of the function.
    unsafe { wait_with(mutex, || original!(c"pthread_cond_wait" as Wait)(condition, mutex)) }
}

/// For the timeouts of `parking_lot`.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_cond_timedwait(
    condition: *mut pthread_cond_t,
    mutex: *mut pthread_mutex_t,
    deadline: *const timespec,
) -> c_int {
    // SAFETY: the caller holds the mutex, and the type is that of the function.
    unsafe {
        let wait = original!(c"pthread_cond_timedwait" as TimedWait);
        wait_with(mutex, || until_deadline(|| wait(condition, mutex, deadline)))
    }
}

/// For those of `Condvar`.
#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_cond_timedwait_relative_np(
    condition: *mut pthread_cond_t,
    mutex: *mut pthread_mutex_t,
    timeout: *const timespec,
) -> c_int {
    // SAFETY: the caller holds the mutex and gives a time, and the type is that of the function.
    unsafe {
        let wait = original!(c"pthread_cond_timedwait_relative_np" as TimedWait);
        let result = wait_with(mutex, || wait(condition, mutex, timeout));
        if result == libc::ETIMEDOUT {
            simulated(|system| system.has_slept(to_duration(*timeout)));
        }
        result
    }
}

/// Waits on a condition variable. Threads that the simulation runs first may need its mutex, and may signal before the wait has
/// begun. So they run without the mutex, and that counts as a spurious wake-up.
///
/// # Safety
/// This thread holds the mutex.
unsafe fn wait_with(mutex: *mut pthread_mutex_t, wait: impl FnOnce() -> c_int) -> c_int {
    if simulated(|system| system.runs_others_first()) != Some(true) {
        simulated(|system| system.waits());
        return wait();
    }

    // SAFETY: a wait releases the mutex too, and returns with it.
    unsafe {
        libc::pthread_mutex_unlock(mutex);
        simulated(|system| system.waits());
        libc::pthread_mutex_lock(mutex)
    }
}

/// Does a wait that returns zero unless its deadline has passed. In that case, the simulated clocks gain its real time.
fn until_deadline<T: Default + PartialEq>(wait: impl FnOnce() -> T) -> T {
    let Some(begun) = simulated(|_| Instant::now()) else { return wait() };

    let result = wait();
    if result != T::default() {
        simulated(|system| system.has_slept(begun.elapsed()));
    }
    result
}
