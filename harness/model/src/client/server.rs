//! A typed server that treats each call as the call says.

use std::time::Duration;

use regatta::{Context, ExitReason, Next, Received, ReplyTo, Server};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::payload;
use super::stage::Stage;
use crate::trace::{Ending, Entry, Handling, OpId, SLOW_MS};

pub(super) struct Desk(Stage);

/// A call or a cast. The reply to a call is the call.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Request {
    pub(super) op: OpId,
    pub(super) bytes: usize,
    pub(super) text: String,
    pub(super) then: Handling,
}

impl Desk {
    fn record(&self, request: &Request, context: &Context) {
        if request.text != payload::text(request.op, request.bytes) {
            self.0.wrong(payload::WHOLE, format!("the request {} has changed", request.op));
        }
        self.0.got(context.pid(), Entry::Message { op: request.op, picked: false });
    }
}

impl Server for Desk {
    type Args = Stage;
    type Call = Request;
    type Reply = Request;
    type Cast = Request;

    async fn init(stage: Stage, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(stage))
    }

    async fn call(&mut self, request: Request, caller: ReplyTo<Self>, context: &mut Context) -> Next {
        self.record(&request, context);

        let op = request.op;
        let then = request.then;
        let slowly = |caller: ReplyTo<Self>, request| async move {
            sleep(Duration::from_millis(SLOW_MS)).await;
            caller.reply(request);
        };
        match then {
            Handling::Reply | Handling::Stop => caller.reply(request),
            Handling::Slow => slowly(caller, request).await,
            Handling::Late => drop(context.runtime().spawn(|_| slowly(caller, request))),
            Handling::Forget => drop(caller),
            Handling::Panic => std::panic::resume_unwind(Box::new(format!("panic {op}"))),
        }
        if then == Handling::Stop { Next::Stop(Ending::Error.reason(op)) } else { Next::Continue }
    }

    async fn cast(&mut self, request: Request, context: &mut Context) -> Next {
        self.record(&request, context);
        Next::Continue
    }

    async fn info(&mut self, received: Received, context: &mut Context) -> Next {
        payload::record(&self.0, context.pid(), received, false);
        Next::Continue
    }

    async fn terminate(&mut self, reason: &ExitReason, context: &mut Context) {
        self.0.got(context.pid(), Entry::Terminate { reason: reason.clone() });
    }
}
