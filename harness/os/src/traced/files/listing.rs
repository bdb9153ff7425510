//! Lists a folder in an order that depends only on its names.
//!
//! As on ext4, the order is that of a hash, and the position of a descriptor is the next hash. So the kernel keeps all state,
//! and no entry is skipped or repeated when a program changes the folder while it reads.

use std::ffi::{CString, OsStr};
use std::mem::offset_of;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;

use rustix::fs::{AtFlags, FileType, RawDir, SeekFrom, fstat, seek, statat, tell};
use rustix::io::Errno;

use super::paths::{is_hidden, path_of};
use super::status::within_bound;
use super::{layout, wall_time};
use crate::files::Inode;
use crate::traced::{Call, Next, Outcome, PROJECT, Parts};

/// The position behind all entries. Each file system lets a folder have it.
const END: u64 = i32::MAX as u64 - 1;
/// As in glibc.
const BUFFER_BYTES: usize = 32 << 10;

struct Entry {
    position: u64,
    name: CString,
    number: u64,
    kind: FileType,
}

/// `getdents64`.
pub(super) fn list(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let folder = call.duplicate(call.int(0))?;
    let status = fstat(&folder)?;
    if FileType::from_raw_mode(status.st_mode) != FileType::Directory {
        return Err(Errno::NOTDIR);
    }
    let start = tell(&folder)?;
    if start >= END {
        return Ok(Next::Done(0));
    }

    let entries = read_all(&folder);
    seek(&folder, SeekFrom::Start(start))?;
    let mut entries = entries?;
    entries.retain(|entry| entry.position >= start);
    let path = path_of(call, call.int(0).into())?;
    if layout(call).without_image(&path).is_some_and(|it| it.starts_with(PROJECT)) {
        entries.retain(|entry| !is_hidden(call, &path.join(OsStr::from_bytes(entry.name.as_bytes()))));
    }
    entries.sort_unstable_by(|one, other| (one.position, &one.name).cmp(&(other.position, &other.name)));

    let count = fitting(&entries, call.arguments[2] as u32 as usize)?;
    let position_of = |index: usize| entries.get(index).map_or(END, |entry| entry.position);
    let now = wall_time(call);
    let mut bytes = Vec::new();
    parts.files.files.show(|shown| {
        for (index, entry) in entries[..count].iter().enumerate() {
            let file = shown.file(Inode { device: status.st_dev, number: entry.number }, 1, now);
            entry.encode(file.number, position_of(index + 1), &mut bytes);
        }
    });

    call.memory.write_list(call.arguments[1], &bytes)?;
    seek(&folder, SeekFrom::Start(position_of(count)))?;
    Ok(within_bound(&parts.files, bytes.len() as u64))
}

impl Entry {
    fn length(&self) -> usize {
        (offset_of!(libc::dirent64, d_name) + self.name.count_bytes() + 1)
            .next_multiple_of(align_of::<libc::dirent64>())
    }

    /// Adds a `struct linux_dirent64`.
    fn encode(&self, number: u64, next: u64, bytes: &mut Vec<u8>) {
        let end = bytes.len() + self.length();
        bytes.extend_from_slice(&number.to_ne_bytes());
        bytes.extend_from_slice(&next.to_ne_bytes());
        bytes.extend_from_slice(&(self.length() as u16).to_ne_bytes());
        bytes.push(match self.kind {
            FileType::Unknown => libc::DT_UNKNOWN,
            kind => (kind.as_raw_mode() >> libc::S_IFMT.trailing_zeros()) as u8,
        });
        bytes.extend_from_slice(self.name.as_bytes());
        bytes.resize(end, 0);
    }
}

fn read_all(folder: &OwnedFd) -> Result<Vec<Entry>, Errno> {
    seek(folder, SeekFrom::Start(0))?;
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    let mut real = RawDir::new(folder, buffer.spare_capacity_mut());
    let mut entries = Vec::new();
    while let Some(entry) = real.next().transpose()? {
        let name = entry.file_name().to_owned();
        // Some file systems leave the type out, as fuse-overlayfs does in a large folder. A program would then make other calls.
        let kind = match entry.file_type() {
            FileType::Unknown => statat(folder, &name, AtFlags::SYMLINK_NOFOLLOW)
                .map_or(FileType::Unknown, |it| FileType::from_raw_mode(it.st_mode)),
            kind => kind,
        };
        entries.push(Entry { position: position(name.as_bytes()), name, number: entry.ino(), kind });
    }
    Ok(entries)
}

/// How many of the first entries fit into a buffer. Entries with one position stay together, as no position lies between them.
fn fitting(entries: &[Entry], mut room: usize) -> Result<usize, Errno> {
    let mut count = 0;
    for equal in entries.chunk_by(|one, other| one.position == other.position) {
        match room.checked_sub(equal.iter().map(Entry::length).sum()) {
            Some(left) => room = left,
            None if count == 0 => return Err(Errno::INVAL),
            None => break,
        }
        count += equal.len();
    }
    Ok(count)
}

fn position(name: &[u8]) -> u64 {
    match name {
        b"." => 0,
        b".." => 1,
        _ => {
            // FNV-1a.
            let hash = name
                .iter()
                .fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
            2 + u64::from(hash) % (END - 2)
        }
    }
}
