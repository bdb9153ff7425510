//! How many large bodies travel at a time, by the limits of both ends.

use std::time::Duration;

use bytes::Bytes;
use regatta::Limits;
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Mesh, Path};

use super::world::{EVENTUALLY, ca, connect, ends, engine, issue, mesh};

const MIB: usize = 1 << 20;

fn wide() -> Limits {
    Limits {
        connection_window_bytes: 16 << 20,
        send_window_bytes: 16 << 20,
        reassembly_bytes_max: 40 * MIB,
        ..Limits::default()
    }
}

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

/// Queues numbered bodies of half a MiB.
fn queue(mesh: &mut Mesh, bodies: u8) {
    mesh.send(0, "b", |out| {
        for number in 0..bodies {
            out.message_owned(1, TargetRef::Serial(9), Bytes::from(vec![number; MIB / 2])).expect("it fits");
        }
    });
}

/// The most MiB that arrive within one round trip, which were all in flight together.
fn mib_at_a_time(mut mesh: Mesh) -> usize {
    queue(&mut mesh, 160);

    let mut most = 0;
    let mut arrived = 0;
    while arrived < 160 {
        assert!(mesh.elapsed() < EVENTUALLY);
        mesh.run_for(2 * long().latency);
        let bodies = std::mem::take(&mut mesh.nodes[1].host.delivered).len();
        most = most.max(bodies);
        arrived += bodies;
    }
    most / 2
}

#[test]
fn a_long_path_carries_what_both_ends_allow() {
    let small = Limits { reassembly_bytes_max: 8 * MIB, ..wide() };
    let cases = [
        (Limits::default(), Limits::default(), 6),
        (wide(), wide(), 12),
        (wide(), Limits::default(), 6),
        (Limits::default(), wide(), 6),
        (wide(), small, 4),
    ];
    for (case, (sender, receiver, mib)) in cases.into_iter().enumerate() {
        assert_eq!(mib_at_a_time(pair(sender, receiver, long())), mib, "case {case}");
    }
}

#[test]
fn bodies_on_a_long_lossy_path_arrive_in_order_and_within_the_receivers_limit() {
    let mut mesh = pair(wide(), wide(), Path { loss_permille: 2, ..long() });
    queue(&mut mesh, 100);
    assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[1].host.delivered.len() == 100));
    assert!(mesh.nodes[1].messages().map(|body| body[MIB / 2 - 1]).eq(0..100));
    assert!(ends(&mesh.nodes[1]).is_empty());
}
