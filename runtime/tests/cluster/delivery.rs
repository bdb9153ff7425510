//! Unordered messages, datagrams and acknowledged messages, by name and by pid.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use regatta::actor::{AckError, MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::{Bytes, Context, Limits, Pid, Runtime, SendError};

use super::world::{Apart, Probe, bind, connect, pair, park, run, shared};

/// Longer than any acknowledgement takes.
const PATIENCE: Duration = Duration::from_secs(20);

/// Runs `act` in a process of `runtime` and returns its result.
async fn within<T: Send + 'static, F>(runtime: &Runtime, act: impl FnOnce(Context) -> F + Send + 'static) -> T
where
    F: Future<Output = T> + Send + 'static,
{
    let (done, result) = tokio::sync::oneshot::channel();
    runtime.spawn(|ctx| async move { drop(done.send(act(ctx).await)) });
    result.await.expect("the process does not end before")
}

/// A process that never reads, with room for one message.
fn full(runtime: &Runtime) -> Pid {
    let mailbox =
        MailboxLimits { messages_max: 1, policy: OverflowPolicy::Reject, ..MailboxLimits::default() };
    let options = SpawnOptions { mailbox: Some(mailbox), ..SpawnOptions::default() };
    let process = runtime.spawn_with(options, |_| park());
    runtime.try_send(process.pid(), "the only one").expect("there is room");
    process.pid()
}

#[test]
fn all_kinds_of_messages_reach_local_and_remote_processes() {
    run(async {
        let (a, b) = pair().await;
        for to in [&a, &b] {
            let mut probe = Probe::start(to);
            let pid = probe.pid();
            to.runtime().register("svc", pid).expect("the name is free");
            a.send_unordered(to.name(), "svc", b"1").await.expect("accepted");
            assert_eq!(probe.message().await, "1");
            a.send_datagram(to.name(), "svc", b"2").expect("accepted");
            assert_eq!(probe.message().await, "2");
            a.send_acked(to.name(), "svc", b"3", PATIENCE).await.expect("delivered");
            assert_eq!(probe.message().await, "3");
            within(a.runtime(), move |ctx| async move {
                ctx.send_unordered(pid, "4").await.expect("accepted");
            })
            .await;
            assert_eq!(probe.message().await, "4");
            within(a.runtime(), move |ctx| async move { ctx.send_datagram(pid, "5").expect("accepted") })
                .await;
            assert_eq!(probe.message().await, "5");
            within(a.runtime(), move |ctx| async move {
                ctx.send_acked(pid, "6", PATIENCE).await.expect("delivered");
            })
            .await;
            assert_eq!(probe.message().await, "6");
        }
    });
}

#[test]
fn an_acknowledgement_tells_why_a_message_was_not_delivered() {
    run(async {
        let (a, b) = pair().await;
        for to in [&a, &b] {
            let full = full(to.runtime());
            to.runtime().register("full", full).expect("the name is free");
            let sent = a.send_acked(to.name(), "full", b"x", PATIENCE).await;
            assert_eq!(sent, Err(AckError::NotDelivered(SendError::MailboxFull)));
            let sent = a.send_acked(to.name(), "nobody", b"x", PATIENCE).await;
            assert_eq!(sent, Err(AckError::NotDelivered(SendError::NoProc)));
            let gone = to.runtime().spawn(|_| async {});
            let (gone, ended) = (gone.pid(), gone.join().await);
            assert_eq!(ended, regatta::ExitReason::Normal);
            let sent = within(a.runtime(), move |ctx| async move {
                (ctx.send_acked(full, "x", PATIENCE).await, ctx.send_acked(gone, "x", PATIENCE).await)
            });
            assert_eq!(sent.await, (Err(SendError::MailboxFull.into()), Err(SendError::NoProc.into())));
        }
        let sent = a.send_acked("nowhere", "svc", b"x", PATIENCE).await;
        assert_eq!(sent, Err(AckError::NotDelivered(SendError::NoConnection)));
    });
}

#[test]
fn without_an_acknowledgement_the_error_says_that_the_message_may_have_been_delivered() {
    run(async {
        let identity = shared();
        let (a, b) = (bind("a", &identity), Apart::bind("b", &identity));
        connect(&a, &b.node).await;
        let probe = Probe::start(&b.node);
        b.node.runtime().register("svc", probe.pid()).expect("the name is free");
        let _dead = b.kill().await;
        let sent = a.send_acked("b", "svc", b"x", Duration::from_millis(50)).await.expect_err("no answer");
        assert!(matches!(sent, AckError::Timeout) && sent.may_have_happened(), "{sent}");
    });
}

#[test]
fn a_datagram_that_is_too_large_fails_with_the_exact_limit() {
    run(async {
        let (a, b) = pair().await;
        let mut probe = Probe::start(&b);
        b.runtime().register("svc", probe.pid()).expect("the name is free");
        let Err(SendError::TooLarge { max, .. }) = a.send_datagram("b", "svc", &[0; 2_000]) else {
            panic!("2,000 bytes are too much for a datagram");
        };
        a.send_datagram("b", "svc", &vec![1; max]).expect("what fits");
        assert_eq!(probe.message().await.len(), max);
        let large =
            within(a.runtime(), move |ctx| async move { ctx.send_datagram(probe.pid(), vec![0; 2_000]) });
        assert!(matches!(large.await, Err(SendError::TooLarge { len: 2_000, .. })));
    });
}

/// A message whose content shows whether it is complete.
fn sealed(number: u32, len: usize) -> Bytes {
    let mut body = vec![number as u8; len.max(8)];
    body[..4].copy_from_slice(&number.to_be_bytes());
    let len = u32::try_from(body.len()).expect("it is small");
    body[4..8].copy_from_slice(&len.to_be_bytes());
    body.into()
}

fn is_whole(body: &[u8]) -> bool {
    let number = |at: usize| u32::from_be_bytes(body[at..at + 4].try_into().expect("four bytes"));
    body.len() >= 8 && number(4) as usize == body.len() && body == sealed(number(0), body.len())
}

#[test]
fn killing_ten_thousand_senders_during_a_send_never_truncates_a_message() {
    run(async {
        let identity = shared();
        // A small queue, so that most senders are waiting for room when they are killed.
        let limits = Limits { queue_bytes_high: 32 * 1024, queue_bytes_low: 8 * 1024, ..Limits::default() };
        let a = regatta::ClusterNode::builder("a", Runtime::new(), &identity).limits(limits);
        let a = a.bind(super::world::anywhere()).expect("the node starts");
        let b = bind("b", &identity);
        connect(&a, &b).await;
        let (seen, result) = tokio::sync::oneshot::channel();
        let sink = b.runtime().spawn(|mut ctx| async move {
            let (mut whole, mut cut) = (0, 0);
            while let Some(body) = ctx.recv().await.message().filter(|body| !body.is_empty()) {
                *if is_whole(&body) { &mut whole } else { &mut cut } += 1;
            }
            let _ = seen.send((whole, cut));
        });
        let to = sink.pid();
        let kill_one = async |round: u32| {
            let accepted = Arc::new(AtomicU32::new(0));
            let counted = accepted.clone();
            let sender = a.runtime().spawn(move |ctx| async move {
                // All messages of the test fit into the receiver's mailbox, in case it never runs.
                for number in 0..5 {
                    // Some are large enough to be sent on a stream of their own.
                    let len =
                        if (round + number).is_multiple_of(97) { 70_000 } else { 300 + number as usize };
                    let body = sealed(round, len);
                    let sent = match (round + number) % 3 {
                        0 => ctx.send(to, body).await.map_err(AckError::NotDelivered),
                        1 => ctx.send_unordered(to, body).await.map_err(AckError::NotDelivered),
                        _ => ctx.send_acked(to, body, PATIENCE).await,
                    };
                    sent.expect("the connection holds, and the receiver has room");
                    counted.fetch_add(1, Ordering::Relaxed);
                }
                std::future::pending::<()>().await;
            });
            // Kill it during its first send or one of the next three.
            while accepted.load(Ordering::Relaxed) < round % 4 {
                tokio::task::yield_now().await;
            }
            assert!(a.runtime().exit(sender.pid(), regatta::ExitReason::Killed));
            assert_eq!(sender.join().await, regatta::ExitReason::Killed);
        };
        futures_util::stream::iter(0..10_000).for_each_concurrent(16, kill_one).await;
        a.runtime().send(to, Bytes::new()).await.expect("accepted");
        let (whole, cut) = result.await.expect("the sink counts");
        assert_eq!(cut, 0, "of {whole}");
        // About 15,000 were accepted. The third that is ordered must have arrived before the final message.
        assert!(whole >= 5_000, "{whole} messages arrived");
    });
}
