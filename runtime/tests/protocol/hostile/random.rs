//! One of five members sends well-formed frames with random content.

use regatta::{Limits, Name};
use regatta_proto::engine::ConfirmRequest;
use regatta_proto::host::{Event, NodeChange};
use regatta_proto::hostile::Hostile;
use regatta_proto::registry::Quorum;

use super::allocator;
use super::cluster::STEP;
use crate::protocol::world::{SOON, certified, connect, owner};

fn run(seed: u64) {
    let mut mesh = certified(seed, &["a", "b", "c", "d", "x"], &Limits::default());
    (1..5).for_each(|node| connect(&mut mesh, node, 0));
    let name = Name::new("leader").expect("a name");
    let mut hostile = Hostile::new(seed, vec![name.clone()]);
    let request = ConfirmRequest { call: 1, name, serial: 1, quorum: Quorum::Majority, deadline: SOON };
    mesh.act(0, |now, engine, host| engine.confirm(now, request, host));
    mesh.run_for(SOON);
    mesh.nodes.iter_mut().for_each(|node| node.host.events.clear());

    allocator::reset();
    for _ in 0..100 {
        mesh.act(4, |_, engine, _| (0..4).for_each(|_| hostile.send(engine)));
        mesh.run_for(5 * STEP);
    }
    assert!(allocator::peak_mib() <= 64, "seed {seed}");
    for (index, node) in mesh.nodes[..4].iter().enumerate() {
        assert!(!node.host.delivered.is_empty(), "seed {seed}: the frames arrive");
        assert_eq!(owner(&mesh, index, "leader"), Some(("a".to_owned(), 1)), "seed {seed}");
        let harm = node.host.events.iter().find(|event| match event {
            Event::NameOwner { name, .. } => name.as_str() == "leader",
            Event::NodeChanged { node, change } => node.name.as_str() != "x" && *change != NodeChange::Up,
            Event::Disconnected { peer, .. } => peer.name.as_str() != "x",
            _ => false,
        });
        assert!(harm.is_none(), "seed {seed}: {harm:?}");
    }
}

#[test]
fn honest_members_stay_connected_and_keep_their_confirmed_name() {
    (0..8).for_each(run);
}

#[test]
#[ignore = "takes minutes"]
fn a_thousand_seeds() {
    (0..1_000).for_each(run);
}
