//! Reads and writes the memory of a program. A bad pointer gives `EFAULT`, and no length sizes a buffer unchecked.

use std::ffi::{OsString, c_long};
use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::slice;
use std::time::Duration;

use rustix::io::{Errno, Result};

use super::page::PAGE_BYTES;
use super::{SignalSet, Tracee, raw_call};

/// The memory of a stopped program.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Memory(pub(super) Tracee);

/// An `iovec` of a program.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[repr(C)]
pub(crate) struct Buffer {
    pub(crate) address: u64,
    pub(crate) length: u64,
}

/// A type that can be copied from and to a program.
///
/// # Safety
/// Any bits are a valid value, and the type has no padding.
pub(crate) unsafe trait Plain: Copy {}

impl Memory {
    pub(crate) fn read<T: Plain>(self, address: u64) -> Result<T> {
        let mut value = zeroed();
        self.read_into(address, slice::from_mut(&mut value))?;
        Ok(value)
    }

    pub(crate) fn write<T: Plain>(self, address: u64, value: &T) -> Result<()> {
        self.write_list(address, slice::from_ref(value))
    }

    /// `None` for a null pointer.
    pub(crate) fn read_optional<T: Plain>(self, address: u64) -> Result<Option<T>> {
        (address != 0).then(|| self.read(address)).transpose()
    }

    /// Does nothing for a null pointer.
    pub(crate) fn write_optional<T: Plain>(self, address: u64, value: &T) -> Result<()> {
        if address == 0 { Ok(()) } else { self.write(address, value) }
    }

    /// Fails with `EINVAL` above [`COPY_BYTES_MAX`].
    pub(crate) fn read_list<T: Plain>(self, address: u64, count: usize) -> Result<Vec<T>> {
        if count.saturating_mul(size_of::<T>()) > COPY_BYTES_MAX {
            return Err(Errno::INVAL);
        }
        let mut list = vec![zeroed(); count];
        self.read_into(address, &mut list)?;
        Ok(list)
    }

    pub(crate) fn read_into<T: Plain>(self, address: u64, list: &mut [T]) -> Result<()> {
        let length = size_of_val(list) as u64;
        let copied = self.copy_in(&[Buffer { address, length }], list)?;
        if copied as u64 == length { Ok(()) } else { Err(Errno::FAULT) }
    }

    pub(crate) fn write_list<T: Plain>(self, address: u64, list: &[T]) -> Result<()> {
        let length = size_of_val(list) as u64;
        let copied = self.copy_out(&[Buffer { address, length }], list)?;
        if copied as u64 == length { Ok(()) } else { Err(Errno::FAULT) }
    }

    pub(crate) fn read_path(self, address: u64) -> Result<PathBuf> {
        const PATH_MAX: usize = libc::PATH_MAX as usize;
        /// Most paths are shorter.
        const PART_BYTES: usize = 256;

        let mut path = Vec::new();
        while path.len() < PATH_MAX {
            // The next page may not exist.
            let next = address.wrapping_add(path.len() as u64);
            let count = (PAGE_BYTES - next as usize % PAGE_BYTES).min(PATH_MAX - path.len());
            let part = &mut [0_u8; PART_BYTES][..count.min(PART_BYTES)];
            self.read_into(next, part)?;

            let end = part.iter().position(|byte| *byte == 0);
            path.extend_from_slice(&part[..end.unwrap_or(part.len())]);
            if end.is_some() {
                return Ok(OsString::from_vec(path).into());
            }
        }
        Err(Errno::NAMETOOLONG)
    }

    /// Reads a list of `iovec`. The sum of their lengths cannot overflow.
    pub(crate) fn read_buffers(self, address: u64, count: u64) -> Result<Vec<Buffer>> {
        if count > libc::UIO_MAXIOV as u64 {
            return Err(Errno::INVAL);
        }
        let buffers: Vec<Buffer> = self.read_list(address, count as usize)?;
        match buffers.iter().map(|buffer| buffer.length).max().unwrap_or(0) {
            longest if longest > i64::MAX as u64 => Err(Errno::INVAL),
            longest if longest > ADDRESSES_END => Err(Errno::FAULT),
            _ => Ok(buffers),
        }
    }

    /// The bytes of these buffers after the first `skip`. They end early at a bad page, or at [`COPY_BYTES_MAX`].
    pub(crate) fn gather(self, buffers: &[Buffer], skip: usize, bytes_max: usize) -> Result<Vec<u8>> {
        let buffers = window(buffers, skip, bytes_max.min(COPY_BYTES_MAX));
        let mut bytes = vec![0; buffers.iter().map(|buffer| buffer.length as usize).sum()];
        let copied = self.copy_in(&buffers, &mut bytes)?;
        bytes.truncate(copied);
        Ok(bytes)
    }

    /// Fills these buffers after their first `skip` bytes, up to a bad page. Returns how many bytes it has copied.
    pub(crate) fn scatter(self, buffers: &[Buffer], skip: usize, bytes: &[u8]) -> Result<usize> {
        self.copy_out(&window(buffers, skip, bytes.len()), bytes)
    }

    /// `None` for a null pointer.
    pub(crate) fn read_timespec(self, address: u64) -> Result<Option<Duration>> {
        self.read_time(address, 1)
    }

    /// `None` for a null pointer.
    pub(crate) fn read_timeval(self, address: u64) -> Result<Option<Duration>> {
        self.read_time(address, 1_000)
    }

    /// Does nothing for a null pointer.
    pub(crate) fn write_timespec(self, address: u64, time: Duration) -> Result<()> {
        self.write_optional(address, &[time.as_secs(), time.subsec_nanos().into()])
    }

    /// Does nothing for a null pointer.
    pub(crate) fn write_timeval(self, address: u64, time: Duration) -> Result<()> {
        self.write_optional(address, &[time.as_secs(), time.subsec_micros().into()])
    }

    /// `None` for a null pointer.
    pub(crate) fn read_mask(self, address: u64, size: u64) -> Result<Option<SignalSet>> {
        if address != 0 && size != size_of::<SignalSet>() as u64 {
            return Err(Errno::INVAL);
        }
        self.read_optional(address)
    }

    fn read_time(self, address: u64, unit_ns: i64) -> Result<Option<Duration>> {
        let Some([seconds, units]) = self.read_optional::<[i64; 2]>(address)? else { return Ok(None) };
        if seconds < 0 || !(0..1_000_000_000 / unit_ns).contains(&units) {
            return Err(Errno::INVAL);
        }
        Ok(Some(Duration::new(seconds as u64, (units * unit_ns) as u32).min(TIME_MAX)))
    }

    fn copy_in<T: Plain>(self, from: &[Buffer], to: &mut [T]) -> Result<usize> {
        let length = size_of_val(to) as u64;
        // SAFETY: the buffer is that of `to`, which may hold any bits.
        unsafe {
            self.copy(libc::SYS_process_vm_readv, Buffer { address: to.as_mut_ptr() as u64, length }, from)
        }
    }

    fn copy_out<T: Plain>(self, to: &[Buffer], from: &[T]) -> Result<usize> {
        let own = Buffer { address: from.as_ptr() as u64, length: size_of_val(from) as u64 };
        // SAFETY: the call only reads the buffer.
        unsafe { self.copy(libc::SYS_process_vm_writev, own, to) }
    }

    /// # Safety
    /// That call may use the tracer's buffer `own`.
    unsafe fn copy(self, number: c_long, own: Buffer, buffers: &[Buffer]) -> Result<usize> {
        if own.length == 0 {
            return Ok(0);
        }
        let arguments =
            [self.0.0 as u64, &raw const own as u64, 1, buffers.as_ptr() as u64, buffers.len() as u64];
        // SAFETY: a `Buffer` is an `iovec`, and the caller answers for `own`.
        unsafe { raw_call(number, &arguments) }.map(|count| count as usize).map_err(|_| Errno::FAULT)
    }
}

pub(crate) const fn bytes_of<T: Plain>(value: &T) -> &[u8] {
    // SAFETY: the type has no padding.
    unsafe { slice::from_raw_parts((&raw const *value).cast(), size_of::<T>()) }
}

pub(super) const fn zeroed<T: Plain>() -> T {
    // SAFETY: any bits are a valid value.
    unsafe { std::mem::zeroed() }
}

/// The parts of these buffers that hold `count` bytes after the first `skip`.
fn window(buffers: &[Buffer], skip: usize, count: usize) -> Vec<Buffer> {
    let mut skip = skip as u64;
    let mut left = count as u64;
    let parts = buffers.iter().map(|buffer| {
        let skipped = skip.min(buffer.length);
        let length = left.min(buffer.length - skipped);
        skip -= skipped;
        left -= length;
        Buffer { address: buffer.address.wrapping_add(skipped), length }
    });
    parts.filter(|part| part.length > 0).collect()
}

macro_rules! plain {
    ($($name:ty),*) => {$(
        // SAFETY: it is an integer, or several of one size.
        unsafe impl Plain for $name {}
    )*};
}
plain!(u8, i8, u16, i16, u32, i32, u64, i64, usize, isize, Buffer);

// SAFETY: an array adds no padding.
unsafe impl<T: Plain, const N: usize> Plain for [T; N] {}

/// The largest copy that a program can make the tracer allocate.
const COPY_BYTES_MAX: usize = 64 << 20;
/// No program has memory above this address.
const ADDRESSES_END: u64 = 1 << 47;
/// Linux too cuts a time off here, after 292 years. So its nanoseconds can be added to those of a clock.
const TIME_MAX: Duration = Duration::from_nanos(i64::MAX as u64);
