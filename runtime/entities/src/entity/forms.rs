//! Reads a request or a reply, which has its name or is in the [`Earlier`](super::Earlier) form.

use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Accepts, Durable};

/// Any request to an `E`.
pub(crate) struct AnyRequest<E: Durable> {
    pub(crate) request: E::Requests,
    pub(crate) is_earlier: bool,
}

/// The reply to an [`AnyRequest`].
pub(crate) struct AnyReply<E: Durable>(Form<E::Replies, E::EarlierReply>);

impl<E: Durable> AnyReply<E> {
    /// The reply or the error, if this answers an `R`.
    pub(crate) fn into_result<R>(self) -> Option<Result<<E as Accepts<R>>::Reply, E::Error>>
    where
        E: Accepts<R>,
    {
        match self.0 {
            Form::Named(reply) => E::unwrap_reply(reply),
            Form::Earlier(reply) => E::unwrap_reply(E::reply_from_earlier(E::NAME, reply)?),
            Form::Neither(_) => None,
        }
    }
}

/// Serde buffers a value to try both forms, so only an entity with an earlier form is read through this.
#[derive(Deserialize)]
#[serde(untagged)]
enum Form<N, E> {
    Named(N),
    Earlier(E),
    Neither(IgnoredAny),
}

/// Always with its name, so that `call_once` recognises the repeat of a request that was stored in the earlier form.
impl<E: Durable> Serialize for AnyRequest<E> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.request.serialize(serializer)
    }
}

impl<'de, E: Durable> Deserialize<'de> for AnyRequest<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !E::HAS_EARLIER {
            return E::Requests::deserialize(deserializer).map(|request| Self { request, is_earlier: false });
        }
        match Form::deserialize(deserializer)? {
            Form::Named(request) => Ok(Self { request, is_earlier: false }),
            Form::Earlier(call) => Ok(Self { request: E::from_earlier(call), is_earlier: true }),
            Form::Neither(_) => Err(D::Error::custom(format_args!(
                "it is neither one of the requests [{}] with its fields, nor of their earlier form",
                E::NAMES.join(", ")
            ))),
        }
    }
}

impl<'de, E: Durable> Deserialize<'de> for AnyReply<E> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if !E::HAS_EARLIER {
            return E::Replies::deserialize(deserializer).map(|reply| Self(Form::Named(reply)));
        }
        match Form::deserialize(deserializer)? {
            Form::Neither(_) => Err(D::Error::custom("it is neither a named reply, nor of the earlier form")),
            form => Ok(Self(form)),
        }
    }
}
