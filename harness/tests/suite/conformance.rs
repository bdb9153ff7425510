//! The sockets of `sim` answer as those of the kernel do. One behaviour makes its calls in both, and records each result.

use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::sleep;

use super::sockets::{project, recorded};

pub(crate) fn add(behaviours: &mut Behaviours) {
    behaviours.add_service("conformance", async |setup| {
        let calls = Calls { ip: setup.host().ip, setup };
        calls.binding().await?;
        calls.connecting().await?;
        calls.closing().await?;
        calls.resetting().await?;
        calls.filling().await?;
        calls.converting().await?;
        calls.datagrams().await?;
        calls.setup.report_state("done", true);
        io::Result::Ok(())
    });
}

pub(crate) fn the_sockets_of_a_simulation_give_the_results_and_error_numbers_of_the_kernel() {
    let project = project(
        "worlds = ['sim', 'inproc']\nnode = [{ name = 'n', cluster = false }]\n\
         process = [{ on = 'n', behaviour = 'conformance' }]\n\
         step = [{ await = \"'done' in nodes[0].states\", within = '50s' }]",
    );
    let [simulated, real] = ["sim", "inproc"].map(|world| {
        let text = project.suite(&format!("regatta run --explain --report out --world {world}"), 0);
        assert!(!text.contains("real"), "no call of the simulation has reached the kernel: {text}");
        recorded(&project, world, "result")
    });

    assert!(real.len() > 60, "{real:#?}");
    let differing: Vec<_> =
        simulated.iter().zip(&real).filter(|(simulated, real)| simulated != real).collect();
    assert!(differing.is_empty() && simulated.len() == real.len(), "simulated and real: {differing:#?}");
}

struct Calls {
    setup: Setup,
    ip: IpAddr,
}

impl Calls {
    fn note<T: Debug>(&self, what: &str, result: io::Result<T>) {
        let result = result.map_err(|error| (error.kind(), error.raw_os_error()));
        self.setup.record("result", &format!("{what}: {result:?}"));
    }

    /// The kernel delivers on loopback within the call, and the simulation a little later.
    async fn settle(&self) {
        sleep(Duration::from_millis(50)).await;
    }

    const fn at(&self, port: u16) -> SocketAddr {
        SocketAddr::new(self.ip, port)
    }

    async fn pair(&self) -> io::Result<(TcpStream, TcpStream)> {
        let listener = TcpListener::bind(self.at(0)).await?;
        let client = TcpStream::connect(listener.local_addr()?).await?;
        Ok((client, listener.accept().await?.0))
    }

    async fn read(&self, what: &str, stream: &mut TcpStream) {
        let mut buffer = [0; 16];
        let read = stream.read(&mut buffer).await;
        self.note(what, read.map(|length| buffer[..length].escape_ascii().to_string()));
    }

    async fn binding(&self) -> io::Result<()> {
        let listener = TcpListener::bind(self.at(0)).await?;
        let address = listener.local_addr()?;
        self.note("a port is chosen", Ok(address.port() >= 1024 && address.ip() == self.ip));
        self.note("bind a taken port", TcpListener::bind(address).await.map(drop));
        self.note("bind it without reuse", TcpSocket::new_v4()?.bind(address));
        self.note("bind it for UDP", UdpSocket::bind(address).await.map(drop));
        self.note(
            "bind a foreign address",
            TcpListener::bind((Ipv4Addr::new(192, 0, 2, 1), 0)).await.map(drop),
        );
        drop(listener);
        self.note("bind it again", TcpListener::bind(address).await.map(drop));

        let shared = || {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseport(true)?;
            socket.bind(address)?;
            socket.listen(8)
        };
        let _first = shared()?;
        self.note("share a port", shared().map(drop));
        Ok(())
    }

    async fn connecting(&self) -> io::Result<()> {
        let closed = TcpListener::bind(self.at(0)).await?.local_addr()?;
        self.note("connect to a closed port", TcpStream::connect(closed).await.map(drop));

        let (client, mut server) = self.pair().await?;
        self.note("the client's peer", Ok(client.peer_addr()? == server.local_addr()?));
        self.note("the server's peer", Ok(server.peer_addr()? == client.local_addr()?));
        self.note("an option", client.set_nodelay(true).and_then(|()| client.nodelay()));
        self.note("no error", client.take_error().map(|error| error.is_none()));
        self.note("read nothing", SockRef::from(&server).peek_sender().map(drop));

        client.writable().await?;
        self.note("write parts", client.try_write_vectored(&[b"ab", &b""[..], b"cde"].map(IoSlice::new)));
        self.note("write no bytes", client.try_write(b""));
        self.note("peek", server.peek(&mut [0; 2]).await);
        self.note("read a part", server.read(&mut [0; 3]).await);
        self.read("read the rest", &mut server).await;

        let listener = TcpListener::bind(self.at(0)).await?;
        let mut early = TcpStream::connect(listener.local_addr()?).await?;
        self.note("write before the accept", early.write(b"early").await);
        self.read("read after it", &mut listener.accept().await?.0).await;
        let mut waiting = TcpStream::connect(listener.local_addr()?).await?;
        self.settle().await;
        drop(listener);
        self.read("read when the listener has closed", &mut waiting).await;
        Ok(())
    }

    async fn closing(&self) -> io::Result<()> {
        let (mut client, mut server) = self.pair().await?;
        client.write_all(b"last").await?;
        self.note("shut down", client.shutdown().await);
        self.note("write after that", client.write(b"x").await);
        self.settle().await;
        self.note("the peer's readiness", server.ready(Interest::READABLE | Interest::WRITABLE).await);
        self.read("read before the end", &mut server).await;
        self.read("read the end", &mut server).await;
        self.note("write to a half-closed stream", server.write(b"reply").await);
        drop(server);
        self.settle().await;
        self.read("read the reply", &mut client).await;
        self.read("read the other end", &mut client).await;
        self.note("the peer of a closed stream", client.peer_addr().map(drop));
        self.note("shut it down again", SockRef::from(&client).shutdown(std::net::Shutdown::Write));

        let (mut client, server) = self.pair().await?;
        drop(server);
        self.read("read from a closed peer", &mut client).await;
        self.note("write to it", client.write(b"x").await);
        self.settle().await;
        self.note(
            "the readiness then",
            client.ready(Interest::READABLE | Interest::WRITABLE | Interest::ERROR).await,
        );
        self.read("read after its reset", &mut client).await;
        self.note("write after its reset", client.write(b"x").await);
        self.note("and again", client.write(b"x").await);
        Ok(())
    }

    async fn resetting(&self) -> io::Result<()> {
        let (mut client, mut server) = self.pair().await?;
        client.write_all(b"unread").await?;
        server.write_all(b"sent").await?;
        self.settle().await;
        drop(server);
        self.settle().await;
        self.read("read what came before a reset", &mut client).await;
        self.read("read the reset", &mut client).await;
        self.read("read after it", &mut client).await;
        self.note("write after it", client.write(b"x").await);

        let (mut client, server) = self.pair().await?;
        SockRef::from(&server).set_linger(Some(Duration::ZERO))?;
        drop(server);
        self.settle().await;
        self.note("write after an abort", client.write(b"x").await);
        self.note("the error is taken", client.take_error().map(|error| error.is_none()));
        self.note("write again", client.write(b"x").await);
        Ok(())
    }

    async fn filling(&self) -> io::Result<()> {
        let (mut client, mut server) = self.pair().await?;
        let block: Vec<u8> = (0..=250).cycle().take(251 * 200).collect();
        let mut sent = 0;
        client.writable().await?;
        let full = loop {
            match client.try_write(&block[sent % 251..]) {
                Ok(length) => sent += length,
                Err(error) => break error,
            }
        };
        self.note::<()>("write until the buffers are full", Err(full.kind().into()));

        let write = async move {
            for _ in 0..20 {
                let rest = &block[sent % 251..];
                client.write_all(rest).await?;
                sent += rest.len();
            }
            io::Result::Ok(sent)
        };
        let mut all = Vec::new();
        let (sent, _) = tokio::try_join!(write, server.read_to_end(&mut all))?;
        let is_whole =
            all.len() == sent && all.iter().zip((0..=250).cycle()).all(|(byte, wanted)| *byte == wanted);
        self.note("all arrives, also after the close", Ok(is_whole));
        Ok(())
    }

    /// The ways in which libraries make sockets without tokio's constructors.
    async fn converting(&self) -> io::Result<()> {
        let blocking = std::net::TcpListener::bind(self.at(0))?;
        blocking.set_nonblocking(true)?;
        let listener = TcpListener::from_std(blocking.try_clone()?)?;
        drop(blocking);

        let socket = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None)?;
        socket.set_nonblocking(true)?;
        socket.set_keepalive(true)?;
        let client = TcpSocket::from_std_stream(socket.into()).connect(listener.local_addr()?).await?;
        let mut server = listener.accept().await?.0;

        let client = client.into_std()?;
        let mut duplicate = TcpStream::from_std(client.try_clone()?)?;
        drop(client);
        self.note("write to a duplicate", duplicate.write(b"still open").await);
        self.read("read from it", &mut server).await;
        drop(duplicate);
        self.read("read when the last one has closed", &mut server).await;
        Ok(())
    }

    async fn datagrams(&self) -> io::Result<()> {
        let one = UdpSocket::bind(self.at(0)).await?;
        let other = UdpSocket::bind(self.at(0)).await?;
        let (here, there) = (one.local_addr()?, other.local_addr()?);
        self.note("bind a taken UDP port", UdpSocket::bind(here).await.map(drop));
        self.note("send without a peer", one.send(b"x").await);
        self.note("the peer of none", one.peer_addr().map(drop));

        let mut buffer = vec![0; 70_000];
        for length in [0, 5, 65_507, 65_508] {
            let sent = one.send_to(&buffer[..length], there).await;
            let has_left = sent.is_ok();
            self.note("send", sent);
            if has_left {
                self.note("peek at it", other.peek_from(&mut buffer).await.map(|(length, _)| length));
                self.note(
                    "receive it",
                    other.recv_from(&mut buffer).await.map(|(length, from)| (length, from == here)),
                );
            }
        }
        one.send_to(b"truncated", there).await?;
        one.send_to(b"next", there).await?;
        self.note("receive a part", other.recv(&mut buffer[..2]).await);
        self.note("the rest is gone", other.recv(&mut buffer).await);

        let stranger = UdpSocket::bind(self.at(0)).await?;
        one.connect(there).await?;
        stranger.send_to(b"stranger", here).await?;
        other.send_to(b"peer", here).await?;
        self.note("receive only from the peer", one.recv(&mut buffer).await);

        drop(other);
        self.note("send to a closed port", one.send(b"x").await);
        stranger.send_to(b"x", there).await?;
        self.settle().await;
        self.note("a connected socket learns of it", one.send(b"x").await);
        self.note("another does not", stranger.take_error().map(|error| error.is_none()));
        Ok(())
    }
}
