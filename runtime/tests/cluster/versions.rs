//! Calls between nodes whose builds differ: in their message types, or in their codecs.

use std::fmt::Debug;
use std::marker::PhantomData;

use regatta::server::{Codec, CodecError, Message, ServerOptions};
use regatta::{CallError, ClusterNode, Context, ExitReason, Next, ReplyTo, Runtime, Server, ServerRef};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::log::logged;
use super::world::{anywhere, bind, connect, pair, park, run, shared};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Old {
    Get(u32),
    Clear(u32),
    Store { data: Vec<u8> },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum New {
    Reserve(u32),
    Get(u32, #[serde(default)] Option<String>),
    Store { note: Option<String>, data: Vec<u8> },
}

/// Defines a server that replies with its request, as an `R`.
macro_rules! echo {
    ($name:ident $($settings:tt)*) => {
        struct $name<M, R = M>(PhantomData<fn() -> (M, R)>);

        impl<M: Message, R: Message + From<M>> Server for $name<M, R> {
            type Args = ();
            type Call = M;
            type Reply = R;
            type Cast = M;

            $($settings)*

            async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
                Ok(Self(PhantomData))
            }

            async fn call(&mut self, request: M, caller: ReplyTo<Self>, _: &mut Context) -> Next {
                caller.reply(request.into());
                Next::Continue
            }
        }
    };
}

echo!(Echo);
echo!(Compact const CODEC: Codec = Codec::Postcard;);
echo!(Refusing
    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        if bytes == [13] { Err(CodecError::new("unlucky")) } else { Codec::Postcard.decode_lenient(bytes) }
    }
);
echo!(Rounding
    fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
        Ok(Codec::Postcard.encode(message)?.iter().map(|byte| byte / 10 * 10).collect())
    }
);
echo!(Inverting
    fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
        Ok(Echo::<M, R>::encode(message)?.iter().map(|byte| !byte).collect())
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        Echo::<M, R>::decode(&bytes.iter().map(|byte| !byte).collect::<Vec<u8>>())
    }
);

/// Starts a server, and refers to it as a build does whose type for it is `Seen`.
async fn start<S: Server<Args = ()>, Seen: Server>(rt: &Runtime) -> ServerRef<Seen> {
    let server = rt.start::<S>(()).await.expect("it starts");
    ServerRef::new(server.address().clone())
}

fn errors(rt: &Runtime) -> Vec<(&'static str, u64)> {
    rt.call_stats().errors().filter(|(_, count)| *count > 0).collect()
}

#[test]
fn builds_with_different_types_call_each_other_or_learn_why_not() {
    run(async {
        let (new, old) = pair().await;
        let on_old = start::<Echo<Old>, Echo<New>>(old.runtime()).await;
        let on_new = start::<Echo<New>, Echo<Old>>(new.runtime()).await;

        assert_eq!(new.runtime().call(&on_old, New::Get(42, None)).await, Ok(New::Get(42, None)));
        assert_eq!(old.runtime().call(&on_new, Old::Get(42)).await, Ok(Old::Get(42)));
        // On a stream of its own, and within the limit only if a byte takes one byte.
        let store = |note| New::Store { note, data: vec![0xff; 1_000_000] };
        assert!(new.runtime().call(&on_old, store(None)).await == Ok(store(None)));

        let error =
            new.runtime().call(&on_old, New::Reserve(5)).await.expect_err("the old build has no such call");
        let cause = "unknown variant `Reserve`, expected one of `Get`, `Clear`, `Store`";
        assert_eq!(error, CallError::BadRequest(CodecError::new(cause)));
        assert!(!error.may_have_happened());

        let stats = [&new, &old].map(|node| node.runtime().stats());
        assert_eq!(stats.map(|stats| (stats.refused_typed, stats.postcard_fallbacks)), [(0, 0), (1, 0)]);
        assert_eq!(errors(new.runtime()), [("bad_request", 1)]);
        assert_eq!(new.runtime().call_stats().latency_count(), 3);
    });
}

#[test]
fn a_request_with_an_unknown_field_is_refused_and_a_reply_with_one_is_read() {
    logged(|log| async move {
        let (new, old) = pair().await;
        let noted = || New::Store { note: Some("fragile".to_owned()), data: vec![1] };
        let on_old = start::<Echo<Old>, Echo<New>>(old.runtime()).await;

        let cause = "in `Store`: unknown field `note`, whose value would be lost";
        let error = new.runtime().call(&on_old, noted()).await.expect_err("the note would be ignored");
        assert_eq!(error, CallError::BadRequest(CodecError::new(cause)));
        assert!(!error.may_have_happened());
        new.runtime().cast(&on_old, noted()).await.expect("it is sent");
        // A call from the same sender arrives after the cast.
        new.runtime().call(&on_old, New::Get(1, None)).await.expect("a reply");
        assert_eq!(old.runtime().stats().refused_typed, 2);
        log.has(&["refused a call", cause]).await;

        let replies_as_old = start::<Echo<New>, Echo<New, Old>>(old.runtime()).await;
        assert_eq!(new.runtime().call(&replies_as_old, noted()).await, Ok(Old::Store { data: vec![1] }));
    });
}

/// Only so that a caller can expect the old type as the reply.
impl From<New> for Old {
    fn from(_: New) -> Self {
        unreachable!("no such server runs")
    }
}

#[test]
fn a_reply_that_the_caller_cannot_read_is_refused_with_its_cause() {
    logged(|log| async move {
        let (a, b) = pair().await;
        let server = start::<Echo<u8, f32>, Echo<u8, u64>>(b.runtime()).await;

        let error = a.runtime().call(&server, 1).await.expect_err("the reply has another type");
        assert_eq!(error, CallError::BadReply(CodecError::new("found floating point `1.0`, expected u64")));
        assert!(error.may_have_happened());
        assert_eq!(a.runtime().stats().refused_typed, 1);
        log.has(&["WARN", "refused a reply: found floating point", "Echo<u8, u64>", "on b", "on a"]).await;
    });
}

#[test]
fn every_refused_cast_is_counted_and_some_are_logged_with_server_sender_and_cause() {
    logged(|log| async move {
        let (a, b) = pair().await;
        let server = start::<Echo<Old>, Echo<New>>(b.runtime()).await;
        for _ in 0..1_000 {
            a.runtime().cast(&server, New::Reserve(5)).await.expect("it is sent");
        }
        // The server handles this after the casts.
        a.runtime().call(&server, New::Get(1, None)).await.expect("the server lives on");

        assert_eq!(b.runtime().stats().refused_typed, 1_000);
        let pid = format!("{} on b", server.pid().expect("by pid"));
        let sender = format!("sender=\"{} on a\"", a.runtime().node_pid());
        log.has(&["WARN", "refused a cast: unknown variant `Reserve`", "Echo<", &pid, &sender]).await;
        assert!(log.text().matches("refused a cast").count() < 1_000);
    });
}

#[test]
fn a_cast_to_a_process_that_is_no_such_server_is_counted_and_logged() {
    logged(|log| async move {
        let (a, b) = pair().await;
        let plain = ServerRef::<Echo<u8>>::from_pid(b.runtime().spawn(|_| park()).pid());
        a.runtime().cast(&plain, 1).await.expect("it is sent");
        log.has(&["refused a cast: the process is not a server", "on a"]).await;

        let other = start::<Echo<Old>, Echo<u8>>(b.runtime()).await;
        b.runtime().cast(&other, 1).await.expect("it is in the mailbox");
        log.has(&["refused a cast: it is meant for a server of another type"]).await;
        assert_eq!(b.runtime().stats().refused_typed, 2);
    });
}

#[test]
fn a_cause_that_quotes_the_sender_is_one_short_line() {
    run(async {
        let (a, b) = pair().await;
        let server = start::<Echo<Old>, Echo<String>>(b.runtime()).await;
        let refused = a.runtime().call(&server, "\u{1b}[2J\n".repeat(10_000)).await;
        let Err(CallError::BadRequest(cause)) = refused else { panic!("{refused:?}") };
        let cause = cause.to_string();
        assert!(cause.starts_with("unknown variant") && cause.len() <= 256, "{cause}");
        assert!(!cause.contains(char::is_control), "{cause:?}");
    });
}

#[test]
fn an_override_of_either_method_is_always_used() {
    run(async {
        let (a, b) = pair().await;
        let rt = a.runtime();
        let refusing = start::<Refusing<u8>, Refusing<u8>>(b.runtime()).await;
        assert_eq!(rt.call(&refusing, 100).await, Ok(100));
        assert_eq!(rt.call(&refusing, 13).await, Err(CallError::BadRequest(CodecError::new("unlucky"))));
        let rounding = start::<Rounding<u8>, Rounding<u8>>(b.runtime()).await;
        assert_eq!(rt.call(&rounding, 47).await, Ok(40));
        let inverting = start::<Inverting<u8>, Inverting<u8>>(b.runtime()).await;
        assert_eq!(rt.call(&inverting, 47).await, Ok(47));
        assert_eq!(rt.stats().postcard_fallbacks + b.runtime().stats().postcard_fallbacks, 0);
    });
}

/// As postcard, each of these requests would be read as another number.
#[test]
fn an_override_on_one_side_only_is_refused() {
    run(async {
        let (a, b) = pair().await;
        let only_there = start::<Inverting<u8>, Echo<u8>>(b.runtime()).await;
        let cause = CodecError::new("the receiver has its own `encode` or `decode`, and the sender has not");
        assert_eq!(a.runtime().call(&only_there, 1).await, Err(CallError::BadRequest(cause)));

        let only_here = start::<Echo<u8>, Inverting<u8>>(b.runtime()).await;
        let error = a.runtime().call(&only_here, 1).await.expect_err("the server cannot read it");
        assert!(error.to_string().contains("the sender has its own `encode` or `decode`"), "{error}");
        assert_eq!(b.runtime().stats().refused_typed, 2);
    });
}

#[test]
fn a_server_can_choose_postcard_while_the_cluster_runs() {
    run(async {
        let (a, b) = pair().await;
        // Only postcard reads a number as a boolean.
        let compact = start::<Compact<bool>, Compact<u8>>(b.runtime()).await;
        assert_eq!(a.runtime().call(&compact, 1).await, Ok(1));
        let only_there = start::<Compact<u8>, Echo<u8>>(b.runtime()).await;
        assert_eq!(a.runtime().call(&only_there, 100).await, Ok(100));
        assert_eq!(b.runtime().stats().postcard_fallbacks, 0);

        let only_here = start::<Echo<u8>, Compact<u8>>(b.runtime()).await;
        assert_eq!(a.runtime().call(&only_here, 100).await, Ok(100));
        assert_eq!(b.runtime().stats().postcard_fallbacks, 1);
        assert_eq!(Echo::<Old>::encode(&Old::Clear(42)), Ok(vec![1, 42]));
        assert_eq!(Echo::<Old>::decode(&[0]), Ok(0_u8));
    });
}

#[test]
fn a_call_that_has_to_wait_for_a_dial_keeps_its_codec() {
    run(async {
        let identity = shared();
        let hub = bind("hub", &identity);
        let [a, b] = ["a", "b"].map(|name| {
            let builder = ClusterNode::builder(name, Runtime::new(), &identity).connect_all(false);
            builder.bind(anywhere()).expect("the node starts")
        });
        b.runtime().start_with::<Echo<Old>>(ServerOptions::named("echo"), ()).await.expect("it starts");
        connect(&b, &hub).await;
        connect(&a, &hub).await;
        assert_eq!(a.peers().len(), 1);

        let server = ServerRef::<Echo<New>>::on("b", "echo").expect("names");
        assert_eq!(a.runtime().call(&server, New::Get(1, None)).await, Ok(New::Get(1, None)));
        assert_eq!(b.runtime().stats().postcard_fallbacks, 0);
    });
}

#[test]
fn a_node_announces_the_version_of_its_application() {
    run(async {
        let identity = shared();
        let version = format!("2.1\n{}", "0".repeat(100));
        let a = ClusterNode::builder("a", Runtime::new(), &identity).version(version);
        let a = a.bind(anywhere()).expect("the node starts");
        let b = bind("b", &identity);
        connect(&a, &b).await;

        let kept = Some(format!("2.1{}", "0".repeat(60)));
        assert_eq!([a.version_of("a"), b.version_of("a")], [kept.clone(), kept]);
        assert_eq!([a.version_of("b"), a.version_of("c")], [None, None]);
    });
}
