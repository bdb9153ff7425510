//! Warns before the node's own certificate expires, and when it is not valid.

use std::time::Instant;

use super::shared::Core;
use crate::cluster::state::expiry::Problem;

impl Core {
    /// Logs if the node's certificate is not valid, or not for long.
    pub(crate) fn check_certificate(&self, now: Instant) {
        let unix_s = || i64::try_from(self.runtime.clock().unix_us() / 1_000_000).unwrap_or(i64::MAX);
        let problem = self.guard.expiry.lock().check(now, unix_s);
        let (node, remedy) = (&self.id.name, "issue a new certificate and let the node reload it");
        match problem {
            None => {}
            Some(Problem::ExpiresIn(time)) => {
                tracing::warn!(%node, ?time, remedy, "this node's certificate expires soon; peers will then disconnect");
            }
            Some(Problem::Expired) => {
                tracing::error!(%node, remedy, "this node's certificate has expired: peers disconnect and refuse it");
            }
            Some(Problem::NotYetValid) => {
                let remedy = "check this node's clock";
                tracing::error!(%node, remedy, "this node's certificate is not valid yet: peers refuse new connections");
            }
        }
    }
}
