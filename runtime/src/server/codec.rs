//! The codecs in which messages leave their node.

use std::any::TypeId;
use std::fmt;

use postcard::de_flavors::{Flavor, Slice};
use regatta_proto::wire::mark::CAUSE_BYTES_MAX;
use serde::de::{DeserializeOwned, Error as _};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::cbor::{self, Source};

/// How a server's requests and replies are encoded for other nodes: see [`Server::CODEC`](super::Server::CODEC).
///
/// Use it in a test to see what the previous build makes of a changed type:
///
/// ```
/// use regatta::server::Codec;
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Debug, PartialEq, Serialize, Deserialize)]
/// enum Old {
///     Get { key: u32 },
/// }
///
/// #[derive(Serialize)]
/// enum New {
///     Clear,
///     Get { fresh: Option<bool>, key: u32 },
/// }
///
/// let get = Codec::Cbor.encode(&New::Get { fresh: None, key: 42 })?;
/// assert_eq!(Codec::Cbor.decode(&get), Ok(Old::Get { key: 42 }));
///
/// let fresh = Codec::Cbor.encode(&New::Get { fresh: Some(true), key: 42 })?;
/// let refused = Codec::Cbor.decode::<Old>(&fresh).unwrap_err();
/// assert_eq!(refused.to_string(), "in `Get`: unknown field `fresh`, whose value would be lost");
///
/// let clear = Codec::Cbor.encode(&New::Clear)?;
/// let refused = Codec::Cbor.decode::<Old>(&clear).unwrap_err();
/// assert_eq!(refused.to_string(), "unknown variant `Clear`, expected `Get`");
/// # Ok::<(), regatta::server::CodecError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Codec {
    /// CBOR, with the names of fields and variants, and at most 128 levels of nesting. A build with another version of the
    /// type reads the message or refuses it.
    Cbor,
    /// [Postcard](https://postcard.jamesmunns.com/wire-format), which has neither names nor types. It is smaller and
    /// faster, but a build with another version of the type may misread the message.
    Postcard,
}

impl Codec {
    /// Encodes a message.
    ///
    /// # Errors
    /// The message is nested too deeply, or a part of it cannot be encoded.
    pub fn encode<T: Serialize + ?Sized>(self, message: &T) -> Result<Vec<u8>, CodecError> {
        match self {
            Self::Cbor => cbor::encode(message).map_err(CodecError::new),
            Self::Postcard => encode_postcard(message),
        }
    }

    /// Decodes a request or a stored value. The bytes may be anything.
    ///
    /// # Errors
    /// The bytes are not such a message, are nested too deeply, or go on after it. In CBOR, also if they have a field that `T`
    /// does not know, unless its value is `None`, false, zero or empty, or `T` has declared it as [`Discarded`](super::Discarded).
    pub fn decode<T: Serialize + DeserializeOwned>(self, bytes: &[u8]) -> Result<T, CodecError> {
        match self {
            Self::Cbor => cbor::decode(bytes, Source::Value).map_err(CodecError::new),
            Self::Postcard => decode_postcard(bytes),
        }
    }

    /// Decodes a reply or an event, and skips the fields that `T` does not know. Its sender has already acted, so a refusal
    /// would save nothing.
    ///
    /// # Errors
    /// The bytes are not such a message, are nested too deeply, or go on after it.
    pub fn decode_lenient<T: DeserializeOwned>(self, bytes: &[u8]) -> Result<T, CodecError> {
        match self {
            Self::Cbor => cbor::decode_lenient(bytes, Source::Value).map_err(CodecError::new),
            Self::Postcard => decode_postcard(bytes),
        }
    }

    /// Decodes what an operator has written as JSON, and the prompt has encoded as CBOR. JSON lacks types, so this also takes
    /// a string for the key of a map that is a number, for example.
    ///
    /// # Errors
    /// As [`decode`](Self::decode).
    #[doc(hidden)]
    pub fn decode_from_json<T: Serialize + DeserializeOwned>(cbor: &[u8]) -> Result<T, CodecError> {
        cbor::decode(cbor, Source::Json).map_err(CodecError::new)
    }
}

/// Why a message could not be encoded or decoded.
#[derive(Clone, PartialEq, Eq)]
pub struct CodecError(pub(super) Cause);

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Cause {
    Text(String),
    /// The default `encode` or `decode` of this server was given the probe.
    Probed(TypeId),
}

impl CodecError {
    /// Creates an error from that of a custom codec.
    pub fn new(error: impl ToString) -> Self {
        Self(Cause::Text(error.to_string()))
    }

    /// One short line, because the text may quote a peer's bytes.
    pub(crate) fn bounded(&self) -> Self {
        let cut = |text: &str| text[..text.floor_char_boundary(CAUSE_BYTES_MAX)].to_owned();
        Self::new(cut(&regatta_text::printable(&regatta_text::name_text(cut(self.text())))))
    }

    fn text(&self) -> &str {
        match &self.0 {
            Cause::Text(text) => text,
            Cause::Probed(_) => "this message only detects whether a server has its own encoding",
        }
    }
}

impl fmt::Debug for CodecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CodecError").field(&self.text()).finish()
    }
}

impl fmt::Display for CodecError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}

impl std::error::Error for CodecError {}

pub(super) fn encode_postcard<T: Serialize + ?Sized>(message: &T) -> Result<Vec<u8>, CodecError> {
    postcard::to_allocvec(message).map_err(CodecError::new)
}

/// Left-over bytes are an error, because they mean that the two nodes disagree about the type.
pub(super) fn decode_postcard<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    let input = StackBound { input: Slice::new(bytes), start: stack_position() };
    let mut decoder = postcard::Deserializer::from_flavor(input);

    match T::deserialize(&mut decoder).and_then(|message| Ok((message, decoder.finalize()?))) {
        Ok((message, [])) => Ok(message),
        Ok((_, left)) => Err(CodecError::new(format_args!("{} bytes are left over", left.len()))),
        Err(TOO_DEEP) => Err(CodecError::new("it is nested too deeply")),
        Err(error) => Err(CodecError::new(error)),
    }
}

/// Ends postcard's input before a recursive type overflows the stack. Postcard counts no levels, but each level reads a
/// byte: a variant, an option or a length.
struct StackBound<'de> {
    input: Slice<'de>,
    start: usize,
}

impl<'de> Flavor<'de> for StackBound<'de> {
    type Remainder = &'de [u8];
    type Source = &'de [u8];

    #[inline]
    fn pop(&mut self) -> postcard::Result<u8> {
        if self.start.abs_diff(stack_position()) > STACK_BYTES_MAX { Err(TOO_DEEP) } else { self.input.pop() }
    }

    #[inline]
    fn size_hint(&self) -> Option<usize> {
        self.input.size_hint()
    }

    #[inline]
    fn try_take_n(&mut self, len: usize) -> postcard::Result<&'de [u8]> {
        self.input.try_take_n(len)
    }

    fn finalize(self) -> postcard::Result<&'de [u8]> {
        self.input.finalize()
    }
}

#[inline]
fn stack_position() -> usize {
    let here = 0_u8;
    (&raw const here).addr()
}

/// Half of the stack that a thread has by default.
const STACK_BYTES_MAX: usize = 1 << 20;
/// Postcard has no error for this, and never returns this one when it decodes.
const TOO_DEEP: postcard::Error = postcard::Error::SerializeBufferFull;

/// A part of a message that cannot leave its node, such as a channel or a closure. Encoding it fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LocalOnly<T>(pub T);

impl<T> Serialize for LocalOnly<T> {
    fn serialize<S: Serializer>(&self, _: S) -> Result<S::Ok, S::Error> {
        Err(S::Error::custom(STAYS))
    }
}

impl<'de, T> Deserialize<'de> for LocalOnly<T> {
    fn deserialize<D: Deserializer<'de>>(_: D) -> Result<Self, D::Error> {
        Err(D::Error::custom(STAYS))
    }
}

const STAYS: &str = "a part of the message cannot leave its node";
