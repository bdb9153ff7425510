//! Calls between builds with other types and encodings, forwarded and abandoned calls, and their statistics.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::time::Duration;

use regatta::server::{Codec, CodecError, Message, ServerOptions};
use regatta::{
    CallError, ClusterNode, Context, ExitReason, Limits, Next, ReplyTo, Runtime, SendError, Server, ServerRef,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::processes::{Ask, Clerk, Log, Recorder};
use super::world::{World, calm, connect, ms, pick, seeded};

const MESSAGE_BYTES_MAX: usize = 100_000;

#[test]
fn a_call_is_answered_forwarded_or_refused_and_is_counted() {
    seeded(async |rng, world| {
        let (near, far) = pair(world).await;
        let here = near.runtime();
        let there = far.runtime();

        let clerk = there
            .start_with::<Clerk>(ServerOptions::named("clerk"), Log::default())
            .await
            .expect("it starts");
        let addresses = [clerk, ServerRef::on("there", "clerk").expect("a name")];
        let deputies = [
            here.start(Log::default()).await.expect("it starts"),
            there.start(Log::default()).await.expect("it starts"),
        ];
        let too_large = CallError::BadReply(CodecError::new(
            "it could not be encoded, or was too large; the log of the server's node has the cause",
        ));
        let mut errors = BTreeMap::new();
        let mut latencies = Vec::new();

        for turn in 0..12 {
            let count = 80_000 >> rng.u32(0..=16);
            let mut server = pick(rng, &addresses);
            let (request, expected) = match turn % 9 {
                0 => (Ask::Forget, Err((CallError::NoReply, "no_reply"))),
                1 => (
                    Ask::Forward(ServerRef::named("nobody").expect("a name"), 1),
                    Err((CallError::NoReply, "no_reply")),
                ),
                2 => (Ask::Letters(MESSAGE_BYTES_MAX), Err((too_large.clone(), "bad_reply"))),
                3 => {
                    server = ServerRef::from_pid(Recorder::start(there).pid);
                    (Ask::Forget, Err((CallError::NoServer, "no_server")))
                }
                4 => {
                    server = there.start(Log::default()).await.expect("it starts");
                    (Ask::Panic, Err((CallError::Down(ExitReason::Panic("as asked".into())), "down")))
                }
                5 => (Ask::Sleep(pick(rng, &[4, 6, 8, 300])), Ok(0)),
                6 => (Ask::Forward(pick(rng, &deputies), count), Ok(count)),
                _ => (Ask::Letters(count), Ok(count)),
            };

            let began = Instant::now();
            let reply = here.call(&server, request).await;
            latencies.push(began.elapsed());
            if let Err((_, kind)) = expected {
                *errors.entry(kind).or_default() += 1;
            }
            assert_eq!(reply.map(|text| text.len()), expected.map_err(|(error, _)| error));
        }

        let stats = here.call_stats();
        assert_eq!(
            stats.errors().filter(|(_, count)| *count > 0).collect::<BTreeMap<_, _>>(),
            errors,
            "the errors by kind"
        );
        assert_eq!(
            (stats.latency_count(), stats.latency_sum()),
            (12, latencies.iter().sum()),
            "count and sum of latencies"
        );
        assert_eq!(stats.latency_buckets().last(), Some((Duration::from_secs(10), 12)));
        for (bound, count) in stats.latency_buckets() {
            assert_eq!(count, latencies.iter().filter(|it| **it <= bound).count() as u64, "a bucket");
        }
    });
}

#[test]
fn builds_with_other_types_and_codecs_are_understood_or_refused_and_counted() {
    seeded(async |rng, world| {
        let (near, far) = pair(world).await;
        let here = near.runtime();
        let there = far.runtime();

        let number = rng.u32(..256);
        there.start_with::<Echo<u8, u8, PLAIN>>(ServerOptions::named("plain"), ()).await.expect("it starts");
        there.start_with::<Json>(ServerOptions::named("json"), ()).await.expect("it starts");
        let before = there.stats().refused_typed;

        assert_eq!(ask::<Echo<u32, u32, PLAIN>>(here, "plain", number).await, Ok(number), "a wider type");
        let refused = ask::<Echo<u32, u32, PLAIN>>(here, "plain", 256).await;
        assert!(
            matches!(&refused, Err(CallError::BadRequest(cause)) if cause.to_string().contains("256")),
            "the cause for a request: {refused:?}"
        );
        let refused = ask::<Echo<u32, Text, PLAIN>>(here, "plain", number).await;
        assert!(matches!(refused, Err(CallError::BadReply(_))), "the cause for a reply: {refused:?}");

        assert_eq!(ask::<Json>(here, "json", number).await, Ok(number), "a format of its own");
        let found = ask::<Json>(here, "plain", number).await;
        assert!(matches!(&found, Err(error) if !error.may_have_happened()), "one of the caller: {found:?}");
        let refused = ask::<Echo<u32, u32, PLAIN>>(here, "json", number).await;
        assert!(matches!(refused, Err(CallError::BadRequest(_))), "one of the server: {refused:?}");
        here.cast(&ServerRef::<Json>::on("there", "plain").expect("a name"), number)
            .await
            .expect("it is sent");
        assert_eq!(
            ask::<Echo<u32, u32, POSTCARD>>(here, "plain", number / 2).await,
            Ok(number / 2),
            "postcard"
        );

        assert_eq!((here.stats().refused_typed, there.stats().refused_typed - before), (1, 4));
        assert_eq!([here, there].map(|it| it.stats().postcard_fallbacks), [0, 1]);
        assert_eq!(
            ask::<Json>(there, "plain", number).await,
            Err(CallError::NoServer),
            "another type on the same node"
        );
        assert_eq!(ask::<Json>(here, "nobody", number).await, Err(SendError::NoProc.into()), "a free name");
    });
}

#[test]
fn the_largest_request_is_answered_and_a_larger_one_is_refused() {
    seeded(async |_, world| {
        let (near, far) = pair(world).await;
        let here = near.runtime();
        let there = far.runtime();

        let echo = there.start::<Echo<String, String, PLAIN>>(()).await.expect("it starts");
        // The head of such a text has five bytes.
        let text = "x".repeat(MESSAGE_BYTES_MAX - 5);
        assert!(
            here.call(&echo, text.clone()).await.expect("it replies") == text,
            "the largest request comes back"
        );

        let error = SendError::TooLarge { len: MESSAGE_BYTES_MAX + 1, max: MESSAGE_BYTES_MAX };
        assert_eq!(here.cast(&echo, text + "x").await, Err(error.into()), "a byte more");
    });
}

/// Callers give up while the server handles the first of them.
#[test]
fn calls_whose_callers_have_given_up_are_dropped() {
    for is_remote in [true, false] {
        seeded(async |rng, world| {
            let (here, there) = pair(world).await;
            let caller = here.runtime();
            let host = if is_remote { there.runtime() } else { caller };

            let log = Log::default();
            let clerk = host.start::<Clerk>(log.clone()).await.expect("it starts");
            let queued = rng.u64(1..=4);

            for _ in 0..=queued {
                assert_eq!(
                    caller.call_timeout(&clerk, Ask::Sleep(200), ms(20)).await,
                    Err(CallError::Timeout),
                    "a short call"
                );
            }
            caller.call(&clerk, Ask::Sleep(7)).await.expect("it replies");
            sleep(ms(10)).await;

            assert_eq!(log.take(), [7], "the callers that still waited");
            assert_eq!(
                (host.stats().dropped_abandoned, caller.stats().remote_calls),
                (queued, 0),
                "dropped and pending calls"
            );
        });
    }
}

#[test]
fn timed_casts_reach_another_node_and_a_name_that_is_registered_late() {
    seeded(async |_, world| {
        let (here, there) = pair(world).await;
        let log = Log::default();
        let clerk = there.runtime().start::<Clerk>(log.clone()).await.expect("it starts");
        here.runtime().cast_after(&clerk, 1, ms(1));
        // An interval to a name outlasts the time in which no process has it.
        there.runtime().cast_interval(&ServerRef::<Clerk>::named("late").expect("a name"), 2, ms(50));
        calm().await;
        there.runtime().register("late", clerk.pid().expect("a pid")).expect("the name is free");
        calm().await;
        assert_eq!(log.take(), [1, 2], "timed casts");
    });
}

async fn pair(world: &mut World) -> (ClusterNode, ClusterNode) {
    let here = world.node("here");
    let there = world.node_with("there", |it| {
        it.limits(Limits { message_bytes_max: MESSAGE_BYTES_MAX, ..Limits::default() })
    });
    connect(&here, &there).await;
    (here, there)
}

async fn ask<S: Server>(from: &Runtime, name: &str, request: S::Call) -> Result<S::Reply, CallError> {
    from.call(&ServerRef::<S>::on("there", name).expect("a name"), request).await
}

const PLAIN: u8 = 0;
const POSTCARD: u8 = 1;

/// The builds of one server.
struct Echo<C, R, const BUILD: u8>(PhantomData<(C, R)>);

/// A type that is made from a number, and encoded as a text.
type Text = std::net::Ipv4Addr;

impl<C: Message, R: Message + From<C>, const BUILD: u8> Server for Echo<C, R, BUILD> {
    type Args = ();
    type Call = C;
    type Reply = R;
    type Cast = C;

    const CODEC: Codec = if BUILD == POSTCARD { Codec::Postcard } else { Codec::Cbor };

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(PhantomData))
    }

    async fn call(&mut self, request: C, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(request.into());
        Next::Continue
    }
}

/// The build with a format of its own.
struct Json;

impl Server for Json {
    type Args = ();
    type Call = u32;
    type Reply = u32;
    type Cast = u32;

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, request: u32, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(request);
        Next::Continue
    }

    fn encode<T: Serialize>(message: &T) -> Result<Vec<u8>, CodecError> {
        serde_json::to_vec(message).map_err(CodecError::new)
    }

    fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, CodecError> {
        serde_json::from_slice(bytes).map_err(CodecError::new)
    }
}
