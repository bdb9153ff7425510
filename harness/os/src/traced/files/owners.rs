//! Keeps the owners of a container's files. To the kernel, all of them belong to the one real user.
//!
//! No call is refused because of these records: each user may do with a file what root may.

use std::path::PathBuf;

use rustix::io::Errno;

use super::paths::{LastLink, path_of};
use super::{Disks, layout, wall_time};
use crate::container::Owner;
use crate::files::{Inode, Subject};
use crate::traced::Call;

/// In `chown`, this id leaves the present one.
const UNCHANGED: u32 = u32::MAX;

/// The owner that `stat` shows, or `None` outside of a container. Without a `path`, the first argument of the call is the file's
/// descriptor.
pub(super) fn shown(
    call: &Call<'_>,
    disks: &Disks,
    (inode, links): (Inode, u64),
    path: Option<&PathBuf>,
    last: LastLink,
) -> Option<Owner> {
    let container = layout(call).container.as_ref()?;
    // A pipe or a socket has no path.
    let in_image = || match path {
        Some(path) => disks.root(call).resolve(call, path, last),
        None => path_of(call, call.int(0).into()),
    };
    let first = || in_image().map_or_else(|_| call.credentials().owner(), |path| container.owners.of(&path));

    disks.files.show(|shown| {
        let file = shown.file(inode, links, wall_time(call));
        if let (Some(user), Some(group)) = (file.user, file.group) {
            return Some(Owner { user, group });
        }
        let first = first();
        Some(Owner {
            user: *file.user.get_or_insert(first.user),
            group: *file.group.get_or_insert(first.group),
        })
    })
}

/// `chown` within a container. The kernel is not asked, because it would copy a file of the image into the layer of writes.
pub(super) fn change(call: &Call<'_>, disks: &Disks, file: &Subject, ids: [u32; 2]) -> Result<(), Errno> {
    let [user, group] = ids.map(|id| Some(id).filter(|id| *id != UNCHANGED));
    let caller = disks.caller(call);
    if !call.credentials().may_give(user, group) {
        return Err(Errno::PERM);
    }
    caller.changes_owner(file, user, group).map_err(super::errno)
}
