//! How late timers fire.

use std::time::{Duration, SystemTime};

use regatta::topic::Topic;
use regatta_entities::store::Simulated;
use regatta_entities::{Entities, Entity, EntityContext};
use regatta_harness::behaviour::{Inbox, Setup};
use serde::{Deserialize, Serialize};

/// Ticks a few times, each time from the handler of the tick before.
#[derive(Default, Serialize, Deserialize)]
struct Metronome {
    period: Duration,
    due: Option<SystemTime>,
    /// How late each tick was; `None` if it was early.
    delays: Vec<Option<Duration>>,
}

impl Metronome {
    fn wind(&mut self, ctx: &mut EntityContext<'_>) {
        self.due = Some(ctx.now() + self.period);
        ctx.set_timer("tick", self.period);
    }
}

impl Entity for Metronome {
    const KIND: &'static str = "metronome";
    /// A new period.
    type Call = Option<Duration>;
    type Reply = Vec<Option<Duration>>;

    async fn call(&mut self, period: Self::Call, ctx: &mut EntityContext<'_>) -> Self::Reply {
        if let Some(period) = period {
            self.period = period;
            self.wind(ctx);
        }
        self.delays.clone()
    }

    async fn timer(&mut self, _: &str, ctx: &mut EntityContext<'_>) {
        self.delays.push(self.due.and_then(|due| ctx.now().duration_since(due).ok()));
        ctx.publish(&Topic::new("ticks").expect("a name"), &());
        if self.delays.len() < TICKS {
            self.wind(ctx);
        }
    }
}

/// Registers the name `punctual` if every tick was.
pub(crate) async fn measure(inbox: Inbox, setup: Setup) {
    let node = setup.cluster_node().expect("the node runs");
    // Entities stop between slow ticks.
    let builder = Entities::<Metronome>::builder().shards(1).idle_timeout(Duration::from_millis(200));
    let Ok(metronomes) = builder.store(setup.shared::<Simulated>()).host(&node).await else { return };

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
