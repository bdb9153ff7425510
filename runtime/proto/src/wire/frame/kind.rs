//! The first byte of a frame: the kind in bits 0 to 4, and three flags.

use crate::signal::TargetRef;

/// The receiver may skip the frame if it does not know the kind.
pub(super) const OPTIONAL: u8 = 0x80;
/// The target is a name.
pub(super) const NAMED: u8 = 0x40;
/// The name is a group.
pub(super) const GROUP: u8 = 0x20;

pub(super) const MESSAGE: u8 = 1;
pub(super) const BULK: u8 = 2;
pub(super) const LINK: u8 = 3;
pub(super) const UNLINK: u8 = 4;
pub(super) const UNLINK_ACK: u8 = 5;
pub(super) const MONITOR: u8 = 6;
pub(super) const DEMONITOR: u8 = 7;
pub(super) const LINK_EXIT: u8 = 8;
pub(super) const EXIT: u8 = 9;
pub(super) const DOWN: u8 = 10;
pub(super) const SPAWN: u8 = 11;
pub(super) const SPAWN_REPLY: u8 = 12;
pub(super) const REQUEST: u8 = 13;
pub(super) const REPLY: u8 = 14;
pub(super) const ACK_REQUEST: u8 = 15;
pub(super) const ACK: u8 = 16;
pub(super) const FENCE: u8 = 17;
pub(super) const TRACE_MARK: u8 = 18;
pub(super) const MARKED_REQUEST: u8 = 19;
pub(super) const CHILD_SPAWN: u8 = 20;
pub(super) const LEAVING: u8 = 21;

/// The flags for a target.
pub(super) fn target_flags(to: TargetRef<'_>) -> u8 {
    match to {
        TargetRef::Serial(_) => 0,
        TargetRef::Name(_) => NAMED,
        TargetRef::Group(_) => NAMED | GROUP,
    }
}
