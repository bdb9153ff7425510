//! A node is a machine: faults reach the tasks and the sockets of its service.

use std::fs;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::sync::OnceLock;
use std::sync::mpsc;
use std::time::{Duration, Instant, SystemTime};

use regatta::disk::{DataFolder, Journal};
use regatta_harness::behaviour::{Behaviours, Failure, Inbox, Setup};
use regatta_harness::http::Request;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::{Project, ended};

const PORT: u16 = 7001;

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("tick-task", tick_task);
    behaviours.add_service("echo-port", echo_port);
    behaviours.add("undeclared", async |_, setup| drop(echo_port(setup).await));
    behaviours.add_service("prober", prober);
    behaviours.add_service("idler", idler);
    behaviours.add_service("trick", trick);
    behaviours.add_service("web", web);
    behaviours.add_workload("visitor", async |_, _| {
        let server = tokio::net::lookup_host(("n1", PORT)).await?.next().expect("an address");
        let response = Request::new("GET", "/").send(server).await?;
        if response.status() == 200 { Ok(()) } else { Err(Failure::NoEffect(response.text().await?)) }
    });
}

/// Records a text with the whole milliseconds since the start of a simulated run.
fn note(setup: &Setup, what: impl std::fmt::Display) {
    let since_1970 = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is later");
    setup.record("note", &format!("{} {what}", since_1970.as_millis() % 3_600_000));
}

/// Its task ticks, and its destructor tries to reach the disk.
async fn tick_task(mut inbox: Inbox, setup: Setup) {
    struct LastWord(Setup, fs::File);

    impl Drop for LastWord {
        fn drop(&mut self) {
            let _lost = io::Write::write_all(&mut self.1, b"bye");
            self.0.shared::<OnceLock<()>>().get_or_init(|| ());
        }
    }

    let begun = Instant::now();
    let path = setup.data_path().join("log");
    if let Ok(left) = fs::read_to_string(&path) {
        let has_dropped = setup.shared::<OnceLock<()>>().get().is_some();
        note(&setup, format_args!("dropped: {has_dropped}, finds {left:?}"));
    }
    let last_word = LastWord(setup.clone(), fs::File::create(path).expect("it opens"));
    tokio::spawn(async move {
        let _last_word = last_word;
        for tick in 1.. {
            tokio::time::sleep_until((begun + Duration::from_millis(500) * tick).into()).await;
            note(&setup, format_args!("tick {tick}"));
        }
    });
    while inbox.next().await.is_some() {}
}

/// Echoes on TCP and UDP, in tasks of tokio.
async fn echo_port(setup: Setup) -> io::Result<()> {
    let address = setup.text("bind").map_or_else(|| setup.host().port(PORT).to_string(), str::to_owned);
    let listener = TcpListener::bind(&address).await?;
    let socket = UdpSocket::bind(&address).await?;
    tokio::spawn(async move {
        let mut buffer = vec![0; 65_536];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let _lost = socket.send_to(&buffer[..length], from).await;
        }
    });
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut reader, mut writer) = stream.split();
                tokio::io::copy(&mut reader, &mut writer).await
            });
        }
    });
    Ok(())
}

/// Once a second, tries a new connection and a datagram.
async fn prober(setup: Setup) -> io::Result<()> {
    let to = setup.text("to").map_or_else(|| setup.hosts("n")[0].port(PORT).to_string(), str::to_owned);
    let udp = UdpSocket::bind(if to.starts_with('[') { "[::]:0" } else { "0.0.0.0:0" }).await?;
    let mut ticks = tokio::time::interval_at(
        (Instant::now() + Duration::from_millis(500)).into(),
        Duration::from_secs(1),
    );
    for number in 0_u8.. {
        ticks.tick().await;
        let mut state = "silent".to_owned();
        let mut has_datagram = false;
        let stream = async {
            let mut stream =
                TcpStream::connect(&to).await.inspect_err(|error| state = error.kind().to_string())?;
            "connects".clone_into(&mut state);
            stream.write_u8(1).await?;
            stream.read_u8().await.map(|_| "answers".clone_into(&mut state))
        };
        let datagram = async {
            let mut buffer = [0; 4_000];
            udp.send_to(&[number; 4_000], &to).await?;
            while udp.recv(&mut buffer).await? != buffer.len() || buffer[0] != number {}
            has_datagram = true;
            io::Result::Ok(())
        };
        let _late = timeout(Duration::from_millis(300), async { tokio::join!(stream, datagram) }).await;
        setup.record("note", &format!("{state}, {has_datagram}"));
    }
    Ok(())
}

/// Connects to `n1`, and after two seconds does what `args.what` says. Records how that ends.
async fn idler(setup: Setup) -> io::Result<()> {
    let what = setup.text("what").unwrap_or_default();
    sleep(Duration::from_millis(100)).await;
    let mut stream = TcpStream::connect(("n1", PORT)).await?;
    if what == "keepalive" {
        let every = Duration::from_secs(10);
        SockRef::from(&stream)
            .set_tcp_keepalive(&TcpKeepalive::new().with_time(every).with_interval(every).with_retries(3))?;
    }

    sleep(Duration::from_millis(1_900)).await;
    let ended = match what {
        "connect" => TcpStream::connect(("n1", PORT)).await.map(|_| 0),
        "write" => stream.write_u8(1).await.and(stream.read(&mut [0]).await),
        _ => stream.read(&mut [0]).await,
    };
    let seconds =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("it is later").as_secs() % 3_600;
    setup.record("note", &format!("{what} at {seconds} s: {:?}", ended.map_err(|error| error.kind())));
    Ok(())
}

async fn trick(setup: Setup) -> io::Result<()> {
    match setup.text("what").unwrap_or_default() {
        "retry" => loop {
            tokio::spawn(async {
                while TcpStream::connect("192.0.2.1:1").await.is_err() {
                    tokio::task::yield_now().await;
                }
            })
            .await?;
        },
        "spin" => {
            tokio::spawn(async {
                loop {
                    std::thread::park();
                }
            })
            .await?;
        }
        "panic" => {
            let (sender, receiver) = tokio::sync::oneshot::channel::<()>();
            tokio::spawn(async move { panic!("the index is out of range, says {sender:?}") });
            receiver.await.map_err(io::Error::other)?;
        }
        "worker" => {
            let (jobs, waiting) = mpsc::channel::<tokio::sync::oneshot::Sender<u64>>();
            spawn_blocking(move || waiting.into_iter().for_each(|reply| _ = reply.send(rand::random())));
            for _ in 0..20 {
                sleep(Duration::from_millis(10)).await;
                let (job, done) = tokio::sync::oneshot::channel();
                jobs.send(job).map_err(io::Error::other)?;
                note(&setup, done.await.map_err(io::Error::other)? % 10 < 10);
            }
            std::future::pending::<()>().await;
        }
        "blocking" => {
            let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
            let mut client =
                std::net::TcpStream::connect_timeout(&listener.local_addr()?, Duration::from_secs(5))?;
            client.write_all(b"x")?;
            listener.accept()?.0.read_exact(&mut [0])?;
        }
        "thread" => std::thread::spawn(|| ()).join().expect("it ends"),
        "database" => drop(TcpStream::connect("localhost:5432").await),
        "limit" => note(&setup, getrlimit(Resource::Nofile).current.unwrap_or(0)),
        "flood" => {
            let socket = UdpSocket::bind(setup.host().port(PORT)).await?;
            for _ in 0..5 {
                socket.send_to(&[0; 60_000], socket.local_addr()?).await?;
            }
            let listener = TcpListener::bind(setup.host().port(PORT)).await?;
            TcpStream::connect(listener.local_addr()?).await?.write_all(&vec![0; 1 << 20]).await?;
        }
        "bulk" => {
            sleep(Duration::from_millis(100)).await;
            let mut stream = TcpStream::connect(("n2", PORT)).await?;
            stream.write_all(&[0; 5_000]).await?;
            note(&setup, stream.read_exact(&mut [0; 5_000]).await?);
        }
        "crowd" => {
            sleep(Duration::from_millis(100)).await;
            let address = setup.hosts("n")[1].port(PORT);
            let _streams =
                futures_util::future::try_join_all((0..5).map(|_| TcpStream::connect(address))).await?;
            std::future::pending::<()>().await;
        }
        "late" => {
            let socket = TcpSocket::new_v4()?;
            socket.bind(setup.host().port(PORT))?;
            let listener = socket.listen(2)?;
            sleep(Duration::from_millis(500)).await;
            while listener.accept().await.is_ok() {
                note(&setup, "accepts");
            }
        }
        "option" => UdpSocket::bind("0.0.0.0:0").await?.set_broadcast(true)?,
        "pipe" => {
            let (mut one, mut other) = tokio::net::UnixStream::pair()?;
            tokio::spawn(async move { other.write_u8(7).await });
            note(&setup, one.read_u8().await?);
        }
        "name" => {
            let mut name = [0_u8; 64];
            // SAFETY: the buffer has that length.
            unsafe { libc::gethostname(name.as_mut_ptr().cast(), name.len()) };
            let name =
                std::ffi::CStr::from_bytes_until_nul(&name).map_err(io::Error::other)?.to_string_lossy();
            let found: Vec<_> = tokio::net::lookup_host((&*name, 80)).await?.collect();
            setup.record("note", &format!("{name} {found:?} {}", setup.host().ip));
        }
        _ => return Err(io::Error::other("the configuration is missing")),
    }
    Ok(())
}

/// It stays unavailable if it has crashed between its two writes, or if `args.batch` is tiny and it restarts as the leader.
async fn web(setup: Setup) -> io::Result<()> {
    let folder = DataFolder::open(setup.data_path())?;
    let (mut journal, records) = Journal::open(&folder, "journal").await?;
    let is_torn = folder.read("index").await?.unwrap_or_default().len() > records.len();
    let is_stuck = is_torn && setup.number("batch", 100) < 3;
    let status =
        if is_stuck { axum::http::StatusCode::SERVICE_UNAVAILABLE } else { axum::http::StatusCode::OK };
    setup.report_state("leader", setup.host().number == 1);

    tokio::spawn(async move {
        for count in (records.len() + 1..).take_while(|_| !is_stuck) {
            sleep(Duration::from_secs(1)).await;
            folder.replace("index", vec![0; count]).await?;
            // Writes take no virtual time here, so a crash needs a pause to fall between them.
            sleep(Duration::from_millis(5)).await;
            journal.append(["entry"]).await?;
        }
        io::Result::Ok(())
    });
    let routes = axum::Router::new().route("/", axum::routing::get((status, "the index is ahead")));
    axum::serve(TcpListener::bind(setup.host().port(PORT)).await?, routes).await
}

pub(crate) fn project(text: &str) -> Project {
    let project = Project::with(&[("a/it", "")]);
    fs::write(project.0.path().join("scenarios/a/it.toml"), format!("about = 'x'\n{text}"))
        .expect("it is written");
    project
}

/// The texts that the explained run has recorded.
pub(crate) fn recorded(project: &Project, world: &str, kind: &str) -> Vec<String> {
    let path = project.0.path().join(format!("out/a-it@{world}-1/events.jsonl"));
    let events = fs::read_to_string(path).expect("it is written");
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).expect("it is JSON"));
    let recorded = events.map(|event| event["kind"]["Recorded"].clone()).filter(|it| it["kind"] == kind);
    recorded.map(|it| it["value"].as_str().expect("a text").to_owned()).collect()
}

/// Simulates a file with the machines `n1` and `n2`, twice. Returns the output and the notes of the behaviours.
fn simulate(text: &str) -> (String, Vec<String>) {
    let project =
        project(&format!("worlds = ['sim']\nnode = [{{ name = 'n', count = 2, cluster = false }}]\n{text}"));
    let output = project.suite("regatta run --twice --explain --report out", 0);
    (output, recorded(&project, "sim", "note"))
}

fn with_trick(what: &str) -> String {
    format!(
        "process = [{{ on = 'n1', behaviour = 'trick', args = {{ what = '{what}' }} }}]\nstep = [{{ sleep = '1s' }}]"
    )
}

pub(crate) fn the_tasks_of_a_node_stop_in_a_pause_and_end_in_a_crash_without_reaching_its_disk() {
    let (_, notes) = simulate(
        "process = [{ on = 'n1', behaviour = 'tick-task' }]\n\
         step = [{ sleep = '700ms' }, { fault = { pause = 'n1', hold = '600ms' } }, { sleep = '1s' },\n\
                 { fault = { crash = 'n1', hold = '1s' } }, { sleep = '1600ms' }]",
    );
    assert_eq!(
        notes,
        ["500 tick 1", "1300 tick 2", "1500 tick 3", "2700 dropped: true, finds \"\"", "3200 tick 1"]
    );
}

const EACH_FAULT: &str = "step = [
    { sleep = '1s' },
    { fault = { id = 'cut', partition = [['n1'], ['n2']] } }, { sleep = '1s' }, { heal = 'cut' },
    { fault = { id = 'pause', pause = 'n1' } }, { sleep = '1s' }, { heal = 'pause' },
    { fault = { id = 'crash', crash = 'n1' } }, { sleep = '1s' }, { heal = 'crash' }, { sleep = '1s' },
    { fault = { id = 'mtu', mtu = 1300 } }, { sleep = '1s' }, { heal = 'mtu' },
    { stop = { node = 'n1' } }, { sleep = '1s' },
]";

pub(crate) fn faults_reach_the_sockets_of_a_service_by_any_of_its_addresses() {
    let ways = [
        ("0.0.0.0:7001", "n1:7001"),
        ("0.0.0.0:7001", "127.0.0.1:7001"),
        ("[::]:7001", "127.77.0.1:7001"),
        ("127.0.0.1:7001", "localhost:7001"),
    ];
    let has_ipv6 = socket2::Socket::new(socket2::Domain::IPV6, socket2::Type::STREAM, None).is_ok();
    let ways = ways
        .into_iter()
        .chain([("[::1]:7001", "[::1]:7001")])
        .filter(|(bind, _)| has_ipv6 || !bind.starts_with('['));
    for (bind, to) in ways {
        let (output, notes) = simulate(&format!(
            "process = [{{ on = 'n1', behaviour = 'echo-port', args = {{ bind = '{bind}' }} }},\n\
                        {{ on = 'n2', behaviour = 'prober', args = {{ to = '{to}' }} }}]\n{EACH_FAULT}"
        ));
        // The kernel of a paused node still accepts, and a datagram of 4,000 bytes has fragments above the MTU.
        let wanted = [
            "answers, true",
            "silent, false",
            "connects, false",
            "silent, false",
            "answers, true",
            "answers, false",
            "connection refused, false",
        ];
        assert_eq!(notes, wanted, "{bind} {to}");

        let needs_one_machine = !["n1:7001", "127.77.0.1:7001"].contains(&to);
        assert_eq!(output.contains(":7001 for another node"), needs_one_machine, "{output}");
        assert!(!output.contains("no node has bound"), "{output}");
    }
}

pub(crate) fn a_half_open_connection_ends_when_and_how_it_does_on_linux() {
    let idlers = ["read", "write", "keepalive", "connect"].map(|what| {
        format!("{{ on = 'n2', behaviour = 'idler', label = '{what}', args = {{ what = '{what}' }} }}")
    });
    let run = |end: &str| {
        let (_, notes) = simulate(&format!(
            "timeout = '1h'\nprocess = [{{ on = 'n1', behaviour = 'echo-port' }}, {}]\n\
             step = [{{ sleep = '1s' }}, {end}, {{ sleep = '1000s' }}]",
            idlers.join(", ")
        ));
        notes
    };

    // A reader without keepalive never learns of a crash.
    let for_good = [
        "keepalive at 40 s: Err(TimedOut)",
        "connect at 129 s: Err(TimedOut)",
        "write at 926 s: Err(TimedOut)",
    ];
    assert_eq!(run("{ kill = { node = 'n1' } }"), for_good);
    let restarted = [
        "connect at 5 s: Ok(0)",
        "write at 5 s: Err(ConnectionReset)",
        "keepalive at 10 s: Err(ConnectionReset)",
    ];
    assert_eq!(run("{ fault = { crash = 'n1', hold = '3s' } }"), restarted);

    let mut stopped = run("{ stop = { node = 'n1' } }");
    stopped.sort();
    let closed = [
        "connect at 2 s: Err(ConnectionRefused)",
        "keepalive at 2 s: Ok(0)",
        "read at 2 s: Ok(0)",
        "write at 2 s: Ok(0)",
    ];
    assert_eq!(stopped, closed);
}

pub(crate) fn a_node_has_a_host_name_and_an_address_in_the_loopback_range() {
    assert_eq!(simulate(&with_trick("name")).1, ["n1 [127.77.0.1:80] 127.77.0.1"]);
}

pub(crate) fn what_escapes_a_simulation_works_and_is_named() {
    for (what, named) in [
        ("blocking", "`n1` has opened a real socket"),
        ("option", "`n1` has set the socket option SO_BROADCAST, which is not simulated"),
        ("pipe", "`n1` has let tokio wait for a real socket, pipe or program"),
        ("database", "`n1` has tried to reach 127.0.0.1:5432, which no node has bound"),
        ("flood", "`n1` has dropped datagrams for 127.77.0.1:7001"),
        ("flood", "`n1` has filled the send buffer of a connection to 127.77.0.1:7001"),
    ] {
        let (output, notes) = simulate(&with_trick(what));
        assert!(output.contains(named) && (what != "pipe" || notes == ["0 7"]), "{output} {notes:?}");
    }
}

pub(crate) fn a_thread_is_named_once_for_all_nodes_whether_the_run_passes_or_not() {
    for (count, holds, code, nodes) in
        [(2, true, 0, "each of `n1` and `n2`"), (7, false, 1, "`n5` and 2 more")]
    {
        let project = project(&format!(
            "worlds = ['sim']\nnode = [{{ name = 'n', count = {count}, cluster = false }}]\n\
             process = [{{ on = 'n', behaviour = 'trick', args = {{ what = 'thread' }} }}]\n\
             step = [{{ sleep = '1s' }}, {{ await = 'nodes[0].running == {holds}', within = '1s' }}]"
        ));
        let output = project.suite("regatta run", code);
        assert!(
            output.contains(&format!("{nodes} has started a thread: virtual time does not wait")),
            "{output}"
        );
    }
}

pub(crate) fn the_limit_on_open_files_does_not_depend_on_the_soft_limit_of_the_shell() {
    let project = project(&format!("{WEB}\n{}", with_trick("limit")));
    let maximum = getrlimit(Resource::Nofile).maximum;
    let [low, high] = [Some(256), maximum].map(|current| {
        let mut command = project.command("regatta run --explain --report out");
        // SAFETY: it only makes a system call.
        unsafe { command.pre_exec(move || Ok(setrlimit(Resource::Nofile, Rlimit { current, maximum })?)) };
        ended(&mut command, 0);
        recorded(&project, "sim", "note")
    });
    assert!(low.len() == 1 && low == high, "{low:?} {high:?}");
}

pub(crate) fn tcp_passes_the_smallest_mtu_of_quic_and_a_smaller_one_is_named() {
    let run = |mtu: u32| {
        simulate(&format!(
            "tolerate = ['idle-faults']\nstep = [{{ fault = {{ mtu = {mtu} }} }}, {{ sleep = '1s' }}]\n\
             process = [{{ on = 'n1', behaviour = 'trick', args = {{ what = 'bulk' }} }}, {{ on = 'n2', behaviour = 'echo-port' }}]"
        ))
    };
    assert_eq!(run(1_200).1, ["100 5000"]);
    let (output, notes) = run(1_199);
    assert!(notes.is_empty() && output.contains("`n1` has lost TCP segments"), "{output}");
}

pub(crate) fn handshakes_beyond_the_backlog_wait_until_their_syn_is_repeated() {
    let (output, notes) = simulate(
        "process = [{ on = 'n1', behaviour = 'trick', label = 'crowd', args = { what = 'crowd' } },\n\
                    { on = 'n2', behaviour = 'trick', label = 'late', args = { what = 'late' } }]\n\
         step = [{ sleep = '2s' }]",
    );
    assert_eq!(notes, [500, 500, 500, 1_100, 1_100].map(|ms| format!("{ms} accepts")));
    assert!(output.contains("the backlog of the listener was full"), "{output}");
}

pub(crate) fn neither_a_retry_without_a_pause_nor_a_lasting_worker_stops_virtual_time() {
    let (output, _) = simulate(&with_trick("retry"));
    assert!(output.contains("a task on `n1` ran without ever waiting"), "{output}");
    assert!(output.contains("192.0.2.1:1, which is outside of the simulated network"), "{output}");

    let (_, notes) = simulate(&with_trick("worker"));
    assert_eq!(notes, (1..=20).map(|job| format!("{} true", job * 10)).collect::<Vec<_>>());
}

pub(crate) fn a_task_that_never_yields_is_named_with_its_node_long_before_the_timeout() {
    let nodes = "worlds = ['sim']\ntimeout = '12s'\nnode = [{ name = 'n', count = 2 }]";
    let output = project(&format!("{nodes}\n{}", with_trick("spin"))).suite("regatta run", 1);
    let named = "the busiest code is a task of tokio on n1, which does not yield";
    assert!(
        output.contains("warning: virtual time stands still") && output.matches(named).count() >= 2,
        "{output}"
    );
}

pub(crate) fn a_service_that_ends_with_an_error_fails_its_run_in_every_world() {
    let nodes = "worlds = ['sim', 'inproc', 'process']\nnode = [{ name = 'n', count = 2 }]";
    let output = project(&format!("{nodes}\n{}", with_trick("error"))).suite("", 101);
    assert!(output.contains("the configuration is missing") && output.contains("3 failed"), "{output}");
}

pub(crate) fn the_panic_of_a_task_is_reported_before_its_consequences() {
    let file = format!("worlds = ['sim']\nnode = [{{ name = 'n1' }}]\n{}", with_trick("panic"));
    let output = project(&file).suite("regatta run", 1);
    assert!(
        output.contains("before that, a task had panicked in harness/tests/suite/sockets.rs"),
        "{output}"
    );

    let file = format!("{file}\nexpect = [{{ id = 'calm', history = 'no-panic' }}]");
    let output = project(&file).suite("regatta run", 1);
    let (panic, error) = (output.find("no task panics with"), output.find("a service has ended"));
    assert!(panic.is_some() && panic < error, "{output}");
}

pub(crate) fn in_real_time_a_listener_ends_with_its_node_and_a_partition_does_not_count() {
    let file = |cluster: bool, fault: &str| {
        project(&format!(
            "worlds = ['inproc', 'process']\nnode = [{{ name = 'n', count = 2, cluster = {cluster} }}]\n\
             process = [{{ on = 'n1', behaviour = 'web' }}, {{ on = 'n2', behaviour = 'visitor' }}]\n\
             step = [{{ sleep = '300ms' }}, {fault}, {{ sleep = '1500ms' }}]\n\
             expect = [{{ id = 'up', history = 'answers-again' }}, {{ id = 'asked', history = 'visitor' }}]"
        ))
    };
    for world in ["inproc", "process"] {
        let run = format!("regatta run --time-factor 4 --world {world}");
        file(false, "{ restart = { node = 'n1' } }, { fault = { crash = 'n1', hold = '10ms' } }")
            .suite(&run, 0);
        let output = file(true, "{ await = 'nodes.all(n, n.members.size() == 2)' }, { fault = { isolate = 'n1', hold = '1200ms' } }").suite(&run, 2);
        assert!(output.contains("the fault `isolate` has not reached the service"), "{output}");
    }
}

pub(crate) fn the_packets_of_a_service_are_in_the_capture_and_the_diagram_and_no_quic_is() {
    let project = project(
        "worlds = ['sim']\ntolerate = ['missing-evidence']\nnode = [{ name = 'n', count = 2, cluster = false }]\n\
         process = [{ on = 'n1', behaviour = 'web' }, { on = 'n2', behaviour = 'visitor', args = { every_ms = 400 } }]\n\
         step = [{ sleep = '1s' }, { fault = { isolate = 'n1' } }, { sleep = '1s' }]",
    );
    project.suite("regatta run --explain --report out", 0);
    let read = |file: &str| {
        let bytes = fs::read(project.0.path().join("out/a-it@sim-1").join(file)).expect("it is written");
        String::from_utf8_lossy(&bytes).into_owned()
    };

    let diagram = read("sequence.svg");
    for title in
        ["bytes: GET / HTTP/1.1", "bytes: HTTP/1.1 200 OK", "7001, 0 bytes: did not arrive", "+ leader"]
    {
        assert!(diagram.contains(title), "{title}");
    }
    let capture = read("packets.pcapng");
    assert!(capture.contains("GET / HTTP/1.1") && capture.contains("dropped by the fault `isolate`"));
    assert_eq!(read("keys.log").trim(), "");
}

const WEB: &str = "worlds = ['sim', 'inproc']\nnode = [{ name = 'n', count = 3, cluster = false }]";

pub(crate) fn a_fault_is_aimed_at_a_state_and_at_a_write() {
    let file = |aim: &str| {
        project(&format!(
            "{WEB}\ncalm = '20s'\n\
             process = [{{ on = 'n', behaviour = 'web', args = {{ batch = 1 }} }}, {{ on = 'n3', behaviour = 'visitor' }}]\n\
             step = [{{ await = \"nodes.exists(n, 'leader' in n.states)\" }},\n\
                     {{ fault = {{ crash = {{ in_state = 'leader' }}, hold = '1s', {aim} }} }},\n\
                     {{ await = \"nodes.all(n, n.states == [] && n.running == (n.name != 'n1'))\" }}]\n\
             expect = [{{ id = 'up', history = 'answers-again' }}]"
        ))
    };
    for harmless in ["during_write = 'index'", "after_write = 'journal'"] {
        file(harmless).suite("regatta run --seeds 0..3", 0);
    }
    let output = file("after_write = 'index'").suite("regatta run --seeds 0..3", 1);
    assert!(
        output.contains("`visitor` gets an answer once the faults have ended")
            && output.contains("the index is ahead"),
        "{output}"
    );

    let output = file("after_write = 'none'").suite("regatta run", 1);
    assert!(output.contains("has written `none` of its data folder within 5 s"), "{output}");
    file("after_write = '*'").suite("regatta run --world inproc", 69);
}

pub(crate) fn explore_draws_arguments_aims_at_writes_and_finds_a_service_that_stays_down() {
    let file = |vary: &str| {
        project(&format!(
            "{WEB}\ndisk_faults = ['power-cut']\n\
             process = [{{ on = 'n', behaviour = 'web', {vary} }}, {{ on = 'n3', behaviour = 'visitor', args = {{ every_ms = 500 }} }}]\n\
             step = [{{ sleep = '3s' }}]"
        ))
    };
    let explore = "regatta explore --seeds 1..60 --faults crash --fail-fast";
    file("vary = { batch = [3, 3000] }").suite(explore, 0);

    let project = file("vary = { batch = [1, 1000] }");
    let output = project.suite(explore, 1);
    assert!(output.contains("explore-answers-again") && output.contains("shrunk to"), "{output}");

    let output = file("vary = { batch = [9, 1] }").suite("regatta check", 65);
    assert!(output.contains("`batch` of `vary` is not a range"), "{output}");
}

pub(crate) fn a_simulation_that_needs_sockets_is_unsupported_where_it_has_none() {
    for (behaviour, tests) in [("echo-port", 0), ("undeclared", 101)] {
        let process = format!("process = [{{ on = 'n1', behaviour = '{behaviour}' }}]");
        let project = project(&format!("{WEB}\n{process}\nstep = [{{ sleep = '1s' }}]"));
        assert!(project.suite("regatta run", 69).contains("simulated only on Linux"));
        // The suite knows of a service before it runs, and ignores its test.
        project.suite("@sim", tests);
    }
}
