//! The network loop and what is below it: tokio, the socket, and the path to a peer.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use regatta::cluster::{BindError, ClientError, ConnectError, StaticSeeds};
use regatta::net::{Received, Socket, Transmit, UdpSocket};
use regatta::{ClusterClient, ClusterNode, Runtime};
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio::task::coop;

use super::world::{Probe, anywhere, bind, run, shared};

/// A socket that loses everything. On request, it uses up tokio's budget of the loop once, as busy processes do.
#[derive(Default)]
struct Void {
    exhausts: Arc<AtomicBool>,
}

impl Socket for Void {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(([127, 0, 0, 1], 1).into())
    }

    fn poll_receive(&mut self, cx: &mut Context<'_>, _: &mut VecDeque<Received>) -> Poll<io::Result<()>> {
        if self.exhausts.swap(false, Ordering::Relaxed) {
            while let Poll::Ready(unit) = coop::poll_proceed(cx) {
                unit.made_progress();
            }
        }
        Poll::Pending
    }

    fn try_receive(&mut self, _: &mut VecDeque<Received>) -> io::Result<()> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    fn try_send(&mut self, _: &Transmit<'_>) -> io::Result<()> {
        Ok(())
    }

    fn poll_writable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        1
    }

    fn may_fragment(&self) -> bool {
        true
    }
}

#[tokio::test(start_paused = true)]
async fn a_timer_that_is_set_after_the_budget_of_the_loop_is_used_up_still_wakes_it() {
    let socket = Void::default();
    socket.exhausts.store(true, Ordering::Relaxed);
    let builder = ClusterNode::builder("a", Runtime::new(), &shared()).spin(Duration::ZERO);
    let node = builder.fallback_driver(false).start(socket).expect("it starts");

    // Only a timer of the loop can end this dial.
    let dial = node.connect(SocketAddr::from(([127, 0, 0, 1], 2)));
    let ended = tokio::time::timeout(Duration::from_secs(3_600), dial).await;
    assert!(matches!(ended, Ok(Err(ConnectError::Timeout(_)))), "{ended:?}");
}

#[test]
fn a_tokio_runtime_without_io_or_time_is_an_error() {
    let identity = shared();
    let builder = || ClusterNode::builder("a", Runtime::new(), &identity);
    let lacking = [(false, false), (true, false), (false, true)];
    let flavors = [Builder::new_current_thread, Builder::new_multi_thread];
    for ((has_io, has_time), flavor) in lacking.into_iter().flat_map(|it| flavors.map(|flavor| (it, flavor)))
    {
        let mut tokio = flavor();
        if has_io {
            tokio.enable_io();
        }
        if has_time {
            tokio.enable_time();
        }

        tokio.build().expect("a tokio runtime").block_on(async {
            let node = builder().bind(anywhere());
            assert!(matches!(node, Err(BindError::NoTokio)), "{node:?}");
            let client = ClusterClient::connect([anywhere()], &identity).await;
            assert!(matches!(client, Err(ClientError::Start(BindError::NoTokio))), "{client:?}");
            let socket = UdpSocket::bind(anywhere()).map_err(|error| error.kind());
            assert_eq!(socket.err(), Some(io::ErrorKind::Unsupported));

            // A socket of one's own needs no I/O of tokio.
            let own = builder().start(Void::default());
            assert!(matches!((has_time, &own), (true, Ok(_)) | (false, Err(BindError::NoTokio))), "{own:?}");
        });
    }
}

/// Forwards the datagrams of one host to `server`. Each request gives the flow another source port.
async fn nat(
    inside: tokio::net::UdpSocket,
    server: SocketAddr,
    mut requests: mpsc::Receiver<tokio::net::UdpSocket>,
) {
    let mut outside = requests.recv().await.expect("a first port");
    let mut host = None;
    let mut up = vec![0; 65_536];
    let mut down = vec![0; 65_536];
    loop {
        tokio::select! {
            Some(next) = requests.recv() => outside = next,
            Ok((length, from)) = inside.recv_from(&mut up) => {
                host = Some(from);
                outside.send_to(&up[..length], server).await.expect("loopback takes it");
            }
            Ok(length) = outside.recv(&mut down) => {
                inside.send_to(&down[..length], host.expect("it has sent")).await.expect("loopback takes it");
            }
        }
    }
}

#[test]
fn a_connection_and_its_monitors_outlive_a_nat_that_changes_the_port() {
    run(async {
        let socket = || async { tokio::net::UdpSocket::bind(anywhere()).await.expect("a socket") };
        let identity = shared();
        let [a, b] = ["a", "b"].map(|name| bind(name, &identity));
        let inside = socket().await;
        let gateway = inside.local_addr().expect("it is bound");
        let (ports, requests) = mpsc::channel(1);
        ports.send(socket().await).await.expect("the NAT takes it");
        tokio::spawn(nat(inside, a.local_addr().expect("it runs"), requests));
        b.connect(gateway).await.expect("it connects");

        let stock = Probe::start(&a);
        let mut watcher = Probe::start(&b);
        let [watched, watching] = [stock.pid(), watcher.pid()];
        watcher.act(move |ctx| ctx.monitor(watched)).await;
        for _ in 0..3 {
            let next = socket().await;
            let addr = next.local_addr().expect("it is bound");
            ports.send(next).await.expect("the NAT takes it");
            a.settled(|a| a.connections().iter().any(|connection| connection.addr == addr)).await;
            a.runtime().try_send(watching, "still here").expect("they are connected");
            assert_eq!(watcher.message().await, "still here", "and no `Down` came before");
        }
        assert_eq!((a.stats().paths_changed, a.stats().connections_down), (3, 0));
    });
}

/// One address in front of two nodes. It leads each node to itself until that has failed, and then to the other node.
async fn balance(front: Arc<tokio::net::UdpSocket>, nodes: [SocketAddr; 2]) {
    let mut flows = Vec::new();
    for node in nodes {
        let back = Arc::new(tokio::net::UdpSocket::bind(anywhere()).await.expect("a socket"));
        flows.push((back.clone(), None));
        let front = front.clone();
        tokio::spawn(async move {
            let mut data = vec![0; 65_536];
            while let Ok(length) = back.recv(&mut data).await {
                front.send_to(&data[..length], node).await.expect("loopback takes it");
            }
        });
    }

    let mut data = vec![0; 65_536];
    while let Ok((length, from)) = front.recv_from(&mut data).await {
        let source = usize::from(from == nodes[1]);
        let (back, first_dial) = &mut flows[source];
        // A long header has the sender's connection id behind the receiver's (RFC 9000, section 17.2).
        let dial = (data[0] & 0x80 != 0).then(|| data[7 + usize::from(data[5])..][..8].to_vec());
        let to = match (&*first_dial, dial) {
            (None, dial) => {
                *first_dial = dial.map(|dial| (dial, source));
                source
            }
            (Some((first, _)), Some(dial)) if *first != dial => {
                *first_dial = Some((dial, 1 - source));
                1 - source
            }
            (Some((_, to)), _) => *to,
        };
        back.send_to(&data[..length], nodes[to]).await.expect("loopback takes it");
    }
}

#[test]
fn nodes_find_each_other_through_a_balancer_that_first_leads_each_to_itself() {
    run(async {
        let identity = shared();
        let front = tokio::net::UdpSocket::bind(anywhere()).await.expect("a socket");
        let seeds = StaticSeeds(vec![front.local_addr().expect("it is bound")]);
        let nodes = ["a", "b"].map(|name| {
            let builder = ClusterNode::builder(name, Runtime::new(), &identity).discovery(seeds.clone());
            builder.bind(anywhere()).expect("it starts")
        });
        tokio::spawn(balance(
            Arc::new(front),
            nodes.each_ref().map(|node| node.local_addr().expect("it runs")),
        ));
        nodes[0].settled(|a| a.peers() == ["b"]).await;
    });
}
