//! Handlers that call each other.

use std::sync::Arc;

use futures_util::future::join_all;
use regatta::ClusterNode;
use regatta_entities::store::Simulated;
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::sync::Barrier;

use super::world::{
    LONG, Metrics, SHARDS, alone, cluster, gauge, host, identity, run, until, until_concern, until_spread,
};
use crate::kind::{Hosting, Kind};

/// Counts its calls.
#[derive(Default, Serialize, Deserialize)]
struct Hop(u64);

/// The keys that are still to be visited. At `|`, the call waits for another one.
type Route = String;
/// The count of the last entity. An error is a part of the reply, so that it undoes no handler.
type Count = Result<u64, String>;

impl Durable for Hop {
    const KIND: &str = "hop";
    type Event = Never;
}

handlers! { Hop { calls { Route = "visit" } } }

impl Handle<Route> for Hop {
    type Reply = Count;
    type Error = Never;

    async fn handle(&mut self, route: Route, ctx: &mut Context<'_, Self>) -> Result<Count, Stop<Never>> {
        self.0 += 1;
        if route.starts_with('|') {
            ctx.extension::<Arc<Barrier>>().expect("there is one").wait().await;
        }
        let Some((next, rest)) = route.trim_start_matches('|').split_at_checked(1) else {
            return Ok(Ok(self.0));
        };

        let hops = Kind::<Self>::new(ctx.runtime()).with_timeout(10 * LONG);
        Ok(Box::pin(hops.call(next, rest.to_owned())).await.unwrap_or_else(|error| Err(error.to_string())))
    }
}

async fn three_hosts() -> (Vec<ClusterNode>, Kind<Hop>) {
    let nodes = cluster(3, &identity()).await;
    let store = Arc::<Simulated>::default();
    let barrier = Arc::new(Barrier::new(2));
    let builder = || Hosting::<Hop>::on(store.clone()).shards(SHARDS).extension(barrier.clone());
    let hops = join_all(nodes.iter().map(|node| host(builder(), node))).await.remove(0);
    until_spread(&nodes).await;
    (nodes, hops)
}

#[test]
fn a_call_that_leads_back_to_its_handler_fails_without_an_effect_and_names_the_cycle() {
    run(async {
        let (nodes, hops) = three_hosts().await;
        let call = async |key, route: &str| hops.call(key, route.to_owned()).await.expect("a reply");
        assert_eq!(call("a", "bcdef").await, Ok(1));

        let failure = |path| Err(format!("the calls form a cycle: {path}; the call has had no effect"));
        assert_eq!(call("a", "a").await, failure("hop/a -> hop/a"));
        assert_eq!(call("a", "bcdefb").await, failure("hop/f -> hop/b -> hop/c -> hop/d -> hop/e -> hop/f"));
        assert_eq!([call("a", "").await, call("b", "").await], [Ok(4), Ok(3)]);

        let concerns =
            nodes.iter().map(|node| Box::pin(until_concern(node, "calls have formed a cycle: hop/")));
        futures_util::future::select_all(concerns).await;
    });
}

#[test]
fn of_two_handlers_that_call_each_other_at_the_same_time_one_fails() {
    run(async {
        let (_nodes, hops) = three_hosts().await;
        for (one, other) in [("a", "b"), ("c", "d"), ("e", "f")] {
            let replies =
                join_all([hops.call(one, format!("|{other}")), hops.call(other, format!("|{one}"))]).await;
            let mut replies: Vec<_> = replies.into_iter().map(|reply| reply.expect("a reply")).collect();
            replies.sort();
            assert!(matches!(&replies[..], [Ok(2), Err(error)] if error.contains("cycle")), "{replies:?}");
        }
    });
}

#[test]
fn a_crowd_that_waits_for_both_handlers_hides_no_cycle_and_the_withdrawn_call_is_not_abandoned() {
    run(async {
        let node = alone();
        let metrics = Metrics::of(&node);
        let barrier = Arc::new(Barrier::new(3));
        let builder = Hosting::<Hop>::on(Arc::<Simulated>::default()).shards(1);
        let hops = host(builder.extension(barrier.clone()), &node).await;

        let cycle = join_all([hops.call("a", "|b".to_owned()), hops.call("b", "|a".to_owned())]);
        // More than one search visits. They are in the queues of both before the cycle closes.
        let keys: Vec<String> = (0..200).map(|key| key.to_string()).collect();
        let crowd = async {
            until(async || gauge(&node, "live").await == 2).await;
            let calls = keys.iter().zip(["a", "b"].into_iter().cycle());
            join_all(calls.map(|(key, route)| hops.call(key, route.to_owned()))).await
        };
        let close = async {
            until(async || metrics.total("calls") >= 402).await;
            barrier.wait().await;
        };

        let (cycle, crowd, ()) = tokio::join!(cycle, crowd, close);
        assert!(crowd.iter().all(|reply| matches!(reply, Ok(Ok(_)))), "{crowd:?}");
        assert_eq!(cycle.iter().filter(|reply| matches!(reply, Ok(Ok(_)))).count(), 1, "{cycle:?}");
        assert_eq!([metrics.total("cycles"), metrics.total("abandoned")], [1, 0]);
    });
}
