//! What a handler gets from its context.

use std::sync::Arc;

use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Handle, Never, Service, Stop, handlers};
use serde::{Deserialize, Serialize};

use crate::entities::world::{LONG, alone, run};

#[test]
fn a_handler_has_the_runtime_of_its_node() {
    run(async {
        let node = alone();
        let service = Service::new().entity::<Probe>().settings(|all| all.shards(1));
        let probes = service.host(&node, Arc::<Simulated>::default()).await.expect("the node hosts");

        let found = probes.with_timeout(LONG).call(Probe::at("k"), TellIncarnation).await;
        assert_eq!(found, Ok(node.runtime().incarnation().raw()));
    });
}

#[derive(Default, Serialize, Deserialize)]
struct Probe {}

impl Durable for Probe {
    const KIND: &str = "probe";
    type Event = Never;
}

handlers! {
    Probe {
        calls { TellIncarnation = "tell_incarnation" }
    }
}

#[derive(Serialize, Deserialize)]
struct TellIncarnation;

impl Handle<TellIncarnation> for Probe {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, _: TellIncarnation, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        Ok(ctx.runtime().incarnation().raw())
    }
}
