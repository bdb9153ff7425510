//! Traces of one process, on its own node and on another one.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use fastrand::Rng;
use regatta::attach::TraceStage::{Delivered, Handled, Sent};
use regatta::attach::{
    Attach, GetStatus, ListProcesses, MessageKind, ReadTrace, StartTrace, TraceEvent, TraceState,
};
use regatta::server::{Codec, ServerOptions};
use regatta::{Context, ExitReason, Pid, ServerRef};
use tokio::time::sleep;

use super::{all_pages, query};
use crate::protocol::nodes::processes::{Ask, Clerk, Log, Recorder, idle};
use crate::protocol::nodes::world::{assert_fails, assert_within, calm, ms, pick, seeded};

const NODES: [&str; 2] = ["here", "there"];

#[test]
fn a_trace_has_each_stage_of_the_messages_on_a_random_route() {
    for follow in [false, true] {
        seeded(async |rng, world| {
            let (here, there) = world.pair().await;
            let attach = world.operator(&there).await;
            let runtimes = [here.runtime(), there.runtime()];
            let relays: Vec<_> = (0..5).map(|_| pick(rng, &runtimes).spawn(relay).pid()).collect();
            let trace = StartTrace { follow, ..trace_of(rng, relays[0]) };
            for node in NODES {
                attach.ask(node, &trace).await.expect("it answers");
            }

            for left in (0..6).rev() {
                let source = pick(rng, &runtimes);
                let route: Vec<_> =
                    [source.node_pid()].into_iter().chain((0..5).map(|_| pick(rng, &relays))).collect();
                let began = world.now();
                source
                    .try_send(route[1], Codec::Cbor.encode(&route[2..]).expect("it can be encoded"))
                    .expect("it is sent");

                let mut expected = Vec::new();
                for hop in route.windows(2) {
                    if hop.contains(&relays[0]) || trace.follow && !expected.is_empty() {
                        let stages: &[_] = if hop[0].incarnation() == hop[1].incarnation() {
                            &[Delivered, Handled]
                        } else {
                            &[Sent, Delivered, Handled]
                        };
                        expected.extend(stages.iter().map(|stage| (hop[0], hop[1], *stage)));
                    }
                }
                let events = read_both(&attach, trace.id, left == 0).await;
                assert_eq!(
                    events.iter().map(|it| (it.from.into(), it.to.into(), it.stage())).collect::<Vec<_>>(),
                    expected
                );

                for event in &events {
                    assert_within(
                        SystemTime::UNIX_EPOCH + Duration::from_micros(event.unix_us),
                        began..=world.now(),
                        "the time",
                    );
                    assert_eq!(
                        (event.bytes == 0, event.payload.len()),
                        (event.stage() == Handled, 0),
                        "size and payload"
                    );
                }
                for pair in events.windows(2).filter(|_| trace.follow) {
                    let order = if pair[0].stage() == Handled {
                        std::cmp::Ordering::Less
                    } else {
                        std::cmp::Ordering::Equal
                    };
                    assert_eq!(pair[0].number.cmp(&pair[1].number), order, "the numbers of two events");
                }
            }
        });
    }
}

#[test]
fn a_trace_has_each_kind_of_signal() {
    seeded(async |rng, world| {
        let (here, there) = world.pair().await;
        let attach = world.operator(&there).await;
        let home = there.runtime();
        let clerk = home
            .start_with::<Clerk>(ServerOptions::named("traced"), Log::default())
            .await
            .expect("it starts");
        let pid = clerk.pid().expect("a pid");
        let trace = StartTrace { follow: rng.bool(), ..trace_of(rng, pid) };
        for node in NODES {
            attach.with_payloads().ask(node, &trace).await.expect("it answers");
        }

        let server = pick(rng, &[clerk, ServerRef::on("there", "traced").expect("a name")]);
        for runtime in [here.runtime(), home] {
            runtime.cast(&server, 1).await.expect("it is sent");
            runtime.call(&server, Ask::Letters(1)).await.expect("it replies");
        }
        here.send("there", "traced", &[1; 70]).await.expect("it is sent");
        here.send("there", "other", &[]).await.expect("it is sent");
        here.send_unordered("there", "traced", &[1; 70]).await.expect("it is sent");
        here.send_datagram("there", "traced", &[1; 70]).expect("it is sent");
        here.send_acked("there", "traced", &[1; 70], ms(100)).await.expect("it is sent");

        let other = Recorder::start(here.runtime()).pid;
        home.monitor(pid, other);
        here.runtime().exit(pid, ExitReason::Normal);
        calm().await;
        here.runtime().kill(other);

        let mut counts: BTreeMap<_, [u32; 3]> = BTreeMap::new();
        for event in read_both(&attach, trace.id, true).await {
            let stage = event.stage();
            counts.entry(event.kind().as_str()).or_default()[stage as usize] += 1;
            if event.kind() == MessageKind::Message && stage != Handled {
                assert_eq!((event.bytes, event.payload), (70, vec![1; 64]), "size and payload");
            }
        }
        let expected = [
            ("call", [1, 2, 2]),
            ("cast", [1, 2, 2]),
            ("reply", [1, 2, 0]),
            ("message", [4, 4, 4]),
            ("down", [1, 1, 1]),
            ("exit", [1, 0, 0]),
        ];
        assert_eq!(counts, expected.into(), "what was sent, delivered and handled");
    });
}

#[test]
fn a_trace_ends_at_each_of_its_limits_and_with_its_process() {
    for end in [TraceState::CountLimit, TraceState::RateLimit, TraceState::TimeLimit, TraceState::Exited] {
        seeded(async |rng, world| {
            let there = world.node("there");
            let attach = world.operator(&there).await;
            let runtime = there.runtime();
            let pid = Recorder::start(runtime).pid;
            let burst = pick(rng, &[2, 5, 110]);
            let mut trace = trace_of(rng, pid);
            match end {
                TraceState::CountLimit => trace.messages_max = 2 * burst,
                TraceState::RateLimit => trace.rate_max = burst,
                TraceState::TimeLimit => trace.duration_ms = 1_200,
                _ => {}
            }
            query(&attach, trace.clone()).await.expect("it answers");

            for pause_ms in [1_000, 999] {
                (0..burst).try_for_each(|_| runtime.try_send(pid, vec![])).expect("it is sent");
                sleep(ms(pause_ms)).await;
            }
            if end != TraceState::Exited {
                runtime.try_send(pid, vec![]).expect("it is sent");
            }
            runtime.kill(pid);

            let page = all_pages(&attach, ReadTrace { id: trace.id, end: true }).await;
            assert_eq!(
                (page.state(), page.events.len() as u32, page.lost),
                (end, 4 * burst, 0),
                "the end of a trace, and its events"
            );
        });
    }
}

#[test]
fn a_node_keeps_eight_traces_each_for_its_own_client() {
    seeded(async |rng, world| {
        let node = world.node("there");
        let attach = world.operator(&node).await;
        let own = node.attach();
        let trace = trace_of(rng, idle(node.runtime()));
        let numbered = |id| StartTrace { id, ..trace.clone() };
        assert_fails(query(&own, StartTrace { messages_max: 0, ..numbered(0) }).await, "a trace has");
        assert_fails(query(&own, StartTrace { duration_ms: 600_001, ..numbered(0) }).await, "a trace has");

        query(&own, StartTrace { duration_ms: 1, ..numbered(0) }).await.expect("it answers");
        assert_fails(query(&attach, numbered(0)).await, "already");
        assert_fails(query(&attach, ReadTrace { id: 0, end: true }).await, "no such trace");
        for id in 1..8 {
            query(&attach, numbered(id)).await.expect("it answers");
        }
        assert_fails(query(&attach, numbered(8)).await, "already");

        query(&attach, ReadTrace { id: 1, end: true }).await.expect("it answers");
        for client in [&own, &attach] {
            query(client, ListProcesses { window: true, ..Default::default() }).await.expect("it answers");
        }
        let kept = || async { query(&own, GetStatus {}).await.map(|status| (status.traces, status.windows)) };
        assert_eq!(kept().await.expect("it answers"), (7, 2), "traces and windows");
        drop(attach);
        sleep(ms(10_000)).await;
        query(&own, numbered(8)).await.expect("it answers");
        assert_eq!(
            kept().await.expect("it answers"),
            (1, 1),
            "those that outlast their client and their time"
        );
    });
}

fn trace_of(rng: &mut Rng, process: Pid) -> StartTrace {
    let id = rng.u64(1..=u64::MAX - 1);
    StartTrace {
        id,
        process: process.into(),
        names: vec!["traced".into()],
        follow: false,
        messages_max: 100_000,
        rate_max: 100_000,
        duration_ms: 600_000,
    }
}

async fn read_both(attach: &Attach, id: u64, end: bool) -> Vec<TraceEvent> {
    calm().await;
    let mut events = Vec::new();
    for node in NODES {
        events.extend(attach.ask(node, &ReadTrace { id, end }).await.expect("it answers").reply.events);
    }
    events.sort_by_key(|event| event.unix_us);
    events
}

/// Each message is the rest of its route.
async fn relay(mut context: Context) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    while let Some(body) = context.recv().await.message() {
        if let Some((next, rest)) = Codec::Cbor.decode::<Vec<Pid>>(&body)?.split_first() {
            context.send(*next, Codec::Cbor.encode(rest)?).await?;
        }
    }
    Ok(())
}
