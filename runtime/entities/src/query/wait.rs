//! Waits until the state of one entity meets a condition.
//!
//! The wait belongs to no shard and to no host. Each round reads the committed state through any host, and then pauses. An event of
//! the entity only shortens the pause, because a handler need not emit one.

use std::time::Duration;

use super::client::{QueryClient, wrong_answer};
use crate::caller::Entities;
use crate::entity::{Durable, StoredState};
use crate::error::{QueryError, WaitError};
use crate::outbox::Cursor;
use crate::protocol::{Found, Query, Snapshot, State, is_key};
use crate::time::sleep;

impl<E: Durable> Entities<E> {
    /// See [`Client::wait_until`](crate::typed::Client::wait_until).
    pub(crate) async fn wait_until(
        &self,
        key: &str,
        mut is_met: impl FnMut(&E) -> bool,
    ) -> Result<E, WaitError> {
        if !is_key(key) {
            return Err(QueryError::BadKey(key.len()).into());
        }

        let runtime = self.runtime();
        let clock = runtime.clock();
        let deadline = clock.now() + self.timeout;
        let time_left = || deadline.saturating_duration_since(clock.now());
        let mut pause = PAUSE_MIN;
        let mut winds_down_since = None;

        loop {
            // A new client chooses among the hosts that are ready now.
            let mut client = QueryClient::of(&self.with_timeout(time_left()));
            let cursor = match snapshot(&mut client, key).await {
                Ok((state, _)) if is_met(&state) => return Ok(state),
                Ok((_, cursor)) => cursor,
                Err(QueryError::Unavailable(_)) if runtime.is_winding_down() => {
                    return Err(WaitError::Leaving);
                }
                Err(error) => return Err(error.into()),
            };

            // A node that leaves waits for its calls to other nodes, and this keeps one in flight.
            tokio::select! {
                biased;
                () = next_event(&mut client, key, cursor) => {}
                () = sleep(runtime, pause.min(time_left())) => pause = PAUSE_MAX.min(2 * pause),
            }

            let now = clock.now();
            if now >= deadline {
                return Err(WaitError::TimedOut);
            }
            if runtime.is_winding_down() && now >= *winds_down_since.get_or_insert(now) + LEAVING_MAX {
                return Err(WaitError::Leaving);
            }
        }
    }
}

/// The committed state of an entity, and the cursor behind the events that it includes.
pub(super) async fn snapshot<E: Durable>(
    client: &mut QueryClient,
    key: &str,
) -> Result<(E, Cursor), QueryError> {
    let Found::Snapshot(Snapshot { state, cursor }) =
        client.ask(&Query::Snapshot { key: key.to_owned() }).await?
    else {
        return Err(wrong_answer());
    };

    let read = |State { version, bytes }| StoredState { version, bytes: &bytes }.read();
    let state = state
        .and_then(|state| state.map_or_else(|| Ok(E::default()), read))
        .map_err(|why| QueryError::Entity(format!("the {} `{}` {why}", E::KIND, key.escape_debug())))?;
    Ok((state, cursor))
}

/// Ends when the entity has an event after the cursor. After an error it never ends, and the next round starts afresh.
async fn next_event(client: &mut QueryClient, key: &str, mut cursor: Cursor) {
    loop {
        match client.ask(&Query::Events { key: Some(key.to_owned()), cursor, waits: true }).await {
            Ok(Found::Events(page)) if page.events.is_empty() => cursor = page.end,
            Ok(Found::Events(_)) => return,
            _ => return std::future::pending().await,
        }
    }
}

/// The pause between two reads doubles from this, in which a workflow of a few commits often ends.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// Less than the half second for which a leaving node still serves, so that a wait turns to another host in that time.
const PAUSE_MAX: Duration = Duration::from_millis(400);
/// For so long a wait may hold up its own node. A shard that moves has as long for its calls.
const LEAVING_MAX: Duration = Duration::from_secs(5);
