//! A connection under a flood: who waits, who does not, and how the path is shared.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use regatta::Limits;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::host::Event;
use regatta_proto::limits::{FLOWS_MAX, TooLarge};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::{Delivery, Signal, TargetRef};
use regatta_proto::testing::{Mesh, Path};
use regatta_proto::wire::mark::Encoding;
use regatta_proto::wire::query::Query;

use super::world::{EVENTUALLY, SOON, certified, connect, ends, pid, reference};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const SINK: TargetRef<'_> = TargetRef::Serial(9);
/// It shares its lane with the flooding process 1.
const SMALL: u64 = 17;
/// The time of 64 KiB at 10 Mbit/s.
const AT_ONCE: Duration = Duration::from_millis(50);
const LONG_LATENCY: Duration = Duration::from_millis(40);

/// How a process floods.
#[derive(Debug, Clone, Copy)]
enum Way {
    Ordered(usize),
    Unordered(usize),
}

/// Two nodes on a path of `mbit` Mbit/s, with a round trip of 2 ms.
fn pair(mbit: u64) -> Mesh {
    let mut mesh = certified(1, &["a", "b"], &Limits::default());
    mesh.path = Path { latency: Duration::from_millis(1), ..Path::default() };
    mesh.set_bandwidth(mbit * 1_000_000);
    connect(&mut mesh, 0, 1);
    mesh.run_for(Duration::from_secs(1));
    mesh
}

/// Queues about `bytes` for process `from`.
fn flood(mesh: &mut Mesh, from: u64, way: Way, bytes: usize) {
    let (Way::Ordered(len) | Way::Unordered(len)) = way;
    let body = Bytes::from(vec![0; len]);
    mesh.send(0, "b", |out| {
        for _ in 0..bytes / len {
            let result = match way {
                Way::Ordered(_) => out.message_owned(from, SINK, body.clone()),
                Way::Unordered(_) => out.message_unordered(from, SINK, &body),
            };
            queued(result);
        }
    });
}

/// The bytes of the messages that have arrived, by sender.
fn arrived(mesh: &Mesh) -> BTreeMap<u64, usize> {
    let mut bytes = BTreeMap::new();
    for (from, _, signal) in &mesh.nodes[1].host.delivered {
        if let Signal::Message(body) = signal {
            *bytes.entry(from.serial()).or_default() += body.len();
        }
    }
    bytes
}

/// How long it takes until a signal of [`SMALL`] arrives that `put` queues.
fn delay(mesh: &mut Mesh, put: impl FnOnce(&mut Outgoing)) -> Duration {
    let sent = mesh.elapsed();
    let before = mesh.nodes[1].host.delivered.len();
    mesh.send(0, "b", put);

    let has_arrived =
        |mesh: &Mesh| mesh.nodes[1].host.delivered[before..].iter().any(|(from, ..)| from.serial() == SMALL);
    assert!(mesh.run_until(EVENTUALLY, has_arrived));
    mesh.elapsed() - sent
}

fn queued(result: Result<usize, TooLarge>) {
    result.expect("it fits");
}

fn queued_bytes(mesh: &Mesh) -> usize {
    mesh.nodes[0].engine.connections().next().expect("it is connected").queued_bytes
}

#[test]
fn no_kind_of_signal_waits_for_any_kind_of_flood() {
    let ways = [100, 60 * KIB, MIB].into_iter().flat_map(|len| [Way::Ordered(len), Way::Unordered(len)]);
    for way in ways {
        let mut mesh = pair(10);
        let there = pid(&mesh, 1, 9);
        let here = pid(&mesh, 0, SMALL);
        mesh.send(1, "a", |out| queued(out.signal(9, here, Signal::Monitor { reference: reference(1) })));
        flood(&mut mesh, 1, way, 3 * MIB);
        mesh.run_for(Duration::from_secs(1));

        let signals = [
            Signal::Message(vec![0; 4 * KIB].into()),
            Signal::Request { reference: Some(reference(2)), body: "a call".into() },
            Signal::Link,
            Signal::LinkExit(ExitReason::Killed),
            Signal::Exit(ExitReason::Shutdown),
            Signal::Down { reference: reference(1), reason: ExitReason::Normal },
        ];
        for signal in signals {
            let what = std::mem::discriminant(&signal);
            let took = delay(&mut mesh, |out| queued(out.signal(SMALL, there, signal)));
            assert!(took < AT_ONCE, "{what:?} took {took:?} beside {way:?}");
        }

        let took = delay(&mut mesh, |out| queued(out.message_unordered(SMALL, SINK, b"unordered")));
        assert!(took < AT_ONCE, "an unordered message took {took:?} beside {way:?}");
        let took = delay(&mut mesh, |out| queued(out.message_datagram(SMALL, SINK, b"datagram")));
        assert!(took < AT_ONCE, "a datagram took {took:?} beside {way:?}");
        assert!(queued_bytes(&mesh) > MIB, "the flood has lasted");
    }
}

#[test]
fn a_query_and_an_acknowledgement_do_not_wait_for_a_flood_from_outside_of_processes() {
    let mut mesh = pair(10);
    flood(&mut mesh, 0, Way::Ordered(MIB), 3 * MIB);
    mesh.run_for(Duration::from_secs(1));

    let connection = mesh.nodes[0].connection("b").expect("it is connected");
    mesh.act(0, |now, engine, host| engine.query(now, connection, 1, &Query::default(), SOON, host));
    mesh.send(1, "a", |out| queued(out.message_with_ack(5, SINK, Bytes::new(), 7, SOON)));
    mesh.send(0, "b", |out| assert!(out.ack(7, Delivery::Delivered) > 0));
    mesh.run_for(AT_ONCE);

    let events = &mesh.nodes[1].host.events;
    assert!(events.iter().any(|event| matches!(event, Event::QueryReceived { .. })));
    assert!(events.iter().any(|event| matches!(event, Event::CallEnded { call: 7, result: Ok(_) })));
}

#[test]
fn a_flood_of_datagrams_holds_up_no_other_sender() {
    let mut mesh = pair(10);
    for _ in 0..20 {
        mesh.run_for(Duration::from_millis(10));
        mesh.send(0, "b", |out| (0..100).for_each(|_| queued(out.message_datagram(1, SINK, &[0; KIB]))));
    }

    let took = delay(&mut mesh, |out| queued(out.message(SMALL, SINK, b"small")));
    assert!(took < AT_ONCE / 2, "{took:?}");

    mesh.run_for(SOON);
    let dropped = mesh.nodes[0].engine.stats().datagrams_dropped as usize;
    assert_eq!(arrived(&mesh)[&1] / KIB + dropped, 2_000, "each one has arrived or was counted");
}

#[test]
fn senders_with_a_backlog_share_the_path_evenly_whatever_they_send() {
    let mut mesh = pair(100);
    // The first three share a lane.
    let floods = [
        (1, Way::Ordered(200)),
        (17, Way::Ordered(30 * KIB)),
        (33, Way::Ordered(256 * KIB)),
        (2, Way::Unordered(KIB)),
        (3, Way::Unordered(256 * KIB)),
    ];
    for (from, way) in floods {
        flood(&mut mesh, from, way, 4 * MIB);
    }
    mesh.run_for(Duration::from_secs(1));

    let even = 100_000_000 / 8 / floods.len();
    let arrived = arrived(&mesh);
    for (from, way) in floods {
        assert!((even * 3 / 4..even * 5 / 4).contains(&arrived[&from]), "{way:?}: {arrived:?}");
    }
}

#[test]
fn a_large_body_does_not_wait_for_the_larger_bodies_of_others() {
    let mut mesh = pair(100);
    (1..=8).for_each(|from| flood(&mut mesh, from, Way::Ordered(MIB), 2 * MIB));
    mesh.run_for(Duration::from_millis(300));

    // A ninth of the path carries it in 75 ms.
    let took = delay(&mut mesh, |out| queued(out.message(SMALL, SINK, &[0; 100 * KIB])));
    assert!(took < Duration::from_millis(100), "{took:?}");
}

#[test]
fn a_large_body_does_not_wait_for_a_flood_that_the_processor_limits() {
    for way in [Way::Ordered(KIB), Way::Unordered(KIB)] {
        // The path has room, so QUIC always has something left when it is given more.
        let mut mesh = pair(10_000);
        mesh.slow_down(0, Duration::from_millis(1));
        flood(&mut mesh, 1, way, 8 * MIB);
        mesh.run_for(Duration::from_millis(100));

        let before = arrived(&mesh)[&1];
        delay(&mut mesh, |out| queued(out.message(SMALL, SINK, &[0; 100 * KIB])));

        // The flood has as many turns as the body, and a head start of the bytes that QUIC had taken.
        let flooded = arrived(&mesh)[&1] - before;
        assert!(flooded < 250 * KIB, "{flooded} bytes of {way:?} came first");
    }
}

#[test]
fn smaller_bodies_do_not_keep_a_larger_one_waiting_for_ever() {
    let mut mesh = pair(100);
    (100..164).for_each(|from| flood(&mut mesh, from, Way::Ordered(70 * KIB), MIB));
    mesh.run_for(Duration::from_millis(300));

    delay(&mut mesh, |out| queued(out.message(SMALL, SINK, &vec![0; MIB])));
    assert!(queued_bytes(&mesh) > 16 * MIB, "it has arrived while the others had much left");
}

#[test]
fn small_senders_leave_half_of_the_path_to_a_backlog() {
    let mut mesh = pair(10);
    flood(&mut mesh, 1, Way::Ordered(KIB), 2 * MIB);
    (100..2_100).for_each(|from| flood(&mut mesh, from, Way::Ordered(KIB), KIB));
    mesh.run_for(Duration::from_secs(1));

    let arrived = arrived(&mesh);
    let share = arrived[&1] as f64 / arrived.values().sum::<usize>() as f64;
    assert!((0.45..0.55).contains(&share), "{share}");
}

#[test]
fn a_node_that_shuts_down_with_a_backlog_on_a_narrow_path_says_goodbye() {
    let mut mesh = pair(2);
    flood(&mut mesh, 1, Way::Ordered(MIB), 4 * MIB);
    mesh.run_for(Duration::from_secs(3));

    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    mesh.run_for(Duration::from_millis(250));
    assert_eq!(ends(&mesh.nodes[1]).len(), 1);
}

#[test]
fn senders_that_have_to_share_a_queue_keep_their_order() {
    let senders = FLOWS_MAX as u64 + 1_000;
    let mut mesh = pair(10);
    for number in 0..6_u8 {
        mesh.send(0, "b", |out| {
            (1..=senders).for_each(|from| queued(out.message(from, SINK, &[number; 20])));
        });
        // Some queues have become empty by the next round, and others have not.
        mesh.run_for(Duration::from_millis(70));
    }
    mesh.run_for(SOON);

    let mut received: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
    for ((from, ..), body) in mesh.nodes[1].host.delivered.iter().zip(mesh.nodes[1].messages()) {
        received.entry(from.serial()).or_default().push(body[0]);
    }
    assert_eq!(received.len() as u64, senders);
    assert!(received.values().all(|numbers| *numbers == [0, 1, 2, 3, 4, 5]));
}

#[test]
fn a_flood_fills_a_path_again_that_has_become_longer_or_wider() {
    let changes: [fn(&mut Mesh); 2] =
        [|mesh| mesh.path.latency = Duration::from_millis(30), |mesh| mesh.set_bandwidth(40_000_000)];
    for (change, mbit) in changes.into_iter().zip([20, 40]) {
        let mut mesh = pair(20);
        flood(&mut mesh, 1, Way::Ordered(4 * KIB), 32 * MIB);
        mesh.run_for(Duration::from_secs(1));
        change(&mut mesh);
        mesh.run_for(Duration::from_secs(4));

        let before = arrived(&mesh)[&1];
        mesh.run_for(Duration::from_secs(1));
        let share = (arrived(&mesh)[&1] - before) as f64 * 8.0 / f64::from(mbit * 1_000_000);
        assert!(share > 0.9, "{share} of {mbit} Mbit/s");
    }
}

#[test]
fn a_flood_fills_a_path_again_that_has_become_only_a_little_longer() {
    let mut mesh = pair(50);
    let mut share_at = |latency_ms, seconds| {
        mesh.path.latency = Duration::from_millis(latency_ms);
        let mut bytes = 0;
        for _ in 0..seconds {
            let missing = (8 * MIB).saturating_sub(queued_bytes(&mesh));
            flood(&mut mesh, 1, Way::Ordered(16 * KIB), missing);
            mesh.nodes[1].host.delivered.clear();
            mesh.run_for(Duration::from_secs(1));
            bytes = arrived(&mesh)[&1];
        }
        bytes as f64 * 8.0 / 50e6
    };

    assert!(share_at(20, 4) > 0.9);
    // The base rises by less than one and a half allowances.
    let share = share_at(26, 9);
    assert!(share > 0.9, "{share}");
}

/// A flood on a path of 20 Mbit/s with a round trip of 80 ms, which has settled.
fn long_flood() -> Mesh {
    let mut mesh = pair(20);
    mesh.path.latency = LONG_LATENCY;
    // Without a backlog, the connection learns of the longer path.
    mesh.run_for(Duration::from_secs(5));
    flood(&mut mesh, 1, Way::Ordered(64 * KIB), 256 * MIB);
    mesh.run_for(Duration::from_secs(3));
    mesh
}

/// What small messages take beyond [`LONG_LATENCY`] in the next `seconds`, in ascending order. Each is sent when the last has arrived.
fn waits(mesh: &mut Mesh, seconds: u64) -> Vec<Duration> {
    let end = mesh.elapsed() + Duration::from_secs(seconds);
    let mut waits = Vec::new();
    while mesh.elapsed() < end {
        mesh.nodes[1].host.delivered.clear();
        waits.push(delay(mesh, |out| queued(out.message(SMALL, SINK, b"small"))) - LONG_LATENCY);
    }
    waits.sort();
    waits
}

#[test]
fn a_flood_on_a_long_path_does_not_delay_small_senders_by_measuring_it_again() {
    let waits = waits(&mut long_flood(), 90);
    let slow = waits.iter().filter(|wait| **wait > LONG_LATENCY * 3 / 4).count();
    assert!(waits[0] < Duration::from_millis(2), "the path never drains: {:?}", waits[0]);
    assert!(slow <= 2, "{slow} of {}", waits.len());
}

#[test]
fn a_small_sender_does_not_wait_for_the_flight_when_its_limit_falls() {
    let mut mesh = long_flood();
    // The limit shrinks, and finally drops to its floor. The path stays as empty as it is now.
    mesh.path.latency = 2 * LONG_LATENCY;
    mesh.run_for(8 * LONG_LATENCY);

    let longest = waits(&mut mesh, 3).pop().expect("there were messages") - LONG_LATENCY;
    assert!(longest < LONG_LATENCY / 2, "{longest:?}");
}

#[test]
fn a_flood_does_not_overfill_a_long_path_whose_queue_was_empty_for_a_moment() {
    let mut mesh = long_flood();
    mesh.set_bandwidth(27_000_000);

    let longest = waits(&mut mesh, 3).pop().expect("there were messages");
    assert!(longest < LONG_LATENCY * 3 / 4, "{longest:?}");
}

#[test]
fn two_nodes_that_flood_each_other_do_not_take_each_others_queue_for_a_longer_path() {
    let mut mesh = pair(10);
    flood(&mut mesh, 1, Way::Ordered(KIB), 16 * MIB);
    mesh.run_for(Duration::from_secs(1));
    mesh.send(1, "a", |out| (0..16 * KIB).for_each(|_| queued(out.message(1, SINK, &[0; KIB]))));

    for second in 0..10 {
        mesh.run_for(Duration::from_secs(1));
        let took = delay(&mut mesh, |out| queued(out.message(SMALL, SINK, b"small")));
        assert!(took < AT_ONCE, "{took:?} after {second} s");
    }
}

#[test]
fn the_queue_of_a_path_is_short_again_after_it_has_become_narrower() {
    let mut mesh = pair(100);
    flood(&mut mesh, 1, Way::Ordered(KIB), 16 * MIB);
    mesh.run_for(Duration::from_millis(500));
    mesh.set_bandwidth(10_000_000);
    mesh.run_for(Duration::from_secs(1));

    let took = delay(&mut mesh, |out| queued(out.message(SMALL, SINK, b"small")));
    assert!(took < AT_ONCE, "{took:?}");
}

#[test]
fn long_requests_are_the_same_on_a_slow_path_where_they_leave_their_lane() {
    let mut mesh = pair(10);
    let there = pid(&mesh, 1, 9);
    let body = Bytes::from_iter((0..=250).cycle().take(40 * KIB));
    mesh.send(0, "b", |out| {
        for encoding in [None, Some(Encoding::Cbor)] {
            out.request(encoding, 1, SINK, there.incarnation(), Some(reference(5)), body.clone())
                .expect("it fits");
        }
    });
    mesh.run_for(SOON);

    let request = Signal::Request { reference: Some(reference(5)), body };
    assert!(mesh.nodes[1].host.delivered.iter().map(|(_, _, signal)| signal).eq([&request, &request]));
    assert_eq!(mesh.nodes[1].host.marks().len(), 1);
}

#[test]
fn mixed_floods_keep_each_senders_order_with_loss_and_small_windows() {
    const SENDERS: [u64; 5] = [0, 1, 2, 17, 33];
    const SIZES: [usize; 7] = [4, 300, 3 * KIB, 12 * KIB, 60 * KIB, 65 * KIB, 300 * KIB];

    for seed in 1..=6_u64 {
        let window = if seed % 2 == 0 { 16 * KIB as u32 } else { MIB as u32 };
        let limits =
            Limits { stream_window_bytes: window, connection_window_bytes: 4 * window, ..Limits::default() };
        let mut mesh = certified(seed, &["a", "b"], &limits);
        connect(&mut mesh, 0, 1);
        mesh.path = Path { latency: Duration::from_millis(1), jitter: Duration::ZERO, loss_permille: 10 };
        mesh.set_bandwidth(100_000_000);

        let mut random = fastrand::Rng::with_seed(seed);
        let mut sent: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for number in 0..150_u32 {
            let from = SENDERS[random.usize(..SENDERS.len())];
            let mut body = number.to_le_bytes().to_vec();
            body.resize(SIZES[random.usize(..SIZES.len())], 0);

            if random.u8(..4) == 0 {
                mesh.send(0, "b", |out| queued(out.message_unordered(99, SINK, &body)));
            } else {
                mesh.send(0, "b", |out| queued(out.message(from, SINK, &body)));
                sent.entry(from).or_default().push(number);
            }
            mesh.run_for(Duration::from_micros(random.u64(..3_000)));
        }
        assert!(mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[1].host.delivered.len() == 150), "seed {seed}");

        let mut received: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for (from, _, signal) in mesh.nodes[1].host.delivered.iter().filter(|(from, ..)| from.serial() != 99)
        {
            let Signal::Message(body) = signal else { panic!("only messages were sent") };
            let number = u32::from_le_bytes(*body.first_chunk().expect("it has a number"));
            received.entry(from.serial()).or_default().push(number);
        }
        assert_eq!(received, sent, "seed {seed}");
        assert!(queued_bytes(&mesh) == 0 && ends(&mesh.nodes[1]).is_empty(), "seed {seed}");
    }
}
