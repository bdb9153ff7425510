//! Counts what a message between two nodes costs: `path [--workers N] [--connections N] [--in-flight N] [--messages N]
//! [--near-ms MS] [--by-pid 1] [--grants N] [--calls 1]`.
//!
//! A node exchanges messages by name with one or more others in the same process. The program prints allocations and datagrams
//! per one-way message. `scripts/path-cost` also runs it under callgrind and strace, each with two numbers of messages, so that
//! the difference excludes start and end. These tools make round trips up to fifty times as long, so `--near-ms` raises the
//! limit below which a connection counts as near. With `--grants`, all nodes have an ACL of that many grants, of which
//! the last one matches. With `--calls`, the messages are typed calls to one server for each node, and their replies.
//!
//! With 64 messages in flight, a message takes about 2,600 instructions on both ends together:
//!
//! | Part | Instructions, roughly |
//! |---|---:|
//! | processes: mailbox, registry, scheduler | 520 |
//! | protocol engine, including the inlined delivery | 460 |
//! | node: send, I/O loop, socket | 240 |
//! | encryption (ring, rustls) | 390 |
//! | QUIC (quinn-proto, quinn-udp) | 250 |
//! | copying and comparing bytes, and the allocator | 190 |
//! | the benchmark's own processes, closures and tokio | 490 |
//!
//! To count a variant, run this program under callgrind yourself. A long path costs more because the connection spreads
//! its senders over sixteen QUIC streams instead of four.
//!
//! | Variant | Option | Instructions per message |
//! |---|---|---:|
//! | to a pid | `--by-pid 1` | 2,740 |
//! | to a name, with an ACL of 100 grants | `--grants 100` | 2,720 |
//! | to a pid, with that ACL | both options | 2,830 |
//! | on a long path | `--near-ms 0` | 3,380 |
//! | a typed call or its reply | `--calls 1` | 3,950 |

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use regatta::cluster::Acl;
use regatta::server::ServerOptions;
use regatta::{
    ClusterNode, Context, ExitReason, Identity, Limits, Next, ReplyTo, Runtime, Server, ServerRef,
};
use regatta_harness::load::allocation::{Counting, allocations};
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The body of each message.
const BODY: [u8; 64] = [7; 64];

struct Arguments {
    workers: usize,
    connections: u64,
    in_flight: u64,
    messages: u64,
    near_ms: u64,
    by_pid: bool,
    grants: u64,
    calls: bool,
}

impl Arguments {
    fn read() -> Result<Self, String> {
        let mut read = Self {
            workers: 0,
            connections: 1,
            in_flight: 64,
            messages: 200_000,
            near_ms: 1_000,
            by_pid: false,
            grants: 0,
            calls: false,
        };
        let mut words = std::env::args().skip(1);
        while let Some(word) = words.next() {
            let value = words.next().ok_or_else(|| format!("{word}: a number is missing"))?;
            let number: u64 = value.parse().map_err(|_| format!("{word} {value}: not a number"))?;
            match word.as_str() {
                "--workers" => read.workers = usize::try_from(number).map_err(|error| error.to_string())?,
                "--connections" => read.connections = number.max(1),
                "--in-flight" => read.in_flight = number,
                "--messages" => read.messages = number,
                "--near-ms" => read.near_ms = number,
                "--by-pid" => read.by_pid = number > 0,
                "--grants" => read.grants = number,
                "--calls" => read.calls = number > 0,
                _ => {
                    return Err(format!(
                        "{word}: one of --workers (0: single-threaded) --connections --in-flight --messages --near-ms --by-pid --grants --calls"
                    ));
                }
            }
        }
        Ok(read)
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Arguments::read()?;
    let tokio = match arguments.workers {
        0 => tokio::runtime::Builder::new_current_thread().enable_all().build()?,
        workers => {
            tokio::runtime::Builder::new_multi_thread().worker_threads(workers).enable_all().build()?
        }
    };
    tokio.block_on(async { tokio::spawn(measure(arguments)).await })??;
    Ok(())
}

/// Starts process `own` on `node`, which counts messages and returns each to process `name` of `peer`.
fn start_echo(
    node: &ClusterNode,
    own: &str,
    (peer, name): (ClusterNode, String),
    by_pid: bool,
    received: Arc<Received>,
) {
    let sends = node.clone();
    let process = node.runtime().spawn(move |mut context| async move {
        let (peer_name, mut pid) = (peer.name(), None);
        while let Some(message) = context.recv().await.message() {
            received.add_one();
            let sent = if by_pid {
                context
                    .send(
                        *pid.get_or_insert_with(|| peer.runtime().whereis(&name).expect("it runs")),
                        message,
                    )
                    .await
            } else {
                sends.send(peer_name, &name, &message).await
            };
            // An error means that the measurement is over and the peer has shut down.
            if sent.is_err() {
                break;
            }
        }
    });
    node.runtime().register(own, process.pid()).expect("the name is free");
}

#[derive(Serialize, Deserialize)]
struct Put {
    id: u64,
    name: String,
    price: f64,
    in_stock: bool,
}

/// Answers with the id, and keeps nothing.
struct Store;

impl Server for Store {
    type Args = ();
    type Call = Put;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self)
    }

    async fn call(&mut self, put: Put, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        caller.reply(put.id);
        Next::Continue
    }
}

/// Starts a process that calls `store` and counts the replies, until the store's node has shut down.
fn start_caller(node: &ClusterNode, store: ServerRef<Store>, received: Arc<Received>) {
    let put = || Put { id: 1_000, name: "a pound of apples".to_owned(), price: 2.5, in_stock: true };
    node.runtime().spawn(move |context| async move {
        while context.call(&store, put()).await.is_ok() {
            received.add_one();
        }
    });
}

fn acl(grants: u64) -> Acl {
    let targets =
        (1..grants).map(|number| format!("'other-{number}/*'")).chain(["['near-*', 'far-*']".to_owned()]);
    let grant = |target| format!("[[grant]]\npeer = '*'\nverb = 'send'\ntarget = {target}\n");
    targets.map(grant).collect::<String>().parse().expect("an ACL")
}

/// Counts messages up to a total.
struct Received {
    count: AtomicU64,
    total: u64,
    all: Notify,
}

impl Received {
    fn until(total: u64) -> Arc<Self> {
        Arc::new(Self { count: AtomicU64::new(0), total, all: Notify::new() })
    }

    fn add_one(&self) {
        if self.count.fetch_add(1, Ordering::Relaxed) + 1 == self.total {
            self.all.notify_one();
        }
    }
}

async fn measure(arguments: Arguments) -> Result<(), String> {
    let Arguments { connections, in_flight, messages, near_ms, by_pid, grants, calls, .. } = arguments;
    let limits = Limits { near_rtt: Duration::from_millis(near_ms), ..Limits::default() };
    let identity = Identity::generate().map_err(|error| error.to_string())?;
    let bind = |name: String| {
        ClusterNode::builder(name, Runtime::new(), &identity)
            .connect_all(false)
            .limits(limits.clone())
            .bind(([127, 0, 0, 1], 0).into())
            .map_err(|error| error.to_string())
    };
    let near = bind("near".to_owned())?;
    let mut fars = Vec::new();
    // A round trip is two messages, and the near node receives one of them.
    let (received, ignored) = (Received::until(messages / 2), Received::until(u64::MAX));
    for connection in 0..connections {
        let far = bind(format!("far-{connection}"))?;
        let address = far.local_addr().map_err(|error| error.to_string())?;
        near.connect(address).await.map_err(|error| error.to_string())?;
        far.settled(|far| !far.peers().is_empty()).await;
        if calls {
            far.runtime().spawn_server::<Store>(ServerOptions::named("store"), ());
        }
        fars.push(far);
    }
    for pair in 0..in_flight {
        let far = &fars[(pair % connections) as usize];
        let (ours, theirs) = (format!("near-{pair}"), format!("far-{pair}"));
        start_echo(&near, &ours, (far.clone(), theirs.clone()), by_pid, received.clone());
        start_echo(far, &theirs, (near.clone(), ours), by_pid, ignored.clone());
    }
    if grants > 0 {
        fars.iter().chain([&near]).for_each(|node| node.set_acl(acl(grants)));
    }
    let counts = || {
        let theirs: u64 = fars.iter().map(|far| far.stats().datagrams_sent).sum();
        let datagrams = near.stats().datagrams_sent + theirs;
        (allocations().unwrap_or(0), datagrams)
    };
    let (allocations, datagrams) = counts();
    let began = Instant::now();
    for pair in 0..in_flight {
        let (node, name) = (format!("far-{}", pair % connections), format!("far-{pair}"));
        if calls {
            let store = ServerRef::on(node, "store").map_err(|error| error.to_string())?;
            start_caller(&near, store, received.clone());
        } else {
            near.send(&node, &name, &BODY).await.map_err(|error| error.to_string())?;
        }
    }
    received.all.notified().await;
    let seconds = began.elapsed().as_secs_f64();
    let (allocations, datagrams) = (counts().0 - allocations, counts().1 - datagrams);
    #[expect(
        clippy::cast_precision_loss,
        clippy::print_stdout,
        reason = "the figures are the output of the program"
    )]
    {
        let per_message = |count: u64| count as f64 / messages as f64;
        println!("allocations per message  {:.3}", per_message(allocations));
        println!("datagrams per message    {:.3}", per_message(datagrams));
        println!("round trips per second   {:.0}", messages as f64 / 2.0 / seconds);
    }
    for node in fars.iter().chain([&near]) {
        node.shutdown();
    }
    for node in fars.iter().chain([&near]) {
        node.ended().await;
    }
    Ok(())
}
