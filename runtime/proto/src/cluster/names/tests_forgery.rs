//! Withdrawals of other nodes' names: forged ones are counted, honest ones never.

use proptest::prelude::*;

use super::table::Names;
use super::tests::{name, node};
use crate::wire::control;

const NAMES: [&str; 3] = ["x", "y", "z"];

/// A node that has claimed all of [`NAMES`] before any other.
fn holder() -> Names {
    let mut names = Names::new(node("a"), 10);
    for text in NAMES {
        names.claim(name(text), 1, 0).unwrap();
    }
    names
}

#[test]
fn a_withdrawal_needs_a_version_for_its_claim() {
    let (mut a, mut b) = (holder(), Names::new(node("b"), 10));
    b.claim(name("x"), 1, 9).unwrap();
    a.handle_update(&node("b"), b.take_updates().unwrap().remove(0), 0).unwrap();
    for (text, version, all, forged) in
        [("x", 2, false, 0), ("y", 2, false, 1), ("y", 3, false, 0), ("y", 3, true, 1), ("free", 2, false, 0)]
    {
        let update =
            control::Names { withdrawn: vec![text.into()], base: 1, version, all, ..Default::default() };
        assert_eq!(a.forged_withdrawals(&node("b"), &update), forged, "{update:?}");
    }
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Claim,
    Withdraw,
    Announce,
    Page,
    Heartbeat,
    Deliver,
    Reconnect,
    Deny,
    Down,
}

proptest! {
    #[test]
    fn no_withdrawal_of_an_honest_node_is_a_forgery(steps in steps()) {
        let (mut a, mut b, peer) = (holder(), Names::new(node("b"), 10), node("b"));
        let mut stream = Vec::new();
        for (step, text) in steps {
            match step {
                Step::Claim => drop(b.claim(name(text), 1, 9)),
                Step::Withdraw => drop(b.withdraw(text, 1)),
                Step::Announce => stream.extend(b.take_updates().unwrap()),
                Step::Page => stream.push(b.page(None).0),
                Step::Heartbeat => {
                    let (version, digest) = b.announced();
                    a.needs_resync(&peer, version, digest, &mut Vec::new());
                }
                Step::Deliver => {
                    for update in stream.drain(..) {
                        prop_assert_eq!(a.forged_withdrawals(&peer, &update), 0, "{:?}", update);
                        a.handle_update(&peer, update, 0).unwrap();
                    }
                }
                Step::Reconnect => {
                    let missing = b.updates_since(&a.copy_version(&peer));
                    stream = missing.unwrap_or_else(|| vec![b.page(None).0]);
                }
                Step::Deny => drop(a.retain(&peer, |kept| kept != text)),
                Step::Down => drop(a.peer_gone(&peer.name)),
            }
        }
    }
}

fn steps() -> impl Strategy<Value = Vec<(Step, &'static str)>> {
    use Step::*;
    let step =
        prop::sample::select(&[Claim, Withdraw, Announce, Page, Heartbeat, Deliver, Reconnect, Deny, Down]);
    prop::collection::vec((step, prop::sample::select(&NAMES)), 0..400)
}
