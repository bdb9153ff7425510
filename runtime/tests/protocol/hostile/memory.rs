//! Attempts to make a node hold more memory than it accounts for.

use std::time::Duration;

use quinn_proto::{Dir, Side, StreamId};
use regatta::{ExitReason, Limits, Pid};
use regatta_proto::limits::{BIDI_STREAMS, SHORT_REASON_BYTES};
use regatta_proto::wire::control::{ControlBody, Widened};

use super::allocator;
use super::cluster::{Cluster, STEP, idle_process};
use super::frames::{BULK, EXIT, MESSAGE, MONITOR, PADDING, begin_body, frame};
use crate::protocol::world::{SOON, certified, connect};

const HELD: &str = "(0x15): bodies and frames held for the peer exceed";

/// 10,000 monitors, others in each round.
fn monitors(round: u32, target: u64) -> Vec<u8> {
    let frames: Vec<_> = (0..10_000)
        .map(|number| frame(MONITOR, &[1 << 40 | u64::from(round), target, 1 << 40 | number], &[]))
        .collect();
    frames.concat()
}

/// 250 messages of one byte, each in a packet that a frame of kind `filler` makes large.
fn padded_messages(to: Pid, filler: u8) -> Vec<u8> {
    [frame(MESSAGE, &[1, to.serial()], b"!"), frame(filler, &[2, 1 << 40], &[0; 4_000])].concat().repeat(250)
}

/// Claims a long path, with no limit.
async fn widen(cluster: &mut Cluster) {
    let widened = Widened { bodies_bytes_max: u64::MAX, takes_batches: true };
    cluster.flood(3, |_, raw| raw.control(ControlBody::Widened(widened))).await;
}

fn mailbox_depth(cluster: &Cluster) -> u64 {
    cluster.a.runtime().process_info(cluster.leader).expect("it lives").mailbox_depth
}

#[tokio::test(start_paused = true)]
async fn too_many_monitors_on_one_process_close_the_connection() {
    let mut cluster = Cluster::new().await;
    let target = idle_process(&cluster.a);
    cluster.flood(40, |round, raw| raw.lane(&monitors(round, target.serial()))).await;
    cluster.a.runtime().exit(target, ExitReason::custom([0; 4_096]));
    cluster
        .assert_unharmed(Some("links and monitors across one connection exceed the limit of 262144"))
        .await;
}

#[tokio::test(start_paused = true)]
async fn an_honest_peer_gets_every_down_of_a_burst_with_a_large_reason() {
    const MONITORS: usize = 20_000;
    let mut cluster =
        Cluster::with(Limits { watches_per_connection_max: MONITORS, ..Limits::default() }).await;
    let target = idle_process(&cluster.a);
    let watcher = cluster.b.runtime().spawn(move |mut ctx| async move {
        for _ in 0..MONITORS {
            ctx.monitor(target);
        }
        ctx.runtime().exit(target, ExitReason::custom([0; 4_096]));
        for number in 0..MONITORS {
            let Some((_, _, ExitReason::Custom(reason))) = ctx.recv().await.down() else {
                panic!("no custom reason")
            };
            assert!(reason.len() == 4_096 || reason.len() == SHORT_REASON_BYTES && number > 2_000);
        }
    });
    cluster.assert_unharmed(None).await;
    assert_eq!(watcher.join().await, ExitReason::Normal);
}

#[tokio::test(start_paused = true)]
async fn unread_answers_close_the_connection() {
    // Lower limits than the defaults, to save time.
    let mut cluster = Cluster::with(Limits { watches_per_connection_max: 50_000, ..Limits::default() }).await;
    let absent = monitors(0, 1 << 40);
    cluster.attack("a", |raw| raw.quic().set_receive_window(0u32.into()));
    cluster.flood(100, |_, raw| raw.lane(&absent)).await;
    cluster.assert_unharmed(Some("bytes of unread answers exceed the limit")).await;
}

#[tokio::test(start_paused = true)]
async fn unread_answers_of_many_processes_do_not_get_a_queue_each() {
    let mut cluster = Cluster::with(Limits { watches_per_connection_max: 50_000, ..Limits::default() }).await;
    let absent = |round: u64| -> Vec<u8> {
        let serials = (0..10_000).map(|number| (1 << 40) + round * 10_000 + number);
        serials.flat_map(|serial| frame(MONITOR, &[1, serial, serial], &[])).collect()
    };

    cluster.attack("a", |raw| raw.quic().set_receive_window(0u32.into()));
    cluster.flood(100, |round, raw| raw.lane(&absent(round.into()))).await;
    cluster.assert_unharmed(Some("bytes of unread answers exceed the limit")).await;
}

#[tokio::test(start_paused = true)]
async fn padded_messages_close_the_connection() {
    let mut cluster = Cluster::new().await;
    let to = cluster.leader.serial();
    let extended =
        [frame(PADDING, &[1, to], &[0; 200]), frame(MESSAGE, &[1, to], b"!")].concat().repeat(1_000);
    cluster.flood(10, |_, raw| raw.lane(&extended)).await;
    cluster.assert_unharmed(None).await;

    let padded = padded_messages(cluster.leader, PADDING);
    cluster.flood(1_000, |_, raw| raw.lane(&padded)).await;
    cluster.assert_unharmed(Some("bytes of padding exceed the limit of 1048576")).await;
}

#[tokio::test(start_paused = true)]
async fn small_messages_in_a_long_mailbox_do_not_hold_their_packets() {
    let mut cluster = Cluster::new().await;
    let messages = padded_messages(cluster.leader, MESSAGE);
    cluster.flood(80, |_, raw| raw.lane(&messages)).await;
    cluster.assert_unharmed(None).await;
    assert_eq!(mailbox_depth(&cluster), 20_000);
}

#[tokio::test(start_paused = true)]
async fn frames_behind_a_missing_body_do_not_hold_their_packets_and_time_out() {
    let mut cluster = Cluster::new().await;
    let messages = padded_messages(cluster.leader, MESSAGE);
    cluster.attack("a", |raw| raw.lane(&frame(BULK, &[1, 1, 0, 100_000], &[])));
    cluster.flood(80, |_, raw| raw.lane(&messages)).await;
    cluster.run_for(Limits::default().reassembly_timeout).await;
    cluster.assert_unharmed(Some("(0x15): a body made no progress")).await;
}

#[tokio::test(start_paused = true)]
async fn a_slow_body_arrives_with_the_frames_behind_it() {
    let mut cluster =
        Cluster::with(Limits { reassembly_timeout: Duration::from_secs(2), ..Limits::default() }).await;
    let to = cluster.leader.serial();
    let body = cluster.attack("a", |raw| {
        raw.lane(&frame(BULK, &[1, to, 0, 100_000], &[]));
        raw.lane(&frame(MESSAGE, &[1, to], b"!").repeat(1_000));
        begin_body(raw, 0, 100_000)
    });
    for _ in 0..5 {
        cluster.run_for(Duration::from_secs(1)).await;
        cluster.attack("a", |raw| raw.quic().send_stream(body).write(&[0; 20_000])).expect("it is open");
    }
    cluster.attack("a", |raw| raw.quic().send_stream(body).finish()).expect("it is open");
    cluster.assert_unharmed(None).await;
    assert_eq!(mailbox_depth(&cluster), 1_001);
}

#[tokio::test(start_paused = true)]
async fn stubs_of_many_senders_close_the_connection() {
    let mut cluster = Cluster::new().await;
    let stubs: Vec<_> = (0..10_000).map(|from| frame(BULK, &[from, 1, from, 100_000], &[])).collect();
    cluster.attack("a", |raw| raw.lane(&stubs.concat()));
    cluster.assert_unharmed(Some(HELD)).await;
}

#[tokio::test(start_paused = true)]
async fn empty_bodies_close_the_connection() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| {
        for number in 0..1_000 {
            let stream = begin_body(raw, number, 0);
            raw.quic().send_stream(stream).finish().expect("it is open");
        }
    });
    cluster.assert_unharmed(Some(HELD)).await;
}

#[tokio::test(start_paused = true)]
async fn a_wide_connection_keeps_the_limits_on_memory() {
    let total = Limits { held_bytes_max: 33 << 20, ..Limits::default() };
    // The second is over its limit only together with the windows.
    for (limits, bodies, reason) in [(Limits::default(), 41, HELD), (total, 18, "held for all peers exceed")]
    {
        let mut cluster = Cluster::with(limits).await;
        widen(&mut cluster).await;
        for number in 0..bodies {
            cluster.attack("a", |raw| begin_body(raw, number, 1 << 20));
        }
        cluster.assert_unharmed(Some(reason)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn windows_that_cannot_grow_take_no_memory_on_a_wide_connection() {
    let mut cluster = Cluster::with(Limits {
        held_bytes_max: 33 << 20,
        connection_window_bytes: 7 << 20,
        send_window_bytes: 7 << 20,
        ..Limits::default()
    })
    .await;
    widen(&mut cluster).await;
    // With the default windows, as many bodies close the connection.
    for number in 0..18 {
        cluster.attack("a", |raw| begin_body(raw, number, 1 << 20));
    }
    cluster.assert_unharmed(None).await;
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_no_way_around_the_rules_of_a_lane() {
    const BATCH: &[u8] = &[5, 0];
    let message = |len| frame(MESSAGE, &[1, 1 << 40], &vec![0; len]);
    let cases = [
        (true, BATCH, message(500).repeat(4), None),
        (false, BATCH, message(1), Some("has not offered to take any")),
        (true, BATCH, frame(BULK, &[1, 1, 1, 1], BATCH), Some("a batch contains a stub")),
        (true, BATCH, message(1)[..10].to_vec(), Some("ended within a frame")),
        (true, BATCH, message(10_000), Some("(0x15): a frame of 10017 bytes")),
        (true, &[], vec![0; 2_000], Some("(0x15): a message of 2000 bytes")),
    ];
    for (is_wide, kind, body, reason) in cases {
        let mut cluster = Cluster::with(Limits { message_bytes_max: 1_024, ..Limits::default() }).await;
        if is_wide {
            widen(&mut cluster).await;
        }
        cluster.attack("a", |raw| {
            raw.lane(&frame(BULK, &[1, 0, 0, body.len() as u64], kind));
            let stream = begin_body(raw, 0, body.len() as u64);
            raw.quic().send_stream(stream).write(&body).expect("it is open");
            raw.quic().send_stream(stream).finish().expect("it is open");
        });
        cluster.assert_unharmed(reason).await;
    }
}

#[tokio::test(start_paused = true)]
async fn half_sent_streams_are_limited_in_number_and_time() {
    let mut cluster = Cluster::new().await;
    let mut bodies = Vec::new();
    cluster.attack("a", |raw| {
        for number in 0..100 {
            let stream = begin_body(raw, number, 100_000);
            bodies.push(stream);
            raw.quic().send_stream(stream).write(&[0; 50_000]).expect("it is open");
        }
        let mut streams = 1;
        while let Some(query) = raw.quic().streams().open(Dir::Bi) {
            raw.quic().send_stream(query).write(&[0, 0, 1, 0]).expect("it is open");
            streams += 1;
        }
        assert_eq!(streams, BIDI_STREAMS);
    });
    cluster.run_for(Limits::default().reassembly_timeout - SOON - 100 * STEP).await;
    for code in [None, Some(0x15u32.into())] {
        cluster.assert_unharmed(None).await;
        for body in &bodies {
            assert_eq!(cluster.attack("a", |raw| raw.quic().send_stream(*body).stopped()), Ok(code));
        }
    }
    assert_eq!(cluster.a.stats().streams_reset, 100);
    assert!(allocator::peak_mib() <= 32);

    // The message of such a body would be missing from its sender's order.
    cluster.attack("a", |raw| raw.lane(&frame(BULK, &[1, 1, 7, 100_000], &[])));
    cluster.assert_unharmed(Some("(0x15): large body 7 was not finished in time")).await;
}

#[tokio::test(start_paused = true)]
async fn a_stopped_stream_closes_the_connection_instead_of_losing_data() {
    let (lane, control) = (StreamId::new(Side::Server, Dir::Uni, 0), StreamId::new(Side::Client, Dir::Bi, 0));
    for (stream, code) in [(lane, 0u32), (lane, 0x15), (control, 0x15)] {
        let mut cluster = Cluster::new().await;
        // The `Down` opens the lane.
        cluster.attack("a", |raw| raw.lane(&frame(MONITOR, &[1, 1 << 40, 1], &[])));
        cluster.run_for(5 * STEP).await;
        cluster.attack("a", |raw| raw.quic().recv_stream(stream).stop(code.into())).expect("it is open");
        cluster.assert_unharmed(Some("(0x14): the peer stopped a stream")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_sender_of_a_body_that_has_timed_out_closes_the_connection() {
    let mut cluster = Cluster::new().await;
    cluster.a.send("x", "any", &vec![0; 1_000_000]).await.expect("they are connected");
    cluster.run_for(STEP).await;
    let body = StreamId::new(Side::Server, Dir::Uni, 1);
    cluster.attack("a", |raw| raw.quic().recv_stream(body).stop(0x15u32.into())).expect("it is open");
    cluster.assert_unharmed(Some("(0x15): a large body did not reach the peer in time")).await;
}

#[tokio::test(start_paused = true)]
async fn a_length_is_checked_before_memory_is_allocated() {
    let mut cluster = Cluster::new().await;
    cluster.attack("a", |raw| begin_body(raw, 0, 4 << 30));
    cluster.assert_unharmed(Some("(0x15): a message of 4294967296 bytes")).await;
    for len in [u32::MAX, 1 << 20] {
        let mut cluster = Cluster::new().await;
        cluster.attack("a", |raw| raw.lane(&len.to_le_bytes()));
        cluster.assert_unharmed(Some(&format!("(0x15): a frame of {len} bytes"))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn above_the_total_limit_the_peer_that_holds_the_most_is_closed() {
    let mut cluster = Cluster::with(Limits { held_bytes_max: 1 << 20, ..Limits::default() }).await;
    cluster.attack("a", |raw| begin_body(raw, 0, 1_000_000));
    cluster.assert_unharmed(None).await;
    // It is the honest peer that crosses the limit.
    cluster.b.runtime().send(cluster.leader, vec![0; 100_000]).await.expect("they are connected");
    cluster.assert_unharmed(Some("held for all peers exceed the limit of 1048576")).await;
    assert_eq!(mailbox_depth(&cluster), 1);
}

#[test]
fn empty_wide_windows_do_not_get_their_peer_closed() {
    let limits = Limits { held_bytes_max: 33 << 20, ..Limits::default() };
    let mut mesh = certified(1, &["a", "wide", "most", "less"], &limits);
    (1..4).for_each(|peer| connect(&mut mesh, peer, 0));
    mesh.run_for(SOON);

    let widened = ControlBody::Widened(Widened { bodies_bytes_max: u64::MAX, takes_batches: true });
    mesh.act(1, |_, engine, _| engine.raw("a").expect("it is connected").control(widened));
    mesh.run_for(STEP);

    // Each holds less than the 16 MiB of the windows, and only all three exceed the limit.
    for (peer, mib) in [(2, 10), (3, 8)] {
        mesh.act(peer, |_, engine, _| {
            let mut raw = engine.raw("a").expect("it is connected");
            for number in 0..mib {
                begin_body(&mut raw, number, 1 << 20);
            }
        });
        mesh.run_for(STEP);
    }
    assert_eq!([1, 2, 3].map(|peer| mesh.nodes[peer].downs()), [0, 1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_process_that_traps_exits_and_never_reads_them_ends_at_64_mib() {
    let mut cluster = Cluster::new().await;
    let trapper = cluster.a.runtime().spawn(|ctx| async move {
        ctx.trap_exit(true);
        std::future::pending::<()>().await;
    });
    cluster.run_for(STEP).await;
    let exits =
        frame(EXIT, &[1, trapper.pid().serial()], &[&[6, 0, 16][..], &[0; 4_096]].concat()).repeat(250);
    cluster.flood(60, |_, raw| raw.lane(&exits)).await;
    assert!(cluster.a.runtime().is_alive(trapper.pid()));
    cluster.flood(8, |_, raw| raw.lane(&exits)).await;
    assert!(!cluster.a.runtime().is_alive(trapper.pid()));
    assert_eq!(trapper.join().await, ExitReason::custom("mailbox overflow"));
}
