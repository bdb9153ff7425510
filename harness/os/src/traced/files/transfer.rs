//! Writes and copies the bytes of files. The model needs those bytes anyway, so the tracer writes them itself and saves a stop.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use rustix::io::Errno;

use super::open::{OpenFile, Regular, regular};
use super::{Disks, errno, general, waits};
use crate::files::decode::Writing;
use crate::files::{self, Made, Syncing};
use crate::traced::{Buffer, Call, Next, Outcome, Parts};

/// A longer write is a short one, as Linux has it above 2 GiB.
const WRITE_BYTES_MAX: usize = 256 << 20;
/// A longer copy is a short one, and so is a longer read of random bytes. Linux had this bound for the latter until 5.18.
const CHUNK_BYTES_MAX: u64 = 32 << 20;
/// Any other flag is refused. `RWF_NOWAIT` would tell what the host has in its cache.
const KNOWN_FLAGS: i32 = libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC | libc::RWF_APPEND;

pub(super) fn read(call: &mut Call<'_>, parts: &Parts) -> Outcome {
    check_flags(call)?;
    if !matches!(parts.descriptors.file(call, call.int(0)), Some(OpenFile::Random)) {
        return Ok(Next::Pass);
    }

    let buffers = buffers(call, ![libc::SYS_read, libc::SYS_pread64].contains(&call.number))?;
    let length = buffers.iter().map(|buffer| buffer.length).fold(0, u64::saturating_add);
    let mut bytes = vec![0; length.min(CHUNK_BYTES_MAX) as usize];
    call.fill_random(&mut bytes);
    Ok(Next::Done(call.memory.scatter(&buffers, 0, &bytes)? as u64))
}

pub(super) fn write(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    if let Some(outcome) = waits::resume(call, &parts.files) {
        return outcome;
    }
    let Some(open) = regular(call, parts, 0) else { return Ok(Next::Pass) };
    let (number, arguments) = general(call);
    let writing = Writing::decode(number, arguments).expect("only writes come here");
    check_flags(call)?;

    let bytes = call.memory.gather(&buffers(call, writing.has_parts)?, 0, WRITE_BYTES_MAX)?;
    let flags = writing.flags | open.withheld();
    let made = make_write(call, &parts.files, &open, &bytes, writing.offset, flags)?;
    finish(call, &parts.files, made, flags)
}

/// `copy_file_range`, or `sendfile` into a file.
pub(super) fn copy(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    if let Some(outcome) = waits::resume(call, &parts.files) {
        return outcome;
    }
    let mut arguments = call.arguments;
    let (source, source_place, target, target_place, length) = match call.number {
        libc::SYS_sendfile => (call.int(1), arguments[2], regular(call, parts, 0), 0, &mut arguments[3]),
        _ => (call.int(0), arguments[1], regular(call, parts, 2), arguments[3], &mut arguments[4]),
    };
    let Some(target) = target else { return Ok(Next::Pass) };

    // A copy of nothing lets the kernel check the arguments. Which files share a file system depends on the host.
    let length = std::mem::take(length);
    match call.perform_as(call.number, &arguments) {
        Ok(_) | Err(Errno::XDEV) => {}
        Err(error) => return Err(error),
    }

    let mut source = File::from(call.duplicate(source)?);
    let source_offset = call.memory.read_optional::<u64>(source_place)?;
    let start = source_offset.map_or_else(|| source.stream_position(), Ok).map_err(|_| Errno::INVAL)?;
    let bytes = read_regular(&source, start, length)?;
    let target_offset = call.memory.read_optional::<u64>(target_place)?;
    let made = make_write(call, &parts.files, &target, &bytes, target_offset, target.withheld())?;

    if let Ok(copied) = made.result.map(|copied| copied as u64) {
        call.memory.write_optional(source_place, &(start + copied))?;
        call.memory.write_optional(target_place, &(target_offset.unwrap_or_default() + copied))?;
        if source_offset.is_none() {
            source.seek(SeekFrom::Start(start + copied)).map_err(errno)?;
        }
    }
    finish(call, &parts.files, made, target.withheld())
}

/// Writes what the tracer has taken from a pipe or a socket. Such a call cannot be repeated, so its sync takes no time.
pub(crate) fn write_bytes(
    call: &mut Call<'_>,
    parts: &Parts,
    file: &OpenFile,
    offset: Option<u64>,
    bytes: &[u8],
) -> Result<usize, Errno> {
    let OpenFile::Regular(open) = file else { return Ok(bytes.len()) };
    let made = make_write(call, &parts.files, open, bytes, offset, open.withheld())?;
    made.syncs.iter().try_for_each(Syncing::make_durable)?;
    made.result.map(isize::cast_unsigned)
}

/// `io_setup`. The kernel would write beside the thread that has the turn.
pub(super) fn refuse_asynchronous(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    call.note_refusal("io_setup");
    let node = call.spec(call.machine).name.clone();
    call.note(format!(
        "`{node}` has asked for asynchronous I/O with `io_setup`, and was told that the kernel lacks it"
    ));
    Err(Errno::NOSYS)
}

fn make_write(
    call: &mut Call<'_>,
    disks: &Disks,
    open: &Regular,
    bytes: &[u8],
    offset: Option<u64>,
    flags: i32,
) -> Result<Made, Errno> {
    // To `pwritev2`, -1 means the position of the descriptor.
    let place = offset.map_or(Ok(-1), i64::try_from).map_err(|_| Errno::INVAL)?;
    let append = if flags & libc::O_APPEND == 0 { 0 } else { libc::RWF_APPEND };
    let descriptor = open.file.as_raw_fd();
    call.record(bytes);

    let perform = |length: Option<usize>| {
        let part = io::IoSlice::new(&bytes[..length.unwrap_or(bytes.len())]);
        // SAFETY: an `IoSlice` has the layout of an `iovec`.
        match unsafe { libc::pwritev2(descriptor, (&raw const part).cast(), 1, place, append) } {
            -1 => Err(errno(io::Error::last_os_error())),
            written => Ok(written),
        }
    };
    Ok(disks.caller(call).make(&files::Call::Write { descriptor, offset, parts: &[bytes], flags }, &perform))
}

fn finish(call: &mut Call<'_>, disks: &Disks, made: Made, flags: i32) -> Outcome {
    if flags & libc::O_DSYNC != 0 && matches!(made.result, Ok(1..)) {
        waits::finish_slowly(call, disks, made, None)
    } else {
        waits::finish(call, disks, made)
    }
}

fn read_regular(file: &File, start: u64, length: u64) -> Result<Vec<u8>, Errno> {
    let metadata = file.metadata().ok().filter(|it| it.is_file()).ok_or(Errno::INVAL)?;
    let mut bytes = vec![0; metadata.len().saturating_sub(start).min(length).min(CHUNK_BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, start).map_err(errno)?;
    Ok(bytes)
}

fn buffers(call: &Call<'_>, has_parts: bool) -> Result<Vec<Buffer>, Errno> {
    let [_, address, length, ..] = call.arguments;
    if has_parts { call.memory.read_buffers(address, length) } else { Ok(vec![Buffer { address, length }]) }
}

fn check_flags(call: &Call<'_>) -> Result<(), Errno> {
    let has_flags = [libc::SYS_preadv2, libc::SYS_pwritev2].contains(&call.number);
    if has_flags && call.int(5) & !KNOWN_FLAGS != 0 { Err(Errno::OPNOTSUPP) } else { Ok(()) }
}
