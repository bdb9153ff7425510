//! What a frame says about a typed request or its reply, besides the [`Signal`](crate::signal::Signal).
//!
//! A body without a mark is whatever the server's `encode` has made, by default postcard.

/// Bytes of a [`Mark::Cause`]. A longer one is cut.
pub const CAUSE_BYTES_MAX: usize = 256;

/// Goes with a request or reply.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Mark {
    /// How the body of a request or reply is encoded.
    Encoding(Encoding),
    /// Why the reply is [`BadRequest`](crate::signal::ReplyError::BadRequest). The text is the peer's.
    Cause(String),
}

/// The encoding of a body. Its number is its byte in a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Encoding {
    /// CBOR, with the names of fields and variants.
    Cbor = 1,
    /// The application's own.
    Custom = 2,
    /// A request in any other encoding, followed by its [trace context](super::trace_context).
    Traced = 3,
}

impl Encoding {
    pub(super) const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            1 => Some(Self::Cbor),
            2 => Some(Self::Custom),
            3 => Some(Self::Traced),
            _ => None,
        }
    }
}
