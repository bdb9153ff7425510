//! The entity of the drills, which does as it is told.

use std::time::Duration;

use regatta::topic::Topic;
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use regatta_harness::behaviour::Setup;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Purse {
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
    /// Sets a timer, which adds. That of the key `hang` never ends.
    Set(Timer, Duration),
    /// Replies 1 if the timer was set.
    Cancel(Timer),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Timer {
    /// Its name is as short as a name can be.
    Short,
    /// Its name is as long as a name can be, and begins with that of `Short`.
    Long,
    Plain,
}

/// Each timer needs a type of its own.
#[derive(Serialize, Deserialize)]
struct Alarm<const NUMBER: u8>(Timer);

/// Published with each addition.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) key: String,
    pub(crate) count: u64,
    pub(crate) timer: Option<Timer>,
}

impl Purse {
    fn add(&mut self, more: u64, timer: Option<Timer>, ctx: &mut Context<'_, Self>) {
        self.count += more;
        ctx.publish(&events(), &Event { key: ctx.key().to_owned(), count: self.count, timer });
    }
}

impl Durable for Purse {
    const KIND: &str = KIND;
    const VERSION: u32 = 2;
    type Event = Never;
}

handlers! {
    Purse {
        calls { Do = "do" }
        timers {
            Alarm<0> = "t",
            Alarm<1> = "t-the-longest-name-that-a-timer-can-have-is-one-of-64-characters",
            Alarm<2> = "plain",
        }
    }
}

impl Handle<Do> for Purse {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, request: Do, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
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
            Do::Set(timer @ Timer::Short, delay) => ctx.set_timer(delay, Alarm::<0>(timer)),
            Do::Set(timer @ Timer::Long, delay) => ctx.set_timer(delay, Alarm::<1>(timer)),
            Do::Set(timer @ Timer::Plain, delay) => ctx.set_timer(delay, Alarm::<2>(timer)),
            Do::Cancel(Timer::Short) => return Ok(ctx.cancel_timer::<Alarm<0>>().into()),
            Do::Cancel(Timer::Long) => return Ok(ctx.cancel_timer::<Alarm<1>>().into()),
            Do::Cancel(Timer::Plain) => return Ok(ctx.cancel_timer::<Alarm<2>>().into()),
        }
        Ok(self.count)
    }
}

impl<const NUMBER: u8> OnTimer<Alarm<NUMBER>> for Purse {
    async fn on_timer(
        &mut self,
        Alarm(timer): Alarm<NUMBER>,
        ctx: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.add(1, Some(timer), ctx);
        if ctx.key() == "hang" {
            std::future::pending::<()>().await;
        }
        Ok(())
    }
}

pub(crate) fn events() -> Topic<Event> {
    Topic::new("events").expect("a name")
}

pub(crate) const KIND: &str = "purse_of-2";
