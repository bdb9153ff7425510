//! A reader of the tables of a projection.

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use regatta::Runtime;
use serde::de::DeserializeOwned;

use crate::caller::Entities;
use crate::entity::{AnyProjection, Durable, Projection};
use crate::error::QueryError;
use crate::outbox::{Checkpoint, Cursor, TableSet, TableSetId};
use crate::protocol::{Refusal, is_key};
use crate::store::{OutboxStore, SharedStore, Sql, Store, StoreError};
use crate::time::sleep;

/// Reads the tables of a [`Projection`], and tells how far they are. Clones are cheap.
///
/// ```
/// # use regatta_entities::{Entities, Projection, QueryError, store::{SharedStore, Sql}};
/// #[derive(serde::Deserialize)]
/// struct Order {
///     item: String,
/// }
///
/// /// The orders of a customer, with the one that she has just placed.
/// async fn orders_of<Orders: Projection>(
///     carts: &Entities<Orders::Entity>,
///     store: SharedStore,
///     customer: &str,
/// ) -> Result<Vec<Order>, QueryError> {
///     let orders = carts.tables::<Orders>(store);
///     orders.wait_for_key(customer).await?;
///     orders.fetch(Sql::new("SELECT item FROM {orders} WHERE customer = $1").bind(customer)).await
/// }
/// ```
pub struct Tables<P> {
    runtime: Runtime,
    store: SharedStore,
    timeout: Duration,
    projection: PhantomData<fn() -> P>,
}

/// How far the [`Tables`] of a projection are.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TablesStatus {
    /// Why they may differ from the entities apart from their lag, such as a rebuild that is due or under way.
    pub trouble: Option<String>,
    /// The age of the oldest event that they lack.
    pub lag: Duration,
}

impl TablesStatus {
    /// Whether the tables have every entity, and every change apart from their [lag](Self::lag).
    #[must_use]
    pub const fn is_complete(&self) -> bool {
        self.trouble.is_none()
    }
}

impl<E: Durable> Entities<E> {
    /// A reader of a projection of these entities, which waits for at most the [timeout](Self::with_timeout) of a call. `store` must
    /// be that of the hosts.
    pub fn tables<P: Projection<Entity = E>>(&self, store: impl Store) -> Tables<P> {
        let runtime = self.runtime().clone();
        Tables { runtime, store: SharedStore::new(store), timeout: self.timeout, projection: PhantomData }
    }
}

impl<P: Projection> Tables<P> {
    /// Runs a query as [`Sql::fetch`] does, on the tables of this build's version. `{orders}` stands for the table `orders` of
    /// [`Projection::TABLES`].
    ///
    /// It waits while the tables are first built. Without `TABLES`, it also waits during each later rebuild.
    ///
    /// # Errors
    /// [`QueryError::Unavailable`]: the tables were not built in time, or the store or the query has failed.
    pub async fn fetch<T: DeserializeOwned>(&self, query: Sql) -> Result<Vec<T>, QueryError> {
        loop {
            let (set, before) = self.until("are not built", |_| true).await?;
            let rows = AnyProjection::of::<P>()
                .resolve(query.clone(), &set)
                .fetch(&self.store)
                .await
                .map_err(failed);

            // A rebuild in place may have emptied the tables in between.
            let is_same = |(_, after): (_, Checkpoint)| after.notes.resets == before.notes.resets;
            if set.build.is_some() || self.current().await?.is_some_and(is_same) {
                return rows;
            }
        }
    }

    /// How far the tables are now.
    ///
    /// # Errors
    /// [`QueryError::Unavailable`]: the store has failed.
    pub async fn status(&self) -> Result<TablesStatus, QueryError> {
        let Some((_, checkpoint)) = self.current().await? else {
            return Ok(TablesStatus { trouble: Some("they are not built".to_owned()), lag: Duration::ZERO });
        };
        let lag_us = checkpoint.lag_us(self.outbox()?, Self::KIND, self.runtime.clock().unix_us()).await;
        Ok(TablesStatus {
            trouble: checkpoint.trouble(),
            lag: Duration::from_micros(lag_us.map_err(failed)?),
        })
    }

    /// Waits until the tables include every event that the entity with this key had committed before this call. Cancel safe.
    ///
    /// # Errors
    /// [`QueryError`]: the key is not valid, the tables have not come that far in time, or the store has failed.
    pub async fn wait_for_key(&self, key: &str) -> Result<(), QueryError> {
        if !is_key(key) {
            return Err(QueryError::BadKey(key.len()));
        }
        let (_, checkpoint) = self.until("are not built", |_| true).await?;
        let now = Cursor::now_of(self.outbox()?, Self::KIND, key, checkpoint.cursor.shard_count)
            .await
            .map_err(failed)?;
        if checkpoint.cursor.includes(&now) { Ok(()) } else { self.wait_for(&now).await }
    }

    /// Waits until the tables include every event before a cursor of a [`Feed`](crate::Feed) of this kind, or of one of its keys.
    /// Cancel safe.
    ///
    /// # Errors
    /// [`QueryError::Unavailable`]: the tables have not come that far in time, or the store has failed.
    pub async fn wait_for(&self, cursor: &Cursor) -> Result<(), QueryError> {
        self.until("do not include that write", |checkpoint| checkpoint.cursor.includes(cursor))
            .await
            .map(drop)
    }

    const KIND: &str = <P::Entity as Durable>::KIND;

    /// Waits until the tables are built and meet a condition. `otherwise` goes on a sentence that begins with them.
    async fn until(
        &self,
        otherwise: &str,
        holds: impl Fn(&Checkpoint) -> bool,
    ) -> Result<(TableSetId, Checkpoint), QueryError> {
        let deadline = self.runtime.clock().now() + self.timeout;
        let mut pause = PAUSE_MIN;
        loop {
            if let Some(current) = self.current().await?.filter(|(_, checkpoint)| holds(checkpoint)) {
                return Ok(current);
            }
            let left = deadline.saturating_duration_since(self.runtime.clock().now());
            if left.is_zero() {
                return Err(QueryError::Unavailable(format!(
                    "after {:?}, the tables of `{kind}/{}` {otherwise}; see `entity projections {kind}`",
                    self.timeout,
                    P::NAME,
                    kind = Self::KIND
                )));
            }
            sleep(&self.runtime, pause.min(left)).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    async fn current(&self) -> Result<Option<(TableSetId, Checkpoint)>, QueryError> {
        let sql = self.store.sql().ok_or_else(|| failed(StoreError::no_sql()))?;
        let mut sets = TableSet::load(sql, Self::KIND).await.map_err(failed)?;
        sets.retain(|set| AnyProjection::of::<P>().owns(&set.id));

        let current = TableSet::current(&sets).filter(|(_, checkpoint)| checkpoint.version == P::VERSION);
        Ok(current.map(|(set, checkpoint)| (set.id.clone(), checkpoint.clone())))
    }

    fn outbox(&self) -> Result<&dyn OutboxStore, QueryError> {
        self.store.outbox().ok_or_else(|| failed(StoreError::no_outbox()))
    }
}

impl<P> Clone for Tables<P> {
    fn clone(&self) -> Self {
        Self {
            runtime: self.runtime.clone(),
            store: self.store.clone(),
            timeout: self.timeout,
            projection: PhantomData,
        }
    }
}

impl<P: Projection> fmt::Debug for Tables<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tables").field(&P::NAME).finish()
    }
}

fn failed(error: StoreError) -> QueryError {
    Refusal::from(error).into()
}

/// A projection that keeps up is one step behind, which takes about this long.
const PAUSE_MIN: Duration = Duration::from_millis(2);
/// Each look is a query, and many readers may wait for a projection that stands still.
const PAUSE_MAX: Duration = Duration::from_millis(250);
