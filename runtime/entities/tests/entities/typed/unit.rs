//! Handlers without a node.

use regatta_entities::typed::{AskError, Durable, Failure, Stop, TestEntity};

use super::bank::{
    Account, Book, Change, Collect, Compare, Gift, Outages, Overdrawn, REMIND_AFTER, Remind, Statement,
    Withdraw,
};

#[tokio::test]
async fn a_test_sees_the_messages_effects_events_and_timers_of_a_handler() {
    let mut ann = TestEntity::<Account>::new("ann");
    assert_eq!(ann.call(Book(30)).await, Ok(30));

    assert_eq!(ann.take_sent::<Account, _>(), [("auditor".to_owned(), Gift(30))]);
    assert_eq!(ann.take_events(), [Change::Booked(30)]);
    assert_eq!(ann.effects::<Statement>(), [Statement(30)]);
    assert_eq!(ann.timer(), Some((REMIND_AFTER, Remind(30))));
    assert_eq!((ann.take_sent::<Account, Gift>(), ann.take_events()), (vec![], vec![]));

    ann.advance(REMIND_AFTER / 2).await.expect("nothing fires");
    assert_eq!(ann.timer(), Some((REMIND_AFTER / 2, Remind(30))));
    ann.advance(REMIND_AFTER).await.expect("it fires");
    ann.finish::<Statement>(Ok("printed".to_owned())).await.expect("it is handled");
    assert_eq!(ann.state().notes, ["reminded of 30", "printed"]);
    assert_eq!((ann.timer::<Remind>(), ann.effects::<Statement>()), (None, vec![]));
}

#[tokio::test]
async fn an_error_undoes_a_handler() {
    let mut ann = TestEntity::<Account>::new("ann").extension(Outages(std::sync::Arc::new(1.into())));
    assert_eq!(ann.call(Book(5)).await, Err(Stop::failed("the rates are away")));
    assert_eq!(ann.call(Book(-5)).await, Err(Stop::Rejected(Overdrawn { by: 5 })));
    let bad_key = ann.call(Collect { from: String::new(), cents: 1 }).await;
    assert_eq!(bad_key, Err(Stop::failed("it uses a key of 0 bytes; use 1 to 512")));

    assert_eq!(*ann.state(), Account::default());
    assert_eq!(
        (ann.timer::<Remind>(), ann.effects::<Statement>(), ann.take_events()),
        (None, vec![], vec![])
    );

    ann.call(Book(5)).await.expect("a reply");
    let given_up = Failure::new("the effect was given up, and may have happened: no ink");
    assert_eq!(ann.finish::<Statement>(Err("no ink")).await, Err(given_up));
    assert_eq!(ann.effects::<Statement>(), [Statement(5)], "its result is still to be handled");
}

#[tokio::test]
async fn a_test_plays_the_other_entities() {
    let rich = Account { cents: 70, notes: Vec::new() };
    let mut bob = TestEntity::<Account>::new("bob").beside(Account::at("ann"), &rich);
    assert_eq!(bob.call(Compare("ann".to_owned())).await, Ok(-70));

    for cents in [4, 9] {
        bob.call(Collect { from: "ann".to_owned(), cents }).await.expect("a reply");
    }
    bob.answer::<Account, Withdraw>(Ok(())).await.expect("it is handled");
    assert_eq!(bob.asks::<Account, _>(), [("ann".to_owned(), Withdraw(9))]);
    bob.answer::<Account, Withdraw>(Err(AskError::Rejected(Overdrawn { by: 2 })))
        .await
        .expect("it is handled");
    assert_eq!(bob.receive(Account::at("eve"), Withdraw(1)).await, Ok(()));

    assert_eq!(
        *bob.state(),
        Account { cents: 3, notes: vec!["ann lacks 2".to_owned(), "paid to eve".to_owned()] }
    );
}

#[tokio::test]
#[should_panic = "the account has no open ask `withdraw` to the kind `account`"]
async fn a_test_cannot_answer_what_was_not_asked() {
    let _never = TestEntity::<Account>::new("bob").answer::<Account, Withdraw>(Ok(())).await;
}
