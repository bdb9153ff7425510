//! Gives a socket another number. The socket stays open until all of its numbers are closed.

use std::ffi::{c_int, c_long};

use rustix::io::Errno;

use super::connections::forget;
use super::{Answer, Call, checked, in_simulation};

impl Call<'_> {
    /// Answers the commands of `fcntl` that duplicate a descriptor.
    pub(super) fn duplicate(&mut self, number: c_int, command: c_int, lowest: c_int) -> Answer {
        let duplicates = [libc::F_DUPFD, libc::F_DUPFD_CLOEXEC].contains(&command);
        let descriptor = self.sockets.descriptors.get(number).filter(|_| duplicates)?;
        // SAFETY: these commands take a number.
        let duplicate = self.new_number(checked(unsafe { libc::fcntl(number, command, lowest) }));
        Some(duplicate.map(|duplicate| {
            self.sockets.descriptors.insert_duplicate(duplicate, descriptor);
            duplicate as isize
        }))
    }
}

/// Answers `dup3` on any thread. The target is closed only if the call succeeds, and its number is never free meanwhile.
///
/// # Safety
/// The caller acts for the owner of `target`, if that is open.
pub(super) unsafe fn replace(number: c_int, target: c_int, flags: c_int) -> Result<isize, Errno> {
    // SAFETY: as the caller says.
    unsafe { replace_in_kernel(number, target, flags) }?;
    forget(target);
    in_simulation(|call| {
        let descriptors = &mut call.sockets.descriptors;
        descriptors.insert_duplicate(target, descriptors.get(number)?);
        Some(())
    });
    Ok(target as isize)
}

/// A `dup3` of which no simulation learns.
///
/// # Safety
/// As for [`replace`].
pub(super) unsafe fn replace_in_kernel(number: c_int, target: c_int, flags: c_int) -> Result<(), Errno> {
    let [number, target, flags] = [number, target, flags].map(c_long::from);
    // SAFETY: it takes no pointer, and the caller answers for the target.
    checked(unsafe { libc::syscall(libc::SYS_dup3, number, target, flags) } as c_int).map(drop)
}
