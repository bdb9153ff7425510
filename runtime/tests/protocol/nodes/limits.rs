//! Small `Limits`, which ordinary use reaches and then exceeds.

use regatta::attach::AttachError;
use regatta::cluster::{ConnectError, RegisterGlobalError, Role, SpawnError};
use regatta::{ClusterNode, ExitReason, Limits, SendError};
use tokio::time::{Instant, sleep};

use super::processes::{Log, Recorder, idle};
use super::world::{World, addr, assert_within, calm, connect, ms, pick, seeded};

#[test]
fn one_link_or_monitor_too_many_closes_the_connection() {
    for by_memory in [false, true] {
        seeded(async |rng, world| {
            let max = rng.usize(2..=6);
            // Each link or monitor counts as 100 bytes.
            let (free, bound) = pair(world, |it| {
                if by_memory { it.held_bytes_max = 100 * max } else { it.watches_per_connection_max = max }
            })
            .await;
            let runtime = free.runtime();
            let watcher = Recorder::start(runtime);

            // Those that have ended in any way do not count.
            for _ in 0..10 {
                let mut sides = [runtime, bound.runtime()];
                rng.shuffle(&mut sides);
                let [one, other] = sides.map(idle);
                sides[0].link(one, other);
                let monitor = sides[0].monitor(one, other).expect("a monitor");
                calm().await;
                if rng.f64() < 0.4 {
                    sides[0].demonitor(one, monitor);
                    sides[0].unlink(one, other);
                } else {
                    runtime.kill(pick(rng, &[one, other]));
                }
                calm().await;
            }

            for count in 1..=max + 1 {
                if rng.bool() {
                    runtime.link(watcher.pid, idle(bound.runtime()));
                } else {
                    runtime.monitor(watcher.pid, idle(bound.runtime()));
                }
                assert_closed(&format!("{count} of {max} links and monitors"), &bound, count > max).await;
            }
            assert_eq!(watcher.take_reasons(), vec![ExitReason::NoConnection; max + 1]);
        });
    }
}

#[test]
fn one_name_too_many_is_refused_at_home_and_closes_the_connection_of_a_peer() {
    seeded(async |rng, world| {
        let max = rng.usize(2..=6);
        let (free, bound) = pair(world, |it| it.names_per_peer_max = max).await;
        let mut claim = |node: &ClusterNode| {
            let pid = idle(node.runtime());
            if rng.bool() {
                node.try_register_global(pid.to_string(), pid).expect("the name is free");
            } else {
                node.runtime().join_group("group", pid).expect("it joins");
            }
            pid
        };

        for _ in 0..max {
            for node in [&free, &bound] {
                let passing = claim(node);
                calm().await;
                node.runtime().kill(passing);
                calm().await;
                claim(node);
            }
        }
        assert_closed("as many names as it may have", &bound, false).await;

        let extra = idle(bound.runtime());
        assert_eq!(
            bound.try_register_global("extra", extra),
            Err(RegisterGlobalError::TooMany { max }),
            "a name too many"
        );
        bound.runtime().join_group("extra", extra).expect("it joins");
        calm().await;
        assert_eq!(
            (bound.stats().memberships_unannounced, free.runtime().group_members("extra")),
            (1, vec![]),
            "a membership too many"
        );
        claim(&free);
        assert_closed("a name too many", &bound, true).await;
    });
}

#[test]
fn one_pending_request_too_many_is_refused_until_the_others_have_timed_out() {
    seeded(async |rng, world| {
        let max = rng.usize(2..=6);
        let (free, bound) = pair(world, |it| {
            it.calls_max = max;
            it.call_timeout = ms(300);
        })
        .await;
        world.network.cut_off(addr(&free));

        let began = Instant::now();
        let ends = Log::default();
        for _ in 0..max {
            let node = bound.clone();
            let ends = ends.clone();
            bound
                .runtime()
                .spawn(move |_| async move { ends.push((node.remote_pids("free").await, began.elapsed())) });
        }
        calm().await;
        assert_eq!(bound.remote_pids("free").await, Err(AttachError::TooManyCalls), "a query too many");
        assert_eq!(
            bound.spawn_remote("free", "any", vec![]).await,
            Err(SpawnError::TooManyCalls),
            "a spawn too many"
        );

        sleep(ms(300)).await;
        assert_eq!(ends.take(), vec![(Err(AttachError::Timeout), ms(300)); max], "queries without an answer");
        world.network.heal();
        sleep(ms(1_500)).await;
        assert_eq!(bound.remote_pids("free").await, Ok(vec![]), "a later query");
    });
}

/// One sender fills the queue and its part of the reserve, before the node can send anything.
#[test]
fn a_queue_takes_bytes_up_to_its_mark_and_the_reserve_and_delivers_them() {
    seeded(async |rng, world| {
        let high = rng.usize(100..=300) * 1_000;
        let (free, bound) = pair(world, |it| {
            it.queue_bytes_high = high;
            it.queue_bytes_low = high / 4;
        })
        .await;
        let receiver = Recorder::start(free.runtime());
        let send = || bound.runtime().try_send(receiver.pid, vec![0; 1_000]);

        for _ in 0..2 {
            let accepted = (0..1_000).take_while(|_| send().is_ok()).count();
            assert_eq!(send(), Err(SendError::Busy), "a send to a full queue");
            let queued = bound.connections().iter().map(|it| it.queued_bytes).sum::<usize>();
            assert_within(queued, high + 16_384..=high + 19_000, "the queued bytes");
            assert_within(queued / accepted.max(1), 1_000..=1_100, "the bytes of a queued message");

            sleep(ms(1_000)).await;
            assert_eq!(receiver.take().len(), accepted, "the messages that arrive");
        }
    });
}

#[test]
fn clients_that_dial_at_the_same_time_are_admitted_up_to_the_limit() {
    let settings: [fn(&mut Limits, usize); 3] = [
        |limits, max| limits.clients_max = max,
        |limits, max| limits.half_open_max = max,
        |limits, max| limits.half_open_max_per_address = max,
    ];
    for set in settings {
        seeded(async |rng, world| {
            let max = rng.usize(1..=3);
            let mut limits = Limits::default();
            set(&mut limits, max);
            match rng.usize(..3) {
                0 => limits.half_open_retry = 0,
                1 => limits.half_open_retry_per_address = 0,
                _ => {}
            }

            let node = world.node_with("bound", |it| it.limits(limits));
            let address = addr(&node);
            let identity = world.identity(Role::Operator, "ann");
            let clients = [world.client(&identity), world.client(&identity), world.client(&identity)];
            let dials: [_; 3] = tokio::join!(
                clients[0].connect(address),
                clients[1].connect(address),
                clients[2].connect(address)
            )
            .into();

            let refused = dials.iter().filter(|dial| matches!(dial, Err(ConnectError::Refused(_)))).count();
            assert_eq!((node.connections().len(), refused), (max, 3 - max), "admitted and refused clients");
            // A refusal keeps no state, so it counts for each datagram of a hello. A post-quantum hello has two.
            let refused = refused as u64;
            let counted_max = if cfg!(feature = "aws-lc-rs") { 2 * refused } else { refused };
            let counted = node.stats().handshakes_refused;
            assert!((refused..=counted_max).contains(&counted), "{counted} refusals for {refused} clients");

            let other = world.identity(Role::Operator, "bob");
            connect(&world.client(&other), &node).await;
        });
    }
}

/// Connects `free` to `bound`, whose limits are changed.
async fn pair(world: &mut World, change: impl FnOnce(&mut Limits)) -> (ClusterNode, ClusterNode) {
    let mut limits = Limits::default();
    change(&mut limits);
    let free = world.node("free");
    let bound = world.node_with("bound", |it| it.limits(limits));
    connect(&free, &bound).await;
    (free, bound)
}

async fn assert_closed(what: &str, node: &ClusterNode, is_closed: bool) {
    calm().await;
    assert_eq!(node.stats().connections_down > 0, is_closed, "a connection with {what} has closed");
}
