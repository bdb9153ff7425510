use super::*;
use proptest::prelude::*;

fn id(index: usize) -> NodeId {
    let letter = char::from(b'a' + u8::try_from(index).unwrap());
    // The order of the incarnations differs from that of the names.
    let incarnation = Incarnation::from_raw(100 - index as u64);
    NodeId { name: NodeName::new(letter.to_string()).unwrap(), incarnation }
}

fn cut(one: usize, other: usize) -> (NodeId, NodeId) {
    (id(one), id(other))
}

/// Nodes that learn of each other only through their connections.
struct World {
    views: Vec<Topology>,
    connections: BTreeSet<(usize, usize)>,
}

impl World {
    /// Each kind is (sparse, hidden).
    fn new(kinds: &[(bool, bool)]) -> Self {
        let nodes = kinds.iter().enumerate();
        let views =
            nodes.map(|(node, (sparse, hidden))| Topology::new(id(node), *sparse, *hidden, 100)).collect();
        Self { views, connections: BTreeSet::new() }
    }

    fn full(nodes: usize) -> Self {
        let mut world = Self::new(&vec![(false, false); nodes]);
        world.connect_all();
        world
    }

    fn connect_all(&mut self) {
        for one in 0..self.views.len() {
            for other in one + 1..self.views.len() {
                self.connection(one, other);
            }
        }
        self.settle();
    }

    fn connection(&mut self, one: usize, other: usize) {
        if !self.connections.insert((one.min(other), one.max(other))) {
            return;
        }
        for (at, peer) in [(one, other), (other, one)] {
            let introduction = self.views[peer].introduction();
            if let Some(connections) = introduction {
                self.views[at].handle_update(&id(peer), &connections);
            }
        }
        for (at, peer) in [(one, other), (other, one)] {
            // Hidden nodes are in no row.
            if !self.views[peer].hidden {
                self.views[at].connection_up(&id(peer));
            }
        }
    }

    /// Both ends notice the loss of a connection.
    fn lose(&mut self, one: usize, other: usize) {
        if self.connections.remove(&(one.min(other), one.max(other))) {
            self.views[one].connection_down(&id(other));
            self.views[other].connection_down(&id(one));
        }
    }

    fn peers(&self, node: usize) -> Vec<usize> {
        let ends = self.connections.iter().filter(|(one, other)| *one == node || *other == node);
        ends.map(|(one, other)| if *one == node { *other } else { *one }).collect()
    }

    fn tell(&mut self, node: usize) {
        let Some(news) = self.views[node].take_update() else { return };
        for peer in self.peers(node) {
            self.views[peer].handle_update(&id(node), &news);
        }
    }

    /// The peer compares its view with a heartbeat, and sends rows if the digests differ.
    fn heartbeat(&mut self, node: usize, peer: usize) {
        if self.views[node].digest() != self.views[peer].digest() {
            for connections in self.views[peer].rows_for(&id(node)) {
                self.views[node].handle_update(&id(peer), &connections);
            }
        }
    }

    /// Exchanges announcements and heartbeats until nothing changes any more.
    fn settle(&mut self) {
        for _ in 0..self.views.len() + 1 {
            (0..self.views.len()).for_each(|node| self.tell(node));
            for (one, other) in self.connections.clone() {
                self.heartbeat(one, other);
                self.heartbeat(other, one);
            }
        }
    }

    fn view(&self, node: usize) -> (Vec<usize>, Vec<(NodeId, NodeId)>) {
        let ClusterView { members, cuts } = self.views[node].compute();
        let index = |member: &NodeId| (0..self.views.len()).find(|node| id(*node) == *member).unwrap();
        (members.iter().map(index).collect(), cuts)
    }
}

#[test]
fn a_full_mesh_has_all_members_and_no_cuts() {
    let mut world = World::full(4);
    for node in 0..4 {
        assert_eq!(world.view(node), (vec![0, 1, 2, 3], vec![]));
        assert_eq!(world.views[node].digest(), world.views[0].digest());
    }
    assert_eq!(
        Topology::new(id(0), false, false, 9).compute().members,
        [id(0)],
        "a node alone is its own member"
    );
}

#[test]
fn a_cut_pair_is_visible_to_all_and_stays_in_the_cluster() {
    let mut world = World::full(4);
    world.lose(1, 3);
    world.settle();
    for node in 0..4 {
        assert_eq!(world.view(node), (vec![0, 1, 2, 3], vec![cut(1, 3)]), "as {node} sees it");
    }
    assert_eq!(world.views[1].seen_by(id(3).incarnation), [id(2).name, id(0).name]);
    assert_ne!(world.views[1].digest(), World::full(4).views[1].digest());
    world.connection(1, 3);
    world.settle();
    assert!((0..4).all(|node| world.view(node).1.is_empty()));
}

#[test]
fn a_node_without_connections_is_not_a_member() {
    let mut world = World::full(4);
    (0..3).for_each(|node| world.lose(node, 3));
    world.settle();
    for node in 0..3 {
        assert_eq!(world.view(node), (vec![0, 1, 2], vec![]));
        assert!(world.views[node].seen_by(id(3).incarnation).is_empty());
    }
    assert_eq!(world.view(3), (vec![3], vec![]));
}

#[test]
fn a_connection_counts_only_if_both_ends_report_it() {
    let mut world = World::full(3);
    // Only one end has noticed, which is enough.
    world.views[0].connection_down(&id(2));
    world.settle();
    assert_eq!(world.view(1), (vec![0, 1, 2], vec![cut(0, 2)]));
}

#[test]
fn rows_are_relayed_to_peers_without_a_connection_to_the_owner() {
    let mut world = World::full(6);
    for one in 0..6 {
        for other in one + 2..6 {
            world.lose(one, other);
        }
    }
    world.settle();
    for node in 0..6 {
        assert_eq!(world.view(node).0.len(), 6);
        assert_eq!(world.view(node).1.len(), 10);
    }
}

#[test]
fn sparse_nodes_cause_no_cuts_and_hidden_nodes_are_not_members() {
    let mut world = World::new(&[(false, false), (false, false), (true, false), (false, true)]);
    world.connection(0, 1);
    world.connection(0, 2);
    world.connection(0, 3);
    world.settle();
    for node in 0..4 {
        assert_eq!(world.view(node), (vec![0, 1, 2], vec![]), "as {node} sees it");
        assert_eq!(world.views[node].digest(), world.views[0].digest());
    }
    assert_eq!(world.views[3].introduction(), None);
}

#[test]
fn an_outdated_row_does_not_keep_a_sparse_node_out_of_a_view() {
    let mut world = World::new(&[(false, false), (true, false), (false, false), (false, false)]);
    for (one, other) in [(0, 1), (0, 3), (2, 3)] {
        world.connection(one, other);
    }
    world.settle();

    // 1 is cut from 0, and connects to 2 before either end notices.
    world.connections.remove(&(0, 1));
    world.connection(1, 2);
    for (node, peer) in [(0, 1), (1, 0)] {
        world.views[node].connection_down(&id(peer));
        world.settle();
    }
    for node in 0..4 {
        assert_eq!(world.view(node), (vec![0, 1, 2, 3], vec![cut(0, 2)]), "as {node} sees it");
    }
}

#[test]
fn an_outdated_row_is_replaced_although_the_only_peer_has_an_older_one() {
    let mut world = World::new(&[(false, false); 4]);
    (0..3).for_each(|node| world.connection(node, node + 1));
    world.settle();

    // Only 3 hears of the detour of 0. For 2, nothing seems to have changed.
    world.lose(0, 1);
    world.connection(0, 3);
    world.tell(0);
    world.lose(0, 3);
    world.connection(0, 1);
    world.settle();
    assert!((0..4).all(|node| world.view(node).0 == [0, 1, 2, 3]));
}

#[test]
fn a_crashed_node_leaves_every_view_of_a_sparse_ring() {
    let mut world = World::new(&[(true, false); 5]);
    (0..5).for_each(|node| world.connection(node, (node + 1) % 5));
    world.settle();

    // Each half of the ring hears of one loss, and still reaches the node through the other half.
    world.lose(4, 0);
    world.lose(4, 3);
    world.settle();
    for node in 0..4 {
        assert_eq!(world.view(node), (vec![0, 1, 2, 3], vec![]), "as {node} sees it");
        assert_eq!(world.views[node].seen_by(id(4).incarnation), [] as [NodeName; 0]);
    }
}

#[test]
fn a_relayed_row_does_not_replace_the_owners_own() {
    let mut world = World::full(3);
    let forged = control::Connections {
        node: "c".into(),
        incarnation: id(2).incarnation.raw(),
        version: 1_000_000,
        ..control::Connections::default()
    };
    world.views[0].handle_update(&id(1), &forged);
    assert_eq!(world.view(0).1, []);
    let in_my_name =
        control::Connections { node: "a".into(), incarnation: id(0).incarnation.raw(), ..forged.clone() };
    world.views[0].handle_update(&id(1), &in_my_name);
    let under_another_name = control::Connections { node: "x".into(), ..forged };
    world.views[0].handle_update(&id(2), &under_another_name);
    assert_eq!(world.view(0), (vec![0, 1, 2], vec![]));
}

#[test]
fn rows_are_limited_in_number_and_length() {
    let mut view = Topology::new(id(0), false, false, 10);
    let row = |incarnation: u64, connected: Vec<u64>| control::Connections {
        node: format!("n{incarnation}"),
        incarnation,
        version: 1,
        connected,
        ..control::Connections::default()
    };
    view.connection_up(&id(1));
    for incarnation in 1_000..2_000 {
        view.handle_update(&id(1), &row(incarnation, vec![]));
    }
    assert_eq!(view.rows.len(), 11);
    view.handle_update(
        &id(1),
        &control::Connections { node: "b".into(), ..row(id(1).incarnation.raw(), (0..11).collect()) },
    );
    assert!(view.rows.values().all(|row| row.connected.len() <= 10));
    let mut view = Topology::new(id(0), false, false, 100);
    view.connection_up(&id(1));
    for incarnation in 1_000..1_050 {
        view.handle_update(&id(1), &row(incarnation, vec![]));
    }
    view.prune(|_, incarnation| incarnation.raw() == 1_007);
    assert_eq!(view.rows.keys().map(|node| node.raw()).collect::<Vec<_>>(), [100, 1_007]);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    /// Whatever connections come and go, nodes that can reach each other end with the same view, and it
    /// matches reality.
    #[test]
    fn nodes_that_reach_each_other_converge_on_one_view(
        changes in prop::collection::vec((0usize..6, 0usize..6, any::<bool>(), 0usize..9), 0..40),
        sparse in any::<[bool; 6]>(),
        starts_connected in any::<bool>(),
    ) {
        let mut world = World::new(&sparse.map(|sparse| (sparse, false)));
        if starts_connected {
            world.connect_all();
        }
        for (one, other, is_connection, tells) in changes {
            match (one == other, is_connection) {
                (true, _) => {}
                (false, true) => world.connection(one, other),
                (false, false) => world.lose(one, other),
            }
            // Some announcements are delayed.
            if tells < 6 { world.tell(tells) } else { world.settle() }
        }
        world.settle();
        for node in 0..6 {
            let mut component = BTreeSet::from([node]);
            for _ in 0..6 {
                let more: Vec<usize> = component.iter().flat_map(|node| world.peers(*node)).collect();
                component.extend(more);
            }
            let pairs = component.iter().flat_map(|one| component.iter().map(move |other| (*one, *other)));
            let cuts = pairs.filter(|(one, other)| one < other && !world.connections.contains(&(*one, *other)));
            let cuts = cuts.filter(|(one, other)| !sparse[*one] && !sparse[*other]);
            let cuts: Vec<_> = cuts.map(|(one, other)| cut(one, other)).collect();
            prop_assert_eq!(world.view(node), (component.iter().copied().collect(), cuts));
            let digest = world.views[node].digest();
            for other in component {
                prop_assert_eq!(world.views[other].digest(), digest);
            }
        }
    }
}

#[test]
fn relayed_rows_are_limited_in_total() {
    let mut view = Topology::new(id(0), false, false, 4_096);
    let row = control::Connections {
        node: "x".into(),
        version: 1,
        connected: (0..4_096).collect(),
        ..Default::default()
    };
    for incarnation in 1_000..1_100 {
        view.handle_update(&id(1), &control::Connections { incarnation, ..row.clone() });
    }
    assert_eq!(view.rows.values().map(|row| row.connected.len()).sum::<usize>(), RELAYED_CONNECTIONS_MAX);
}
