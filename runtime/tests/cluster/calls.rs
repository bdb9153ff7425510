//! Typed servers across nodes.

use std::time::Duration;

use regatta::cluster::ConfirmName;
use regatta::server::{CodecError, LocalOnly, ServerOptions};
use regatta::{
    CallError, ClusterNode, Context, ExitReason, Limits, Next, Received, ReplyTo, Runtime, SendError, Server,
    ServerRef, SpawnRemote,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::world::{anywhere, bind, connect, pair, park, run, shared};

/// Stores lines. On request it also drops calls, panics, and replies with a value that cannot be encoded.
#[derive(Default)]
struct Ledger {
    lines: Vec<String>,
    kept: Vec<ReplyTo<Self>>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
enum Ask {
    Write(String),
    Lines,
    /// Replies with this many bytes.
    Large(usize),
    Keep,
    Drop,
    Unsendable,
    Panic,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Answer {
    Written(usize),
    Lines(Vec<String>),
    Large(Vec<u8>),
    Unsendable(LocalOnly<u8>),
}

impl Server for Ledger {
    type Args = ();
    type Call = Ask;
    type Reply = Answer;
    type Cast = String;

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self::default())
    }

    async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        match ask {
            Ask::Write(line) => {
                self.lines.push(line);
                caller.reply(Answer::Written(self.lines.len()));
            }
            Ask::Lines => caller.reply(Answer::Lines(self.lines.clone())),
            Ask::Large(len) => caller.reply(Answer::Large(vec![7; len])),
            Ask::Keep => self.kept.push(caller),
            Ask::Drop => drop(caller),
            Ask::Unsendable => caller.reply(Answer::Unsendable(LocalOnly(1))),
            Ask::Panic => panic!("ink on the ledger"),
        }
        Next::Continue
    }

    async fn cast(&mut self, line: String, _: &mut Context) -> Next {
        self.lines.push(line);
        Next::Continue
    }

    async fn info(&mut self, received: Received, _: &mut Context) -> Next {
        self.lines.extend(received.message().map(|message| String::from_utf8_lossy(&message).into_owned()));
        Next::Continue
    }
}

#[test]
fn a_timeout_may_have_any_length() {
    run(async {
        let (identity, limits) =
            (shared(), Limits { lease: Duration::from_millis(100), ..Limits::default() });
        let [a, b] = ["a", "b"].map(|name| {
            let builder = ClusterNode::builder(name, Runtime::new(), &identity).limits(limits.clone());
            builder.bind(anywhere()).expect("the node starts")
        });
        connect(&a, &b).await;
        b.register_spawnable("ledger", |rt, _| rt.spawn(|_| park()).pid());
        let ledger = ledger(&b).await;
        for timeout in [Duration::MAX, Duration::from_secs(i64::MAX as u64 / 2)] {
            let rt = a.runtime();
            let asked = rt.call_timeout(&ledger, Ask::Write("line".to_owned()), timeout).await;
            assert!(matches!(asked, Ok(Answer::Written(_))), "{asked:?}");
            assert_eq!(a.send_acked("b", "ledger", b"line", timeout).await, Ok(()));
            let pid = ledger.pid().expect("by pid");
            let acked = rt.spawn(move |ctx| async move { ctx.send_acked(pid, "line", timeout).await });
            assert_eq!(acked.join().await, ExitReason::Normal);
            let options = SpawnRemote { deadline: Some(timeout), ..SpawnRemote::default() };
            let child = a.spawn_remote_with("b", "ledger", Vec::new(), options).await.expect("it starts");
            let name = ConfirmName { quorum: regatta::cluster::Quorum::Of(2), deadline: Some(timeout) };
            b.register_global_confirmed("name", child.pid, name).await.expect("both nodes vote");
            b.runtime().kill(child.pid);
            b.settled(|b| b.whereis_global("name").is_none()).await;
            rt.send_after(pid, "never", timeout);
            rt.send_interval(pid, "never", timeout);
        }
        assert_eq!(a.runtime().timer_count(), 4, "the timers wait");
    });
}

async fn ledger(node: &ClusterNode) -> ServerRef<Ledger> {
    node.runtime().start_with(ServerOptions::named("ledger"), ()).await.expect("it starts")
}

/// Calls a new ledger from a process of `rt` until the ledger has ended. Returns all replies.
async fn conversation(rt: &Runtime, server: ServerRef<Ledger>) -> Vec<String> {
    let (tell, told) = tokio::sync::oneshot::channel();
    let speaker = rt.spawn(|mut ctx| async move {
        let mut said = Vec::new();
        let pid = server.pid().expect("by pid");
        let monitor = ctx.monitor(pid);
        for line in ["one", "two"] {
            said.push(format!("{:?}", ctx.call(&server, Ask::Write(line.into())).await));
        }
        ctx.cast(&server, "three, cast".into()).await.expect("it lives");
        ctx.send(pid, "four, a plain message").await.expect("it lives");
        said.push(format!("{:?}", ctx.call(&server, Ask::Lines).await));
        let Ok(Answer::Large(large)) = ctx.call(&server, Ask::Large(300_000)).await else {
            panic!("no answer")
        };
        said.push(format!("{} bytes", large.len()));
        let long = "l".repeat(200_000);
        said.push(format!("{:?}", ctx.call(&server, Ask::Write(long)).await));
        said.push(format!("{:?}", ctx.call(&server, Ask::Drop).await));
        let timeout = ctx.call_timeout(&server, Ask::Keep, Duration::from_millis(20)).await;
        said.push(format!("{timeout:?}"));
        let (first, second, third) = tokio::join!(
            ctx.call(&server, Ask::Keep),
            ctx.call(&server, Ask::Panic),
            ctx.call(&server, Ask::Write("never".into())),
        );
        said.extend([first, second, third].map(|ended| format!("{ended:?}")));
        let (down, of, reason) = ctx.recv().await.down().expect("nothing else came into the mailbox");
        assert!(down == monitor && of == pid);
        said.push(format!("{reason:?}"));
        said.push(format!("{:?}", ctx.call(&server, Ask::Lines).await));
        tell.send(said).expect("the test waits");
    });
    let said = told.await.expect("the conversation comes to its end");
    // Its timer is set until it ends.
    assert_eq!(speaker.join().await, ExitReason::Normal);
    said
}

#[test]
fn local_and_remote_calls_behave_the_same() {
    run(async {
        let (a, b) = pair().await;
        let moved = conversation(b.runtime(), ledger(&b).await).await;
        let encoded = conversation(a.runtime(), ledger(&b).await).await;
        assert_eq!(moved, encoded);
        assert_eq!(moved[0], format!("{:?}", Ok::<_, CallError>(Answer::Written(1))));
        let panic = ExitReason::Panic("ink on the ledger".into());
        assert_eq!(moved[8], format!("{:?}", Err::<Answer, _>(CallError::Down(panic))));
        let gone = CallError::NotDelivered(SendError::NoProc);
        assert_eq!(moved.last(), Some(&format!("{:?}", Err::<Answer, _>(gone))));
        assert_eq!(a.runtime().timer_count(), 0, "no deadline is left behind");
    });
}

#[test]
fn a_server_is_reached_by_pid_by_node_and_name_and_by_global_name_from_every_node() {
    run(async {
        let (a, b) = pair().await;
        let server = ledger(&b).await;
        b.register_global("svc/ledger", server.pid().expect("by pid"));
        a.settled(|a| a.whereis_global("svc/ledger").is_some()).await;
        let on = ServerRef::<Ledger>::on("b", "ledger").expect("names");
        let global = ServerRef::<Ledger>::global("svc/ledger").expect("a name");
        let mut written = 0;
        for rt in [a.runtime(), b.runtime()] {
            for place in [&server, &on, &global] {
                written += 1;
                let answer = rt.call(place, Ask::Write(String::new())).await;
                assert_eq!(answer, Ok(Answer::Written(written)), "{place:?}");
            }
        }
        a.runtime().cast(&on, "cast".into()).await.expect("it is connected");
        // A cast by name and a call by pid from the same sender keep their order.
        assert_eq!(a.runtime().call(&server, Ask::Write(String::new())).await, Ok(Answer::Written(8)));
        let nobody = ServerRef::<Ledger>::on("b", "nobody").expect("names");
        let no_proc = Err(CallError::NotDelivered(SendError::NoProc));
        assert_eq!(a.runtime().call(&nobody, Ask::Lines).await, no_proc);
        let nowhere = ServerRef::<Ledger>::on("c", "ledger").expect("names");
        let no_connection = Err(CallError::NotDelivered(SendError::NoConnection));
        assert_eq!(a.runtime().call(&nowhere, Ask::Lines).await, no_connection);
    });
}

#[test]
fn a_pending_call_fails_at_once_when_the_connection_is_lost() {
    run(async {
        let (a, b) = pair().await;
        let server = ledger(&b).await;
        let lost = async {
            // Once a later call of the same sender has been answered, the server has the first one.
            a.runtime().call(&server, Ask::Lines).await.expect("it lives");
            b.shutdown();
        };
        let (kept, ()) = tokio::join!(a.runtime().call(&server, Ask::Keep), lost);
        assert_eq!(kept, Err(CallError::ConnectionLost));
        assert!(kept.is_err_and(|error| error.may_have_happened()));
        a.settled(|a| a.peers().is_empty()).await;
        let later = a.runtime().call(&server, Ask::Lines).await.expect_err("there is no connection");
        assert!(!later.may_have_happened(), "{later:?}");
    });
}

#[test]
fn a_request_or_reply_that_cannot_be_sent_is_an_error() {
    run(async {
        let (a, b) = pair().await;
        let server = ledger(&b).await;
        let answer = a.runtime().call(&server, Ask::Unsendable).await;
        assert!(matches!(answer, Err(CallError::BadReply(_))), "{answer:?}");
        assert!(b.runtime().call(&server, Ask::Unsendable).await.is_ok(), "it need not travel");
        let huge = Ask::Write("x".repeat(2 << 20));
        let refused = a.runtime().call(&server, huge).await;
        assert!(matches!(refused, Err(CallError::NotDelivered(SendError::TooLarge { .. }))), "{refused:?}");
        let answer = a.runtime().call(&server, Ask::Large(2 << 20)).await;
        assert!(matches!(answer, Err(CallError::BadReply(_))), "an answer above the bound: {answer:?}");
        let plain = b.runtime().spawn(|_| std::future::pending::<()>());
        let plain = ServerRef::<Ledger>::from_pid(plain.pid());
        assert_eq!(a.runtime().call(&plain, Ask::Lines).await, Err(CallError::NoServer));
    });
}

/// A server whose messages are encoded as JSON.
struct Json;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Text(String);

impl Server for Json {
    type Args = ();
    type Call = Text;
    type Reply = Text;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, Text(text): Text, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(Text(text.to_uppercase()));
        Next::Continue
    }

    fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
        serde_json::to_vec(message).map_err(CodecError::new)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        serde_json::from_slice(bytes).map_err(CodecError::new)
    }
}

#[test]
fn a_server_can_have_its_own_codec_and_survives_invalid_bytes() {
    run(async {
        let (a, b) = pair().await;
        let json = b.runtime().start::<Json>(()).await.expect("it starts");
        let text = |text: &str| Text(text.to_owned());
        assert_eq!(a.runtime().call(&json, text("loud")).await, Ok(text("LOUD")));
        // A request in another codec is refused.
        let mistaken = ServerRef::<Ledger>::from_pid(json.pid().expect("by pid"));
        let answer = a.runtime().call(&mistaken, Ask::Lines).await;
        assert!(matches!(answer, Err(CallError::BadRequest(_))), "{answer:?}");
        a.runtime().cast(&mistaken, "nobody reads this".into()).await.expect("it is connected");
        assert_eq!(a.runtime().call(&json, text("still")).await, Ok(text("STILL")));
    });
}

#[test]
fn a_server_ref_in_a_message_refers_to_the_same_server_on_every_node() {
    run(async {
        let identity = shared();
        let (a, b, c) = (bind("a", &identity), bind("b", &identity), bind("c", &identity));
        for (one, other) in [(&a, &b), (&b, &c), (&a, &c)] {
            connect(one, other).await;
        }
        let server = ledger(&c).await;
        let (tell, told) = tokio::sync::oneshot::channel();
        let reader = b.runtime().spawn(|mut ctx| async move {
            let bytes = ctx.recv().await.message().expect("a message");
            let server: ServerRef<Ledger> = serde_json::from_slice(&bytes).expect("a reference");
            tell.send(ctx.call(&server, Ask::Write("from b".into())).await).expect("the test waits");
        });
        let bytes = serde_json::to_vec(&server).expect("it can be encoded");
        a.runtime().send(reader.pid(), bytes).await.expect("it is connected");
        assert_eq!(told.await.expect("b has called"), Ok(Answer::Written(1)));
    });
}

#[test]
fn a_process_shows_its_call_to_another_node_with_the_name_that_it_used() {
    run(async {
        let (a, b) = pair().await;
        let server = ledger(&b).await;
        let callers = [server, ServerRef::on("b", "ledger").expect("names")].map(|server| {
            let caller = a.runtime().spawn(|ctx| async move { drop(ctx.call(&server, Ask::Keep).await) });
            caller.pid()
        });
        let waiting = loop {
            let waiting = a.runtime().callers(Duration::ZERO);
            if waiting.len() == callers.len() {
                break waiting;
            }
            tokio::task::yield_now().await;
        };
        let shown = waiting.iter().map(|info| {
            let call = info.waits_for.as_ref().expect("it waits");
            (info.pid, call.to.incarnation(), call.name.as_ref().map(ToString::to_string))
        });
        let there = b.id().incarnation;
        let expected = [(callers[0], there, None), (callers[1], there, Some("ledger".to_owned()))];
        assert_eq!(shown.collect::<Vec<_>>(), expected);
        b.shutdown();
        a.settled(|a| a.runtime().callers(Duration::ZERO).is_empty()).await;
    });
}

/// Replies with the number of calls that it has handled.
struct Selective(u64);

impl Server for Selective {
    type Args = ();
    type Call = ();
    type Reply = u64;
    type Cast = ();

    const DROPS_ABANDONED_CALLS: bool = true;

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn call(&mut self, (): (), caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.0 += 1;
        caller.reply(self.0);
        Next::Continue
    }
}

#[test]
fn a_server_can_drop_the_calls_whose_callers_have_given_up() {
    run(async {
        let (a, b) = pair().await;
        let ledger = ledger(&b).await;
        let by_pid = b
            .runtime()
            .start_with::<Selective>(ServerOptions::named("selective"), ())
            .await
            .expect("it starts");
        let by_name = ServerRef::<Selective>::on(b.name(), "selective").expect("a name");
        let pid = by_pid.pid().expect("by pid");

        b.runtime().suspend(pid);
        for (node, server) in [(&a, &by_pid), (&a, &by_name), (&b, &by_pid)] {
            let expired = node.runtime().call_timeout(server, (), Duration::from_millis(200)).await;
            assert_eq!(expired, Err(CallError::Timeout));
        }

        // This follows the signals that the callers have given up.
        a.runtime().call(&ledger, Ask::Lines).await.expect("a reply");
        b.runtime().resume(pid);
        assert_eq!(a.runtime().call(&by_pid, ()).await, Ok(1));
        assert_eq!(b.runtime().stats().dropped_abandoned, 3);
    });
}
