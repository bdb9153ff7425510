//! Reads the requests, replies and timers that the former trait `Entity` has stored without listed names.

use std::collections::BTreeMap;

use regatta::server::{Codec, Message};
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, forward_to_deserialize_any};

use super::dispatch::unlisted_timer;
use super::{Accepts, Context, Durable, Failure, HasEarlierForm, StoredTimer};

/// Reads what an entity has stored while it implemented the former trait `Entity`, which had one type for all requests.
///
/// With this trait, it takes the messages, replies, timers and request ids that still wait in the store. Keep its `KIND`, its state
/// and its events, and list its timers under the names that they had. Delete the implementation when no such work waits, and the
/// request ids have expired after two days.
///
/// ```
/// # use regatta_entities::typed::*;
/// # use serde::{Deserialize, Serialize};
/// # #[derive(Default, Serialize, Deserialize)] struct Room;
/// # impl Durable for Room { const KIND: &str = "room"; type Event = Never; }
/// # #[derive(Serialize, Deserialize)] struct Say { text: String }
/// # #[derive(Serialize, Deserialize)] struct Closed;
/// # impl Handle<Say> for Room {
/// #     type Reply = u64; type Error = Closed;
/// #     async fn handle(&mut self, _: Say, _: &mut Context<'_, Self>) -> Result<u64, Stop<Closed>> { Ok(1) }
/// # }
/// #[derive(Serialize, Deserialize)]
/// enum RoomCall {
///     Say(String),
/// }
///
/// handlers! {
///     Room {
///         calls { Say = "say" }
///         earlier { Say }
///     }
/// }
///
/// impl Earlier for Room {
///     type Call = RoomCall;
///     type Reply = Option<u64>;
///
///     fn upgrade(call: RoomCall) -> Upgraded<Self> {
///         match call {
///             RoomCall::Say(text) => Upgraded::new(Say { text }),
///         }
///     }
/// }
///
/// impl EarlierForm<Say> for Room {
///     fn to_call(say: &Say) -> RoomCall {
///         RoomCall::Say(say.text.clone())
///     }
///
///     fn from_reply(reply: Option<u64>) -> Result<u64, Closed> {
///         reply.ok_or(Closed)
///     }
/// }
/// # fn main() {}
/// ```
///
/// # Limits
/// - `Call` must not be able to read a named request. The host refuses a name that is a variant or a field of `Call`, and a `Call` that ignores
///   all that it does not know. It cannot see into a map or an `untagged` enum.
/// - While it has an earlier form, serde reads the entity's requests and replies as it reads an `untagged` enum. They cannot have integers of
///   128 bits then.
pub trait Earlier: Durable {
    /// The earlier type of all requests.
    type Call: Message;
    /// The earlier type of all replies.
    type Reply: Message;

    /// The request that an earlier one stands for.
    fn upgrade(call: Self::Call) -> Upgraded<Self>;

    /// Handles a timer whose name cannot be listed, such as a computed name.
    ///
    /// # Errors
    /// The handler is undone, and the timer fires again after a minute. The default always fails.
    fn on_earlier_timer(
        &mut self,
        timer: StoredTimer<'_>,
        ctx: &mut Context<'_, Self>,
    ) -> impl Future<Output = Result<(), Failure>> + Send {
        let _ = ctx;
        std::future::ready(unlisted_timer(timer))
    }
}

/// How the request `R` and its answer were written in the [`Earlier`] form.
#[diagnostic::on_unimplemented(
    message = "`{Self}` lists an earlier form of `{R}`, but has no conversions for it",
    note = "write `impl EarlierForm<{R}> for {Self}`"
)]
pub trait EarlierForm<R>: Earlier + Accepts<R> {
    /// The request as it was written. Release 0.1.3 has stored only a digest of that with a request id.
    fn to_call(request: &R) -> Self::Call;

    /// The answer that an earlier reply stands for.
    ///
    /// # Errors
    /// The reply stands for a rejection.
    fn from_reply(reply: <Self as Earlier>::Reply) -> Result<<Self as Accepts<R>>::Reply, Self::Error>;
}

/// A request that has an [`EarlierForm`].
pub struct Upgraded<E: Durable>(E::Requests);

impl<E: Durable> Upgraded<E> {
    /// Wraps a request.
    pub fn new<R>(request: R) -> Self
    where
        E: HasEarlierForm<R>,
    {
        Self(E::wrap(request))
    }
}

impl<E: Durable> std::fmt::Debug for Upgraded<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Upgraded").field(&E::KIND).finish()
    }
}

/// The request itself.
pub fn into_request<E: Durable>(upgraded: Upgraded<E>) -> E::Requests {
    upgraded.0
}

/// A request that the earlier type has the name of, or that it reads whatever the name.
pub(crate) fn clash_of_forms<E: Durable>() -> Option<&'static str> {
    let mut earlier = Names(&[]);
    let _always_fails = E::EarlierCall::deserialize(&mut earlier);

    let is_read = |name: &&str| {
        let named = Codec::Cbor.encode(&BTreeMap::from([(name, ())]));
        named.and_then(|bytes| Codec::Cbor.decode_lenient::<E::EarlierCall>(&bytes)).is_ok()
    };
    E::NAMES.iter().copied().find(|name| earlier.0.contains(name) || is_read(name))
}

/// Takes the names of the variants or fields that a type asks for, and gives it nothing.
struct Names(&'static [&'static str]);

impl<'de> Deserializer<'de> for &mut Names {
    type Error = de::value::Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Self::Error> {
        Err(de::Error::custom("there is no value"))
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.0 = variants;
        self.deserialize_any(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        self.deserialize_enum(name, fields, visitor)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Self::Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Self::Error> {
        visitor.visit_some(self)
    }

    forward_to_deserialize_any! {
        bool u8 u16 u32 u64 u128 i8 i16 i32 i64 i128 f32 f64 char str string bytes byte_buf
        unit unit_struct seq tuple tuple_struct map identifier ignored_any
    }
}
