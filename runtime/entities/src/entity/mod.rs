//! What a program implements, and what its handlers can do.
//!
//! | File | Its one job |
//! |---|---|
//! | `context`, `outputs` | what a handler can do; and what it can do with an outbox |
//! | `reply` | the reply to a message, or the result of an effect |
//! | `effect`, `projection` | work outside of the entity; a table that follows the feed |

mod context;
mod effect;
pub(crate) mod new_ids;
mod outputs;
mod projection;
mod reply;

use std::any::TypeId;
use std::cmp::Ordering;

use regatta::server::{Codec, CodecError, Message};
use serde::Serialize;

pub use context::EntityContext;
pub(crate) use context::{Ending, Event, Extensions};
pub(crate) use effect::{AfterFailure, AnyEffect};
pub use effect::{Effect, EffectAttempt, EffectError, Rate};
pub use outputs::Emits;
pub(crate) use outputs::Output;
pub(crate) use projection::AnyProjection;
pub use projection::Projection;
pub use reply::StoredReply;

/// A stateful thing with a key. The value is its state: it starts as the default, and is stored whenever a handler has
/// changed it. Mark fields that are no state with `#[serde(skip)]`. The default is not stored, so it must mean the
/// same in every build.
///
/// A handler can run more than once for a request, and can see changes that a failure then takes back. Only its changes to
/// `self` and what it does through its [`EntityContext`] happen once, and after the commit. If it panics, they are undone.
///
/// This is the level below [`typed`](crate::typed), in which the compiler checks more. Use it for an entity
/// [without a store](crate::EntitiesBuilder::in_memory).
///
/// Without a store:
///
/// - The entity loses its state when it is unloaded, moves or panics.
/// - A failed call is not undone, and `handler_timeout` has no effect.
/// - A call whose outcome is unknown is not retried.
/// - There are no timers, and the size of the state has no limit.
/// - When `entities_max` is reached, a call to a new entity waits, and no idle entity is unloaded to make room.
///
/// ```
/// use regatta::{ClusterNode, Identity, Runtime};
/// use regatta_entities::{Entities, Entity, EntityContext};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Session {
///     pages: Vec<String>,
/// }
///
/// impl Entity for Session {
///     const KIND: &'static str = "session";
///     type Call = String;
///     type Reply = usize;
///
///     async fn call(&mut self, page: String, _: &mut EntityContext<'_>) -> usize {
///         self.pages.push(page);
///         self.pages.len()
///     }
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let builder = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?);
/// let node = builder.expect_nodes(1).bind("127.0.0.1:0".parse()?)?;
///
/// let sessions = Entities::<Session>::builder().in_memory().host(&node).await?;
/// assert_eq!(sessions.call("alice", "/".to_owned()).await?, 1);
/// assert_eq!(sessions.call("alice", "/help".to_owned()).await?, 2);
/// # Ok(()) }
/// ```
pub trait Entity: Message + Default {
    /// Tells these entities from others, in the cluster and in the store: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const KIND: &'static str;

    /// The version of the state. Raise it by one with each change of the fields. A build refuses state of a later version, so
    /// the release that raises it needs [`to_previous_version`](Self::to_previous_version), or it cannot be rolled back.
    const VERSION: u32 = 1;

    /// A request.
    type Call: Message;
    /// The reply to it.
    type Reply: Message;

    /// Handles a request, of a call or of a [message](EntityContext::send). The entity handles nothing else in the meantime, so a
    /// call that leads back to it [fails](crate::Cause::Cycle).
    fn call(
        &mut self,
        request: Self::Call,
        ctx: &mut EntityContext<'_>,
    ) -> impl Future<Output = Self::Reply> + Send;

    /// Handles a [timer](EntityContext::set_timer) that is due. The default does nothing.
    fn timer(&mut self, name: &str, ctx: &mut EntityContext<'_>) -> impl Future<Output = ()> + Send {
        let _ = (name, ctx);
        async {}
    }

    /// Handles the reply to an [`ask`](EntityContext::ask), or the result of an [`effect`](EntityContext::effect). The default
    /// reads none: see [`StoredReply`].
    fn reply(&mut self, reply: &StoredReply, ctx: &mut EntityContext<'_>) -> impl Future<Output = ()> + Send {
        let _ = (reply, ctx);
        async {}
    }

    /// Reads state of an earlier [version](Self::VERSION). The default decodes it as the current type, which is enough for
    /// new fields that are an `Option` or have `#[serde(default)]`. It [refuses](StoredState::decode) a state with a value in a field
    /// that was removed or renamed.
    ///
    /// ```
    /// # use regatta_entities::{Entity, EntityContext, StoredState};
    /// # use serde::{Deserialize, Serialize};
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Account {
    ///     cents: u64,
    /// }
    ///
    /// #[derive(Serialize, Deserialize)]
    /// struct InEuros {
    ///     euros: u64,
    /// }
    ///
    /// impl Entity for Account {
    ///     const KIND: &'static str = "account";
    ///     const VERSION: u32 = 2;
    /// #   type Call = ();
    /// #   type Reply = ();
    /// #   async fn call(&mut self, (): (), _: &mut EntityContext<'_>) {}
    ///
    ///     fn migrate(stored: StoredState<'_>) -> Result<Self, regatta::server::CodecError> {
    ///         match stored.version() {
    ///             1 => Ok(Self { cents: 100 * stored.decode::<InEuros>()?.euros }),
    ///             // Once `VERSION` is raised again, this method also gets the states of version 2.
    ///             _ => stored.decode(),
    ///         }
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// The state cannot be read. It stays in the store, and calls to the entity fail.
    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        stored.decode()
    }

    /// The state in the version before [`VERSION`](Self::VERSION), if that version can hold it. The host then stores that
    /// value, so the previous release can still read the entity. The default returns `None`.
    ///
    /// [`Durable::to_previous_version`](crate::typed::Durable::to_previous_version) has the rules and an example.
    fn to_previous_version(&self) -> Option<impl Serialize> {
        None::<()>
    }

    /// What a typed entity needs of its host.
    #[doc(hidden)]
    #[must_use]
    fn declaration() -> Option<Declaration> {
        None
    }
}

/// What a host checks before it starts a typed entity. That also needs an outbox.
#[derive(Debug, Clone, Copy)]
pub struct Declaration {
    /// The types of the effects that need a function, and their names. Two kinds may use one name for different types.
    pub(crate) effects: &'static [TypeId],
    pub(crate) effect_names: &'static [&'static str],
    /// A request that could be taken for one of the entity's earlier form.
    pub(crate) clash: Option<&'static str>,
}

/// The state of an entity as an earlier build has stored it: see [`Entity::migrate`].
#[derive(Debug, Clone, Copy)]
pub struct StoredState<'a> {
    pub(crate) version: u32,
    pub(crate) bytes: &'a [u8],
}

impl StoredState<'_> {
    /// The [`Entity::VERSION`] of that build.
    #[must_use]
    pub const fn version(&self) -> u32 {
        self.version
    }

    /// Decodes it.
    ///
    /// # Errors
    /// It is not a `T`, or it has a value in a field that `T` does not know. To drop such a value, give `T` the field, for example
    /// as [`Discarded`](regatta::server::Discarded).
    pub fn decode<T: Message>(&self) -> Result<T, CodecError> {
        Codec::Cbor.decode(self.bytes)
    }

    /// Decodes or migrates it. An error goes on a sentence that begins with the entity.
    pub(crate) fn read<E: Entity>(self) -> Result<E, String> {
        let version = self.version;
        let state = match version.cmp(&E::VERSION) {
            Ordering::Greater => {
                return Err(format!(
                    "has state of version {version}, and this build reads up to {}; deploy the later build again",
                    E::VERSION
                ));
            }
            _ if self.bytes.is_empty() => return Ok(E::default()),
            Ordering::Less => E::migrate(self),
            Ordering::Equal => self.decode(),
        };
        state.map_err(|error| format!("cannot read its state of version {version}: {error}"))
    }
}
