use super::change::TooMany;
use super::table::OWN;
use super::*;
use crate::id::{Incarnation, Name, NodeId, NodeName, Pid};
use crate::registry::{FencingToken, Owner};
use crate::wire::control;
use proptest::prelude::*;

pub(super) fn node(name: &str) -> NodeId {
    let incarnation = Incarnation::from_raw(name.bytes().map(u64::from).sum());
    NodeId { name: NodeName::new(name).unwrap(), incarnation }
}

pub(super) fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn claim(name: &str, serial: u64, claimed_at: u64) -> control::Claim {
    control::Claim { name: name.into(), serial, claimed_at, ..control::Claim::default() }
}

/// The message of a peer whose first claims these are.
fn first(claimed: Vec<control::Claim>) -> control::Names {
    control::Names { claimed, version: 1, ..control::Names::default() }
}

fn tell(names: &mut Names, from: &str, claim: &control::Claim) -> Vec<Change> {
    names.handle_update(&node(from), first(vec![claim.clone()]), 1_000).expect("within the bound")
}

/// Claims a name, and returns the announcement.
fn claimed(names: &mut Names, text: &str, serial: u64, wall_ms: u64) -> control::Claim {
    names.claim(name(text), serial, wall_ms).unwrap();
    let mut news = names.take_updates().expect("few changes");
    assert_eq!(news.len(), 1);
    news.remove(0).claimed.remove(0)
}

/// Everything, as a peer without a copy receives it.
fn everything(names: &Names) -> Vec<control::Names> {
    let (page, mut next) = names.page(None);
    let mut pages = vec![page];
    while let Some(after) = next {
        let (page, more) = names.page(Some(&after));
        pages.push(page);
        next = more;
    }
    pages
}

/// Sends `to` everything that its copy of `from` lacks.
fn catch_up(from: &Names, to: &mut Names) -> Vec<Change> {
    let held = to.copy_version(&from.owner_state(OWN).id);
    let messages = from.updates_since(&held).unwrap_or_else(|| everything(from));
    let heard = messages.into_iter().map(|message| to.handle_update(&from.owner_state(OWN).id, message, 0));
    heard.flat_map(|changes| changes.expect("within the bound")).collect()
}

#[test]
fn a_process_that_ends_loses_its_names_and_no_others() {
    let mut names = Names::new(node("a"), 10);
    names.claim(name("x"), 1, 0).unwrap();
    names.claim(name("y"), 1, 0).unwrap();
    names.claim(name("z"), 2, 0).unwrap();
    assert_eq!(names.claim(name("x"), 2, 0).unwrap_err().pid.serial(), 1);
    assert!(names.withdraw("x", 2).is_none(), "only its owner may withdraw it");
    assert_eq!(names.process_ended(1).len(), 2);
    assert_eq!(names.owner("x"), None);
    assert_eq!(names.owner("z").map(|owner| owner.pid.serial()), Some(2));
}

#[test]
fn a_peer_can_neither_claim_nor_withdraw_for_another() {
    let mut names = Names::new(node("a"), 10);
    names.claim(name("mine"), 1, 5).unwrap();
    tell(&mut names, "b", &claim("theirs", 9, 1));
    let withdrawn = vec!["mine".into(), "theirs".into()];
    let withdraw = control::Names { withdrawn, version: 1, ..control::Names::default() };
    assert_eq!(names.handle_update(&node("c"), withdraw, 0), Ok(vec![]));
    let nothing = control::Names { all: true, version: 2, ..control::Names::default() };
    assert_eq!(names.handle_update(&node("c"), nothing, 0), Ok(vec![]));
    assert_eq!(names.owner("theirs").unwrap().node.as_str(), "b");
    assert_eq!(names.owner("mine").unwrap().node.as_str(), "a");
}

#[test]
fn the_earliest_claim_wins_and_only_the_losers_node_withdraws() {
    let (mut a, mut b) = (Names::new(node("a"), 10), Names::new(node("b"), 10));
    let late = claimed(&mut a, "x", 1, 200);
    let early = claimed(&mut b, "x", 7, 100);
    let winner = Owner { node: node("b").name, pid: Pid::new(node("b").incarnation, 7), token: None };
    let owner = Change::Owner { name: name("x"), owner: Some(winner.clone()) };
    let lost = Change::Lost { name: name("x"), serial: 1, winner };
    assert_eq!(tell(&mut a, "b", &early), [owner, lost]);
    assert_eq!(tell(&mut b, "a", &late), [], "the winner sees no change of owner");
    assert_eq!(a.owner("x"), b.owner("x"));
    assert_eq!(everything(&a)[0].claimed, [], "the loser has withdrawn its claim");
    assert_eq!(a.take_updates().unwrap()[0].withdrawn, ["x"]);
}

#[test]
fn a_lost_peers_names_vanish_and_the_next_claim_takes_over() {
    let mut names = Names::new(node("a"), 10);
    for (peer, claimed_at) in [("b", 1), ("c", 2)] {
        tell(&mut names, peer, &claim("x", 1, claimed_at));
    }
    let owners = |changes: Vec<Change>| {
        let owners = changes.into_iter().map(|change| match change {
            Change::Owner { owner, .. } => owner.map(|owner| owner.node.to_string()),
            other => panic!("{other:?}"),
        });
        owners.collect::<Vec<_>>()
    };
    assert_eq!(owners(names.peer_gone(&node("b").name)), [Some("c".to_owned())]);
    assert_eq!(owners(names.peer_gone(&node("c").name)), [None]);
    assert_eq!(names.peer_gone(&node("c").name), []);
}

#[test]
fn a_restarted_peer_does_not_inherit_earlier_claims() {
    let mut names = Names::new(node("a"), 10);
    tell(&mut names, "b", &claim("x", 1, 1));
    let again = NodeId { incarnation: Incarnation::from_raw(9_999), ..node("b") };
    assert_eq!(names.copy_version(&again), control::NamesVersion::default());
    let changes = names.handle_update(&again, first(vec![claim("y", 2, 2)]), 0).unwrap();
    assert!(matches!(&changes[..], [
        Change::Owner { name: x, owner: None },
        Change::Owner { name: y, owner: Some(_) },
    ] if x.as_str() == "x" && y.as_str() == "y"));
}

#[test]
fn a_peer_with_too_many_claims_is_an_error() {
    let mut names = Names::new(node("a"), 2);
    let two = first(["x", "y", "x"].map(|name| claim(name, 1, 1)).into());
    assert!(names.handle_update(&node("b"), two, 0).is_ok());
    assert!(matches!(names.handle_update(&node("b"), first(vec![claim("z", 1, 1)]), 0), Err(TooMany { .. })));
}

#[test]
fn any_pages_and_changes_fit_into_control_frames() {
    use prost::Message;
    let mut names = Names::new(node("a"), 10);
    for n in 0..1_000u64 {
        names.claim(name(&format!("{n:0>255}")), n, 0).unwrap();
    }
    let changes = names.take_updates().unwrap();
    for messages in [everything(&names), changes] {
        assert_eq!(messages.iter().map(|message| message.claimed.len()).sum::<usize>(), 1_000);
        assert!(messages.iter().rev().skip(1).all(|message| message.more));
        assert!(!messages.last().unwrap().more);
        let largest = messages.iter().map(Message::encoded_len).max().unwrap();
        assert!(largest < crate::limits::CONTROL_FRAME_BYTES_MAX - 64, "{largest}");
    }
}

#[test]
fn a_peer_is_sent_only_what_its_copy_lacks() {
    let (mut a, mut b) = (Names::new(node("a"), 100_000), Names::new(node("b"), 100_000));
    for n in 0..500 {
        a.claim(name(&format!("n{n}")), n, 0).unwrap();
    }
    a.take_updates();
    assert_eq!(a.updates_since(&b.copy_version(&node("a"))), None, "without a copy it needs everything");
    catch_up(&a, &mut b);
    assert_eq!(a.updates_since(&b.copy_version(&node("a"))), Some(vec![]), "a complete copy needs nothing");
    a.withdraw("n7", 7).unwrap();
    a.claim(name("new"), 9, 0).unwrap();
    a.take_updates();
    let changes = a.updates_since(&b.copy_version(&node("a"))).unwrap();
    assert_eq!(changes.len(), 1);
    assert_eq!((changes[0].claimed.len(), &changes[0].withdrawn[..]), (1, &["n7".to_owned()][..]));
    catch_up(&a, &mut b);
    assert_eq!((b.owner("n7"), b.owner("new").unwrap().pid.serial()), (None, 9));
    for n in 0..5_000 {
        a.claim(name(&format!("m{n}")), n, 0).unwrap();
    }
    assert_eq!(a.take_updates(), None, "more changes than are remembered");
    assert_eq!(a.updates_since(&b.copy_version(&node("a"))), None);
    catch_up(&a, &mut b);
    assert_eq!(b.copy_version(&node("a")).digest, a.announced().1);
}

/// Applies `count` heartbeats of `a` in a row.
fn heartbeats(names: &mut Names, count: usize, version: u64, digest: u64) -> Vec<bool> {
    (0..count).map(|_| names.needs_resync(&node("a"), version, digest, &mut Vec::new())).collect()
}

#[test]
fn the_first_heartbeat_after_a_restart_ends_earlier_claims() {
    let mut b = Names::new(node("b"), 10);
    tell(&mut b, "a", &claim("x", 1, 1));
    let later = NodeId { incarnation: Incarnation::from_raw(1_000), ..node("a") };
    let mut changes = Vec::new();
    b.needs_resync(&later, 7, 7, &mut changes);
    assert_eq!(changes, [Change::Owner { name: name("x"), owner: None }]);
    // The later incarnation's claim is newer: the earlier one would win if it were still there.
    b.handle_update(&later, first(vec![claim("x", 2, 2)]), 1_000).unwrap();
    assert_eq!(b.owner("x").unwrap().pid, Pid::new(later.incarnation, 2));
}

#[test]
fn an_outdated_copy_is_requested_again_after_some_heartbeats() {
    let (mut a, mut b) = (Names::new(node("a"), 10), Names::new(node("b"), 10));
    a.claim(name("x"), 1, 0).unwrap();
    a.take_updates();
    let (version, digest) = a.announced();
    assert_eq!(heartbeats(&mut b, 6, version, digest), [false, false, true, false, false, true]);
    catch_up(&a, &mut b);
    assert_eq!(heartbeats(&mut b, 3, version, digest), [false; 3]);
    assert_eq!(
        heartbeats(&mut b, 3, version, digest + 1),
        [false, false, true],
        "the same version with another digest"
    );
    // A claim received between two full transfers is not missed by the second.
    b.handle_update(&node("a"), first(vec![claim("ghost", 3, 3)]), 0).unwrap();
    for page in everything(&a) {
        b.handle_update(&node("a"), page, 0).unwrap();
    }
    assert_eq!((b.owner("ghost"), b.owner("x").is_some()), (None, true));
    assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
}

#[test]
fn changes_between_pages_are_not_lost() {
    let (mut a, mut b) = (Names::new(node("a"), 10_000), Names::new(node("b"), 10_000));
    for n in 100..1_000 {
        a.claim(name(&format!("n{n}")), n, 0).unwrap();
    }
    a.take_updates();
    let mut after = None;
    for turn in 0.. {
        let (page, next) = a.page(after.as_ref());
        b.handle_update(&node("a"), page, 0).unwrap();
        // One name goes and one comes, before and after the current page.
        for (gone, new) in [(100 + turn, format!("a{turn}")), (999 - turn, format!("z{turn}"))] {
            a.withdraw(&format!("n{gone}"), gone).unwrap();
            a.claim(name(&new), gone, 0).unwrap();
        }
        for message in a.take_updates().unwrap() {
            b.handle_update(&node("a"), message, 0).unwrap();
        }
        after = next;
        if after.is_none() {
            break;
        }
    }
    let (version, digest) = a.announced();
    assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
    let names = |names: &Names| names.claims.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&a), names(&b));
}

/// A node with 900 names, and the pages of its full transfer.
fn many() -> (Names, Vec<control::Names>) {
    let mut a = Names::new(node("a"), 10_000);
    for n in 100..1_000 {
        a.claim(name(&format!("n{n}")), n, 0).unwrap();
    }
    a.take_updates();
    let pages = everything(&a);
    assert!(pages.len() > 4);
    (a, pages)
}

#[test]
fn an_interrupted_full_update_leaves_no_withdrawn_claims() {
    for cut in 1..5 {
        let (mut a, pages) = many();
        let mut b = Names::new(node("b"), 10_000);
        for page in pages.into_iter().take(cut) {
            b.handle_update(&node("a"), page, 0).unwrap();
        }
        // The connection is lost, so no peer receives this.
        for n in 100..200 {
            a.withdraw(&format!("n{n}"), n).unwrap();
        }
        a.take_updates();
        assert_eq!(b.copy_version(&node("a")), control::NamesVersion::default());
        for page in everything(&a) {
            b.handle_update(&node("a"), page, 0).unwrap();
        }
        assert_eq!(view(&a), view(&b), "cut after {cut} pages");
        let (version, digest) = a.announced();
        assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
    }
}

#[test]
fn a_wrong_copy_is_detected_while_changes_continue() {
    let (mut a, pages) = many();
    let mut b = Names::new(node("b"), 10_000);
    for page in pages {
        b.handle_update(&node("a"), page, 0).unwrap();
    }
    let (version, _) = a.announced();
    let ghost = control::Names { base: version, version, ..first(vec![claim("ghost", 3, 3)]) };
    b.handle_update(&node("a"), ghost, 0).unwrap();
    let mut asked = 0;
    for n in 0..6 {
        a.claim(name(&format!("new{n}")), n, 0).unwrap();
        tell_news(&mut a, &mut b);
        let (version, digest) = a.announced();
        asked += heartbeats(&mut b, 1, version, digest).into_iter().filter(|asks| *asks).count();
    }
    assert_eq!(asked, 2, "once in three heartbeats");
}

#[test]
fn a_new_claim_replaces_the_nodes_earlier_one() {
    let mut a = Names::new(node("a"), 10);
    a.claim(name("x"), 1, 0).unwrap();
    a.claim_confirmed(name("x"), 2, FencingToken::from_raw(1), 0);
    assert_eq!(a.process_ended(1), []);
    assert_eq!(a.owner("x").map(|owner| owner.pid.serial()), Some(2));
    let mut b = Names::new(node("b"), 10);
    tell_news(&mut a, &mut b);
    assert_eq!(b.copy_version(&node("a")).digest, a.announced().1);
    assert_eq!(a.process_ended(2).len(), 1);
    assert_eq!(a.own_count(), 0);
}

/// Sends `to` what `from` has not announced yet.
fn tell_news(from: &mut Names, to: &mut Names) -> Vec<Change> {
    let news = from.take_updates().expect("few changes");
    news.into_iter()
        .flat_map(|message| to.handle_update(&from.owner_state(OWN).id, message, 0).unwrap())
        .collect()
}

fn owner_of(names: &Names, name: &str) -> Option<u64> {
    names.owner(name).map(|owner| owner.pid.serial())
}

#[test]
fn a_name_has_no_owner_until_the_earliest_start_has_won() {
    let (mut a, mut b) = (Names::new(node("a"), 10), Names::new(node("b"), 10));
    b.compete(name("x"), 7, 100).unwrap();
    a.compete(name("x"), 1, 200).unwrap();
    assert_eq!(tell_news(&mut a, &mut b), []);
    assert!(matches!(&tell_news(&mut b, &mut a)[..], [Change::Lost { serial: 1, .. }]));
    assert_eq!((owner_of(&a, "x"), owner_of(&b, "x")), (None, None));
    assert_eq!(a.claim(name("x"), 2, 300).unwrap_err().pid.serial(), 7);
    assert_eq!(a.win(&name("x"), 1), []);

    assert_eq!(b.win(&name("x"), 7).len(), 1);
    tell_news(&mut b, &mut a);
    assert_eq!((owner_of(&a, "x"), owner_of(&b, "x")), (Some(7), Some(7)));
    assert_eq!(a.copy_version(&node("b")).digest, b.announced().1);
}

/// One step of a random history.
#[derive(Debug, Clone)]
enum Step {
    /// A node claims a name if it sees no holder.
    Claim { node: usize, name: usize, wall_ms: u64 },
    /// A process ends.
    End { node: usize, serial: u64 },
    /// A node sends another its changes, or everything that the other's copy lacks.
    Meet { from: usize, to: usize },
    /// A node considers another lost.
    Lose { at: usize, peer: usize },
    /// A majority confirms a name for a node that sees no holder.
    Confirm { node: usize, name: usize },
    /// A node restarts, without claims or copies.
    Restart { node: usize },
}

fn step(nodes: usize) -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..nodes, 0..4usize, 0..50u64)
            .prop_map(|(node, name, wall_ms)| Step::Claim { node, name, wall_ms }),
        1 => (0..nodes, 0..4u64).prop_map(|(node, serial)| Step::End { node, serial }),
        4 => (0..nodes, 0..nodes).prop_map(|(from, to)| Step::Meet { from, to }),
        1 => (0..nodes, 0..nodes).prop_map(|(at, peer)| Step::Lose { at, peer }),
        1 => (0..nodes, 0..4usize).prop_map(|(node, name)| Step::Confirm { node, name }),
        1 => (0..nodes).prop_map(|node| Step::Restart { node }),
    ]
}

const NODES: [&str; 3] = ["a", "b", "c"];

fn play(history: &[Step]) -> Vec<Names> {
    let mut all: Vec<Names> = NODES.iter().map(|name| Names::new(node(name), 100)).collect();
    for (at, step) in history.iter().enumerate() {
        // Each later holder has a higher token, and each later start a higher incarnation.
        let later = at as u64 + 1;
        match *step {
            Step::Confirm { node, name: n } => {
                let name = name(&format!("n{n}"));
                if all[node].owner(name.as_str()).is_none() {
                    // A majority confirms a name only after the last holder's lease has ended.
                    for names in &mut all {
                        if names.owner(name.as_str()).is_some_and(|owner| owner.token.is_some()) {
                            names.withdraw(name.as_str(), n as u64);
                        }
                    }
                    all[node].claim_confirmed(name, n as u64, FencingToken::from_raw(later), 0);
                }
            }
            Step::Restart { node: at } => {
                let NodeId { name, incarnation } = node(NODES[at]);
                let incarnation = Incarnation::from_raw(incarnation.raw() + 1_000 * later);
                all[at] = Names::new(NodeId { name, incarnation }, 100);
            }
            Step::Claim { node, name: n, wall_ms } => {
                // The name may have an owner already.
                let _ = all[node].claim(name(&format!("n{n}")), n as u64, wall_ms);
            }
            Step::End { node, serial } => drop(all[node].process_ended(serial)),
            Step::Meet { from, to } => drop(meet(&mut all, from, to)),
            Step::Lose { at, peer } if at != peer => drop(all[at].peer_gone(&node(NODES[peer]).name)),
            Step::Lose { .. } => {}
        }
    }
    all
}

fn meet(all: &mut [Names], from: usize, to: usize) -> Vec<Change> {
    let Ok([from, to]) = all.get_disjoint_mut([from, to]) else { return Vec::new() };
    from.take_updates();
    // A connection to a later incarnation ends the earlier one.
    let peer = from.owner_state(OWN).id.clone();
    if to.number(&peer).is_none() {
        to.peer_gone(&peer.name);
    }
    catch_up(from, to)
}

/// Lets all nodes exchange updates until nothing changes.
fn converge(all: &mut [Names], order: &[(usize, usize)]) {
    for _ in 0..4 {
        for (from, to) in order {
            meet(all, *from, *to);
        }
    }
}

fn view(names: &Names) -> Vec<(Name, Owner)> {
    names.claims.iter().map(|(name, claimants)| (name.clone(), names.winner(claimants).unwrap())).collect()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(10_000))]

    /// Commutative, associative and idempotent: after any history, and in whatever order and however often
    /// nodes exchange updates, all see the same owners, and each name has one owner that its own node
    /// confirms.
    #[test]
    fn all_nodes_converge_on_the_same_owners_after_any_history(
        history in prop::collection::vec(step(3), 0..40),
        shuffle in prop::collection::vec(any::<prop::sample::Index>(), 6),
    ) {
        let pairs = [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)];
        let mut shuffled: Vec<(usize, usize)> = pairs.to_vec();
        for (at, index) in shuffle.iter().enumerate() {
            shuffled.swap(at, index.index(pairs.len()));
        }
        // Repeating an exchange changes nothing.
        let repeated: Vec<_> = shuffled.iter().flat_map(|pair| [*pair, *pair]).collect();
        let mut ends = Vec::new();
        for order in [&pairs[..], &shuffled, &repeated] {
            let mut all = play(&history);
            converge(&mut all, order);
            let views: Vec<_> = all.iter().map(view).collect();
            prop_assert_eq!(&views[0], &views[1]);
            prop_assert_eq!(&views[1], &views[2]);
            for (name, owner) in &views[0] {
                let at = NODES.iter().position(|node| *node == owner.node.as_str()).unwrap();
                prop_assert_eq!(all[at].own.holder(name.as_str()), Some(owner.pid.serial()));
                let holders = all.iter().filter(|names| names.own.holder(name.as_str()).is_some()).count();
                prop_assert_eq!(holders, 1, "{} has one holder", name);
            }
            ends.push(views);
        }
        prop_assert_eq!(&ends[0], &ends[1]);
        prop_assert_eq!(&ends[1], &ends[2]);
    }


    /// The copy of a peer's claims is exact, whichever messages arrived, were repeated or were lost.
    #[test]
    fn a_copy_of_claims_is_exact_after_any_updates(
        changes in prop::collection::vec((0u64..6, any::<bool>(), any::<bool>()), 1..60),
    ) {
        let (mut a, mut b) = (Names::new(node("a"), 100), Names::new(node("b"), 100));
        for (n, claims, meets) in changes {
            let text = format!("n{n}");
            if claims {
                // It may hold the name already.
                let _ = a.claim(name(&text), n, 0);
            } else {
                a.withdraw(&text, n);
            }
            if meets {
                a.take_updates();
                catch_up(&a, &mut b);
                let (version, digest) = a.announced();
                prop_assert_eq!(b.copy_version(&node("a")), control::NamesVersion { version, digest });
                prop_assert_eq!(view(&a), view(&b));
            }
        }
    }
}
