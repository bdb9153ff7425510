//! Makes the node's process the parent of orphans, so that it learns how they end (`PR_SET_CHILD_SUBREAPER` in prctl(2)).
//!
//! That lasts only while a program shuts down. At other times the namespace's init reaps orphans, which the node would not do.

use parking_lot::Mutex;

/// The setting belongs to the OS process, and several programs may shut down at once.
static ADOPTIONS: Mutex<usize> = Mutex::new(0);

/// Lasts until it is dropped.
pub(super) struct Adoption(());

impl Adoption {
    pub(super) fn begin() -> Self {
        let mut count = ADOPTIONS.lock();
        *count += 1;
        set(true);
        Self(())
    }
}

impl Drop for Adoption {
    fn drop(&mut self) {
        let mut count = ADOPTIONS.lock();
        *count -= 1;
        set(*count > 0);
    }
}

#[cfg(target_os = "linux")]
fn set(adopts: bool) {
    rustix::process::set_child_subreaper(adopts.then(rustix::process::getpid))
        .expect("any process may ask for this");
}

/// No world runs programs there.
#[cfg(not(target_os = "linux"))]
const fn set(_: bool) {}
