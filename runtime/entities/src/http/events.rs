//! A feed as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::sse::Event;
use axum::response::{IntoResponse, Response, Sse};
use futures_util::future::ready;
use futures_util::{Stream, StreamExt, stream};
use serde::Serialize;

use crate::caller::{Entities, TIMEOUT};
use crate::entity::Durable;
use crate::error::QueryError;
use crate::outbox::Cursor;
use crate::protocol::is_key;
use crate::query::{Feed, FeedEvent, Start};

/// An extractor that answers with a state and then its changes, as server-sent events. The [module](super) has an example.
///
/// ```js
/// const source = new EventSource("/changes");
/// source.addEventListener("state", ({ data }) => show(JSON.parse(data)));
/// source.addEventListener("change", ({ data }) => apply(JSON.parse(data)));
/// ```
///
/// | Event | Data | When |
/// |---|---|---|
/// | `state` | the state, as JSON | first, unless the reader resumes. It replaces all that the reader has |
/// | `change` | `{"key": …, "event": …}` | for each event of the feed |
/// | `live` | `null` | when the feed is open, and after each 15 s without a change. It keeps the connection open, and the reader's cursor current |
/// | `stale` | `null` | last, at an event that this build cannot read. The node logs and counts that. The reader reconnects, and gets a new `state` |
/// | `unavailable` | `null` | last, if the store is away or the node leaves |
///
/// A browser reconnects by itself, sends `Last-Event-ID`, and goes on after the last change that it got, on any node. If that cursor has
/// expired or is not valid, it gets a new `state`. The status is 200 also in trouble, because a browser gives up after any other. For the
/// same reason, a page should open a new `EventSource` if its own is `CLOSED`: a proxy answers 502 while no node is up.
///
/// The response tells nginx not to buffer it.
#[derive(Debug, Clone, Default)]
pub struct EventStream {
    resume: Option<Cursor>,
}

impl<S: Sync> FromRequestParts<S> for EventStream {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        let last_id = parts.headers.get("last-event-id").and_then(|id| id.to_str().ok());
        Ok(Self { resume: last_id.and_then(|id| id.parse().ok()) })
    }
}

impl EventStream {
    /// Follows one entity. `view` chooses what the reader sees of its state. The changes are exactly those after that state.
    ///
    /// A key that is not valid gets status 400.
    pub fn of_entity<E: Durable, S: Serialize>(
        self,
        entities: Entities<E>,
        key: impl Into<String>,
        view: impl FnOnce(E) -> S + Send + 'static,
    ) -> Response {
        let key = key.into();
        if !is_key(&key) {
            return QueryError::BadKey(key.len()).into_response();
        }

        let entities = impatient(&entities);
        respond(async move {
            if let Some(cursor) = self.resume
                && let Some(feed) = unless_lost(entities.feed_of(&key, Start::After(cursor)).await)?
            {
                return Ok((None, feed));
            }
            let (state, feed) = entities.watch(&key).await?;
            Ok((Some(json(&view(state))?), feed))
        })
    }

    /// Follows all entities of a kind. `load` gives a state that has at least the changes before its cursor, such as from a
    /// projection after [`Tables::wait_for`](crate::Tables::wait_for).
    ///
    /// No change is missed. The first ones may be a part of the state already, so let each event replace what the reader has of its key.
    pub fn of_kind<E: Durable, S: Serialize, L>(
        self,
        entities: Entities<E>,
        load: impl FnOnce(Cursor) -> L + Send + 'static,
    ) -> Response
    where
        L: Future<Output = Result<S, QueryError>> + Send,
    {
        let entities = impatient(&entities);
        respond(async move {
            if let Some(cursor) = self.resume
                && let Some(feed) = unless_lost(entities.feed(Start::After(cursor)).await)?
            {
                return Ok((None, feed));
            }
            let feed = entities.feed(Start::Now).await?;
            let state = json(&load(feed.cursor()).await?)?;
            Ok((Some(state), feed))
        })
    }
}

/// `None` if the reader must start again.
fn unless_lost<T>(resumed: Result<T, QueryError>) -> Result<Option<T>, QueryError> {
    match resumed {
        Err(QueryError::Expired | QueryError::BadCursor) => Ok(None),
        other => other.map(Some),
    }
}

/// `open` gives the state, unless the reader resumes, and the feed after it.
fn respond<E: Durable>(
    open: impl Future<Output = Result<(Option<String>, Feed<E>), QueryError>> + Send + 'static,
) -> Response {
    // This goes out at once, with the head of the response, also while the store is away.
    let retry = Event::default().retry(RECONNECT_AFTER);
    let events = stream::once(open).flat_map(|opened| match opened {
        Ok((state, feed)) => {
            let state = state.map(|state| event("state", &state, &feed));
            let live = event("live", "null", &feed);
            stream::iter(state.into_iter().chain([live])).chain(changes(feed)).left_stream()
        }
        Err(error) => stream::once(ready(unavailable(&error))).right_stream(),
    });

    let all = stream::once(ready(retry)).chain(events).map(Ok::<_, Infallible>);
    ([("x-accel-buffering", "no")], Sse::new(all)).into_response()
}

fn changes<E: Durable>(feed: Feed<E>) -> impl Stream<Item = Event> {
    stream::unfold(Some(feed), |feed| async {
        let mut feed = feed?;
        Some(match next_change(&mut feed).await {
            Ok(next) => (next, Some(feed)),
            // To skip it would leave the reader wrong, and to resume would meet it again. An id that is no cursor does neither.
            Err(error @ QueryError::Entity(_)) => {
                feed.note_skipped(&error);
                (Event::default().event("stale").id("none").data("null"), None)
            }
            Err(error) => (unavailable(&error).id(feed.cursor().to_string()), None),
        })
    })
}

async fn next_change<E: Durable>(feed: &mut Feed<E>) -> Result<Event, QueryError> {
    #[derive(Serialize)]
    struct Change<T> {
        key: String,
        event: T,
    }

    let Ok(next) = tokio::time::timeout(IDLE_AFTER, feed.next()).await else {
        return Ok(event("live", "null", feed));
    };
    let FeedEvent { key, event: change, .. } = next?;
    Ok(event("change", &json(&Change { key, event: change })?, feed))
}

/// A feed must find out that its store is away before its stream says `live` again.
fn impatient<E: Durable>(entities: &Entities<E>) -> Entities<E> {
    entities.with_timeout(entities.timeout.min(TIMEOUT))
}

/// Each event has data, because Firefox ignores the id of one without.
fn event<E: Durable>(name: &'static str, data: &str, feed: &Feed<E>) -> Event {
    Event::default().event(name).id(feed.cursor().to_string()).data(data)
}

fn unavailable(error: &QueryError) -> Event {
    tracing::info!(
        "a stream of events ends, and its reader may resume: {}",
        error.to_string().escape_debug()
    );
    Event::default().event("unavailable").data("null")
}

fn json(value: &impl Serialize) -> Result<String, QueryError> {
    serde_json::to_string(value)
        .map_err(|error| QueryError::Entity(format!("it cannot be written as JSON: {error}")))
}

/// A reader is back soon after a restart, and many readers are no flood.
const RECONNECT_AFTER: Duration = Duration::from_secs(1);
/// Proxies close a connection that is silent for a minute, and some after 30 s.
const IDLE_AFTER: Duration = Duration::from_secs(15);
