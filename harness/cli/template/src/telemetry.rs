//! The log. With the feature `traces`, also a trace of each request, which `OTEL_*` configures.

#[cfg(feature = "traces")]
pub use regatta_opentelemetry::Telemetry;

/// Only logs. It has the same methods, so that `main` is the same with and without the feature.
#[cfg(not(feature = "traces"))]
pub struct Telemetry;

#[cfg(not(feature = "traces"))]
impl Telemetry {
    pub fn init(_service: &str) -> anyhow::Result<Self> {
        tracing_subscriber::fmt::init();
        Ok(Self)
    }

    pub fn runtime(&self) -> regatta::Runtime {
        regatta::Runtime::new()
    }

    pub fn trace(&self, routes: axum::Router) -> axum::Router {
        routes
    }
}
