//! A long path becomes a little longer, by a time that could also be the flood's own queue.

use std::time::Duration;

use regatta::Limits;
use regatta_proto::engine::EngineConfig;
use regatta_proto::testing::{Mesh, Path};

use super::flood::{self, Flood};
use super::world::{ca, connect, engine, issue, mesh};

fn pair(mbit: u32, round_trip: Duration) -> Mesh {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (name, incarnation) in [("a", 1), ("b", 2)] {
        let config = engine(name, incarnation, &issue(&ca, name), Limits::default());
        mesh.add(EngineConfig { may_discover_mtu: false, ..config });
    }
    mesh.path = Path { latency: round_trip / 2, ..Path::default() };
    mesh.set_bandwidth(u64::from(mbit) * 1_000_000);
    connect(&mut mesh, 0, 1);
    mesh.run_for(Duration::from_secs(1));
    mesh
}

/// The share of the path that a flood has in the second after `ms`, if the round trip grows when it has run for `before_ms`.
fn share(mbit: u32, round_trips_ms: [u64; 2], before_ms: u32, ms: u32) -> f64 {
    let [short, long] = round_trips_ms.map(Duration::from_millis);
    let mut mesh = pair(mbit, short);
    let mut floods = [Flood::new(0, 16_000)];
    flood::run(&mut mesh, &mut floods, before_ms);

    mesh.path.latency = long / 2;
    flood::run(&mut mesh, &mut floods, ms);
    let [bytes_per_ms] = flood::run(&mut mesh, &mut floods, 1_000);
    bytes_per_ms / 125.0 / f64::from(mbit)
}

#[test]
fn a_flood_fills_a_path_that_grows_before_it_was_ever_full() {
    for before_ms in [0, 200, 400] {
        let share = share(30, [80, 106], before_ms, 8_000);
        assert!(share > 0.9, "{share} after {before_ms} ms");
    }
}

#[test]
fn a_flood_fills_a_wide_path_again_that_grows_by_an_eighth() {
    let share = share(200, [40, 45], 2_000, 5_000);
    assert!(share > 0.9, "{share}");
}

#[test]
fn a_flood_fills_a_path_again_although_its_limit_has_become_small() {
    let share = share(100, [10, 13], 1_000, 2_000);
    assert!(share > 0.9, "{share}");
}
