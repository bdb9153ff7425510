//! The resources that this OS process has used, as every Unix counts them.

use std::mem::MaybeUninit;

/// What all threads of this process have used so far, without its children.
pub fn usage() -> libc::rusage {
    let mut usage = MaybeUninit::zeroed();
    // SAFETY: all-zero is a valid rusage, and the call writes only within it; it cannot fail for this process.
    unsafe {
        libc::getrusage(libc::RUSAGE_SELF, usage.as_mut_ptr());
        usage.assume_init()
    }
}
