//! Counts and logs the requests and replies of servers that are refused.
//!
//! The sender of a cast learns nothing of a refusal, so this is the only trace of it.

// Not those of the model checker: nothing depends on the order of these.
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use regatta_proto::id::Pid;

use super::runtime::Runtime;
use crate::log_limit::LogLimit;

const CAUSE_BYTES_MAX: usize = 500;

/// The refusals of one runtime.
#[derive(Default)]
pub(super) struct Refusals {
    count: AtomicU64,
    log: Mutex<LogLimit>,
}

impl Refusals {
    pub(super) fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }
}

/// What was refused.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Refusal {
    Call,
    Cast,
    Reply,
    /// One of a topic, whose subscriber stands for the server.
    Event,
}

impl Refusal {
    pub(crate) const fn of_request(is_call: bool) -> Self {
        if is_call { Self::Call } else { Self::Cast }
    }
}

impl Runtime {
    /// Notes a refusal. `client` has sent the request to `server`, whose type is `kind`. The cause is one short line.
    #[cold]
    pub(crate) fn refused(&self, what: Refusal, kind: Option<&str>, server: Pid, client: Pid, cause: &str) {
        let refusals = &self.inner.refusals;
        refusals.count.fetch_add(1, Ordering::Relaxed);
        let Some(left_out) = refusals.log.lock().admit(self.clock().now()) else { return };

        let server = self.with_node(server);
        let server = kind.map_or_else(|| server.clone(), |kind| format!("{kind} {server}"));
        let client = self.with_node(client);
        match what {
            Refusal::Call => tracing::warn!(server, sender = client, left_out, "refused a call: {cause}"),
            Refusal::Cast => tracing::warn!(server, sender = client, left_out, "refused a cast: {cause}"),
            Refusal::Reply => tracing::warn!(server, caller = client, left_out, "refused a reply: {cause}"),
            Refusal::Event => tracing::warn!(subscriber = server, left_out, "refused an event: {cause}"),
        }
    }

    /// Counts and logs something that a layer above servers cannot read, such as a `call` to an entity. So it shows in
    /// [`RuntimeStats::refused_typed`](super::RuntimeStats::refused_typed).
    #[cold]
    #[doc(hidden)]
    pub fn note_refusal(&self, what: &str, server: &str, cause: &dyn std::fmt::Display) {
        let refusals = &self.inner.refusals;
        refusals.count.fetch_add(1, Ordering::Relaxed);
        let Some(left_out) = refusals.log.lock().admit(self.clock().now()) else { return };

        let cause = cause.to_string().replace(char::is_control, " ");
        tracing::warn!(
            server,
            left_out,
            "refused a {what}: {}",
            &cause[..cause.floor_char_boundary(CAUSE_BYTES_MAX)]
        );
    }

    fn with_node(&self, pid: Pid) -> String {
        self.node_of(pid).map_or_else(|| pid.to_string(), |node| format!("{pid} on {node}"))
    }
}
