//! The settings of a host.

use std::time::Duration;

use futures_util::future::BoxFuture;
use regatta::Runtime;
use regatta::attach::OperateEntity;

use crate::entity::{AnyEffect, AnyProjection, Extensions};
use crate::store::erased::AnyStore;

/// What the [builder](crate::EntitiesBuilder) sets.
pub(crate) struct Settings {
    pub(crate) store: Option<Box<dyn AnyStore>>,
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
    pub(crate) is_enabled: bool,
    pub(crate) effects: Vec<AnyEffect>,
    pub(crate) projections: Vec<AnyProjection>,
    pub(crate) backlog_max: u64,
    pub(crate) message_attempts: u32,
    pub(crate) feed_age_max: Duration,
    pub(crate) feed_events_max: u64,
}
