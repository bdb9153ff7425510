//! What the counters of effects and of the store count.

use std::sync::Arc;
use std::time::Duration;

use regatta_entities::store::{Simulated, Sql};
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnEffect, Stop, handlers};
use regatta_entities::{Effect, EffectAttempt, EffectError, Projection};
use serde::{Deserialize, Serialize};

use super::wallets::{Changed, Wallet, wallets_on};
use crate::entities::world::{Metrics, alone, alone_with_clock, ask, host, run, until};
use crate::kind::Hosting;

#[derive(Serialize, Deserialize)]
struct Charge;

impl Effect for Charge {
    const NAME: &'static str = "charge";
    const DEADLINE: Duration = Duration::from_secs(120);
    type Output = ();
}

#[derive(Default, Serialize, Deserialize)]
struct Order {
    has_result: bool,
}

/// Whether to request the effect. The reply is whether the effect has its result.
type Charges = bool;

impl Durable for Order {
    const KIND: &str = "order";
    type Event = Never;
}

handlers! {
    Order {
        calls { Charges = "charge" }
        effects { Charge }
    }
}

impl Handle<Charges> for Order {
    type Reply = bool;
    type Error = Never;

    async fn handle(&mut self, charges: Charges, ctx: &mut Context<'_, Self>) -> Result<bool, Stop<Never>> {
        if charges {
            ctx.effect(Charge);
        }
        Ok(self.has_result)
    }
}

impl OnEffect<Charge> for Order {
    async fn on_effect(
        &mut self,
        _: Charge,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.has_result = true;
        Ok(())
    }
}

/// The counts of attempts, and of those that failed.
fn counts(metrics: &Metrics) -> [u64; 2] {
    let page = metrics.page();
    ["regatta_outbox_effects_total{", "regatta_outbox_effect_failures_total{"].map(|series| {
        let line = page.lines().find(|line| line.starts_with(series)).expect("there is such a counter");
        line.rsplit(' ').next().and_then(|value| value.parse().ok()).expect("it has a value")
    })
}

/// Lets the deadline of an effect pass after one failed attempt, and returns the counts.
async fn counts_after_deadline(is_paused: bool) -> [u64; 2] {
    let (node, clock) = alone_with_clock();
    let metrics = Metrics::of(&node);
    let builder = Hosting::<Order>::on(Arc::<Simulated>::default()).shards(1);
    let builder = builder.effect(|_: Charge, attempt: EffectAttempt| async move {
        attempt.retry_after(Duration::from_secs(60));
        Err::<(), _>("try later".to_owned())
    });
    let orders = host(builder, &node).await;

    orders.call("k", true).await.expect("a reply");
    until(async || ask(&node, "entity waiting order").await.contains("try later")).await;
    if is_paused {
        assert!(ask(&node, "entity pause order charge").await.contains("paused the effect"));
    }

    clock.skip(Charge::DEADLINE);
    until(async || orders.call("k", false).await.expect("a reply")).await;
    counts(&metrics)
}

#[test]
fn an_effect_that_passes_its_deadline_while_it_waits_counts_as_no_attempt() {
    run(async { assert_eq!(counts_after_deadline(false).await, [1, 1]) });
}

#[test]
fn an_effect_that_passes_its_deadline_while_it_is_paused_counts_as_no_attempt() {
    run(async { assert_eq!(counts_after_deadline(true).await, [1, 1]) });
}

/// Its second reset fails, because the table exists.
struct BuiltOnce;

impl Projection for BuiltOnce {
    const NAME: &'static str = "once";
    type Entity = Wallet;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("CREATE TABLE once (owner text)")]
    }

    fn state(_: &str, _: Wallet) -> Vec<Sql> {
        Vec::new()
    }

    fn event(_: &str, _: Changed) -> Vec<Sql> {
        Vec::new()
    }
}

#[test]
fn a_transaction_of_a_projection_that_fails_is_one_error_of_the_store() {
    run(async {
        let node = alone();
        let metrics = Metrics::of(&node);
        let store = Arc::<Simulated>::default();
        let builder = wallets_on(store.clone()).shards(1).projection::<BuiltOnce>();
        let tables = host(builder, &node).await.tables::<BuiltOnce>(store);
        tables.wait_for_key("ann").await.expect("it is built");
        assert_eq!(metrics.total("store_errors"), 0);

        assert!(ask(&node, "entity rebuild wallet once").await.contains("already exists"));
        assert_eq!(metrics.total("store_errors"), 1);
    });
}
