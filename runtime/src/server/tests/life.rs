//! Starting and stopping servers.

use bytes::Bytes;
use regatta_proto::reason::ExitReason;
use tokio::sync::mpsc;

use super::world::{Clerk, Desk, MS, clerk, echo};
use crate::actor::cell::TAKES_NO_REQUESTS;
use crate::actor::mailbox::{Envelope, Other};
use crate::actor::typed_message::PendingMessage;
use crate::actor::{Context, MailboxLimits, OverflowPolicy, Received, Runtime, SendError};
use crate::server::local_call::LocalCast;
use crate::server::{Next, ReplyTo, Server, ServerOptions, ServerRef, StartError};

fn desk(fails: Option<ExitReason>, panics: bool) -> Desk {
    Desk { notes: mpsc::unbounded_channel().0, traps: false, fails, panics }
}

#[tokio::test]
async fn a_failed_start_is_an_error_and_its_link_does_not_fire() {
    let rt = Runtime::new();
    let parent = rt.spawn(|mut ctx| async move {
        ctx.trap_exit(true);
        let failed = ctx.start_link::<Clerk>(desk(Some(ExitReason::custom("no desk")), false)).await;
        assert_eq!(failed, Err(StartError::Init(ExitReason::custom("no desk"))));
        let panicked = ctx.start_link::<Clerk>(desk(None, true)).await;
        assert_eq!(panicked, Err(StartError::Init(ExitReason::Panic("no pencils".into()))));
        assert_eq!(ctx.recv_timeout(std::time::Duration::ZERO).await, None);
    });
    assert_eq!(parent.join().await, ExitReason::Normal);
    assert_eq!(rt.process_count(), 0);
}

#[tokio::test]
async fn a_linked_server_ends_with_its_parent() {
    let rt = Runtime::new();
    let (tell, told) = tokio::sync::oneshot::channel();
    let parent = rt.spawn(|ctx| async move {
        let child = ctx.start_link::<Clerk>(desk(None, false)).await.expect("it starts");
        tell.send(child).expect("the test waits");
        std::future::pending::<()>().await;
    });
    let child = told.await.expect("it starts");
    let child = rt.process(child.pid().expect("by pid")).expect("it lives");
    rt.exit(parent.pid(), ExitReason::custom("gone"));
    assert_eq!(child.join().await, ExitReason::custom("gone"));
    assert_eq!(parent.join().await, ExitReason::custom("gone"));
}

#[tokio::test]
async fn a_server_registers_its_name_before_init_and_a_second_one_fails() {
    let rt = Runtime::new();
    let named = || ServerOptions::named("clerk");
    let first = rt.start_with::<Clerk>(named(), desk(None, false)).await.expect("it starts");
    let by = first.pid().expect("by pid");
    assert_eq!(rt.whereis("clerk"), Some(by));
    let second = rt.start_with::<Clerk>(named(), desk(None, true)).await;
    assert_eq!(second, Err(StartError::Taken { by }), "its init, which would panic, does not run");
    let bad = rt.start_with::<Clerk>(ServerOptions::named(""), desk(None, false)).await;
    assert_eq!(bad, Err(StartError::BadName));
    let by_name = ServerRef::<Clerk>::named("clerk").expect("a name");
    assert_eq!(rt.call(&by_name, echo("found")).await.as_deref(), Ok("found"));
    assert_eq!(rt.process_count(), 1);
}

#[tokio::test]
async fn a_stopped_server_handles_earlier_entries_and_terminates() {
    let rt = Runtime::new();
    let (server, mut notes) = clerk(&rt, false).await;
    rt.cast(&server, "before".to_owned()).await.expect("it lives");
    assert_eq!(rt.stop(&server, ExitReason::Shutdown).await, Ok(ExitReason::Shutdown));
    assert_eq!(notes.recv().await.as_deref(), Some("before"));
    assert_eq!(notes.recv().await.as_deref(), Some("terminate: shutdown"));
    assert_eq!(notes.recv().await, None);
    assert_eq!(rt.stop(&server, ExitReason::Shutdown).await, Err(SendError::NoProc));
}

#[tokio::test(start_paused = true)]
async fn a_full_mailbox_does_not_drop_the_request_to_stop() {
    let rt = Runtime::new();
    let mailbox =
        MailboxLimits { messages_max: 2, policy: OverflowPolicy::DropOldest, ..MailboxLimits::default() };
    let options = ServerOptions { mailbox: Some(mailbox), ..ServerOptions::default() };
    let desk = Desk { notes: mpsc::unbounded_channel().0, traps: false, fails: None, panics: false };
    let server = rt.start_with::<Clerk>(options, desk).await.expect("it starts");

    // The server does not run until both futures wait, so the casts overflow its mailbox behind the request.
    let stop = tokio::time::timeout(MS, rt.stop(&server, ExitReason::Shutdown));
    let flood = async {
        for _ in 0..4 {
            rt.cast(&server, "later".to_owned()).await.expect("it lives");
        }
    };
    let (stopped, ()) = tokio::join!(biased; stop, flood);

    assert_eq!(stopped, Ok(Ok(ExitReason::Shutdown)));
    assert_eq!(rt.stats().dropped_overflow, 3);
}

#[tokio::test]
async fn a_server_that_traps_exits_terminates_for_its_node_and_handles_other_exits() {
    let rt = Runtime::new();
    let (server, mut notes) = clerk(&rt, true).await;
    let pid = server.pid().expect("by pid");
    let other = rt.spawn(move |ctx| async move {
        assert!(ctx.exit(pid, ExitReason::custom("please")));
    });
    let exit = Received::Exit { from: other.pid(), reason: ExitReason::custom("please") };
    assert_eq!(
        notes.recv().await,
        Some(format!("{exit:?}")),
        "an exit signal of another process does not end it"
    );
    rt.exit(pid, ExitReason::Shutdown);
    assert_eq!(notes.recv().await.as_deref(), Some("terminate: shutdown"));
    assert_eq!(notes.recv().await, None);
}

#[tokio::test]
async fn a_server_that_does_not_trap_exits_terminates_only_for_a_shutdown() {
    for (reason, note) in
        [(ExitReason::Shutdown, Some("terminate: shutdown")), (ExitReason::custom("broken"), None)]
    {
        let rt = Runtime::new();
        let (server, mut notes) = clerk(&rt, false).await;
        let process = rt.process(server.pid().expect("by pid")).expect("it lives");
        rt.exit(process.pid(), reason.clone());
        assert_eq!(process.join().await, reason);
        assert_eq!(notes.recv().await.as_deref(), note);
    }
}

#[tokio::test]
async fn a_server_stops_although_its_handler_has_taken_the_signal() {
    struct Waiter;

    impl Server for Waiter {
        type Args = ();
        type Call = ();
        type Reply = ();
        type Cast = ();

        async fn init((): (), ctx: &mut Context) -> Result<Self, ExitReason> {
            ctx.trap_exit(true);
            Ok(Self)
        }

        async fn call(&mut self, (): (), caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
            caller.reply(());
            assert!(ctx.recv().await.exit().is_some());
            Next::Continue
        }
    }

    for is_in_handler in [true, false] {
        let rt = Runtime::new();
        let server = rt.start::<Waiter>(()).await.expect("it starts");
        let process = rt.process(server.pid().expect("by pid")).expect("it lives");
        if is_in_handler {
            rt.call(&server, ()).await.expect("it replies");
        }
        rt.exit(process.pid(), ExitReason::Shutdown);
        assert_eq!((process.join().await, rt.stats().dropped_unread), (ExitReason::Shutdown, 0));
    }
}

#[tokio::test]
async fn a_server_is_labelled_with_its_type() {
    let rt = Runtime::new();
    let (server, _notes) = clerk(&rt, false).await;
    let info = rt.process_info(server.pid().expect("by pid")).expect("it lives");
    assert!(info.label.is_some_and(|label| label.ends_with("Clerk")));
}

#[test]
fn a_server_reference_survives_serialization() {
    let places = [
        ServerRef::<Clerk>::from_pid(regatta_proto::id::Pid::new(
            regatta_proto::id::Incarnation::from_raw(9),
            4,
        )),
        ServerRef::named("clerk").expect("a name"),
        ServerRef::on("london", "clerk").expect("names"),
        ServerRef::global("svc/clerk").expect("a name"),
    ];
    for place in places {
        let bytes = postcard::to_allocvec(&place).expect("it can be encoded");
        assert_eq!(postcard::from_bytes::<ServerRef<Clerk>>(&bytes), Ok(place));
    }
    let nameless = postcard::to_allocvec(&(1_u8, "")).expect("it can be encoded");
    assert!(postcard::from_bytes::<ServerRef<Clerk>>(&nameless).is_err(), "an empty name is none");
}

#[tokio::test]
async fn a_request_that_gets_the_mailbox_after_the_server_was_asked_to_end_is_refused() {
    let rt = Runtime::new();
    for is_remote in [false, true] {
        let (clerk, _notes) = clerk(&rt, false).await;
        let cell = rt.find_server(&clerk).expect("it runs");
        let request = || PendingMessage::new(LocalCast::<Clerk>::new(String::new()));
        let send = || match is_remote {
            true => cell
                .deliver(&rt.node_pid(), Bytes::new(), |_| Envelope::Other(Other::Typed(request())))
                .err()
                .map(|it| it.0),
            false => cell.post(request()).err().map(|it| it.0),
        };

        let refusal = std::thread::scope(|scope| {
            let mailbox = cell.lock();
            let sender = scope.spawn(send);
            // The sender gets to the lock in this time. If it does not, the test only proves less.
            std::thread::sleep(std::time::Duration::from_millis(50));
            cell.set(TAKES_NO_REQUESTS);
            drop(mailbox);
            sender.join().expect("it does not panic")
        });
        assert_eq!(refusal, Some(SendError::NoProc), "remote: {is_remote}");
    }
}
