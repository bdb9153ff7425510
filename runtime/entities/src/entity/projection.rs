//! A table of the program that follows the feed.

use regatta::server::Codec;

use super::{Durable, StoredState};
use crate::outbox::TableSetId;
use crate::placement::is_kind;
use crate::store::Sql;

/// Keeps tables of your own up to date from the feed of a kind, in the database of its store. Give it to the
/// [service](crate::typed::Service::projection) on every host, and read the tables through [`Tables`](crate::Tables).
///
/// The statements are committed together with the projection's cursor, so each event counts exactly once. If one fails, the
/// projection stands still, reports that and tries again.
///
/// It is *rebuilt* from the states of the entities when it is new, when its version is raised, and whenever it may have missed a
/// change. The entities go on in the meantime, and each change counts either in a state or as an event. So an entity must
/// emit an event with each change that the tables show.
///
/// ```
/// # use regatta_entities::{Projection, store::Sql, typed::{Durable, handlers}};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)]
/// # struct Wallet { cents: i64 }
/// # handlers! { Wallet {} }
/// # fn main() {}
/// impl Durable for Wallet {
///     const KIND: &str = "wallet";
///     /// The cents that were added.
///     type Event = i64;
/// }
///
/// struct Balances;
///
/// impl Projection for Balances {
///     const NAME: &'static str = "balances";
///     const TABLES: &'static [&'static str] = &["balances"];
///     type Entity = Wallet;
///
///     fn reset() -> Vec<Sql> {
///         vec![Sql::new("CREATE TABLE {balances} (owner text PRIMARY KEY, cents bigint)")]
///     }
///
///     fn state(owner: &str, wallet: Wallet) -> Vec<Sql> {
///         Self::event(owner, wallet.cents)
///     }
///
///     fn event(owner: &str, cents: i64) -> Vec<Sql> {
///         let add = "INSERT INTO {balances} VALUES ($1, $2) ON CONFLICT (owner) DO UPDATE SET cents = {balances}.cents + $2";
///         vec![Sql::new(add).bind(owner).bind(cents)]
///     }
///
///     fn erase(owner: &str) -> Option<Vec<Sql>> {
///         Some(vec![Sql::new("DELETE FROM {balances} WHERE owner = $1").bind(owner)])
///     }
/// }
/// ```
pub trait Projection: 'static {
    /// Tells it from the other projections of its kind: 1 to 64 of `a-z`, `0-9`, `-` and `_`.
    const NAME: &'static str;

    /// Raise it with each change of the tables, or of what they show.
    const VERSION: u32 = 1;

    /// The tables that the library names, each with 1 to 24 of `a-z`, `0-9` and `_`, and unique in the database. In a statement,
    /// `{orders}` stands for the table `orders`, and `{orders}_by_customer` can name one of its indexes.
    ///
    /// Each version and each rebuild then gets its own set of tables, and readers change to a set only when it is built. So the
    /// projection changes without an outage.
    ///
    /// For example, `{orders}` becomes `regatta_orders_v2_1` in the first build of version 2. That name has neither the kind
    /// nor the projection, so [`host`](crate::typed::Service::host) refuses a table that another projection has.
    /// It can miss two services that create the same table at the same moment, and then refuses both at their next start. Rename
    /// the table and raise the version in both.
    ///
    /// Without any, the statements name the tables themselves, and a rebuild empties them in place. It waits until all hosts have
    /// the same version, and a build with a lower version leaves the tables alone.
    const TABLES: &'static [&'static str] = &[];

    /// The kind whose feed it follows.
    type Entity: Durable;

    /// Begins a rebuild: creates the [`TABLES`](Self::TABLES). Without any, it leaves the tables empty, whether they exist or not.
    fn reset() -> Vec<Sql>;

    /// In a rebuild, adds an entity whose state is not the default.
    fn state(key: &str, state: Self::Entity) -> Vec<Sql>;

    /// Applies an event. Those of one key come in order.
    fn event(key: &str, event: <Self::Entity as Durable>::Event) -> Vec<Sql>;

    /// Removes all that the tables have of a key that was [erased](crate::Entities::erase), or deleted by an operator. They may
    /// lack its last events. With `None`, the default, the projection is rebuilt instead.
    fn erase(key: &str) -> Option<Vec<Sql>> {
        let _ = key;
        None
    }
}

/// A [`Projection`] of any type. An error goes on a sentence that begins with the entity.
#[derive(Clone, Copy)]
pub(crate) struct AnyProjection {
    pub(crate) name: &'static str,
    pub(crate) version: u32,
    pub(crate) tables: &'static [&'static str],
    pub(crate) erase: fn(&str) -> Option<Vec<Sql>>,
    pub(crate) reset: fn() -> Vec<Sql>,
    pub(crate) state: fn(&str, StoredState<'_>) -> Statements,
    pub(crate) event: fn(&str, &[u8]) -> Statements,
}

type Statements = Result<Vec<Sql>, String>;

impl AnyProjection {
    pub(crate) fn of<P: Projection>() -> Self {
        const { assert!(is_kind(P::NAME), "the NAME of a projection has 1 to 64 of a-z, 0-9, `-` and `_`") };
        const {
            assert!(
                are_tables(P::TABLES),
                "each of the TABLES of a projection has 1 to 24 of a-z, 0-9 and `_`"
            );
        };
        Self {
            name: P::NAME,
            tables: P::TABLES,
            erase: P::erase,
            version: P::VERSION,
            reset: P::reset,
            state: |key, stored| Ok(P::state(key, stored.read()?)),
            event: |key, event| match Codec::Cbor.decode_lenient(event) {
                Ok(event) => Ok(P::event(key, event)),
                Err(error) => Err(format!("has an event that cannot be read: {error}")),
            },
        }
    }

    /// Whether it has a set of tables for each version and rebuild.
    pub(crate) const fn has_sets(&self) -> bool {
        !self.tables.is_empty()
    }

    /// Whether this build runs and reads that set.
    pub(crate) fn owns(&self, set: &TableSetId) -> bool {
        set.projection == self.name
            && set.build.map(|build| build.version) == self.has_sets().then_some(self.version)
    }

    /// Puts the names of a set's tables into a statement.
    pub(crate) fn resolve(&self, mut sql: Sql, set: &TableSetId) -> Sql {
        let Some(build) = set.build else { return sql };
        for table in self.tables {
            sql.rename(&format!("{{{table}}}"), &build.table_name(table));
        }
        sql
    }

    /// Why it cannot start if one of its tables belongs to `owner`, such as `cart/orders`.
    pub(crate) fn table_taken(&self, kind: &str, table: &str, owner: &str) -> String {
        let name = self.name;
        format!(
            "the projection `{kind}/{name}` lists the table `{table}`, which belongs to the projection `{owner}`; \
             rename the table, and raise the `VERSION` of `{kind}/{name}`"
        )
    }
}

const fn are_tables(mut tables: &[&str]) -> bool {
    while let [table, others @ ..] = tables {
        let mut left = table.as_bytes();
        while let [b'a'..=b'z' | b'0'..=b'9' | b'_', rest @ ..] = left {
            left = rest;
        }
        if !left.is_empty() || table.is_empty() || table.len() > TABLE_BYTES_MAX {
            return false;
        }
        tables = others;
    }
    true
}

/// PostgreSQL cuts names at 63 bytes. This leaves room for the version, the rebuild and the name of an index.
const TABLE_BYTES_MAX: usize = 24;
