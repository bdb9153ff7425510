//! A table of the program that follows the feed.

use regatta::server::Codec;

use super::{Emits, StoredState};
use crate::placement::is_kind;
use crate::store::Sql;

/// Keeps tables of your own up to date from the feed of a kind, in the database of its store. Give it to the
/// [builder](crate::EntitiesBuilder::projection) on every host, and read the tables with [`Sql::fetch`] or any other client.
///
/// The statements are committed together with the projection's cursor, so each event counts exactly once. If one fails, the
/// projection stands still, reports that and tries again.
///
/// It is *rebuilt* from the states of the entities when it is new, when its version is raised, and when its cursor has
/// expired. The entities go on in the meantime, and each change counts either in a state or as an event. So an entity must
/// emit an event with each change that the tables show.
///
/// ```
/// # use regatta_entities::{Emits, Entity, EntityContext, Projection, store::Sql};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)]
/// # struct Wallet { cents: i64 }
/// # impl Entity for Wallet {
/// #     const KIND: &'static str = "wallet";
/// #     type Call = ();
/// #     type Reply = ();
/// #     async fn call(&mut self, (): (), _: &mut EntityContext<'_>) {}
/// # }
/// impl Emits for Wallet {
///     /// The cents that were added.
///     type Event = i64;
/// }
///
/// struct Balances;
///
/// impl Projection for Balances {
///     const NAME: &'static str = "balances";
///     type Entity = Wallet;
///
///     fn reset() -> Vec<Sql> {
///         let create = "CREATE TABLE balances (owner text PRIMARY KEY, cents bigint)";
///         vec![Sql::new("DROP TABLE IF EXISTS balances"), Sql::new(create)]
///     }
///
///     fn state(owner: &str, wallet: Wallet) -> Vec<Sql> {
///         Self::event(owner, wallet.cents)
///     }
///
///     fn event(owner: &str, cents: i64) -> Vec<Sql> {
///         let add = "INSERT INTO balances VALUES ($1, $2) ON CONFLICT (owner) DO UPDATE SET cents = balances.cents + $2";
///         vec![Sql::new(add).bind(owner).bind(cents)]
///     }
/// }
/// ```
pub trait Projection: 'static {
    /// Tells it from the other projections of its kind: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const NAME: &'static str;

    /// Raise it to have the tables rebuilt. A build with a lower version then leaves them alone.
    const VERSION: u32 = 1;

    /// The kind whose feed it follows.
    type Entity: Emits;

    /// Begins a rebuild: leaves the tables empty, whether they exist or not.
    fn reset() -> Vec<Sql>;

    /// In a rebuild, adds an entity whose state is not the default.
    fn state(key: &str, state: Self::Entity) -> Vec<Sql>;

    /// Applies an event. Those of one key come in order.
    fn event(key: &str, event: <Self::Entity as Emits>::Event) -> Vec<Sql>;
}

/// A [`Projection`] of any type. An error goes on a sentence that begins with the entity.
#[derive(Clone, Copy)]
pub(crate) struct AnyProjection {
    pub(crate) name: &'static str,
    pub(crate) version: u32,
    pub(crate) reset: fn() -> Vec<Sql>,
    pub(crate) state: fn(&str, StoredState<'_>) -> Statements,
    pub(crate) event: fn(&str, &[u8]) -> Statements,
}

type Statements = Result<Vec<Sql>, String>;

impl AnyProjection {
    pub(crate) fn of<P: Projection>() -> Self {
        const { assert!(is_kind(P::NAME), "the NAME of a projection has 1 to 64 of a-z, 0-9, `-` and `_`") };
        Self {
            name: P::NAME,
            version: P::VERSION,
            reset: P::reset,
            state: |key, stored| Ok(P::state(key, stored.read()?)),
            event: |key, event| match Codec::Cbor.decode(event) {
                Ok(event) => Ok(P::event(key, event)),
                Err(error) => Err(format!("has an event that cannot be read: {error}")),
            },
        }
    }
}
