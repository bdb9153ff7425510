//! Senders beside a flood: who is admitted, and who gets to run. Both nodes run on one thread, so that no result depends on speed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use regatta::prelude::*;
use regatta::{Bytes, Limits, SendError};
use tokio::sync::oneshot;

use super::world::{Probe, anywhere, bind, connect, pair, shared};

const KIB: usize = 1 << 10;
const MIB: usize = 1 << 20;
const LONG: Duration = Duration::from_secs(60);

/// Counts casts, and tells callers how many it has had.
struct Counter(usize);

impl Server for Counter {
    type Args = ();
    type Call = ();
    type Reply = usize;
    type Cast = String;

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(self.0);
        Next::Continue
    }

    async fn cast(&mut self, _: String, _: &mut Context) -> Next {
        self.0 += 1;
        Next::Continue
    }
}

/// Starts a process that fills the queue with messages of 1 KiB, and returns how many it has sent.
async fn fill(node: &ClusterNode, to: Pid) -> usize {
    let (done, sent) = oneshot::channel();
    node.runtime().spawn(move |ctx| async move {
        let sent = (0..).take_while(|_| ctx.try_send(to, vec![0; KIB]).is_ok()).count();
        assert_eq!(ctx.try_send(to, "even a small one"), Err(SendError::Busy));
        done.send(sent).expect("the test waits");
    });
    sent.await.expect("the queue became full")
}

#[tokio::test]
async fn a_full_queue_admits_other_senders_and_sends_them_first() {
    let (a, b) = pair().await;
    let mut probe = Probe::start(&b);
    let flood = fill(&a, probe.pid()).await;

    a.runtime().try_send(probe.pid(), "small").expect("it is admitted from the reserve");
    a.runtime().try_send(probe.pid(), vec![1; MIB]).expect("so is a large one");

    let mut sizes = Vec::new();
    for _ in 0..flood + 2 {
        sizes.push(probe.message().await.len());
    }
    let place = |len| sizes.iter().position(|it| *it == len).expect("it has arrived");
    assert!(place(5) < flood / 2, "{} of {flood} came first", place(5));
    assert!(place(MIB) < flood, "the large message has waited for the whole flood");
}

#[tokio::test]
async fn a_call_from_outside_of_processes_does_not_wait_for_the_flood_of_a_process() {
    let (a, b) = pair().await;
    let counter = b.runtime().start::<Counter>(()).await.expect("it starts");
    let accepted = Arc::new(AtomicUsize::new(0));

    let server = counter.clone();
    let count = accepted.clone();
    a.runtime().spawn(move |ctx| async move {
        while ctx.cast(&server, "x".repeat(KIB)).await.is_ok() {
            count.fetch_add(1, Relaxed);
        }
    });
    while a.connections()[0].queued_bytes < 3 * MIB {
        tokio::task::yield_now().await;
    }

    let before = accepted.load(Relaxed);
    let handled = a.runtime().call_timeout(&counter, (), LONG).await.expect("it answers");
    assert!(
        handled + 1_000 < before,
        "the call has overtaken a megabyte: {handled} of {before} casts came first"
    );
}

#[tokio::test]
async fn floods_of_many_processes_stay_within_the_mark_and_the_reserve() {
    let (a, b) = pair().await;
    let sink = b.runtime().spawn(|mut ctx| async move { while ctx.recv().await.message().is_some() {} });

    let to = sink.pid();
    let most = Arc::new(AtomicUsize::new(0));

    let flood = |_| {
        let node = a.clone();
        let most = most.clone();
        a.runtime().spawn(move |ctx| async move {
            while ctx.try_send(to, vec![0; KIB]).is_ok() {}
            most.fetch_max(node.connections()[0].queued_bytes, Relaxed);
        })
    };
    for sender in (0..500).map(flood).collect::<Vec<_>>() {
        sender.join().await;
    }

    let mark = Limits::default().queue_bytes_high;
    assert!((mark + MIB..2 * mark + 2 * KIB).contains(&most.load(Relaxed)), "{most:?}");
}

#[tokio::test]
async fn senders_take_turns_when_only_a_few_of_their_messages_fit() {
    const SENDERS: u8 = 16;
    const ROUNDS: usize = 12;

    let identity = shared();
    let limits = Limits { queue_bytes_high: 256 * KIB, queue_bytes_low: 64 * KIB, ..Limits::default() };
    let a = ClusterNode::builder("a", Runtime::new(), &identity)
        .limits(limits)
        .bind(anywhere())
        .expect("it starts");
    let b = bind("b", &identity);
    connect(&a, &b).await;

    let mut probe = Probe::start(&b);
    let to = probe.pid();
    for sender in 0..SENDERS {
        let body = Bytes::from(vec![sender; 100 * KIB]);
        a.runtime().spawn(move |ctx| async move { while ctx.send(to, body.clone()).await.is_ok() {} });
    }

    let mut counts = [0; SENDERS as usize];
    for _ in 0..ROUNDS * counts.len() {
        counts[usize::from(probe.message().await[0])] += 1;
    }
    assert!(counts.iter().all(|count| *count >= ROUNDS / 3), "{counts:?}");
}

#[tokio::test]
async fn a_sender_that_never_waits_lets_others_run() {
    const WAYS: usize = 7;
    const SENDS_MAX: usize = 100_000;

    let node = bind("a", &shared());
    let rt = node.runtime();
    let counter = rt.start::<Counter>(()).await.expect("it starts");
    let to = counter.pid().expect("it is addressed by pid");

    for way in 0..WAYS {
        let stop = Arc::new(AtomicBool::new(false));
        let (done, sent) = oneshot::channel();
        let node = node.clone();
        let counter = counter.clone();
        let stopped = stop.clone();

        rt.spawn(move |ctx| async move {
            // It can run only if this process yields, and the scheduler too.
            tokio::spawn(async move { stop.store(true, Relaxed) });

            let mut sent = 0;
            while !stopped.load(Relaxed) && sent < SENDS_MAX {
                match way {
                    0 => drop(ctx.send(to, "").await),
                    1 => drop(ctx.send_unordered(to, "").await),
                    2 => drop(ctx.send_acked(to, "", LONG).await),
                    3 => drop(ctx.send_group("nobody", "").await),
                    4 => drop(ctx.cast(&counter, String::new()).await),
                    5 => drop(node.send("a", "nobody", b"").await),
                    _ => drop(node.send_global("nobody", b"").await),
                }
                sent += 1;
            }
            done.send(sent).expect("the test waits");
        });

        let sent = sent.await.expect("it ends");
        assert!(sent <= 1_024, "way {way}: {sent} sends in a row");
    }

    let other = tokio::spawn(async {});
    for _ in 0..2_000 {
        rt.send(to, "").await.expect("there is room");
    }
    assert!(other.is_finished(), "code outside of processes yields too");
}
