//! What operators see of a message.

use prost::Enumeration;
use regatta_proto::id::Pid;
use regatta_proto::signal::Signal;
use regatta_proto::wire::mark::Encoding;

/// Bytes at the start of a payload that mailbox listings and traces show.
const PAYLOAD_BYTES_MAX: usize = 64;

/// Precedes the payload of a request or reply in mailbox listings and traces if it is CBOR (RFC 8949, section 3.4.6).
pub const CBOR_PREFIX: [u8; 3] = [0xd9, 0xd9, 0xf7];

/// The kind of a message in a mailbox or a trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum MessageKind {
    /// A plain message.
    Message = 0,
    /// A request to a server, whose sender waits.
    Call = 1,
    /// A request to a server without a reply.
    Cast = 2,
    /// The reply to a call.
    Reply = 3,
    /// An exit signal.
    Exit = 4,
    /// The end of a monitored process.
    Down = 5,
    /// A notification about a name or a group.
    Notification = 6,
}

/// Describes a message.
#[derive(Clone, Copy)]
pub(crate) struct Summary<'a> {
    pub(crate) kind: MessageKind,
    /// The sender, if the message names it.
    pub(crate) from: Option<Pid>,
    pub(crate) bytes: u64,
    /// The start of its payload. Empty for a value that was moved within a node.
    pub(crate) payload: &'a [u8],
    pub(crate) is_cbor: bool,
}

impl<'a> Summary<'a> {
    pub(crate) fn new(kind: MessageKind, from: Option<Pid>, payload: &'a [u8]) -> Self {
        let bytes = payload.len();
        Self {
            kind,
            from,
            bytes: bytes as u64,
            payload: &payload[..bytes.min(PAYLOAD_BYTES_MAX)],
            is_cbor: false,
        }
    }

    pub(crate) fn encoded_as(self, encoding: Option<Encoding>) -> Self {
        Self { is_cbor: encoding == Some(Encoding::Cbor), ..self }
    }

    /// The payload as operators get it.
    pub(crate) fn shown_payload(&self) -> Vec<u8> {
        let prefix: &[u8] = if self.is_cbor { &CBOR_PREFIX } else { &[] };
        [prefix, self.payload].concat()
    }

    pub(crate) fn of_request(is_call: bool, from: Option<Pid>, body: &'a [u8]) -> Self {
        Self::new(if is_call { MessageKind::Call } else { MessageKind::Cast }, from, body)
    }

    /// `None` for signals that only maintain links and monitors.
    pub(crate) fn of_signal(signal: &'a Signal) -> Option<Self> {
        Some(match signal {
            Signal::Message(body) => Self::new(MessageKind::Message, None, body),
            Signal::Request { reference, body } => Self::of_request(reference.is_some(), None, body),
            Signal::Reply { result, .. } => {
                Self::new(MessageKind::Reply, None, result.as_deref().unwrap_or_default())
            }
            Signal::Exit(_) | Signal::LinkExit(_) => Self::new(MessageKind::Exit, None, &[]),
            Signal::Down { .. } => Self::new(MessageKind::Down, None, &[]),
            _ => return None,
        })
    }
}
