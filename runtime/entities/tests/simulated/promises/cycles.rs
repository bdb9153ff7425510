//! Handlers that call each other.

use futures_util::future::join_all;
use regatta::always;
use regatta_entities::Cause;
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::kind::Kind;
use crate::simulated::rig::{Rig, ms};

/// Counts its calls.
#[derive(Default, Serialize, Deserialize)]
struct Hop(u64);

impl Durable for Hop {
    const KIND: &str = "hop";
    type Event = Never;
}

handlers! {
    Hop {
        calls { Route = "route" }
    }
}

/// The keys that are still to be visited.
type Route = Vec<usize>;

impl Handle<Route> for Hop {
    /// The count of the last entity, or the cycle.
    type Reply = Result<u64, String>;
    type Error = Never;

    async fn handle(
        &mut self,
        route: Route,
        ctx: &mut Context<'_, Self>,
    ) -> Result<Self::Reply, Stop<Never>> {
        self.0 += 1;
        // Long enough for the callers to search for a cycle.
        sleep(ms(30)).await;
        Ok(if route.is_empty() { Ok(self.0) } else { visit(&Kind::new(ctx.runtime()), route).await })
    }
}

pub(super) async fn routes(mut rig: Rig) {
    rig.has_store = rig.random.happens(0.7);
    let hops = rig.host(|it| it).await;
    let mut counts = [0; KEYS];

    for _ in 0..4 {
        let route: Vec<_> =
            (0..=rig.random.below(5)).map(|_| rig.random.below(KEYS as u64) as usize).collect();
        let expected = walk(&route, &mut counts);
        same!(visit(&hops, route).await, expected, "only a call that closes a cycle fails, and names it");
    }

    let size = rig.pick(&[2, 3, KEYS]);
    let begun = Instant::now();
    let replies = join_all((0..size).map(|key| visit(&hops, vec![key, (key + 1) % size]))).await;
    let is_broken = replies.iter().any(Result::is_err) && replies.iter().any(Result::is_ok);
    always!(is_broken && begun.elapsed() < ms(1_000), "a ring of handlers is broken soon", "{replies:?}");
    rig.reports("calls have formed a cycle: hop/").await;

    for (key, reply) in replies.iter().enumerate() {
        let next = (key + 1) % size;
        let more = if reply.is_ok() { 3 } else { 2 };
        same!(visit(&hops, vec![next]).await, Ok(counts[next] + more), "a call in a cycle has no effect");
    }
}

async fn visit(hops: &Kind<Hop>, route: Route) -> Result<u64, String> {
    hops.call(&route[0].to_string(), route[1..].to_vec()).await.map_err(|error| match error.cause() {
        Cause::Cycle(path) if !error.may_have_happened() => path.clone(),
        _ => error.to_string(),
    })?
}

/// What a visit must reply.
fn walk(route: &[usize], counts: &mut [u64]) -> Result<u64, String> {
    for (step, key) in route.iter().enumerate() {
        if let Some(first) = route[..step].iter().position(|earlier| earlier == key) {
            let cycle = route[step - 1..step].iter().chain(&route[first..step]);
            return Err(cycle.map(|key| format!("hop/{key}")).collect::<Vec<_>>().join(" -> "));
        }
        counts[*key] += 1;
    }
    Ok(counts[route[route.len() - 1]])
}

const KEYS: usize = 6;
