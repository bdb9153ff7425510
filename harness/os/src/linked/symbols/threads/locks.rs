//! The mutexes, condition variables and semaphores of C.
//!
//! glibc keeps the state of each lock. A thread only tries to take it, and waits for its address if that fails. So nothing here
//! depends on the layout of a lock, and threads outside of the simulation can share it.

use std::cell::Cell;
use std::ffi::{CStr, c_int, c_void};
use std::mem::transmute;
use std::ptr;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};

use libc::{clockid_t, pthread_cond_t, pthread_mutex_t, pthread_rwlock_t, sem_t, timespec};
use rustix::io::Errno;

use super::Answer;
use super::futex::{deadline_at, on_address, read};
use crate::linked::symbols::posix::{look_up, original, to_duration};
use crate::linked::threads;
use crate::threads::{Key, Wakeup};

/// When a wait gives up.
#[derive(Clone, Copy)]
pub(super) enum Until {
    Never,
    On(clockid_t, *const timespec),
    /// Only glibc knows the clock of a condition variable. The two clocks are decades apart, so the time tells.
    OnEitherClock(*const timespec),
}

impl Until {
    /// # Safety
    /// The pointer is that of a time.
    pub(super) unsafe fn deadline_ns(self) -> Option<u64> {
        // SAFETY: as the caller says.
        unsafe {
            match self {
                Self::Never => None,
                Self::On(clock, time) => Some(deadline_at(clock, time.as_ref()?)),
                Self::OnEitherClock(time) => {
                    let is_wall = to_duration(*time.as_ref()?) > read(libc::CLOCK_REALTIME) / 2;
                    Self::On(if is_wall { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC }, time)
                        .deadline_ns()
                }
            }
        }
    }
}

/// A function of glibc that takes only a mutex.
pub(super) struct OfMutex(&'static CStr, AtomicPtr<c_void>);

pub(super) static LOCK: OfMutex = OfMutex(c"pthread_mutex_lock", AtomicPtr::new(ptr::null_mut()));
static TRY_LOCK: OfMutex = OfMutex(c"pthread_mutex_trylock", AtomicPtr::new(ptr::null_mut()));
static UNLOCK: OfMutex = OfMutex(c"pthread_mutex_unlock", AtomicPtr::new(ptr::null_mut()));

impl OfMutex {
    /// Before glibc 2.34, a lookup allocates, and jemalloc then locks a mutex. That happens at the program's first allocation,
    /// when it has no other thread, so those inner calls need not lock.
    ///
    /// # Safety
    /// The argument is right for that function.
    #[inline]
    pub(super) unsafe fn call(&self, mutex: *mut pthread_mutex_t) -> c_int {
        thread_local!(static IS_LOOKING_UP: Cell<bool> = const { Cell::new(false) });

        if self.1.load(Relaxed).is_null() {
            if IS_LOOKING_UP.replace(true) {
                return 0;
            }
            [&LOCK, &TRY_LOCK, &UNLOCK].iter().for_each(|it| _ = look_up(it.0, &it.1));
            IS_LOOKING_UP.set(false);
        }
        // SAFETY: all three have this type.
        unsafe {
            transmute::<*mut c_void, unsafe extern "C" fn(*mut pthread_mutex_t) -> c_int>(
                self.1.load(Relaxed),
            )(mutex)
        }
    }
}

/// # Safety
/// The arguments are right for `pthread_mutex_timedlock`.
#[inline]
pub(super) unsafe fn lock(mutex: *mut pthread_mutex_t, until: Until) -> Answer {
    // SAFETY: as the caller says.
    unsafe {
        acquire(mutex.addr(), until, || {
            or_deadlock(try_lock(mutex), |past| {
                let error = original!(c"pthread_mutex_timedlock" as Timed<pthread_mutex_t>)(mutex, past);
                // A thread outside of the simulation may just have released it.
                if error == 0 {
                    threads::count_mutex(1);
                }
                error
            })
        })
    }
}

/// # Safety
/// The arguments are right for `pthread_rwlock_timedrdlock`.
pub(super) unsafe fn lock_to_read(lock: *mut pthread_rwlock_t, until: Until) -> Answer {
    // SAFETY: as the caller says.
    unsafe {
        let timed =
            |past: &timespec| original!(c"pthread_rwlock_timedrdlock" as Timed<pthread_rwlock_t>)(lock, past);
        acquire(lock.addr(), until, || or_deadlock(libc::pthread_rwlock_tryrdlock(lock), timed))
    }
}

/// # Safety
/// The arguments are right for `pthread_rwlock_timedwrlock`.
pub(super) unsafe fn lock_to_write(lock: *mut pthread_rwlock_t, until: Until) -> Answer {
    // SAFETY: as the caller says.
    unsafe {
        let timed =
            |past: &timespec| original!(c"pthread_rwlock_timedwrlock" as Timed<pthread_rwlock_t>)(lock, past);
        acquire(lock.addr(), until, || or_deadlock(libc::pthread_rwlock_trywrlock(lock), timed))
    }
}

type Timed<Lock> = unsafe extern "C" fn(*mut Lock, *const timespec) -> c_int;

/// A try says `EBUSY` even to the lock's holder. Only a call that may wait says `EDEADLK`, so this makes such a call
/// with a deadline that has passed.
#[inline]
fn or_deadlock(tried: c_int, timed: impl FnOnce(&timespec) -> c_int) -> c_int {
    if tried != libc::EBUSY {
        return tried;
    }
    match timed(&timespec { tv_sec: 0, tv_nsec: 0 }) {
        libc::ETIMEDOUT => libc::EBUSY,
        other => other,
    }
}

/// # Safety
/// The argument is right for `pthread_mutex_trylock`.
#[inline]
pub(super) unsafe fn try_lock(mutex: *mut pthread_mutex_t) -> c_int {
    // SAFETY: as the caller says.
    let error = unsafe { TRY_LOCK.call(mutex) };
    if error == 0 && threads::are_in_use() {
        threads::count_mutex(1);
    }
    error
}

/// # Safety
/// The argument is right for `pthread_mutex_unlock`.
#[inline]
pub(super) unsafe fn unlock(mutex: *mut pthread_mutex_t) -> c_int {
    // SAFETY: as the caller says.
    let error = unsafe { UNLOCK.call(mutex) };
    if error == 0 && threads::are_in_use() {
        threads::count_mutex(-1);
        threads::wake(Key::Address(mutex.addr()), 1);
    }
    error
}

/// Repeats `attempt` until it returns something other than `EBUSY`.
///
/// # Safety
/// The pointer in `until` is that of a time.
#[inline]
unsafe fn acquire(address: usize, until: Until, attempt: impl Fn() -> c_int) -> Answer {
    if !threads::is_on_node() {
        return None;
    }
    let result = Cell::new(libc::EBUSY);
    let is_blocked = || {
        result.set(attempt());
        result.get() == libc::EBUSY
    };

    if is_blocked() {
        // SAFETY: as the caller says.
        let deadline_ns = unsafe { until.deadline_ns() };
        while result.get() == libc::EBUSY {
            if threads::wait(on_address(address, deadline_ns), &is_blocked)? == Wakeup::TimedOut {
                result.set(libc::ETIMEDOUT);
            }
        }
    }
    Some(Ok(result.get() as isize))
}

/// Makes a call of glibc, and then wakes the threads that wait for its address.
#[inline]
pub(super) fn release(address: usize, count_max: usize, call: impl FnOnce() -> c_int) -> Answer {
    threads::are_in_use().then(|| {
        let result = call();
        threads::wake(Key::Address(address), count_max);
        Ok(result as isize)
    })
}

/// # Safety
/// The arguments are right for `pthread_cond_timedwait`.
pub(super) unsafe fn await_signal(
    condition: *mut pthread_cond_t,
    mutex: *mut pthread_mutex_t,
    until: Until,
) -> Answer {
    if !threads::is_on_node() {
        return None;
    }
    // SAFETY: as the caller says.
    unsafe {
        let wait = on_address(condition.addr(), until.deadline_ns());
        threads::wake(Key::Address(mutex.addr()), 1);
        // The mutex is released only when no signal can be missed any more.
        let refusal = Cell::new(0);
        let wakeup = threads::wait(wait, &|| {
            refusal.set(unlock(mutex));
            refusal.get() == 0
        });
        if refusal.get() != 0 {
            return Some(Ok(refusal.get() as isize));
        }
        libc::pthread_mutex_lock(mutex);
        Some(Ok(if wakeup? == Wakeup::TimedOut { libc::ETIMEDOUT as isize } else { 0 }))
    }
}

/// Unlike the functions for locks, those for a semaphore give their errors in `errno`.
///
/// # Safety
/// The arguments are right for `sem_timedwait`.
pub(super) unsafe fn count_down(semaphore: *mut sem_t, until: Until) -> Answer {
    // SAFETY: as the caller says.
    let result = unsafe {
        acquire(semaphore.addr(), until, || if libc::sem_trywait(semaphore) == 0 { 0 } else { libc::EBUSY })?
    };
    Some(if result == Ok(0) { Ok(0) } else { Err(Errno::TIMEDOUT) })
}
