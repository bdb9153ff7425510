//! The span of an HTTP request, with the names of OpenTelemetry's conventions.

use std::collections::HashMap;

use axum::Router;
use axum::extract::{MatchedPath, Request};
use axum::http::HeaderMap;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use opentelemetry::Context;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use tracing::field::Empty;
use tracing::{Instrument, info_span};
use tracing_opentelemetry::OpenTelemetrySpanExt;

use crate::Telemetry;

impl Telemetry {
    /// Gives each request to these routes a span, if spans are exported. The span continues the trace in the header
    /// `traceparent`, and ends with the head of the response. It has the method, the route and the status, but not the path.
    pub fn trace<S: Clone + Send + Sync + 'static>(&self, routes: Router<S>) -> Router<S> {
        if self.is_exporting() { routes.layer(from_fn(in_span)) } else { routes }
    }
}

async fn in_span(request: Request, next: Next) -> Response {
    let route = request.extensions().get().map(MatchedPath::as_str);
    // A client must not be able to make up names of spans.
    let method = METHODS.into_iter().find(|known| *known == request.method().as_str());
    let name = format!("{} {}", method.unwrap_or("HTTP"), route.unwrap_or_default());

    let span = info_span!(
        parent: None,
        "request",
        otel.name = name.trim_end(),
        otel.kind = "server",
        otel.status_code = Empty,
        http.request.method = method.unwrap_or("_OTHER"),
        http.route = route,
        http.response.status_code = Empty,
    );
    let _filtered = span.set_parent(parent_in(request.headers()));

    let response = next.run(request).instrument(span.clone()).await;
    span.record("http.response.status_code", i64::from(response.status().as_u16()));
    if response.status().is_server_error() {
        span.record("otel.status_code", "error");
    }
    response
}

fn parent_in(headers: &HeaderMap) -> Context {
    let joined = |name: &str| {
        let values: Vec<_> = headers.get_all(name).iter().filter_map(|value| value.to_str().ok()).collect();
        (name.to_owned(), values.join(","))
    };
    let carrier = HashMap::from(["traceparent", "tracestate"].map(joined));
    TraceContextPropagator::new().extract_with_context(&Context::new(), &carrier)
}

const METHODS: [&str; 9] = ["GET", "HEAD", "POST", "PUT", "DELETE", "CONNECT", "OPTIONS", "TRACE", "PATCH"];
