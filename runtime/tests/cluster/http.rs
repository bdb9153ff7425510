//! Probes and metrics on the HTTP port.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::time::Duration;

use regatta::cluster::NotReady;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Runtime, ServerRef};

use super::world::{Apart, anywhere, bind, connect, pair, park, run, shared};

pub(crate) fn serve(node: &ClusterNode) -> SocketAddr {
    let listener = TcpListener::bind(anywhere()).expect("a port");
    let addr = listener.local_addr().expect("bound");
    node.serve_http(listener).expect("it is served");
    addr
}

/// The status code and the body of the response to these bytes.
fn exchange(addr: SocketAddr, request: &[u8]) -> (u16, String) {
    let mut stream = TcpStream::connect(addr).expect("it accepts");
    stream.write_all(request).expect("it reads");
    let mut response = String::new();
    stream.read_to_string(&mut response).expect("it answers");

    let (head, body) = response.split_once("\r\n\r\n").expect("a response");
    assert!(request.starts_with(b"HEAD") || head.contains(&format!("Content-Length: {}\r\n", body.len())));
    (head["HTTP/1.1 ".len()..][..3].parse().expect("a status"), body.to_owned())
}

pub(crate) fn get(addr: SocketAddr, path: &str) -> (u16, String) {
    exchange(addr, format!("GET {path} HTTP/1.1\r\nHost: node\r\n\r\n").as_bytes())
}

/// The value of a series, such as `regatta_ready{node="a"}`.
pub(crate) fn sample(addr: SocketAddr, series: &str) -> Option<f64> {
    let (_, text) = get(addr, "/metrics");
    text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok())
}

#[test]
#[cfg(feature = "instrument")]
fn a_blocked_node_is_not_ready_and_after_a_minute_not_live() {
    run(async {
        let node = bind("a", &shared());
        let http = serve(&node);
        node.ready().await;

        for (seconds, statuses) in [(Some(59), [503, 200]), (Some(60), [503, 503]), (None, [200, 200])] {
            node.simulate_blocked(seconds.map(Duration::from_secs), None);
            assert_eq!(["/ready", "/live"].map(|path| get(http, path).0), statuses, "after {seconds:?} s");
        }
    });
}

#[test]
fn a_node_whose_application_has_failed_is_not_live_and_ends_main_with_the_cause() {
    run(async {
        let node = bind("a", &shared());
        let http = serve(&node);
        let child = ChildSpec::process("broken", |_| async { Err::<(), _>("no disk") });
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(child);
        node.runtime().start::<Supervisor>(spec).await.expect("it starts");
        node.settled(|node| node.readiness().reasons() == [NotReady::Failed]).await;

        let says_why = |text: &str| text.contains("`broken`") && text.contains("no disk");
        for (status, text) in ["/ready", "/live"].map(|path| get(http, path)) {
            assert!(status == 503 && says_why(&text), "{status} {text}");
        }
        assert_eq!(sample(http, r#"regatta_application_failed{node="a"}"#), Some(1.0));

        let error = node.leave_on_signal(Duration::from_secs(100)).await.expect_err("it has failed");
        assert!(says_why(&format!("{error:?}")), "{error}");
    });
}

#[test]
fn a_node_is_live_at_once_and_ready_with_a_majority() {
    run(async {
        let identity = shared();
        let a = ClusterNode::builder("a", Runtime::new(), &identity).expect_nodes(2).bind(anywhere());
        let a = a.expect("it starts");
        let http = serve(&a);
        assert_eq!(get(http, "/live"), (200, "live\n".to_owned()));
        let (status, reasons) = get(http, "/ready?verbose");
        assert!(status == 503 && reasons.contains("1 of the 2 nodes"), "{status} {reasons}");
        assert_eq!(sample(http, r#"regatta_ready{node="a"}"#), Some(0.0));

        let b = bind("b", &identity);
        connect(&a, &b).await;
        a.ready().await;
        assert_eq!(get(http, "/ready").0, 200);
        assert_eq!(sample(http, r#"regatta_ready{node="a"}"#), Some(1.0));
    });
}

#[test]
fn ready_can_wait_until_the_program_serves() {
    run(async {
        let a = ClusterNode::builder("a", Runtime::new(), &shared()).expect_serving().bind(anywhere());
        let a = a.expect("it starts");
        let http = serve(&a);

        assert!(a.ready().await.is_ready(), "the program may wait for the node");
        assert_eq!(get(http, "/ready"), (503, "not ready: the program does not serve yet\n".to_owned()));

        a.mark_serving();
        assert_eq!(get(http, "/ready"), (200, "ready\n".to_owned()));
    });
}

#[test]
fn other_requests_are_refused_and_counted() {
    run(async {
        let a = bind("a", &shared());
        let http = serve(&a);
        assert_eq!(exchange(http, b"HEAD /live HTTP/1.0\r\n\r\n"), (200, String::new()));
        assert_eq!(get(http, "/").0, 404);
        assert_eq!(exchange(http, b"POST /live HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi").0, 405);
        assert_eq!(exchange(http, b"\x16\x03\x01 the start of TLS").0, 400);
        assert_eq!(get(http, &"/long".repeat(2_000)).0, 431);
        assert_eq!(sample(http, r#"regatta_http_refused_total{node="a"}"#), Some(3.0));
    });
}

#[test]
fn idle_connections_are_closed_and_keep_no_probe_out() {
    run(async {
        let a = bind("a", &shared());
        let http = serve(&a);
        let idle: Vec<_> = (0..100).map(|_| TcpStream::connect(http).expect("it accepts")).collect();
        assert_eq!(get(http, "/live").0, 200);

        // The oldest have given way, and the others time out.
        for mut stream in idle {
            assert_eq!(stream.read(&mut [0]).expect("it is closed"), 0);
        }
        assert_eq!(sample(http, r#"regatta_http_refused_total{node="a"}"#), Some(100.0));
    });
}

#[test]
fn the_port_answers_while_a_process_blocks_the_only_worker() {
    let a = Apart::bind("a", &shared());
    let http = serve(&a.node);
    let (blocks, is_blocked) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    a.node.runtime().spawn(move |_| async move {
        blocks.send(()).expect("the test waits");
        released.recv().expect_err("nothing is sent");
    });

    is_blocked.recv().expect("it runs");
    assert_eq!(get(http, "/live").0, 200);
    assert_eq!(sample(http, r#"regatta_processes{node="a"}"#), Some(1.0));
    drop(release);
}

#[test]
fn the_gauges_of_a_connection_end_with_it_and_the_port_with_the_node() {
    run(async {
        let (a, b) = pair().await;
        let http = serve(&a);
        let series = r#"regatta_connection_rtt_seconds{node="a",peer="b"}"#;
        assert!(sample(http, series) > Some(0.0));
        drop(b);
        a.settled(|a| a.connections().is_empty()).await;
        assert_eq!(sample(http, series), None);

        // The server is no handle of the node.
        let ended = a.ended();
        drop(a);
        ended.await;
        while TcpStream::connect(http).is_ok() {
            tokio::task::yield_now().await;
        }
    });
}

#[test]
fn the_depth_of_mailboxes_is_exported() {
    run(async {
        let a = bind("a", &shared());
        for messages in [2, 5] {
            let unread = a.runtime().spawn(|ctx| async move {
                park().await;
                drop(ctx);
            });
            for _ in 0..messages {
                a.runtime().send(unread.pid(), "hello").await.expect("it is alive");
            }
        }

        let http = serve(&a);
        assert_eq!(sample(http, r#"regatta_mailbox_messages{node="a"}"#), Some(7.0));
        assert_eq!(sample(http, r#"regatta_mailbox_messages_max{node="a"}"#), Some(5.0));
    });
}

#[test]
fn the_duration_and_the_errors_of_calls_are_exported() {
    run(async {
        let (a, b) = pair().await;
        let spec = SupervisorSpec::new(Strategy::OneForOne);
        let server = b.runtime().start::<Supervisor>(spec).await.expect("it starts");
        server.which_children(a.runtime()).await.expect("it answers");
        let missing = ServerRef::<Supervisor>::named("missing").expect("a name");
        missing.which_children(a.runtime()).await.expect_err("it does not exist");

        let http = serve(&a);
        assert_eq!(sample(http, r#"regatta_call_duration_seconds_count{node="a"}"#), Some(1.0));
        assert_eq!(sample(http, r#"regatta_call_duration_seconds_bucket{node="a",le="10"}"#), Some(1.0));
        assert_eq!(sample(http, r#"regatta_call_duration_seconds_bucket{node="a",le="+Inf"}"#), Some(1.0));
        assert!(sample(http, r#"regatta_call_duration_seconds_sum{node="a"}"#) > Some(0.0));

        let (_, text) = get(http, "/metrics");
        let errors = text.lines().filter(|line| line.starts_with("regatta_call_errors_total{"));
        assert_eq!(errors.filter(|line| !line.ends_with(" 0")).count(), 1, "{text}");
    });
}

#[test]
fn a_node_that_leaves_is_live_and_not_ready() {
    run(async {
        let a = bind("a", &shared());
        let http = serve(&a);
        // A process with a message keeps the node from ending.
        let busy = a.runtime().spawn(|ctx| async move {
            park().await;
            drop(ctx);
        });
        a.runtime().send(busy.pid(), "work").await.expect("it is alive");

        let left = a.leave(Duration::MAX);
        assert_eq!(get(http, "/ready"), (503, "not ready: leaves the cluster\n".to_owned()));
        assert_eq!(get(http, "/live").0, 200);
        busy.kill();
        left.await;
    });
}
