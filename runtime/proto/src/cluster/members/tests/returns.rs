//! Peers learn of a lost member that returns, if they may not know it.

use super::*;

/// Node `b`, which has lost the voter `a`.
fn lost_a(now: Instant) -> Members {
    let mut members = members();
    members.connection_up(&node("a", 5), 1, addr(1), now);
    members.handle_gossip(&node("a", 5), &says(vec![member("a", 5, 1)]), now);
    members.connection_down(&node("a", 5), 1, Loss::Down, false, now);
    members.take_updates(now + ANNOUNCE_DELAY);
    members
}

fn meet_a_peer(members: &mut Members, now: Instant) {
    members.connection_up(&node("c", 1), 2, addr(3), now);
    let introduction = members.introduction(&node("c", 1).name, now);
    assert!(introduction[0].members.iter().all(|member| member.node != "a"), "a lost member is left out");
}

/// Whether the next updates say that `a` is a member.
fn announces_a(members: &mut Members, now: Instant) -> bool {
    let updates = members.take_updates(now + ANNOUNCE_DELAY);
    updates.iter().any(|(_, member)| member.node == "a" && !member.left)
}

fn announces_a_with_view(members: &mut Members, now: Instant, incarnation: u64) -> bool {
    members.announce_returned(now, || [Incarnation::from_raw(incarnation)].into());
    announces_a(members, now)
}

#[test]
fn a_member_that_connects_again_is_announced_only_if_a_peer_came_while_it_was_down() {
    for has_new_peer in [false, true] {
        let now = start();
        let mut members = lost_a(now);
        if has_new_peer {
            meet_a_peer(&mut members, now);
        }

        members.connection_up(&node("a", 5), 3, addr(1), now);
        assert_eq!(announces_a(&mut members, now), has_new_peer);
    }
}

#[test]
fn a_member_that_returns_to_other_nodes_is_announced_once() {
    let now = start();
    let mut members = lost_a(now);
    meet_a_peer(&mut members, now);

    assert!(!announces_a_with_view(&mut members, now, 6), "it is not in the view");
    assert!(announces_a_with_view(&mut members, now, 5));
    assert!(!announces_a_with_view(&mut members, now, 5), "each announcement makes the peers dial");
}

#[test]
fn a_forgotten_member_is_announced_when_it_has_been_discovered_anew() {
    let mut now = start();
    let mut members = lost_a(now);
    members.forget("a", now).unwrap();
    meet_a_peer(&mut members, now);
    assert!(!announces_a_with_view(&mut members, now, 5), "it still counts as left");

    with_view(&mut members, &mut now, 10, 5);
    assert!(announces_a_with_view(&mut members, now, 5));
}

#[test]
fn a_voter_that_a_minority_has_kept_for_longer_than_its_peers_is_announced() {
    let mut now = start();
    let mut members = lost_a(now);
    let end = now + 2 * DAY;
    dials(&mut members, &mut now, end);

    members.connection_up(&node("a", 5), 3, addr(1), now);
    assert!(announces_a(&mut members, now));
}
