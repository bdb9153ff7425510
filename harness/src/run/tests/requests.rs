//! Loads through a client: a function of the suite, and plain HTTP.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_node::behaviour::{Behaviours, LoadRequest, Setup};
use regatta_scenario::document::lost::LOST;
use regatta_scenario::document::{Figures, Outcome};
use regatta_scenario::{World, load_str};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, sleep_until};

use crate::run::session::RunOptions;
use crate::run::single::run;
use crate::run::verdict::RunReport;

/// What each request takes.
const SERVICE_TIME: Duration = Duration::from_millis(10);

/// A server that works on eight requests at once, and misbehaves as the argument `flaw` says.
struct Server {
    flaw: String,
    begun: Instant,
    workers: Semaphore,
    slow_workers: Semaphore,
}

impl Server {
    fn new(setup: &Setup) -> Arc<Self> {
        let flaw = setup.text("flaw").unwrap_or_default().to_owned();
        Arc::new(Self {
            flaw,
            begun: Instant::now(),
            workers: Semaphore::new(8),
            slow_workers: Semaphore::new(50),
        })
    }

    async fn answer(self: Arc<Self>, request: LoadRequest) -> Result<(), &'static str> {
        let is_each_fifth = request.number % 5 == 4;
        let stall = self.begun + Duration::from_millis(50)..self.begun + Duration::from_millis(600);
        match &*self.flaw {
            "sheds" if is_each_fifth => return Err("shed"),
            "panics" if request.number == 50 => panic!("a bug in the client"),
            "hangs" if request.number == 50 => std::future::pending().await,
            "stalls" if stall.contains(&Instant::now()) => sleep_until(stall.end).await,
            "is slow" => sleep(Duration::from_millis(490)).await,
            "has a slow pool" => {
                let _worker = self.slow_workers.acquire().await;
                sleep(Duration::from_millis(490)).await;
            }
            "varies" => sleep(Duration::from_millis(request.key % 60)).await,
            "is down" => return Err("refused"),
            _ => {}
        }
        let _worker = self.workers.acquire().await;
        sleep(SERVICE_TIME).await;
        Ok(())
    }
}

pub(super) fn run_file(text: &str, world: World, behaviours: Behaviours) -> RunReport {
    let cells = load_str("x.toml", text, &behaviours.vocabulary());
    let mut cells = cells.unwrap_or_else(|problems| panic!("{problems}"));
    run(Arc::new(cells.swap_remove(0)), world, &RunOptions { behaviours, ..RunOptions::default() })
}

/// Runs a load with these further keys.
fn run_load(world: World, keys: &str, behaviours: Behaviours) -> RunReport {
    let text = format!(
        r#"about = "x"
        timeout = "20min"
        node = [{{ name = "n", count = 2, cluster = false }}]
        step = [{{ load = "it" }}]
        load = [{{ id = "it", request = "ask", {keys} }}]"#
    );
    run_file(&text, world, behaviours)
}

fn ask_server(world: World, keys: &str) -> RunReport {
    let mut behaviours = Behaviours::default();
    behaviours.add_request("ask", Server::new, Server::answer);
    run_load(world, &format!("from = 'n1', {keys}"), behaviours)
}

#[track_caller]
pub(super) fn figures(report: &RunReport) -> &Figures {
    &report.figures.first().unwrap_or_else(|| panic!("{:#?}", report.findings)).1
}

#[test]
fn every_model_drives_a_function_with_real_concurrency() {
    // Eight workers of 10 ms answer at most 800 requests a second. A timer of tokio may take a millisecond more.
    for (model, rates) in [
        ("model = 'closed', in_flight = 4", 360.0..=405.0),
        ("model = 'closed', in_flight = 4, senders = 2, slices = 2", 720.0..=810.0),
        ("model = 'search', in_flight = [1, 64], goal = { response_p99 = '50ms' }", 90.0..=101.0),
        ("model = 'open', rate = 500, arrivals = 'constant'", 490.0..=505.0),
        ("model = 'ramp', rate = 100, rate_end = 500, arrivals = 'constant'", 290.0..=305.0),
        ("model = 'search', arrivals = 'constant'", 700.0..=830.0),
        ("model = 'curve', arrivals = 'constant'", 650.0..=725.0),
    ] {
        let report = ask_server(World::Sim, &format!("duration = '1s', {model}"));
        let load = figures(&report);
        assert!(rates.contains(&load.rate) && load.errors == 0, "{model}: {} a second", load.rate);
    }
}

#[test]
fn in_real_time_requests_overlap_too() {
    let report = ask_server(World::Inproc, "model = 'closed', in_flight = 8, messages = 80");
    let load = figures(&report);
    // One at a time, no machine reaches 100 a second.
    assert!(load.replies == 80 && load.rate > 100.0, "{load:?}");
}

#[test]
fn a_server_that_sheds_stalls_or_hangs_looks_worse_in_both_models() {
    for model in ["model = 'closed', in_flight = 8", "model = 'open', rate = 400, arrivals = 'constant'"] {
        let with = |flaw: &str| {
            let keys =
                format!("{model}, warmup = '100ms', duration = '1s', timeout = '2s', args.flaw = '{flaw}'");
            figures(&ask_server(World::Sim, &keys)).clone()
        };
        let sound = with("none");

        let shedding = with("sheds");
        assert!(
            shedding.rate < sound.rate
                && shedding.p50_us.expect("measured") >= sound.p50_us.expect("measured"),
            "{model}: {shedding:?}"
        );
        assert_eq!(
            (shedding.p90_us, shedding.breakdown.failures.by_count()),
            (Some(LOST), vec![("shed", shedding.errors)])
        );

        // The stall begins in the warm-up.
        let stalled = with("stalls");
        assert!(stalled.rate <= sound.rate && stalled.p99_us > Some(400_000.0), "{model}: {stalled:?}");

        let hung = run_with_later_flaw(model, "hangs");
        assert_eq!(
            (hung.max_us, hung.breakdown.failures.to_string().as_str()),
            (Some(LOST), "1 × timeout"),
            "{model}"
        );
        assert_eq!(
            run_with_later_flaw(model, "panics").breakdown.failures.to_string(),
            "1 × panic",
            "{model}"
        );
    }
}

#[test]
fn one_request_that_outlasts_a_load_costs_only_its_own_place() {
    let rate = |load: &str, slow_from: u64, slow_count: u64| {
        let mut behaviours = Behaviours::default();
        behaviours.add_request(
            "ask",
            move |_| slow_from..slow_from + slow_count,
            async |slow, request| {
                sleep(Duration::from_millis(if slow.contains(&request.number) { 3_000 } else { 100 })).await;
                Ok::<_, &str>(())
            },
        );
        figures(&run_load(World::Sim, &format!("from = 'n1', {load}"), behaviours)).rate
    };

    for load in [
        "model = 'closed', in_flight = 16",
        "model = 'closed', in_flight = 16, messages = 320",
        "model = 'open', rate = 150, arrivals = 'constant'",
    ] {
        assert!((140.0..=160.0).contains(&rate(load, 240, 1)), "{load}: {}", rate(load, 240, 1));
    }
    // A stall of all requests is no straggler: 256 replies take 4.5 s.
    assert!((55.0..=58.0).contains(&rate("model = 'closed', in_flight = 16", 240, 16)));
}

#[test]
fn a_slice_in_which_every_request_fails_is_a_loss() {
    let mut behaviours = Behaviours::default();
    behaviours.add_request(
        "ask",
        |_| (),
        async |(), request| if request.number < 5 { Err("down") } else { Ok(()) },
    );

    let report = run_load(World::Sim, "from = 'n1', model = 'closed', messages = 5, slices = 3", behaviours);
    assert_eq!((figures(&report).replies, figures(&report).errors), (10, 5));
}

#[test]
fn requests_that_begin_in_the_warm_up_neither_raise_the_rate_nor_hide_a_hang() {
    let slow =
        ask_server(World::Sim, "model = 'closed', warmup = '450ms', duration = '1s', args.flaw = 'is slow'");
    assert!((1.99..=2.01).contains(&figures(&slow).rate), "{:?}", figures(&slow));

    let keys = "model = 'closed', in_flight = 8, warmup = '200ms', messages = 40, args.flaw = 'hangs'";
    assert_eq!(figures(&ask_server(World::Sim, keys)).breakdown.failures.to_string(), "1 × timeout");
}

#[test]
fn a_search_finds_the_limit_of_a_service_whose_times_vary_or_are_long() {
    for (flaw, p99, rates) in [("varies", "150ms", 750.0..=850.0), ("has a slow pool", "700ms", 90.0..=110.0)]
    {
        let keys = format!(
            "model = 'search', arrivals = 'constant', goal.response_p99 = '{p99}', args.flaw = '{flaw}'"
        );
        let rate = figures(&ask_server(World::Sim, &keys)).rate;
        assert!(rates.contains(&rate), "{flaw}: {rate} a second");
    }
}

/// Without a warm-up, in which the flaw would strike.
fn run_with_later_flaw(model: &str, flaw: &str) -> Figures {
    figures(&ask_server(World::Sim, &format!("{model}, timeout = '2s', args.flaw = '{flaw}'"))).clone()
}

#[test]
fn a_server_that_fails_at_once_gives_no_figures_and_is_named() {
    for model in ["model = 'closed'", "model = 'open', rate = 100", "model = 'search'"] {
        let report = ask_server(World::Sim, &format!("{model}, args.flaw = 'is down'"));
        assert_eq!(report.outcome, Outcome::Invalid, "{model}");
        assert!(report.findings[0].message.ends_with("× refused"), "{:#?}", report.findings);
    }
}

#[test]
fn no_two_requests_of_a_load_have_one_number() {
    let seen = Arc::new(Mutex::new(Vec::new()));
    let mut behaviours = Behaviours::default();
    let shared = seen.clone();
    behaviours.add_request(
        "ask",
        move |_| shared.clone(),
        async |seen, request| {
            seen.lock().push(request);
            Ok::<_, &str>(())
        },
    );
    run_load(
        World::Sim,
        "from = 'n', model = 'closed', messages = 25, slices = 2, keys.count = 3",
        behaviours,
    );

    let seen = seen.lock();
    let distinct = |of: fn(&LoadRequest) -> u64| seen.iter().map(of).collect::<BTreeSet<_>>();
    assert_eq!((seen.len(), distinct(|it| it.number)), (100, (0..100).collect()));
    assert_eq!(distinct(|it| it.key), [0, 1, 2].into());
}

/// When each of two nodes sends 100 requests a second, counted from the start of the load.
fn times_of_two_nodes(arrivals: &str) -> [Vec<Duration>; 2] {
    let seen = Arc::new(Mutex::new([Vec::new(), Vec::new()]));
    let shared = seen.clone();
    let mut behaviours = Behaviours::default();
    behaviours.add_request(
        "ask",
        |_| Instant::now(),
        move |begun: Instant, request: LoadRequest| {
            // The nodes take the numbers in turns.
            shared.lock()[request.number as usize % 2].push(begun.elapsed());
            std::future::ready(Ok::<_, &str>(()))
        },
    );
    let keys = format!("from = 'n', model = 'open', rate = 100, duration = '1s', arrivals = '{arrivals}'");
    run_load(World::Sim, &keys, behaviours);

    seen.lock().clone()
}

#[test]
fn the_nodes_of_an_open_load_do_not_send_in_lockstep() {
    // A timer of tokio may take a millisecond more.
    let slack = Duration::from_millis(2);

    let [first, second] = times_of_two_nodes("poisson");
    let gap = |pair: &[Duration]| pair[1] - pair[0];
    let mut gaps = first.windows(2).map(gap).zip(second.windows(2).map(gap));
    assert!(gaps.any(|(one, other)| one.abs_diff(other) > slack), "{first:?}\n{second:?}");

    let [first, second] = times_of_two_nodes("constant");
    assert_eq!([first.len(), second.len()], [100; 2]);
    let half_gap = Duration::from_millis(5);
    let is_between = |(one, other): (&Duration, &Duration)| other.abs_diff(*one + half_gap) <= slack;
    assert!(first.iter().zip(&second).all(is_between), "{first:?}\n{second:?}");
}

#[test]
fn a_load_counts_the_allocations_of_its_function_and_not_its_own() {
    let mut behaviours = Behaviours::default();
    behaviours.add_request(
        "ask",
        |_| (),
        async |(), request| {
            drop(std::hint::black_box(Box::new(request)));
            Ok::<_, &str>(())
        },
    );
    // An open load sleeps between its requests, and the simulator allocates four times to wake a node.
    for (model, most) in [
        ("model = 'closed', messages = 1000", 1.2),
        ("model = 'open', rate = 10000, duration = '100ms'", 5.9),
    ] {
        let report = run_load(World::Sim, &format!("from = 'n1', {model}"), behaviours.clone());
        // A request and its answer are two messages.
        let each = 2.0 * figures(&report).allocations_per_message.expect("they are counted");
        assert!((1.0..most).contains(&each), "{model}: {each}");
    }
}

#[cfg(all(target_os = "linux", not(regatta_portable)))]
mod http {
    use std::net::SocketAddr;

    use axum::Router;
    use axum::body::Body;
    use axum::extract::{ConnectInfo, Path};
    use axum::http::{HeaderMap, StatusCode};
    use axum::routing::post;
    use tokio::net::TcpListener;

    use super::*;

    /// Runs a load against two servers. Returns its report, and the connections that they have seen.
    fn run_http(world: World, fault: &str, load: &str) -> (RunReport, usize) {
        let peers = Arc::new(Mutex::new(BTreeSet::new()));
        let seen = peers.clone();
        let answer = async move |ConnectInfo(peer): ConnectInfo<SocketAddr>,
                                 Path(key): Path<u64>,
                                 headers: HeaderMap,
                                 body: String| {
            let number: u64 = body.parse().expect("a number");
            seen.lock().insert(peer);
            sleep(SERVICE_TIME).await;
            let is_whole = key < 10
                && headers["Id"] == format!("id-{number}")
                && headers["Content-Type"] == "application/json";
            let status = if is_whole && number != 7 { StatusCode::OK } else { StatusCode::IM_A_TEAPOT };
            // Every other body is sent in chunks.
            let chunks = futures_util::stream::iter([Ok::<_, String>("a"), Ok("b")]);
            (status, if number.is_multiple_of(2) { Body::from("ab") } else { Body::from_stream(chunks) })
        };
        let routes = Router::new().route("/keys/{key}", post(answer));

        let mut behaviours = Behaviours::default();
        behaviours.add_service("web", move |setup| {
            let routes = routes.clone().into_make_service_with_connect_info::<SocketAddr>();
            async move {
                let listener = TcpListener::bind(setup.host().port(7002)).await?;
                setup.report_state("up", true);
                axum::serve(listener, routes).await
            }
        });
        let text = format!(
            r#"about = "x"
            node = [{{ name = "web", count = 2, cluster = false }}, {{ name = "user", cluster = false }}]
            process = [{{ on = "web", behaviour = "web" }}]
            step = [{{ id = "up", await = "nodes.filter(n, 'up' in n.states).size() == 2" }}, {fault}]

            [[load]]
            id = "it"
            after = "up"
            from = "user"
            keys.count = 10
            http = {{ to = "web", port = 7002, method = "POST", path = "/keys/{{{{key}}}}", headers.Id = "id-{{{{number}}}}", body = "{{{{number}}}}" }}
            {load}"#
        );
        let report = run_file(&text, world, behaviours);
        let connections = peers.lock().len();
        (report, connections)
    }

    #[test]
    fn a_load_fills_in_its_requests_keeps_its_connections_and_counts_a_wrong_status() {
        for world in [World::Sim, World::Inproc] {
            let (report, connections) =
                run_http(world, "", "model = 'closed'\nin_flight = 4\nmessages = 100");
            let load = figures(&report);
            assert_eq!(
                (load.replies, load.breakdown.failures.to_string().as_str()),
                (99, "1 × status 418"),
                "{world}"
            );
            assert!((4..=8).contains(&connections), "{world}: {connections}");
        }
    }

    #[test]
    fn through_a_crash_only_requests_on_open_connections_are_lost_and_the_figures_repeat() {
        let fault = "{ sleep = '1s' }, { fault = { crash = 'web1', hold = '1s' } }";
        let once = || run_http(World::Sim, fault, "model = 'open'\nrate = 500\nduration = '3s'").0;
        let (first, second) = (once(), once());

        let load = figures(&first);
        // The others wait for the crashed machine, and then go to the one that runs.
        assert!((2..15).contains(&load.errors) && load.breakdown.failures.total() == load.errors, "{load:?}");
        assert!((250_000.0..270_000.0).contains(&load.p99_us.expect("measured")), "{:?}", load.p99_us);
        assert_eq!(load.breakdown, figures(&second).breakdown);
    }
}
