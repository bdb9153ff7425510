//! Which encoding a request or reply gets, and which ones a server accepts.
//!
//! | The server | Sends | Reads |
//! |---|---|---|
//! | by default | CBOR, marked | CBOR; postcard, counted |
//! | with [`Codec::Postcard`] | postcard | CBOR, postcard |
//! | with its own `encode` or `decode` | its own, marked | its own, marked or not |
//!
//! A reply has the encoding of its request. The frame alone says how a body is decoded.
//!
//! # Detecting an override
//! Rust cannot tell whether a method is overridden. So both methods are called with [`PROBE`], which the defaults know by
//! its address, and answer with the type of their server. An override cannot give that answer, even by delegating: it
//! reaches only the defaults of other servers.

use std::any::{TypeId, type_name};
use std::cell::{Cell, RefCell};
use std::{ptr, slice};

use regatta_proto::id::Pid;
use regatta_proto::signal::ReplyError;
use regatta_proto::wire::mark::Encoding;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::cbor::{self, Source};
use super::codec::{Cause, decode_postcard, encode_postcard};
use super::scratch::{self, Scratch};
use super::{CallError, Codec, CodecError, Message, Server};
use crate::actor::refusals::Refusal;
use crate::actor::remote_request::RemoteRequest;
use crate::actor::typed_message::{Encoded, TypedMessage};
use crate::actor::{Runtime, foreign};

/// An encoded request that is not queued yet.
pub(super) struct Unsent {
    pub(super) encoding: Option<Encoding>,
    pub(super) body: Scratch,
}

/// Encodes a request for another node, and drops it.
#[inline]
pub(super) fn encode_request<S: Server, T: Message>(request: T) -> Result<Unsent, CallError> {
    let is_custom = has_override::<S>();
    let encoding = match S::CODEC {
        _ if is_custom => Some(Encoding::Custom),
        Codec::Cbor => Some(Encoding::Cbor),
        Codec::Postcard => None,
    };

    let body = encode::<S, T>(&request, encoding, is_custom).map_err(CallError::Encode)?;
    Ok(Unsent { encoding, body })
}

/// Decodes a request from another node, or refuses it.
pub(super) fn request<S: Server, T: Message>(request: &RemoteRequest) -> Option<T> {
    let is_custom = has_override::<S>();
    let is_marked = request.body.encoding.is_some();
    let is_from_operator = request.is_from_operator();
    if !is_marked && !is_custom && S::CODEC == Codec::Cbor && !is_from_operator {
        request.runtime().inner.calls.fell_back();
    }

    let source = if is_from_operator { Source::Json } else { Source::Value };
    let decoded = decode::<S, T>(&request.body, is_custom, |bytes| {
        cbor::decode(bytes, source).map_err(CodecError::new)
    });
    decoded.map_err(|cause| refuse_request(request, type_name::<S>(), &cause)).ok()
}

/// Encodes a reply and sends it.
pub(super) fn reply<S: Server>(request: &RemoteRequest, reply: &S::Reply) {
    let encoding = request.body.encoding;
    let is_custom = encoding != Some(Encoding::Cbor) && has_override::<S>();

    let encoded = encode::<S, _>(reply, encoding, is_custom);
    if let Err(cause) =
        encoded.and_then(|mut body| request.reply(encoding, &mut body.0).map_err(CodecError::new))
    {
        refuse_reply(request, type_name::<S>(), &cause);
    }
}

/// Decodes the reply of `server` to a call of the local process `caller`.
pub(super) fn read_reply<S: Server>(
    rt: &Runtime,
    caller: u64,
    server: Pid,
    reply: &Encoded,
) -> Result<S::Reply, CallError> {
    decode::<S, _>(reply, has_override::<S>(), |bytes| Codec::Cbor.decode_lenient(bytes)).map_err(|cause| {
        let cause = cause.bounded();
        let caller = Pid::new(rt.incarnation(), caller);
        rt.refused(Refusal::Reply, Some(type_name::<S>()), server, caller, &cause.to_string());
        CallError::BadReply(cause)
    })
}

/// The default of [`Server::encode`].
#[inline]
pub(super) fn default_encode<S: Server, T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
    if size_of::<T>() == 1 && ptr::addr_eq(message, &raw const PROBE) {
        return Err(probed::<S>());
    }
    encode_postcard(message)
}

/// The default of [`Server::decode`].
#[inline]
pub(super) fn default_decode<S: Server, T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
    if ptr::eq(bytes, slice::from_ref(&PROBE)) {
        return Err(probed::<S>());
    }
    decode_postcard(bytes)
}

#[inline]
fn encode<S: Server, T: Serialize>(
    message: &T,
    encoding: Option<Encoding>,
    is_custom: bool,
) -> Result<Scratch, CodecError> {
    let bytes = match encoding {
        Some(Encoding::Cbor) => cbor::encode_into(scratch::take(), message).map_err(CodecError::new),
        _ if is_custom => S::encode(message),
        _ => postcard::to_extend(message, scratch::take()).map_err(CodecError::new),
    };
    bytes.map(Scratch)
}

fn decode<S: Server, T: DeserializeOwned>(
    body: &Encoded,
    is_custom: bool,
    from_cbor: impl FnOnce(&[u8]) -> Result<T, CodecError>,
) -> Result<T, CodecError> {
    match (body.encoding, is_custom) {
        (Some(Encoding::Cbor), false) => from_cbor(&body.bytes),
        (None, _) | (Some(Encoding::Custom), true) => S::decode(&body.bytes),
        (Some(_), true) => {
            Err(CodecError::new("the receiver has its own `encode` or `decode`, and the sender has not"))
        }
        (Some(_), false) => {
            Err(CodecError::new("the sender has its own `encode` or `decode`, and the receiver has not"))
        }
    }
}

#[cold]
fn refuse_request(request: &RemoteRequest, server: &str, cause: &CodecError) {
    let cause = cause.bounded().to_string();
    let what = Refusal::of_request(request.is_call());
    request.runtime().refused(what, Some(server), request.server(), request.from, &cause);
    request.refuse(cause);
}

#[cold]
fn refuse_reply(request: &RemoteRequest, server: &str, cause: &CodecError) {
    let cause = cause.bounded().to_string();
    request.runtime().refused(Refusal::Reply, Some(server), request.server(), request.from, &cause);
    request.unanswered(ReplyError::BadReply);
}

/// Whether the server overrides `encode` or `decode`.
#[inline]
fn has_override<S: Server>() -> bool {
    let server = TypeId::of::<S>();
    if IS_ANY_OVERRIDING.get() && is_known_to_override(server) {
        return true;
    }

    let is_default = |error| matches!(error, Some(CodecError(Cause::Probed(id))) if id == server);
    let has_defaults = foreign::catch(|| {
        is_default(S::encode(&PROBE).err()) && is_default(S::decode::<u8>(slice::from_ref(&PROBE)).err())
    });
    let has_override = !matches!(has_defaults, Ok(true));
    if has_override {
        IS_ANY_OVERRIDING.set(true);
        let _destroyed = OVERRIDING.try_with(|known| known.borrow_mut().push(server));
    }
    has_override
}

fn is_known_to_override(server: TypeId) -> bool {
    // A reply may be sent while the thread's locals are destroyed.
    OVERRIDING.try_with(|known| known.borrow().contains(&server)) == Ok(true)
}

fn probed<S: Server>() -> CodecError {
    CodecError(Cause::Probed(TypeId::of::<S>()))
}

/// As a value and as bytes, an ordinary message for an override.
static PROBE: u8 = 0;

thread_local! {
    /// The servers of the program that were found to have an override, so that it is not probed again.
    static OVERRIDING: RefCell<Vec<TypeId>> = const { RefCell::new(Vec::new()) };
    /// Whether that list has an entry. Without a destructor, this is cheaper to read.
    static IS_ANY_OVERRIDING: Cell<bool> = const { Cell::new(false) };
}
