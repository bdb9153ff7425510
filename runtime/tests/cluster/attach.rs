//! Inspecting, tracing and operating a peer.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::attach::{
    Action, Activity, Attach, AttachError, DigestNames, Dropped, Entry, EntryPage, EntryTable, GetStatus,
    Inspect, ListEntries, ListNames, ListProcesses, NAME_BUCKETS, Operate, Pages, ProcessOrder, ProcessPage,
    Query, Rank, ReadTrace, StartTrace, TraceEvent, TracePage, TraceStage, TraceState, Transport, TreeState,
    VERSION,
};
use regatta::cluster::{MemberStatus, SpawnRefusal};
use regatta::{ClusterClient, ExitReason, Pid};

use super::world::{Probe, pair, park, run};

fn trace_of(process: Pid, id: u64) -> StartTrace {
    StartTrace {
        id,
        process: process.into(),
        messages_max: 100_000,
        rate_max: u32::MAX,
        duration_ms: 600_000,
        ..StartTrace::default()
    }
}

/// Reads a trace on `b` to its end.
async fn end_trace(attach: &Attach, id: u64) -> TracePage {
    let mut pages = Pages::new(ReadTrace { id, end: true }, u32::MAX);
    while let Some(request) = pages.request() {
        pages.add(attach.ask("b", request).await.expect("it exists").reply);
    }
    pages.take()
}

#[test]
fn the_live_pids_of_a_peer_are_listed_in_spawn_order() {
    run(async {
        let (a, b) = pair().await;
        assert_eq!(a.remote_pids("b").await, Ok(vec![]));
        let mut probe = Probe::start(&b);
        let ended = b.runtime().spawn(|_| async {});
        ended.join().await;
        let parked = b.runtime().spawn(|_| park());
        assert_eq!(a.remote_pids("b").await, Ok(vec![probe.pid(), parked.pid()]));
        let listed = a.remote_pids("b").await.expect("it answers")[0];
        a.runtime().send(listed, "found you").await.expect("accepted");
        assert_eq!(probe.message().await, "found you", "a pid from the list is like any other");
    });
}

#[test]
fn labels_names_and_mailbox_sizes_are_listed() {
    run(async {
        let (a, b) = pair().await;
        let parked = b.runtime().spawn(|_| park());
        b.runtime().set_label(parked.pid(), "the sink");
        b.runtime().register("sink", parked.pid()).expect("the name is free");
        b.runtime().send(parked.pid(), "unread").await.expect("it lives");
        let seen = a.remote_processes("b").await.expect("it answers");
        assert_eq!(seen.len(), 1);
        assert_eq!((seen[0].label.as_str(), &seen[0].names[..]), ("the sink", &["sink".to_owned()][..]));
        assert_eq!((seen[0].pid, seen[0].mailbox), (parked.pid(), 1));
    });
}

#[test]
fn more_processes_than_fit_into_one_page_are_all_listed() {
    run(async {
        let (a, b) = pair().await;
        let all: Vec<_> = (0..2_500).map(|_| b.runtime().spawn(|_| park()).pid()).collect();
        assert!(a.remote_pids("b").await == Ok(all), "each of them, once, in order");
    });
}

#[test]
fn attaching_to_an_unconnected_node_fails() {
    run(async {
        let (a, b) = pair().await;
        assert_eq!(a.remote_pids("nowhere").await, Err(AttachError::NoConnection));
        b.shutdown();
        a.settled(|a| a.peers().is_empty()).await;
        assert_eq!(a.remote_pids("b").await, Err(AttachError::NoConnection));
    });
}

#[test]
fn a_peer_can_be_attached_to_any_number_of_times() {
    run(async {
        let (a, b) = pair().await;
        let parked = b.runtime().spawn(|_| park());
        // More often than the connection has streams for questions.
        for _ in 0..200 {
            assert_eq!(a.remote_pids("b").await, Ok(vec![parked.pid()]));
        }
    });
}

#[test]
fn sorted_and_filtered_pages_have_each_process_once() {
    run(async {
        let (a, b) = pair().await;
        let mut expected = Vec::new();
        for number in 0..5_000_usize {
            let (pid, depth) = (b.runtime().spawn(|_| park()).pid(), number * 7 % 5);
            (0..depth).try_for_each(|_| b.runtime().try_send(pid, "x")).expect("there is room");
            if number % 3 == 0 {
                b.runtime().set_label(pid, "wanted".repeat(40));
                expected.push((std::cmp::Reverse(depth), pid));
            }
        }
        expected.sort();
        for order in [ProcessOrder::Mailbox, ProcessOrder::Memory] {
            let mut request =
                ListProcesses { order: order.into(), filter: "anted".into(), max: 500, ..Default::default() };
            let mut listed = Vec::new();
            while listed.is_empty() || request.after.is_some() {
                let page = a.attach().ask("b", &request).await.expect("it answers").reply;
                listed.extend(page.processes.iter().map(|process| Pid::from(process.pid)));
                request.after = page.next;
            }
            assert!(listed.iter().eq(expected.iter().map(|(_, pid)| pid)));
        }
    });
}

#[test]
fn names_and_groups_are_paged_by_prefix() {
    run(async {
        let (a, b) = pair().await;
        let pid = b.runtime().spawn(|_| park()).pid();
        for name in ["a", "b/3", "b/1", "b/4", "b/2", "c"] {
            assert!(b.register_global(name, pid) && b.runtime().join_group(name, pid).is_ok());
        }
        for table in [EntryTable::GlobalNames, EntryTable::LocalNames, EntryTable::Groups] {
            for (after, names, more) in [("", ["b/1", "b/2"], true), ("b/2", ["b/3", "b/4"], false)] {
                let request = ListEntries {
                    table: table.into(),
                    prefix: "b/".into(),
                    after: after.into(),
                    max: 2,
                    exact: false,
                };
                let page = a.attach().ask("b", &request).await.expect("it answers").reply;
                assert!(
                    page.entries.iter().map(|entry| &entry.name).eq(names) && page.more == more,
                    "{page:?}"
                );
            }
        }
    });
}

#[test]
fn a_window_counts_only_its_own_messages() {
    run(async {
        let (a, b) = pair().await;
        let mut probes = [Probe::start(&b), Probe::start(&b)];
        let request =
            ListProcesses { order: ProcessOrder::Messages.into(), window: true, ..Default::default() };
        for (probe, count) in [(0, 9), (1, 2), (0, 1)] {
            for _ in 0..count {
                b.runtime().try_send(probes[probe].pid(), "x").expect("there is room");
                probes[probe].next().await;
            }
            let busiest = &a.attach().ask("b", &request).await.expect("it answers").reply.processes[0];
            assert_eq!((busiest.pid.into(), busiest.messages), (probes[probe].pid(), count));
        }
    });
}

#[test]
fn a_mailbox_shows_senders_and_ages_also_after_it_has_dropped_messages() {
    run(async {
        let (a, b) = pair().await;
        let mailbox =
            Some(MailboxLimits { messages_max: 2, policy: OverflowPolicy::DropOldest, ..Default::default() });
        let pid = b.runtime().spawn_with(SpawnOptions { mailbox, ..Default::default() }, |_| park()).pid();
        b.runtime().suspend(pid);
        let mut sent = Vec::new();
        for (node, payload) in [(&b, "dropped"), (&a, "remote"), (&b, "local")] {
            let sender = node.runtime().spawn(move |ctx| async move {
                ctx.send_acked(pid, payload, std::time::Duration::MAX).await.expect("it arrives");
            });
            assert_eq!(sender.join().await, ExitReason::Normal);
            sent.push((sent.len() as u64, Some(sender.pid().into()), payload.as_bytes()));
        }
        let request = Inspect { target: pid.into(), mailbox_max: 10 };
        let seen = a.attach().with_payloads().ask("b", &request).await.expect("it answers").reply.mailbox;
        assert_eq!(
            seen.iter().map(|entry| (entry.position, entry.from, &entry.payload[..])).collect::<Vec<_>>(),
            sent[1..]
        );
        assert!(seen[0].waited_ns > seen[1].waited_ns);
        let plain = a.attach().ask("b", &request).await.expect("it answers").reply;
        assert!(plain.mailbox[0].payload.is_empty() && plain.process.oldest_ns > seen[0].waited_ns);
    });
}

#[test]
fn concurrent_traces_each_stop_at_their_own_limit() {
    run(async {
        let (a, b) = pair().await;
        let (attach, mut probe) = (a.attach(), Probe::start(&b));
        let trace = |id| trace_of(probe.pid(), id);
        for request in [
            StartTrace { messages_max: 3, ..trace(1) },
            StartTrace { rate_max: 5, ..trace(2) },
            StartTrace { duration_ms: 0, ..trace(3) },
            trace(4),
        ] {
            attach.ask("b", &request).await.expect("it starts");
        }
        b.attach().ask("b", &ReadTrace { id: 1, end: true }).await.expect_err("it belongs to another client");
        (0..10_000).try_for_each(|_| b.runtime().try_send(probe.pid(), "secret")).expect("there is room");
        for _ in 0..10_000 {
            probe.next().await;
        }
        b.runtime().kill(probe.pid());
        probe.process.join().await;

        let counted = end_trace(&attach, 1).await;
        assert_eq!((counted.state(), counted.events.len()), (TraceState::CountLimit, 6));
        assert!(counted.events.iter().all(|event| event.payload.is_empty()));
        assert_eq!(end_trace(&attach, 2).await.state(), TraceState::RateLimit);
        let timed = end_trace(&attach, 3).await;
        assert_eq!((timed.state(), timed.events.len()), (TraceState::TimeLimit, 0));
        let unread = end_trace(&attach, 4).await;
        assert_eq!(
            (unread.state(), unread.events.len(), unread.lost),
            (TraceState::Exited, 16_384, 20_000 - 16_384)
        );
        assert_eq!(attach.ask("b", &GetStatus {}).await.expect("it answers").reply.traces, 0);
    });
}

#[test]
fn a_trace_tells_which_message_a_selective_receive_has_handled() {
    run(async {
        let (a, b) = pair().await;
        let picky = b.runtime().spawn(|mut ctx| async move {
            ctx.recv_match(|received| received.clone().message() == Some("second".into())).await;
        });
        a.attach().ask("b", &trace_of(picky.pid(), 1)).await.expect("it starts");
        ["first", "second"]
            .into_iter()
            .try_for_each(|text| a.runtime().try_send(picky.pid(), text))
            .expect("accepted");
        picky.join().await;
        let [_, second, handled]: [TraceEvent; 3] =
            end_trace(&a.attach(), 1).await.events.try_into().expect("three events");
        assert_eq!(
            (handled.stage(), handled.number, handled.from),
            (TraceStage::Handled, second.number, a.runtime().node_pid().into())
        );
    });
}

#[test]
fn clients_that_flood_and_vanish_leave_nothing() {
    run(async {
        let (a, b) = pair().await;
        let pid = (0..1_000).map(|_| b.runtime().spawn(|_| park()).pid()).max().expect("there are some");
        let list = &ListProcesses { window: true, max: 100, ..Default::default() };
        let kept = async || {
            b.attach().ask("b", &GetStatus {}).await.map(|answer| (answer.reply.traces, answer.reply.windows))
        };
        let mut clients = Vec::new();
        for id in 0..9 {
            let attach =
                ClusterClient::connect(b.local_addr(), &a.identity()).await.expect("it connects").attach();
            assert_eq!(attach.ask("b", &trace_of(pid, id)).await.is_ok(), id < 8);
            attach.ask("b", list).await.expect("it answers");
            clients.push(attach);
        }
        assert_eq!(kept().await, Ok((8, 4)));
        // The clients vanish at the first refusal, with pages under way.
        let flood = || clients.iter().flat_map(|attach| (0..100).map(move |_| attach.ask("b", list)));
        while futures_util::future::try_join_all(flood()).await.is_ok() {}
        drop(clients);
        while kept().await != Ok((0, 0)) || a.remote_pids("b").await.is_err() {
            tokio::task::yield_now().await;
        }
        assert_eq!(a.stats().nodes_down, 0);
    });
}

#[test]
fn random_and_oversized_queries_are_answered_or_refused() {
    run(async {
        let (a, b) = pair().await;
        b.runtime().spawn(|_| park());
        let mut random = fastrand::Rng::with_seed(1);
        // Fields with numbers of any size, for each kind but `Operate`.
        let queries = (0..500).map(|_| {
            let mut body = Vec::new();
            for _ in 0..random.usize(..4) {
                prost::encoding::uint64::encode(random.u32(1..8), &(u64::MAX >> random.u32(..64)), &mut body);
            }
            a.exchange(
                "b",
                Query { version: VERSION, kind: random.i32(-1..9), body, payloads: random.bool() },
            )
        });
        let is_answered = |result| match result {
            Ok(_) => true,
            Err(AttachError::Refused(_)) => false,
            Err(error) => panic!("{error}"),
        };
        assert_eq!(join_all(queries).await.into_iter().map(is_answered).collect::<BTreeSet<_>>().len(), 2);
        let later = a.exchange("b", Query { version: 2, ..Query::default() }).await;
        assert_eq!(
            later,
            Err(AttachError::Refused("the request has version 2, and the node speaks version 1".into()))
        );
        let large = a.attach().ask("b", &Operate { payload: vec![0; 70_000], ..Default::default() }).await;
        assert!(matches!(large, Err(AttachError::TooLarge { max: 65_536, .. })));
    });
}

#[test]
fn a_drained_node_takes_no_new_work_and_leaves_when_it_is_idle() {
    run(async {
        let (a, b) = pair().await;
        let mut probe = Probe::start(&b);
        b.runtime().join_group("workers", probe.pid()).expect("it lives");
        b.runtime().suspend(probe.pid());
        b.runtime().try_send(probe.pid(), "work").expect("there is room");
        a.settled(|a| !a.runtime().which_groups().is_empty()).await;
        let drain = Operate { action: Action::Drain.into(), timeout_ms: u64::MAX, ..Default::default() };
        a.attach().ask("b", &drain).await.expect("it starts");
        a.settled(|a| a.runtime().which_groups().is_empty()).await;
        assert_eq!(a.spawn_remote("b", "any", Vec::new()).await, Err(SpawnRefusal::Limited.into()));
        b.runtime().resume(probe.pid());
        b.ended().await;
        assert_eq!(probe.message().await, "work");
    });
}

#[test]
fn a_table_or_order_of_a_later_release_is_refused_and_not_taken_for_the_default() {
    run(async {
        let (a, _b) = pair().await;
        let entries = a.attach().ask("b", &ListEntries { table: 99, ..Default::default() }).await;
        assert_eq!(entries.err(), Some(AttachError::Refused("this node does not know the table 99".into())));
        let processes = a.attach().ask("b", &ListProcesses { order: 99, ..Default::default() }).await;
        assert_eq!(
            processes.err(),
            Some(AttachError::Refused("this node does not know the order 99".into()))
        );
    });
}

#[test]
fn the_words_that_earlier_releases_send_are_understood() {
    let activities = [Activity::Waiting, Activity::Running, Activity::Calling, Activity::Suspended];
    assert_eq!(["waiting", "running", "calling", "suspended"].map(Activity::parse), activities.map(Some));
    let states = [TreeState::Running, TreeState::Restarting, TreeState::Stopped, TreeState::Busy];
    assert_eq!(["running", "restarting", "stopped", "busy"].map(TreeState::parse), states.map(Some));
    assert_eq!(Dropped::parse("messages to full mailboxes"), Some(Dropped::Messages));
    for word in ["discovered", "up", "suspect", "unreachable", "down", "left"] {
        // They sent the name of the variant.
        let status = MemberStatus::parse(word).expect("a status");
        assert_eq!(format!("{status:?}").to_lowercase(), word);
    }
    assert_eq!((Activity::parse("hibernating"), MemberStatus::parse("")), (None, None));
}

#[test]
fn a_list_ends_at_a_page_that_does_not_move_on_or_after_too_many() {
    let page = |serial| ProcessPage { next: Some(Rank { key: 0, serial }), ..ProcessPage::default() };
    let mut endless = Pages::new(ListProcesses::default(), u32::MAX);
    let mut count = 0;
    while endless.request().is_some() {
        count += 1;
        endless.add(page(count));
    }
    assert_eq!((count, endless.take().next.is_some()), (8_192, true));

    let mut stuck = Pages::new(ListEntries::default(), u32::MAX);
    let same = EntryPage { entries: vec![Entry { name: "x".to_owned(), ..Entry::default() }], more: true };
    stuck.add(same.clone());
    assert_eq!(stuck.request().map(|next| next.after.as_str()), Some("x"));
    stuck.add(same);
    assert!(stuck.request().is_none() && stuck.take().more);
}

#[test]
fn the_digests_of_buckets_lead_to_the_one_name_that_differs() {
    run(async {
        let (a, b) = pair().await;
        for number in 0..2_000 {
            assert!(b.register_global(format!("name-{number}"), b.runtime().spawn(|_| park()).pid()));
        }
        a.settled(|a| a.global_names().len() == 2_000).await;
        let attach = a.attach();
        let digests =
            async |node| attach.ask(node, &DigestNames { digests: true }).await.expect("it answers");
        let before = digests("a").await.reply.digests;
        assert_eq!(before, digests("b").await.reply.digests);

        assert!(b.register_global("new", b.runtime().spawn(|_| park()).pid()));
        let after = digests("b").await.reply.digests;
        let buckets: Vec<u32> =
            (0..NAME_BUCKETS).filter(|at| before[*at as usize] != after[*at as usize]).collect();
        assert_eq!(buckets, [311], "nodes of all releases must agree on the bucket of a name");
        let request = ListNames { buckets, max: 1_000, ..ListNames::default() };
        let listed = attach.ask("b", &request).await.expect("it answers").reply.entries;
        assert!(listed.len() < 20 && listed.iter().any(|entry| entry.name == "new"), "{listed:?}");
    });
}
