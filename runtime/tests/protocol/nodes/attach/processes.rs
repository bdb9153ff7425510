//! Lists of processes in every order, the view of one process, and calls that wait.

use std::cmp::Reverse;

use fastrand::Rng;
use regatta::attach::{
    self, Activity, Attach, Inspect, ListProcesses, MessageKind, Pages, ProcessOrder, Waiter,
};
use regatta::server::{Codec, ServerOptions};
use regatta::{Incarnation, Pid, Runtime, ServerRef};
use tokio::time::{Instant, sleep};

use super::{all_pages, query};
use crate::protocol::nodes::processes::{Ask, Clerk, Log, Recorder, idle};
use crate::protocol::nodes::world::{assert_fails, assert_within, ms, pick, seeded, settle};

#[derive(Debug, Clone, PartialEq)]
struct Row {
    pid: Pid,
    label: String,
    activity: Option<Activity>,
    mailbox: u64,
    messages: u64,
}

#[test]
fn a_list_of_processes_is_sorted_filtered_and_paged() {
    seeded(async |rng, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        let runtime = there.runtime();

        let mut rows = Vec::new();
        for _ in 0..rng.u64(5..=20) {
            rows.push(populate(rng, runtime).await);
        }
        for _ in 0..10 {
            list(rng, &attach, rows.clone()).await;
        }
    });
}

#[test]
fn an_unknown_order_or_status_is_refused_and_named() {
    seeded(async |_, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        assert_fails(query(&attach, ListProcesses { order: 99, ..Default::default() }).await, "order 99");
        assert_fails(
            query(&attach, ListProcesses { status: "odd".into(), ..Default::default() }).await,
            "odd",
        );
    });
}

#[test]
fn a_window_has_the_messages_since_the_last_request_of_its_client() {
    seeded(async |rng, world| {
        let node = world.node("there");
        let attach = world.operator(&node).await;
        let pid = Recorder::start(node.runtime()).pid;
        node.runtime().register("counted", pid).expect("the name is free");
        let request = ListProcesses { filter: "counted".into(), window: true, ..Default::default() };
        let mut last: Option<Instant> = None;

        for _ in 0..3 {
            let count = rng.u64(1..=5);
            (0..count).try_for_each(|_| node.runtime().try_send(pid, vec![])).expect("it is sent");
            settle().await;
            // Neither the window of another client nor a request without one disturbs it.
            query(&attach, request.clone()).await.expect("it answers");
            query(&node.attach(), ListProcesses::default()).await.expect("it answers");

            let page = query(&node.attach(), request.clone()).await.expect("it answers");
            let window_ns = last.replace(Instant::now()).map(|at| at.elapsed().as_nanos() as u64);
            assert_eq!(
                (page.processes.iter().map(|it| it.messages).collect(), page.window_ns),
                (vec![count], window_ns),
                "the messages of a window"
            );
        }
    });
}

#[test]
fn a_process_is_shown_with_up_to_sixteen_relations_of_each_kind() {
    seeded(async |rng, world| {
        let there = world.node("there");
        let attach = world.operator(&there).await;
        let runtime = there.runtime();
        let pid = idle(runtime);
        let counts = [(); 5].map(|()| pick(rng, &[0, 1, 2, 16, 16, 17]));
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
            assert_eq!(made, counts.map(|count| number < count), "the relations that were made");
        }

        let seen = query(&attach, Inspect { target: pid.into(), mailbox_max: 0 }).await.expect("it answers");
        let listed = [
            seen.process.names.len(),
            seen.groups.len(),
            seen.links.len(),
            seen.monitors.len(),
            seen.monitored_by.len(),
        ];
        assert_eq!((listed, seen.more), (counts.map(|count| count.min(16)), counts.contains(&17)));
        let found = seen.process.initial_call;
        assert!(found.contains("idle"), "the initial call: {found:?}");
    });
}

#[test]
fn a_mailbox_is_shown_with_the_kind_size_sender_and_wait_of_its_entries() {
    for count in [3, 8, 70] {
        seeded(async |rng, world| {
            let (here, there) = world.pair().await;
            let attach = world.operator(&there).await;
            let runtime = there.runtime();
            const APART_MS: u64 = 100;
            let clerk = runtime
                .start_with::<Clerk>(ServerOptions::named("clerk"), Log::default())
                .await
                .expect("it starts");
            let pid = clerk.pid().expect("a pid");
            (0..rng.usize(..40)).try_for_each(|_| runtime.try_send(pid, vec![])).expect("it is sent");
            settle().await;
            runtime.suspend(pid);

            let mut expected = Vec::new();
            for position in 1..=count {
                let bytes = pick(rng, &[1, 64, 65]);
                if rng.f64() < 0.3 {
                    here.runtime().cast(&clerk, 1).await.expect("it is sent");
                    expected.push((
                        position,
                        MessageKind::Cast,
                        1,
                        [&attach::CBOR_PREFIX[..], &Codec::Cbor.encode(&1).expect("it can be encoded")]
                            .concat(),
                    ));
                } else {
                    here.runtime().try_send(pid, vec![7; bytes]).expect("it is sent");
                    expected.push((position, MessageKind::Message, bytes as u64, vec![7; bytes.min(64)]));
                }
                sleep(ms(APART_MS)).await;
            }

            let request = Inspect { target: "clerk".into(), mailbox_max: pick(rng, &[2, 200]) };
            let seen = query(&attach.with_payloads(), request.clone()).await.expect("it answers");
            expected.truncate(request.mailbox_max as usize);
            assert_eq!(
                seen.mailbox
                    .iter()
                    .map(|it| (it.position, it.kind(), it.bytes, it.payload.clone()))
                    .collect::<Vec<_>>(),
                expected
            );

            // The arrival of each of the first entries is noted, and then that of every 32nd.
            for entry in &seen.mailbox {
                let waited_ms = (count + 1 - entry.position) * APART_MS;
                let unknown_ms = if entry.position <= 30 { APART_MS + 5 } else { 64 * APART_MS };
                assert_within(
                    entry.waited_ns / 1_000_000,
                    waited_ms.saturating_sub(unknown_ms)..=waited_ms + 5,
                    "the wait of an entry",
                );
            }
            assert_eq!(seen.mailbox[1].from, Some(here.runtime().node_pid().into()), "a sender");
            assert_eq!(seen.process.oldest_ns, seen.mailbox[0].waited_ns);
            assert!(
                !query(&attach, request)
                    .await
                    .expect("it answers")
                    .mailbox
                    .iter()
                    .any(|it| !it.payload.is_empty()),
                "payloads that no one has asked for"
            );
        });
    }
}

#[test]
fn calls_that_wait_are_listed_with_the_longest_wait_first() {
    seeded(async |_, world| {
        let (here, there) = world.pair().await;
        let attach = world.operator(&there).await;
        let remote = here.runtime();
        let runtime = there.runtime();
        let near = runtime.spawn_server::<Clerk>(ServerOptions::default(), Log::default()).pid();
        runtime.suspend(near);
        let far = remote.spawn_server::<Clerk>(ServerOptions::default(), Log::default()).pid();
        remote.register("far", far).expect("the name is free");
        remote.suspend(far);

        // The process that is spawned last calls first.
        let servers = [
            (ServerRef::<Clerk>::from_pid(near), near, ""),
            (ServerRef::from_pid(far), far, ""),
            (ServerRef::on("here", "far").expect("a name"), remote.node_pid(), "far"),
        ];
        let mut expected = Vec::new();
        for (waited_s, (server, to, name)) in (1..).zip(servers) {
            let caller = runtime.spawn(move |mut context| async move {
                sleep(ms(3_000 - 1_000 * waited_s)).await;
                drop(context.call_timeout(&server, Ask::Forget, ms(4_000)).await);
                context.recv().await;
            });
            expected.insert(0, (caller.pid(), Some((to, name.to_owned(), waited_s, 4_000_000_000))));
        }
        sleep(ms(3_000)).await;

        let request = ListProcesses {
            order: ProcessOrder::Call.into(),
            status: "calling".into(),
            ..Default::default()
        };
        let call =
            |it: attach::PendingCall| (it.to.into(), it.name, it.waited_ns / 1_000_000_000, it.timeout_ns);
        assert_eq!([0, 2_000, 2_001, 3_001].map(|waited| runtime.callers(ms(waited)).len()), [3, 2, 1, 0]);
        assert_eq!(runtime.stats().remote_calls, 2, "calls to other nodes");
        let listed = all_pages(&attach, request).await.processes;
        assert_eq!(
            listed.into_iter().map(|it| (it.pid.into(), it.call.map(call))).collect::<Vec<_>>(),
            expected
        );

        sleep(ms(3_000)).await;
        assert_eq!(runtime.callers(ms(0)), [], "the callers in the end");
    });
}

#[test]
fn exactly_the_processes_in_a_cycle_of_calls_are_deadlocked() {
    seeded(async |rng, _| {
        let pids: Vec<_> =
            (1..=rng.u64(5..=20)).map(|serial| Pid::new(Incarnation::from_raw(1), serial)).collect();
        let servers: Vec<_> = pids.iter().map(|_| rng.usize(..pids.len())).collect();
        let names: Vec<_> = pids.iter().map(|pid| [pid.to_string()]).collect();
        let waiter = |(caller, server): (usize, &usize)| {
            let to_name = rng.bool().then(|| names[*server][0].as_str());
            Waiter {
                pid: pids[caller],
                names: &names[caller],
                to: pids[to_name.map_or(*server, |_| 0)],
                to_name,
            }
        };

        let mut found =
            attach::deadlocks(&servers.iter().enumerate().map(waiter).collect::<Vec<_>>()).concat();
        found.sort_unstable();
        let comes_back = |start: &usize| {
            std::iter::successors(Some(servers[*start]), |at| Some(servers[*at]))
                .take(pids.len())
                .any(|at| at == *start)
        };
        assert_eq!(found, (0..pids.len()).filter(comes_back).collect::<Vec<_>>(), "the processes in cycles");
    });
}

/// Starts a process, and returns its row.
async fn populate(rng: &mut Rng, runtime: &Runtime) -> Row {
    let mailbox = pick(rng, &[0, 0, 1, 2, 5]);
    let row = Row {
        pid: Recorder::start(runtime).pid,
        label: pick(rng, &["north", "south"]).to_owned(),
        activity: Some(if mailbox > 0 { Activity::Suspended } else { Activity::Waiting }),
        mailbox,
        messages: rng.u64(0..=4),
    };

    runtime.set_label(row.pid, &row.label);
    (0..row.messages).try_for_each(|_| runtime.try_send(row.pid, vec![])).expect("it is sent");
    settle().await;
    for _ in 0..mailbox {
        runtime.suspend(row.pid);
        runtime.try_send(row.pid, vec![0; body_bytes(mailbox) as usize]).expect("it is sent");
    }
    row
}

/// The shorter mailboxes are the larger ones.
fn body_bytes(mailbox: u64) -> u64 {
    100_000 >> (2 * mailbox)
}

/// Compares a random list with the rows of all processes.
async fn list(rng: &mut Rng, attach: &Attach, mut rows: Vec<Row>) {
    let order =
        pick(rng, &[ProcessOrder::Age, ProcessOrder::Mailbox, ProcessOrder::Messages, ProcessOrder::Memory]);
    let filter = pick(rng, &["", "", "north", "sou"]);
    let activity = pick(rng, &[None, None, Some(Activity::Waiting), Some(Activity::Suspended)]);
    let status = activity.map(|it| it.to_string()).unwrap_or_default();
    let max = rng.u32(1..=4);
    let rows_max = max + pick(rng, &[0, 2, 100]);

    let mut pages = Pages::new(
        ListProcesses { order: order.into(), filter: filter.into(), status, max, ..Default::default() },
        rows_max,
    );
    while let Some(request) = pages.request() {
        pages.add(query(attach, request.clone()).await.expect("it answers"));
    }
    let page = pages.take();
    assert_eq!((page.total, page.window_ns), (rows.len() as u64, None), "the total and the window");

    rows.retain(|row| row.label.contains(filter) && (activity.is_none() || activity == row.activity));
    rows.sort_by_key(|row| {
        Reverse(match order {
            ProcessOrder::Mailbox => row.mailbox,
            ProcessOrder::Messages => row.messages,
            ProcessOrder::Memory => row.mailbox * body_bytes(row.mailbox),
            _ => 0,
        })
    });
    assert_eq!(page.next.is_some(), rows.len() > rows_max as usize, "more rows follow");
    rows.truncate(rows_max as usize);

    for process in &page.processes {
        let bodies = process.mailbox * body_bytes(process.mailbox);
        assert_within(process.memory_bytes, bodies + 100..=bodies + 2_000, "the memory");
    }
    let row = |it: attach::Process| Row {
        pid: it.pid.into(),
        activity: it.activity(),
        label: it.label,
        mailbox: it.mailbox,
        messages: it.messages,
    };
    assert_eq!(page.processes.into_iter().map(row).collect::<Vec<_>>(), rows);
}
