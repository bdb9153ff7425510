//! What most processes do not have: links, monitors, names, groups, a label. Allocated with the first of them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use regatta_proto::id::{Name, Pid, Reference};
use regatta_proto::reason::ExitReason;

use super::arrivals::Arrivals;
use super::group_table::Grouped;
use super::mailbox::PeerSignals;

/// The relations of a live process.
#[derive(Default)]
pub(crate) struct Relations {
    /// Linked processes.
    pub(crate) links: BTreeMap<Pid, Link>,
    /// The monitors of this process, and their targets. A monitor that is not in here cannot fire.
    pub(crate) monitors: BTreeMap<Reference, Pid>,
    /// The processes that monitor this one.
    pub(crate) watchers: BTreeSet<(Pid, Reference)>,
    /// Registered names, as in the registry.
    pub(crate) names: BTreeSet<Name>,
    /// Serials of its aliases.
    pub(crate) aliases: BTreeSet<u64>,
    /// The groups that it is a member of, and those that it monitors.
    pub(crate) grouped: Option<Box<Grouped>>,
    pub(super) peer_signals: Option<Box<PeerSignals>>,
    pub(super) arrivals: Option<Box<Arrivals>>,
    pub(crate) label: Option<Arc<str>>,
    /// Its parent, if that is on another node or has used a factory.
    pub(crate) parent: Option<Pid>,
    /// Whether it is a server whose default `info` has dropped a message.
    pub(super) ignores_messages: bool,
    /// Why it must end, once `STOP` is set.
    pub(super) exit: Option<ExitReason>,
}

/// One end of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    /// The end of the other process affects this one.
    Active,
    /// Unlinked with this id. Exits are ignored until the other node has acknowledged the unlink.
    Unlinking(u64),
}
