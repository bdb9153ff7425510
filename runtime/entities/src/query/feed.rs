//! A reader of the feed.

use std::collections::VecDeque;
use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

use futures_util::{Stream, stream};
use regatta::server::Codec;

use super::client::{QueryClient, wrong_answer};
use super::wait::snapshot;
use crate::caller::Entities;
use crate::entity::Durable;
use crate::error::QueryError;
use crate::outbox::{Cursor, StoredEvent, Witness};
use crate::protocol::{EventPage, Found, Query, is_key};

/// Reads the events that entities have [emitted](crate::typed::Context::emit): each once, without a gap, and those of one key
/// in order. Events of different keys have no order.
///
/// A slow reader holds nothing up. It keeps one page of events, of about 256 KiB.
///
/// A host serves up to 10,000 readers of one kind. A further reader tries the other hosts until its timeout.
///
/// ```
/// # use regatta_entities::{Entities, QueryError, Start, typed::Durable};
/// /// Shows ten events, and returns where to go on.
/// async fn show<E: Durable<Event = String>>(rooms: &Entities<E>, saved: Option<&str>) -> Result<String, QueryError> {
///     let start = match saved {
///         Some(cursor) => Start::After(cursor.parse()?),
///         None => Start::Oldest,
///     };
///
///     let mut feed = rooms.feed(start).await?;
///     for _ in 0..10 {
///         let said = feed.next().await?;
///         println!("{}: {}", said.key, said.event);
///     }
///     Ok(feed.cursor().to_string())
/// }
/// ```
pub struct Feed<E> {
    client: QueryClient,
    key: Option<String>,
    cursor: Cursor,
    /// The rest of the last page, and the cursor behind it.
    events: VecDeque<(Witness, StoredEvent)>,
    end: Cursor,
    entity: PhantomData<fn() -> E>,
}

/// Where a [`Feed`] starts.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Start {
    /// With the next event that is committed.
    Now,
    /// With the oldest events that have not expired.
    Oldest,
    /// Where an earlier reader of the same feed has stopped.
    After(Cursor),
}

impl Start {
    /// After the cursor in a text such as HTTP's `Last-Event-ID`, or [`Now`](Self::Now) without one.
    ///
    /// ```
    /// # use regatta_entities::Start;
    /// assert_eq!(Start::resume(None), Ok(Start::Now));
    /// assert_eq!(Start::resume(Some("42")).map_err(|error| error.http_status()), Err(400));
    /// ```
    ///
    /// # Errors
    /// [`QueryError::BadCursor`].
    pub fn resume(cursor: Option<&str>) -> Result<Self, QueryError> {
        cursor.map_or(Ok(Self::Now), |text| text.parse().map(Self::After))
    }
}

/// An event of a [`Feed`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeedEvent<T> {
    /// The key of the entity.
    pub key: String,
    /// What it has emitted.
    pub event: T,
    /// When, by the clock of its node.
    pub time: SystemTime,
}

impl<E: Durable> Entities<E> {
    /// Starts to read the events of all these entities.
    ///
    /// # Errors
    /// [`QueryError`]: the cursor has expired or is of another feed, or no host could serve the query in time.
    pub async fn feed(&self, start: Start) -> Result<Feed<E>, QueryError> {
        Feed::open(QueryClient::of(self), None, start).await
    }

    /// Starts to read the events of one entity. A host finds them by reading all events of its shard.
    ///
    /// # Errors
    /// As [`feed`](Self::feed), or the key is not valid.
    pub async fn feed_of(&self, key: &str, start: Start) -> Result<Feed<E>, QueryError> {
        if !is_key(key) {
            return Err(QueryError::BadKey(key.len()));
        }
        Feed::open(QueryClient::of(self), Some(key.to_owned()), start).await
    }

    /// The committed state of one entity, and a feed with exactly the events that follow it. It does not start the entity.
    ///
    /// ```
    /// # use regatta_entities::{Entities, QueryError, typed::Durable};
    /// async fn mirror<E: Durable>(rooms: &Entities<E>, apply: impl Fn(&mut E, E::Event)) -> Result<(), QueryError> {
    ///     let (mut room, mut feed) = rooms.watch("lobby").await?;
    ///     loop {
    ///         apply(&mut room, feed.next().await?.event);
    ///     }
    /// }
    /// ```
    ///
    /// # Errors
    /// [`QueryError`]: the key is not valid, no host could serve the query in time, or this build cannot read the state.
    pub async fn watch(&self, key: &str) -> Result<(E, Feed<E>), QueryError> {
        if !is_key(key) {
            return Err(QueryError::BadKey(key.len()));
        }
        let mut client = QueryClient::of(self);
        let (state, cursor) = snapshot(&mut client, key).await?;
        Ok((state, Feed::open(client, Some(key.to_owned()), Start::After(cursor)).await?))
    }
}

impl<E: Durable> Feed<E> {
    /// Waits for the next event, for any time. Cancel safe.
    ///
    /// # Errors
    /// [`QueryError`]. The feed stays where it is, so this can be called again. On a node that leaves the cluster,
    /// it fails within two seconds, so that the reader can resume on another.
    pub async fn next(&mut self) -> Result<FeedEvent<E::Event>, QueryError> {
        while self.events.is_empty() {
            self.cursor.clone_from(&self.end);
            self.client.check_node().await?;
            let query = Query::Events { key: self.key.clone(), cursor: self.end.clone(), waits: true };
            let page = page(&mut self.client, &query).await?;
            self.events = without_marks(page.events);
            self.end = page.end;
        }

        let (_, stored) = &mut self.events[0];
        let event = Codec::Cbor.decode_lenient(&stored.body).map_err(|error| {
            let key = stored.entity.escape_debug();
            QueryError::Entity(format!("the {} `{key}` has an event that cannot be read: {error}", E::KIND))
        })?;
        let key = std::mem::take(&mut stored.entity);
        let time = SystemTime::UNIX_EPOCH + Duration::from_micros(stored.at_us);

        self.skip();
        Ok(FeedEvent { key, event, time })
    }

    /// Passes over the event for which [`next`](Self::next) has just returned [`QueryError::Entity`].
    pub fn skip(&mut self) {
        if let Some((place, _)) = self.events.pop_front() {
            self.cursor.pass(place);
        }
    }

    /// The place behind the last event that [`next`](Self::next) has returned.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor.clone()
    }

    /// The events, each with the cursor behind it. The stream ends after the first error.
    ///
    /// In the feed of one key, such a cursor stays valid while the events of up to 127 other keys expire behind it.
    /// [`cursor`](Self::cursor) has no such bound, because it moves on while [`next`](Self::next) waits.
    ///
    /// It passes over an event that this build cannot read, such as one of a later build: a reader that resumes would meet
    /// it again each time. The node logs it, and counts it among its refused messages. To decide that yourself, use [`next`](Self::next).
    pub fn into_stream(
        self,
    ) -> impl Stream<Item = Result<(FeedEvent<E::Event>, Cursor), QueryError>> + Send + Unpin {
        Box::pin(stream::try_unfold(self, |mut feed| async {
            let event = feed.next_readable().await?;
            Ok(Some(((event, feed.cursor()), feed)))
        }))
    }

    /// Passes over the events that cannot be read. Cancel safe.
    async fn next_readable(&mut self) -> Result<FeedEvent<E::Event>, QueryError> {
        loop {
            match self.next().await {
                Err(error @ QueryError::Entity(_)) => self.note_skipped(&error),
                result => return result,
            }
            self.skip();
        }
    }

    pub(crate) fn note_skipped(&self, error: &QueryError) {
        self.client.runtime.note_refusal("event", E::KIND, error);
    }

    async fn open(mut client: QueryClient, key: Option<String>, start: Start) -> Result<Self, QueryError> {
        let query = match start {
            Start::Now => Query::Now { key: key.clone() },
            Start::Oldest => Query::Oldest { key: key.clone() },
            Start::After(cursor) => Query::Events { key: key.clone(), cursor, waits: false },
        };
        let EventPage { events, end } = page(&mut client, &query).await?;

        let cursor = if let Query::Events { cursor, .. } = query { cursor } else { end.clone() };
        Ok(Self { client, key, cursor, events: without_marks(events), end, entity: PhantomData })
    }
}

impl<E: Durable> fmt::Debug for Feed<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Feed").field("kind", &E::KIND).field("key", &self.key).finish_non_exhaustive()
    }
}

impl FromStr for Cursor {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, QueryError> {
        Self::from_text(text).ok_or(QueryError::BadCursor)
    }
}

async fn page(client: &mut QueryClient, query: &Query) -> Result<EventPage, QueryError> {
    match client.ask(query).await? {
        Found::Events(page) => Ok(page),
        _ => Err(wrong_answer()),
    }
}

/// A host of release 0.1.3 passes them on.
fn without_marks(events: Vec<(Witness, StoredEvent)>) -> VecDeque<(Witness, StoredEvent)> {
    events.into_iter().filter(|(_, event)| !event.is_mark()).collect()
}
