//! Spaces the attempts of an effect type in the whole cluster.
//!
//! One server, with a confirmed name, lets one caller after the other go. It remembers nothing that another node would need: a new
//! server first lets a whole interval pass, and a slot is used at once. So the rate holds through a crash, and for any number of nodes.

use std::time::{Duration, Instant};

use regatta::cluster::Quorum;
use regatta::server::Codec;
use regatta::{CallError, Context, ExitReason, Next, ReplyTo, Server, ServerRef};

use crate::entity::Rate;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::placement::rate_name;
use crate::time::{FOREVER, sleep};

/// Makes this node a candidate for the server of an effect type.
pub(crate) fn offer_pacer(host: &Host, name: &str) {
    let offered = host.node.run_unique_server::<Pacer>(rate_name(name), Quorum::default(), |_| ());
    offered.expect("the name of an effect is valid, and a host knows the size of its cluster");
}

/// Waits until the next attempt may begin. Returns `false` as soon as it is no longer wanted.
pub(crate) async fn wait_for_slot(
    host: &Host,
    name: &'static str,
    rate: Rate,
    is_wanted: impl Fn() -> bool,
) -> bool {
    let pacer = ServerRef::<Pacer>::global(rate_name(name))
        .expect("the name of an effect is valid in that of a process");
    let slot = async {
        let since = host.now();
        while let Err(error) = host.runtime.call_timeout(&pacer, rate.interval, FOREVER).await {
            if host.now() > since + TAKEOVER_TIME {
                report_no_pacer(host, name, &error);
            }
            sleep(&host.runtime, LOOK_EVERY).await;
        }
    };
    let unwanted = async {
        while is_wanted() {
            sleep(&host.runtime, LOOK_EVERY).await;
        }
    };
    tokio::select! {
        biased;
        () = slot => true,
        () = unwanted => false,
    }
}

fn report_no_pacer(host: &Host, name: &'static str, error: &CallError) {
    let text = format!(
        "it has a `RATE`, and `{}` does not answer: {error}; that needs the roster, or else a majority of the nodes",
        rate_name(name)
    );
    host.health.note_incident(Concern::Effect(name), text);
}

/// Answers each call one interval after the previous one. The call has the interval, so a deploy can change it.
struct Pacer {
    last_slot: Instant,
}

impl Server for Pacer {
    type Args = ();
    type Call = Duration;
    type Reply = ();
    type Cast = ();

    const CODEC: Codec = Codec::Postcard;
    const DROPS_ABANDONED_CALLS: bool = true;
    const HAS_SPANS: bool = false;

    async fn init((): (), ctx: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self { last_slot: ctx.runtime().clock().now() })
    }

    async fn call(&mut self, interval: Duration, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        let runtime = ctx.runtime();
        let now = runtime.clock().now();
        let slot = (self.last_slot + interval.min(FOREVER)).max(now.checked_sub(CATCH_UP).unwrap_or(now));
        if slot > now {
            sleep(runtime, slot - now).await;
        }

        // A slot that nobody uses is left to the next caller.
        if caller.is_waiting() {
            self.last_slot = slot;
            caller.reply(());
        }
        Next::Continue
    }

    async fn cast(&mut self, (): (), _: &mut Context) -> Next {
        Next::Continue
    }
}

/// A timer is late by a millisecond or two. Without this, no rate above about 500 a second could be reached.
const CATCH_UP: Duration = Duration::from_millis(5);
/// A node that leaves waits this long for the attempts that have no slot yet.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Twice the time in which a lost node's names are free.
const TAKEOVER_TIME: Duration = Duration::from_secs(8);
