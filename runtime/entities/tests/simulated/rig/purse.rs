//! The entity of the drills, which does as it is told.

use std::time::Duration;

use regatta::server::CodecError;
use regatta::topic::Topic;
use regatta_entities::{Entity, EntityContext, StoredState};
use regatta_harness::behaviour::Setup;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Purse<const VERSION: u32 = 2> {
    pub(crate) count: u64,
    pub(crate) ballast: String,
}

/// The reply to each is the count, except for `Cancel`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Do {
    Read,
    Add,
    /// Adds, and replaces the ballast.
    Keep(String),
    /// Only replaces the ballast, by so many bytes.
    Grow(usize),
    /// Adds, and then waits.
    Linger(Duration),
    /// Blocks its node.
    Block(Duration),
    /// Only publishes.
    Tell,
    Clear,
    /// Sets a timer, which adds. The one called `hang` never ends.
    Set(String, Duration),
    /// Replies 1 if the timer was set.
    Cancel(String),
}

/// Published with each addition.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) key: String,
    pub(crate) count: u64,
    pub(crate) timer: Option<String>,
}

impl<const VERSION: u32> Purse<VERSION> {
    fn add(&mut self, more: u64, timer: Option<&str>, ctx: &mut EntityContext<'_>) {
        self.count += more;
        let event = Event { key: ctx.key().to_owned(), count: self.count, timer: timer.map(str::to_owned) };
        ctx.publish(&events(), &event);
    }
}

impl<const VERSION: u32> Entity for Purse<VERSION> {
    const KIND: &'static str = KIND;
    const VERSION: u32 = VERSION;
    type Call = Do;
    type Reply = u64;

    async fn call(&mut self, request: Do, ctx: &mut EntityContext<'_>) -> u64 {
        if matches!(request, Do::Add | Do::Keep(_) | Do::Linger(_)) {
            self.add(1, None, ctx);
        }
        match request {
            Do::Read | Do::Add => {}
            Do::Keep(ballast) => self.ballast = ballast,
            Do::Grow(bytes) => self.ballast = "x".repeat(bytes),
            Do::Linger(time) => sleep(time).await,
            Do::Block(time) => ctx.extension::<Setup>().expect("there is one").block(time).await,
            Do::Tell => self.add(0, None, ctx),
            Do::Clear => *self = Self::default(),
            Do::Set(name, delay) => ctx.set_timer(&name, delay),
            Do::Cancel(name) => return ctx.cancel_timer(&name).into(),
        }
        self.count
    }

    async fn timer(&mut self, name: &str, ctx: &mut EntityContext<'_>) {
        self.add(1, Some(name), ctx);
        if name == "hang" {
            std::future::pending::<()>().await;
        }
    }

    /// Adds a hundred times the stored version.
    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        let old: Self = stored.decode()?;
        Ok(Self { count: old.count + 100 * u64::from(stored.version()), ..old })
    }
}

pub(crate) fn events() -> Topic<Event> {
    Topic::new("events").expect("a name")
}

pub(crate) const KIND: &str = "purse_of-2";
