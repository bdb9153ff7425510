//! The statements that bring one set of tables a page further.

use std::ops::Range;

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
    #[error("its tables do not fit its checkpoint, as after a restore of only a part of the database")]
    PartlyRestored,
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
        match self.advance.checkpoint.missing {
            Some((shard, _)) => self.rebuild(shard).await?,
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

    /// Adds a page of states, from as many shards as that takes.
    async fn rebuild(&mut self, shard: u32) -> Result<(), Obstacle> {
        self.follow_finished(shard).await?;

        let keys_max = self.advance.keys.len() + self.page_max.div_ceil(STATE_EVENTS);
        // It doubles while the shards fit into the page, so little is read in vain if they are large.
        let mut shards_read = 1;
        while let Some((shard, first)) = self.advance.checkpoint.missing.clone()
            && self.advance.keys.len() < keys_max
        {
            let shards = shard..self.host.layout.shards.min(shard + shards_read);
            if !self.copy_shards(shards, &first, keys_max).await? {
                break;
            }
            shards_read = SHARDS_READ_MAX.min(2 * shards_read);
        }
        Ok(())
    }

    /// Follows the shards below this one, or their events could expire before the rebuild ends.
    async fn follow_finished(&mut self, shard: u32) -> Result<(), Obstacle> {
        let heads = &self.host.outbox().heads;
        heads.refresh(self.host, POLL_EVERY).await?;
        let cursor = &self.advance.checkpoint.cursor;
        let behind: Vec<_> =
            (0..shard).filter(|it| cursor.next(*it) < heads.of(*it)).take(self.page_max).collect();
        if behind.is_empty() {
            return Ok(());
        }

        let spans = behind.iter().map(|it| feed::span(*it, cursor.next(*it), self.page_max / behind.len()));
        let pages = self.host.read(spans.collect(), READ_BYTES).await?;
        for (shard, page) in behind.into_iter().zip(pages) {
            for row in &page.rows {
                let (_, event) = feed::pass(&mut self.advance.checkpoint.cursor, shard, row)?;
                self.apply(&event)?;
            }
        }
        Ok(())
    }

    /// Adds the states of these shards from the key `first` on, until the step has `keys_max` keys. Returns whether it has
    /// added all. Only a single shard may have been begun before.
    ///
    /// One read has the states and the events at the same instant: the events of keys that the tables have are applied, and
    /// those of the others are a part of their states.
    async fn copy_shards(
        &mut self,
        shards: Range<u32>,
        first: &[u8],
        keys_max: usize,
    ) -> Result<bool, Obstacle> {
        let host = self.host;
        let cursor = &mut self.advance.checkpoint.cursor;
        if first == first_entity() {
            let last_events = host.outbox_store().last_events(host.kind, shards.clone()).await?;
            for (shard, last) in shards.clone().zip(last_events) {
                cursor.set_next(shard, StoredEvent::head(last)?);
            }
        }

        let states_max = keys_max - self.advance.keys.len();
        let spans = shards.clone().flat_map(|shard| {
            let states = Span::new(Table::Entities, shard, keys_from(first.to_vec()), states_max as u32);
            [feed::span(shard, cursor.next(shard), self.page_max + 1), states]
        });
        let pages = host.read(spans.collect(), READ_BYTES).await?;

        for (shard, [events, states]) in shards.zip(pages.as_chunks().0) {
            let room = keys_max.saturating_sub(self.advance.keys.len());
            self.catch_up(shard, first, &events.rows)?;
            if !events.is_whole {
                return Ok(false);
            }

            for row in states.rows.iter().take(room) {
                self.add_state(row)?;
                self.advance.checkpoint.missing = Some((shard, key_after(&row.key)));
            }
            if !states.is_whole || states.rows.len() > room {
                return Ok(false);
            }
            let next = shard + 1;
            self.advance.checkpoint.missing = (next < host.layout.shards).then(|| (next, first_entity()));
        }
        Ok(true)
    }

    /// Passes the events of a shard whose keys the tables have only below `first`.
    fn catch_up(&mut self, shard: u32, first: &[u8], events: &[Row]) -> Result<(), Obstacle> {
        for row in events {
            let (_, event) = feed::pass(&mut self.advance.checkpoint.cursor, shard, row)?;
            let is_copied = match event.mark() {
                None => event.entity.as_bytes() < first,
                Some(Mark::Removed(Some(key))) => key.as_bytes() < first,
                Some(_) => first != first_entity(),
            };
            if is_copied {
                self.apply(&event)?;
            }
        }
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
/// A read of so many shards takes milliseconds.
const SHARDS_READ_MAX: u32 = 256;
