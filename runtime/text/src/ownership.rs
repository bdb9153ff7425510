//! Keeps the mode, owner and group of a file that is replaced.

use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};

/// Gives a new file the mode, owner and group of an earlier one, as far as this user may: only root can give a file
/// away, and only a member of a group can give it to that group.
///
/// Returns `false` if the earlier group loses access. Its rights never go to another group.
///
/// # Errors
/// The mode cannot be set.
pub fn inherit(new: &File, earlier: &Metadata) -> io::Result<bool> {
    let group = Some(earlier.gid());
    // The result is read from the file, because some file systems refuse even a change to the same owner.
    let _ = fchown(new, Some(earlier.uid()), group).or_else(|_| fchown(new, None, group));
    let has_group = new.metadata()?.gid() == earlier.gid();

    let wanted = earlier.mode() & 0o7777;
    let only_of_group = wanted & 0o070 & !(wanted << 3);
    let mode = if has_group { wanted } else { wanted & !only_of_group };
    new.set_permissions(Permissions::from_mode(mode))?;
    Ok(mode == wanted)
}
