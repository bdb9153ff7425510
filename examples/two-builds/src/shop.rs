//! What both releases have in common: servers that answer a request with its number, and their customers.

use std::marker::PhantomData;
use std::time::Duration;

use regatta::{Context, ExitReason, Next, ReplyTo, Server, ServerRef, always};
use regatta_harness::behaviour::{Behaviours, Inbox, Setup};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::RELEASE;

pub(crate) const SCENARIOS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
/// The kind of the event [`Answer`].
pub(crate) const ANSWERED: &str = "answered";

/// A request that carries a number. Each release has its own types.
pub(crate) trait Request: Serialize + DeserializeOwned + Send + 'static {
    fn of(number: u32) -> Self;

    fn number(&self) -> u32;
}

/// The releases on both ends of a call that was answered.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Answer {
    /// The caller's node.
    pub(crate) node: String,
    pub(crate) caller: u32,
    pub(crate) server: u32,
}

/// The behaviours of a release with these requests.
pub(crate) fn behaviours<Order: Request, Payment: Request>() -> Behaviours {
    let mut behaviours = Behaviours::default();
    behaviours.add_server::<Desk<Order>>("office", |_| ());
    behaviours.add("buyer", customer::<Order>);
    behaviours.add_server::<Desk<Payment>>("till", |_| ());
    behaviours.add("payer", customer::<Payment>);
    behaviours
}

/// Replies with the number that it has read, and with its release.
struct Desk<R>(PhantomData<R>);

impl<R: Request> Server for Desk<R> {
    type Args = ();
    type Call = R;
    type Reply = (u32, u32);
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(PhantomData))
    }

    async fn call(&mut self, request: R, customer: ReplyTo<Self>, _: &mut Context) -> Next {
        customer.reply((request.number(), RELEASE));
        Next::Continue
    }
}

/// Calls each member of the group `desks`, again and again. It ignores errors, as a careless client would.
async fn customer<R: Request>(inbox: Inbox, setup: Setup) {
    for number in 1.. {
        for desk in inbox.context.runtime().group_members("desks").iter() {
            let desk = ServerRef::<Desk<R>>::from_pid(*desk);
            if let Ok((read, server)) = inbox.context.call(&desk, R::of(number)).await {
                always!(read == number, "a request is read as it was meant", "{number} was read as {read}");
                setup.record(ANSWERED, &Answer { node: setup.node.clone(), caller: RELEASE, server });
            }
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
