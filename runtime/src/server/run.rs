//! The server's process: a loop that handles one mailbox entry after the other.

use std::any::{Any, TypeId, type_name};
use std::sync::Arc;

use regatta_proto::reason::ExitReason;
use regatta_proto::signal::ReplyError;
use tokio::sync::oneshot;
use tracing::Instrument;

use super::local_call::{LocalCall, LocalCast, NoReply};
use super::reply::ReplyTo;
use super::{Next, Server, StartError, encoding, spans};
use crate::actor::cell::SUSPENDED;
use crate::actor::propagation::{CAUSE, Relation, Traced};
use crate::actor::refusals::Refusal;
use crate::actor::remote_request::RemoteRequest;
use crate::actor::typed_message::TypedMessage;
use crate::actor::{Context, Received, RegisterError, foreign, links};
use crate::sync::atomic::Ordering;

/// Reports the result of the start.
pub(super) type Started = oneshot::Sender<Result<(), StartError>>;

/// Makes a local server end, after it has handled the earlier entries of its mailbox.
pub(super) struct Stop(pub(super) ExitReason);

impl TypedMessage for Stop {
    fn bytes(&self) -> u64 {
        0
    }

    fn unanswered(&self, _: ReplyError) {}
}

/// The body of a server's process.
pub(super) async fn serve<S: Server>(
    mut ctx: Context,
    args: S::Args,
    name: Option<String>,
    started: Started,
) -> ExitReason {
    let (mut server, started) = match begin::<S>(&mut ctx, args, name).await {
        Ok(server) => (server, started),
        Err((error, reason)) => {
            // The parent gets the error. The link must not fire as well.
            if let Some(parent) = parent(&ctx) {
                links::unlink(ctx.cell(), parent);
            }
            ctx.ends();
            let _ignored = started.send(Err(error));
            return reason;
        }
    };
    let _ignored = started.send(Ok(()));
    let reason = loop {
        let entry = match server.idle_timeout() {
            None => Some(ctx.next().await),
            Some(timeout) => match ctx.next_timeout(timeout).await {
                // It was kept from receiving, which is not idleness.
                None if ctx.cell().has(SUSPENDED) || ctx.cell().depth() > 0 => Some(ctx.next().await),
                entry => entry,
            },
        };
        let next = match entry {
            Some(Ok(received)) => match exit_request(&ctx, &received) {
                Some(reason) => break reason,
                None => server.info(received, &mut ctx).await,
            },
            Some(Err(message)) => match Incoming::<S>::of(message.open(), &ctx) {
                Incoming::Call(_, caller) if drops(&caller, &ctx) => Next::Continue,
                Incoming::Call(request, caller) => server.call(request, caller, &mut ctx).await,
                Incoming::Cast(request) => server.cast(request, &mut ctx).await,
                Incoming::Traced(traced) => Box::pin(handle_traced(&mut server, traced, &mut ctx)).await,
                Incoming::Stop(reason) => Next::Stop(reason),
                Incoming::Refused => Next::Continue,
            },
            None => server.idle(&mut ctx).await,
        };
        if let Next::Stop(reason) = next {
            break reason;
        }
    };
    ctx.ends();
    server.terminate(&reason, &mut ctx).await;
    reason
}

/// Handles a call or cast in its span.
async fn handle_traced<S: Server>(server: &mut S, traced: Arc<Traced>, ctx: &mut Context) -> Next {
    let Traced { cause, request } = Arc::into_inner(traced).expect("only the mailbox had it");
    let incoming = Incoming::<S>::of(request, ctx);
    let relation = if matches!(incoming, Incoming::Cast(_)) { Relation::Message } else { Relation::Call };
    let span = spans::handler(ctx, spans::name_of::<S>(), &cause, relation);

    let handler = async {
        match incoming {
            Incoming::Call(request, caller) if !drops(&caller, ctx) => {
                server.call(request, caller, ctx).await
            }
            Incoming::Cast(request) => server.cast(request, ctx).await,
            _ => Next::Continue,
        }
    };
    CAUSE.scope(cause, handler).instrument(span).await
}

/// Whether the server drops a call because its caller has given up. That is counted.
#[inline(always)]
fn drops<S: Server>(caller: &ReplyTo<S>, ctx: &Context) -> bool {
    let is_dropped = S::DROPS_ABANDONED_CALLS && !caller.is_waiting();
    if is_dropped {
        ctx.runtime().inner.drops.abandoned.fetch_add(1, Ordering::Relaxed);
    }
    is_dropped
}

/// Registers the name and creates the server. The name comes first, so that a server whose name is taken does
/// nothing else.
async fn begin<S: Server>(
    ctx: &mut Context,
    args: S::Args,
    name: Option<String>,
) -> Result<S, (StartError, ExitReason)> {
    if let Some(name) = name {
        ctx.register(name).map_err(|error| {
            let error = match error {
                RegisterError::Taken { by } => StartError::Taken { by },
                RegisterError::BadName => StartError::BadName,
                RegisterError::NoProc => StartError::Init(ExitReason::NoProc),
            };
            let reason = ExitReason::custom(error.to_string());
            (error, reason)
        })?;
    }
    let made = foreign::catch_async(S::init(args, ctx)).await;
    made.map_err(ExitReason::Panic)
        .and_then(|made| made)
        .map_err(|reason| (StartError::Init(reason.clone()), reason))
}

/// The reason of an exit signal from the parent or the node, which ends the server.
fn exit_request(ctx: &Context, received: &Received) -> Option<ExitReason> {
    match received {
        Received::Exit { from, reason } if from.serial() == 0 || Some(*from) == parent(ctx) => {
            Some(reason.clone())
        }
        _ => None,
    }
}

fn parent(ctx: &Context) -> Option<regatta_proto::id::Pid> {
    ctx.runtime().parent(ctx.cell())
}

/// A typed message that was opened.
enum Incoming<S: Server> {
    Call(S::Call, ReplyTo<S>),
    Cast(S::Cast),
    /// A call or cast within a distributed trace.
    Traced(Arc<Traced>),
    Stop(ExitReason),
    /// Refused: the bytes are not a request, or it is for a server of another type.
    Refused,
}

impl<S: Server> Incoming<S> {
    #[inline(always)]
    fn of(message: Arc<dyn TypedMessage>, ctx: &Context) -> Self {
        let kind = <dyn Any>::type_id(&*message);

        if kind == TypeId::of::<LocalCall<S>>() {
            Self::call(downcast(message))
        } else if kind == TypeId::of::<LocalCast<S>>() {
            downcast::<LocalCast<S>>(message).request().map_or(Self::Refused, Self::Cast)
        } else if kind == TypeId::of::<RemoteRequest>() {
            Self::remote(downcast(message))
        } else if kind == TypeId::of::<Traced>() {
            Self::Traced(downcast(message))
        } else if kind == TypeId::of::<Stop>() {
            Self::Stop(downcast::<Stop>(message).0.clone())
        } else {
            refuse_other_type(&*message, ctx, type_name::<S>());
            Self::Refused
        }
    }

    #[inline(always)]
    fn call(call: Arc<LocalCall<S>>) -> Self {
        match call.request() {
            Some(request) => Self::Call(request, ReplyTo::local(call)),
            None => {
                call.reply(Err(NoReply { why: ReplyError::NoReply, panicking: false }));
                Self::Refused
            }
        }
    }

    #[inline(always)]
    fn remote(request: Arc<RemoteRequest>) -> Self {
        if request.is_call() {
            encoding::request::<S, _>(&request)
                .map_or(Self::Refused, |call| Self::Call(call, ReplyTo::remote(request)))
        } else {
            encoding::request::<S, _>(&request).map_or(Self::Refused, Self::Cast)
        }
    }
}

fn downcast<T: TypedMessage>(message: Arc<dyn Any + Send + Sync>) -> Arc<T> {
    message.downcast().expect("its type was checked")
}

/// Refuses a local request that is meant for a server of another type.
#[cold]
fn refuse_other_type(message: &dyn TypedMessage, ctx: &Context, server: &str) {
    // Only a call names its sender.
    let caller = message.summary().from;
    let what = Refusal::of_request(caller.is_some());
    let sender = caller.unwrap_or_else(|| ctx.runtime().node_pid());
    ctx.runtime().refused(what, Some(server), ctx.pid(), sender, "it is meant for a server of another type");
    message.unanswered(ReplyError::NoServer);
}
