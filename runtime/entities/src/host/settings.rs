//! The settings of a host.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures_util::future::BoxFuture;
use regatta::Runtime;
use regatta::attach::OperateEntity;

use crate::entity::{AnyEffect, AnyProjection, Extensions};
use crate::store::erased::AnyStore;

/// What the [builder](crate::EntitiesBuilder) sets.
pub(crate) struct Settings {
    pub(crate) store: Option<Box<dyn AnyStore>>,
    /// How many operations of the store have failed. The store itself counts them.
    pub(crate) store_errors: Arc<AtomicU64>,
    pub(crate) shards: u32,
    pub(crate) idle_timeout: Duration,
    pub(crate) handler_timeout: Option<Duration>,
    pub(crate) start_timeout: Duration,
    pub(crate) blocked_timeout: Duration,
    pub(crate) entities_max: u64,
    pub(crate) queued_bytes_max: u64,
    pub(crate) state_bytes_max: usize,
    pub(crate) reads_on_lease: bool,
    pub(crate) extensions: Extensions,
    pub(crate) outbox: OutboxSettings,
    pub(crate) call_with_json: CallWithJson,
}

type CallWithJson = fn(&Runtime, OperateEntity) -> BoxFuture<'static, Result<Vec<u8>, String>>;

/// What the [builder](crate::EntitiesBuilder) sets.
pub(crate) struct OutboxSettings {
    pub(crate) effects: Vec<AnyEffect>,
    pub(crate) projections: Vec<AnyProjection>,
    pub(crate) backlog_max: u64,
    pub(crate) message_attempts: u32,
    pub(crate) feed_age_max: Duration,
    pub(crate) feed_events_max: u64,
    pub(crate) bytes_max: Option<usize>,
    pub(crate) request_bytes_max: u64,
    pub(crate) overdue_after: Duration,
    pub(crate) direct_messages: Option<bool>,
}

impl Settings {
    /// For one handler.
    pub(crate) fn outbox_bytes_max(&self) -> usize {
        self.outbox.bytes_max.unwrap_or(self.state_bytes_max.saturating_mul(OUTBOX_STATES))
    }
}

impl OutboxSettings {
    pub(crate) fn effect(&self, name: &str) -> Option<&AnyEffect> {
        self.effects.iter().find(|effect| effect.name == name)
    }
}

/// PostgreSQL commits 4 MiB of short messages in about half a second.
const OUTBOX_STATES: usize = 4;
