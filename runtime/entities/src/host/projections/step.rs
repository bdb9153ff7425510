//! The statements that bring one set of tables a page further.

use thiserror::Error;

use crate::entity::{AnyProjection, StoredState};
use crate::error::QueryError;
use crate::host::Host;
use crate::host::outbox::rows::READ_BYTES;
use crate::host::outbox::state::POLL_EVERY;
use crate::host::queries::feed;
use crate::host::queries::scan::state_of;
use crate::outbox::{Checkpoint, Defect, Mark, StoredEvent, key_after, keys_from};
use crate::protocol::{Refusal, State};
use crate::store::{Row, Span, Sql, StoreError, Table};

/// A checkpoint, and the statements that lead to it.
pub(crate) struct Advance {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) statements: Vec<Sql>,
    /// The events that it applies, outside of a rebuild.
    pub(crate) events: usize,
    /// The key of each event and state that it applies.
    pub(crate) keys: Vec<String>,
}

/// Why a projection does not advance.
#[derive(Debug, Error)]
pub(crate) enum Obstacle {
    #[error("its cursor has expired")]
    Expired,
    /// Another build may be able to read it.
    #[error("{0}")]
    UnreadableEvent(String),
    /// Another projection has one of its tables. Waiting does not help.
    #[error("{0}")]
    TableTaken(String),
    #[error("{0}")]
    Other(String),
}

impl From<Refusal> for Obstacle {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Expired => Self::Expired,
            other => Self::Other(QueryError::from(other).to_string()),
        }
    }
}

impl From<StoreError> for Obstacle {
    fn from(error: StoreError) -> Self {
        Refusal::from(error).into()
    }
}

/// Makes one [`Advance`].
pub(crate) struct Stepper<'a> {
    host: &'a Host,
    projection: &'a AnyProjection,
    /// The events or states that it reads, about.
    page_max: usize,
    advance: Advance,
}

impl<'a> Stepper<'a> {
    pub(crate) fn new(
        host: &'a Host,
        projection: &'a AnyProjection,
        mut checkpoint: Checkpoint,
        page_max: usize,
    ) -> Self {
        checkpoint.notes.is_stuck = false;
        Self {
            host,
            projection,
            page_max,
            advance: Advance { checkpoint, statements: Vec::new(), events: 0, keys: Vec::new() },
        }
    }

    /// If there are no events, it `waits` for up to a second.
    pub(crate) async fn next(mut self, waits: bool) -> Result<Advance, Obstacle> {
        if self.advance.checkpoint.cursor.shard_count != self.host.layout.shards {
            return Err(Obstacle::Expired);
        }
        match self.advance.checkpoint.missing.clone() {
            Some((shard, first)) => self.rebuild(shard, first).await?,
            None => self.follow(waits).await?,
        }
        Ok(self.advance)
    }

    async fn follow(&mut self, waits: bool) -> Result<(), Obstacle> {
        let page =
            feed::read(self.host, None, self.advance.checkpoint.cursor.clone(), waits, self.page_max).await?;
        for (_, event) in &page.events {
            self.apply(event)?;
        }
        self.advance.events = page.events.iter().filter(|(_, event)| !event.is_mark()).count();
        self.advance.checkpoint.cursor = page.end;
        Ok(())
    }

    /// Adds a page of states. One read has them and the shard's events at the same instant: the events of keys that the tables
    /// have are applied, and those of the others are a part of their states.
    async fn rebuild(&mut self, shard: u32, first: Vec<u8>) -> Result<(), Obstacle> {
        let host = self.host;
        let heads = &host.outbox().heads;
        heads.refresh(host, POLL_EVERY).await?;
        let mut cursor = self.advance.checkpoint.cursor.clone();
        if first == first_entity() {
            cursor.set_next(shard, host.stored_head(host.kind, shard).await?);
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
            self.page_max.div_ceil(STATE_EVENTS) as u32,
        ));

        let mut pages = host.read(spans, READ_BYTES).await?;
        let states = pages.pop().unwrap_or_default();
        let events = pages.pop().unwrap_or_default();

        for (shard, page) in finished.into_iter().zip(pages) {
            for row in &page.rows {
                self.apply(&feed::pass(&mut cursor, shard, row)?.1)?;
            }
        }
        for row in &events.rows {
            let (_, event) = feed::pass(&mut cursor, shard, row)?;
            let is_copied = match event.mark() {
                None => event.entity.as_bytes() < &first[..],
                Some(Mark::Removed(Some(key))) => key.as_bytes() < &first[..],
                Some(_) => first != first_entity(),
            };
            if is_copied {
                self.apply(&event)?;
            }
        }

        let mut missing = Some((shard, first));
        if events.is_whole {
            for row in &states.rows {
                self.add_state(row)?;
                missing = Some((shard, key_after(&row.key)));
            }
            if states.is_whole {
                missing = (shard + 1 < cursor.shard_count).then(|| (shard + 1, first_entity()));
            }
        }
        self.advance.checkpoint.cursor = cursor;
        self.advance.checkpoint.missing = missing;
        Ok(())
    }

    fn apply(&mut self, event: &StoredEvent) -> Result<(), Obstacle> {
        if let Some(mark) = event.mark() {
            self.meet(mark);
            return Ok(());
        }

        match (self.projection.event)(&event.entity, &event.body) {
            Ok(statements) => self.add(&event.entity, statements),
            // The tables are rebuilt anyway.
            Err(_) if self.advance.checkpoint.notes.defect >= Some(Defect::EventSkipped) => {}
            Err(why) => {
                return Err(Obstacle::UnreadableEvent(format!(
                    "{} {why}",
                    self.host.describe(&event.entity)
                )));
            }
        }
        Ok(())
    }

    fn meet(&mut self, mark: Mark) {
        let AnyProjection { name, version, erase, .. } = *self.projection;
        match mark {
            Mark::Erased => {}
            Mark::OwnerHad(had) if had.get(name) >= Some(&version) => {}
            Mark::OwnerHad(_) => self.advance.checkpoint.add_defect(Defect::Bypassed),
            Mark::Removed(key) => match key.and_then(|key| Some((erase(&key)?, key))) {
                Some((statements, key)) => self.add(&key, statements),
                None => self.advance.checkpoint.add_defect(Defect::KeyRemoved),
            },
        }
    }

    fn add_state(&mut self, row: &Row) -> Result<(), Obstacle> {
        let key = String::from_utf8_lossy(&row.key);
        let statements = state_of(&row.value).and_then(|state| match state {
            Some(State { version, bytes }) => {
                (self.projection.state)(&key, StoredState { version, bytes: &bytes })
            }
            None => Ok(Vec::new()),
        });
        let unreadable = |why| {
            Obstacle::Other(format!(
                "{} {why}; deploy a build that reads it, or erase it",
                self.host.describe(&key)
            ))
        };
        let statements = statements.map_err(unreadable)?;
        self.add(&key, statements);
        Ok(())
    }

    fn add(&mut self, key: &str, statements: Vec<Sql>) {
        self.advance.statements.extend(statements);
        self.advance.keys.push(key.to_owned());
    }
}

/// The least key of an entity. The empty one is that of the shard's own record.
pub(crate) fn first_entity() -> Vec<u8> {
    key_after(&[])
}

/// A state is taken to need as many statements as so many events.
const STATE_EVENTS: usize = 4;
