//! Messages that a build cannot read are parked, and the next build takes them up by itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use regatta::server::CodecError;
use regatta_entities::StoredState;
use regatta_entities::typed::{
    Accepts, Answer, Awaits, Context, Durable, Failure, Handle, Never, OnReply, Service, Stop, handlers,
};
use serde::{Deserialize, Serialize};

use super::Deployment;
use crate::entities::world::{SHORT, ask, run, until};
use crate::kind::Kind;

/// The build that understands too little.
const DEAF: u32 = 2;

/// Counts the messages and the replies that it has handled.
#[derive(Default, Serialize, Deserialize)]
struct Inbox<const VERSION: u32>(u32);

#[derive(Serialize, Deserialize)]
enum Call<const VERSION: u32> {
    Count,
    Add,
    AddWith(Novelty<VERSION>),
    /// Fails so many times.
    AddAfter(u32),
    /// Sends the message that belongs to this key.
    SendTo(String),
    /// Asks the key `helper` for a reply that is new.
    AskEcho,
    /// Asks the key `helper` for a `Ping`.
    AskPing,
    Echo,
}

/// If it is `true`, the deaf build can write it but not read it.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "bool")]
struct Novelty<const VERSION: u32>(bool);

impl<const VERSION: u32> TryFrom<bool> for Novelty<VERSION> {
    type Error = &'static str;

    fn try_from(is_new: bool) -> Result<Self, Self::Error> {
        if is_new && VERSION == DEAF { Err("it is too new") } else { Ok(Self(is_new)) }
    }
}

#[derive(Serialize, Deserialize)]
struct Ping;

macro_rules! inbox {
    ($version:expr $(, reads $ping:ty)?) => {
        const _: () = {
            type Request = Call<$version>;
            type Counted = (u32, Novelty<$version>);

            impl Durable for Inbox<$version> {
                const KIND: &str = "inbox";
                const VERSION: u32 = $version;
                type Event = Never;

                fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
                    if Self::VERSION == DEAF { Err(CodecError::new("it is too old")) } else { stored.decode() }
                }
            }

            handlers! {
                Inbox<$version> {
                    calls { Request = "call", Ping = "ping" }
                    replies { Inbox<$version>: Request $(, Inbox<$version>: $ping)? }
                }
            }

            impl Handle<Request> for Inbox<$version> {
                type Reply = Counted;
                type Error = Never;

                async fn handle(&mut self, call: Request, ctx: &mut Context<'_, Self>) -> Result<Counted, Stop<Never>> {
                    match call {
                        Call::Count => {}
                        Call::Add | Call::AddWith(_) => self.0 += 1,
                        Call::AddAfter(failures) => {
                            let attempts = ctx.extension::<Arc<Attempts>>().expect("there is one");
                            let count = if ctx.key() == "broken" { &attempts.broken } else { &attempts.flaky };
                            assert!(count.fetch_add(1, SeqCst) >= failures, "not yet");
                            self.0 += 1;
                        }
                        Call::SendTo(key) => {
                            let message = match key.as_str() {
                                "request" => Call::AddWith(Novelty(true)),
                                "flaky" => Call::AddAfter(1),
                                "broken" => Call::AddAfter(u32::MAX),
                                _ => Call::Add,
                            };
                            ctx.send(Self::at(&key), message);
                        }
                        Call::AskEcho => ctx.ask(Self::at("helper"), Call::Echo),
                        Call::AskPing => ctx.ask(Self::at("helper"), Ping),
                        Call::Echo => return Ok((self.0, Novelty(true))),
                    }
                    Ok((self.0, Novelty(false)))
                }
            }

            impl Handle<Ping> for Inbox<$version> {
                type Reply = ();
                type Error = Never;

                async fn handle(&mut self, _: Ping, _: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
                    Ok(())
                }
            }

            impl<R: Send> OnReply<Self, R> for Inbox<$version>
            where
                Self: Accepts<R>,
            {
                async fn on_reply(&mut self, answer: Answer<Self, R>, _: &mut Context<'_, Self>) -> Result<(), Failure> {
                    self.0 += u32::from(answer.result.is_ok());
                    Ok(())
                }
            }
        };
    };
}

inbox!(1, reads Ping);
inbox!(DEAF);
inbox!(3, reads Ping);

/// So the deaf build can ask for a reply that it does not list, as if another build had asked.
impl Awaits<Self, Ping> for Inbox<DEAF> {}

#[derive(Default)]
struct Attempts {
    broken: AtomicU32,
    flaky: AtomicU32,
}

async fn deploy<E: Durable>(deployment: &mut Deployment, attempts: &Arc<Attempts>) -> Kind<E> {
    let attempts = attempts.clone();
    let service = Service::new().settings_of::<E>(|it| it.message_attempts(2).extension(attempts));
    Kind::of(deployment.deploy(service).await)
}

async fn until_parked(deployment: &Deployment, count: usize) {
    let parked = async || ask(deployment.node(), "entity parked inbox").await.matches("the inbox `").count();
    until(async || parked().await == count).await;
}

#[test]
fn a_message_that_was_parked_for_its_build_resumes_with_the_next_and_any_other_stays_parked() {
    run(async {
        let attempts = Arc::<Attempts>::default();
        let mut deployment = Deployment::new();
        let earlier = deploy::<Inbox<1>>(&mut deployment, &attempts).await;
        earlier.call("earlier state", Call::Add).await.expect("a reply");
        let later = deploy::<Inbox<3>>(&mut deployment, &attempts).await;
        for key in ["later state", "flaky"] {
            later.call(key, Call::Add).await.expect("a reply");
        }

        let deaf = deploy::<Inbox<DEAF>>(&mut deployment, &attempts).await;
        for key in ["earlier state", "later state", "later state", "request", "flaky", "broken"] {
            deaf.call("sender", Call::SendTo(key.to_owned())).await.expect("a reply");
        }
        for (key, call) in [("unreadable reply", Call::AskEcho), ("unread reply", Call::AskPing)] {
            deaf.call(key, call).await.expect("a reply");
        }
        until_parked(&deployment, 7).await;

        // Another node of the same build tries each once. Of those, four meet a state or a request that it refuses.
        deploy::<Inbox<DEAF>>(&mut deployment, &attempts).await;
        let refused = || deployment.node().runtime().stats().refused_typed;
        until(async || refused() >= 4).await;
        tokio::time::sleep(SHORT).await;
        assert_eq!(refused(), 4);
        until_parked(&deployment, 7).await;

        let later = deploy::<Inbox<3>>(&mut deployment, &attempts).await;
        for (key, count) in [
            ("earlier state", 2),
            ("later state", 3),
            ("request", 1),
            ("unreadable reply", 1),
            ("unread reply", 1),
            // It fails once more, for another reason, and has new attempts for that.
            ("flaky", 2),
        ] {
            until(async || later.call(key, Call::Count).await.is_ok_and(|(found, _)| found == count)).await;
        }
        until_parked(&deployment, 1).await;
        assert_eq!(attempts.broken.load(SeqCst), 2, "no later node has tried it");
    });
}
