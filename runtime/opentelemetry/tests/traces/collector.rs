//! A receiver of OTLP over HTTP.

use std::time::Duration;

use axum::body::Bytes;
use axum::routing::{Router, post};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::Span;
use opentelemetry_proto::tonic::trace::v1::status::StatusCode;
use prost::Message;
use tokio::net::TcpListener;
use tokio::sync::watch;

pub(crate) struct Collector {
    pub(crate) url: String,
    spans: watch::Receiver<Spans>,
}

/// Each span with the name of its service.
#[derive(Debug, Default, Clone)]
pub(crate) struct Spans(pub(crate) Vec<(String, Span)>);

impl Collector {
    pub(crate) async fn start() -> Self {
        let (collected, spans) = watch::channel(Spans::default());
        let export = async move |body: Bytes| {
            for batch in ExportTraceServiceRequest::decode(body).expect("it is OTLP").resource_spans {
                let resource = batch.resource.expect("a resource");
                let service = text(&resource.attributes, "service.name").expect("a service");
                let new = batch.scope_spans.into_iter().flat_map(|scope| scope.spans);
                collected.send_modify(|spans| spans.0.extend(new.map(|span| (service.to_owned(), span))));
            }
        };

        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("it is bound"));
        tokio::spawn(axum::serve(listener, Router::new().route("/v1/traces", post(export))).into_future());
        Self { url, spans }
    }

    /// Waits until all spans together have this [outline](Spans::outline).
    pub(crate) async fn expect(&mut self, outline: &[&str]) -> Spans {
        let is_complete = |spans: &Spans| spans.outline() == outline;
        drop(tokio::time::timeout(Duration::from_secs(60), self.spans.wait_for(is_complete)).await);

        let spans = self.spans.borrow().clone();
        assert!(is_complete(&spans), "the spans are:\n{}", spans.outline().join("\n"));
        spans
    }
}

impl Spans {
    pub(crate) fn named(&self, name: &str) -> &(String, Span) {
        self.0.iter().find(|(_, span)| span.name == name).expect("a span has this name")
    }

    /// A line for each span, indented below its parent. Siblings are sorted by their lines.
    fn outline(&self) -> Vec<String> {
        self.below(None)
    }

    fn below(&self, parent: Option<&Span>) -> Vec<String> {
        let children = self.all().filter(|span| self.find(&span.trace_id, &span.parent_span_id) == parent);
        let tree = |span| {
            let indented = self.below(Some(span)).into_iter().map(|line| format!("  {line}"));
            [self.line(span)].into_iter().chain(indented).collect()
        };

        let mut trees: Vec<Vec<String>> = children.map(tree).collect();
        trees.sort();
        trees.concat()
    }

    fn line(&self, span: &Span) -> String {
        let mut parts = vec![span.name.clone()];
        parts.extend(text(&span.attributes, "regatta.node").map(|node| format!("on {node}")));
        for link in &span.links {
            let cause = self.find(&link.trace_id, &link.span_id);
            parts.push(format!("<- {}", cause.map_or("?", |cause| &cause.name)));
        }

        if span.status.as_ref().is_some_and(|status| status.code() == StatusCode::Error) {
            parts.push("FAILED".to_owned());
        }
        parts.extend(text(&span.attributes, "error.type").map(str::to_owned));
        parts.join(" ")
    }

    fn find(&self, trace_id: &[u8], span_id: &[u8]) -> Option<&Span> {
        self.all().find(|span| span.trace_id == trace_id && span.span_id == span_id)
    }

    fn all(&self) -> impl Iterator<Item = &Span> {
        self.0.iter().map(|(_, span)| span)
    }
}

pub(crate) fn text<'a>(attributes: &'a [KeyValue], key: &str) -> Option<&'a str> {
    match attributes.iter().find(|it| it.key == key)?.value.as_ref()?.value.as_ref()? {
        Value::StringValue(text) => Some(text),
        _ => None,
    }
}
