//! eventfd(2). Runtimes wake their threads with it, so the tracer keeps the count and needs no call of its own.

use std::ffi::c_int;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use rustix::io::Errno;

use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::abi::events::{READABLE, WRITABLE};
use crate::traced::{Call, Next, Outcome, Parts};

pub(crate) struct Counter {
    count: AtomicU64,
    is_semaphore: bool,
}

pub(super) fn create(call: &mut Call<'_>, parts: &mut Parts, flags: c_int) -> Outcome {
    let number = call.perform()?;
    let count = u64::from(call.int(0) as u32).into();
    let counter = Counter { count, is_semaphore: flags & libc::EFD_SEMAPHORE != 0 };
    parts.descriptors.insert(call, number as RawFd, Kind::Counter(counter), flags);
    Ok(Next::Done(number))
}

impl Counter {
    pub(super) fn events(&self) -> u32 {
        match self.count.load(Relaxed) {
            0 => WRITABLE,
            COUNT_MAX => READABLE,
            _ => READABLE | WRITABLE,
        }
    }

    /// Each write is an edge, also while the count is above zero. mio never reads it.
    pub(super) fn add(
        &self,
        descriptors: &Descriptors,
        own: &Description,
        bytes: &[u8],
    ) -> Result<usize, Errno> {
        let added = bytes.first_chunk().copied().map(u64::from_ne_bytes);
        let added = added.filter(|added| *added <= COUNT_MAX).ok_or(Errno::INVAL)?;
        if added > COUNT_MAX - self.count.load(Relaxed) {
            return Err(Errno::AGAIN);
        }
        self.count.fetch_add(added, Relaxed);
        descriptors.notify(own, READABLE);
        Ok(size_of::<u64>())
    }

    pub(super) fn take(&self, descriptors: &Descriptors, own: &Description) -> Result<u64, Errno> {
        let taken = match self.count.load(Relaxed) {
            0 => return Err(Errno::AGAIN),
            _ if self.is_semaphore => 1,
            all => all,
        };
        self.count.fetch_sub(taken, Relaxed);
        descriptors.notify(own, WRITABLE);
        Ok(taken)
    }
}

const COUNT_MAX: u64 = u64::MAX - 1;
