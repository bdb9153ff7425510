//! What a handler can put into the outbox.

use regatta::server::{Codec, Message};

use super::{Effect, Entity, EntityContext};
use crate::outbox::Body;

/// An entity with a [feed](crate::Feed) of events, to which it adds with [`emit`](EntityContext::emit).
pub trait Emits: Entity {
    /// An event. It is stored in CBOR, so change it as you would a message.
    type Event: Message;
}

/// Something that is committed with the state.
pub(crate) enum Output {
    Message {
        kind: &'static str,
        key: String,
        body: Body,
    },
    /// To the sender of the `ask` that is being handled.
    Reply {
        kind: String,
        key: String,
        body: Body,
        asked_us: Option<u64>,
    },
    Effect {
        name: &'static str,
        request: Vec<u8>,
        idempotency_key: Option<String>,
    },
    Event {
        kind: &'static str,
        body: Vec<u8>,
    },
}

/// These need the [outbox](crate::EntitiesBuilder::outbox). Without it, or if what one handler adds is
/// [too much](crate::EntitiesBuilder::outbox_bytes_max), the handler fails when it returns, and is undone. They panic if their value cannot be encoded.
impl<'a> EntityContext<'a> {
    /// Sends a durable message, which the receiver handles in [`Entity::call`]. Its reply is discarded.
    ///
    /// The message is committed with this entity's state, and takes effect exactly once. The messages from one entity to
    /// another keep their order. The handler fails unless the key is valid, and `E` has an outbox in the same store.
    ///
    /// ```
    /// # use regatta_entities::{Entity, EntityContext};
    /// # use serde::{Deserialize, Serialize};
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Wallet(u64);
    ///
    /// #[derive(Serialize, Deserialize)]
    /// enum Booking {
    ///     Credit(u64),
    ///     Pay { to: String, cents: u64 },
    /// }
    ///
    /// impl Entity for Wallet {
    /// #   const KIND: &'static str = "wallet";
    /// #   type Call = Booking;
    /// #   type Reply = bool;
    ///     async fn call(&mut self, booking: Booking, ctx: &mut EntityContext<'_>) -> bool {
    ///         match booking {
    ///             Booking::Credit(cents) => self.0 += cents,
    ///             Booking::Pay { cents, .. } if cents > self.0 => return false,
    ///             Booking::Pay { to, cents } => {
    ///                 self.0 -= cents;
    ///                 ctx.send::<Wallet>(&to, Booking::Credit(cents));
    ///             }
    ///         }
    ///         true
    ///     }
    /// }
    /// ```
    pub fn send<E: Entity>(&mut self, key: &str, request: E::Call) {
        self.post::<E>(key, Body::Request { request: encode("a message", &request), wants_reply: false });
    }

    /// Does what [`send`](Self::send) does, and has the reply come back as a message, to [`Entity::reply`]. This entity
    /// handles other calls in between. See [`StoredReply`](crate::StoredReply) for an example.
    pub fn ask<E: Entity>(&mut self, key: &str, request: E::Call) {
        self.post::<E>(key, Body::Request { request: encode("a message", &request), wants_reply: true });
    }

    /// The kind and the key of the entity whose message or reply is being handled. `None` for a call, a timer or an effect.
    #[must_use]
    pub fn sender(&self) -> Option<(&'a str, &'a str)> {
        self.sender.map(|sender| (sender.kind, sender.key))
    }

    /// Requests an [`Effect`], which runs after the commit. Its result comes to [`Entity::reply`].
    ///
    /// The handler fails unless the [builder](crate::EntitiesBuilder::effect) was given a function for it.
    pub fn effect<F: Effect>(&mut self, effect: F) {
        let request = encode("an effect", &effect);
        self.outputs.push(Output::Effect { name: F::NAME, request, idempotency_key: None });
    }

    /// Does what [`effect`](Self::effect) does, with an [idempotency key](crate::EffectAttempt::idempotency_key) of your own, such as
    /// the number of an order. It stays the same however often the effect is requested, and the entity can refer to it later.
    ///
    /// The handler fails unless the key has 1 to 512 bytes. Two effects with the same key both run.
    pub fn effect_with_key<F: Effect>(&mut self, effect: F, idempotency_key: impl Into<String>) {
        let request = encode("an effect", &effect);
        self.outputs.push(Output::Effect {
            name: F::NAME,
            request,
            idempotency_key: Some(idempotency_key.into()),
        });
    }

    /// Adds an event to the [feed](crate::Feed): `ctx.emit::<Self>(event)`. The handler fails if `E` is another kind.
    pub fn emit<E: Emits>(&mut self, event: E::Event) {
        self.outputs.push(Output::Event { kind: E::KIND, body: encode("an event", &event) });
    }

    fn post<E: Entity>(&mut self, key: &str, body: Body) {
        self.outputs.push(Output::Message { kind: E::KIND, key: key.to_owned(), body });
    }
}

pub(super) fn encode(what: &str, value: &impl Message) -> Vec<u8> {
    Codec::Cbor.encode(value).unwrap_or_else(|error| panic!("{what} cannot be encoded: {error}"))
}
