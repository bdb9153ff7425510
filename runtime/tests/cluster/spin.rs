//! The thread that spins in place of the network loop on a runtime with several workers.

use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::task::Poll;
use std::time::Duration;

use regatta::cluster::{NodeChange, NodeEvents};
use regatta::server::ServerOptions;
use regatta::{ClusterNode, Context, ExitReason, Identity, Next, ReplyTo, Runtime, Server, ServerRef};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::world::{anywhere, bind, connect, run, shared};

/// Long enough for a busy machine. The tests check that the thread starts and stops spinning, not when.
const SPIN: Duration = Duration::from_millis(5);

fn spinning(name: &str, identity: &Identity) -> ClusterNode {
    let builder = ClusterNode::builder(name, Runtime::new(), identity).spin(SPIN);
    builder.bind(anywhere()).expect("the node starts")
}

/// A server that doubles numbers.
struct Doubler;

impl Server for Doubler {
    type Args = ();
    type Call = u32;
    type Reply = u32;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, number: u32, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(2 * number);
        Next::Continue
    }
}

/// Two connected nodes that may spin, with a doubler on the second.
async fn two() -> (ClusterNode, ClusterNode, ServerRef<Doubler>) {
    let identity = shared();
    let (a, b) = (spinning("a", &identity), spinning("b", &identity));
    connect(&a, &b).await;
    let doubler = b.runtime().start_with(ServerOptions::named("doubler"), ()).await.expect("it starts");
    (a, b, doubler)
}

/// Calls the doubler from this many processes of `a` at the same time.
async fn ask(a: &ClusterNode, doubler: &ServerRef<Doubler>, times: u32) {
    let asking = (0..times).map(|number| {
        let doubler = doubler.clone();
        let (tell, told) = oneshot::channel();
        a.runtime().spawn(move |ctx| async move {
            // Fails if the test is over.
            let _ = tell.send(ctx.call(&doubler, number).await);
        });
        (number, told)
    });
    for (number, told) in asking.collect::<Vec<_>>() {
        assert_eq!(told.await.expect("it asks").expect("an answer"), 2 * number);
    }
}

/// Makes one call after another until both nodes have spun this often.
async fn until_both_have_spun(a: &ClusterNode, b: &ClusterNode, doubler: &ServerRef<Doubler>, times: u64) {
    while a.stats().spins < times || b.stats().spins < times {
        ask(a, doubler, 1).await;
    }
}

async fn has_left(events: &mut NodeEvents) {
    loop {
        match events.next().await.expect("the node runs").change {
            NodeChange::Up => {}
            NodeChange::Left => return,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn it_spins_while_messages_follow_each_other_closely_and_stops_when_they_do_not() {
    run(async {
        let (a, b, doubler) = two().await;
        for times in 1..=20 {
            until_both_have_spun(&a, &b, &doubler, times).await;
            // After this silence the thread has stopped, and the socket must wake the loop again.
            tokio::time::sleep(2 * SPIN).await;
            ask(&a, &doubler, 1).await;
        }
    });
}

#[test]
fn bursts_of_calls_are_answered_while_it_starts_and_stops() {
    run(async {
        let (a, b, doubler) = two().await;
        until_both_have_spun(&a, &b, &doubler, 1).await;
        for _ in 0..20 {
            // Enough calls to start it again.
            for _ in 0..20 {
                ask(&a, &doubler, 1).await;
            }
            ask(&a, &doubler, 500).await;
        }
    });
}

#[test]
fn a_node_can_be_shut_down_while_it_spins() {
    run(async {
        let (a, b, doubler) = two().await;
        let mut events = b.node_events();
        until_both_have_spun(&a, &b, &doubler, 1).await;
        a.shutdown();
        a.ended().await;
        has_left(&mut events).await;
    });
}

/// Whether this code runs on the spinning thread.
fn is_spinning_thread() -> bool {
    std::thread::current().name() == Some("regatta-spin")
}

#[test]
fn a_process_on_the_thread_is_in_a_task_and_uses_the_programs_runtime() {
    run(async {
        let (a, b, _) = two().await;
        let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
        let process = b.runtime().spawn(move |mut ctx| async move {
            loop {
                ctx.recv().await;
                let context = (tokio::task::try_id().is_some(), Handle::current().id());
                tell.send(is_spinning_thread().then_some(context)).expect("the test waits");
            }
        });

        loop {
            a.runtime().send(process.pid(), "on which thread?").await.expect("they are connected");
            if let Some(context) = told.recv().await.expect("it runs") {
                assert_eq!(context, (true, Handle::current().id()));
                break;
            }
        }
    });
}

/// A node with its own tokio runtime of two workers, and a process on it that calls `block` on the spinning thread: `a`
/// sends to the process until that thread runs it.
async fn blocked_by(
    a: &ClusterNode,
    identity: &Identity,
    block: impl FnOnce() + Send + 'static,
) -> (tokio::runtime::Runtime, ClusterNode) {
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let tokio = tokio.expect("a tokio runtime");
    let b = {
        let _inside = tokio.enter();
        spinning("b", identity)
    };
    connect(a, &b).await;
    let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
    let blocker = b.runtime().spawn(move |mut ctx| async move {
        loop {
            ctx.recv().await;
            let blocks = is_spinning_thread();
            tell.send(blocks).expect("the test waits");
            if blocks {
                return block();
            }
        }
    });
    loop {
        a.runtime().send(blocker.pid(), "on which thread?").await.expect("they are connected");
        if told.recv().await.expect("it runs") {
            return (tokio, b);
        }
    }
}

/// The same with a process that waits until the sender is dropped, and then sets the flag.
async fn blocked(
    a: &ClusterNode,
    identity: &Identity,
) -> (tokio::runtime::Runtime, ClusterNode, mpsc::Sender<()>, Arc<AtomicBool>) {
    let (release, held) = mpsc::channel::<()>();
    let over = Arc::new(AtomicBool::new(false));
    let ended = over.clone();
    let block = move || {
        let _over = held.recv();
        ended.store(true, Ordering::SeqCst);
    };
    let (tokio, b) = blocked_by(a, identity, block).await;
    (tokio, b, release, over)
}

#[test]
fn a_process_that_blocks_the_thread_does_not_disconnect_the_node() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let (tokio, b, release, over) = blocked(&a, &identity).await;
        // Both workers are idle, but the blocked thread has the loop's work. Only the fallback driver can do
        // it.
        while b.stats().takeovers == 0 {
            a.remote_processes("b").await.expect("the node answers");
        }
        drop(release);
        while !over.load(Ordering::SeqCst) {
            a.remote_processes("b").await.expect("the node answers");
        }
        assert_eq!(a.stats().nodes_down, 0);
        tokio.shutdown_background();
    });
}

#[test]
fn the_end_of_the_tokio_runtime_waits_for_the_process_on_the_thread() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let (tokio, b, release, over) = blocked(&a, &identity).await;
        let mut ends = tokio::task::spawn_blocking(move || {
            drop(tokio);
            over.load(Ordering::SeqCst)
        });
        // The node has ended, but the process on its thread has not.
        b.ended().await;
        // The runtime must not end yet, and there is no event to wait for.
        let early = tokio::time::timeout(Duration::from_millis(50), &mut ends).await;
        assert!(early.is_err(), "the runtime was gone before the process was");
        drop(release);
        assert!(ends.await.expect("no panic"), "the runtime was gone before the process was");
    });
}

#[test]
fn the_tokio_runtime_ends_although_the_process_on_the_thread_blocks_on_its_timer() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        // As a blocking wrapper around an asynchronous client does. Only the end of the runtime ends this wait.
        let block = || {
            let answer = tokio::time::sleep(Duration::from_secs(3_600));
            tokio::task::block_in_place(|| Handle::current().block_on(answer));
        };
        let (tokio, _b) = blocked_by(&a, &identity, block).await;

        // On a plain thread, because the test's own runtime would wait for a blocking task that hangs.
        let (tell, told) = oneshot::channel();
        std::thread::spawn(move || {
            drop(tokio);
            tell.send(())
        });
        told.await.expect("the runtime ends without a panic");
    });
}

/// A server that counts how often it can consume tokio's budget in one poll, up to a thousand times.
struct Spender;

impl Server for Spender {
    type Args = ();
    type Call = ();
    type Reply = (bool, u32);
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        let spent = std::future::poll_fn(|cx| {
            let goes_on = |_: &u32| pin!(tokio::task::coop::consume_budget()).poll(cx).is_ready();
            Poll::Ready((0..1_000).take_while(goes_on).count() as u32)
        });
        caller.reply((is_spinning_thread(), spent.await));
        Next::Continue
    }
}

#[test]
fn processes_on_the_thread_have_tokios_budget() {
    run(async {
        let identity = shared();
        let (a, b) = (spinning("a", &identity), spinning("b", &identity));
        connect(&a, &b).await;
        let spender: ServerRef<Spender> =
            b.runtime().start_with(ServerOptions::named("spender"), ()).await.expect("it starts");
        let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
        a.runtime().spawn(move |ctx| async move {
            while tell.send(ctx.call(&spender, ()).await.expect("an answer")).is_ok() {}
        });
        loop {
            let (spins, spent) = told.recv().await.expect("it asks");
            assert!(spent < 1_000, "it would never give way to others");
            if spins {
                return;
            }
        }
    });
}

#[test]
fn by_default_a_node_on_several_workers_does_not_spin_for_short_bursts() {
    run(async {
        let identity = shared();
        let (a, b) = (bind("a", &identity), bind("b", &identity));
        connect(&a, &b).await;
        let doubler = b.runtime().start_with(ServerOptions::named("doubler"), ()).await.expect("it starts");
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(2)).await;
            for _ in 0..20 {
                ask(&a, &doubler, 1).await;
            }
        }
        assert_eq!((a.stats().spins, b.stats().spins), (0, 0));
    });
}

#[test]
fn a_spinning_node_says_goodbye_when_its_tokio_runtime_ends() {
    run(async {
        let identity = shared();
        let b = bind("b", &identity);
        let doubler: ServerRef<Doubler> =
            b.runtime().start_with(ServerOptions::named("doubler"), ()).await.expect("it starts");
        for _ in 0..10 {
            let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
            let tokio = tokio.expect("a tokio runtime");
            let a = {
                let _inside = tokio.enter();
                spinning("a", &identity)
            };
            let mut events = b.node_events();
            connect(&b, &a).await;
            while a.stats().spins == 0 {
                ask(&a, &doubler, 1).await;
            }
            tokio.shutdown_background();
            has_left(&mut events).await;
        }
    });
}

/// A paused clock moves only when the runtime is idle, which it never is while a loop spins.
#[tokio::test(start_paused = true)]
async fn nodes_do_not_keep_a_paused_clock_from_moving() {
    let identity = shared();
    let (a, b) = (bind("a", &identity), bind("b", &identity));
    connect(&a, &b).await;
    let doubler = b.runtime().start::<Doubler>(()).await.expect("it starts");
    for number in 0..60 {
        assert_eq!(a.runtime().call(&doubler, number).await, Ok(2 * number));
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(a.stats().connections_down, 0);
}
