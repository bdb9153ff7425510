//! Opens files, and keeps what the tracer needs of those that a program can write.

use std::cell::{OnceCell, RefCell};
use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering::Relaxed};

use rustix::fs::FileType;
use rustix::io::Errno;

use super::paths::LastLink;
use super::system_files::{self, ProcFile};
use super::{errno, general, is_temporary, locks};
use crate::files::{self, Inode, Storing, unfollowed};
use crate::traced::{Call, Next, Outcome, Parts};

/// The kernel does not get these flags. It would wait for the real disk, and its answers would depend on the host's file system.
const WITHHELD: i32 = libc::O_SYNC | libc::O_DIRECT;
/// `/dev/random` and `/dev/urandom`, by random(4).
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];
/// Makes pseudoterminals. Linux passes their bytes on in the background, which would not repeat.
const TERMINALS: &str = "/dev/ptmx";

/// An open file whose reads or writes the tracer makes.
#[derive(Debug, Clone)]
pub(crate) enum OpenFile {
    Regular(Arc<Regular>),
    Random,
}

#[derive(Debug)]
pub(crate) struct Regular {
    /// A duplicate of the program's descriptor, with the same position.
    pub(super) file: File,
    withheld: AtomicI32,
}

impl Regular {
    /// The flags that the program has set, and that the kernel does not know.
    pub(super) fn withheld(&self) -> i32 {
        self.withheld.load(Relaxed)
    }
}

pub(super) fn open(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let (_, [folder, address, flags, ..]) = general(call);
    let flags = flags as i32;
    let named = parts.files.read_path(call, folder, address)?.ok_or(Errno::NOENT)?;
    let is_unnamed = flags & libc::O_TMPFILE == libc::O_TMPFILE;
    if flags & libc::O_PATH != 0 || (flags & libc::O_DIRECTORY != 0 && !is_unnamed) {
        return Ok(Next::Pass);
    }

    let must_be_new = flags & libc::O_CREAT != 0 && flags & libc::O_EXCL != 0;
    let last = if must_be_new || flags & libc::O_NOFOLLOW != 0 { LastLink::Kept } else { LastLink::Followed };
    let root = parts.files.root(call);
    let path = root.resolve(call, &named, last)?;
    let is_followed = flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC | WITHHELD) != 0;
    let Ok(status) = root.status(&path, last) else {
        if path == Path::new(TERMINALS) {
            call.note_refusal(TERMINALS);
            call.note(format!("a program has asked `{TERMINALS}` for a pseudoterminal, which `sim` lacks"));
        }
        return if is_followed { open_regular(call, parts, &path, flags) } else { Ok(Next::Pass) };
    };

    match FileType::from_raw_mode(status.st_mode) {
        FileType::RegularFile if status.st_dev == root.devices.proc => {
            let Some(file) = system_files::in_proc(call, parts, &path) else {
                parts.files.caller(call).note_hidden(&named);
                return Err(Errno::NOENT);
            };
            open_in_proc(call, file, flags)
        }
        FileType::RegularFile if is_followed => open_regular(call, parts, &path, flags),
        FileType::Directory if is_unnamed => open_regular(call, parts, &path, flags),
        FileType::Fifo => {
            let opened = perform(call, flags | libc::O_NONBLOCK);
            parts.descriptors.opened_fifo(call, opened, flags)
        }
        FileType::CharacterDevice if RANDOM_DEVICES.contains(&status.st_rdev) => {
            let number = call.perform()?;
            parts.descriptors.insert_file(call, number as i32, OpenFile::Random);
            Ok(Next::Done(number))
        }
        _ => Ok(Next::Pass),
    }
}

/// `fcntl`.
pub(super) fn control(call: &mut Call<'_>, parts: &Parts) -> Outcome {
    let [number, command, flags, ..] = call.arguments;
    match (call.int(1), regular(call, parts, 0)) {
        (libc::F_SETLK | libc::F_SETLKW | libc::F_OFD_SETLK | libc::F_OFD_SETLKW, _) => locks::record(call),
        (libc::F_GETFL, Some(open)) => Ok(Next::Done(call.perform()? | open.withheld() as u64)),
        (libc::F_SETFL, Some(open)) => {
            call.perform_as(libc::SYS_fcntl, &[number, command, flags & !(libc::O_DIRECT as u64)])?;
            // Linux ignores `O_SYNC` here.
            open.withheld
                .store((open.withheld() & !libc::O_DIRECT) | (flags as i32 & libc::O_DIRECT), Relaxed);
            Ok(Next::Done(0))
        }
        // A lease would block another `open` in the kernel. This is the answer of a system that has turned them off.
        (libc::F_SETLEASE, _) => Err(Errno::INVAL),
        _ => Ok(Next::Pass),
    }
}

/// `ioctl`. The requests of particular file systems would change a file unseen, or describe the host's disk.
pub(super) fn control_device(call: &Call<'_>) -> Outcome {
    match u64::from(call.arguments[1] as u32) {
        libc::FIONREAD | libc::FIONBIO | libc::FIOCLEX | libc::FIONCLEX => Ok(Next::Pass),
        libc::FICLONE | libc::FICLONERANGE => Err(Errno::OPNOTSUPP),
        _ => call.duplicate(call.int(0)).and(Err(Errno::NOTTY)),
    }
}

/// The file whose descriptor is the argument with this index, if the tracer makes its writes.
pub(super) fn regular(call: &Call<'_>, parts: &Parts, index: usize) -> Option<Arc<Regular>> {
    match parts.descriptors.file(call, call.int(index))? {
        OpenFile::Regular(open) => Some(open),
        OpenFile::Random => None,
    }
}

fn open_regular(call: &mut Call<'_>, parts: &mut Parts, path: &Path, flags: i32) -> Outcome {
    let caller = parts.files.caller(call);
    let opening = files::Call::Open(parts.files.root(call).at(path), flags & !WITHHELD);

    // The model looks at the new descriptor, so it gets the tracer's duplicate.
    let opened = OnceCell::new();
    let shared = RefCell::new(&mut *call);
    let made = caller.make(&opening, &|_| {
        let call = &mut **shared.borrow_mut();
        let number = perform(call, flags & !WITHHELD)?;
        let file = File::from(call.duplicate(number as i32)?);
        Ok(opened.get_or_init(|| (number, file)).1.as_raw_fd() as isize)
    });
    if made.result == Err(Errno::ROFS) {
        caller.note_read_only(path);
    }
    made.result?;
    if path.starts_with(&parts.files.root(call).data) {
        caller.note_storing(Storing::WritesData);
    } else if is_temporary(call, path) {
        let syncs = flags & libc::O_DSYNC != 0;
        caller.note_storing(if syncs {
            Storing::SyncsTemporary(path)
        } else {
            Storing::WritesTemporary(path)
        });
    }

    let (number, file) = opened.into_inner().expect("only the kernel lets an `open` succeed");
    if flags & libc::O_TMPFILE == libc::O_TMPFILE {
        let inode = Inode::of(&file.metadata().map_err(errno)?);
        caller.files.show(|shown| shown.forget(inode));
    }
    let open = Regular { file, withheld: AtomicI32::new(flags & WITHHELD) };
    parts.descriptors.insert_file(call, number as i32, OpenFile::Regular(Arc::new(open)));
    Ok(Next::Done(number))
}

/// A text of the tracer reaches the program as a file in memory.
fn open_in_proc(call: &mut Call<'_>, file: ProcFile, flags: i32) -> Outcome {
    let text = match file {
        ProcFile::Real => return Ok(Next::Pass),
        ProcFile::Text(_) if flags & libc::O_ACCMODE != libc::O_RDONLY => return Err(Errno::ACCESS),
        ProcFile::Text(text) => text,
    };

    let name = call.scratch(b"proc\0");
    let at_exec = if flags & libc::O_CLOEXEC == 0 { 0 } else { libc::MFD_CLOEXEC };
    let number = call.perform_as(libc::SYS_memfd_create, &[name, at_exec.into()])?;
    let file = File::from(call.duplicate(number as i32)?);
    unfollowed(|| file.write_all_at(text.as_bytes(), 0)).map_err(errno)?;
    Ok(Next::Done(number))
}

/// Lets the kernel open the file with other flags.
fn perform(call: &mut Call<'_>, flags: i32) -> Result<u64, Errno> {
    let (_, [folder, path, _, mode, ..]) = general(call);
    call.perform_as(libc::SYS_openat, &[folder as u64, path as u64, flags as u64, mode as u64])
}
