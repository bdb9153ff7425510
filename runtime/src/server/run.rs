//! The server's process: a loop that handles one mailbox entry after the other.

use std::any::{Any, TypeId, type_name};
use std::sync::Arc;
use std::time::Duration;

use regatta_proto::reason::ExitReason;
use regatta_proto::signal::ReplyError;
use tokio::sync::oneshot;

use super::local_call::{LocalCall, LocalCast, NoReply};
use super::reply::ReplyTo;
use super::spans::{self, HandlerSpan, InSpan};
use super::starting::{StartFailure, Wait};
use super::{Next, Server, StartError, encoding, global};
use crate::actor::cell::{HAS_STARTED, IN_INIT, SUSPENDED, TAKES_NO_REQUESTS, WAS_REFUSED_A_NAME};
use crate::actor::propagation::Traced;
use crate::actor::refusals::Refusal;
use crate::actor::remote_request::RemoteRequest;
use crate::actor::typed_message::{PendingMessage, Stop, TypedMessage};
use crate::actor::{Context, Received, RegisterError, foreign, links};
use crate::sync::atomic::Ordering;

/// Reports the result of the start.
type Started = oneshot::Sender<Result<(), StartFailure>>;

/// The names that a server has yet to register.
pub(super) struct Names {
    pub(super) local: Option<String>,
    pub(super) global: Option<String>,
}

/// The body of a server's process.
pub(super) async fn serve<S: Server>(
    mut ctx: Context,
    args: S::Args,
    names: Names,
    started: Started,
) -> ExitReason {
    let mut server = match begin::<S>(&mut ctx, args, names).await {
        Ok(server) => server,
        Err(failure) => return fail(&mut ctx, failure, started),
    };
    ctx.cell().set(HAS_STARTED);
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
        let mut span = None;
        let next = match entry {
            Some(Ok(received)) => match exit_request(&ctx, &received) {
                Some(reason) => {
                    // The request to stop follows the signal, and must not count as unread.
                    if ctx.cell().has(TAKES_NO_REQUESTS) && ctx.cell().depth() == 1 {
                        drop(ctx.next_timeout(Duration::ZERO).await);
                    }
                    break reason;
                }
                None => server.info(received, &mut ctx).await,
            },
            Some(Err(message)) => match Incoming::<S>::of(message, &ctx, &mut span) {
                Incoming::Call(_, caller) if S::DROPS_ABANDONED_CALLS && !caller.is_waiting() => {
                    ctx.runtime().inner.drops.abandoned.fetch_add(1, Ordering::Relaxed);
                    Next::Continue
                }
                Incoming::Call(request, caller) => {
                    InSpan::new(span.as_deref_mut(), server.call(request, caller, &mut ctx)).await
                }
                Incoming::Cast(request) => {
                    InSpan::new(span.as_deref_mut(), server.cast(request, &mut ctx)).await
                }
                Incoming::Stop(reason) => Next::Stop(reason),
                Incoming::Refused => Next::Continue,
            },
            None => server.idle(&mut ctx).await,
        };
        // Cheaper than dropping the option, which is a call.
        if let Some(span) = span {
            drop(span);
        }
        if let Next::Stop(reason) = next {
            break reason;
        }
    };
    ctx.ends();
    // A caller must know that the server has not seen its request, and a child must not wait for it.
    ctx.cell().set(TAKES_NO_REQUESTS);
    server.terminate(&reason, &mut ctx).await;
    if matches!(reason, ExitReason::Shutdown | ExitReason::NoConnection) || reason.is_name_lost() {
        Box::pin(ctx.runtime().stop_linked_servers(ctx.cell())).await;
    }
    reason
}

/// Registers the names and creates the server. The names come first, so that a server whose name is taken does
/// nothing else.
async fn begin<S: Server>(ctx: &mut Context, args: S::Args, names: Names) -> Result<S, StartFailure> {
    let is_global = names.global.is_some();
    if let Some(name) = names.global {
        global::register(ctx, name).await?;
    }
    if let Some(name) = names.local {
        ctx.register(&name).map_err(|error| match error {
            // A caller would take that process for the holder of the global name.
            RegisterError::Taken { by } if is_global => {
                StartError::Init(ExitReason::custom(format!("the local name `{name}` is taken by {by}")))
            }
            RegisterError::Taken { by } => StartError::Taken { by },
            RegisterError::BadName => StartError::BadName,
            RegisterError::NoProc => StartError::Init(ExitReason::NoProc),
        })?;
    }

    ctx.cell().set(IN_INIT);
    let made = foreign::catch_async(S::init(args, ctx)).await;
    ctx.cell().clear(IN_INIT);
    Ok(made.map_err(ExitReason::Panic).flatten().map_err(StartError::Init)?)
}

/// Reports a failed start, and returns the exit reason.
fn fail(ctx: &mut Context, mut failure: StartFailure, started: Started) -> ExitReason {
    if ctx.cell().has(WAS_REFUSED_A_NAME) {
        failure.wait = failure.wait.max(Wait::Bounded);
    }
    // A local parent gets the error, so the link must not fire as well. A remote parent may have only the link.
    if let Some(parent) = parent(ctx).filter(|parent| ctx.runtime().is_here(*parent)) {
        links::unlink(ctx.cell(), parent);
        // If the parent's start fails in turn, as a supervisor's does, that has the same cause.
        if failure.wait == Wait::Bounded {
            ctx.runtime().note_refused_name(parent);
        }
    }

    let reason = match &failure.error {
        StartError::Init(reason) => reason.clone(),
        error => ExitReason::custom(error.to_string()),
    };
    ctx.ends();
    let _ignored = started.send(Err(failure));
    reason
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
    Stop(ExitReason),
    /// Refused: the bytes are not a request, or it is for a server of another type.
    Refused,
}

impl<S: Server> Incoming<S> {
    /// Sets `span` if the message belongs to a distributed trace.
    fn of(message: PendingMessage, ctx: &Context, span: &mut Option<Box<HandlerSpan>>) -> Self {
        let mut message: Arc<dyn TypedMessage> = message.open();
        let mut kind = <dyn Any>::type_id(&*message);
        if kind == TypeId::of::<Traced>() {
            let traced = downcast::<Traced>(message);
            *span = Some(HandlerSpan::begin(ctx, spans::name_of::<S>(), &traced));
            message = traced.request.clone();
            kind = <dyn Any>::type_id(&*message);
        }

        if kind == TypeId::of::<LocalCall<S>>() {
            Self::call(downcast(message))
        } else if kind == TypeId::of::<LocalCast<S>>() {
            downcast::<LocalCast<S>>(message).request().map_or(Self::Refused, Self::Cast)
        } else if kind == TypeId::of::<RemoteRequest>() {
            Self::remote(downcast(message))
        } else if kind == TypeId::of::<Stop>() {
            Self::Stop(downcast::<Stop>(message).0.clone())
        } else {
            refuse_other_type(&*message, ctx, type_name::<S>());
            Self::Refused
        }
    }

    fn call(call: Arc<LocalCall<S>>) -> Self {
        match call.request() {
            Some(request) => Self::Call(request, ReplyTo::local(call)),
            None => {
                call.reply(Err(NoReply { why: ReplyError::NoReply, panicking: false }));
                Self::Refused
            }
        }
    }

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
