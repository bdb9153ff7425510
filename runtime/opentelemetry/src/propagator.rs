//! Translates between Regatta's trace contexts and those of OpenTelemetry.

use opentelemetry::Context;
use opentelemetry::trace::{SpanContext, TraceContextExt, TraceFlags};
use regatta::telemetry::{Propagator, TraceContext};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// The [`Propagator`] for a subscriber with a layer of `tracing-opentelemetry`. Baggage is not passed on.
#[derive(Debug, Clone, Copy, Default)]
pub struct OpenTelemetry;

impl Propagator for OpenTelemetry {
    fn context_of(&self, span: &Span) -> Option<TraceContext> {
        // A filter may hide the span from the layer. The nearest span that the layer sees is then current.
        exported(&span.context()).or_else(|| Context::map_current(exported))
    }

    fn set_parent(&self, span: &Span, parent: &TraceContext) {
        let _filtered = span.set_parent(Context::new().with_remote_span_context(imported(parent)));
    }

    fn add_link(&self, span: &Span, cause: &TraceContext) {
        span.add_link(imported(cause));
    }
}

fn exported(context: &Context) -> Option<TraceContext> {
    let span = context.span();
    let span = Some(span.span_context()).filter(|span| span.is_valid())?;
    TraceContext::new(
        u128::from_be_bytes(span.trace_id().to_bytes()),
        u64::from_be_bytes(span.span_id().to_bytes()),
        span.trace_flags().to_u8(),
        &span.trace_state().header(),
    )
}

fn imported(context: &TraceContext) -> SpanContext {
    // As the W3C asks, a state that cannot be parsed does not end the trace.
    let state = context.state().parse().unwrap_or_default();
    let is_remote = true;
    SpanContext::new(
        context.trace_id().into(),
        context.span_id().into(),
        TraceFlags::new(context.flags()),
        is_remote,
        state,
    )
}
