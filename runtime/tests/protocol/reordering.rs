//! A path that reorders packets: a sender fills it, and still gives way to real losses.

use std::time::Duration;

use regatta::Limits;
use regatta_proto::engine::EngineConfig;
use regatta_proto::testing::{Mesh, Path};

use super::flood::{self, Flood};
use super::world::{ca, connect, engine, issue, mesh};

/// `a` has dialled `b`, and `b` has dialled `c`. Their datagrams stay at 1,200 bytes, about as on the internet.
fn trio(seed: u64, mbit: u32, round_trip_ms: u64) -> Mesh {
    let (ca, mut mesh) = (ca(), mesh(seed));
    for (name, incarnation) in [("a", 1), ("b", 2), ("c", 3)] {
        let config = engine(name, incarnation, &issue(&ca, name), Limits::default());
        mesh.add(EngineConfig { may_discover_mtu: false, ..config });
    }
    mesh.path = Path { latency: Duration::from_millis(round_trip_ms) / 2, ..Path::default() };
    mesh.set_bandwidth(u64::from(mbit) * 1_000_000);
    connect(&mut mesh, 0, 1);
    connect(&mut mesh, 1, 2);
    mesh
}

/// The shares of the path that floods from these nodes get over `ms`, after half as long.
fn shares<const N: usize>(mut mesh: Mesh, mbit: u32, nodes: [usize; N], ms: u32) -> [f64; N] {
    let mut floods = nodes.map(|node| Flood::new(node, 4_000));
    flood::run(&mut mesh, &mut floods, ms / 2);
    flood::run(&mut mesh, &mut floods, ms).map(|bytes_per_ms| bytes_per_ms / 125.0 / f64::from(mbit))
}

#[test]
fn a_dialer_and_an_acceptor_fill_a_path_that_reorders() {
    // The long path would take seconds to recover from a single cut. On the fast one, QUIC misreads the numbers of late packets.
    for (mbit, round_trip_ms, from, ms) in
        [(100, 10, 0, 300), (100, 10, 2, 300), (100, 80, 0, 1_400), (1_000, 1, 0, 160)]
    {
        let mut mesh = trio(1, mbit, round_trip_ms);
        (0..3).for_each(|node| mesh.reorder(node, 10));

        let [share] = shares(mesh, mbit, [from], ms);
        assert!(share > 0.7, "{share} of {mbit} Mbit/s at {round_trip_ms} ms, from node {from}");
    }
}

#[test]
fn a_flow_keeps_its_share_beside_one_whose_packets_are_reordered() {
    // Only losses divide the path with the short queue, and only delays divide the other.
    for queue_ms in [2, 50] {
        let mut mesh = trio(1, 30, 10);
        mesh.share_bandwidth(Duration::from_millis(queue_ms));
        mesh.reorder(0, 10);

        // Over a few seconds, a share still depends on which flow has had the last losses.
        let shares = shares(mesh, 30, [0, 2], 12_000);
        println!("a queue of {queue_ms} ms: {shares:.2?}");
        assert!(shares.iter().all(|share| *share > 0.38));
    }
}

#[test]
fn reordering_does_not_hide_real_losses() {
    // The ratio of one seed varies by 7 % with the packets that are lost. The mean of so many varies by 2 %.
    const SEEDS: u32 = 16;

    let [plain, reordered] = [0, 10].map(|permille| {
        let share = |seed: u32| {
            let mut mesh = trio(seed.into(), 100, 10);
            mesh.path.loss_permille = 10;
            mesh.reorder(0, permille);
            shares(mesh, 100, [0], 8_000)[0]
        };
        (1..=SEEDS).map(share).sum::<f64>() / f64::from(SEEDS)
    });
    println!("1 % loss: {plain:.3}, and with reordering {reordered:.3}");
    assert!(reordered < plain * 1.2);
}
