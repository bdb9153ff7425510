//! How late timers fire.

use std::time::{Duration, SystemTime};

use regatta::topic::Topic;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnTimer, Stop, handlers};
use regatta_harness::behaviour::{Inbox, Setup};
use serde::{Deserialize, Serialize};

use crate::kind::Hosting;

/// Ticks a few times, each time from the handler of the tick before.
#[derive(Default, Serialize, Deserialize)]
struct Metronome {
    period: Duration,
    due: Option<SystemTime>,
    /// How late each tick was; `None` if it was early.
    delays: Vec<Option<Duration>>,
}

impl Metronome {
    fn wind(&mut self, ctx: &mut Context<'_, Self>) {
        self.due = Some(ctx.now() + self.period);
        ctx.set_timer(self.period, Tick);
    }
}

impl Durable for Metronome {
    const KIND: &str = "metronome";
    type Event = Never;
}

handlers! {
    Metronome {
        calls { NewPeriod = "new-period" }
        timers { Tick = "tick" }
    }
}

type NewPeriod = Option<Duration>;

impl Handle<NewPeriod> for Metronome {
    type Reply = Vec<Option<Duration>>;
    type Error = Never;

    async fn handle(
        &mut self,
        period: NewPeriod,
        ctx: &mut Context<'_, Self>,
    ) -> Result<Self::Reply, Stop<Never>> {
        if let Some(period) = period {
            self.period = period;
            self.wind(ctx);
        }
        Ok(self.delays.clone())
    }
}

#[derive(Serialize, Deserialize)]
struct Tick;

impl OnTimer<Tick> for Metronome {
    async fn on_timer(&mut self, _: Tick, ctx: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.delays.push(self.due.and_then(|due| ctx.now().duration_since(due).ok()));
        ctx.publish(&Topic::new("ticks").expect("a name"), &());
        if self.delays.len() < TICKS {
            self.wind(ctx);
        }
        Ok(())
    }
}

/// Registers the name `punctual` if every tick was.
pub(crate) async fn measure(inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    let hosting = Hosting::<Metronome>::on(setup.shared::<Simulated>()).shards(1);
    // Entities stop between slow ticks.
    let hosting = hosting.set(|it| it.idle_timeout(Duration::from_millis(200)));
    let Ok(metronomes) = hosting.host(&node).await else { return };

    for period in [0, 30, 250, 610, 1_330].map(Duration::from_millis) {
        let key = format!("{period:?}");
        // The second call moves the timer, to an earlier or a later time.
        for period in [Duration::from_millis(100), period] {
            let _shown_by_the_ticks = metronomes.call(&key, Some(period)).await;
        }
        tokio::time::sleep(TICKS as u32 * (period + DELAY_MAX)).await;

        let delays = metronomes.call(&key, None).await.unwrap_or_default();
        if delays.iter().flatten().filter(|delay| **delay <= DELAY_MAX).count() != TICKS {
            return tracing::warn!(?period, ?delays, "ticks are missing, early or late");
        }
    }
    node.register_global("punctual", inbox.context.pid());
    std::future::pending::<()>().await;
}

const TICKS: usize = 3;
/// Five operations of the store.
const DELAY_MAX: Duration = Duration::from_millis(10);
