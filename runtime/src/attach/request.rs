//! What all requests share.

use prost::Message;
use regatta_proto::id::{Incarnation, Pid};
use regatta_proto::wire::query::QueryKind;

/// The version of requests and replies. New fields and kinds do not change it. A node refuses other versions.
pub const VERSION: u32 = 1;

/// Something that a node can be asked.
pub trait Request: Message {
    /// Its kind, which decides the right that it needs.
    const KIND: QueryKind;
    /// What the node replies.
    type Reply: Message + Default;
}

/// Defines protobuf messages with public fields. `Name: Kind -> Reply` makes one a [`Request`].
macro_rules! messages {
    ($(
        $(#[$outer:meta])*
        $name:ident $(: $kind:ident -> $reply:ty)? {
            $($(#[$inner:meta])* $tag:literal $field:ident: $type:ty = ($($encoding:tt)*),)*
        }
    )*) => {$(
        $(#[$outer])*
        #[derive(Clone, PartialEq, prost::Message)]
        pub struct $name {
            $($(#[$inner])* #[prost($($encoding)*, tag = $tag)] pub $field: $type,)*
        }

        $(impl super::request::Request for $name {
            const KIND: regatta_proto::wire::query::QueryKind = regatta_proto::wire::query::QueryKind::$kind;
            type Reply = $reply;
        })?
    )*};
}
pub(super) use messages;

messages! {
    /// A [`Pid`] in a request or reply.
    #[derive(Copy, Eq, PartialOrd, Ord)]
    ProcessId {
        /// The incarnation of its node.
        1 incarnation: u64 = (fixed64),
        /// Its serial. 0 stands for the node itself.
        2 serial: u64 = (uint64),
    }

    /// A process of the node that is asked.
    Target {
        /// Its pid.
        1 pid: Option<ProcessId> = (message, optional),
        /// Without a pid, its local name.
        2 name: String = (string),
    }
}

impl From<Pid> for ProcessId {
    fn from(pid: Pid) -> Self {
        Self { incarnation: pid.incarnation().raw(), serial: pid.serial() }
    }
}

impl From<ProcessId> for Pid {
    fn from(id: ProcessId) -> Self {
        Self::new(Incarnation::from_raw(id.incarnation), id.serial)
    }
}

impl From<Pid> for Target {
    fn from(pid: Pid) -> Self {
        Self { pid: Some(pid.into()), name: String::new() }
    }
}

impl From<&str> for Target {
    fn from(name: &str) -> Self {
        Self { pid: None, name: name.to_owned() }
    }
}
