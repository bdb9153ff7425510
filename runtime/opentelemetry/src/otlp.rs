//! The subscriber of a service: its log, and an exporter if the environment asks for one.

use opentelemetry::Key;
use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::SpanExporter;
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::SdkTracerProvider;
use regatta::Runtime;
use thiserror::Error;
use tracing_subscriber::filter::{LevelFilter, filter_fn};
use tracing_subscriber::prelude::*;

use crate::OpenTelemetry;

/// The log of a program, and the export of its spans. Dropping it sends the last ones, and blocks for up to 5 s.
///
/// ```
/// # fn main() -> Result<(), regatta_opentelemetry::TelemetryError> {
/// let telemetry = regatta_opentelemetry::Telemetry::init("shop")?;
/// let runtime = telemetry.runtime();
/// # Ok(()) }
/// ```
#[derive(Debug)]
#[must_use = "dropping it ends the export"]
pub struct Telemetry(Option<SdkTracerProvider>);

/// Why [`Telemetry::init`] has failed. It has installed nothing.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TelemetryError {
    /// A variable asks for something other than OTLP over plain HTTP.
    #[error("{variable} must {expected}; for other exporters, add your own layer and call `set_propagator`")]
    Unsupported {
        /// Its name.
        variable: &'static str,
        /// What its value must be.
        expected: &'static str,
    },
    /// The exporter refuses its settings, for this reason.
    #[error("the OTLP exporter cannot start: {0}")]
    Exporter(String),
    /// The program has a global subscriber already.
    #[error("a subscriber of `tracing` is already installed; add a layer to that, and call `set_propagator`")]
    AlreadyInstalled,
}

impl Telemetry {
    /// Installs the global subscriber. It logs from the level `INFO` on to standard output.
    ///
    /// With `OTEL_EXPORTER_OTLP_ENDPOINT`, `OTEL_EXPORTER_OTLP_TRACES_ENDPOINT` or `OTEL_TRACES_EXPORTER=otlp`, it also
    /// exports spans as protobuf over plain HTTP. `service` is the default of `OTEL_SERVICE_NAME`. The SDK reads the
    /// variables for sampling, batches, headers and resources.
    /// `OTEL_SDK_DISABLED=true` or `OTEL_TRACES_EXPORTER=none` switches the export off, even if an address is set.
    ///
    /// # Errors
    /// [`TelemetryError`]. A collector that is away is no error: its spans are dropped, and the log says so.
    pub fn init(service: &str) -> Result<Self, TelemetryError> {
        // The SDK warns of wrong variables while it is built, which is before the subscriber that needs it exists.
        let early_log =
            tracing_subscriber::registry().with(tracing_subscriber::fmt::layer()).with(LevelFilter::WARN);
        let provider = tracing::subscriber::with_default(early_log, || {
            wants_export(|name| std::env::var(name).ok())?.then(|| provider(service)).transpose()
        })?;

        let spans = provider.as_ref().map(|provider| {
            tracing_opentelemetry::layer()
                .with_tracer(provider.tracer("regatta"))
                .with_location(false)
                .with_threads(false)
                // Log lines may quote a request.
                .with_filter(filter_fn(|what| what.is_span()))
        });

        let subscriber = tracing_subscriber::registry()
            .with(spans)
            .with(tracing_subscriber::fmt::layer())
            .with(LevelFilter::INFO);
        tracing::subscriber::set_global_default(subscriber).map_err(|_| TelemetryError::AlreadyInstalled)?;
        Ok(Self(provider))
    }

    /// Whether spans are exported.
    #[must_use]
    pub const fn is_exporting(&self) -> bool {
        self.0.is_some()
    }

    /// A new runtime, which has the [propagator](OpenTelemetry) if spans are exported.
    #[must_use]
    pub fn runtime(&self) -> Runtime {
        let runtime = Runtime::new();
        if self.is_exporting() {
            runtime.set_propagator(OpenTelemetry);
        }
        runtime
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        if let Some(Err(error)) = self.0.as_ref().map(SdkTracerProvider::shutdown) {
            tracing::warn!("the last spans may not have been exported: {error}");
        }
    }
}

fn provider(service: &str) -> Result<SdkTracerProvider, TelemetryError> {
    let exporter = SpanExporter::builder().with_http().build();
    let exporter = exporter.map_err(|error| TelemetryError::Exporter(error.to_string()))?;

    let mut resource = Resource::builder().build();
    if resource.get(&Key::new("service.name")).is_none_or(|name| name.as_str().starts_with("unknown_service"))
    {
        resource = Resource::builder().with_service_name(service.to_owned()).build();
    }
    Ok(SdkTracerProvider::builder().with_resource(resource).with_batch_exporter(exporter).build())
}

/// Reads the variables that the SDK ignores, and refuses those with which every export would fail.
fn wants_export(read: impl Fn(&str) -> Option<String>) -> Result<bool, TelemetryError> {
    let first_of = |names: &[&'static str]| {
        let mut set = names.iter().filter_map(|name| Some((*name, read(name)?.trim().to_lowercase())));
        set.find(|(_, value)| !value.is_empty())
    };
    let exporter = first_of(&["OTEL_TRACES_EXPORTER"]);
    let endpoint = first_of(&["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"]);
    let protocol = first_of(&["OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL"]);
    if first_of(&["OTEL_SDK_DISABLED"]).is_some_and(|(_, value)| value == "true") {
        return Ok(false);
    }

    let refuse = |variable, expected| Err(TelemetryError::Unsupported { variable, expected });
    match (exporter, endpoint, protocol) {
        (None, None, _) => Ok(false),
        (Some((_, exporter)), ..) if exporter == "none" => Ok(false),
        (Some((variable, exporter)), ..) if exporter != "otlp" => refuse(variable, "be `otlp` or `none`"),
        (_, Some((variable, url)), _) if !url.starts_with("http://") => {
            refuse(variable, "begin with `http://`, as in `http://localhost:4318`")
        }
        (.., Some((variable, protocol))) if protocol != "http/protobuf" => {
            refuse(variable, "be `http/protobuf`")
        }
        _ => {
            let compression =
                first_of(&["OTEL_EXPORTER_OTLP_TRACES_COMPRESSION", "OTEL_EXPORTER_OTLP_COMPRESSION"]);
            if let Some((variable, _)) = compression.filter(|(_, method)| method != "none") {
                tracing::warn!(variable, "spans are exported without compression, which this build lacks");
            }
            Ok(true)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variables_switch_the_export_on_and_off_and_a_hopeless_one_is_named() {
        for (variables, expected) in [
            ("", Ok(false)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=", Ok(false)),
            ("OTEL_EXPORTER_OTLP_PROTOCOL=grpc", Ok(false)),
            ("OTEL_TRACES_EXPORTER=OTLP", Ok(true)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=http://a", Ok(true)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=https://a OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://a", Ok(true)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=http://a OTEL_SDK_DISABLED=True", Ok(false)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=http://a OTEL_TRACES_EXPORTER=none", Ok(false)),
            ("OTEL_EXPORTER_OTLP_ENDPOINT=a:4318", Err("OTEL_EXPORTER_OTLP_ENDPOINT")),
            ("OTEL_TRACES_EXPORTER=zipkin", Err("OTEL_TRACES_EXPORTER")),
            (
                "OTEL_TRACES_EXPORTER=otlp OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
                Err("OTEL_EXPORTER_OTLP_PROTOCOL"),
            ),
        ] {
            let read = |name: &str| {
                variables
                    .split(' ')
                    .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
                    .map(str::to_owned)
            };
            let found = wants_export(read).map_err(|error| match error {
                TelemetryError::Unsupported { variable, .. } => variable,
                other => panic!("{other}"),
            });
            assert_eq!(found, expected, "{variables}");
        }
    }
}
