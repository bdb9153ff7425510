//! The state of an entity, and its address.

use std::cmp::Ordering;
use std::fmt;
use std::marker::PhantomData;

use regatta::server::{Codec, CodecError, Message};
use serde::Serialize;

use super::list::Handlers;

/// The state of an entity. It starts as the default, and is stored whenever a handler has changed it.
///
/// The default is not stored, so it must mean the same in every build. A field with `#[serde(skip)]` is a cache: it is reset
/// whenever the entity is loaded, or a handler is undone.
///
/// A `Durable` type also needs a list of its [`handlers!`](crate::typed::handlers). See the [module](crate::typed) for an example.
pub trait Durable: Handlers + Message + Default {
    /// Tells these entities from others, in the cluster and in the store: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const KIND: &'static str;

    /// The version of the state. Raise it by one with each change of the fields. A build refuses state of a later version, so
    /// the release that raises it needs [`to_previous_version`](Self::to_previous_version), or it cannot be rolled back.
    const VERSION: u32 = 1;

    /// What it [emits](super::Context::emit) to the feed of its kind, or [`Never`](super::Never).
    type Event: Message;

    /// Reads state of an earlier [version](Self::VERSION). The default decodes it as the current type, which is enough for
    /// new fields that are an `Option` or have `#[serde(default)]`. It [refuses](StoredState::decode) a state with a value in a field
    /// that was removed or renamed.
    ///
    /// ```
    /// # use regatta::server::CodecError;
    /// # use regatta_entities::{StoredState, typed::{Durable, Never, handlers}};
    /// # use serde::{Deserialize, Serialize};
    /// # handlers! { Account {} }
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
    /// impl Durable for Account {
    ///     const KIND: &str = "account";
    ///     const VERSION: u32 = 2;
    ///     type Event = Never;
    ///
    ///     fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
    ///         match stored.version() {
    ///             1 => Ok(Self { cents: 100 * stored.decode::<InEuros>()?.euros }),
    ///             // Once `VERSION` is raised again, this method also gets the states of version 2.
    ///             _ => stored.decode(),
    ///         }
    ///     }
    /// }
    /// # fn main() {}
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
    /// Change a state in two releases, each of which can be rolled back. The first changes the type, raises `VERSION` and adds
    /// this method, but does not use the change yet. The second uses the change, and removes this method.
    ///
    /// ```
    /// # use regatta_entities::typed::{Durable, Never, handlers};
    /// # use serde::{Deserialize, Serialize};
    /// # handlers! { Account {} }
    /// #[derive(Default, Serialize, Deserialize)]
    /// struct Account {
    ///     cents: u64,
    ///     /// New in version 2.
    ///     #[serde(default)]
    ///     spent: u64,
    /// }
    ///
    /// impl Durable for Account {
    ///     const KIND: &str = "account";
    ///     const VERSION: u32 = 2;
    ///     type Event = Never;
    ///
    ///     fn to_previous_version(&self) -> Option<impl Serialize> {
    ///         // Version 1 accepts a field that it does not know while that field is 0.
    ///         (self.spent == 0).then_some(self)
    ///     }
    /// }
    /// # fn main() {}
    /// ```
    ///
    /// After each handler, the host checks that [`migrate`](Self::migrate) turns the value back into the same state, apart from the
    /// order of its hash tables and heaps. If it does not, the host stores the current version, and reports that in the log and in `check`.
    ///
    /// In the repository, `docs/VERSIONS.md` has the steps for other changes, and for messages and events.
    fn to_previous_version(&self) -> Option<impl Serialize> {
        None::<()>
    }

    /// The address of the entity with this key, which has 1 to 512 bytes.
    #[must_use]
    fn at(key: &str) -> Address<'_, Self> {
        Address { key, entity: PhantomData }
    }
}

/// The kind and the key of an entity, from [`Durable::at`].
pub struct Address<'a, E> {
    pub(crate) key: &'a str,
    entity: PhantomData<fn() -> E>,
}

impl<E> Clone for Address<'_, E> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<E> Copy for Address<'_, E> {}

impl<E: Durable> fmt::Debug for Address<'_, E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", E::KIND, self.key.escape_debug())
    }
}

/// The state of an entity as an earlier build has stored it: see [`Durable::migrate`].
#[derive(Debug, Clone, Copy)]
pub struct StoredState<'a> {
    pub(crate) version: u32,
    pub(crate) bytes: &'a [u8],
}

impl StoredState<'_> {
    /// The [`Durable::VERSION`] of that build.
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
    pub(crate) fn read<E: Durable>(self) -> Result<E, String> {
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
