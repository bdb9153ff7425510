//! Everything that a peer can send, and the right that each needs.
//!
//! No match here has a wildcard, so a new kind of frame, control message, datagram or query does not compile without an
//! entry. The test matrix then fails until the table in `mod.rs` lists the entry too.

use super::verb::Verb;
use crate::signal::Signal;
use crate::wire::control::ControlBody;
use crate::wire::datagram::Datagram;
use crate::wire::frame::FrameBody;
use crate::wire::query::QueryKind;

macro_rules! requests {
    ($($request:ident $name:literal => $right:expr,)*) => {
        /// A kind of frame, control message, datagram or query.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Request {
            $(#[doc = $name] $request,)*
        }

        impl Request {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$request,)*];

            /// Its name in logs and in the documentation.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$request => $name,)*
                }
            }

            /// The right that it needs, if any.
            #[must_use]
            #[inline]
            pub const fn right(self) -> Option<Verb> {
                match self {
                    $(Self::$request => $right,)*
                }
            }
        }
    };
}

requests! {
    Message "message" => Some(Verb::Send),
    Call "call" => Some(Verb::Send),
    Cast "cast" => Some(Verb::Send),
    Link "link" => Some(Verb::Link),
    Monitor "monitor" => Some(Verb::Monitor),
    Exit "exit" => Some(Verb::Exit),
    Spawn "spawn" => Some(Verb::Spawn),
    Names "names" => Some(Verb::Register),
    Ballots "ballots" => Some(Verb::Register),
    List "list" => Some(Verb::Observe),
    Status "status" => Some(Verb::Observe),
    Inspect "inspect" => Some(Verb::Observe),
    Peers "peers" => Some(Verb::Observe),
    Entries "entries" => Some(Verb::Observe),
    Tree "tree" => Some(Verb::Observe),
    Trace "trace" => Some(Verb::Trace),
    TraceRead "trace-read" => Some(Verb::Trace),
    Payloads "payloads" => Some(Verb::Payload),
    Operate "operate" => Some(Verb::Operate),
    // This has an effect only with the random id of a running trace.
    TraceMark "trace-mark" => None,
    // These only answer or end something that exists between the two nodes.
    Reply "reply" => None,
    Down "down" => None,
    LinkExit "link-exit" => None,
    Unlink "unlink" => None,
    UnlinkAck "unlink-ack" => None,
    Demonitor "demonitor" => None,
    SpawnReply "spawn-reply" => None,
    AckRequest "ack-request" => None,
    Ack "ack" => None,
    // These keep the connection and the cluster running.
    Hello "hello" => None,
    Renewal "renewal" => None,
    Heartbeat "heartbeat" => None,
    NamesRequest "names-request" => None,
    Members "members" => None,
    Connections "connections" => None,
    Votes "votes" => None,
    Unknown "unknown" => None,
}

impl Request {
    #[inline]
    pub(crate) const fn of_signal(signal: &Signal) -> Self {
        match signal {
            Signal::Message(_) => Self::Message,
            Signal::Request { reference: Some(_), .. } => Self::Call,
            Signal::Request { reference: None, .. } => Self::Cast,
            Signal::Reply { .. } => Self::Reply,
            Signal::Link => Self::Link,
            Signal::Unlink { .. } => Self::Unlink,
            Signal::UnlinkAck { .. } => Self::UnlinkAck,
            Signal::Monitor { .. } => Self::Monitor,
            Signal::Demonitor { .. } => Self::Demonitor,
            Signal::LinkExit(_) => Self::LinkExit,
            Signal::Exit(_) => Self::Exit,
            Signal::Down { .. } => Self::Down,
            Signal::TraceMark { .. } => Self::TraceMark,
        }
    }

    /// The kind of a frame.
    #[must_use]
    pub fn of_frame(frame: &FrameBody<'_>) -> Self {
        match frame {
            FrameBody::Signal { signal, .. } | FrameBody::Marked { signal, .. } => Self::of_signal(signal),
            FrameBody::Bulk { bulk_kind, .. } => Self::of_signal(&bulk_kind.with(bytes::Bytes::new())),
            FrameBody::Spawn { .. } => Self::Spawn,
            // It only explains the exit that follows it.
            FrameBody::Leaving => Self::LinkExit,
            FrameBody::SpawnReply { .. } => Self::SpawnReply,
            FrameBody::AckRequest { .. } => Self::AckRequest,
            FrameBody::Ack { .. } => Self::Ack,
            FrameBody::Skipped => Self::Unknown,
        }
    }

    /// The kind of a control message.
    pub(crate) const fn of_control(body: &ControlBody) -> Self {
        match body {
            ControlBody::Hello(_)
            | ControlBody::Welcome(_)
            | ControlBody::Confirm(_)
            | ControlBody::Widened(_) => Self::Hello,
            ControlBody::Names(_) | ControlBody::NamesGivenUp(_) => Self::Names,
            ControlBody::Members(_) => Self::Members,
            ControlBody::NamesRequest(_) | ControlBody::NamesExchange(_) | ControlBody::NamesInDoubt(_) => {
                Self::NamesRequest
            }
            ControlBody::Connections(_) => Self::Connections,
            ControlBody::Ballots(_) => Self::Ballots,
            ControlBody::Votes(_) => Self::Votes,
            ControlBody::Renewal(_) => Self::Renewal,
        }
    }

    pub(crate) const fn of_datagram(datagram: &Datagram<'_>) -> Self {
        match datagram {
            Datagram::Heartbeat(_) => Self::Heartbeat,
            Datagram::Message { .. } => Self::Message,
            // Only the hop from the client is checked. The node at the other end checks the requests inside.
            Datagram::Relayed(_) => Self::Peers,
            Datagram::Skipped => Self::Unknown,
        }
    }

    pub(crate) const fn of_query(query: QueryKind) -> Self {
        match query {
            QueryKind::Unknown => Self::Unknown,
            QueryKind::Status => Self::Status,
            QueryKind::List => Self::List,
            QueryKind::Inspect => Self::Inspect,
            QueryKind::Peers => Self::Peers,
            QueryKind::Entries => Self::Entries,
            QueryKind::Tree => Self::Tree,
            QueryKind::Trace => Self::Trace,
            QueryKind::TraceRead => Self::TraceRead,
            QueryKind::Operate => Self::Operate,
        }
    }
}
