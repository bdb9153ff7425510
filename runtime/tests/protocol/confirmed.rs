//! Names confirmed by a majority, between engines in virtual time.

use std::time::Duration;

use regatta::Limits;
use regatta_proto::engine::ConfirmRequest;
use regatta_proto::host::Event;
use regatta_proto::registry::{ConfirmError, FencingToken, Quorum};
use regatta_proto::testing::Mesh;

use super::world::{SOON, ca, certified, connect, engine, issue, owner};

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];
/// After this time, every voter votes.
const GROWN_UP: Duration = Duration::from_secs(4);

/// Five connected nodes that vote.
fn five(seed: u64) -> Mesh {
    let mut mesh = certified(seed, &NAMES, &Limits::default());
    (1..5).for_each(|from| connect(&mut mesh, from, 0));
    let full = |mesh: &Mesh| mesh.nodes.iter().all(|node| node.connections().len() == 4);
    assert!(mesh.run_until(SOON, full));
    mesh.run_for(GROWN_UP);
    mesh
}

fn confirm(mesh: &mut Mesh, node: usize, call: u64, deadline: Duration) {
    let name = "leader".parse().expect("a name");
    let quorum = Quorum::Majority;
    // Each request is for its own process.
    let request = ConfirmRequest { call, name, serial: call, quorum, deadline };
    mesh.act(node, |now, engine, host| engine.confirm(now, request, host));
}

fn outcome(mesh: &Mesh, node: usize, call: u64) -> Option<Result<FencingToken, ConfirmError>> {
    mesh.nodes[node].host.events.iter().find_map(|event| match event {
        Event::ConfirmEnded { call: of, result } if *of == call => Some(result.clone()),
        _ => None,
    })
}

/// Requests the name and returns the result. Every request ends by its deadline.
fn confirmed(mesh: &mut Mesh, node: usize, call: u64) -> Result<FencingToken, ConfirmError> {
    let deadline = Duration::from_secs(5);
    confirm(mesh, node, call, deadline);
    assert!(mesh.run_until(deadline, |mesh| outcome(mesh, node, call).is_some()), "it ends by its deadline");
    outcome(mesh, node, call).expect("just seen")
}

/// The nodes that see one of their own processes as the holder.
fn holders(mesh: &Mesh) -> Vec<usize> {
    let holds = |node: &usize| owner(mesh, *node, "leader").is_some_and(|(at, _)| at == NAMES[*node]);
    (0..mesh.nodes.len()).filter(holds).collect()
}

/// Advances time in small steps, and checks that the name never has two holders.
fn run_and_look(mesh: &mut Mesh, time: Duration) {
    let end = mesh.elapsed() + time;
    while mesh.elapsed() < end {
        mesh.run_for(Duration::from_millis(20).min(end - mesh.elapsed()));
        assert!(holders(mesh).len() <= 1, "{:?} hold the name", holders(mesh));
    }
}

#[test]
fn a_majority_confirms_a_name_within_a_few_round_trips_and_all_see_the_holder() {
    let mut mesh = five(1);
    mesh.path.latency = Duration::from_millis(20);
    let before = mesh.elapsed();
    let token = confirmed(&mut mesh, 2, 7).expect("no other node wants it");
    assert!(mesh.elapsed() - before <= Duration::from_millis(100), "one round trip and what delays it");
    let all = |mesh: &Mesh| (0..5).all(|node| owner(mesh, node, "leader") == Some(("c".to_owned(), 7)));
    assert!(mesh.run_until(SOON, all));
    let seen = mesh.nodes[4].engine.owner("leader").expect("all see it");
    assert_eq!(seen.token, Some(token));
    assert!(
        matches!(confirmed(&mut mesh, 4, 8), Err(ConfirmError::Taken(owner)) if owner.node.as_str() == "c")
    );
    mesh.run_for(Duration::from_secs(60));
    assert!(all(&mesh), "it is renewed for as long as its process lives");
}

#[test]
fn a_minority_gets_no_name_and_loses_the_one_it_holds() {
    let mut mesh = five(2);
    let first = confirmed(&mut mesh, 0, 1).expect("no other node wants it");
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 2, "leader").is_some()));
    mesh.partition(&[&[0, 1], &[2, 3, 4]]);
    // The other side takes the name over, but not before this one has lost it.
    confirm(&mut mesh, 2, 2, Duration::from_secs(60));
    assert!(matches!(outcome(&mesh, 2, 2), Some(Err(ConfirmError::Taken(_)))), "its holder is known");
    let lost = |mesh: &Mesh| holders(mesh).is_empty();
    let cut_at = mesh.elapsed();
    assert!(mesh.run_until(SOON, lost));
    assert!(mesh.elapsed() - cut_at <= Duration::from_secs(3), "within a lease");
    let told = mesh.nodes[0].host.events.iter();
    let told = told
        .filter(|event| matches!(event, Event::ConfirmationLost { serial: 1, token, .. } if *token == first));
    assert_eq!(told.count(), 1, "its process is notified once");
    // The majority must consider the holder's node down before its claim is gone.
    let gone = |mesh: &Mesh| owner(mesh, 2, "leader").is_none();
    assert!(mesh.run_until(2 * SOON, gone));
    let next = confirmed(&mut mesh, 2, 3).expect("three of five are a majority");
    assert!(next > first);
    let refused = confirmed(&mut mesh, 1, 4);
    assert_eq!(refused, Err(ConfirmError::NoQuorum { granted: 2, needed: 3 }));
    mesh.heal();
    run_and_look(&mut mesh, Duration::from_secs(10));
    assert!((0..5).all(|node| owner(&mesh, node, "leader") == Some(("c".to_owned(), 3))));
}

#[test]
fn one_of_several_concurrent_requests_gets_the_name() {
    for seed in 0..5 {
        let mut mesh = five(seed);
        mesh.path.latency = Duration::from_millis(5);
        (0..5).for_each(|node| confirm(&mut mesh, node, 1 + node as u64, Duration::from_secs(5)));
        run_and_look(&mut mesh, Duration::from_secs(5));
        let outcomes: Vec<_> =
            (0..5).map(|node| outcome(&mesh, node, 1 + node as u64).expect("over")).collect();
        assert_eq!(outcomes.iter().filter(|outcome| outcome.is_ok()).count(), 1, "seed {seed}: {outcomes:?}");
        let taken = outcomes.iter().filter(|outcome| matches!(outcome, Err(ConfirmError::Taken(_))));
        assert_eq!(taken.count(), 4, "seed {seed}: {outcomes:?}");
        assert_eq!(holders(&mesh).len(), 1);
    }
}

#[test]
fn the_name_of_a_crashed_node_is_free_as_soon_as_the_node_is_down() {
    let mut mesh = five(3);
    let first = confirmed(&mut mesh, 4, 1).expect("no other node wants it");
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 0, "leader").is_some()));
    mesh.crash(4);
    assert!(mesh.run_until(2 * SOON, |mesh| owner(mesh, 0, "leader").is_none()), "the node is down");
    let before = mesh.elapsed();
    let next = confirmed(&mut mesh, 0, 2).expect("four of five are a majority");
    assert!(next > first);
    assert!(mesh.elapsed() - before <= Duration::from_secs(1), "{:?}", mesh.elapsed() - before);
}

#[test]
fn a_name_released_with_its_process_is_free_at_once() {
    let mut mesh = five(4);
    let mut last = confirmed(&mut mesh, 0, 1).expect("no other node wants it");
    for turn in 1..20 {
        let (from, to) = (turn as usize % 5, (turn as usize + 1) % 5);
        let holder = holders(&mesh)[0];
        mesh.act(holder, |now, engine, host| engine.process_ended(now, turn, host));
        assert!(mesh.run_until(SOON, |mesh| (0..5).all(|node| owner(mesh, node, "leader").is_none())));
        let next = confirmed(&mut mesh, to, turn + 1).expect("it is free");
        assert!(next > last, "turn {turn}, from node {from}");
        last = next;
    }
}

#[test]
fn a_stalled_node_learns_that_it_has_lost_the_name() {
    let mut mesh = five(5);
    let first = confirmed(&mut mesh, 1, 1).expect("no other node wants it");
    assert!(mesh.run_until(SOON, |mesh| owner(mesh, 0, "leader").is_some()));
    mesh.pause(1);
    assert!(mesh.run_until(2 * SOON, |mesh| owner(mesh, 0, "leader").is_none()), "the node is down");
    let next = confirmed(&mut mesh, 0, 2).expect("four of five are a majority");
    assert!(next > first, "a later holder has a higher token");
    mesh.resume(1);
    assert!(holders(&mesh).len() == 1, "the first thing that it does is to give the name up");
    run_and_look(&mut mesh, Duration::from_secs(10));
    assert_eq!(holders(&mesh), [0]);
}

#[test]
fn voters_refuse_a_longer_lease_than_their_own_and_count_that() {
    let (ca, mut mesh) = (ca(), super::world::mesh(6));
    for (index, (name, lease_s)) in [("a", 3), ("b", 2), ("c", 2)].into_iter().enumerate() {
        let limits = Limits { lease: Duration::from_secs(lease_s), ..Limits::default() };
        mesh.add(engine(name, index as u64 + 1, &issue(&ca, name), limits));
    }
    (1..3).for_each(|from| connect(&mut mesh, from, 0));
    mesh.run_for(GROWN_UP);

    assert_eq!(confirmed(&mut mesh, 0, 1), Err(ConfirmError::NoQuorum { granted: 1, needed: 2 }));
    confirmed(&mut mesh, 1, 2).expect("a shorter lease gets all votes");
    let refusing: Vec<_> = mesh.nodes.iter().map(|node| node.engine.stats().votes_refused > 0).collect();
    assert_eq!(refusing, [false, true, true]);
}

#[test]
fn a_restarted_voter_waits_for_its_forgotten_grants() {
    let (ca, mut mesh) = (ca(), super::world::mesh(6));
    let names = &NAMES[..3];
    for (index, name) in names.iter().enumerate() {
        mesh.add(engine(name, index as u64 + 1, &issue(&ca, name), Limits::default()));
    }
    (1..3).for_each(|from| connect(&mut mesh, from, 0));
    mesh.run_for(GROWN_UP);
    // The holder and one voter are a majority of three. The third node never learns of the grant.
    mesh.partition(&[&[0, 1], &[2]]);
    confirmed(&mut mesh, 0, 1).expect("two of three are a majority");
    // The restarted voter has forgotten its grant, and now reaches the third node instead of the holder.
    mesh.restart(1, engine("b", 12, &issue(&ca, "b"), Limits::default()));
    mesh.heal();
    mesh.partition(&[&[0], &[1, 2]]);
    mesh.connect(1, 2);
    confirm(&mut mesh, 2, 2, Duration::from_secs(20));
    run_and_look(&mut mesh, Duration::from_secs(20));
    assert!(matches!(outcome(&mesh, 2, 2), Some(Ok(_))), "{:?}", outcome(&mesh, 2, 2));
    assert_eq!(holders(&mesh), [2]);
}

#[test]
fn forgotten_nodes_no_longer_count_as_voters() {
    let mut mesh = five(7);
    (2..5).for_each(|node| mesh.crash(node));
    let lost = |mesh: &Mesh| (0..2).all(|node| mesh.nodes[node].connections().len() == 1);
    assert!(mesh.run_until(2 * SOON, lost));
    assert_eq!(confirmed(&mut mesh, 0, 1), Err(ConfirmError::NoQuorum { granted: 2, needed: 3 }));
    let forget =
        |mesh: &mut Mesh, name: &str| mesh.act(0, |now, engine, host| engine.forget(now, name, host));
    for name in &NAMES[2..] {
        assert_eq!(forget(&mut mesh, name), Ok(true));
    }
    assert_eq!(forget(&mut mesh, "nobody"), Ok(false));
    assert_eq!(forget(&mut mesh, "b").map_err(|connected| connected.name.to_string()), Err("b".to_owned()));
    // Until the votes that they may have given have expired.
    mesh.run_for(2 * SOON);
    confirmed(&mut mesh, 1, 2).expect("two of two: the other one was told");
    assert_eq!(holders(&mesh), [1]);
}

#[test]
fn a_pending_confirmation_blocks_plain_local_claims() {
    let mut mesh = five(8);
    mesh.path.latency = Duration::from_millis(50);
    confirm(&mut mesh, 0, 1, SOON);
    let plain = super::world::claim(&mut mesh, 0, "leader", 2);
    assert_eq!(plain.map_err(|owner| owner.pid.serial()), Err(1));
    assert!(mesh.run_until(SOON, |mesh| outcome(mesh, 0, 1).is_some()));
    assert_eq!(holders(&mesh), [0]);
}

#[test]
fn when_two_clusters_merge_the_holder_with_a_majority_keeps_the_name() {
    let mut mesh = certified(9, &NAMES[..3], &Limits::default());
    connect(&mut mesh, 1, 0);
    mesh.run_for(GROWN_UP);
    let lower = confirmed(&mut mesh, 0, 1).expect("two of two");
    mesh.run_for(SOON);
    assert!(confirmed(&mut mesh, 2, 2).expect("one of one") > lower);
    connect(&mut mesh, 2, 0);
    mesh.run_for(SOON);
    assert!((0..3).all(|node| owner(&mesh, node, "leader") == Some(("a".to_owned(), 1))));
}

#[test]
fn a_claimant_without_a_majority_does_not_keep_the_vote_that_another_needs() {
    let mut mesh = five(10);
    // Both reach `e`. With it, `b` has a majority, and `a` has not.
    mesh.crash(3);
    for other in [1, 2] {
        mesh.cut(0, other);
        mesh.cut(other, 0);
    }
    mesh.run_for(2 * SOON);

    confirm(&mut mesh, 0, 1, Duration::from_secs(60));
    mesh.run_for(Duration::from_millis(100));

    confirmed(&mut mesh, 1, 2).expect("three of five are a majority");
}

#[test]
fn the_voters_decide_whether_an_unreachable_holder_still_has_its_name() {
    let mut mesh = five(11);
    let first = confirmed(&mut mesh, 0, 1).expect("no other node wants it");
    let cut_off = |mesh: &mut Mesh, other| {
        mesh.cut(0, other);
        mesh.cut(other, 0);
        mesh.run_for(2 * SOON);
    };

    cut_off(&mut mesh, 1);
    assert!(
        matches!(confirmed(&mut mesh, 1, 2), Err(ConfirmError::Taken(owner)) if owner.node.as_str() == "a")
    );
    assert_eq!(holders(&mesh), [0], "asking does not disturb a holder with a majority");

    // Otherwise `e` would tell `b` of the loss.
    mesh.cut(1, 4);
    mesh.cut(4, 1);
    cut_off(&mut mesh, 2);
    cut_off(&mut mesh, 3);
    assert_eq!(owner(&mesh, 1, "leader"), Some(("a".to_owned(), 1)), "`b` cannot hear of the loss");
    assert_eq!(mesh.nodes[0].engine.stats().leases_lost, 1);
    assert!(confirmed(&mut mesh, 1, 3).expect("three of five are a majority") > first);
    assert!(
        mesh.run_until(SOON, |mesh| (1..4)
            .all(|node| owner(mesh, node, "leader") == Some(("b".to_owned(), 3))))
    );
}
