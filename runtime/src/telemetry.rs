//! Distributed traces: the `tracing` span of a caller goes on in the server, on any node.
//!
//! `tracing` has no ids that other programs understand. A [`Propagator`] supplies them, and the crate
//! `regatta-opentelemetry` has the one for OpenTelemetry. Give it to [`Runtime::set_propagator`](crate::Runtime::set_propagator)
//! on each node.
//!
//! | Within a trace | Spans |
//! |---|---|
//! | a call | `call` for as long as the caller waits, and its child `handle` around the handler |
//! | a cast | `handle`, a child of the sender's span that also links to it |
//! | a cast by a timer | `timer`, which begins a new trace and links to the span that has set it; then as a cast |
//!
//! The spans have the level `INFO` and the target [`TARGET`]. They hold no request, reply or error text. Requests outside of
//! a trace get none. A timer gets a span only if the trace that set it was sampled. Failed calls, commits, effects and
//! handlers of entities have the status `error`. The spans of durable messages and effects are children of the span that
//! caused them, and also link to it.
//!
//! | Field | Value |
//! |---|---|
//! | `regatta.node` | the node on which the handler runs |
//! | `regatta.pid` | the pid of the server |
//! | `regatta.key` | the key of the entity |
//! | `regatta.timer` | the name of the entity's timer |
//! | `error.type` | why a call failed, such as `timeout` or `no_reply` |
//! | `trace_id` | the id of the trace, so that it appears in the handler's log lines |
//!
//! A handler's span covers only the handler's future. If a handler is a plain `fn` that returns a future, the code
//! before the future runs outside of the span. A delayed cast to a server without spans starts no trace.

pub use regatta_proto::wire::trace_context::TraceContext;

pub use crate::actor::propagation::{Propagator, Relation, TARGET};
