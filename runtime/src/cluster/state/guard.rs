//! Who a node is, and its record of what it has refused.

use parking_lot::Mutex;

use super::expiry::Expiry;
use crate::cluster::access::AuditLog;
use crate::cluster::trust::NodeCredentials;
use crate::log_limit::LogLimit;

/// A node's identity, audit log, and limits on log lines about refusals.
pub(crate) struct Guard {
    /// The node's identity. Replaced only under the engine's lock.
    pub(crate) credentials: Mutex<NodeCredentials>,
    /// When the node's certificate expires.
    pub(crate) expiry: Mutex<Expiry>,
    pub(crate) audit: Option<AuditLog>,
    /// Limits the log lines about refused connections.
    pub(crate) rejections: Mutex<LogLimit>,
    /// Limits the log lines about denied requests.
    pub(crate) denials: Mutex<LogLimit>,
}

impl Guard {
    pub(crate) fn new(credentials: NodeCredentials, audit: Option<AuditLog>) -> Self {
        Self {
            expiry: Mutex::new(Expiry::of(credentials.identity())),
            credentials: Mutex::new(credentials),
            audit,
            rejections: Mutex::default(),
            denials: Mutex::default(),
        }
    }
}
