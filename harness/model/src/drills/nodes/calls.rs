//! Calls between builds with other types and encodings, forwarded and abandoned calls, and their statistics.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::time::Duration;

use regatta::server::{Codec, CodecError, Message, ServerOptions};
use regatta::{CallError, Context, ExitReason, Limits, Next, ReplyTo, Runtime, SendError, Server, ServerRef};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use crate::dice::Dice;
use crate::drills::lab::{Clerk, Errand, Lab, Log, Recorder, calm, connect};
use crate::drills::support::{Checked, expect, expect_like, expect_some, ms};

const MESSAGE_BYTES_MAX: usize = 100_000;

pub(in crate::drills) async fn run(mut dice: Dice, mut lab: Lab) -> Checked {
    let here = lab.node("here")?;
    let there = lab.node_with("there", |it| {
        it.limits(Limits { message_bytes_max: MESSAGE_BYTES_MAX, ..Limits::default() })
    })?;
    connect(&here, &there).await?;

    errands(&mut dice, here.runtime(), there.runtime()).await?;
    other_builds(dice.below(256) as u32, here.runtime(), there.runtime()).await?;
    largest(here.runtime(), there.runtime()).await?;
    abandoned(&mut dice, here.runtime(), there.runtime()).await?;
    abandoned(&mut dice, here.runtime(), here.runtime()).await?;

    let log = Log::default();
    let clerk = there.runtime().start::<Clerk>(log.clone()).await?;
    here.runtime().cast_after(&clerk, 1, ms(1));
    // An interval to a name outlasts the time in which no process has it.
    there.runtime().cast_interval(&ServerRef::<Clerk>::named("late")?, 2, ms(50));
    calm().await;
    there.runtime().register("late", expect_some("a pid", clerk.pid())?)?;
    calm().await;
    expect("timed casts", log.take(), vec![1, 2])
}

async fn errands(dice: &mut Dice, here: &Runtime, there: &Runtime) -> Checked {
    let clerk = there.start_with::<Clerk>(ServerOptions::named("clerk"), Log::default()).await?;
    let addresses = [clerk, ServerRef::on("there", "clerk")?];
    let deputies = [here.start(Log::default()).await?, there.start(Log::default()).await?];
    let mut errors = BTreeMap::new();
    let mut latencies = Vec::new();

    for _ in 0..12 {
        let count = dice.spread(1..=80_000) as usize;
        let mut server = dice.pick(&addresses);
        let (errand, expected) = match dice.below(9) {
            0 => (Errand::Forget, Err((CallError::NoReply, "no_reply"))),
            1 => (Errand::Forward(ServerRef::named("nobody")?, 1), Err((CallError::NoReply, "no_reply"))),
            2 => (Errand::Letters(MESSAGE_BYTES_MAX), Err((CallError::BadReply, "bad_reply"))),
            3 => {
                server = ServerRef::from_pid(Recorder::start(there).pid);
                (Errand::Forget, Err((CallError::NoServer, "no_server")))
            }
            4 => {
                server = there.start(Log::default()).await?;
                (Errand::Panic, Err((CallError::Down(ExitReason::Panic("as asked".into())), "down")))
            }
            5 => (Errand::Sleep(dice.pick(&[4, 6, 8, 300])), Ok(0)),
            6 => (Errand::Forward(dice.pick(&deputies), count), Ok(count)),
            _ => (Errand::Letters(count), Ok(count)),
        };

        let began = Instant::now();
        let reply = here.call(&server, errand).await;
        latencies.push(began.elapsed());
        if let Err((_, kind)) = expected {
            *errors.entry(kind).or_default() += 1;
        }
        expect("the reply", reply.map(|text| text.len()), expected.map_err(|(error, _)| error))?;
    }

    let stats = here.call_stats();
    expect("the errors by kind", stats.errors().filter(|(_, count)| *count > 0).collect(), errors)?;
    expect(
        "count and sum of latencies",
        (stats.latency_count(), stats.latency_sum()),
        (12, latencies.iter().sum()),
    )?;
    expect("the last bucket", stats.latency_buckets().last(), Some((Duration::from_secs(10), 12)))?;
    stats.latency_buckets().try_for_each(|(bound, count)| {
        expect("a bucket", count, latencies.iter().filter(|it| **it <= bound).count() as u64)
    })
}

async fn other_builds(number: u32, here: &Runtime, there: &Runtime) -> Checked {
    there.start_with::<Echo<u8, u8, PLAIN>>(ServerOptions::named("plain"), ()).await?;
    there.start_with::<Json>(ServerOptions::named("json"), ()).await?;
    let before = there.stats().refused_typed;

    expect("a wider type", ask::<Echo<u32, u32, PLAIN>>(here, "plain", number).await?, Ok(number))?;
    expect(
        "a request that does not fit",
        ask::<Echo<u32, u32, PLAIN>>(here, "plain", 256).await?,
        Err(CallError::BadRequest),
    )?;
    expect(
        "a reply of another type",
        ask::<Echo<u32, Text, PLAIN>>(here, "plain", number).await?,
        Err(CallError::BadReply),
    )?;
    let refused = ask::<Echo<u32, u32, DETAILED>>(here, "plain", 256).await?;
    expect_like!("the cause for a request", refused, Err(CallError::UnreadableRequest(cause)) if cause.to_string().contains("256"))?;
    let refused = ask::<Echo<u32, Text, DETAILED>>(here, "plain", number).await?;
    expect_like!("the cause for a reply", refused, Err(CallError::UnreadableReply(_)))?;

    expect("a format of its own", ask::<Json>(here, "json", number).await?, Ok(number))?;
    expect_like!("one of the caller", ask::<Json>(here, "plain", number).await?, Err(error) if !error.may_have_happened())?;
    expect(
        "one of the server",
        ask::<Echo<u32, u32, DETAILED>>(here, "json", number).await?,
        Err(CallError::BadRequest),
    )?;
    here.cast(&ServerRef::<Json>::on("there", "plain")?, number).await?;
    expect("postcard", ask::<Echo<u32, u32, POSTCARD>>(here, "plain", number / 2).await?, Ok(number / 2))?;

    expect("the refusals", (here.stats().refused_typed, there.stats().refused_typed - before), (2, 5))?;
    expect("the fallbacks", [here, there].map(|it| it.stats().postcard_fallbacks), [0, 1])?;
    expect(
        "another type on the same node",
        ask::<Json>(there, "plain", number).await?,
        Err(CallError::NoServer),
    )?;
    expect("a free name", ask::<Json>(here, "nobody", number).await?, Err(SendError::NoProc.into()))
}

async fn largest(here: &Runtime, there: &Runtime) -> Checked {
    let echo = there.start::<Echo<String, String, PLAIN>>(()).await?;
    // The head of such a text has five bytes.
    let text = "x".repeat(MESSAGE_BYTES_MAX - 5);
    expect("the largest request comes back", here.call(&echo, text.clone()).await? == text, true)?;

    let error = SendError::TooLarge { len: MESSAGE_BYTES_MAX + 1, max: MESSAGE_BYTES_MAX };
    expect("a byte more", here.cast(&echo, text + "x").await, Err(error.into()))
}

async fn ask<S: Server>(
    from: &Runtime,
    name: &str,
    request: S::Call,
) -> Checked<Result<S::Reply, CallError>> {
    Ok(from.call(&ServerRef::<S>::on("there", name)?, request).await)
}

/// Callers give up while the server handles the first of them.
async fn abandoned(dice: &mut Dice, caller: &Runtime, host: &Runtime) -> Checked {
    let log = Log::default();
    let clerk = host.start::<Clerk>(log.clone()).await?;
    let queued = dice.within(1..=4);

    for _ in 0..=queued {
        expect(
            "a short call",
            caller.call_timeout(&clerk, Errand::Sleep(200), ms(20)).await,
            Err(CallError::Timeout),
        )?;
    }
    caller.call(&clerk, Errand::Sleep(7)).await?;
    sleep(ms(10)).await;

    expect("the callers that still waited", log.take(), vec![7])?;
    expect(
        "dropped and pending calls",
        (host.stats().dropped_abandoned, caller.stats().remote_calls),
        (queued, 0),
    )
}

const PLAIN: u8 = 0;
const DETAILED: u8 = 1;
const POSTCARD: u8 = 2;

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
    const DETAILED_ERRORS: bool = BUILD == DETAILED;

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
