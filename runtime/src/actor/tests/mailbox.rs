//! Mailboxes: order, limits and selective receives.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::reason::ExitReason;
use tokio::sync::oneshot;

use super::world::{Probe, dead, parked, pick, seeded};
use crate::actor::{
    Context, MailboxLimits, OverflowPolicy, ProcessHandle, Received, Runtime, SendError, SpawnOptions,
};

fn bounded(limits: MailboxLimits) -> Runtime {
    Runtime::builder().mailbox(limits).build()
}

#[tokio::test]
async fn messages_and_signals_of_one_sender_keep_their_order() {
    let rt = Runtime::new();
    let mut probe = Probe::start(&rt);
    let linked = parked(&rt);
    rt.link(probe.pid(), linked.pid());
    rt.try_send(probe.pid(), "first").unwrap();
    linked.kill();
    linked.join().await;
    rt.try_send(probe.pid(), "last").unwrap();
    let exit = Received::Exit { from: linked.pid(), reason: ExitReason::Killed };
    let message = |text: &'static str| Received::Message(text.into());
    assert_eq!(probe.all().await, [message("first"), exit, message("last")]);
}

#[tokio::test]
async fn a_full_mailbox_rejects_messages_with_an_error() {
    let rt = bounded(MailboxLimits { messages_max: 2, ..MailboxLimits::default() });
    let mut probe = Probe::start(&rt);
    // The probe has not run yet, so nothing has been handled.
    assert_eq!(rt.try_send(probe.pid(), "a"), Ok(()));
    assert_eq!(rt.send(probe.pid(), "b").await, Ok(()), "a local send never waits");
    assert_eq!(rt.try_send(probe.pid(), "c"), Err(SendError::MailboxFull));
    assert_eq!(rt.send(probe.pid(), "c").await, Err(SendError::MailboxFull));
    assert_eq!(rt.stats().refused_full, 2);
    assert_eq!(rt.process_info(probe.pid()).unwrap().mailbox_depth, 2);
    tokio::task::yield_now().await;
    assert_eq!(probe.all().await, ["a", "b"].map(|text| Received::Message(text.into())));
}

#[tokio::test]
async fn the_limit_on_bytes_counts_message_bodies() {
    let rt = bounded(MailboxLimits { bytes_max: 10, ..MailboxLimits::default() });
    let process = parked(&rt);
    assert_eq!(rt.try_send(process.pid(), vec![0; 8]), Ok(()));
    assert_eq!(rt.try_send(process.pid(), vec![0; 3]), Err(SendError::MailboxFull));
    assert_eq!(rt.try_send(process.pid(), vec![0; 2]), Ok(()));
    let info = rt.process_info(process.pid()).unwrap();
    assert_eq!((info.mailbox_depth, info.mailbox_bytes), (2, 10));
}

#[tokio::test]
async fn mailbox_limits_of_a_process_replace_those_of_the_runtime() {
    let rt = bounded(MailboxLimits { messages_max: 1, ..MailboxLimits::default() });
    let mailbox = Some(MailboxLimits { messages_max: 3, ..MailboxLimits::default() });
    let roomy =
        rt.spawn_with(SpawnOptions { mailbox, ..SpawnOptions::default() }, |_| std::future::pending::<()>());
    let taken = (0..5).filter(|_| rt.try_send(roomy.pid(), "x").is_ok()).count();
    assert_eq!(taken, 3);
}

#[tokio::test]
async fn exits_and_downs_fit_into_a_full_mailbox() {
    let rt = bounded(MailboxLimits { messages_max: 1, ..MailboxLimits::default() });
    let mut probe = Probe::start(&rt);
    let target = parked(&rt);
    rt.link(probe.pid(), target.pid());
    let reference = rt.monitor(probe.pid(), target.pid()).unwrap();
    rt.try_send(probe.pid(), "full").unwrap();
    target.kill();
    target.join().await;
    let (pid, reason) = (target.pid(), ExitReason::Killed);
    tokio::task::yield_now().await;
    assert_eq!(
        probe.all().await,
        [
            Received::Message("full".into()),
            Received::Exit { from: pid, reason: reason.clone() },
            Received::Down { reference, pid, reason }
        ]
    );
}

#[tokio::test]
async fn unread_messages_are_counted_when_a_process_ends() {
    let rt = Runtime::new();
    let process = parked(&rt);
    for _ in 0..3 {
        rt.try_send(process.pid(), "unread").unwrap();
    }
    process.kill();
    process.join().await;
    assert_eq!(rt.stats().dropped_unread, 3);
    assert_eq!(rt.try_send(process.pid(), "late"), Err(SendError::NoProc));
    assert_eq!(rt.stats().refused_no_proc, 1);
    assert_eq!(rt.try_send(dead(&rt).await, "late"), Err(SendError::NoProc));
}

#[tokio::test]
async fn a_selective_receive_keeps_the_order_of_the_others() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        let wanted = Received::Message("wanted".into());
        assert_eq!(ctx.recv_match(|received| *received == wanted).await, wanted);
        let mut rest = Vec::new();
        while let Some(received) = ctx.recv_timeout(Duration::ZERO).await {
            rest.extend(received.message());
        }
        assert_eq!(rest, ["one", "two", "three"]);
    });
    for text in ["one", "two", "wanted", "three"] {
        rt.try_send(process.pid(), text).unwrap();
    }
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_cancelled_receive_loses_nothing() {
    let rt = Runtime::new();
    let (given_up, was_given_up) = tokio::sync::oneshot::channel();
    let process = rt.spawn(|mut ctx| async move {
        tokio::select! {
            biased;
            received = ctx.recv() => panic!("nothing is there yet, but {received:?}"),
            () = tokio::task::yield_now() => {}
        }
        given_up.send(()).unwrap();
        assert_eq!(ctx.recv().await.message().as_deref(), Some(&b"one"[..]));
        tokio::select! {
            biased;
            _ = ctx.recv_match(|_| false) => unreachable!("it takes nothing"),
            () = tokio::task::yield_now() => {}
        }
        assert_eq!(ctx.recv().await.message().as_deref(), Some(&b"two"[..]), "seen, not taken");
    });
    was_given_up.await.unwrap();
    rt.try_send(process.pid(), "one").unwrap();
    rt.try_send(process.pid(), "two").unwrap();
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_receive_with_a_timeout_of_zero_takes_only_what_is_there() {
    const MANY: usize = 1_000;
    let rt = Runtime::new();
    let sender = rt.clone();
    let process = rt.spawn(|mut ctx| async move {
        for number in 0..MANY {
            // This is more than the budget of one poll: the process yields in between, and must not take the
            // mailbox for empty.
            assert!(ctx.recv_timeout(Duration::ZERO).await.is_some(), "message {number} is there");
        }
        let to = ctx.pid();
        tokio::spawn(async move { sender.try_send(to, "later").unwrap() });
        assert_eq!(ctx.recv_timeout(Duration::ZERO).await, None);
        assert_eq!(ctx.recv().await, Received::Message("later".into()));
    });
    for _ in 0..MANY {
        rt.try_send(process.pid(), "x").unwrap();
    }
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_process_that_polls_its_mailbox_in_a_loop_yields_and_can_be_killed() {
    let rt = Runtime::new();
    let restless = rt.spawn(|mut ctx| async move {
        loop {
            assert_eq!(ctx.recv_timeout(Duration::ZERO).await, None);
        }
    });
    let other = rt.spawn(|_| async {});
    assert_eq!(other.join().await, ExitReason::Normal);
    restless.kill();
    assert_eq!(restless.join().await, ExitReason::Killed);
}

#[tokio::test(start_paused = true)]
async fn a_receive_with_a_timeout_returns_what_arrives_in_time() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        let began = tokio::time::Instant::now();
        assert_eq!(ctx.recv_timeout(Duration::from_secs(60)).await, None);
        assert!(began.elapsed() >= Duration::from_secs(60));
        assert!(ctx.recv_timeout(Duration::from_secs(60)).await.is_some());
    });
    let pid = process.pid();
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_secs(90)).await;
        rt.try_send(pid, "in time").unwrap();
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_flooded_process_yields() {
    const FLOOD: u64 = 10_000;
    let rt = Runtime::new();
    let handled = Arc::new(AtomicU64::new(0));
    let count = handled.clone();
    let flooded = rt.spawn(|mut ctx| async move {
        for _ in 0..FLOOD {
            ctx.recv().await;
            count.fetch_add(1, Ordering::Relaxed);
        }
    });
    let other = rt.spawn(|_| async move {
        assert!(handled.load(Ordering::Relaxed) < FLOOD, "its turn came only after the flood");
    });
    let body = Bytes::from_static(b"x");
    for _ in 0..FLOOD {
        rt.try_send(flooded.pid(), body.clone()).unwrap();
    }
    assert_eq!(other.join().await, ExitReason::Normal);
    assert_eq!(flooded.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_suspended_process_receives_nothing() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        let first = ctx.recv().await.message().unwrap();
        ExitReason::custom(first)
    });
    assert!(rt.suspend(process.pid()));
    rt.try_send(process.pid(), "waited").unwrap();
    for _ in 0..10 {
        tokio::task::yield_now().await;
    }
    assert_eq!(rt.process_info(process.pid()).unwrap().mailbox_depth, 1);
    assert!(rt.resume(process.pid()));
    assert!(!rt.resume(process.pid()), "only once");
    assert_eq!(process.join().await, ExitReason::custom("waited"));
    assert!(!rt.suspend(process.pid()), "it is gone");
}

/// A process that waits for a start signal, and then returns all messages in its mailbox.
struct Slow {
    process: ProcessHandle,
    begin: oneshot::Sender<()>,
    seen: oneshot::Receiver<Vec<Bytes>>,
}

impl Slow {
    fn start(rt: &Runtime, limits: MailboxLimits) -> Self {
        let (begin, begun) = oneshot::channel::<()>();
        let (tell, seen) = oneshot::channel();
        let options = SpawnOptions { mailbox: Some(limits), ..SpawnOptions::default() };
        let process = rt.spawn_with(options, |mut ctx| {
            ctx.trap_exit(true);
            async move {
                begun.await.expect("the test says when");
                let mut messages = Vec::new();
                while let Some(received) = ctx.recv_timeout(Duration::ZERO).await {
                    messages.extend(received.message());
                }
                tell.send(messages).expect("the test waits");
                std::future::pending::<()>().await;
            }
        });
        Self { process, begin, seen }
    }

    async fn read(self) -> Vec<Bytes> {
        self.begin.send(()).expect("it waits");
        self.seen.await.expect("it lives")
    }
}

#[tokio::test]
async fn the_overflow_policy_may_drop_the_newest_or_the_oldest_message() {
    for (policy, left) in
        [(OverflowPolicy::DropNewest, ["1", "2", "3"]), (OverflowPolicy::DropOldest, ["3", "4", "5"])]
    {
        let rt = Runtime::new();
        let slow = Slow::start(&rt, MailboxLimits { messages_max: 3, policy, ..MailboxLimits::default() });
        let pid = slow.process.pid();
        for text in ["1", "2", "3", "4", "5"] {
            assert_eq!(rt.try_send(pid, text), Ok(()), "the sender gets no error");
        }
        let info = rt.process_info(pid).unwrap();
        assert_eq!((info.mailbox_depth, info.mailbox_bytes), (3, 3));
        assert_eq!(rt.stats().dropped_overflow, 2);
        assert_eq!(slow.read().await, left, "{policy:?}");
        assert_eq!(rt.process_info(pid).unwrap().mailbox_depth, 0);
    }
}

#[tokio::test]
async fn only_as_many_old_messages_are_dropped_as_needed_and_no_signals() {
    let rt = Runtime::new();
    let policy = OverflowPolicy::DropOldest;
    let slow = Slow::start(&rt, MailboxLimits { bytes_max: 10, policy, ..MailboxLimits::default() });
    let pid = slow.process.pid();
    rt.exit(pid, ExitReason::custom("a signal in front"));
    for len in [4, 4, 2, 7] {
        assert_eq!(rt.try_send(pid, vec![b'x'; len]), Ok(()));
    }
    assert_eq!(rt.stats().dropped_overflow, 2);
    assert_eq!(rt.process_info(pid).unwrap().mailbox_depth, 3, "two messages and the exit");
    assert_eq!(rt.try_send(pid, vec![b'x'; 11]), Ok(()), "too large for any mailbox of this bound");
    assert_eq!(rt.stats().dropped_overflow, 5, "it took all others with it, and was dropped itself");
    assert_eq!(slow.read().await, [""; 0]);
}

#[tokio::test]
async fn the_overflow_policy_may_end_a_process_that_traps_exits() {
    let rt = Runtime::new();
    let policy = OverflowPolicy::ExitReceiver;
    let slow = Slow::start(&rt, MailboxLimits { messages_max: 1, policy, ..MailboxLimits::default() });
    assert_eq!(rt.try_send(slow.process.pid(), "1"), Ok(()));
    assert_eq!(rt.try_send(slow.process.pid(), "2"), Err(SendError::MailboxFull));
    assert_eq!(slow.process.join().await, ExitReason::custom("mailbox overflow"));
}

#[tokio::test]
async fn messages_keep_their_order_while_old_ones_are_dropped() {
    let rt = Runtime::new();
    let policy = OverflowPolicy::DropOldest;
    let limits = MailboxLimits { messages_max: 4, policy, ..MailboxLimits::default() };
    let options = SpawnOptions { mailbox: Some(limits), ..SpawnOptions::default() };
    let process = rt.spawn_with(options, |mut ctx| async move {
        let send = |ctx: &Context, range: std::ops::Range<u8>| {
            range.for_each(|number| ctx.try_send(ctx.pid(), vec![number]).expect("the sender gets no error"));
        };
        send(&ctx, 0..4);
        assert_eq!(ctx.recv().await.message().as_deref(), Some(&[0][..]));
        send(&ctx, 4..7);
        for number in 3..7 {
            assert_eq!(ctx.recv().await.message().as_deref(), Some(&[number][..]));
        }
        // A message that a selective receive has skipped is not dropped.
        send(&ctx, 10..12);
        let wanted = |received: &Received| *received == Received::Message(vec![11].into());
        ctx.recv_match(wanted).await;
        send(&ctx, 20..30);
        assert_eq!(ctx.recv().await.message().as_deref(), Some(&[10][..]));
        assert_eq!(ctx.recv().await.message().as_deref(), Some(&[27][..]));
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_receive_after_a_marker_skips_everything_before_it() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        for _ in 0..10_000 {
            ctx.try_send(ctx.pid(), "waits").unwrap();
        }
        let mut looks = 0;
        for round in 0..1_000_u32 {
            let marker = ctx.receive_marker();
            ctx.try_send(ctx.pid(), round.to_le_bytes().to_vec()).unwrap();
            let answer = ctx.recv_match_after(marker, |received| {
                looks += 1;
                matches!(received, Received::Message(body) if **body == round.to_le_bytes())
            });
            answer.await;
        }
        assert_eq!(looks, 1_000, "one look for each answer, and none at what waits");
        for _ in 0..10_000 {
            assert_eq!(ctx.recv().await, Received::Message("waits".into()));
        }
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn receives_before_a_marker_do_not_affect_it() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        let put = |ctx: &crate::Context, text: &'static str| ctx.try_send(ctx.pid(), text).unwrap();
        let is = |text: &'static str| move |received: &Received| *received == Received::Message(text.into());
        for text in ["a", "b", "x"] {
            put(&ctx, text);
        }
        let marker = ctx.receive_marker();
        put(&ctx, "x");
        ctx.recv().await;
        ctx.recv_match(is("b")).await;
        ctx.recv_match_after(marker, is("x")).await;
        assert_eq!(ctx.recv_match_after_timeout(marker, Duration::ZERO, |_| true).await, None);
        assert_eq!(ctx.recv().await, Received::Message("x".into()), "the one of before");
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_selective_receive_with_a_timeout_of_zero_finds_a_match_even_out_of_budget() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        for number in 0..1_000_u32 {
            ctx.try_send(ctx.pid(), number.to_le_bytes().to_vec()).expect("there is room");
        }
        // Far more than the budget of one poll.
        for number in 0..1_000_u32 {
            let found = ctx.recv_match_timeout(Duration::ZERO, |_| true).await;
            assert_eq!(found, Some(Received::Message(number.to_le_bytes().to_vec().into())));
        }
        assert_eq!(ctx.recv_match_timeout(Duration::ZERO, |_| true).await, None);
    });
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[test]
fn the_oldest_messages_are_dropped_except_those_that_a_selective_receive_has_skipped() {
    seeded(async |rng| {
        let limits = MailboxLimits {
            messages_max: rng.u64(4..=8),
            bytes_max: pick(rng, &[40, 1_000]),
            policy: OverflowPolicy::DropOldest,
        };
        let mut rng = rng.fork();
        let process = bounded(limits).spawn(move |mut ctx| async move {
            let skipped = rng.usize(..3);
            let mut queue: Vec<Vec<u8>> = Vec::new();

            for number in 0..20 {
                if usize::from(number) == skipped {
                    ctx.recv_match_timeout(Duration::ZERO, |_| false).await;
                }
                let body = vec![number; rng.usize(1..=10)];
                ctx.try_send(ctx.pid(), body.clone()).expect("it is sent");

                queue.push(body);
                while queue.len() as u64 > limits.messages_max
                    || queue.concat().len() as u64 > limits.bytes_max
                {
                    queue.remove(skipped);
                }
            }

            assert_eq!(
                ctx.runtime().stats().dropped_overflow,
                20 - queue.len() as u64,
                "the dropped messages"
            );
            for body in queue {
                assert_eq!(ctx.recv_timeout(Duration::ZERO).await, Some(Received::Message(body.into())));
            }
            assert_eq!(ctx.recv_timeout(Duration::ZERO).await, None);
        });
        assert_eq!(process.join().await, ExitReason::Normal);
    });
}
