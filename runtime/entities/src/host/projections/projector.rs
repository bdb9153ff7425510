//! Runs a projection, on the host that owns the shard of its name.
//!
//! Each step replaces the stored checkpoint only if that is still the one which it began with. So a step counts once, also if
//! a former owner is still at work, or the outcome of a transaction is unknown.

use std::sync::Arc;

use regatta::sometimes;
use serde::{Deserialize, Serialize};

use crate::host::queries::feed;
use crate::host::queries::scan::state_of;
use crate::host::shared::Host;
use crate::host::shared::concerns::Concern;
use crate::host::shared::failure::{caught, shortened};
use crate::host::shared::outbox::{POLL_EVERY, READ_BYTES, READ_ROWS};
use crate::entity::{AnyProjection, StoredState};
use crate::error::QueryError;
use crate::outbox::{Cursor, StoredEvent, key_after, keys_from};
use crate::placement::{projection_group, shard_name, shard_of};
use crate::protocol::{Refusal, State};
use crate::record::{decode, encode};
use crate::store::{Row, Span, Sql, SqlStore, SqlValue, Table};
use crate::time::sleep;

pub(crate) async fn run(host: Arc<Host>, projection: AnyProjection) {
    let store = host.store().and_then(|store| store.sql()).expect("the builder has checked the store");
    let mut projector = Projector {
        host: &host,
        store,
        projection,
        name: format!("{}/{}", host.kind, projection.name),
        page_max: READ_ROWS,
    };
    let concern = Concern::Projection(projection.name);
    let mut known = None;

    loop {
        if host.term(shard_of(projection.name, host.layout.shards)).is_none() {
            host.concerns.set(concern, None);
            sleep(&host.runtime, POLL_EVERY / 10).await;
            continue;
        }

        let reason = match caught(projector.step(known.take())).await {
            Ok(Ok(committed)) => {
                known = committed;
                host.concerns.set(concern, None);
                continue;
            }
            Ok(Err(refusal)) => QueryError::from(refusal).to_string(),
            Err(why) => format!("it {why}"),
        };
        host.concerns.set(concern, Some(shortened(&reason).replace(char::is_control, " ")));
        sleep(&host.runtime, POLL_EVERY).await;
    }
}

struct Projector<'a> {
    host: &'a Host,
    store: &'a dyn SqlStore,
    projection: AnyProjection,
    name: String,
    /// The events or states of one step. It shrinks after a failure, which may be that of a transaction that takes too long.
    page_max: usize,
}

/// How far the tables are. It is stored.
#[derive(Serialize, Deserialize)]
struct Checkpoint {
    version: u32,
    cursor: Cursor,
    /// In a rebuild, the shard and the key from which the tables lack all entities.
    missing: Option<(u32, Vec<u8>)>,
}

/// The statements that bring the tables to a checkpoint.
struct Advance {
    checkpoint: Checkpoint,
    statements: Vec<Sql>,
    events: usize,
}

impl Projector<'_> {
    /// Returns the checkpoint that it has committed, if any. The next step need not load that.
    async fn step(&mut self, known: Option<Vec<u8>>) -> Result<Option<Vec<u8>>, Refusal> {
        let before = if known.is_some() { known } else { self.load().await? };
        let Advance { checkpoint, statements, events } = match self.advance(before.as_deref()).await {
            Err(Refusal::Expired) => {
                tracing::warn!(
                    projection = self.name,
                    "a projection is further behind than the feed reaches"
                );
                self.reset("its cursor has expired").await?
            }
            advance => advance?,
        };

        let after = encode(&checkpoint);
        let guard = match before {
            Some(before) if before == after && statements.is_empty() => return Ok(None),
            Some(before) => Sql::new(REPLACE).bind(&self.name).bind(&after[..]).bind(before),
            None => Sql::new(INSERT).bind(&self.name).bind(&after[..]),
        };
        let result = self.store.transact(guard, statements).await;
        self.page_max = match result {
            Ok(_) => READ_ROWS.min(self.page_max + self.page_max.div_ceil(8)),
            Err(_) => self.page_max.div_ceil(4),
        };

        let is_applied = result?;
        sometimes!(!is_applied, "another node has advanced a projection");
        if is_applied {
            self.host.outbox().figures.projected.add(events);
        }
        Ok(is_applied.then_some(after))
    }

    async fn load(&self) -> Result<Option<Vec<u8>>, Refusal> {
        let row = self.store.query(Sql::new(LOAD).bind(&self.name), usize::MAX).await?.pop();
        Ok(row.map(|mut row| match row.remove("checkpoint") {
            Some(SqlValue::Bytes(bytes)) => bytes,
            _ => Vec::new(),
        }))
    }

    async fn advance(&self, stored: Option<&[u8]>) -> Result<Advance, Refusal> {
        let Some(stored) = stored else { return self.reset("it has no checkpoint").await };
        let unreadable =
            |why| Refusal::Unavailable(format!("its row in `regatta_projections` cannot be read: {why}"));
        let Checkpoint { version, cursor, missing } = decode(stored).map_err(unreadable)?;

        let own = self.projection.version;
        match missing {
            _ if version > own => Err(Refusal::Unavailable(format!(
                "its tables have version {version}, and this build has {own}; \
                 upgrade this node, or delete its row in `regatta_projections`"
            ))),
            _ if version < own => self.reset("its version was raised").await,
            _ if cursor.shard_count != self.host.layout.shards => Err(Refusal::Expired),
            Some((shard, first)) => self.rebuild(cursor, shard, first).await,
            None => self.follow(cursor).await,
        }
    }

    async fn reset(&self, why: &str) -> Result<Advance, Refusal> {
        self.check_hosts()?;
        tracing::info!(projection = self.name, "rebuilds a projection, because {why}");
        let cursor = feed::now(self.host, None).await?;
        let checkpoint =
            Checkpoint { version: self.projection.version, cursor, missing: Some((0, key_after(&[]))) };
        Ok(Advance { checkpoint, statements: (self.projection.reset)(), events: 0 })
    }

    /// A build without this projection may change a state after it was copied, and emit nothing.
    fn check_hosts(&self) -> Result<(), Refusal> {
        let Host { kind, layout, node, runtime, .. } = self.host;
        let owners = (0..layout.shards).filter_map(|shard| node.whereis_global_pid(&shard_name(kind, shard)));
        let hosts = runtime.group_members(layout.group(kind)).into_iter().chain(owners);

        let projectors =
            runtime.group_members(projection_group(kind, self.projection.name, self.projection.version));
        let mut others = hosts
            .filter(|host| projectors.iter().all(|projector| projector.incarnation() != host.incarnation()));
        match others.find_map(|other| runtime.node_of(other)) {
            Some(other) => Err(Refusal::Unavailable(format!(
                "its rebuild waits until node `{other}` has this version of it"
            ))),
            None => Ok(()),
        }
    }

    /// Adds a page of states. One read has them and the shard's events at the same instant: the events of keys that the tables
    /// have are applied, and those of the others are a part of their states.
    async fn rebuild(&self, mut cursor: Cursor, shard: u32, first: Vec<u8>) -> Result<Advance, Refusal> {
        let heads = &self.host.outbox().heads;
        heads.refresh(self.host, POLL_EVERY).await?;
        if first == key_after(&[]) {
            cursor.set_next(shard, self.host.stored_head(shard).await?);
        }

        // The shards that are finished are followed, or their events could expire before the others are.
        let finished: Vec<_> =
            (0..shard).filter(|it| cursor.next(*it) < heads.of(*it)).take(self.page_max).collect();
        let mut spans = Vec::from_iter(
            finished.iter().map(|it| feed::span(*it, cursor.next(*it), self.page_max / finished.len())),
        );
        spans.push(feed::span(shard, cursor.next(shard), self.page_max + 1));
        spans.push(Span::new(
            Table::Entities,
            shard,
            keys_from(first.clone()),
            self.page_max.div_ceil(4) as u32,
        ));

        let mut pages = self.host.read(spans, READ_BYTES).await?;
        let states = pages.pop().unwrap_or_default();
        let events = pages.pop().unwrap_or_default();

        let mut statements = Vec::new();
        for (shard, page) in finished.into_iter().zip(pages) {
            for row in &page.rows {
                statements.extend(self.event(&feed::pass(&mut cursor, shard, row)?.1)?);
            }
        }
        for row in &events.rows {
            let (_, event) = feed::pass(&mut cursor, shard, row)?;
            if event.entity.as_bytes() < &first[..] {
                statements.extend(self.event(&event)?);
            }
        }

        let mut missing = Some((shard, first));
        if events.is_whole {
            for row in &states.rows {
                statements.extend(self.state(row)?);
                missing = Some((shard, key_after(&row.key)));
            }
            if states.is_whole {
                missing = (shard + 1 < cursor.shard_count).then(|| (shard + 1, key_after(&[])));
            }
        }
        Ok(Advance {
            checkpoint: Checkpoint { version: self.projection.version, cursor, missing },
            statements,
            events: 0,
        })
    }

    async fn follow(&self, cursor: Cursor) -> Result<Advance, Refusal> {
        let page = feed::read(self.host, None, cursor, true, self.page_max).await?;
        let mut statements = Vec::new();
        for (_, event) in &page.events {
            statements.extend(self.event(event)?);
        }

        let checkpoint = Checkpoint { version: self.projection.version, cursor: page.end, missing: None };
        Ok(Advance { checkpoint, statements, events: page.events.len() })
    }

    fn event(&self, event: &StoredEvent) -> Result<Vec<Sql>, Refusal> {
        (self.projection.event)(&event.entity, &event.body).map_err(|why| self.blame(&event.entity, &why))
    }

    fn state(&self, row: &Row) -> Result<Vec<Sql>, Refusal> {
        let key = String::from_utf8_lossy(&row.key);
        let statements = state_of(&row.value).and_then(|state| match state {
            Some(State { version, bytes }) => {
                (self.projection.state)(&key, StoredState { version, bytes: &bytes })
            }
            None => Ok(Vec::new()),
        });
        statements.map_err(|why| self.blame(&key, &why))
    }

    fn blame(&self, key: &str, why: &str) -> Refusal {
        Refusal::Unavailable(format!("{} {why}", self.host.the(key)))
    }
}

const LOAD: &str = "SELECT checkpoint FROM regatta_projections WHERE name = $1";
const INSERT: &str = "INSERT INTO regatta_projections VALUES ($1, $2) ON CONFLICT DO NOTHING";
const REPLACE: &str = "UPDATE regatta_projections SET checkpoint = $2 WHERE name = $1 AND checkpoint = $3";
