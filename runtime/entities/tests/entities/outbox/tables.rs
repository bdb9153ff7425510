//! A table belongs to one projection.

use std::marker::PhantomData;
use std::sync::Arc;

use regatta_entities::store::{SharedStore, Simulated, Sql, Store};
use regatta_entities::typed::{Durable, Service, handlers};
use regatta_entities::{HostError, Projection};
use serde::{Deserialize, Serialize};

use super::wallets::{Balances, Order, Wallet, mail, wallets_on};
use crate::entities::world::{alone, host, run};
use crate::kind::Hosting;

#[test]
fn two_projections_with_one_table_are_refused_before_the_store_is_touched() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();

        let builder = wallets_on(store.clone()).shards(1);
        let hosted = builder.projection::<Balances<1>>().projection::<Rival<Wallet>>().host(&node).await;
        assert_eq!(hosted.err(), Some(HostError::Declaration(refusal("wallet"))));

        let service = Service::new().effect(mail).projection::<Balances<1>>().projection::<Rival<Till>>();
        let hosted = service.host(&node, store.clone()).await;
        assert_eq!(hosted.err(), Some(HostError::Declaration(refusal("till"))));
        assert_eq!(store.kinds().await.map(|kinds| kinds.len()), Ok(0));
    });
}

#[test]
fn a_table_of_another_service_is_refused_and_keeps_its_rows() {
    run(async {
        let node = alone();
        let store = SharedStore::new(Simulated::default());
        let builder = wallets_on(store.clone()).shards(1);
        let wallets = host(builder.projection::<Balances<1>>(), &node).await;
        let tables = wallets.tables::<Balances<1>>(store.clone());
        wallets.call("ann", Order::Credit(5)).await.expect("a reply");
        tables.wait_for_key("ann").await.expect("it is projected");

        let tills = Hosting::<Till>::on(store).shards(1);
        let hosted = tills.projection::<Rival<Till>>().host(&node).await;
        assert_eq!(hosted.err(), Some(HostError::Projection(refusal("till"))));

        let rows: Vec<Row> = tables.fetch(Sql::new("SELECT cents FROM {balances}")).await.expect("rows");
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.cents)), [5]);
    });
}

fn refusal(kind: &str) -> String {
    format!(
        "the projection `{kind}/rival` lists the table `balances`, which belongs to the projection `wallet/balances`; \
         rename the table, and raise the `VERSION` of `{kind}/rival`"
    )
}

#[derive(Deserialize)]
struct Row {
    cents: i64,
}

#[derive(Default, Serialize, Deserialize)]
struct Till;

impl Durable for Till {
    const KIND: &str = "till";
    type Event = i64;
}

handlers! { Till {} }

/// It lists the table of `Balances`.
struct Rival<E>(PhantomData<E>);

impl<E: Durable> Projection for Rival<E> {
    const NAME: &'static str = "rival";
    const TABLES: &'static [&'static str] = &["balances"];
    type Entity = E;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("CREATE TABLE {balances} (owner text PRIMARY KEY, cents bigint)")]
    }

    fn state(_: &str, _: E) -> Vec<Sql> {
        Vec::new()
    }

    fn event(_: &str, _: E::Event) -> Vec<Sql> {
        Vec::new()
    }
}
