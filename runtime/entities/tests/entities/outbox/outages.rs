//! A store that fails while an entity handles its messages.

use std::sync::{Arc, Once};

use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};

use crate::entities::world::{Do, Tally, alone, builder, host, run, until, until_concern};
use crate::kind::Hosting;

#[test]
fn a_message_takes_effect_once_although_the_store_fails_at_the_next() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        let relays = Hosting::<Relay>::on(store.clone()).shards(1);
        let relays = host(relays.extension((store.clone(), Once::new())), &node).await;
        let tallies = host(builder(&store), &node).await;

        relays.call("sender", Step::SendBoth).await.expect("a reply");
        until_concern(&node, "the simulated store is away").await;
        store.set_away(false);

        until(async || tallies.call("k", Do::Read).await == Ok(1)).await;
        assert_eq!(relays.call("receiver", Step::Read).await, Ok(1));
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Relay(u64);

/// The reply to each is the count.
#[derive(Serialize, Deserialize)]
enum Step {
    Read,
    SendBoth,
    Add,
    /// The first message to another kind needs a read of the store, which this makes fail once.
    Forward,
}

impl Durable for Relay {
    const KIND: &str = "relay";
    type Event = Never;
}

handlers! { Relay { calls { Step = "step" } } }

impl Handle<Step> for Relay {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, step: Step, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        match step {
            Step::Read => {}
            Step::SendBoth => {
                ctx.send(Self::at("receiver"), Step::Add);
                ctx.send(Self::at("receiver"), Step::Forward);
            }
            Step::Add => self.0 += 1,
            Step::Forward => {
                let (store, outage) = ctx.extension::<(Arc<Simulated>, Once)>().expect("there is one");
                outage.call_once(|| store.set_away(true));
                ctx.send(Tally::at("k"), Do::Add);
            }
        }
        Ok(self.0)
    }
}
