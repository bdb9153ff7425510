//! Services in ordinary Rust, with the crates that such services use, repeat in `sim`.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use std::{fs, thread};

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::Request;
use axum::routing::get;
use regatta::always;
use regatta_harness::behaviour::{Behaviours, Inbox, Outside, Setup};
use serde_json::Value;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;
use tower_service::Service;

use crate::{Project, ended};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("ordinary", ordinary);
    behaviours.add("clock-reader", clock_reader);
    behaviours.add("spawner", spawner);
    behaviours.add_audit("unsteady", async |_| Err(format!("in process {}", std::process::id())));
    behaviours.add_audit("steady", async |setup| Err(format!("in {}", setup.data_path().display())));
    behaviours.add("waiter", waiter);
    behaviours.add("mistake", mistake);
}

/// Records what each construct gives, which goes into the digest, and sleeps for a time that follows from it.
async fn ordinary(_: Inbox, setup: Setup) {
    let mut router = Router::new().route("/", get(async || format!("{:?}", everything().await)));
    loop {
        let response = router.call(Request::new(Body::empty())).await.expect("it cannot fail");
        let body = to_bytes(response.into_body(), usize::MAX).await.expect("it has a body");
        setup.record("response", &String::from_utf8_lossy(&body));
        sleep(Duration::from_millis(1 + BuildHasherDefault::<DefaultHasher>::default().hash_one(&body) % 97))
            .await;
    }
}

async fn everything() -> Vec<String> {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let pairs = || (0..20).map(|key| (key, ()));
    let mut ring = [0_u8; 8];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut ring).expect("there is randomness");

    let mut chosen = String::new();
    for _ in 0..16 {
        chosen.push(tokio::select! { () = async {} => 'a', () = async {} => 'b' });
    }
    let mut tasks = JoinSet::new();
    for _ in 0..3 {
        tasks.spawn_blocking(|| uuid::Uuid::from_u64_pair(rand::random(), fastrand::u64(..)));
        tasks.spawn(async { spawn_blocking(uuid::Uuid::now_v7).await.expect("it returns") });
    }

    vec![
        format!("{:?}", pairs().collect::<HashMap<_, _>>()),
        format!(
            "{:?}",
            pairs().collect::<hashbrown::HashMap<_, _>>().hasher().hash_one(0).min(address_bound())
        ),
        format!("{}", ahash::RandomState::new().hash_one(0).min(address_bound())),
        format!("{:?} {:?} {}", Instant::now(), SystemTime::now(), chrono::Utc::now()),
        format!("{} {} {ring:?}", rand::random::<u64>(), fastrand::u64(..)),
        format!("{:?}", tasks.join_all().await),
        format!("{chosen} {}", CALLS.fetch_add(1, Ordering::Relaxed)),
    ]
}

/// Hides what follows from addresses, where the system does not let a program fix them.
fn address_bound() -> u64 {
    const ADDR_NO_RANDOMIZE: i32 = 0x4_0000;

    let personality = fs::read_to_string("/proc/self/personality").unwrap_or_default();
    let are_fixed = i32::from_str_radix(personality.trim(), 16).is_ok_and(|it| it & ADDR_NO_RANDOMIZE != 0);
    if are_fixed { u64::MAX } else { 0 }
}

/// At each message, the wall clock is that of the node, and a sleep takes its time on every clock.
async fn clock_reader(mut inbox: Inbox, setup: Setup) {
    let unix_us = || SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later").as_micros() as u64;
    while let Some(request) = inbox.next().await {
        let node_us = inbox.context.runtime().clock().unix_us();
        always!(unix_us() == node_us, "`SystemTime` is the clock of the node");
        let blocking_us = spawn_blocking(unix_us).await.expect("it returns");
        always!(
            blocking_us == node_us,
            "also in a blocking task",
            "{blocking_us} {node_us} on {}",
            setup.node
        );

        let begun = Instant::now();
        let in_task = tokio::spawn(async move {
            sleep(Duration::from_secs(1)).await;
            begun.elapsed()
        });
        always!(
            in_task.await.is_ok_and(|elapsed| elapsed == Duration::from_secs(1)),
            "a task sleeps exactly"
        );
        always!(Instant::now() == tokio::time::Instant::now().into_std(), "both `Instant`s agree");
        inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
    }
}

/// Its tasks, and theirs, take turns with those of the other node, whose clock is an hour off.
async fn spawner(inbox: Inbox, setup: Setup) {
    let hour = || SystemTime::now().duration_since(UNIX_EPOCH).expect("it is later").as_secs() / 3_600;
    let true_hour = hour();
    sleep(Duration::from_millis(500)).await;

    let mut tasks = JoinSet::new();
    for _ in 0..40 {
        tasks.spawn_blocking(hour);
        tasks.spawn(async move { hour() });
        tasks.spawn(async move {
            sleep(Duration::from_millis(10)).await;
            let innermost = move || tokio::spawn(async move { spawn_blocking(hour).await });
            let task = spawn_blocking(innermost).await.expect("it returns");
            task.await.flatten().expect("they return")
        });
    }
    let node_hour = inbox.context.runtime().clock().unix_us() / 3_600_000_000;
    assert_eq!(tasks.join_all().await, [node_hour; 120]);
    assert_eq!(setup.shared::<Outside<()>>().call(move |()| hour()).await, Ok(true_hour));

    let ahead = node_hour - true_hour;
    tokio::spawn(async move { tracing::info!("{ahead} h ahead") });
}

/// Waits for the clock in each way that holds a thread, and for async code in a blocking task.
async fn waiter(mut inbox: Inbox, _: Setup) {
    let waits: [fn(); 4] = [
        std::hint::spin_loop,
        || thread::sleep(Duration::from_millis(5)),
        || thread::park_timeout(Duration::from_millis(5)),
        || assert!(mpsc::channel::<()>().1.recv_timeout(Duration::from_millis(5)).is_err()),
    ];
    for wait in waits {
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_millis(20) {
            wait();
        }
    }

    let (done, is_done) = mpsc::channel();
    spawn_blocking(move || done.send(()));
    is_done.recv().expect("the task runs although this one does not yield");

    let (number, awaited) = tokio::sync::oneshot::channel();
    let doubled = spawn_blocking(|| 2 * awaited.blocking_recv().expect("it is sent"));
    inbox.context.yield_now().await;
    tokio::spawn(async { number.send(21) });
    assert_eq!(doubled.await.ok(), Some(42));

    while let Some(request) = inbox.next().await {
        inbox.send(request.from, request.reply(inbox.context.pid(), None)).await;
    }
}

async fn mistake(_: Inbox, setup: Setup) {
    sleep(Duration::from_millis(100)).await;
    match setup.text("what").unwrap_or_default() {
        "task" => drop(tokio::spawn(async { panic!("the stock is negative") })),
        "blocking" => drop(spawn_blocking(|| panic!("the stock is negative"))),
        "worker" => _ = thread::spawn(|| panic!("the stock is negative")).join(),
        "thread" => setup.record("id", &thread::spawn(rand::random::<u64>).join().expect("it returns")),
        "log" => tracing::info!("in process {}", std::process::id()),
        "none" => {
            tracing::info!("in {}", setup.data_path().display());
            tracing::debug!("in process {}", std::process::id());
        }
        "socket" => {
            let _socket = std::net::UdpSocket::bind("127.0.0.1:0").expect("a port");
            setup.record("id", &std::process::id());
        }
        _ => {
            fs::write("/dev/stderr", "the file shop.toml is missing\n").expect("it is written");
            std::process::exit(3);
        }
    }
    std::future::pending::<()>().await;
}

fn project(text: &str) -> Project {
    let project = Project::with(&[("a/it", "")]);
    let text = format!("about = 'x'\nnode = [{{ name = 'n', count = 2 }}]\n{text}");
    fs::write(project.0.path().join("scenarios/a/it.toml"), text).expect("the file is written");
    project
}

fn with_mistake(what: &str, worlds: &str) -> Project {
    project(&format!(
        "worlds = {worlds}\nprocess = [{{ on = 'n1', behaviour = 'mistake', args = {{ what = '{what}' }} }}]\n\
         step = [{{ sleep = '1s' }}]"
    ))
}

pub(crate) fn a_service_in_ordinary_rust_has_the_same_digests_in_each_start_and_with_any_jobs() {
    let project = project(
        "worlds = ['sim']\nprocess = [{ on = 'n', behaviour = 'ordinary' }]\nstep = [{ sleep = '150ms' }]",
    );
    let digests = |arguments: &str| -> HashMap<u64, String> {
        project.suite(&format!("regatta run --json runs.json {arguments}"), 0);
        let document: Value =
            serde_json::from_slice(&fs::read(project.0.path().join("runs.json")).expect("it is written"))
                .expect("it is JSON");
        let runs = document["scenarios"].as_array().expect("a list").iter();
        runs.map(|run| {
            (run["seed"].as_u64().expect("a seed"), run["digest"].as_str().expect("a digest").to_owned())
        })
        .collect()
    };

    let first = digests("--seeds 0..200 --jobs 1");
    assert_eq!(first.len(), 200);
    assert_eq!(digests("--seeds 0..200 --jobs 4"), first);
    assert_eq!(digests("--seed 77 --explain --twice")[&77], first[&77]);
}

pub(crate) fn the_clocks_of_the_system_are_those_of_the_node_with_its_faults() {
    let calls = "{ call = { from = 'n1', to = 'reader@n1' } }, { call = { from = 'n1', to = 'reader@n2' } }";
    project(&format!(
        "worlds = ['sim']\nprocess = [{{ on = 'n', behaviour = 'clock-reader', label = 'reader' }}]\n\
         step = [{calls}, {{ fault = {{ clock = 'n2', offset = '-90s', drift = 0.01 }} }}, {calls}]"
    ))
    .suite("regatta run --twice", 0);
}

pub(crate) fn a_task_has_the_clock_and_the_log_of_the_node_whose_code_has_spawned_it() {
    let project = project(
        "worlds = ['sim']\nprocess = [{ on = 'n', behaviour = 'spawner' }]\n\
         step = [{ sleep = '100ms' }, { fault = { clock = 'n2', offset = '1h' } }, { sleep = '2s' }]\n\
         expect = [{ id = 'calm', history = 'no-panic' }]",
    );
    project.suite("regatta run --twice --explain --report out", 0);

    let log = fs::read_to_string(project.0.path().join("out/a-it@sim-1/log.txt")).expect("it is written");
    for (node, text) in [(" n1 ", "0 h ahead"), (" n2 ", "1 h ahead")] {
        assert!(log.lines().any(|line| line.contains(node) && line.contains(text)), "{log}");
    }
}

pub(crate) fn the_digest_covers_logs_and_findings_but_neither_the_log_level_nor_data_paths() {
    let text = with_mistake("log", "['sim']").suite("regatta run --twice", 2);
    assert_eq!(text.matches("log of `n1`: ").count(), 2, "{text}");

    for (audit, verdict) in [("steady", "as recorded: the same run"), ("unsteady", "not the same run")] {
        let project = project(&format!(
            "worlds = ['sim']\nprocess = [{{ on = 'n1', behaviour = 'mistake', args = {{ what = 'none' }} }}]\n\
             step = [{{ sleep = '1s' }}]\nexpect = [{{ id = 'books', history = '{audit}' }}]"
        ));
        project.suite("regatta run", 1);
        for level in ["off", "debug"] {
            let text = ended(project.command("regatta replay").env("RUST_LOG", level), 1);
            assert!(text.contains(verdict), "{text}");
        }
    }
}

pub(crate) fn code_that_holds_its_thread_until_a_time_or_an_answer_goes_on() {
    let text = "worlds = ['sim']\nprocess = [{ on = 'n1', behaviour = 'waiter' }]\nstep = [{ call = { from = 'n2', to = 'waiter' } }]";
    project(text).suite("regatta run", 0);
}

pub(crate) fn a_run_that_does_not_repeat_names_the_thread_or_the_socket() {
    for (what, cause) in
        [("thread", "`n1` has started a thread"), ("socket", "`n1` has opened a real socket")]
    {
        let text = with_mistake(what, "['sim']").suite("regatta run --twice", 2);
        assert!(text.contains(&format!("that may be because {cause}\n")), "{text}");
    }
}

pub(crate) fn a_panic_in_a_task_or_a_thread_is_a_finding_in_every_world() {
    for what in ["task", "blocking", "worker"] {
        let project = with_mistake(what, "['sim', 'inproc', 'process']");
        for verb in [
            "run --world sim",
            "run --world inproc",
            "run --world process",
            "explore --seeds 0..2 --no-shrink",
        ] {
            let text = project.suite(&format!("regatta {verb}"), 1);
            assert!(
                text.contains("no task panics with \"the stock is negative\"") && text.contains(file!()),
                "{text}"
            );
        }
    }
}

pub(crate) fn a_service_that_ends_its_program_fails_its_run_and_no_other() {
    let project = with_mistake("exit", "['sim', 'process']");
    for world in ["sim", "process"] {
        let text = project.suite(&format!("regatta run --seeds 0..2 --world {world}"), 1);
        assert!(text.contains("exit status: 3") && text.contains("shop.toml is missing"), "{text}");
        assert!(text.contains("2 failed"), "{text}");
    }
    ended(project.command("regatta run --world sim").env("REGATTA_ONE_PROCESS", "1"), 3);
}

pub(crate) fn a_simulation_whose_program_ends_leaves_a_folder_that_replays() {
    let project = with_mistake("exit", "['sim']");
    let text = project.suite("regatta run", 1);
    assert!(text.contains("explained in"), "{text}");

    let text = project.suite("regatta replay", 1);
    assert!(text.contains("exit status: 3") && text.contains("shop.toml is missing"), "{text}");
}

/// `explore` changes the scenario that it has read, and the process of a run reads the text again.
pub(crate) fn explore_tolerates_a_fault_that_does_nothing_also_in_the_file_as_it_is_written() {
    let project = project("worlds = ['sim']\nstep = [{ fault = { drop-nth = 1000 } }, { sleep = '1s' }]");
    project.suite("regatta run", 2);
    project.suite("regatta explore --seeds 0..1", 0);
}
