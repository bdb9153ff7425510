//! A process that reports what it notices within its node. The witness on the node `b` sends numbered pings to that on `a`.
//!
//! The same code runs as each kind of process. A member pings through the cluster, and the other kinds through a UDP socket.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::extract::Path;
use axum::http::StatusCode;
use regatta::{ClusterNode, Context, ExitReason, Received};
use regatta_harness::behaviour::{Behaviours, Inbox, Setup, message};
use tokio::net::{TcpListener, UdpSocket};
use tokio::time::{Instant, sleep, timeout_at};

use super::Kind;

/// The argument that makes this program a witness.
pub(crate) const ARGUMENT: &str = "--witness";
pub(super) const HAS_HEARD: &str = "the witness has heard a ping";

/// The keys of a witness's node, and those of its process.
pub(super) fn keys(kind: Kind) -> (&'static str, String) {
    let behaviour = |name| format!("name = 'witness', behaviour = 'witness-{name}'");
    match kind {
        Kind::Member => ("cluster = true", behaviour("member")),
        Kind::Service => ("cluster = false", behaviour("service")),
        Kind::Threads => ("cluster = false, threads = true", behaviour("threads")),
        Kind::Program => {
            let program = std::env::current_exe().expect("this program");
            let command = format!("{program:?}, '{ARGUMENT}', '{{{{ip}}}}', '{{{{a.ip}}}}'");
            let states = "{ heard = { command = ['test', '-e', '/tmp/heard'] } }";
            ("cluster = false", format!("name = 'witness', command = [{command}], states = {states}"))
        }
    }
}

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add("witness-member", |inbox, setup| {
        let node = setup.cluster_node().expect("it runs");
        Witness::of(setup).watch(Transport::Cluster(node, Box::new(inbox.context)))
    });
    let service = |setup: Setup| serve(setup.host().ip, setup.hosts("a")[0].ip, Witness::of(setup));
    behaviours.add_service("witness-service", service);
    behaviours.add_program("witness-threads", move |setup| block_on(service(setup)));
    behaviours.add_service("witness-http", |setup| serve_http(setup.host().ip));
    behaviours.add("forger", forge);
    behaviours.add_checker("witness-is-silent", |history| {
        if history.recorded::<&str>("noticed")?.iter().any(|(_, symptom)| *symptom == "heard") {
            Err(HAS_HEARD.to_owned())
        } else {
            Ok(())
        }
    });
}

/// The `main` of a program. It reports each symptom as a file in `/tmp`, which no fault of the disk reaches.
pub(crate) fn main() -> io::Result<()> {
    let address = |index| std::env::args().nth(index).and_then(|it| it.parse().ok()).expect("an address");
    block_on(serve(address(2), address(3), Witness { folder: ".".into(), ..Witness::default() }))
}

fn block_on(future: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}

async fn serve(own: IpAddr, of_a: IpAddr, witness: Witness) -> io::Result<()> {
    let socket = UdpSocket::bind((own, PORT)).await?;
    tokio::select! {
        biased;
        ended = serve_http(own) => ended,
        () = witness.watch(Transport::Socket(socket, Some(of_a).filter(|it| *it != own))) => Ok(()),
    }
}

/// Refuses odd numbers.
async fn serve_http(own: IpAddr) -> io::Result<()> {
    let answer = async |Path(number): Path<u64>| {
        sleep(Duration::from_millis(2)).await;
        if number % 2 == 0 { StatusCode::OK } else { StatusCode::CONFLICT }
    };
    let routes = axum::Router::new().route("/{number}", axum::routing::get(answer));
    axum::serve(TcpListener::bind((own, PORT)).await?, routes).await
}

#[derive(Default)]
struct Witness {
    setup: Option<Setup>,
    folder: PathBuf,
    symptoms: BTreeSet<&'static str>,
    numbers: BTreeSet<u64>,
    silent_ticks: u32,
    slow_ticks: u32,
}

enum Transport {
    Cluster(ClusterNode, Box<Context>),
    /// With the address to send to.
    Socket(UdpSocket, Option<IpAddr>),
}

/// Its number, its sender's wall clock, and how many packets the sender's cluster node has sent.
type Ping = (u64, Duration, u64);

impl Witness {
    fn of(setup: Setup) -> Self {
        Self { folder: setup.data_path(), setup: Some(setup), ..Self::default() }
    }

    async fn watch(mut self, mut transport: Transport) {
        let mut log = self.open_files().expect("the disk works at a start");
        let limits = container_limits();

        // Each look begins where the last one ended, so that a fault during the work on the files shows too.
        let mut looked = (Instant::now(), transport.wall());
        for number in 0.. {
            let begun = Instant::now();
            transport.send(number).await;
            while let Ok(ping) = timeout_at(begun + TICK, transport.receive()).await {
                ping.into_iter().for_each(|ping| self.handle_ping(ping, &transport));
            }

            self.silent_ticks += 1;
            self.slow_ticks = if begun.elapsed() > 4 * TICK { self.slow_ticks + 1 } else { 0 };
            self.note("silence", !self.numbers.is_empty() && self.silent_ticks * TICK > LONG);
            self.note("slowed", self.slow_ticks >= 10);

            let (before, wall_before) = std::mem::replace(&mut looked, (Instant::now(), transport.wall()));
            self.note("stood-still", looked.0 - before > LONG);
            self.note("clock-jumped", looked.1 > wall_before + Duration::from_secs(3_000));

            if number % 50 == 49 {
                self.note("no-room", log.write_all(&[1; 4_096]).is_err());
                self.note("sync-failed", log.sync_data().is_err());
                self.note("limits-changed", container_limits() != limits);
            }
            if let Transport::Cluster(node, _) = &transport {
                let stats = node.stats();
                self.note("peer-moved", stats.paths_changed > 0);
                self.note("strange-name", node.global_names_count() > 0);
            }
        }
    }

    /// Looks at what an earlier start has left. Returns a file to append to.
    fn open_files(&mut self) -> io::Result<File> {
        let (log, unsynced) = (self.folder.join("log"), self.folder.join("unsynced"));
        let content = [1; 65_536];
        self.note("restarted", log.exists());
        self.note("lost-write", log.exists() && fs::read(&unsynced).unwrap_or_default() != content);

        let log = File::create(log)?;
        log.sync_all()?;
        fs::write(unsynced, content)?;
        Ok(log)
    }

    fn handle_ping(&mut self, (number, sent_at, packets): Ping, transport: &Transport) {
        let highest = self.numbers.last().copied().unwrap_or(number);
        let is_new = self.numbers.insert(number);
        // QUIC hides a second copy from processes. The margin is for packets that were sent after the ping.
        let has_surplus = matches!(transport, Transport::Cluster(node, _) if node.stats().datagrams_received > packets + 100);

        self.silent_ticks = 0;
        self.note("gap", number > highest + 1);
        self.note("overtaken", is_new && number < highest);
        self.note("twice", !is_new || has_surplus);
        self.note("late", transport.wall() > sent_at + LONG);
        self.note("heard", true);
    }

    fn note(&mut self, symptom: &'static str, is_seen: bool) {
        if !is_seen || !self.symptoms.insert(symptom) {
            return;
        }
        match &self.setup {
            Some(setup) => {
                setup.record("noticed", &symptom);
                setup.report_state(symptom, true);
            }
            None => fs::write(format!("/tmp/{symptom}"), "").expect("the node's own folder takes it"),
        }
    }
}

impl Transport {
    fn wall(&self) -> Duration {
        match self {
            Self::Cluster(node, _) => Duration::from_micros(node.runtime().clock().unix_us()),
            Self::Socket(..) => SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970"),
        }
    }

    /// Errors are the faults at work. The padding is for the fault `mtu`.
    async fn send(&mut self, number: u64) {
        let wall = self.wall();
        let ping = |packets: u64| format!("{:200}", serde_json::json!([number, wall, packets]).to_string());
        match self {
            Self::Cluster(node, _) if node.name() != "a" => {
                let _lost = node.send_datagram("a", "witness", ping(node.stats().datagrams_sent).as_bytes());
            }
            Self::Socket(socket, Some(to)) => {
                let _lost = socket.send_to(ping(0).as_bytes(), (*to, PORT)).await;
            }
            _ => {}
        }
    }

    async fn receive(&mut self) -> Option<Ping> {
        match self {
            Self::Cluster(_, context) => match context.recv().await {
                Received::Message(bytes) => serde_json::from_slice(&bytes).ok(),
                _ => None,
            },
            Self::Socket(socket, _) => {
                let mut bytes = [0; 200];
                socket.recv(&mut bytes).await.ok()?;
                serde_json::from_slice(&bytes).ok()
            }
        }
    }
}

/// The limits of this control group, in both versions of Linux's interface.
fn container_limits() -> [Option<Vec<u8>>; 4] {
    ["cpu.max", "memory.max", "cpu/cpu.cfs_quota_us", "memory/memory.limit_in_bytes"]
        .map(|file| fs::read(format!("/sys/fs/cgroup/{file}")).ok())
}

/// Sends itself what a broken runtime would deliver.
async fn forge(mut inbox: Inbox, setup: Setup) {
    let me = inbox.context.pid();
    let numbered = |number| message::write(message::Kind::Data, me, number, &[]);
    let messages = match setup.text("field") {
        Some("out_of_order") => vec![numbered(1), numbered(0)],
        Some("duplicates") => vec![numbered(0), numbered(0)],
        Some("corrupt") => vec![b"garbage".to_vec()],
        _ => {
            // The inbox does not know of the link.
            let other = inbox.context.runtime().spawn(|_| async { ExitReason::Normal }).pid();
            inbox.unlink(other).await;
            inbox.context.trap_exit(true);
            inbox.context.link(other);
            Vec::new()
        }
    };
    for bytes in messages {
        inbox.send(me, bytes).await;
    }
    while inbox.next().await.is_some() {}
}

const PORT: u16 = 7080;
/// Shorter than the delay of the fault `reorder`, and than a quarter of a turn of `cpu-hog`.
const TICK: Duration = Duration::from_millis(4);
/// Longer than the delays of a busy machine mostly are, and shorter than those of the faults.
const LONG: Duration = Duration::from_millis(400);
