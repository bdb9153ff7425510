//! The functions of glibc through which threads start, wait and end. On a node whose threads take turns, they give their waits
//! to the [scheduler](crate::threads).
//!
//! | File | Its one job |
//! |---|---|
//! | `life` | starts, joins and ends a thread |
//! | `futex` | the waits of Rust's locks and channels |
//! | `locks` | those of C, whose futex calls stay inside glibc |
//! | `file_locks` | `flock`, which has to wait, and to end with a crash |
//! | `spin_locks` | notices a thread that waits without any call |
//! | `blocked` | names the call of the kernel in which a thread keeps its turn |
//! | `signals` | waits for a signal |
//! | `family` | follows the threads of a `main`, in every world |
//! | `places` | the calls that the compiler puts into instrumented code |

pub(in crate::linked) mod blocked;
pub(super) mod family;
pub(in crate::linked) mod file_locks;
pub(super) mod futex;
mod life;
mod locks;
mod places;
mod signals;
pub(in crate::linked) mod spin_locks;

use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::time::Duration;

use libc::{
    CLOCK_REALTIME, clockid_t, pthread_attr_t, pthread_cond_t, pthread_mutex_t, pthread_rwlock_t, pthread_t,
    sem_t, siginfo_t, sigset_t, timespec,
};

use self::locks::Until;
use super::posix::{original, to_duration};
use super::redefine::{Answer, redefine};
use crate::linked::threads;
use crate::threads::{Interruption, Reason};

/// The one symbol of this module that is not weak. It makes the linker take the object file that has the others.
#[unsafe(no_mangle)]
extern "C" fn regatta_harness_schedules_threads() {}

/// Calls the original with this name, and wakes up to so many threads that wait for its argument.
macro_rules! release {
    ($name:literal, $argument:expr, $count_max:expr) => {
        locks::release($argument.addr(), $count_max, || {
            original!($name as unsafe extern "C" fn(*mut c_void) -> c_int)($argument.cast())
        })
    };
}

redefine! {
    fn pthread_create(handle: *mut pthread_t, attributes: *const pthread_attr_t, body: life::Body, argument: *mut c_void) -> c_int {
        family::create(handle, attributes, body, argument).or_else(|| life::create(handle, attributes, body, argument))
    }
    fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int {
        life::await_end(handle, None)
    }
    fn pthread_timedjoin_np(handle: pthread_t, result: *mut *mut c_void, time: *const timespec) -> c_int {
        life::await_end(handle, Until::On(CLOCK_REALTIME, time).deadline_ns())
    }
    fn pthread_clockjoin_np(handle: pthread_t, result: *mut *mut c_void, clock: clockid_t, time: *const timespec) -> c_int {
        life::await_end(handle, Until::On(clock, time).deadline_ns())
    }
    fn pthread_tryjoin_np(handle: pthread_t, result: *mut *mut c_void) -> c_int {
        threads::polls();
        None
    }
    // It is not passed on, because the thread would unwind at the next call that the harness makes for it.
    fn pthread_cancel(handle: pthread_t) -> c_int {
        life::other_member(handle).and_then(|_| lacks("`pthread_cancel`", TELL_THREAD))
    }
    fn pthread_kill(handle: pthread_t, signal: c_int) -> c_int {
        signals::interrupts(handle, signal).then(|| lacks("`pthread_kill` with a handler", TELL_THREAD)).flatten()
    }
    fn pthread_setname_np(handle: pthread_t, name: *const c_char) -> c_int {
        life::set_name(handle, CStr::from_ptr(name));
        None
    }

    fn sched_yield() -> c_int {
        threads::interrupt(Interruption::Yielded).map(|()| Ok(0))
    }
    fn usleep(microseconds: c_uint) -> c_int {
        slept(Duration::from_micros(microseconds.into()))
    }
    fn sleep(seconds: c_uint) -> c_uint {
        slept(Duration::from_secs(seconds.into()))
    }

    fn timerfd_settime(number: c_int, flags: c_int, new: *const libc::itimerspec, old: *mut libc::itimerspec) -> c_int {
        // A time of zero stops the timer. Any other time would pass in real time.
        if new.as_ref().is_some_and(|new| !to_duration(new.it_value).is_zero()) {
            lacks("`timerfd_settime`", "use a sleep or a timeout");
        }
        None
    }

    fn sigwait(set: *const sigset_t, signal: *mut c_int) -> c_int {
        signals::wait(set, std::ptr::null_mut(), None).map(|taken| {
            let error = taken.map(|taken| signal.write(taken as c_int)).err();
            Ok(error.map_or(0, |error| error.raw_os_error() as isize))
        })
    }
    fn sigwaitinfo(set: *const sigset_t, info: *mut siginfo_t) -> c_int {
        signals::wait(set, info, None)
    }
    fn sigtimedwait(set: *const sigset_t, info: *mut siginfo_t, timeout: *const timespec) -> c_int {
        signals::wait(set, info, timeout.as_ref())
    }

    fn pthread_mutex_lock(mutex: *mut pthread_mutex_t) -> c_int {
        locks::lock(mutex, Until::Never).or_else(|| Some(Ok(locks::LOCK.call(mutex) as isize)))
    }
    fn pthread_mutex_trylock(mutex: *mut pthread_mutex_t) -> c_int {
        Some(Ok(locks::try_lock(mutex) as isize))
    }
    fn pthread_mutex_timedlock(mutex: *mut pthread_mutex_t, time: *const timespec) -> c_int {
        locks::lock(mutex, Until::On(CLOCK_REALTIME, time))
    }
    fn pthread_mutex_clocklock(mutex: *mut pthread_mutex_t, clock: clockid_t, time: *const timespec) -> c_int {
        locks::lock(mutex, Until::On(clock, time))
    }
    fn pthread_mutex_unlock(mutex: *mut pthread_mutex_t) -> c_int {
        Some(Ok(locks::unlock(mutex) as isize))
    }

    fn pthread_cond_wait(condition: *mut pthread_cond_t, mutex: *mut pthread_mutex_t) -> c_int {
        locks::await_signal(condition, mutex, Until::Never)
    }
    fn pthread_cond_timedwait(condition: *mut pthread_cond_t, mutex: *mut pthread_mutex_t, time: *const timespec) -> c_int {
        locks::await_signal(condition, mutex, Until::OnEitherClock(time))
    }
    fn pthread_cond_clockwait(condition: *mut pthread_cond_t, mutex: *mut pthread_mutex_t, clock: clockid_t, time: *const timespec) -> c_int {
        locks::await_signal(condition, mutex, Until::On(clock, time))
    }
    fn pthread_cond_signal(condition: *mut pthread_cond_t) -> c_int {
        release!(c"pthread_cond_signal", condition, 1)
    }
    fn pthread_cond_broadcast(condition: *mut pthread_cond_t) -> c_int {
        release!(c"pthread_cond_broadcast", condition, usize::MAX)
    }

    fn pthread_rwlock_rdlock(lock: *mut pthread_rwlock_t) -> c_int {
        locks::lock_to_read(lock, Until::Never)
    }
    fn pthread_rwlock_timedrdlock(lock: *mut pthread_rwlock_t, time: *const timespec) -> c_int {
        locks::lock_to_read(lock, Until::On(CLOCK_REALTIME, time))
    }
    fn pthread_rwlock_clockrdlock(lock: *mut pthread_rwlock_t, clock: clockid_t, time: *const timespec) -> c_int {
        locks::lock_to_read(lock, Until::On(clock, time))
    }
    fn pthread_rwlock_wrlock(lock: *mut pthread_rwlock_t) -> c_int {
        locks::lock_to_write(lock, Until::Never)
    }
    fn pthread_rwlock_timedwrlock(lock: *mut pthread_rwlock_t, time: *const timespec) -> c_int {
        locks::lock_to_write(lock, Until::On(CLOCK_REALTIME, time))
    }
    fn pthread_rwlock_clockwrlock(lock: *mut pthread_rwlock_t, clock: clockid_t, time: *const timespec) -> c_int {
        locks::lock_to_write(lock, Until::On(clock, time))
    }
    fn pthread_rwlock_unlock(lock: *mut pthread_rwlock_t) -> c_int {
        release!(c"pthread_rwlock_unlock", lock, usize::MAX)
    }

    fn sem_wait(semaphore: *mut sem_t) -> c_int {
        locks::count_down(semaphore, Until::Never)
    }
    fn sem_timedwait(semaphore: *mut sem_t, time: *const timespec) -> c_int {
        locks::count_down(semaphore, Until::On(CLOCK_REALTIME, time))
    }
    fn sem_clockwait(semaphore: *mut sem_t, clock: clockid_t, time: *const timespec) -> c_int {
        locks::count_down(semaphore, Until::On(clock, time))
    }
    fn sem_post(semaphore: *mut sem_t) -> c_int {
        release!(c"sem_post", semaphore, 1)
    }

    fn flock(number: c_int, operation: c_int) -> c_int {
        file_locks::lock(number, operation)
    }
}

fn slept(time: Duration) -> Answer {
    threads::sleep(time, Reason::Sleep).then_some(Ok(0))
}

/// Makes the run unsupported if a thread of a node makes this call. The call then seems to succeed.
fn lacks(call: &str, remedy: &'static str) -> Answer {
    threads::is_member().then(|| {
        threads::with_threads(|threads, _| threads.note_limit(call, remedy));
        Ok(0)
    })
}

const TELL_THREAD: &str = "tell the thread with a flag or a channel";
