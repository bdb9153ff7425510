//! A typed server, and a client that calls it by each kind of reference.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use regatta::{CallError, Context, ExitReason, Next, Pid, ReplyTo, Server};
use tokio::time::Instant;

use super::inbox::Inbox;
use super::setup::Setup;
use super::tally::Tally;

/// Replies to each call with the call itself: its caller, number and body. Counts those that come out of order.
pub(super) struct NumberServer {
    tally: Arc<Tally>,
    last_numbers: HashMap<Pid, u64>,
}

impl Server for NumberServer {
    type Args = Arc<Tally>;
    type Call = (Pid, u64, String);
    type Reply = Self::Call;
    type Cast = ();

    async fn init(tally: Arc<Tally>, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self { tally, last_numbers: HashMap::new() })
    }

    async fn call(&mut self, request: Self::Call, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        let (from, number, _) = request;
        self.tally.lock().out_of_order += u64::from(self.last_numbers.insert(from, number) >= Some(number));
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
        let Ok(server) = setup.server(to) else { continue };
        let request =
            (inbox.context.pid(), number, if number % 2 == 0 { body.clone() } else { String::new() });
        let call = inbox.context.call_timeout::<NumberServer>(&server, request.clone(), deadline);
        let reply = inbox.tally.call(deadline, &CallError::Timeout, call).await;
        inbox.tally.lock().corrupt += u64::from(reply.is_ok_and(|reply| reply != request));
    }
}
