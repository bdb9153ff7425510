//! Lists of processes in every order, the view of one process, and calls that wait.

use std::cmp::Reverse;

use regatta::attach::{
    self, Activity, Attach, Inspect, ListProcesses, MessageKind, Pages, ProcessOrder, Waiter,
};
use regatta::server::{Codec, ServerOptions};
use regatta::{ClusterNode, Pid, Runtime, ServerRef};
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, Recorder, all_pages, idle, query};
use crate::drills::support::{
    Checked, expect, expect_error, expect_like, expect_some, expect_within, ms, settle,
};

#[derive(Debug, Clone, PartialEq)]
struct Row {
    pid: Pid,
    label: String,
    activity: Option<Activity>,
    mailbox: u64,
    messages: u64,
}

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let (here, there) = lab.pair().await?;
    let attach = lab.operator(&there).await?;
    let runtime = there.runtime();

    let mut rows = Vec::new();
    for _ in 0..dice.within(5..=20) {
        rows.push(populate(&mut dice, runtime).await?);
    }
    for _ in 0..5 {
        list(&mut dice, &attach, rows.clone()).await?;
    }
    windows(&mut dice, &attach, &there).await?;
    relations(&mut dice, &attach, runtime).await?;
    mailbox(&mut dice, &attach, &here, runtime).await?;
    callers(&attach, here.runtime(), runtime).await?;
    deadlocks(&mut dice, &rows)?;

    expect_error(
        "an unknown order",
        query(&attach, ListProcesses { order: 99, ..Default::default() }).await,
        "order 99",
    )?;
    expect_error(
        "an unknown status",
        query(&attach, ListProcesses { status: "odd".into(), ..Default::default() }).await,
        "odd",
    )
}

async fn populate(dice: &mut Dice, runtime: &Runtime) -> Checked<Row> {
    let mailbox = dice.pick(&[0, 0, 1, 2, 5]);
    let row = Row {
        pid: Recorder::start(runtime).pid,
        label: dice.pick(&["north", "south"]).to_owned(),
        activity: Some(if mailbox > 0 { Activity::Suspended } else { Activity::Waiting }),
        mailbox,
        messages: dice.within(0..=4),
    };

    runtime.set_label(row.pid, &row.label);
    (0..row.messages).try_for_each(|_| runtime.try_send(row.pid, vec![]))?;
    settle().await;
    for _ in 0..mailbox {
        runtime.suspend(row.pid);
        runtime.try_send(row.pid, vec![0; body_bytes(mailbox) as usize])?;
    }
    Ok(row)
}

/// The shorter mailboxes are the larger ones.
fn body_bytes(mailbox: u64) -> u64 {
    100_000 >> (2 * mailbox)
}

async fn list(dice: &mut Dice, attach: &Attach, mut rows: Vec<Row>) -> Checked {
    let order =
        dice.pick(&[ProcessOrder::Age, ProcessOrder::Mailbox, ProcessOrder::Messages, ProcessOrder::Memory]);
    let filter = dice.pick(&["", "", "north", "sou"]);
    let activity = dice.pick(&[None, None, Some(Activity::Waiting), Some(Activity::Suspended)]);
    let status = activity.map(|it| it.to_string()).unwrap_or_default();
    let max = dice.within(1..=4) as u32;
    let rows_max = max + dice.pick(&[0, 2, 100]);

    let mut pages = Pages::new(
        ListProcesses { order: order.into(), filter: filter.into(), status, max, ..Default::default() },
        rows_max,
    );
    while let Some(request) = pages.request() {
        pages.add(query(attach, request.clone()).await?);
    }
    let page = pages.take();
    expect("the total and the window", (page.total, page.window_ns), (rows.len() as u64, None))?;

    rows.retain(|row| row.label.contains(filter) && (activity.is_none() || activity == row.activity));
    rows.sort_by_key(|row| {
        Reverse(match order {
            ProcessOrder::Mailbox => row.mailbox,
            ProcessOrder::Messages => row.messages,
            ProcessOrder::Memory => row.mailbox * body_bytes(row.mailbox),
            _ => 0,
        })
    });
    expect("more rows follow", page.next.is_some(), rows.len() > rows_max as usize)?;
    rows.truncate(rows_max as usize);

    for process in &page.processes {
        let bodies = process.mailbox * body_bytes(process.mailbox);
        expect_within("the memory", process.memory_bytes, bodies + 100..=bodies + 2_000)?;
    }
    let row = |it: attach::Process| Row {
        pid: it.pid.into(),
        activity: it.activity(),
        label: it.label,
        mailbox: it.mailbox,
        messages: it.messages,
    };
    expect("the rows", page.processes.into_iter().map(row).collect(), rows)
}

async fn windows(dice: &mut Dice, attach: &Attach, node: &ClusterNode) -> Checked {
    let pid = Recorder::start(node.runtime()).pid;
    node.runtime().register("counted", pid)?;
    let request = ListProcesses { filter: "counted".into(), window: true, ..Default::default() };
    let mut last: Option<Instant> = None;

    for _ in 0..3 {
        let count = dice.within(1..=5);
        (0..count).try_for_each(|_| node.runtime().try_send(pid, vec![]))?;
        settle().await;
        // Neither the window of another client nor a request without one disturbs it.
        query(attach, request.clone()).await?;
        query(&node.attach(), ListProcesses::default()).await?;

        let page = query(&node.attach(), request.clone()).await?;
        let window_ns = last.replace(Instant::now()).map(|at| at.elapsed().as_nanos() as u64);
        expect(
            "the messages of a window",
            (page.processes.iter().map(|it| it.messages).collect(), page.window_ns),
            (vec![count], window_ns),
        )?;
    }
    Ok(())
}

async fn relations(dice: &mut Dice, attach: &Attach, runtime: &Runtime) -> Checked {
    let pid = idle(runtime);
    let counts = [(); 5].map(|()| dice.pick(&[0, 1, 2, 16, 16, 17]));
    for number in 0..17 {
        let other = idle(runtime);
        let name = number.to_string();
        let made = [
            number < counts[0] && runtime.register(&name, pid).is_ok(),
            number < counts[1] && runtime.join_group(&name, pid).is_ok(),
            number < counts[2] && runtime.link(pid, other),
            number < counts[3] && runtime.monitor(pid, other).is_some(),
            number < counts[4] && runtime.monitor(other, pid).is_some(),
        ];
        expect("the relations that were made", made, counts.map(|count| number < count))?;
    }

    let seen = query(attach, Inspect { target: pid.into(), mailbox_max: 0 }).await?;
    let listed = [
        seen.process.names.len(),
        seen.groups.len(),
        seen.links.len(),
        seen.monitors.len(),
        seen.monitored_by.len(),
    ];
    expect(
        "the listed relations",
        (listed, seen.more),
        (counts.map(|count| count.min(16)), counts.contains(&17)),
    )?;
    expect_like!("the initial call", seen.process.initial_call, call if call.contains("idle"))
}

async fn mailbox(dice: &mut Dice, attach: &Attach, here: &ClusterNode, runtime: &Runtime) -> Checked {
    const APART_MS: u64 = 100;
    let clerk = runtime.start_with::<Clerk>(ServerOptions::named("clerk"), Log::default()).await?;
    let pid = expect_some("a pid", clerk.pid())?;
    (0..dice.below(40)).try_for_each(|_| runtime.try_send(pid, vec![]))?;
    settle().await;
    runtime.suspend(pid);

    let count = dice.pick(&[3, 8, 70]);
    let mut expected = Vec::new();
    for position in 1..=count {
        let bytes = dice.pick(&[1, 64, 65]);
        if dice.happens(0.3) {
            here.runtime().cast(&clerk, 1).await?;
            expected.push((
                position,
                MessageKind::Cast,
                1,
                [&attach::CBOR_PREFIX[..], &Codec::Cbor.encode(&1)?].concat(),
            ));
        } else {
            here.runtime().try_send(pid, vec![7; bytes])?;
            expected.push((position, MessageKind::Message, bytes as u64, vec![7; bytes.min(64)]));
        }
        sleep(ms(APART_MS)).await;
    }

    let request = Inspect { target: "clerk".into(), mailbox_max: dice.pick(&[2, 200]) };
    let seen = query(&attach.with_payloads(), request.clone()).await?;
    expected.truncate(request.mailbox_max as usize);
    expect(
        "the entries",
        seen.mailbox.iter().map(|it| (it.position, it.kind(), it.bytes, it.payload.clone())).collect(),
        expected,
    )?;

    // The arrival of each of the first entries is noted, and then that of every 32nd.
    for entry in &seen.mailbox {
        let waited_ms = (count + 1 - entry.position) * APART_MS;
        let unknown_ms = if entry.position <= 30 { APART_MS + 5 } else { 64 * APART_MS };
        expect_within(
            "the wait of an entry",
            entry.waited_ns / 1_000_000,
            waited_ms.saturating_sub(unknown_ms)..=waited_ms + 5,
        )?;
    }
    expect("a sender", seen.mailbox[1].from, Some(here.runtime().node_pid().into()))?;
    expect("the oldest entry", seen.process.oldest_ns, seen.mailbox[0].waited_ns)?;
    expect(
        "payloads that no one has asked for",
        query(attach, request).await?.mailbox.iter().any(|it| !it.payload.is_empty()),
        false,
    )
}

async fn callers(attach: &Attach, remote: &Runtime, runtime: &Runtime) -> Checked {
    let near = expect_some("the suspended clerk", runtime.whereis("clerk"))?;
    let far = remote.spawn_server::<Clerk>(ServerOptions::default(), Log::default()).pid();
    remote.register("far", far)?;
    remote.suspend(far);

    // The process that is spawned last calls first.
    let servers = [
        (ServerRef::<Clerk>::from_pid(near), near, ""),
        (ServerRef::from_pid(far), far, ""),
        (ServerRef::on("here", "far")?, remote.node_pid(), "far"),
    ];
    let mut expected = Vec::new();
    for (waited_s, (server, to, name)) in (1..).zip(servers) {
        let caller = runtime.spawn(move |mut context| async move {
            sleep(ms(3_000 - 1_000 * waited_s)).await;
            drop(context.call_timeout(&server, Errand::Forget, ms(4_000)).await);
            context.recv().await;
        });
        expected.insert(0, (caller.pid(), Some((to, name.to_owned(), waited_s, 4_000_000_000))));
    }
    sleep(ms(3_000)).await;

    let request =
        ListProcesses { order: ProcessOrder::Call.into(), status: "calling".into(), ..Default::default() };
    let call = |it: attach::PendingCall| (it.to.into(), it.name, it.waited_ns / 1_000_000_000, it.timeout_ns);
    expect(
        "`callers`",
        [0, 2_000, 2_001, 3_001].map(|waited| runtime.callers(ms(waited)).len()),
        [3, 2, 1, 0],
    )?;
    expect("calls to other nodes", runtime.stats().remote_calls, 2)?;
    let listed = all_pages(attach, request).await?.processes;
    expect("the calls", listed.into_iter().map(|it| (it.pid.into(), it.call.map(call))).collect(), expected)?;

    sleep(ms(3_000)).await;
    expect("the callers in the end", runtime.callers(ms(0)), vec![])
}

fn deadlocks(dice: &mut Dice, rows: &[Row]) -> Checked {
    let servers: Vec<_> = rows.iter().map(|_| dice.below(rows.len())).collect();
    let names: Vec<_> = rows.iter().map(|row| [row.pid.to_string()]).collect();
    let waiter = |(caller, server): (usize, &usize)| {
        let to_name = dice.happens(0.5).then(|| names[*server][0].as_str());
        Waiter {
            pid: rows[caller].pid,
            names: &names[caller],
            to: rows[to_name.map_or(*server, |_| 0)].pid,
            to_name,
        }
    };

    let mut found = attach::deadlocks(&servers.iter().enumerate().map(waiter).collect::<Vec<_>>()).concat();
    found.sort_unstable();
    let comes_back = |start: &usize| {
        std::iter::successors(Some(servers[*start]), |at| Some(servers[*at]))
            .take(rows.len())
            .any(|at| at == *start)
    };
    expect("the processes in cycles", found, (0..rows.len()).filter(comes_back).collect())
}
