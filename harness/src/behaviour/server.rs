//! A typed server, and a client that calls it by each kind of reference.

use std::time::Duration;

use regatta::{CallError, Context, ExitReason, Next, ReplyTo, Server, ServerRef};
use tokio::time::Instant;

use super::inbox::Inbox;
use super::setup::Setup;

/// Replies to each call with its number and body.
pub(super) struct NumberServer;

impl Server for NumberServer {
    type Args = ();
    type Call = (u64, String);
    type Reply = (u64, String);
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, request: Self::Call, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(request);
        Next::Continue
    }
}

/// Calls the `server` `args.to` every `args.every_ms` (100), with a deadline of `args.deadline_ms` (1000). It
/// refers to it by its pid if that is a label, by node and name if it is one as in `name@node`, and otherwise
/// by its global name. Every other call has a body of `args.body_bytes` (0).
pub(super) async fn asker(mut inbox: Inbox, setup: Setup) {
    let (to, every) = (setup.to(), setup.every(100));
    let deadline = Duration::from_millis(setup.number("deadline_ms", 1_000));
    let body = String::from_utf8(setup.body("body_bytes")).unwrap_or_default();
    let mut next = Instant::now() + every;
    for number in 0.. {
        if !inbox.ignore_until(next).await {
            return;
        }
        next += every;
        let server = match (to.rsplit_once('@'), setup.shared.registry.pid(to)) {
            (Some((name, node)), _) => ServerRef::on(node, name),
            (None, Some(pid)) => Ok(ServerRef::from_pid(pid)),
            (None, None) => ServerRef::global(to),
        };
        let Ok(server) = server else { continue };
        let request = (number, if number % 2 == 0 { body.clone() } else { String::new() });
        let call = inbox.context.call_timeout::<NumberServer>(&server, request.clone(), deadline);
        let reply = inbox.tally.call(deadline, &CallError::Timeout, call).await;
        inbox.tally.lock().corrupt += u64::from(reply.is_ok_and(|reply| reply != request));
    }
}
