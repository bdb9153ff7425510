//! How much travels at a time on a long path, by the limits of both ends.

use std::time::Duration;

use bytes::Bytes;
use regatta::Limits;
use regatta_proto::engine::EngineConfig;
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Mesh, Path};

use super::flood::{self, Flood};
use super::world::{EVENTUALLY, ca, certified, connect, ends, engine, issue, mesh};

const MIB: usize = 1 << 20;

fn pair(sender: Limits, receiver: Limits, path: Path) -> Mesh {
    let (ca, mut mesh) = (ca(), mesh(1));
    mesh.add(engine("a", 1, &issue(&ca, "a"), sender));
    mesh.add(engine("b", 2, &issue(&ca, "b"), receiver));
    mesh.path = path;
    connect(&mut mesh, 0, 1);
    mesh.run_for(Duration::from_secs(2));
    mesh
}

fn long() -> Path {
    Path { latency: Duration::from_millis(5), ..Path::default() }
}

/// Queues numbered bodies of 1 MiB.
fn queue(mesh: &mut Mesh, bodies: u8) {
    mesh.send(0, "b", |out| {
        for number in 0..bodies {
            out.message_owned(1, TargetRef::Serial(9), Bytes::from(vec![number; MIB])).expect("it fits");
        }
    });
}

/// The most MiB that arrive within one round trip, which were all in flight together.
fn mib_at_a_time(mut mesh: Mesh) -> usize {
    queue(&mut mesh, 80);

    let mut most = 0;
    let mut arrived = 0;
    while arrived < 80 {
        assert!(mesh.elapsed() < EVENTUALLY);
        mesh.run_for(2 * long().latency);
        let bodies = std::mem::take(&mut mesh.nodes[1].host.delivered).len();
        most = most.max(bodies);
        arrived += bodies;
    }
    most
}

#[test]
fn a_long_path_carries_what_both_ends_allow() {
    let default = Limits::default;
    let windows = |mib: u32| Limits {
        connection_window_bytes: mib << 20,
        send_window_bytes: u64::from(mib) << 20,
        reassembly_bytes_max: 64 * MIB,
        ..default()
    };
    let cases = [
        (default(), default(), 12),
        (windows(20), windows(20), 15),
        (windows(12), default(), 9),
        (default(), windows(12), 9),
        // A window that the user has set needs no widening, for which this receiver has no memory.
        (windows(16), Limits { held_bytes_max: 31 * MIB, ..windows(16) }, 12),
        (default(), Limits { reassembly_bytes_max: 8 * MIB, ..default() }, 4),
        (default(), Limits { held_bytes_max: 31 * MIB, ..default() }, 6),
    ];
    for (case, (sender, receiver, mib)) in cases.into_iter().enumerate() {
        assert_eq!(mib_at_a_time(pair(sender, receiver, long())), mib, "case {case}");
    }
}

#[test]
fn bodies_on_a_long_lossy_path_arrive_in_order_and_within_the_receivers_limit() {
    let mut mesh = pair(Limits::default(), Limits::default(), Path { loss_permille: 2, ..long() });
    queue(&mut mesh, 50);
    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[1].host.delivered.len() == 50));
    assert!(mesh.nodes[1].messages().map(|body| body[MIB - 1]).eq(0..50));
    assert!(ends(&mesh.nodes[1]).is_empty());
}

/// The MiB of small messages that one sender on node `from` gets to `b` in a round trip of 10 ms.
fn small_mib_at_a_time(mesh: &mut Mesh, from: usize, offered_mib: usize) -> f64 {
    let mut floods = [Flood::new(from, 4_000).at_most(offered_mib * MIB / 10)];
    flood::run(mesh, &mut floods, 160);
    let [bytes_per_ms] = flood::run(mesh, &mut floods, 40);
    bytes_per_ms * 10.0 / MIB as f64
}

#[test]
fn one_sender_of_small_messages_exceeds_the_window_of_a_stream_unless_the_user_has_set_it() {
    let mut mesh = pair(Limits::default(), Limits { message_bytes_max: 4_000, ..Limits::default() }, long());
    let mib = small_mib_at_a_time(&mut mesh, 0, 3);
    assert!(mib > 2.9, "{mib}");

    let mut mesh =
        pair(Limits::default(), Limits { stream_window_bytes: 2 << 20, ..Limits::default() }, long());
    let mib = small_mib_at_a_time(&mut mesh, 0, 3);
    assert!((1.5..2.1).contains(&mib), "{mib}");
}

#[test]
fn a_connection_widens_only_once_the_node_has_memory_for_it() {
    let mut mesh = certified(1, &["a", "b", "c"], &Limits { held_bytes_max: 48 * MIB, ..Limits::default() });
    mesh.path = long();
    connect(&mut mesh, 0, 1);
    connect(&mut mesh, 2, 1);
    assert!(small_mib_at_a_time(&mut mesh, 0, 2) > 1.9);
    assert!(small_mib_at_a_time(&mut mesh, 2, 2) < 1.1);

    mesh.crash(0);
    mesh.run_for(Duration::from_secs(10));
    mesh.nodes[1].host.delivered.clear();
    assert!(small_mib_at_a_time(&mut mesh, 2, 2) > 1.9);
}

#[test]
fn batches_and_bodies_keep_their_order_through_a_burst_of_losses() {
    let mut mesh = pair(Limits::default(), Limits::default(), long());
    let mut random = fastrand::Rng::with_seed(1);
    let lens: Vec<usize> = (0..6_000)
        .map(|_| {
            let bits = random.u32(..18);
            random.usize(..1 << bits)
        })
        .collect();
    mesh.send(0, "b", |out| {
        for len in &lens {
            out.message(1, TargetRef::Serial(9), &vec![0; *len]).expect("it fits");
        }
    });

    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[1].host.delivered.len() > 2_000));
    mesh.path = Path { loss_permille: 400, jitter: Duration::from_millis(1), ..long() };
    mesh.run_for(Duration::from_millis(30));
    mesh.path = long();

    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[1].host.delivered.len() == lens.len()));
    assert!(mesh.nodes[1].messages().map(<[u8]>::len).eq(lens));
    assert!(mesh.nodes[0].engine.connections().all(|connection| connection.queued_bytes == 0));
}

#[test]
fn a_flood_fills_a_long_path_again_soon_after_an_outage() {
    const BYTES_PER_MS: u32 = 3_750;

    // Only some of these lengths count as persistent congestion.
    for outage_ms in (300..1_500).step_by(200) {
        let (ca, mut mesh) = (ca(), mesh(1));
        for (name, incarnation) in [("a", 1), ("b", 2)] {
            let config = engine(name, incarnation, &issue(&ca, name), Limits::default());
            mesh.add(EngineConfig { may_discover_mtu: false, ..config });
        }
        mesh.path = Path { latency: Duration::from_millis(50), ..Path::default() };
        mesh.set_bandwidth(u64::from(BYTES_PER_MS) * 8_000);
        connect(&mut mesh, 0, 1);

        // The small sender goes on during the outage, so its last packets are found lost only after those of the flood.
        let mut floods = [Flood::new(0, 4_000)];
        let mut run_beside_small_sender = |mesh: &mut Mesh, ms: u32| {
            for _ in 0..ms / 10 {
                mesh.send(0, "b", |out| {
                    out.message(2, TargetRef::Serial(9), b"small").expect("it fits");
                });
                flood::run(mesh, &mut floods, 10);
            }
        };
        run_beside_small_sender(&mut mesh, 1_200);
        mesh.partition(&[&[0]]);
        run_beside_small_sender(&mut mesh, outage_ms);
        mesh.heal();
        run_beside_small_sender(&mut mesh, 1_500);

        let [bytes_per_ms] = flood::run(&mut mesh, &mut floods, 500);
        let share = bytes_per_ms / f64::from(BYTES_PER_MS);
        assert!(share > 0.9, "{share} after an outage of {outage_ms} ms");
    }
}
