//! The spans of calls, casts and timers in a distributed trace. Nothing here runs without a propagator.

use std::any::type_name;

use regatta_proto::wire::trace_context::TraceContext;
use tracing::field::Empty;
use tracing::{Span, info_span};

use super::{CallError, Server};
use crate::actor::propagation::{Relation, TARGET};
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
    pub(super) fn failed(&self, error: &CallError) {
        self.span.record("otel.status_code", "error");
        self.span.record("error.type", error.failure().name());
    }
}

/// The name of a server with spans.
pub(super) fn name_of<S: Server>() -> Option<&'static str> {
    S::HAS_SPANS.then(type_name::<S>)
}

/// The span around the handler of a call or cast.
pub(super) fn handler(ctx: &Context, server: Option<&str>, cause: &TraceContext, relation: Relation) -> Span {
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
