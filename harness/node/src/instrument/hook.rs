//! Keeps the harness's panic hook in front of any hook that a service sets.
//!
//! `set_hook` drops the old hook after it has installed the new hook, and without its lock. So the harness's hook has a destructor,
//! which wraps the new hook before `set_hook` returns. `take_hook` drops nothing. Most of its callers pass each panic on, and
//! [`reclaim`] notices the others later.

use std::cell::Cell;
use std::panic::{self, PanicHookInfo};
use std::sync::Once;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::{ptr, thread};

use parking_lot::ReentrantMutex;
use regatta_os::allocation::uncounted;
use regatta_os::linked;

use super::panics;

/// The address of the hook that the harness has set last. Setting a hook may drop another, so the lock is reentrant.
static LAST_SET: ReentrantMutex<Cell<Option<usize>>> = ReentrantMutex::new(Cell::new(None));
/// How many threads are within a hook. Each holds the standard library's lock, and may have crashed there.
static IN_HOOK: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Whether an outer hook has noticed the present panic.
    static IS_NOTICED: Cell<bool> = const { Cell::new(false) };
}

type Hook = Box<dyn Fn(&PanicHookInfo<'_>) + Send + Sync>;

/// Sets the harness's hook, unless that was done before.
pub(super) fn install() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| _ = wrap_current());
}

/// Makes the harness's hook the first to see a panic. Returns whether other code had taken that hook away.
///
/// Stable Rust can read the hook only by taking it. A panic of another thread at that instant is missed, so call this rarely.
pub(super) fn reclaim() -> bool {
    IN_HOOK.load(SeqCst) == 0 && wrap_current()
}

fn wrap_current() -> bool {
    // The standard library refuses a change of the hook then.
    if thread::panicking() {
        return false;
    }
    let address = |hook: &Hook| ptr::from_ref(&**hook).addr();
    uncounted(|| {
        // This keeps a simulated thread from being preempted while no hook is set.
        linked::real(|| {
            let last_set = LAST_SET.lock();
            let current = panic::take_hook();
            if last_set.get() == Some(address(&current)) {
                panic::set_hook(current);
                return false;
            }

            let is_of_service = last_set.get().is_some();
            let wrapper = Wrapper { inner: current, is_of_service };
            let hook: Hook = Box::new(move |info| wrapper.call(info));
            last_set.set(Some(address(&hook)));
            panic::set_hook(hook);
            is_of_service
        })
    })
}

struct Wrapper {
    inner: Hook,
    /// Otherwise `inner` is older than the first run.
    is_of_service: bool,
}

impl Wrapper {
    fn call(&self, info: &PanicHookInfo<'_>) {
        // A panic within a hook aborts, so nothing has to be restored by a destructor.
        IN_HOOK.fetch_add(1, SeqCst);
        let was_noticed = IS_NOTICED.replace(true);
        if was_noticed || panics::notice(info) {
            if self.is_of_service {
                if !was_noticed {
                    panics::log_before_hook(info);
                }
                (self.inner)(info);
            } else if panics::is_printed() {
                // Whether this prints a backtrace depends on the host, so it is no part of the run.
                uncounted(|| linked::real(|| (self.inner)(info)));
            }
        }
        IS_NOTICED.set(was_noticed);
        IN_HOOK.fetch_sub(1, SeqCst);
    }
}

impl Drop for Wrapper {
    fn drop(&mut self) {
        if thread::panicking() {
            // Another hook may get this address before the next look. No hook has the address 0.
            LAST_SET.lock().set(Some(0));
        }
        wrap_current();
    }
}
