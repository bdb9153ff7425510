//! The spans of calls, casts and timers in a distributed trace.

use std::any::type_name;
use std::pin::Pin;
use std::task::{Context as Poller, Poll};

use pin_project_lite::pin_project;
use regatta_proto::wire::trace_context::TraceContext;
use tracing::field::Empty;
use tracing::{Span, info_span};

use super::{CallError, Server};
use crate::actor::message_kind::MessageKind;
use crate::actor::propagation::{CAUSE, Relation, TARGET, Traced};
use crate::actor::{Context, Runtime};

/// The caller's side of a call. Its span ends when this is dropped.
pub(super) struct CallSpan {
    span: Span,
    /// What the request carries.
    pub(super) context: TraceContext,
}

impl CallSpan {
    /// `None` outside of a trace. Boxed, because the future of every call has room for it.
    #[inline(always)]
    pub(super) fn begin<S: Server>(rt: &Runtime) -> Option<Box<Self>> {
        Some(Self::below(rt.trace_context()?, rt, name_of::<S>()))
    }

    #[cold]
    fn below(parent: TraceContext, rt: &Runtime, server: Option<&str>) -> Box<Self> {
        let Some(server) = server.map(short) else {
            return Box::new(Self { span: Span::none(), context: parent });
        };
        let span = info_span!(
            target: TARGET,
            "call",
            otel.name = format_args!("call {server}"),
            otel.kind = "client",
            otel.status_code = Empty,
            "error.type" = Empty,
        );
        // The parent is not the current span if the caller is a server without spans.
        rt.continue_trace(&span, &parent, Relation::Call);

        let own = rt.propagator().and_then(|propagator| propagator.context_of(&span));
        Box::new(Self { span, context: own.unwrap_or(parent) })
    }

    /// The text of an error may quote a request, so only its kind is recorded.
    #[cold]
    pub(super) fn end(self, error: Option<&CallError>) {
        if let Some(error) = error {
            self.span.record("otel.status_code", "error");
            self.span.record("error.type", error.failure().name());
        }
    }
}

/// The name of a server with spans.
pub(super) fn name_of<S: Server>() -> Option<&'static str> {
    S::HAS_SPANS.then(type_name::<S>)
}

/// The server's side of a call or cast. Its span ends when this is dropped.
pub(super) struct HandlerSpan {
    span: Span,
    /// While it is entered, this is the cause that was current before.
    cause: Option<TraceContext>,
}

impl HandlerSpan {
    #[cold]
    pub(super) fn begin(
        ctx: &Context,
        server: Option<&str>,
        Traced { cause, request }: &Traced,
    ) -> Box<Self> {
        let is_cast = matches!(request.summary().kind, MessageKind::Cast);
        let relation = if is_cast { Relation::Message } else { Relation::Call };
        Box::new(Self { span: handler(ctx, server, cause, relation), cause: Some(cause.clone()) })
    }

    #[cold]
    fn enter(&mut self) {
        self.span.with_subscriber(|(id, subscriber)| subscriber.enter(id));
        self.cause = CAUSE.replace(self.cause.take());
    }

    #[cold]
    fn exit(&mut self) {
        self.cause = CAUSE.replace(self.cause.take());
        self.span.with_subscriber(|(id, subscriber)| subscriber.exit(id));
    }
}

/// Exits a span when it is dropped, also in a panic.
struct Entered<'a>(Option<&'a mut HandlerSpan>);

impl Drop for Entered<'_> {
    #[inline(always)]
    fn drop(&mut self) {
        // If the compiler knew this from the entry, it would poll the handler in two places, and inline it in neither.
        if let Some(span) = std::hint::black_box(self.0.take()) {
            span.exit();
        }
    }
}

pin_project! {
    /// A handler, with its span if it has one.
    pub(super) struct InSpan<'a, F> {
        span: Option<&'a mut HandlerSpan>,
        #[pin]
        handler: F,
    }
}

impl<'a, F> InSpan<'a, F> {
    #[inline(always)]
    pub(super) const fn new(span: Option<&'a mut HandlerSpan>, handler: F) -> Self {
        Self { span, handler }
    }
}

impl<F: Future> Future for InSpan<'_, F> {
    type Output = F::Output;

    #[inline(always)]
    fn poll(self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<F::Output> {
        let this = self.project();
        if let Some(span) = this.span {
            span.enter();
        }
        let _entered = Entered(this.span.as_deref_mut());
        this.handler.poll(poller)
    }
}

fn handler(ctx: &Context, server: Option<&str>, cause: &TraceContext, relation: Relation) -> Span {
    let Some(server) = server.map(short) else { return Span::none() };
    let node = ctx.runtime().node_of(ctx.pid());
    let span = info_span!(
        target: TARGET,
        parent: None,
        "handle",
        otel.name = format_args!("handle {server}"),
        otel.kind = if relation == Relation::Call { "server" } else { "consumer" },
        regatta.node = node.as_ref().map(|node| node.as_str()),
        regatta.pid = %ctx.pid(),
        trace_id = Empty,
    );
    ctx.runtime().continue_trace(&span, cause, relation);
    span
}

/// The span in which a timer casts. `cause` is the context in which it was set.
pub(super) fn timer(rt: &Runtime, server: Option<&str>, cause: Option<&TraceContext>) -> Option<Span> {
    // A new trace is sampled anew, and would link to a span that was never recorded.
    let cause = cause.filter(|cause| cause.is_sampled())?;
    let server = short(server?);
    let span = info_span!(target: TARGET, parent: None, "timer", otel.name = format_args!("timer {server}"));
    rt.continue_trace(&span, cause, Relation::Timer);
    Some(span)
}

/// The name of a type without its path and its parameters.
fn short(name: &str) -> &str {
    let path = name.split_once('<').map_or(name, |(path, _)| path);
    path.rsplit_once("::").map_or(path, |(_, name)| name)
}
