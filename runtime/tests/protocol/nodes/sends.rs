//! Sends from outside of a process, and sizes at their limits: of bodies, arguments and exit reasons.

use fastrand::Rng;
use regatta::actor::AckError;
use regatta::cluster::SpawnError;
use regatta::{ClusterNode, ExitReason, Limits, Pid, SendError};
use tokio::time::sleep;

use super::processes::{Log, Recorder, idle};
use super::world::{World, addr, calm, connect, ms, pick, seeded};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    Name,
    Unordered,
    Datagram,
    Acked,
    Global,
    Pid,
}

const WAYS: [Way; 6] = [Way::Name, Way::Unordered, Way::Datagram, Way::Acked, Way::Global, Way::Pid];

#[test]
fn each_way_to_send_delivers_its_body_or_fails_with_the_cause() {
    seeded(async |rng, world| {
        let max = pick(rng, &[5_000, 70_000]);
        let [here, there] = limited(rng, world, max);

        let name = "n".repeat(pick(rng, &[1, 63, 64, 255]));
        let receiver = Recorder::start(there.runtime());
        assert!(!there.register_global(&name, idle(here.runtime())), "a name for a process of another node");
        assert!(there.register_global(&name, receiver.pid), "`register_global`");
        let remote = here.connect(addr(&there)).await.expect("the dial succeeds");
        remote.send(&name, &[1]).await.expect("it is sent");
        calm().await;
        assert_eq!(receiver.take_bodies(), [vec![1]], "a message through a `RemoteNode`");

        for number in 0..12 {
            let way = pick(rng, &WAYS);
            let is_local = rng.f64() < 0.2;
            let len = pick(rng, &[0, 1, 63, 64, 800, 4_096, 16_383, 16_384, 65_536, 65_537, max, max + 1]);
            let body = vec![number; len];
            let sent = send(if is_local { &there } else { &here }, way, &name, receiver.pid, &body).await;
            sleep(ms(200)).await;

            match way {
                _ if is_local => assert_eq!(sent, Ok(()), "a send within the node"),
                Way::Datagram if len > 800 => assert!(
                    matches!(sent, Err(AckError::NotDelivered(SendError::TooLarge { max: 800..=1_200, .. }))),
                    "a large datagram: {sent:?}"
                ),
                _ if len > max => {
                    assert_eq!(sent, Err(SendError::TooLarge { len, max }.into()), "a large body");
                }
                _ => assert_eq!(sent, Ok(()), "a send"),
            }
            assert_eq!(receiver.take_bodies() == [body], sent.is_ok(), "{len} bytes have arrived ({way:?})");
        }

        for way in &WAYS[..4] {
            assert_eq!(
                send(&here, *way, "", receiver.pid, &[]).await,
                Err(SendError::BadName.into()),
                "an empty name"
            );
            assert_eq!(
                send(&here, *way, "free", receiver.pid, &[]).await.is_err(),
                *way == Way::Acked,
                "a free name is noticed"
            );
        }
        calm().await;
        assert_eq!(there.runtime().stats().refused_no_proc, 4, "messages to a free name");
        assert_eq!(
            here.send_datagram("nowhere", &name, &[]),
            Err(SendError::NoConnection),
            "an unknown node"
        );
    });
}

#[test]
fn the_arguments_of_a_spawn_are_bounded_like_a_message_and_by_64_kib() {
    for (message_bytes_max, max) in [(5_000, 5_000), (70_000, 65_536)] {
        seeded(async |rng, world| {
            let [here, there] = &limited(rng, world, message_bytes_max);
            connect(here, there).await;

            let sizes = Log::default();
            let log = sizes.clone();
            there.register_spawnable("factory", move |runtime, args| {
                // A process besides the child must run too.
                let log = log.clone();
                runtime.spawn(move |_| async move { log.push(args.len()) });
                idle(runtime)
            });

            let child = here.spawn_remote("there", "factory", vec![0; max]).await.expect("it starts");
            assert_eq!(
                [here, there].map(|it| it.runtime().node_of(child)).to_vec(),
                vec![Some(there.id().name.clone()); 2],
                "the node of a pid"
            );
            let refused = here.spawn_remote("there", "factory", vec![0; max + 1]).await;
            assert_eq!(
                refused,
                Err(SpawnError::NotSent(SendError::TooLarge { len: max + 1, max })),
                "large arguments"
            );
            assert_eq!(sizes.take(), [max], "the arguments of the factory");
        });
    }
}

#[test]
fn an_exit_reason_is_cut_to_4096_bytes_on_its_way_to_another_node() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let watcher = Recorder::start(here.runtime());
        let kinds: [fn(String) -> ExitReason; 2] =
            [ExitReason::custom, |text| ExitReason::Panic(text.into())];

        let lengths = [0, 17, 2_048, 2_049, 9_000];
        for (reason, letters) in kinds.into_iter().flat_map(|kind| lengths.map(|letters| (kind, letters))) {
            let victim = idle(there.runtime());
            here.runtime().link(watcher.pid, victim);
            here.runtime().monitor(watcher.pid, victim);
            calm().await;

            for pid in [victim, watcher.pid] {
                there.runtime().exit(pid, reason("ß".repeat(letters)));
            }
            calm().await;
            let cut = reason("ß".repeat(letters.min(2_048)));
            assert_eq!(
                watcher.take_reasons().iter().filter(|it| **it == cut).count(),
                3,
                "reasons that have at most 4,096 bytes"
            );
        }
    });
}

/// The nodes `here` and `there`. One takes messages of `max` bytes, and the other twice as many.
fn limited(rng: &mut Rng, world: &mut World, max: usize) -> [ClusterNode; 2] {
    let mut limits =
        [max, 2 * max].map(|message_bytes_max| Limits { message_bytes_max, ..Limits::default() });
    rng.shuffle(&mut limits);
    let here = world.node_with("here", |it| it.limits(limits[0].clone()));
    let there = world.node_with("there", |it| it.limits(limits[1].clone()));
    [here, there]
}

async fn send(from: &ClusterNode, way: Way, name: &str, pid: Pid, body: &[u8]) -> Result<(), AckError> {
    let sent = match way {
        Way::Acked => return from.send_acked("there", name, body, ms(1_000)).await,
        Way::Name => from.send("there", name, body).await,
        Way::Unordered => from.send_unordered("there", name, body).await,
        Way::Datagram => from.send_datagram("there", name, body),
        Way::Global => from.send_global(name, body).await,
        Way::Pid => from.runtime().send(pid, body.to_vec()).await,
    };
    Ok(sent?)
}
