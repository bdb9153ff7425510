//! Panics.

use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context as Poller, Wake, Waker};

use bytes::Bytes;
use regatta_proto::reason::ExitReason;

use super::world::{Bomb, Probe, parked};
use crate::actor::{Context, MailboxLimits, OverflowPolicy, Received, Runtime, SpawnOptions, current};

#[tokio::test]
async fn a_panic_ends_the_process_with_its_message() {
    let rt = Runtime::new();
    let fixed = rt.spawn(|_| async { panic!("fixed text") });
    assert_eq!(fixed.join().await, ExitReason::Panic("fixed text".into()));
    let made = rt.spawn(|_| async { panic!("made of {}", 2) });
    assert_eq!(made.join().await, ExitReason::Panic("made of 2".into()));
    let strange = rt.spawn(|_| async { std::panic::panic_any(7) });
    assert!(matches!(strange.join().await, ExitReason::Panic(_)));
    let well = rt.spawn(|_| async {});
    assert_eq!(well.join().await, ExitReason::Normal, "the runtime still works");
}

/// The type of a body that is never created.
type Body = Pin<Box<dyn Future<Output = ()> + Send>>;

#[tokio::test]
async fn a_panic_while_the_body_is_created_ends_the_process() {
    let rt = Runtime::new();
    let build = |_: Context| -> Body { panic!("not even built") };
    let process = rt.spawn(build);
    assert_eq!(process.join().await, ExitReason::Panic("not even built".into()));
    assert_eq!(current(), None, "the thread polls no process");
    let after = rt.spawn(|_| async { panic!("polled") });
    after.join().await;
    assert_eq!(current(), None);
}

#[tokio::test]
async fn links_and_monitors_report_a_panic() {
    let rt = Runtime::new();
    let (mut probe, linked) = (Probe::start(&rt), parked(&rt));
    let failing = rt.spawn(|mut ctx| async move {
        ctx.recv().await;
        panic!("as told");
    });
    rt.link(linked.pid(), failing.pid());
    let reference = rt.monitor(probe.pid(), failing.pid()).unwrap();
    rt.try_send(failing.pid(), "fail").unwrap();
    let reason = ExitReason::Panic("as told".into());
    assert_eq!(linked.join().await, reason);
    assert_eq!(probe.all().await, [Received::Down { reference, pid: failing.pid(), reason }]);
}

#[tokio::test]
async fn a_panic_in_a_destructor_is_ignored() {
    let rt = Runtime::new();
    let mut probe = Probe::start(&rt);
    let process = rt.spawn(|_| Bomb);
    let reference = rt.monitor(probe.pid(), process.pid()).unwrap();
    tokio::task::yield_now().await;
    process.kill();
    let (pid, reason) = (process.pid(), ExitReason::Killed);
    assert_eq!(process.join().await, reason);
    assert_eq!(probe.all().await, [Received::Down { reference, pid, reason }]);
}

#[tokio::test]
async fn unread_messages_whose_destructors_panic_end_only_their_process() {
    let rt = Runtime::new();
    let process = rt.spawn(|mut ctx| async move {
        ctx.recv().await;
        std::future::pending::<()>().await;
    });
    let bomb = || rt.try_send(process.pid(), Bytes::from_owner(Bomb)).expect("room");
    rt.try_send(process.pid(), "go").expect("room");
    bomb();
    bomb();
    // The process takes them all, and reads the first.
    tokio::task::yield_now().await;
    bomb();
    bomb();
    process.kill();
    assert_eq!(process.join().await, ExitReason::Killed);
    assert_eq!(rt.spawn(|_| async {}).join().await, ExitReason::Normal, "the runtime still works");
}

#[tokio::test]
async fn a_sender_survives_the_old_message_that_makes_room_for_its_own() {
    let rt = Runtime::new();
    let mailbox = MailboxLimits { messages_max: 1, policy: OverflowPolicy::DropOldest, ..Default::default() };
    let options = SpawnOptions { mailbox: Some(mailbox), ..SpawnOptions::default() };
    let process = rt.spawn_with(options, |_| std::future::pending::<()>());
    rt.try_send(process.pid(), Bytes::from_owner(Bomb)).expect("room");
    assert_eq!(rt.try_send(process.pid(), "new"), Ok(()));
}

/// A waker that panics.
struct Faulty;

impl Wake for Faulty {
    fn wake(self: Arc<Self>) {
        panic!("its executor is gone");
    }
}

#[tokio::test]
async fn a_waker_that_panics_keeps_no_other_task_waiting() {
    let rt = Runtime::new();
    let process = parked(&rt);
    let mut first = pin!(process.join());
    assert!(first.as_mut().poll(&mut Poller::from_waker(&Waker::from(Arc::new(Faulty)))).is_pending());
    let second = rt.spawn({
        let process = process.clone();
        |_| async move { process.join().await }
    });
    tokio::task::yield_now().await;
    process.kill();
    assert_eq!(second.join().await, ExitReason::Killed);
}
