//! The figures of an HTTP load describe the service. Where the generator has a part in them, the report says so.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::behaviour::{Behaviours, Setup};
use regatta_node::http::{Pool, Request};
use regatta_scenario::World;
use regatta_scenario::document::{Hindrances, Outcome, merge};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::requests::{figures, run_file};
use crate::run::verdict::RunReport;

const PORT: u16 = 7003;
const HTTP: &str = "http = { to = 'n', port = 7003, path = '/' }";
const GO: &str = "{ id = 'go', sleep = '1ms' }";
/// 300 requests.
const OPEN: &str = "from = 'user1', model = 'open', rate = 100, duration = '3s', arrivals = 'constant'";

/// How many requests each of the three servers has got.
type Shares = [u64; 3];

async fn serve(setup: Setup, shares: Arc<Mutex<Shares>>) -> io::Result<()> {
    let listener = TcpListener::bind(setup.host().port(PORT)).await?;
    setup.report_state("up", true);
    loop {
        tokio::spawn(answer(listener.accept().await?.0, setup.clone(), shares.clone()));
    }
}

/// Answers with a body of `args.mib`, and closes after `args.idle_ms` without a request, which it announces if `args.announces`
/// is 1. It closes without an answer at every `args.drops`th request. No request makes it allocate.
async fn answer(mut stream: TcpStream, setup: Setup, shares: Arc<Mutex<Shares>>) -> io::Result<()> {
    let index = setup.host().number as usize - 1;
    let idle = Duration::from_millis(setup.number("idle_ms", 60_000));
    let body = vec![0; (setup.number("mib", 0) << 20) as usize];
    let hint = if setup.number("announces", 0) == 1 {
        format!("Keep-Alive: timeout={}\r\n", idle.as_secs())
    } else {
        String::new()
    };
    let head = format!("HTTP/1.1 200 OK\r\n{hint}Content-Length: {}\r\n\r\n", body.len());
    let drops = setup.number("drops", u64::MAX);

    let mut request = Vec::with_capacity(1024);
    while timeout(idle, stream.read_buf(&mut request)).await?? > 0 {
        if request.ends_with(b"\r\n\r\n") {
            request.clear();
            shares.lock()[index] += 1;
            if shares.lock()[index].is_multiple_of(drops) {
                break;
            }
            stream.write_all(head.as_bytes()).await?;
            stream.write_all(&body).await?;
        }
    }
    Ok(())
}

/// Runs a load against the servers `n1` to `n3`. It begins after the step `go`.
fn run(world: World, args: &str, steps: &str, load: &str) -> (RunReport, Shares) {
    let shares = Arc::new(Mutex::new(Shares::default()));
    let counted = shares.clone();
    let mut behaviours = Behaviours::default();
    behaviours.add_service("web", move |setup| serve(setup, counted.clone()));
    behaviours.add_request(
        "get",
        |setup| Pool::new(setup.hosts("n").iter().map(|host| host.port(PORT))),
        async |pool, _| pool.send(&Request::new("GET", "/")).await.map(drop),
    );

    let text = format!(
        r#"about = "x"
        timeout = "5min"
        tolerate = ["idle-faults"]
        node = [{{ name = "n", count = 3, cluster = false }}, {{ name = "user", count = 2, cluster = false }}]
        process = [{{ on = "n", behaviour = "web", args = {{ {args} }} }}]
        step = [{{ await = "nodes.filter(n, 'up' in n.states).size() == 3", within = "1min" }}, {steps}]
        load = [{{ id = "it", after = "go", {load} }}]"#
    );
    let report = run_file(&text, world, behaviours);
    (report, *shares.lock())
}

fn under_fault(fault: &str, load: &str) -> (RunReport, Shares) {
    run(World::Sim, "", &format!("{{ fault = {{ {fault} }} }}, {GO}"), load)
}

#[track_caller]
fn assert_note(report: &RunReport, count: u64, kind: &str) {
    assert!(report.notes.contains(&format!("load `it`: {count} × {kind}").into()), "{:#?}", report.notes);
}

#[test]
fn a_slow_node_gets_its_share_and_its_slowness_shows() {
    for model in [OPEN, "from = 'user1', model = 'closed', messages = 300"] {
        for client in [HTTP, "request = 'get'"] {
            let (report, shares) =
                under_fault("latency = '300ms', from = 'n3'", &format!("{model}, {client}"));
            let load = figures(&report);

            // Until its first connection opens, the node cannot be told from a crashed node.
            assert!(shares[2] >= 98, "{model}, {client}: {shares:?}");
            assert_note(&report, 100 - shares[2], "`n3` was passed over: no connection in time");
            assert!(load.errors == 0 && load.p90_us >= Some(300_000.0), "{load:?}");
        }
    }
}

#[test]
fn distant_nodes_cost_one_round_trip_to_connect_and_one_to_answer() {
    for latency_ms in [120.0, 150.0, 400.0] {
        let (report, shares) =
            under_fault(&format!("latency = '{latency_ms}ms'"), &format!("{OPEN}, {HTTP}"));
        let load = figures(&report);

        assert_eq!((shares, &load.breakdown.hindrances), ([100; 3], &Hindrances::default()), "{latency_ms}");
        let max_us = load.max_us.expect("measured");
        assert!((max_us / 1e3 - 4.0 * latency_ms).abs() < 3.0, "{latency_ms}: {max_us}");
    }
}

#[test]
fn each_request_that_passes_over_a_crashed_node_is_counted_across_senders_and_slices() {
    let load = format!("from = 'user', model = 'closed', messages = 15, slices = 2, {HTTP}");
    let (report, shares) = under_fault("crash = 'n3'", &load);

    assert_eq!(shares, [40, 20, 0]);
    assert_note(&report, 20, "`n3` was passed over: no connection in time");
}

#[test]
fn an_attempt_that_outlasts_one_outage_does_not_prolong_the_wait_in_the_next() {
    let outage = "{ fault = { crash = 'n3', hold = '2900ms' } }, { sleep = '5s' }";
    let load =
        format!("from = 'user1', model = 'open', rate = 10, duration = '15s', arrivals = 'constant', {HTTP}");
    let (report, _) = run(World::Sim, "", &format!("{GO}, {outage}, {outage}"), &load);

    let load = figures(&report);
    let longest_ns = merge(load.breakdown.intervals()).expect("times").max();
    // Each crash loses the request on the one open connection.
    assert!(load.errors <= 2 && longest_ns < 260_000_000, "{} lost, {longest_ns} ns", load.errors);
}

#[test]
fn a_wait_for_the_default_number_of_connections_is_counted() {
    let load = format!(
        "from = 'user1', model = 'open', rate = 3000, duration = '100ms', arrivals = 'constant', {HTTP}"
    );
    let (report, _) = under_fault("latency = '50ms'", &load);

    assert_note(&report, 300 - 256, "a request waited for one of 256 connections; raise `http.connections`");
}

#[test]
fn no_request_is_lost_on_a_connection_that_the_server_has_closed_while_it_was_idle() {
    let (report, shares) = run(World::Sim, "idle_ms = 5", GO, &format!("{OPEN}, {HTTP}"));
    assert_eq!((figures(&report).errors, shares), (0, [100; 3]));
}

#[test]
fn a_request_that_meets_the_close_of_an_idle_connection_is_lost_only_if_it_cannot_be_repeated() {
    // Each server gets a request every 2.01 s, and its answer takes 10 ms. So each request crosses a close on its way.
    let lost = |args: &str, method: &str| {
        let steps = format!("{{ fault = {{ latency = '10ms' }} }}, {GO}");
        let load = format!(
            "from = 'user1', model = 'open', rate = 1.4925, messages = 30, arrivals = 'constant', \
             http = {{ to = 'n', port = {PORT}, path = '/', method = '{method}' }}"
        );
        let (report, _) = run(World::Sim, &format!("idle_ms = 2000, {args}"), &steps, &load);
        let is_noted = report
            .notes
            .iter()
            .any(|note| note.text.ends_with("closed an idle connection, so a request was sent again"));
        (figures(&report).errors > 0, is_noted)
    };

    assert_eq!(lost("announces = 0", "GET"), (false, true));
    assert_eq!(lost("announces = 0", "POST"), (true, false));
    assert_eq!(lost("announces = 1", "POST"), (false, false));
}

#[test]
fn a_request_that_a_server_drops_is_lost_and_not_sent_again() {
    for load in [OPEN, "from = 'user1', model = 'open', rate = 2, messages = 300, arrivals = 'constant'"] {
        let (report, shares) = run(World::Sim, "drops = 10", GO, &format!("{load}, {HTTP}"));
        assert_eq!((figures(&report).errors, shares), (30, [100; 3]), "{load}");
    }
}

#[test]
fn a_load_that_uses_up_many_ports_says_so() {
    let http = format!("http = {{ to = 'n', port = {PORT}, path = '/', headers.Connection = 'close' }}");
    let (report, _) =
        run(World::Sim, "", GO, &format!("from = 'user1', model = 'closed', messages = 14_006, {http}"));
    assert_note(
        &report,
        2,
        "`n1` needed yet another connection, which slows the client as its ports run low",
    );
}

#[test]
fn what_a_load_has_not_measured_is_absent() {
    for client in [HTTP, "request = 'get'"] {
        let (report, _) =
            run(World::Sim, "", GO, &format!("from = 'user1', model = 'closed', messages = 9, {client}"));
        let measured = figures(&report).numbers();
        for absent in [
            "datagrams_per_message",
            "bytes_per_message",
            "socket_calls_per_message",
            "out_of_order",
            "service_p99_us",
        ] {
            assert_eq!(measured.get(absent), None, "{client}: {absent}");
        }
        assert!(
            measured["p90_us"] <= measured["p95_us"] && measured["p95_us"] <= measured["p99_us"],
            "{measured:?}"
        );
    }
}

#[test]
fn a_body_may_be_larger_than_the_client_would_keep() {
    let load = format!("from = 'user1', model = 'closed', messages = 1, timeout = '60s', {HTTP}");
    let (report, _) = run(World::Inproc, "mib = 65", GO, &load);
    assert_eq!(figures(&report).replies, 1);
}

#[test]
fn what_the_client_allocates_is_no_cost_of_the_service() {
    let [plain, with_headers] = ["", "A = '{{key}}', B = '{{number}}'"].map(|headers| {
        let http = format!("http = {{ to = 'n', port = {PORT}, path = '/', headers = {{ {headers} }} }}");
        let (report, _) = run(World::Sim, "", GO, &format!("{OPEN}, {http}"));
        figures(&report).allocations_per_message.expect("they are counted")
    });
    assert!((plain - with_headers).abs() < 0.1, "{plain}, {with_headers}");
}

#[test]
fn a_load_whose_requests_wait_for_a_busy_executor_is_invalid() {
    let mut behaviours = Behaviours::default();
    // The thread that keeps the schedule is in time. Each request then holds up those that are due after it.
    behaviours.add_request(
        "block",
        |_| (),
        async |_, _| {
            std::thread::sleep(Duration::from_millis(100));
            Ok::<_, String>(())
        },
    );
    let text = "about = 'x'\nnode = [{ name = 'user', cluster = false }]\nstep = [{ load = 'it' }]
        load = [{ id = 'it', from = 'user', model = 'open', rate = 400, duration = '100ms', request = 'block' }]";

    let report = run_file(text, World::Inproc, behaviours);
    let said = format!("{:?}", report.findings);
    assert!(report.outcome == Outcome::Invalid && said.contains("the load generator was late"), "{said}");
}
