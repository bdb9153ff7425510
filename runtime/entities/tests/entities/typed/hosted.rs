//! Typed entities on a host.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use futures_util::future::join_all;
use regatta::server::Codec;
use regatta_entities::store::{OutboxStore, Simulated, Store};
use regatta_entities::typed::{Accepts, Client, Durable, RequestError, Service};
use regatta_entities::{HostError, Start};
use serde_json::json;

use super::bank::{
    Account, Book, Change, Collect, Compare, Outages, Overdrawn, REMIND_AFTER, Show, open, service,
};
use crate::entities::world::{SHORT, alone, ask, gauge, run, until, until_concern};

async fn show(bank: &Client, key: &str) -> Account {
    bank.call(Account::at(key), Show).await.expect("a reply")
}

/// In any order, because timers, effects and replies have none.
async fn until_notes(bank: &Client, key: &str, notes: &[&str]) {
    let expected = BTreeSet::from_iter(notes.iter().copied().map(str::to_owned));
    until(async || BTreeSet::from_iter(show(bank, key).await.notes) == expected).await;
}

#[test]
fn each_request_has_its_own_reply_and_a_rejection_undoes_all() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        let bank = open(&node, &store, &Outages::default()).await;
        assert_eq!(gauge(&node, "shards").await, 2, "`host` waits for the shards");

        let ann = Account::at("ann");
        assert_eq!(bank.call(ann, Book(30)).await, Ok(30));
        assert_eq!(bank.call(ann, Book(-50)).await, Err(RequestError::Rejected(Overdrawn { by: 20 })));
        assert_eq!(bank.call(Account::at("bob"), Compare("ann".to_owned())).await, Ok(-30));

        // The timer of the rejected booking would have replaced this one.
        until_notes(&bank, "ann", &["30 cents", "reminded of 30"]).await;
        until(async || store.backlog(9).await == Ok(0)).await;
        tokio::time::sleep(2 * REMIND_AFTER).await;
        assert_eq!(show(&bank, "ann").await.notes.len(), 2);
        assert_eq!(show(&bank, "auditor").await.cents, 30);

        bank.call(ann, Book(1)).await.expect("a reply");
        let mut feed = bank.kind::<Account>().feed_of("ann", Start::Oldest).await.expect("a feed");
        for cents in [30, 1] {
            assert_eq!(feed.next().await.map(|next| next.event), Ok(Change::Booked(cents)));
        }
    });
}

#[test]
fn without_a_store_a_rejection_is_undone_and_what_needs_a_store_fails() {
    run(async {
        let bank = service()
            .settings(|all| all.extension(Outages::default()))
            .host_in_memory(&alone())
            .await
            .expect("the node hosts");

        let ann = Account::at("ann");
        assert_eq!(bank.call(ann, Book(-5)).await, Err(RequestError::Rejected(Overdrawn { by: 5 })));
        let failed = bank.call(ann, Book(5)).await.expect_err("it sends a message");
        assert!(
            matches!(&failed, RequestError::NotDone(error) if error.to_string().contains("needs a store")),
            "{failed:?}"
        );
        assert_eq!(show(&bank, "ann").await.cents, 0);

        let waited =
            bank.with_timeout(SHORT).wait_until(ann, |_| true).await.expect_err("it reads the store");
        assert!(waited.to_string().contains("is hosted in memory"), "{waited}");
    });
}

#[test]
fn a_rejection_is_an_answer_and_a_failure_is_none() {
    run(async {
        let outages = Outages::default();
        let bank = open(&alone(), &Arc::default(), &outages).await;
        let ann = Account::at("ann");

        let rejected = Err(RequestError::Rejected(Overdrawn { by: 5 }));
        assert_eq!(bank.call_once(ann, "a", Book(-5)).await, rejected);
        outages.0.store(1, SeqCst);
        let failed = bank.call_once(ann, "b", Book(9)).await;
        let reason = "the account `ann` has failed: the rates are away; the call has had no effect";
        assert!(
            matches!(&failed, Err(RequestError::NotDone(error)) if error.to_string() == reason),
            "{failed:?}"
        );

        assert_eq!(bank.call_once(ann, "b", Book(9)).await, Ok(9), "a failure leaves the id unused");
        assert_eq!(bank.call_once(ann, "a", Book(-5)).await, rejected, "a rejection is remembered");

        // The first ask fails once, and the second waits behind it.
        outages.0.store(1, SeqCst);
        let collect =
            async || bank.call(Account::at("bob"), Collect { from: "ann".to_owned(), cents: 6 }).await;
        assert_ne!(collect().await, collect().await, "each id is new");
        until_notes(&bank, "bob", &["ann lacks 3"]).await;
        assert_eq!(show(&bank, "bob").await.cents, 6);
        until_notes(&bank, "ann", &["9 cents", "reminded of 9", "paid to bob"]).await;
        assert_eq!(show(&bank, "ann").await.cents, 3);
    });
}

#[test]
fn a_cancelled_ask_has_an_answer() {
    run(async {
        let node = alone();
        let outages = Outages::default();
        let bank = open(&node, &Arc::default(), &outages).await;

        outages.0.store(u32::MAX, SeqCst);
        bank.call(Account::at("bob"), Collect { from: "ann".to_owned(), cents: 1 }).await.expect("a reply");
        until_concern(&node, "the rates are away").await;
        ask(&node, "entity cancel account/ann --all").await;
        until_notes(&bank, "bob", &["cancelled"]).await;
    });
}

#[test]
fn the_host_refuses_a_client_what_is_for_entities() {
    run(async {
        let node = alone();
        let bank = open(&node, &Arc::default(), &Outages::default()).await;

        for request in [r#"{"gift": 5}"#, r#"{"withdraw": -5}"#] {
            let refusal = ask(&node, &format!("entity call account/ann '{request}'")).await;
            assert!(refusal.contains("only from entities"), "{refusal}");
        }
        assert_eq!(show(&bank, "ann").await, Account::default());

        let booked = ask(&node, r#"entity call account/ann '{"book": 5}'"#).await;
        assert_eq!(show(&bank, "ann").await.cents, 5, "{booked}");
    });
}

#[test]
fn a_request_is_stored_and_sent_by_its_name() {
    let request = Account::wrap(Collect { from: "ann".to_owned(), cents: 5 });
    let sent = Codec::Cbor.decode(&Codec::Cbor.encode(&request).expect("it is encoded"));
    assert_eq!(sent, Ok(json!({ "collect": { "from": "ann", "cents": 5 } })));
}

#[test]
fn what_a_service_lacks_is_named_before_the_store_is_touched() {
    run(async {
        let node = alone();
        let store = Arc::<Simulated>::default();
        let mistake = |hosted: Result<(), HostError>| match hosted {
            Err(HostError::Declaration(text)) => text,
            other => panic!("{other:?}"),
        };

        assert_eq!(
            mistake(Service::new().entity::<Account>().host(&node, store.clone()).await.map(drop)),
            "`account` lists the effect `statement`, which has no function; call `effect` on its `Service`"
        );

        #[derive(serde::Serialize, serde::Deserialize)]
        struct Namesake;
        impl regatta_entities::Effect for Namesake {
            const NAME: &str = "statement";
            type Output = ();
        }
        let other =
            Service::new().entity::<Account>().effect(async |Namesake, _| Err("it is not for accounts"));
        assert!(mistake(other.host(&node, store.clone()).await.map(drop)).contains("has no function"));
        assert_eq!(store.kinds().await.map(|kinds| kinds.len()), Ok(0));
    });
}

#[test]
fn the_settings_of_a_kind_override_those_of_all() {
    run(async {
        let node = alone();
        let service =
            service().settings_of::<Account>(|accounts| accounts.shards(3)).settings(|all| all.shards(5));
        service.host(&node, Simulated::default()).await.expect("the node hosts");
        assert_eq!(gauge(&node, "shards").await, 3);
    });
}

#[test]
fn a_watch_has_each_change_either_in_the_state_or_in_the_feed() {
    const BOOKINGS: i64 = 200;
    run(async {
        let bank = open(&alone(), &Arc::default(), &Outages::default()).await;
        let book = async {
            for _ in 0..BOOKINGS {
                bank.call(Account::at("ann"), Book(1)).await.expect("a reply");
            }
            bank.call(Account::at("ann"), Book(0)).await.expect("a reply");
        };

        let watch = async |number: u64| {
            tokio::time::sleep(std::time::Duration::from_millis(7 * number)).await;
            let (Account { mut cents, .. }, mut feed) =
                bank.kind::<Account>().watch("ann").await.expect("a state");
            let began_at = cents;
            while began_at < BOOKINGS && feed.next().await.expect("an event").event == Change::Booked(1) {
                cents += 1;
            }
            assert_eq!(cents, BOOKINGS, "it began at {began_at}");
            began_at
        };
        let ((), starts) = tokio::join!(book, join_all((0..40).map(watch)));
        assert!(starts.iter().any(|start| (1..BOOKINGS).contains(start)), "none began among the bookings");
    });
}
