//! The examples of `docs/PATTERNS.md` without faults: each result, and the ledger's SQL in PostgreSQL.

use futures_util::future::join_all;
use regatta_entities::store::{SharedStore, Simulated};

use super::postgres::Server;
use super::roster::replica;
use super::world::{LONG, identity, run, until, until_ok};
use crate::patterns::account::Refusal;
use crate::patterns::email::set_email;
use crate::patterns::transfer::{IdIsTaken, Status, Terms, transfer};
use crate::patterns::{ACCOUNTS, audit_addresses, audit_money, ledger, open_accounts, service};

async fn gives_each_result(store: SharedStore) {
    let node = replica("n0", &identity(), &store);
    let client = service().host(&node, store.clone()).await.expect("the node hosts").with_timeout(LONG);
    open_accounts(&client).await.expect("they open");

    for (id, from, to, cents, result) in [
        ("1", "ann", "bob", 70, Ok(Status::Done)),
        ("1", "ann", "bob", 70, Ok(Status::Done)),
        ("1", "ann", "bob", 71, Err(IdIsTaken.into())),
        ("2", "ann", "bob", 70, Ok(Status::Refused(Refusal::TooLittleMoney))),
        ("3", "bob", "nobody", 5, Ok(Status::Refused(Refusal::NoSuchAccount))),
        ("4", "nobody", "bob", 5, Ok(Status::Refused(Refusal::NoSuchAccount))),
    ] {
        let terms = Terms { from: from.to_owned(), to: to.to_owned(), cents };
        assert_eq!(transfer(&client, id, terms).await, result, "{id}");
    }
    let ledger = ledger(&client, store);
    until_ok(async || audit_money(&client, &ledger).await).await;

    let results = join_all(ACCOUNTS.map(|user| set_email(&client, user, " Tea@example.com"))).await;
    let winners: Vec<_> = ACCOUNTS.iter().zip(results).filter(|(_, result)| *result == Ok(true)).collect();
    let [(winner, _)] = winners[..] else { panic!("one of them gets the address: {winners:?}") };
    assert_eq!(set_email(&client, winner, "tea@example.com").await, Ok(true));
    assert_eq!(set_email(&client, "dan", "tea@example.com").await, Ok(false));

    assert_eq!(set_email(&client, winner, "milk@example.com").await, Ok(true));
    until(async || set_email(&client, "dan", "tea@example.com").await == Ok(true)).await;
    until_ok(async || audit_addresses(&client).await).await;
}

#[test]
fn a_transfer_and_a_claim_give_each_of_their_results() {
    run(gives_each_result(SharedStore::new(Simulated::default())));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn they_do_so_on_postgres_too() {
    let server = Server::start();
    run(async { gives_each_result(SharedStore::connect(&server.url()).expect("a store")).await });
}

#[test]
fn the_page_shows_the_code_that_is_tested() {
    let code = [
        include_str!("../patterns/transfer.rs"),
        include_str!("../patterns/email.rs"),
        include_str!("../patterns/ledger.rs"),
    ];
    let code = code.concat().replace("pub(crate) ", "");
    let blocks = include_str!("../../../../docs/PATTERNS.md").split("```").skip(1).step_by(2);

    let quotes: Vec<_> = blocks.filter_map(|block| block.strip_prefix("rust,ignore\n")).collect();
    assert!(!quotes.is_empty());
    for quote in quotes {
        assert!(code.contains(quote), "no example has:\n{quote}");
    }
}
