//! The `flock` of a node whose threads take turns.
//!
//! The descriptors of a crashed node stay open, so its locks have to be released here. That matters for files which nodes share:
//! those in a node's own folder get new inodes anyway.

use std::ffi::c_int;
use std::os::fd::BorrowedFd;
use std::sync::PoisonError;

use rustix::fs::{FlockOperation, flock, fstat};
use rustix::io::Errno;

use super::Answer;
use crate::linked::start::{self, Start};
use crate::linked::threads;
use crate::threads::{Key, Reason, Wait};

/// # Safety
/// The descriptor is open.
pub(super) unsafe fn lock(number: c_int, operation: c_int) -> Answer {
    let attempt = match operation & !libc::LOCK_NB {
        _ if !threads::is_on_node() || number < 0 => return None,
        libc::LOCK_SH => FlockOperation::NonBlockingLockShared,
        libc::LOCK_EX => FlockOperation::NonBlockingLockExclusive,
        _ => {
            threads::wake(Key::FileLocks, usize::MAX);
            return None;
        }
    };

    // SAFETY: as the caller says.
    let file = unsafe { BorrowedFd::borrow_raw(number) };
    loop {
        match flock(file, attempt) {
            Err(Errno::WOULDBLOCK) if operation & libc::LOCK_NB == 0 => {}
            Err(error) => return Some(Err(error)),
            Ok(()) => break,
        }
        threads::wait(
            Wait { keys: vec![Key::FileLocks], deadline_ns: None, reason: Reason::FileLock },
            &|| true,
        )?;
    }

    let inode = fstat(file).ok()?.st_ino;
    start::with(|start| {
        start.file_locks.lock().unwrap_or_else(PoisonError::into_inner).insert(number, inode)
    });
    Some(Ok(0))
}

/// The code of a node closes a descriptor, which releases its lock.
#[inline]
pub(in crate::linked::symbols) fn closes(number: c_int) {
    let remove =
        |start: &Start| start.file_locks.lock().unwrap_or_else(PoisonError::into_inner).remove(&number);
    if threads::is_on_node() && start::with(remove).flatten().is_some() {
        threads::wake(Key::FileLocks, usize::MAX);
    }
}

/// Releases the locks that a node has left.
pub(in crate::linked) fn release_all(start: &Start) {
    for (number, inode) in
        std::mem::take(&mut *start.file_locks.lock().unwrap_or_else(PoisonError::into_inner))
    {
        // SAFETY: it is not closed here. If other code has closed it, it is refused or has another inode.
        let file = unsafe { BorrowedFd::borrow_raw(number) };
        if fstat(file).is_ok_and(|it| it.st_ino == inode) {
            let _not_locked = flock(file, FlockOperation::Unlock);
        }
    }
    threads::wake(Key::FileLocks, usize::MAX);
}
