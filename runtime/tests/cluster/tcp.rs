//! Real TCP streams: between nodes, through a forwarded port, and from strangers.

use std::io::{self, Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use regatta::cluster::{ClusterNodeBuilder, MemberStatus};
use regatta::net::{PathKind, TcpMode, UdpSocket};
use regatta::{ClusterClient, ClusterNode, Identity, Limits, Runtime};

use super::world::{Probe, anywhere, bind, connect, park, run, shared};

const PREAMBLE: &[u8] = b"regatta\x01";

/// A node that takes no delay of a busy machine for a failure.
fn patient(name: &str, identity: &Identity) -> ClusterNodeBuilder {
    let limits = Limits {
        handshake_timeout: Duration::MAX,
        idle_timeout: Duration::from_secs(120),
        suspect_after: Duration::from_secs(60),
        down_denied_after: Duration::from_secs(90),
        down_unanswered_after: Duration::from_secs(90),
        ..Limits::default()
    };
    ClusterNode::builder(name, Runtime::new(), identity).tcp(TcpMode::Prefer).limits(limits)
}

fn start(builder: ClusterNodeBuilder) -> ClusterNode {
    builder.bind(anywhere()).expect("the node starts")
}

fn addr(node: &ClusterNode) -> SocketAddr {
    node.local_addr().expect("it runs")
}

/// A port that carries only TCP to a node, like `ssh -L`.
pub(super) struct Forward {
    addr: SocketAddr,
    streams: Arc<Mutex<Vec<TcpStream>>>,
    /// Nothing is copied while this is locked.
    gate: Arc<RwLock<()>>,
    /// Keeps the nodes of other tests off the port.
    _udp: std::net::UdpSocket,
}

impl Forward {
    fn to(node: &ClusterNode) -> Self {
        let bind_both = |_| {
            let listener = TcpListener::bind(anywhere()).ok()?;
            Some((std::net::UdpSocket::bind(listener.local_addr().ok()?).ok()?, listener))
        };
        let (udp, listener) = (0..10).find_map(bind_both).expect("a port");
        let forward = Self {
            addr: udp.local_addr().expect("it is bound"),
            streams: Arc::default(),
            gate: Arc::default(),
            _udp: udp,
        };

        let target = addr(node);
        let streams = forward.streams.clone();
        let gate = forward.gate.clone();
        std::thread::spawn(move || -> io::Result<()> {
            loop {
                let (near, _) = listener.accept()?;
                let far = TcpStream::connect(target)?;
                streams.lock().extend([near.try_clone()?, far.try_clone()?]);
                for (from, to) in [(near.try_clone()?, far.try_clone()?), (far, near)] {
                    let gate = gate.clone();
                    std::thread::spawn(move || copy(from, to, &gate));
                }
            }
        });
        forward
    }

    /// Connects a node through a new port.
    pub(super) async fn connect(from: &ClusterNode, to: &ClusterNode) -> Self {
        let forward = Self::to(to);
        from.connect(forward.addr).await.expect("they connect");
        to.settled(|to| to.path_to(from.name()) == Some(PathKind::Tcp)).await;
        forward
    }

    fn cut(&self) {
        self.streams.lock().drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }
}

fn copy(mut from: TcpStream, mut to: TcpStream, gate: &RwLock<()>) -> io::Result<()> {
    // Not a multiple of any datagram.
    let mut buffer = [0; 7_001];
    to.set_nodelay(true)?;
    while let bytes @ 1.. = from.read(&mut buffer)? {
        drop(gate.read());
        to.write_all(&buffer[..bytes])?;
    }
    to.shutdown(Shutdown::Write)
}

/// Sends messages of many sizes, calls `between` in the middle of each batch, and checks that all arrive in order.
async fn exchange(from: &ClusterNode, to: &ClusterNode, between: impl Fn()) {
    let mut probe = Probe::start(to);
    for round in 0..3 {
        let bodies = [1, 1 << 20, 8_900, 0, 70_000].map(|bytes| vec![round; bytes]);
        for body in &bodies {
            from.runtime().send(probe.pid(), body.clone()).await.expect("it is queued");
        }
        assert!(probe.message().await == bodies[0]);
        between();
        for body in &bodies[1..] {
            assert!(probe.message().await == *body);
        }
    }
}

/// Sends bytes as a stranger, and returns all that the node answers before it closes the stream.
fn visit(node: &ClusterNode, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(addr(node)).expect("it listens");
    let mut answer = Vec::new();
    // Both fail if the node resets the stream.
    let _ = stream.write_all(bytes);
    let _ = stream.read_to_end(&mut answer);
    answer
}

async fn until_refused(node: &ClusterNode, count: u64) {
    let mut pace = tokio::time::interval(Duration::from_millis(10));
    while node.stats().tcp_refused < count {
        pace.tick().await;
    }
    assert_eq!(node.stats().tcp_refused, count);
}

#[test]
fn messages_and_the_goodbye_arrive_and_quic_loses_nothing() {
    run(async {
        let identity = shared();
        let a = start(patient("a", &identity).spin(Duration::from_millis(1)));
        let b = start(patient("b", &identity));
        Forward::connect(&a, &b).await;

        exchange(&a, &b, || ()).await;
        exchange(&b, &a, || ()).await;
        assert!(a.connections()[0].lost_packets == 0 || a.stats().tcp_reopened > 0);

        a.shutdown();
        b.settled(|b| b.members()[0].status == MemberStatus::Left).await;
    });
}

#[test]
fn a_connection_outlives_its_streams() {
    run(async {
        let identity = shared();
        let [a, b] = ["a", "b"].map(|name| start(patient(name, &identity)));
        let forward = Forward::connect(&a, &b).await;

        exchange(&a, &b, || forward.cut()).await;
        exchange(&b, &a, || forward.cut()).await;
        assert!(a.stats().tcp_reopened >= 5);
        assert_eq!([&a, &b].map(|node| node.stats().connections_down), [0, 0]);
    });
}

#[test]
#[expect(clippy::await_holding_lock, reason = "only the threads of the forwarded port wait for it")]
fn a_stuck_stream_holds_up_no_other_peer() {
    run(async {
        let identity = shared();
        let [a, b, c] = ["a", "b", "c"].map(|name| start(patient(name, &identity).connect_all(false)));
        let stuck = Forward::connect(&a, &b).await;
        Forward::connect(&a, &c).await;
        // This opens the windows.
        exchange(&a, &b, || ()).await;

        let mut probe = Probe::start(&b);
        let gate = stuck.gate.write();
        for number in 0..3 {
            a.runtime().send(probe.pid(), vec![number; 1 << 20]).await.expect("it is queued");
        }
        exchange(&a, &c, || ()).await;

        drop(gate);
        for number in 0..3 {
            assert_eq!(probe.message().await[0], number);
        }
    });
}

#[test]
fn a_node_without_the_setting_is_reached_over_udp() {
    run(async {
        let identity = shared();
        let a = start(patient("a", &identity));
        let b = bind("b", &identity);
        connect(&a, &b).await;
        assert_eq!(a.path_to("b"), Some(PathKind::Udp));
    });
}

#[test]
fn a_client_reaches_all_members_through_one_forwarded_port() {
    run(async {
        let identity = shared();
        let a = start(patient("a", &identity));
        // The only address that the client learns of `b` leads nowhere.
        let nowhere = std::net::UdpSocket::bind(anywhere()).expect("a socket");
        let b = start(patient("b", &identity).advertise(nowhere.local_addr().expect("it is bound")));
        Forward::connect(&b, &a).await;

        let forward = Forward::to(&a);
        let client = ClusterClient::connect([forward.addr], &identity).await.expect("it connects");
        client.settled(|client| client.path_to("b").is_some()).await;
        assert_eq!(["a", "b"].map(|node| client.path_to(node)), [PathKind::Tcp, PathKind::Relay].map(Some));

        forward.cut();
        let probe = Probe::start(&b);
        let listed = client.remote_processes("b").await.expect("it answers");
        assert!(listed.iter().any(|process| process.pid == probe.pid()));

        client.close().await;
        b.settled(|b| b.connections().len() == 1).await;
    });
}

#[test]
fn a_node_whose_workers_are_blocked_accepts_streams_and_answers() {
    let identity = shared();
    let blocked = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .expect("a runtime");
    let b = blocked.block_on(async { start(patient("b", &identity)) });
    let (_release, held) = mpsc::channel::<()>();
    let process = b.runtime().spawn(|_| park()).pid();
    let (blocks, is_blocked) = mpsc::channel();
    blocked.spawn(async move {
        blocks.send(()).expect("the test waits");
        held.recv()
    });
    // From here to the end of the test, the only worker of `b` runs nothing else.
    is_blocked.recv().expect("the task starts");

    run(async {
        let a = start(patient("a", &identity));
        Forward::connect(&a, &b).await;
        assert_eq!(a.path_to("b"), Some(PathKind::Tcp));
        assert_eq!(a.remote_pids("b").await, Ok(vec![process]));
        assert!(b.stats().takeovers > 0, "the fallback thread has done that");
    });
}

#[test]
fn strangers_are_bounded_in_number_and_bytes_and_disturb_no_member() {
    run(async {
        let identity = shared();
        let [a, b, c] = ["a", "b", "c"].map(|name| start(patient(name, &identity).connect_all(false)));
        Forward::connect(&b, &a).await;

        assert_eq!(visit(&a, b"GET / HTTP/1.1\r\n\r\n"), b"");
        assert_eq!(visit(&a, &[PREAMBLE, b"\xff\xff"].concat()), b"");
        assert_eq!(visit(&a, &[PREAMBLE, &b"\0\x03abc".repeat(60_000)].concat()), b"");
        until_refused(&a, 3).await;

        let _crowd: Vec<_> = (0..300).map(|_| TcpStream::connect(addr(&a)).expect("it listens")).collect();
        until_refused(&a, 3 + 300 - 256).await;

        Forward::connect(&c, &a).await;
        exchange(&b, &a, || ()).await;
        assert_eq!(a.stats().connections_down, 0);
    });
}

#[test]
fn a_stranger_that_stays_silent_or_stops_halfway_is_closed() {
    run(async {
        let limits = Limits { handshake_timeout: Duration::from_millis(50), ..Limits::default() };
        let a = start(patient("a", &shared()).limits(limits));

        assert_eq!(visit(&a, b""), b"");
        assert_eq!(visit(&a, &[PREAMBLE, b"\x04\xb0half"].concat()), b"");
        until_refused(&a, 2).await;
    });
}

#[test]
fn a_node_does_not_start_without_the_tcp_that_it_was_asked_for() {
    run(async {
        let a = start(patient("a", &shared()));
        let taken = Forward::to(&a).addr;
        let error = patient("b", &shared()).bind(taken).expect_err("the port is taken");
        assert!(error.to_string().contains("TCP: "), "{error}");

        let udp = UdpSocket::bind(anywhere()).expect("a socket");
        let error = patient("b", &shared()).start(udp).expect_err("it has no streams");
        assert!(error.to_string().contains("DualSocket"), "{error}");
    });
}
