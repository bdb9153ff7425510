//! Closes the optional connections when they are idle, or when the server has no room for a necessary one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::connection::{Connection, OPTIONAL_PAUSE};

#[derive(Default)]
pub(super) struct Shortage {
    optional: Mutex<Vec<Weak<Connection>>>,
    /// When a necessary connection was last refused.
    refused_at: Mutex<Option<Instant>>,
    /// When an optional connection was last closed for that.
    closed_at: Mutex<Option<Instant>>,
}

impl Shortage {
    pub(super) fn may_close(&self, optional: &Arc<Connection>) {
        self.optional.lock().push(Arc::downgrade(optional));
    }

    /// Whether optional connections must not be dialled.
    pub(super) fn is_recent(&self) -> bool {
        self.refused_at.lock().is_some_and(|at| at.elapsed() < OPTIONAL_PAUSE)
    }

    pub(super) fn close_idle(&self) {
        self.optional.lock().iter().filter_map(Weak::upgrade).for_each(|it| it.close_if_idle());
    }

    /// Notes a refusal, and returns whether another dial may find room.
    pub(super) fn make_room(&self) -> bool {
        *self.refused_at.lock() = Some(Instant::now());

        let mut closed_at = self.closed_at.lock();
        let closed = self.optional.lock().iter().filter_map(Weak::upgrade).filter(|it| it.close()).count();
        if closed > 0 {
            tracing::warn!(
                closed,
                "PostgreSQL is short of connections, so the store closes its optional ones"
            );
            *closed_at = Some(Instant::now());
        }
        closed_at.is_some_and(|at| at.elapsed() < FREED_WITHIN)
    }
}

/// The server counts a session until its last statement and its process have ended.
const FREED_WITHIN: Duration = Duration::from_secs(1);
