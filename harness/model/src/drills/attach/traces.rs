//! Messages pass along random routes over two nodes, which both trace one process.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use regatta::attach::TraceStage::{Delivered, Handled, Sent};
use regatta::attach::{
    Attach, GetStatus, ListProcesses, MessageKind, ReadTrace, StartTrace, TraceEvent, TraceState,
};
use regatta::server::{Codec, ServerOptions};
use regatta::{ClusterNode, Context, ExitReason, Pid, Runtime, ServerRef};
use tokio::time::sleep;

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, Recorder, all_pages, calm, idle, query};
use crate::drills::support::{Checked, expect, expect_error, expect_some, expect_within, ms};

const NODES: [&str; 2] = ["here", "there"];

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let attach = lab.operator(&there).await?;

    routes(&mut dice, &lab, &attach, [here.runtime(), there.runtime()]).await?;
    kinds(&mut dice, &attach, &here, there.runtime()).await?;
    for end in [TraceState::CountLimit, TraceState::RateLimit, TraceState::TimeLimit, TraceState::Exited] {
        limit(&mut dice, &attach, there.runtime(), end).await?;
    }
    places(&mut dice, attach, &there).await
}

fn trace_of(dice: &mut Dice, process: Pid) -> StartTrace {
    let id = dice.within(1..=u64::MAX - 1);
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

async fn read_both(attach: &Attach, id: u64, end: bool) -> Checked<Vec<TraceEvent>> {
    calm().await;
    let mut events = Vec::new();
    for node in NODES {
        events.extend(attach.ask(node, &ReadTrace { id, end }).await?.reply.events);
    }
    events.sort_by_key(|event| event.unix_us);
    Ok(events)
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

async fn routes(dice: &mut Dice, lab: &Lab, attach: &Attach, runtimes: [&Runtime; 2]) -> Checked {
    let relays: Vec<_> = (0..5).map(|_| dice.pick(&runtimes).spawn(relay).pid()).collect();
    let trace = StartTrace { follow: dice.happens(0.6), ..trace_of(dice, relays[0]) };
    for node in NODES {
        attach.ask(node, &trace).await?;
    }

    for left in (0..6).rev() {
        let source = dice.pick(&runtimes);
        let route: Vec<_> =
            [source.node_pid()].into_iter().chain((0..5).map(|_| dice.pick(&relays))).collect();
        let began = lab.now();
        source.try_send(route[1], Codec::Cbor.encode(&route[2..])?)?;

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
        let events = read_both(attach, trace.id, left == 0).await?;
        expect(
            "the events",
            events.iter().map(|it| (it.from.into(), it.to.into(), it.stage())).collect(),
            expected,
        )?;

        for event in &events {
            expect_within(
                "the time",
                SystemTime::UNIX_EPOCH + Duration::from_micros(event.unix_us),
                began..=lab.now(),
            )?;
            expect(
                "size and payload",
                (event.bytes == 0, event.payload.len()),
                (event.stage() == Handled, 0),
            )?;
        }
        for pair in events.windows(2).filter(|_| trace.follow) {
            let order =
                if pair[0].stage() == Handled { std::cmp::Ordering::Less } else { std::cmp::Ordering::Equal };
            expect("the numbers of two events", pair[0].number.cmp(&pair[1].number), order)?;
        }
    }
    Ok(())
}

async fn kinds(dice: &mut Dice, attach: &Attach, here: &ClusterNode, home: &Runtime) -> Checked {
    let clerk = home.start_with::<Clerk>(ServerOptions::named("traced"), Log::default()).await?;
    let pid = expect_some("a pid", clerk.pid())?;
    let trace = StartTrace { follow: dice.happens(0.5), ..trace_of(dice, pid) };
    for node in NODES {
        attach.with_payloads().ask(node, &trace).await?;
    }

    let server = dice.pick(&[clerk, ServerRef::on("there", "traced")?]);
    for runtime in [here.runtime(), home] {
        runtime.cast(&server, 1).await?;
        runtime.call(&server, Errand::Letters(1)).await?;
    }
    here.send("there", "traced", &[1; 70]).await?;
    here.send("there", "other", &[]).await?;
    here.send_unordered("there", "traced", &[1; 70]).await?;
    here.send_datagram("there", "traced", &[1; 70])?;
    here.send_acked("there", "traced", &[1; 70], ms(100)).await?;

    let other = Recorder::start(here.runtime()).pid;
    home.monitor(pid, other);
    here.runtime().exit(pid, ExitReason::Normal);
    calm().await;
    here.runtime().kill(other);

    let mut counts: BTreeMap<_, [u32; 3]> = BTreeMap::new();
    for event in read_both(attach, trace.id, true).await? {
        let stage = event.stage();
        counts.entry(event.kind().as_str()).or_default()[stage as usize] += 1;
        if event.kind() == MessageKind::Message && stage != Handled {
            expect("size and payload", (event.bytes, event.payload), (70, vec![1; 64]))?;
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
    expect("what was sent, delivered and handled", counts, expected.into())
}

async fn limit(dice: &mut Dice, attach: &Attach, runtime: &Runtime, end: TraceState) -> Checked {
    let pid = Recorder::start(runtime).pid;
    let burst = dice.pick(&[2, 5, 110]);
    let mut trace = trace_of(dice, pid);
    match end {
        TraceState::CountLimit => trace.messages_max = 2 * burst,
        TraceState::RateLimit => trace.rate_max = burst,
        TraceState::TimeLimit => trace.duration_ms = 1_200,
        _ => {}
    }
    query(attach, trace.clone()).await?;

    for pause_ms in [1_000, 999] {
        (0..burst).try_for_each(|_| runtime.try_send(pid, vec![]))?;
        sleep(ms(pause_ms)).await;
    }
    if end != TraceState::Exited {
        runtime.try_send(pid, vec![])?;
    }
    runtime.kill(pid);

    let page = all_pages(attach, ReadTrace { id: trace.id, end: true }).await?;
    expect(
        "the end of a trace, and its events",
        (page.state(), page.events.len() as u32, page.lost),
        (end, 4 * burst, 0),
    )
}

/// A node keeps eight traces, each for its own client.
async fn places(dice: &mut Dice, attach: Attach, node: &ClusterNode) -> Checked {
    let own = node.attach();
    let trace = trace_of(dice, idle(node.runtime()));
    let numbered = |id| StartTrace { id, ..trace.clone() };
    expect_error(
        "no messages",
        query(&own, StartTrace { messages_max: 0, ..numbered(0) }).await,
        "a trace has",
    )?;
    expect_error(
        "too much time",
        query(&own, StartTrace { duration_ms: 600_001, ..numbered(0) }).await,
        "a trace has",
    )?;

    query(&own, StartTrace { duration_ms: 1, ..numbered(0) }).await?;
    expect_error("the same trace", query(&attach, numbered(0)).await, "already")?;
    expect_error(
        "that of another client",
        query(&attach, ReadTrace { id: 0, end: true }).await,
        "no such trace",
    )?;
    for id in 1..8 {
        query(&attach, numbered(id)).await?;
    }
    expect_error("a ninth trace", query(&attach, numbered(8)).await, "already")?;

    query(&attach, ReadTrace { id: 1, end: true }).await?;
    for client in [&own, &attach] {
        query(client, ListProcesses { window: true, ..Default::default() }).await?;
    }
    let kept = || async { query(&own, GetStatus {}).await.map(|status| (status.traces, status.windows)) };
    expect("traces and windows", kept().await?, (7, 2))?;
    drop(attach);
    sleep(ms(10_000)).await;
    query(&own, numbered(8)).await?;
    expect("those that outlast their client and their time", kept().await?, (1, 1))
}
