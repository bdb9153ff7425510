use super::change::TooMany;
use super::table::OWN;
use super::tests::{name, node};
use super::*;
use crate::id::Pid;
use crate::wire::control;
use proptest::prelude::*;
use std::collections::BTreeMap;

/// Sends `to` everything that its copy of `from` lacks, and returns the changes.
fn catch_up(from: &Names, to: &mut Names) -> Vec<Change> {
    let id = from.owner_state(OWN).id.clone();
    let messages = from.updates_since(&to.copy_version(&id)).unwrap_or_else(|| {
        let (page, mut next) = from.page(None);
        let mut pages = vec![page];
        while let Some(after) = next {
            let (page, more) = from.page(Some(&after));
            pages.push(page);
            next = more;
        }
        pages
    });
    messages
        .into_iter()
        .flat_map(|message| to.handle_update(&id, message, 0).expect("within the bound"))
        .collect()
}

/// The memberships in `to`'s copy of `from`.
fn held(to: &Names, from: &str) -> Vec<(String, u64, u32)> {
    let all = to.number(&node(from)).map_or_else(Vec::new, |number| to.memberships_of(number));
    all.into_iter().map(|(group, serial, count)| (group.to_string(), serial, count)).collect()
}

fn member(group: &str, serial: u64, count: u32) -> Change {
    Change::Member { group: name(group), pid: Pid::new(node("a").incarnation, serial), count }
}

#[test]
fn memberships_follow_changes_and_vanish_with_their_node() {
    let (mut a, mut b) = (Names::new(node("a"), 10), Names::new(node("b"), 10));
    assert!(a.set_membership(name("g"), 1, 1));
    assert!(a.set_membership(name("g"), 1, 2));
    assert!(!a.set_membership(name("g"), 1, 2), "unchanged");
    assert!(!a.set_membership(name("g"), 9, 0), "unchanged");
    a.take_updates();
    assert_eq!(catch_up(&a, &mut b), [member("g", 1, 2)], "only the current state");
    assert_eq!(catch_up(&a, &mut b), []);
    a.set_membership(name("g"), 1, 1);
    a.set_membership(name("h"), 2, 1);
    a.take_updates();
    assert_eq!(catch_up(&a, &mut b), [member("g", 1, 1), member("h", 2, 1)]);
    a.set_membership(name("g"), 1, 0);
    a.take_updates();
    assert_eq!(catch_up(&a, &mut b), [member("g", 1, 0)]);
    assert_eq!(b.peer_gone(&node("a").name), [member("h", 2, 0)]);
    assert_eq!(b.peer_gone(&node("a").name), []);
}

#[test]
fn a_peer_announces_only_its_own_memberships_up_to_a_limit() {
    let mut b = Names::new(node("b"), 3);
    let said = |serial, count| control::GroupMembership { group: "g".into(), serial, count };
    let first = control::Names { memberships: vec![said(1, 1)], version: 1, ..control::Names::default() };
    assert_eq!(b.handle_update(&node("a"), first, 0), Ok(vec![member("g", 1, 1)]));
    let other = control::Names { memberships: vec![said(1, 0)], version: 1, ..control::Names::default() };
    assert_eq!(b.handle_update(&node("c"), other, 0), Ok(vec![]), "that is a process of its own");
    assert_eq!(held(&b, "a"), [("g".to_owned(), 1, 1)]);
    let many = (1..=4).map(|serial| said(serial, 1)).collect();
    let many = control::Names { memberships: many, version: 2, base: 1, ..control::Names::default() };
    assert!(matches!(b.handle_update(&node("a"), many, 0), Err(TooMany { .. })));
}

#[test]
fn a_full_update_covers_names_and_memberships() {
    let (mut a, mut b) = (Names::new(node("a"), 5_000), Names::new(node("b"), 5_000));
    let ghost = control::GroupMembership { group: "ghost".into(), serial: 1, count: 1 };
    let ghost = control::Names { memberships: vec![ghost], version: 1, ..control::Names::default() };
    b.handle_update(&node("a"), ghost, 0).unwrap();
    for n in 0..901 {
        a.claim(name(&format!("n{n}")), n, 0).unwrap();
        a.set_membership(name(&format!("g{}", n % 7)), n, 1 + n as u32 % 3);
    }
    // More changes than are remembered, so a full transfer is needed.
    for turn in 0..5_000 {
        a.set_membership(name("g0"), 0, 1 + turn % 2);
    }
    assert!(a.take_updates().is_none());
    catch_up(&a, &mut b);
    let (version, digest) = a.announced();
    assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
    assert_eq!(held(&b, "a").len(), 901);
    assert!(held(&b, "a").iter().all(|(group, ..)| group != "ghost"));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    /// After any changes and any number of repeated messages, a copy that has caught up equals the original,
    /// including the digest, and the reported changes add up to it.
    #[test]
    fn a_copy_of_memberships_is_exact_after_any_updates(
        changes in prop::collection::vec((0u64..4, 0u64..3, 0u32..3, 0u8..4), 1..60),
    ) {
        let (mut a, mut b) = (Names::new(node("a"), 100), Names::new(node("b"), 100));
        let mut shown: BTreeMap<(String, u64), u32> = BTreeMap::new();
        for (serial, group, count, what) in changes {
            a.set_membership(name(&format!("g{group}")), serial, count);
            // It may hold the name already.
            let _ = a.claim(name(&format!("n{group}")), serial, 0);
            if what == 0 {
                a.process_ended(serial);
            }
            let told = match what {
                1 => b.peer_gone(&node("a").name),
                2 => {
                    a.take_updates();
                    catch_up(&a, &mut b)
                }
                _ => continue,
            };
            for change in told {
                if let Change::Member { group, pid, count } = change {
                    shown.insert((group.to_string(), pid.serial()), count);
                }
            }
            shown.retain(|_, count| *count > 0);
            let all = held(&b, "a").into_iter().map(|(group, serial, count)| ((group, serial), count));
            prop_assert_eq!(&shown, &all.collect());
            if what == 2 {
                let (version, digest) = a.announced();
                prop_assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
                let own: Vec<_> = a.own.memberships().collect();
                let copied = held(&b, "a");
                prop_assert_eq!(own, copied);
            }
        }
    }
}
