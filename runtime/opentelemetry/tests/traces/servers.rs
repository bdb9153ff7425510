//! Typed servers on two nodes of this process, with a subscriber as a program would build it.

use std::time::Duration;

use opentelemetry::trace::TracerProvider;
use opentelemetry_otlp::{SpanExporter, WithExportConfig};
use opentelemetry_sdk::trace::{BatchConfigBuilder, BatchSpanProcessor, SdkTracerProvider};
use regatta::prelude::*;
use regatta::server::{CALL_TIMEOUT, Codec};
use regatta::{Limits, SendError};
use regatta_opentelemetry::OpenTelemetry;
use serde::{Deserialize, Serialize};
use tracing::level_filters::LevelFilter;
use tracing::subscriber::DefaultGuard;
use tracing::{Instrument, debug_span, info_span};
use tracing_subscriber::prelude::*;

use crate::collector::Collector;

#[tokio::test]
async fn calls_casts_and_timers_follow_from_their_cause_on_any_node() {
    let mut world = World::start().await;
    world.b.runtime().set_propagator(OpenTelemetry);
    let rt = world.a.runtime();

    rt.call(&desk("b"), Task::Measure("outside of any trace".to_owned())).await.expect("a reply");
    async {
        rt.call(&desk("a"), Task::Forward("b".to_owned())).await.expect("a reply");
        rt.cast(&desk("a"), ()).await.expect("it is sent");
        // Only the log sees this span.
        debug_span!("hidden").in_scope(|| rt.try_cast(&desk("b"), ())).expect("it is sent");
        rt.cast_after(&desk("b"), (), Duration::from_millis(1));
        assert_eq!(rt.call(&desk("b"), Task::Ignore).await, Err(CallError::NoReply));
    }
    .instrument(info_span!("request"))
    .await;

    let outline = [
        "request",
        "  call Desk",
        "    handle Desk on a",
        "      call Desk",
        "        handle Desk on b",
        "  call Desk FAILED no_reply",
        "    handle Desk on b",
        "  handle Desk on a <- request",
        "  handle Desk on b <- request",
        "timer Desk <- request",
        "  handle Desk on b <- timer Desk",
    ];
    world.collector.expect(&outline).await;
}

#[tokio::test]
async fn a_trace_passes_through_a_server_without_spans() {
    let mut world = World::start().await;
    world.b.runtime().set_propagator(OpenTelemetry);
    let router = world.b.runtime().start::<Desk<false>>(()).await.expect("it starts");

    let call = world.a.runtime().call(&router, Task::Forward("a".to_owned()));
    call.instrument(info_span!("request")).await.expect("a reply");
    world.collector.expect(&["request", "  call Desk", "    handle Desk on a"]).await;
}

#[tokio::test]
async fn a_node_without_a_propagator_answers_and_ends_the_trace() {
    let mut world = World::start().await;
    assert_eq!(world.measure(3).await, Ok(3));
    world.collector.expect(&["request", "  call Desk"]).await;
}

#[tokio::test]
async fn a_large_request_has_its_context_and_the_largest_goes_without() {
    let mut world = World::start().await;
    world.b.runtime().set_propagator(OpenTelemetry);

    // Postcard adds the variant, and three bytes of length.
    let largest = MESSAGE_BYTES_MAX - 4;
    assert_eq!(world.measure(largest - 28).await, Ok(largest - 28));
    assert_eq!(world.measure(largest).await, Ok(largest));
    assert!(matches!(
        world.measure(largest + 1).await,
        Err(CallError::NotDelivered(SendError::TooLarge { .. }))
    ));

    let outline = [
        "request",
        "  call Desk",
        "request",
        "  call Desk",
        "    handle Desk on b",
        "request",
        "  call Desk FAILED not_delivered",
    ];
    world.collector.expect(&outline).await;
}

#[tokio::test]
async fn requests_that_wait_for_room_in_a_flood_keep_their_own_contexts() {
    let mut world = World::start().await;
    world.b.runtime().set_propagator(OpenTelemetry);

    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..FLOOD {
        let rt = world.a.runtime().clone();
        let task = Task::Measure("x".repeat(500_000));
        let call = async move { rt.call_timeout(&desk("b"), task, PATIENCE).await };
        calls.spawn(call.instrument(info_span!("request")));
    }

    assert_eq!(calls.join_all().await, vec![Ok(500_000); FLOOD]);
    world.collector.expect(&["request", "  call Desk", "    handle Desk on b"].repeat(FLOOD)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_thread_that_spins_does_not_stay_in_the_span_that_has_started_its_node() {
    let mut collector = Collector::start().await;
    let _subscriber = subscribe(&collector, LevelFilter::INFO);

    let node = ClusterNode::builder("a", Runtime::new(), &Identity::generate().expect("an identity"));
    let node = node.spin(Duration::from_micros(100));
    let _node = info_span!("start").in_scope(|| node.bind(([127, 0, 0, 1], 0).into())).expect("it binds");
    collector.expect(&["start"]).await;
}

/// Each node has a desk. Only `a` has a propagator.
struct World {
    a: ClusterNode,
    b: ClusterNode,
    collector: Collector,
    _subscriber: DefaultGuard,
}

impl World {
    async fn start() -> Self {
        let collector = Collector::start().await;
        let subscriber = subscribe(&collector, LevelFilter::DEBUG);

        let identity = Identity::generate().expect("an identity");
        let [a, b] = ["a", "b"].map(|name| {
            let limits = Limits { message_bytes_max: MESSAGE_BYTES_MAX, ..Limits::default() };
            let node = ClusterNode::builder(name, Runtime::new(), &identity).limits(limits);
            node.bind(([127, 0, 0, 1], 0).into()).expect("it binds")
        });
        for node in [&a, &b] {
            node.runtime().start_with::<Desk>(ServerOptions::named("desk"), ()).await.expect("it starts");
        }

        a.runtime().set_propagator(OpenTelemetry);
        a.connect(b.local_addr().expect("it is bound")).await.expect("they connect");
        Self { a, b, collector, _subscriber: subscriber }
    }

    async fn measure(&self, bytes: usize) -> Result<usize, CallError> {
        let task = Task::Measure("x".repeat(bytes));
        self.a.runtime().call_timeout(&desk("b"), task, PATIENCE).instrument(info_span!("request")).await
    }
}

fn subscribe(collector: &Collector, log_level: LevelFilter) -> DefaultGuard {
    let exporter = SpanExporter::builder().with_http().with_endpoint(format!("{}/v1/traces", collector.url));
    let batches = BatchSpanProcessor::builder(exporter.build().expect("an exporter")).with_batch_config(
        BatchConfigBuilder::default().with_scheduled_delay(Duration::from_millis(10)).build(),
    );
    let provider = SdkTracerProvider::builder().with_span_processor(batches.build()).build();

    let spans =
        tracing_opentelemetry::layer().with_tracer(provider.tracer("test")).with_filter(LevelFilter::INFO);
    // Its shutdown would wait for the collector, which runs on this thread.
    std::mem::forget(provider);
    let log = tracing_subscriber::fmt::layer().with_test_writer().with_filter(log_level);
    tracing::subscriber::set_default(tracing_subscriber::registry().with(spans).with(log))
}

fn desk(node: &str) -> ServerRef<Desk> {
    ServerRef::on(node, "desk").expect("these are names")
}

struct Desk<const SPANS: bool = true>;

#[derive(Serialize, Deserialize)]
enum Task {
    Measure(String),
    /// To the desk of this node.
    Forward(String),
    Ignore,
}

impl<const SPANS: bool> Server for Desk<SPANS> {
    type Args = ();
    type Call = Task;
    type Reply = usize;
    type Cast = ();

    const HAS_SPANS: bool = SPANS;
    // So the tests cover bodies with and without a mark.
    const CODEC: Codec = if SPANS { Codec::Postcard } else { Codec::Cbor };

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, task: Task, caller: ReplyTo<Self>, ctx: &mut Context) -> Next {
        match task {
            Task::Measure(text) => caller.reply(text.len()),
            Task::Forward(node) => {
                caller.forward(ctx.runtime(), &desk(&node), Task::Measure(node), CALL_TIMEOUT);
            }
            Task::Ignore => {}
        }
        Next::Continue
    }
}

const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// More calls than the queue of a connection takes.
const FLOOD: usize = 40;
const PATIENCE: Duration = Duration::from_secs(60);
