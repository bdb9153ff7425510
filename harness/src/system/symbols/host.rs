//! The functions of glibc through which a program learns about its machine, and the clocks and the randomness of C code.

use std::ffi::{c_char, c_int, c_void};

use libc::{cpu_set_t, pid_t, time_t, timeval};

use super::posix::{fill, original, simulated, to_timespec};

/// The processors of a simulated machine, as a mask. Libraries size their pools and shards by the number. With one processor they
/// would do nothing concurrently, and more than two would exceed the quota of many containers, which lowers the number.
const PROCESSORS: u8 = 0b11;
/// The most that one call of `getentropy` may ask for.
const ENTROPY_BYTES_MAX: usize = 256;

#[unsafe(no_mangle)]
unsafe extern "C" fn sched_getaffinity(thread: pid_t, size: usize, set: *mut cpu_set_t) -> c_int {
    type Affinity = unsafe extern "C" fn(pid_t, usize, *mut cpu_set_t) -> c_int;

    // SAFETY: the type is that of the function. If it succeeds, the set has this size, which is not 0.
    unsafe {
        let result = original!(c"sched_getaffinity" as Affinity)(thread, size, set);
        if result == 0 && simulated(|_| ()).is_some() {
            set.cast::<u8>().write_bytes(0, size);
            set.cast::<u8>().write(PROCESSORS);
        }
        result
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gethostname(name: *mut c_char, size: usize) -> c_int {
    // SAFETY: the type is that of the function, and the caller gives room for so many bytes.
    unsafe {
        let Some(node) = simulated(|system| system.node()).flatten() else {
            return original!(c"gethostname" as unsafe extern "C" fn(*mut c_char, usize) -> c_int)(
                name, size,
            );
        };
        if node.len() >= size {
            libc::__errno_location().write(libc::ENAMETOOLONG);
            return -1;
        }
        name.copy_from_nonoverlapping(node.as_ptr().cast(), node.len());
        name.add(node.len()).write(0);
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn gettimeofday(time: *mut timeval, zone: *mut c_void) -> c_int {
    // SAFETY: the type is that of the function, and the caller gives room for a time, or null.
    unsafe {
        let result = original!(c"gettimeofday" as unsafe extern "C" fn(*mut timeval, *mut c_void) -> c_int)(
            time, zone,
        );
        if let Some((time, now)) = time.as_mut().zip(simulated(|system| system.wall())) {
            time.tv_sec = to_timespec(now).tv_sec;
            time.tv_usec = now.subsec_micros() as _;
        }
        result
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn time(copy: *mut time_t) -> time_t {
    // SAFETY: the type is that of the function, and the caller gives room for a time, or null.
    unsafe {
        let Some(now) = simulated(|system| to_timespec(system.wall()).tv_sec) else {
            return original!(c"time" as unsafe extern "C" fn(*mut time_t) -> time_t)(copy);
        };
        if !copy.is_null() {
            copy.write(now);
        }
        now
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(buffer: *mut c_void, length: usize) -> c_int {
    // SAFETY: the type is that of the function, and the caller gives room for so many bytes.
    unsafe {
        if length <= ENTROPY_BYTES_MAX && fill(buffer.cast(), length) {
            return 0;
        }
        original!(c"getentropy" as unsafe extern "C" fn(*mut c_void, usize) -> c_int)(buffer, length)
    }
}
