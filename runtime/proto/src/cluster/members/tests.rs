//! Which members are known, announced and dialled.

mod returns;

use super::dials::WANTED_FOR;
use super::entry::ADDRS_MAX;
use super::gossip::ANNOUNCE_DELAY;
use super::table::REPORTED_ADDR_TTL;
use super::*;
use crate::id::{Incarnation, NodeId, NodeName};
use crate::limits::CONTROL_FRAME_BYTES_MAX;
use crate::wire::{address, control};
use prost::Message;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

const DAY: Duration = Duration::from_secs(24 * 3_600);
const ANY: AddressFamilies = AddressFamilies { v4: true, v6: true };

fn start() -> Instant {
    #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
    Instant::now()
}

fn node(name: &str, incarnation: u64) -> NodeId {
    NodeId { name: NodeName::new(name).unwrap(), incarnation: Incarnation::from_raw(incarnation) }
}

fn addr(last: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, last], 4_000))
}

fn member(name: &str, incarnation: u64, last: u8) -> control::Member {
    control::Member {
        node: name.into(),
        incarnation,
        version: 1,
        addrs: vec![address::bytes(&addr(last))],
        ..control::Member::default()
    }
}

fn says(members: Vec<control::Member>) -> control::Members {
    control::Members { members }
}

/// Node `b`, which knows no other node.
fn members() -> Members {
    Members::new(node("b", 1), MembershipConfig::default(), ANY, 10, DAY)
}

/// Runs until `end` while every dial fails. Returns the dials: time, name and address.
fn dials(members: &mut Members, now: &mut Instant, end: Instant) -> Vec<(Instant, String, SocketAddr)> {
    let mut dials = Vec::new();
    while let Some(due) = members.next_due().filter(|due| *due <= end) {
        *now = due.max(*now);
        members.take_updates(*now);
        while let Some((name, addr)) = members.next_dial(*now) {
            dials.push((*now, name.to_string(), addr));
            members.dial_ended(&name, false, *now + Duration::from_secs(1));
        }
    }
    *now = end;
    dials
}

fn status(members: &Members, name: &str) -> Option<MemberStatus> {
    members.all().find(|member| member.id.name.as_str() == name).map(|member| member.status)
}

#[test]
fn a_member_votes_by_the_hello_of_its_latest_start() {
    for (hidden, sparse) in [(true, false), (false, true)] {
        let (mut members, now) = (members(), start());
        let name = node("a", 1).name;
        members.connection_up(&node("a", 1), 1, addr(1), now);
        members.handle_hello(&name, hidden, sparse);
        assert_eq!(members.voters(now, DAY), 1);

        members.connection_up(&node("a", 2), 2, addr(1), now);
        members.handle_hello(&name, false, false);
        assert_eq!(members.voters(now, DAY), 2, "before its row has arrived");
    }
}

#[test]
fn a_discovered_member_is_dialled_and_announced_once_it_is_verified() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(
        &node("a", 1),
        &says(vec![member("a", 1, 1), member("c", 1, 3), member("b", 9, 9)]),
        now,
    );
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 1, 3)]), now);
    now += ANNOUNCE_DELAY;
    let told: Vec<(String, String)> =
        members.take_updates(now).into_iter().map(|(from, member)| (from.to_string(), member.node)).collect();
    assert_eq!(told, [("a".into(), "a".into())]);
    let end = now + Duration::from_millis(400);
    let dials = dials(&mut members, &mut now, end);
    assert_eq!(dials.iter().map(|(_, name, at)| (name.as_str(), *at)).collect::<Vec<_>>(), [("c", addr(3))]);
    assert_eq!(status(&members, "c"), Some(MemberStatus::Discovered), "gossip does not connect a member");
    assert_eq!(members.voters(now, DAY), 2);
    members.connection_up(&node("c", 1), 2, addr(3), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("c", 1, 3)]), now);
    assert_eq!(members.take_updates(now + ANNOUNCE_DELAY), [(node("c", 1).name, member("c", 1, 3))]);
    assert_eq!(members.voters(now, DAY), 3);
}

#[test]
fn a_lost_node_is_dialled_about_once_a_second_and_forgotten_after_a_day() {
    let (mut members, mut now) = (members(), start());
    let start = now;
    // A majority is connected.
    members.connection_up(&node("c", 1), 9, addr(3), now);
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    let minute = dials(&mut members, &mut now, start + Duration::from_secs(60));
    assert!((28..=70).contains(&minute.len()), "attempts of a second, pauses of up to one: {}", minute.len());
    dials(&mut members, &mut now, start + Duration::from_secs(660));
    let hour = dials(&mut members, &mut now, start + Duration::from_secs(660 + 3_600));
    assert!((110..=240).contains(&hour.len()), "about twice a minute: {}", hour.len());
    assert_eq!(status(&members, "a"), Some(MemberStatus::Down));
    let rest = dials(&mut members, &mut now, start + 2 * DAY);
    assert!(rest.last().is_some_and(|(at, _, _)| *at <= start + DAY));
    assert_eq!(status(&members, "a"), None);
}

#[test]
fn many_lost_nodes_are_forgotten_on_time_although_they_are_dialled_rarely() {
    const HOUR: Duration = Duration::from_secs(3_600);
    let start = start();
    let mut members = Members::new(node("b", 1), MembershipConfig::default(), ANY, 100, HOUR);
    // A majority stays connected.
    for number in 0..50 {
        let id = node(&format!("n{number:02}"), 1);
        members.connection_up(&id, number, addr(number as u8 + 1), start);
        if number < 20 {
            members.connection_down(&id, number, Loss::Down, false, start);
        }
    }

    let mut now = start;
    let dials = dials(&mut members, &mut now, start + HOUR + Duration::from_secs(31));
    let count = |name: &str| dials.iter().filter(|(_, to, _)| to == name).count();
    assert!(count("n00") < 70 && count("n19") > 400, "{} and {}", count("n00"), count("n19"));
    assert_eq!(members.all().count(), 30);
}

#[test]
fn a_member_that_left_returns_only_with_a_later_incarnation() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 5), 1, addr(1), now);
    members.handle_gossip(&node("a", 5), &says(vec![member("a", 5, 1)]), now);
    members.connection_down(&node("a", 5), 1, Loss::Left, false, now);
    members.connection_up(&node("c", 1), 2, addr(3), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("a", 5, 1), member("a", 4, 1)]), now);
    let end = now + Duration::from_secs(60);
    assert_eq!(dials(&mut members, &mut now, end), []);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Left));
    members.handle_gossip(&node("c", 1), &says(vec![member("a", 6, 7)]), now);
    let end = now + Duration::from_secs(1);
    let dials = dials(&mut members, &mut now, end);
    assert!(
        !dials.is_empty() && dials.iter().all(|(_, name, at)| name == "a" && *at == addr(7)),
        "{dials:?}"
    );
}

#[test]
fn gossip_that_a_node_left_ends_dials_but_not_its_connection() {
    let (mut members, mut now) = (members(), start());
    let left = |name| says(vec![control::Member { left: true, ..member(name, 1, 1) }]);
    for (name, generation) in [("a", 1), ("c", 2)] {
        members.connection_up(&node(name, 1), generation, addr(1), now);
        members.handle_gossip(&node("d", 1), &left(name), now);
        assert_eq!(status(&members, name), Some(MemberStatus::Up), "it speaks for itself");
    }
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    members.handle_gossip(&node("d", 1), &left("a"), now);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Left));
    let end = now + Duration::from_secs(60);
    assert_eq!(dials(&mut members, &mut now, end), []);
}

#[test]
fn a_member_that_moved_is_announced_with_its_new_address() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(&node("a", 1), &says(vec![member("a", 1, 1)]), now);
    now += ANNOUNCE_DELAY;
    assert_eq!(members.take_updates(now).len(), 1);
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    members.connection_up(&node("a", 1), 2, addr(1), now);
    now += ANNOUNCE_DELAY;
    assert_eq!(members.take_updates(now), [], "its address is unchanged");
    members.connection_down(&node("a", 1), 2, Loss::Down, false, now);
    members.connection_up(&node("a", 1), 3, addr(9), now);
    now += ANNOUNCE_DELAY;
    let told = members.take_updates(now);
    assert_eq!(told.len(), 1);
    assert_eq!(
        (&told[0].1.addrs[..], &told[0].1.seen),
        (&[address::bytes(&addr(1))][..], &address::bytes(&addr(9)))
    );
    let newcomers = members.introduction(&NodeName::new("c").unwrap(), now);
    assert_eq!(newcomers[0].members[1], told[0].1, "newcomers too");
}

#[test]
fn a_lost_node_is_dialled_at_the_address_that_others_report() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("c", 1), 1, addr(3), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("c", 1, 3)]), now);
    members.connection_down(&node("c", 1), 1, Loss::Down, false, now);
    let end = now + Duration::from_secs(5);
    let in_vain = dials(&mut members, &mut now, end);
    assert!(in_vain.iter().all(|(_, _, at)| *at == addr(3)), "{in_vain:?}");
    let moved = control::Member { seen: address::bytes(&addr(9)), ..member("c", 1, 3) };
    members.handle_gossip(&node("a", 1), &says(vec![moved]), now);
    // That another member has not found it yet means nothing.
    members.handle_gossip(&node("d", 1), &says(vec![member("c", 1, 3)]), now);
    let end = now + Duration::from_secs(5);
    let found = dials(&mut members, &mut now, end);
    assert!([3, 9].iter().all(|last| found.iter().any(|(_, _, at)| *at == addr(*last))), "{found:?}");
    let retold = members.introduction(&node("e", 1).name, now);
    assert!(
        retold[0].members.iter().all(|member| member.seen.is_empty()),
        "only a connected member reports the address"
    );
}

#[test]
fn a_reported_address_is_kept_until_the_dead_connection_ends() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("c", 1), 1, addr(3), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("c", 1, 3)]), now);
    let moved = control::Member { seen: address::bytes(&addr(9)), ..member("c", 1, 3) };
    members.handle_gossip(&node("a", 1), &says(vec![moved]), now);
    assert_eq!(status(&members, "c"), Some(MemberStatus::Up));
    now += Duration::from_secs(1);
    members.connection_down(&node("c", 1), 1, Loss::Down, false, now);
    let end = now + Duration::from_secs(1);
    let found = dials(&mut members, &mut now, end);
    assert_eq!(found[0].2, addr(9), "{found:?}");
    // An old sighting means nothing.
    members.connection_up(&node("c", 1), 2, addr(3), now);
    let moved = control::Member { seen: address::bytes(&addr(9)), ..member("c", 1, 3) };
    members.handle_gossip(&node("a", 1), &says(vec![moved]), now);
    now += REPORTED_ADDR_TTL + Duration::from_millis(1);
    members.connection_down(&node("c", 1), 2, Loss::Down, false, now);
    let end = now + Duration::from_secs(5);
    let found = dials(&mut members, &mut now, end);
    assert!(found.iter().all(|(_, _, at)| *at == addr(3)), "{found:?}");
}

#[test]
fn the_end_of_an_old_connection_takes_no_member_down() {
    let (mut members, now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.connection_up(&node("a", 1), 2, addr(1), now);
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Up));
    members.connection_down(&node("a", 1), 2, Loss::Down, false, now);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Down));
}

#[test]
fn gossip_of_a_restart_causes_one_dial_while_connected() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("a", 2, 7)]), now);
    let end = now + Duration::from_secs(60);
    let dials = dials(&mut members, &mut now, end);
    assert_eq!(dials.iter().map(|(_, _, at)| *at).collect::<Vec<_>>(), [addr(7)]);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Up));
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    assert!(members.next_due().is_some(), "and when it is lost, it is dialled where it was");
}

#[test]
fn a_short_lived_connection_does_not_reset_the_backoff() {
    let (mut members, mut now) = (members(), start());
    let mut dials = 0;
    let end = now + Duration::from_secs(60);
    members.connection_up(&node("a", 1), 0, addr(1), now);
    members.connection_down(&node("a", 1), 0, Loss::Down, false, now);
    while let Some(due) = members.next_due().filter(|due| *due <= end) {
        now = due;
        let (name, addr) = members.next_dial(now).expect("it is due");
        dials += 1;
        members.connection_up(&node("a", 1), dials, addr, now);
        members.dial_ended(&name, false, now);
        members.connection_down(&node("a", 1), dials, Loss::Down, false, now);
    }
    assert!(dials < 130, "it is refused at once each time: {dials} dials in a minute");
}

#[test]
fn a_sparse_node_dials_only_former_peers() {
    let membership = MembershipConfig { connect_all: false, ..MembershipConfig::default() };
    let mut now = start();
    let mut members = Members::new(node("b", 1), membership, ANY, 10, DAY);
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 1, 3)]), now);
    let end = now + Duration::from_secs(60);
    assert_eq!(dials(&mut members, &mut now, end), []);
    assert_eq!(status(&members, "c"), Some(MemberStatus::Discovered), "it knows of it all the same");
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    let end = now + Duration::from_secs(1);
    assert!(!dials(&mut members, &mut now, end).is_empty());
}

#[test]
fn a_sparse_node_dials_members_on_demand() {
    let membership = MembershipConfig { connect_all: false, ..MembershipConfig::default() };
    let mut now = start();
    let mut members = Members::new(node("b", 1), membership, ANY, 10, DAY);
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 1, 3)]), now);
    let c = |id: &NodeId| id.name.as_str() == "c";
    assert!(!members.request_connection(|id| id.name.as_str() == "nobody", now));
    assert!(members.request_connection(c, now));
    assert_eq!(members.next_dial(now).map(|(_, at)| at), Some(addr(3)), "at once");
    assert!(members.request_connection(c, now), "it is under way");
    assert_eq!(members.next_dial(now), None, "once");

    // The member does not answer. It is dialled for two seconds, then the failure is reported once and dials
    // stop.
    let name = NodeName::new("c").unwrap();
    let begun = now;
    now += Duration::from_secs(1);
    members.dial_ended(&name, false, now);
    let mut in_vain = !members.take_failed_dials().is_empty();
    while let Some(due) = members.next_due().filter(|due| *due <= begun + Duration::from_secs(60)) {
        assert!(!in_vain, "the request has ended");
        now = due;
        members.take_updates(now);
        if members.next_dial(now).is_some() {
            members.dial_ended(&name, false, now);
            in_vain = members.take_failed_dials() == std::slice::from_ref(&name);
        }
    }
    assert!(in_vain && now >= begun + WANTED_FOR && now < begun + 2 * WANTED_FOR, "{:?}", now - begun);
    assert!(!members.request_connection(c, now), "it has just not answered");
    now += Duration::from_secs(1);
    assert!(members.request_connection(c, now));
    members.next_dial(now).expect("it is dialled again");
    members.dial_ended(&name, true, now);
    assert_eq!(members.take_failed_dials(), std::slice::from_ref(&name), "a refusal ends the request");
    now += Duration::from_secs(60);
    assert!(members.request_connection(c, now));
    members.connection_up(&node("c", 1), 1, addr(3), now);
    assert!(!members.request_connection(c, now), "it is connected");
    members.connection_down(&node("c", 1), 1, Loss::Down, false, now);
    assert!(
        !members.request_connection(c, now),
        "a lost peer is dialled in any case, and senders get an error"
    );
}

#[test]
fn a_failed_dial_on_demand_is_reported() {
    let membership = MembershipConfig { connect_all: false, ..MembershipConfig::default() };
    let now = start();
    let mut members = Members::new(node("b", 1), membership, ANY, 10, DAY);
    let nowhere = control::Member { addrs: Vec::new(), ..member("n", 1, 1) };
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 1, 3), member("d", 1, 4), nowhere]), now);
    assert!(!members.request_connection(|id| id.name.as_str() == "n", now), "it has no address");
    assert!(
        members.request_connection(|id| id.name.as_str() == "c", now)
            && members.request_connection(|id| id.name.as_str() == "d", now)
    );
    let left = control::Member { left: true, ..member("c", 1, 3) };
    members.handle_gossip(&node("a", 1), &says(vec![left, member("d", 2, 4)]), now);
    assert_eq!(
        members.take_failed_dials(),
        ["c", "d"].map(|name| node(name, 1).name),
        "one left, one restarted"
    );
    assert!(
        members.request_connection(|id| id.incarnation == Incarnation::from_raw(2), now),
        "the new incarnation can be dialled on demand"
    );
}

#[test]
fn a_full_mesh_needs_no_dials_on_demand() {
    let (mut members, now) = (members(), start());
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 1, 3)]), now);
    assert!(!members.is_sparse() && !members.request_connection(|_| true, now), "it is dialled anyway");
    // A member of the mesh restarts as a sparse node.
    members.handle_gossip(&node("a", 1), &says(vec![member("s", 1, 4)]), now);
    assert!(!members.is_sparse());
    members.handle_gossip(
        &node("a", 1),
        &says(vec![control::Member { sparse: true, ..member("s", 2, 4) }]),
        now,
    );
    assert!(members.is_sparse() && members.request_connection(|id| id.name.as_str() == "s", now));
}

#[test]
fn hidden_and_sparse_members_are_not_dialled_on_gossip() {
    let (mut members, mut now) = (members(), start());
    let sparse = control::Member { sparse: true, ..member("c", 1, 3) };
    let hidden = control::Member { hidden: true, ..member("d", 1, 4) };
    members.handle_gossip(&node("a", 1), &says(vec![sparse, hidden]), now);
    let end = now + Duration::from_secs(60);
    assert_eq!(dials(&mut members, &mut now, end), []);
    assert_eq!(status(&members, "d"), None);
}

#[test]
fn a_hidden_node_takes_no_part_in_gossip() {
    let (mut members, now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    let hidden = control::Member { hidden: true, ..member("a", 1, 1) };
    members.handle_gossip(&node("a", 1), &says(vec![hidden]), now);
    assert_eq!(members.take_updates(now + ANNOUNCE_DELAY), []);
    let names = |messages: Vec<control::Members>| -> Vec<String> {
        messages.into_iter().flat_map(|message| message.members).map(|member| member.node).collect()
    };
    assert_eq!(names(members.introduction(&node("c", 1).name, now)), ["b"]);
    let membership = MembershipConfig { hidden: true, ..MembershipConfig::default() };
    let mut members = Members::new(node("b", 1), membership, ANY, 10, DAY);
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(&node("a", 1), &says(vec![member("a", 1, 1), member("c", 1, 3)]), now);
    assert_eq!(members.take_updates(now + ANNOUNCE_DELAY), []);
    assert_eq!(names(members.introduction(&node("d", 1).name, now)), ["b"]);
}

#[test]
fn invented_members_are_limited_and_bad_addresses_never_dialled() {
    let (mut members, mut now) = (members(), start());
    let mut many: Vec<control::Member> = (0..50).map(|n| member(&format!("n{n}"), 1, 1)).collect();
    many[0].addrs = vec![
        vec![],
        vec![1, 2, 3],
        vec![0, 0, 0, 0, 1, 1],
        vec![224, 0, 0, 1, 1, 1],
        vec![10, 0, 0, 1, 0, 0],
    ];
    many[1].node = "not a name".into();
    many[2].addrs = vec![address::bytes(&addr(1)); 1_000];
    members.handle_gossip(&node("a", 1), &says(many), now);
    assert_eq!(members.all().count(), 10);
    assert!(members.all().all(|member| member.addrs.len() <= ADDRS_MAX));
    let end = now + Duration::from_secs(5);
    assert!(dials(&mut members, &mut now, end).iter().all(|(_, name, _)| name != "n0"));
}

#[test]
fn any_introduction_fits_into_control_frames() {
    let mut members = Members::new(node("b", 1), MembershipConfig::default(), ANY, 5_000, DAY);
    let now = start();
    let many = (0..1_000u32).map(|n| control::Member {
        incarnation: u64::MAX,
        version: u64::MAX,
        addrs: vec![vec![0xff; 18]; ADDRS_MAX],
        sparse: true,
        ..member(&format!("{n:0>63}"), 1, 1)
    });
    members.handle_gossip(&node("a", 1), &says(many.collect()), now);
    let messages = members.introduction(&node("c", 1).name, now);
    assert_eq!(messages.iter().map(|message| message.members.len()).sum::<usize>(), 1_001);
    assert!(messages.iter().all(|message| message.encoded_len() < CONTROL_FRAME_BYTES_MAX - 64));
}

#[test]
fn gossip_alone_does_not_keep_a_member_known() {
    let (mut members, mut now) = (members(), start());
    now += DAY;
    let told =
        |disconnected_s| says(vec![control::Member { disconnected_s, sparse: true, ..member("c", 1, 3) }]);
    members.connection_up(&node("a", 1), 1, addr(1), now);
    let begun = now;
    members.handle_gossip(&node("a", 1), &told(3_600), now);
    let again = members.introduction(&node("d", 1).name, now + Duration::from_secs(60));
    assert_eq!(again[0].members[1].disconnected_s, 3_660, "with how long ago that is");
    // Repeated gossip does not keep it: it is forgotten one day after the last connection of any node to it.
    for hours in 2..24 {
        let until = begun + Duration::from_secs(hours * 3_600 - 3_600);
        dials(&mut members, &mut now, until);
        members.handle_gossip(&node("a", 1), &told(hours * 3_600), now);
        assert_eq!(status(&members, "c"), Some(MemberStatus::Discovered));
    }
    dials(&mut members, &mut now, begun + Duration::from_secs(23 * 3_600 + 60));
    assert_eq!(status(&members, "c"), None);
    members.handle_gossip(&node("a", 1), &told(24 * 3_600 + 60), now);
    assert_eq!(status(&members, "c"), None, "it does not come back");
}

#[test]
fn a_minority_does_not_become_a_majority_by_forgetting() {
    let (mut members, mut now) = (members(), start());
    let names = ["a", "c", "d", "e"];
    for (name, generation) in names.iter().zip(1..) {
        members.connection_up(&node(name, 1), generation, addr(1), now);
    }
    // Three of five are lost.
    for (name, generation) in names[1..].iter().zip(2..) {
        members.connection_down(&node(name, 1), generation, Loss::Down, false, now);
    }
    let end = now + 3 * DAY;
    dials(&mut members, &mut now, end);
    assert_eq!(members.voters(now, DAY), 5);
    // With three of five connected there is a majority, and the other two are forgotten.
    members.connection_up(&node("c", 1), 9, addr(1), now);
    let end = now + DAY;
    dials(&mut members, &mut now, end);
    assert_eq!(members.voters(now, DAY), 3);
    assert_eq!(names.map(|name| status(&members, name).is_some()), [true, true, false, false]);
}

#[test]
fn a_lost_node_can_be_forgotten_and_others_are_informed() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.handle_gossip(&node("a", 1), &says(vec![member("a", 1, 1)]), now);
    assert_eq!(members.forget("a", now), Err(node("a", 1)), "it is connected");
    assert_eq!(members.forget("nobody", now), Ok(None));
    members.connection_down(&node("a", 1), 1, Loss::Down, false, now);
    members.take_updates(now + ANNOUNCE_DELAY);
    assert_eq!(members.forget("a", now), Ok(Some(node("a", 1))));
    now += ANNOUNCE_DELAY;
    let told = members.take_updates(now);
    assert!(told.len() == 1 && told[0].1.left, "{told:?}");
    assert_eq!(members.voters(now + DAY, DAY), 1);
    let end = now + Duration::from_secs(60);
    assert_eq!(dials(&mut members, &mut now, end), []);
}

/// Node `b`, which has lost `a` in this way, and has then heard from `c` that `a` has left.
fn told_that_a_left(loss: Loss, now: Instant) -> Members {
    let mut members = members();
    members.connection_up(&node("a", 5), 1, addr(1), now);
    members.connection_down(&node("a", 5), 1, loss, false, now);
    let left = control::Member { left: true, ..member("a", 5, 1) };
    members.handle_gossip(&node("c", 1), &says(vec![left]), now);
    members
}

/// Runs heartbeats of a second, with a patience of 8 s and this incarnation in the view. Returns the number of dials.
fn with_view(members: &mut Members, now: &mut Instant, seconds: u32, incarnation: u64) -> usize {
    const SECOND: Duration = Duration::from_secs(1);
    let mut count = 0;
    for _ in 0..seconds {
        members.note_returns(*now, SECOND, 8 * SECOND, || [Incarnation::from_raw(incarnation)].into());
        let end = *now + SECOND;
        count += dials(members, now, end).len();
    }
    count
}

#[test]
fn a_forgotten_member_is_dialled_only_while_it_stays_reachable_through_others() {
    let mut now = start();
    let mut members = told_that_a_left(Loss::Down, now);
    for _ in 0..3 {
        assert_eq!(with_view(&mut members, &mut now, 8, 5), 0, "the view may be stale");
        assert_eq!(with_view(&mut members, &mut now, 1, 1), 0);
    }

    assert!(with_view(&mut members, &mut now, 10, 5) > 0);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Discovered));
    assert_eq!(members.voters(now + DAY, DAY), 1, "only a handshake gives the vote back");

    assert_eq!(with_view(&mut members, &mut now, 60, 1), 0);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Left));
}

#[test]
fn a_forgotten_member_that_has_connected_again_stays_a_voter_when_it_is_lost() {
    let mut now = start();
    let mut members = told_that_a_left(Loss::Down, now);
    members.connection_up(&node("a", 5), 2, addr(1), now);
    members.connection_down(&node("a", 5), 2, Loss::Down, false, now);

    assert!(with_view(&mut members, &mut now, 60, 1) > 0);
    assert_eq!((status(&members, "a"), members.voters(now + DAY, DAY)), (Some(MemberStatus::Down), 2));
}

#[test]
fn a_member_that_said_goodbye_is_not_dialled_whatever_the_view() {
    let mut now = start();
    let mut members = told_that_a_left(Loss::Left, now);
    assert_eq!(with_view(&mut members, &mut now, 60, 5), 0);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Left));
}

#[test]
fn a_forgotten_sparse_member_that_is_back_is_dialled_on_demand() {
    let (mut members, mut now) = (members(), start());
    let sparse = control::Member { sparse: true, ..member("a", 5, 1) };
    let left = control::Member { left: true, ..sparse.clone() };
    members.handle_gossip(&node("c", 1), &says(vec![sparse, left]), now);
    assert!(!members.request_connection(|_| true, now));

    assert_eq!(with_view(&mut members, &mut now, 10, 5), 0);
    assert!(members.request_connection(|_| true, now));
}

#[test]
fn an_invented_member_does_not_escape_the_budget_by_returning() {
    let (mut members, mut now) = (members(), start());
    let sparse = control::Member { sparse: true, ..member("a", 5, 1) };
    let left = control::Member { left: true, ..member("a", 5, 1) };
    members.handle_gossip(&node("c", 1), &says(vec![sparse, left]), now);
    assert_eq!(with_view(&mut members, &mut now, 60, 5), 0);
}

#[test]
fn an_unreachable_node_is_not_forgotten_silently() {
    let (mut members, mut now) = (members(), start());
    members.connection_up(&node("a", 1), 1, addr(1), now);
    members.connection_down(&node("a", 1), 1, Loss::Unreachable(now), false, now);
    let end = now + 2 * DAY;
    dials(&mut members, &mut now, end);
    assert_eq!(status(&members, "a"), Some(MemberStatus::Unreachable));
}

#[test]
fn a_connected_node_replaces_a_lost_one_when_the_table_is_full() {
    let (mut members, now) = (members(), start());
    let name = |n: u64| NodeName::new(format!("n{n}")).unwrap();
    for n in 0..10 {
        members.make_room(&name(n));
        members.connection_up(&node(name(n).as_str(), 1), n, addr(1), now);
    }
    members.connection_down(&node("n3", 1), 3, Loss::Down, false, now);
    members.connection_down(&node("n4", 1), 4, Loss::Left, false, now);
    members.make_room(&name(5));
    assert_eq!(members.all().count(), 10, "it is known");
    members.make_room(&name(10));
    assert_eq!((status(&members, "n4"), status(&members, "n3")), (None, Some(MemberStatus::Down)));
    members.connection_up(&node("n10", 1), 10, addr(1), now);
    members.make_room(&name(11));
    assert_eq!(status(&members, "n3"), None, "a majority is connected");
    members.connection_up(&node("n11", 1), 11, addr(1), now);
    // A node without a majority keeps the voters.
    for (name, generation) in [("n0", 0), ("n1", 1), ("n2", 2), ("n5", 5), ("n6", 6), ("n7", 7)] {
        members.connection_down(&node(name, 1), generation, Loss::Down, false, now);
    }
    members.make_room(&name(12));
    assert_eq!(members.all().count(), 10);
}

#[test]
fn a_node_is_dialled_only_at_supported_addresses() {
    let v6 = SocketAddr::from(([0, 0, 0, 0, 0, 0, 0, 1], 4_000));
    let both =
        control::Member { addrs: vec![address::bytes(&v6), address::bytes(&addr(3))], ..member("c", 1, 3) };
    for (families, expected) in [
        (AddressFamilies::of(addr(1)), vec![addr(3)]),
        (AddressFamilies::of(v6), vec![v6]),
        (AddressFamilies::of(SocketAddr::from(([0u16; 8], 1))), vec![v6, addr(3)]),
    ] {
        let mut now = start();
        let mut members = Members::new(node("b", 1), MembershipConfig::default(), families, 10, DAY);
        members.handle_gossip(&node("a", 1), &says(vec![both.clone()]), now);
        let end = now + Duration::from_secs(10);
        let mut dialled: Vec<_> =
            dials(&mut members, &mut now, end).into_iter().map(|(_, _, at)| at).collect();
        dialled.sort();
        dialled.dedup();
        let mut expected = expected;
        expected.sort();
        assert_eq!(dialled, expected);
    }
}

#[test]
fn gossip_neither_takes_a_vote_nor_gives_one_back() {
    let (mut members, now) = (members(), start());
    let lie = control::Member { version: u64::MAX, sparse: true, ..member("c", 1, 3) };
    members.handle_gossip(&node("a", 1), &says(vec![lie]), now);
    members.connection_up(&node("c", 1), 1, addr(3), now);
    members.handle_gossip(&node("c", 1), &says(vec![member("c", 1, 3)]), now);
    assert_eq!(members.voters(now, DAY), 2);
    members.connection_down(&node("c", 1), 1, Loss::Left, false, now);
    members.handle_gossip(&node("a", 1), &says(vec![member("c", 2, 3)]), now);
    assert_eq!(members.voters(now + DAY, DAY), 1);
}

#[test]
fn true_reports_do_not_wait_for_the_budget_or_behind_false_ones() {
    let (mut members, now) =
        (Members::new(node("b", 1), MembershipConfig::default(), ANY, 5_000, DAY), start());
    let many =
        |prefix: &str, count| says((0..count).map(|n| member(&format!("{prefix}{n}"), 1, 1)).collect());
    members.handle_gossip(&node("x", 1), &many("false", 800), now);
    members.handle_gossip(&node("x", 1), &many("true", 200), now);
    members.handle_gossip(&node("a", 1), &many("true", 200), now);
    let now = now + Duration::from_millis(50);
    for _round_trip in 0..7 {
        let dials: Vec<_> = std::iter::from_fn(|| members.next_dial(now)).collect();
        for (name, addr) in dials.into_iter().filter(|(name, _)| name.as_str().starts_with("true")) {
            members.connection_up(&node(name.as_str(), 1), 1, addr, now);
            members.dial_ended(&name, false, now);
        }
    }
    assert_eq!(members.voters(now, DAY), 201);
}
