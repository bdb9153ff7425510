//! The links and lists in `/proc` that spell out the number of an inode. They get the number that `stat` shows.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use rustix::fs::{Stat, readlinkat};
use rustix::io::Errno;

use super::paths::{LastLink, path_of};
use super::status::within_bound;
use super::{Disks, wall_time};
use crate::files::Inode;
use crate::traced::{Call, Next, Outcome, Parts};

/// Follows the path of a file that has no name any more.
const DELETED: &str = " (deleted)";
/// Linux pads the fields before the path of a mapping to this width.
const FIELDS_WIDTH: usize = 72;
/// The lowest number that Linux gives out for a namespace. It reuses those, but a machine has only one of each kind.
const NAMESPACE: u64 = 0xf000_0000;

/// `readlink` and `readlinkat`.
pub(super) fn read_link(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [folder, path_at, place, room] = match (call.number, call.arguments) {
        (libc::SYS_readlink, [path_at, place, room, ..]) => [libc::AT_FDCWD as u64, path_at, place, room],
        (_, [folder, path_at, place, room, ..]) => [folder, path_at, place, room],
    };
    let room = usize::try_from(room as i32).ok().filter(|room| *room > 0).ok_or(Errno::INVAL)?;
    let mut path = call.memory.read_path(path_at)?;
    call.record(path.as_os_str().as_bytes());
    if path.is_relative() {
        let Ok(folder) = path_of(call, folder.cast_signed()) else { return Ok(Next::Pass) };
        path = folder.join(path);
    }

    let Some(target) = shown_target(call, &parts.files, &path) else { return Ok(Next::Pass) };
    let fitting = &target.as_bytes()[..target.len().min(room)];
    call.memory.write_list(place, fitting)?;
    Ok(within_bound(&parts.files, fitting.len() as u64))
}

/// The file `maps` of a process.
pub(super) fn mappings(call: &Call<'_>, disks: &Disks, real: &str) -> String {
    real.lines().map(|line| mapping(call, disks, line).unwrap_or_else(|| line.to_owned()) + "\n").collect()
}

/// `None` if the real target has no number in it.
fn shown_target(call: &Call<'_>, disks: &Disks, link: &Path) -> Option<String> {
    // `realpath` asks about each folder of each path, so most calls end here.
    if !link.parent()?.ends_with("fd") && !link.starts_with("/proc") {
        return None;
    }
    let root = disks.root(call);
    let link = root.resolve(call, link, LastLink::Kept).ok().filter(|it| it.starts_with("/proc"))?;
    let target = readlinkat(&root.folder, root.at(&link).1, Vec::new()).ok()?.into_string().ok()?;
    let status = root.status(&link, LastLink::Followed).ok()?;
    let now = wall_time(call);
    let shown = || disks.files.show(|shown| shown.file(inode_of(&status), status.st_nlink, now).number);

    match target.strip_suffix(&format!(":[{}]", status.st_ino)) {
        Some(kind) if link.parent()?.ends_with("ns") => Some(format!("{kind}:[{NAMESPACE}]")),
        Some(kind) => Some(format!("{kind}:[{}]", shown())),
        None => unnamed(&target, status.st_ino, shown),
    }
}

/// `None` if the line is not that of a file.
fn mapping(call: &Call<'_>, disks: &Disks, line: &str) -> Option<String> {
    let [range, rights, offset, device, number, path] = Vec::from_iter(line.splitn(6, ' '))[..] else {
        return None;
    };
    let path = path.trim_start();
    // In place of an inode, shared memory of System V has its id.
    let number: u64 = number.parse().ok().filter(|number| *number != 0 && !path.starts_with("/SYSV"))?;

    // On overlayfs and Btrfs, the line has another device than the file.
    let (inode, links) = match disks.root(call).status(path.as_ref(), LastLink::Kept) {
        Ok(status) => (inode_of(&status), status.st_nlink),
        Err(_) => {
            let (major, minor) = device.split_once(':')?;
            let [major, minor] = [major, minor].map(|it| u32::from_str_radix(it, 16).ok());
            (Inode { device: libc::makedev(major?, minor?), number }, 0)
        }
    };
    let file = disks.files.show(|shown| *shown.file(inode, links, wall_time(call)));

    let fields = format!("{range} {rights} {offset} 00:{:02x} {}", file.device, file.number);
    let path = unnamed(path, number, || file.number).unwrap_or_else(|| path.to_owned());
    Some(format!("{fields:FIELDS_WIDTH$} {path}"))
}

/// The path of a file from `O_TMPFILE`, which Linux names after its inode. `None` for any other file.
fn unnamed(path: &str, real: u64, shown: impl FnOnce() -> u64) -> Option<String> {
    let folder = path.strip_suffix(&format!("/#{real}{DELETED}"))?;
    Some(format!("{folder}/#{}{DELETED}", shown()))
}

const fn inode_of(status: &Stat) -> Inode {
    Inode { device: status.st_dev, number: status.st_ino }
}
