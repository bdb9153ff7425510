//! What is the same stays the same, and what differs stays apart, however it is encoded.

use std::collections::BTreeMap;
use std::marker::PhantomData;

use regatta_entities::Cause;
use regatta_entities::store::{Postgres, Sqlite, Store};
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};

use super::wallets::{Balances, Order, balances, same, wallets_on};
use crate::entities::postgres::Server;
use crate::entities::world::{LONG, alone, host, run, until_ok};
use crate::kind::Hosting;

/// `released` shows the same for an id that a release has stored.
#[test]
fn a_request_that_is_repeated_through_another_build_gets_its_first_reply() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Sqlite::open(folder.path().join("tills.db")).expect("it opens");
    let new_pay = |cents, note: Option<&str>| NewPay { cents, note: note.map(str::to_owned) };

    run(async {
        let node = alone();
        let old = host(Hosting::<Till<OldPay>>::on(store.clone()).shards(1), &node).await;
        assert_eq!(old.call_once("ann", "order-1", OldPay { cents: 30 }).await, Ok(1));
        node.leave(LONG).await;

        let node = alone();
        let new = host(Hosting::<Till<NewPay>>::on(store.clone()).shards(1), &node).await;
        assert_eq!(new.call_once("ann", "order-1", new_pay(30, None)).await, Ok(1));
        for other in [new_pay(31, None), new_pay(30, Some("a gift"))] {
            let error = new.call_once("ann", "order-1", other).await.expect_err("the request differs");
            assert!(matches!(error.cause(), Cause::IdReused), "{error}");
        }
        assert_eq!(
            new.call_once("ann", "order-2", new_pay(40, None)).await,
            Ok(2),
            "none of these was handled"
        );
        node.leave(LONG).await;

        let node = alone();
        let old = host(Hosting::<Till<OldPay>>::on(store).shards(1), &node).await;
        assert_eq!(old.call_once("ann", "order-2", OldPay { cents: 40 }).await, Ok(2));
        assert_eq!(old.call("ann", OldPay { cents: 50 }).await, Ok(3));
    });
}

#[test]
fn keys_with_a_zero_byte_keep_their_own_rows_in_sqlite() {
    let folder = tempfile::tempdir().expect("a folder");
    run(keys_stay_apart(Sqlite::open(folder.path().join("wallets.db")).expect("it opens")));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn keys_with_a_zero_byte_keep_their_own_rows_in_postgres() {
    let server = Server::start();
    run(keys_stay_apart(Postgres::new(&server.url()).expect("settings")));
}

async fn keys_stay_apart(store: impl Store + Clone) {
    let node = alone();
    let builder = wallets_on(store.clone()).shards(2);
    let wallets = host(builder.projection::<Balances<1>>(), &node).await;

    // A zero byte, and what it could be cut to, replaced by or escaped as.
    let keys = ["ann\0", "ann", "ann\0e", "ann\u{fffd}", "ann\u{ffff}", "ann\u{ffff}\u{fffe}"];
    let mut expected = BTreeMap::from_iter(keys.map(str::to_owned).into_iter().zip(1..));
    for (key, cents) in &expected {
        wallets.call(key, Order::Credit(*cents)).await.expect("the key is valid");
    }
    until_ok(async || same("the table", &balances::<1>(&wallets, &store).await?, &expected)).await;

    wallets.erase("ann\0").await.expect("it is erased");
    expected.remove("ann\0");
    until_ok(async || same("the table", &balances::<1>(&wallets, &store).await?, &expected)).await;
}

/// Counts payments, in the build whose request is a `P`.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
struct Till<P>(u64, PhantomData<fn() -> P>);

#[derive(Serialize, Deserialize)]
struct OldPay {
    cents: u64,
}

#[derive(Serialize, Deserialize)]
struct NewPay {
    cents: u64,
    note: Option<String>,
}

impl<P> Default for Till<P> {
    fn default() -> Self {
        Self(0, PhantomData)
    }
}

macro_rules! till {
    ($pay:ident) => {
        impl Durable for Till<$pay> {
            const KIND: &str = "till";
            type Event = Never;
        }

        handlers! { Till<$pay> { calls { $pay = "pay" } } }

        impl Handle<$pay> for Till<$pay> {
            type Reply = u64;
            type Error = Never;

            async fn handle(&mut self, _: $pay, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
                self.0 += 1;
                Ok(self.0)
            }
        }
    };
}

till!(OldPay);
till!(NewPay);
