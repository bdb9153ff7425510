//! Messages that a build cannot read are parked, and the next build takes them up by itself.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use regatta::server::CodecError;
use regatta_entities::typed::Service;
use regatta_entities::{Entity, EntityContext, StoredReply, StoredState};
use serde::{Deserialize, Serialize};

use super::Deployment;
use crate::entities::world::{SHORT, ask, run, until};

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
    /// Asks the key `helper`, with a reply that is new or not.
    Ask(bool),
    Echo(bool),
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

impl<const VERSION: u32> Entity for Inbox<VERSION> {
    const KIND: &'static str = "inbox";
    const VERSION: u32 = VERSION;
    type Call = Call<VERSION>;
    type Reply = (u32, Novelty<VERSION>);

    async fn call(&mut self, call: Call<VERSION>, ctx: &mut EntityContext<'_>) -> Self::Reply {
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
                ctx.send::<Self>(&key, message);
            }
            Call::Ask(is_new) => ctx.ask::<Self>("helper", Call::Echo(is_new)),
            Call::Echo(is_new) => return (self.0, Novelty(is_new)),
        }
        (self.0, Novelty(false))
    }

    async fn reply(&mut self, reply: &StoredReply, ctx: &mut EntityContext<'_>) {
        let is_ignored = VERSION == DEAF && ctx.key() == "unread reply";
        if !is_ignored && reply.of::<Self>().is_some() {
            self.0 += 1;
        }
    }

    fn migrate(stored: StoredState<'_>) -> Result<Self, CodecError> {
        if VERSION == DEAF { Err(CodecError::new("it is too old")) } else { stored.decode() }
    }
}

#[derive(Default)]
struct Attempts {
    broken: AtomicU32,
    flaky: AtomicU32,
}

fn service<const VERSION: u32>(attempts: &Arc<Attempts>) -> Service {
    let attempts = attempts.clone();
    Service::new().settings_of::<Inbox<VERSION>>(|it| it.message_attempts(2).extension(attempts))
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
        let earlier = deployment.deploy(service::<1>(&attempts)).await.kind::<Inbox<1>>();
        earlier.call("earlier state", Call::Add).await.expect("a reply");
        let later = deployment.deploy(service::<3>(&attempts)).await.kind::<Inbox<3>>();
        for key in ["later state", "flaky"] {
            later.call(key, Call::Add).await.expect("a reply");
        }

        let deaf = deployment.deploy(service::<DEAF>(&attempts)).await.kind::<Inbox<DEAF>>();
        for key in ["earlier state", "later state", "later state", "request", "flaky", "broken"] {
            deaf.call("sender", Call::SendTo(key.to_owned())).await.expect("a reply");
        }
        for (key, is_new) in [("unreadable reply", true), ("unread reply", false)] {
            deaf.call(key, Call::Ask(is_new)).await.expect("a reply");
        }
        until_parked(&deployment, 7).await;

        // Another node of the same build tries each once. Of those, four meet a state or a request that it refuses.
        deployment.deploy(service::<DEAF>(&attempts)).await;
        let refused = || deployment.node().runtime().stats().refused_typed;
        until(async || refused() >= 4).await;
        tokio::time::sleep(SHORT).await;
        assert_eq!(refused(), 4);
        until_parked(&deployment, 7).await;

        let later = deployment.deploy(service::<3>(&attempts)).await.kind::<Inbox<3>>();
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
