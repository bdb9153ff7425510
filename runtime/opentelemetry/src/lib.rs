//! OpenTelemetry for Regatta: one trace from an HTTP request through every node.
//!
//! If your program has a layer of `tracing-opentelemetry` 0.34, one line on each node and client is enough:
//!
//! ```
//! let runtime = regatta::Runtime::new();
//! runtime.set_propagator(regatta_opentelemetry::OpenTelemetry);
//! ```
//!
//! Otherwise `Telemetry`, with the feature `otlp`, sets up the log and an exporter from the usual `OTEL_*` variables. The
//! feature `axum` adds a span for each HTTP request. [`regatta::telemetry`] describes the spans.

#[cfg(feature = "axum")]
mod http;
#[cfg(feature = "otlp")]
mod otlp;
mod propagator;

#[cfg(feature = "otlp")]
pub use otlp::{Telemetry, TelemetryError};
pub use propagator::OpenTelemetry;
