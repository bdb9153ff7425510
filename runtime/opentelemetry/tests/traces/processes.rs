//! The shop in three OS processes. Each is this test program, started again.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;

use regatta::ClusterCa;
use tempfile::TempDir;

use crate::collector::{Collector, text};
use crate::shop;

#[test]
fn a_request_is_one_trace_through_three_processes_two_entities_and_a_message() {
    if let Some(folder) = std::env::var_os(FOLDER) {
        return shop::serve(folder.as_ref());
    }
    let tokio = tokio::runtime::Runtime::new().expect("a runtime");
    let mut collector = tokio.block_on(Collector::start());
    let shop = Shop::start(&collector.url);

    // The first is not sampled, so no node may export anything of it. It has another key, because a message that overtakes
    // an earlier one of the same sender is undone and received again, with a second span.
    assert_eq!(shop.buy("bob", "secret gift", &format!("00-{:032x}-00f067aa0ba902b7-00", 1)), "200");
    assert_eq!(shop.buy("alice", "secret gift", &format!("00-{TRACE:032x}-00f067aa0ba902b7-01")), "200");
    assert_eq!(shop.buy("alice", "secret poison", "nonsense"), "500");

    let spans = tokio.block_on(collector.expect(&[
        "POST /carts/{customer}",
        "  call cart",
        "    handle cart on carts",
        "      commit",
        "      receive wallet on wallets <- handle cart",
        "        effect receipt on wallets <- receive wallet",
        "          receive wallet on wallets <- effect receipt",
        "        effect receipt on wallets <- receive wallet FAILED",
        "POST /carts/{customer} FAILED",
        "  call cart FAILED failed",
        "    handle cart on carts FAILED",
        "      commit",
        "timer cart on carts <- handle cart",
    ]));

    let (service, effect) = spans.named("effect receipt");
    assert_eq!(effect.trace_id, TRACE.to_be_bytes());
    assert_eq!(effect.trace_state, "vendor=x");
    assert_eq!(text(&effect.attributes, "regatta.key"), Some("alice"));
    assert_eq!([service, &spans.named("call cart").0], ["shop", "gateway"]);
    assert!(!format!("{spans:?}").contains("secret"), "a span has a payload");
    assert!(shop.nodes[1].logged(&format!("trace_id={TRACE:032x}")).ends_with("buys secret gift"));
}

#[test]
fn a_silent_collector_holds_up_no_request_and_the_log_says_that_spans_are_lost() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let shop = Shop::start(&format!("http://{}", silent.local_addr().expect("it is bound")));

    for _ in 0..QUEUE_SPANS {
        assert_eq!(shop.buy("alice", "tea", ""), "200");
    }
    shop.nodes[0].logged("SpanDroppingStarted");
}

#[test]
fn variables_that_the_export_does_not_follow_are_logged() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port");
    let folder = tempfile::tempdir().expect("a folder");
    let node = Node::start(
        Command::new(std::env::current_exe().expect("this program"))
            .args(["a_request_is_one_trace", "--nocapture"])
            .env_clear()
            .env(FOLDER, folder.path())
            // The node ends at this mistake, and with it the wait for a line.
            .env("REGATTA_ADDRESS", "nowhere")
            .env(
                "OTEL_EXPORTER_OTLP_ENDPOINT",
                format!("http://{}", silent.local_addr().expect("it is bound")),
            )
            .env("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
            .env("OTEL_TRACES_SAMPLER", "traceidratio")
            .env("OTEL_TRACES_SAMPLER_ARG", "1%"),
    );

    node.logged("OTEL_EXPORTER_OTLP_COMPRESSION");
    node.logged("OTEL_TRACES_SAMPLER_ARG");
}

struct Shop {
    nodes: [Node; 3],
    front: String,
    _folder: TempDir,
}

impl Shop {
    fn start(collector: &str) -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let ca = ClusterCa::generate().expect("a CA");
        let start = |name: &str, variable: &str, value: &str| {
            let identity = folder.path().join(name);
            ca.issue(name).expect("a certificate").save(&identity).expect("it is saved");
            Node::start(
                Command::new(std::env::current_exe().expect("this program"))
                    .args(["a_request_is_one_trace", "--nocapture"])
                    .env_clear()
                    .env(FOLDER, folder.path())
                    .env("NO_COLOR", "1")
                    .env("REGATTA_IDENTITY", identity)
                    .env("REGATTA_ADDRESS", "127.0.0.1:0")
                    .env("REGATTA_EXPECT_NODES", "3")
                    .env("OTEL_EXPORTER_OTLP_ENDPOINT", collector)
                    .env("OTEL_EXPORTER_OTLP_TIMEOUT", "600000")
                    .env("OTEL_BSP_SCHEDULE_DELAY", "20")
                    .env("OTEL_BSP_MAX_QUEUE_SIZE", QUEUE_SPANS.to_string())
                    .env("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "4")
                    .env(variable, value),
            )
        };

        let front = start("front", "OTEL_SERVICE_NAME", "gateway");
        let seed = front.logged("node at ");
        let nodes = [front, start("carts", "REGATTA_SEEDS", &seed), start("wallets", "REGATTA_SEEDS", &seed)];
        Self { front: nodes[0].logged("front at "), nodes, _folder: folder }
    }

    /// Returns the status.
    fn buy(&self, customer: &str, item: &str, traceparent: &str) -> String {
        let mut stream = TcpStream::connect(&self.front).expect("the front listens");
        let headers =
            format!("traceparent: {traceparent}\r\ntracestate: vendor=x\r\ncontent-length: {}", item.len());
        let request = format!("POST /carts/{customer} HTTP/1.0\r\n{headers}\r\n\r\n{item}");
        stream.write_all(request.as_bytes()).expect("it is sent");

        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response.split(' ').nth(1).expect("a status").to_owned()
    }
}

struct Node {
    process: Child,
    log: mpsc::Receiver<String>,
}

impl Node {
    fn start(command: &mut Command) -> Self {
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));

        let (lines, log) = mpsc::channel();
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| lines.send(line))
        });
        Self { process, log }
    }

    /// Waits for a line with this text, and returns what follows it.
    fn logged(&self, text: &str) -> String {
        let rest = self.log.iter().find_map(|line| Some(line.split_once(text)?.1.to_owned()));
        rest.expect("the node runs")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

const FOLDER: &str = "TRACES_TEST_FOLDER";
const TRACE: u128 = 0x4bf9_2f35_77b3_4da6_a3ce_929d_0e0e_4736;
/// Each request has two spans on the front, so as many requests overfill the queue.
const QUEUE_SPANS: usize = 32;
