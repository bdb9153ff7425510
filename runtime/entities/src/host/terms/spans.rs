//! The spans of handlers, commits and effects in a distributed trace.
//!
//! The servers of a host have no spans. So the context of a call passes through them, and is current when its job begins.

use regatta::telemetry::{Relation, TARGET, TraceContext};
use tracing::field::Empty;
use tracing::{Span, info_span};

use crate::host::Host;

/// What runs in a span.
#[derive(Clone, Copy)]
pub(crate) enum Activity<'a> {
    Call,
    /// The handler of a durable message, or of a reply.
    Message,
    /// With its name.
    Timer(&'a str),
    /// One attempt, with the name of the effect.
    Effect(&'a str),
}

/// The span of what the entity with this key does. It is disabled without a cause.
pub(crate) fn of(host: &Host, key: &str, activity: Activity<'_>, cause: Option<&TraceContext>) -> Span {
    let Some(cause) = cause else { return Span::none() };
    let (verb, subject, kind, relation) = match activity {
        Activity::Call => ("handle", host.kind, "server", Relation::Call),
        Activity::Message => ("receive", host.kind, "consumer", Relation::Message),
        Activity::Timer(_) => ("timer", host.kind, "internal", Relation::Timer),
        Activity::Effect(name) => ("effect", name, "consumer", Relation::Message),
    };

    let span = info_span!(
        target: TARGET,
        parent: None,
        "entity",
        otel.name = format_args!("{verb} {subject}"),
        otel.kind = kind,
        otel.status_code = Empty,
        regatta.node = host.node.name(),
        regatta.key = key,
        regatta.timer = if let Activity::Timer(name) = activity { Some(name) } else { None },
        trace_id = Empty,
    );
    host.runtime.continue_trace(&span, cause, relation);
    span
}

/// The span in which the outcome of the current call waits for the store.
pub(crate) fn commit(host: &Host) -> Option<Box<Span>> {
    host.runtime.trace_context()?;
    Some(Box::new(info_span!(target: TARGET, "commit", otel.status_code = Empty)))
}

/// Marks the current span as failed. The reason may quote a request or a state, so it is left to the log.
pub(crate) fn note_failure() {
    Span::current().record("otel.status_code", "error");
}
