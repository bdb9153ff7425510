//! How the context of a distributed trace gets from a span into a typed message, and into the next span.

use std::cell::RefCell;
use std::sync::Arc;

use regatta_proto::signal::ReplyError;
use regatta_proto::wire::trace_context::TraceContext;
use tracing::Span;

use super::message_kind::Summary;
use super::runtime::Runtime;
use super::typed_message::TypedMessage;

/// Translates between the spans of a `tracing` subscriber and [`TraceContext`]s.
pub trait Propagator: Send + Sync + 'static {
    /// The context of a span that is current, or a new child of the current one. `None` if it belongs to no trace.
    fn context_of(&self, span: &Span) -> Option<TraceContext>;

    /// Makes a new span, which has not been entered, a child of `parent`.
    fn set_parent(&self, span: &Span, parent: &TraceContext);

    /// Links a new span to its cause.
    fn add_link(&self, span: &Span, cause: &TraceContext);
}

/// How a span follows from its cause.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Relation {
    /// The cause waits for it. The span is its child.
    Call,
    /// The cause does not wait. The span is its child, and links to it.
    Message,
    /// It may come days later, or repeat without end. The span begins a new trace, and links to the cause.
    Timer,
}

/// # Distributed traces
impl Runtime {
    /// Switches [distributed traces](crate::telemetry) on. Returns `false`, and changes nothing, if the runtime has a
    /// propagator already.
    pub fn set_propagator(&self, propagator: impl Propagator) -> bool {
        self.inner.propagator.set(Box::new(propagator)).is_ok()
    }

    /// The context that a call or cast from here would carry. `None` outside of a trace, and without a propagator.
    ///
    /// Plain messages and the events of topics carry none. Put this into one, and give it to
    /// [`continue_trace`](Self::continue_trace) at the receiver.
    ///
    /// A context adds 28 bytes to a request, and up to 512 more for `tracestate`. They count towards the mailbox's
    /// limit. The context that an entity stores with a durable message, effect or timer does not count towards
    /// `state_bytes_max`, and releases without tracing ignore it.
    #[inline(always)]
    #[must_use]
    pub fn trace_context(&self) -> Option<TraceContext> {
        current_context(self.propagator()?)
    }

    /// Relates a span to its cause, and fills in its field `trace_id` if it has one. Create the span with `parent: None`,
    /// and do not enter it before. Without a propagator, this does nothing.
    ///
    /// ```
    /// use regatta::telemetry::{Relation, TraceContext};
    ///
    /// fn print_invoice(runtime: &regatta::Runtime, cause: &TraceContext) {
    ///     let span = tracing::info_span!(parent: None, "invoice");
    ///     runtime.continue_trace(&span, cause, Relation::Message);
    ///     span.in_scope(|| tracing::info!("printed"));
    /// }
    /// ```
    pub fn continue_trace(&self, span: &Span, cause: &TraceContext, relation: Relation) {
        let Some(propagator) = self.propagator() else { return };
        if relation != Relation::Timer {
            propagator.set_parent(span, cause);
        }
        if relation != Relation::Call {
            propagator.add_link(span, cause);
        }

        let trace =
            if relation == Relation::Timer { propagator.context_of(span) } else { Some(cause.clone()) };
        if let Some(trace) = trace {
            span.record("trace_id", format_args!("{:032x}", trace.trace_id()));
        }
    }

    #[inline(always)]
    pub(crate) fn propagator(&self) -> Option<&dyn Propagator> {
        self.inner.propagator.get().map(|propagator| &**propagator)
    }
}

#[cold]
fn current_context(propagator: &dyn Propagator) -> Option<TraceContext> {
    // The spans of the debug log, such as the one around each poll of a process, belong to no request.
    let span = Span::current();
    let is_of_log =
        span.metadata().is_some_and(|span| span.target() != TARGET && span.target().starts_with("regatta::"));

    let own = if is_of_log { None } else { propagator.context_of(&span) };
    own.or_else(|| CAUSE.try_with(|cause| cause.borrow().clone()).ok()?)
}

thread_local! {
    /// The context of the request whose handler is being polled. It is passed on where the handler has no span.
    pub(crate) static CAUSE: RefCell<Option<TraceContext>> = const { RefCell::new(None) };
}

/// A request with the context of its sender. As a wrapper, it makes other requests no larger.
pub(crate) struct Traced {
    pub(crate) cause: TraceContext,
    pub(crate) request: Arc<dyn TypedMessage>,
}

impl Traced {
    /// The request, wrapped if it has a cause.
    #[inline(always)]
    pub(crate) fn wrap(
        request: Arc<dyn TypedMessage>,
        cause: Option<&TraceContext>,
    ) -> Arc<dyn TypedMessage> {
        match cause {
            None => request,
            Some(cause) => Self::around(request, cause),
        }
    }

    #[cold]
    fn around(request: Arc<dyn TypedMessage>, cause: &TraceContext) -> Arc<dyn TypedMessage> {
        Arc::new(Self { cause: cause.clone(), request })
    }
}

impl TypedMessage for Traced {
    fn bytes(&self) -> u64 {
        self.request.bytes() + self.cause.wire_len() as u64
    }

    fn summary(&self) -> Summary<'_> {
        self.request.summary()
    }

    fn unanswered(&self, why: ReplyError) {
        self.request.unanswered(why);
    }
}

/// The target of the spans of servers and entities, for filters.
pub const TARGET: &str = "regatta::telemetry";
