//! The sockets of `sim` answer as those of the kernel do. One behaviour makes its calls in both, and records each result.

#[cfg(target_os = "linux")]
mod linux;

use std::fmt::Debug;
use std::io::{self, IoSlice};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::Command;
use std::time::Duration;

use regatta_harness::behaviour::{Behaviours, Setup};
use socket2::SockRef;
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};
use tokio::time::sleep;

use super::sockets::{project, recorded};
use crate::{Project, ended};

/// Set for the suites that make these calls. Only they start a thread before their runs.
const WITH_CALLS: &str = "REGATTA_TEST_WITH_CALLS";

pub(crate) fn add(behaviours: &mut Behaviours) {
    #[cfg(target_os = "linux")]
    if std::env::var_os(WITH_CALLS).is_some() {
        linux::start_early_thread();
    }
    behaviours.add_service("conformance", async |setup| {
        let calls = Calls { ip: setup.host().ip, setup };
        match calls.setup.text("calls").unwrap_or_default() {
            "common" => calls.common().await?,
            #[cfg(target_os = "linux")]
            "rare" => calls.rare().await?,
            #[cfg(target_os = "linux")]
            "named" => calls.named().await?,
            #[cfg(target_os = "linux")]
            "overrun" => calls.overrun().await?,
            other => panic!("there are no calls `{other}`"),
        }
        calls.setup.report_state("done", true);
        io::Result::Ok(())
    });
}

pub(crate) fn the_sockets_of_a_simulation_give_the_results_and_error_numbers_of_the_kernel() {
    for calls in ["common", "rare"] {
        let report = compare(calls, 60);
        assert!(!report.contains("real"), "no call of the simulation has reached the kernel: {report}");
    }

    let report = compare("named", 10);
    for named in [
        "`n` has let a thread outside of the simulation close a socket",
        "`n` has reached the limit of 3 open files",
        "MSG_OOB, which is not simulated",
        "`splice` on a socket, which is not simulated",
        "other than FIONREAD and SIOCOUTQ on a socket, which is not simulated",
    ] {
        assert!(report.contains(named), "{named}: {report}");
    }
}

/// No command ends with this code by itself.
const HAS_ERRORS: i32 = 99;

pub(crate) fn under_valgrind(suite: &Command) -> Command {
    let mut valgrind = Command::new("valgrind");
    valgrind.args(["--quiet", "--trace-children=yes", &format!("--error-exitcode={HAS_ERRORS}")]);
    valgrind.arg(suite.get_program()).args(suite.get_args()).args(["--time-factor", "20"]);
    valgrind.envs(suite.get_envs().filter_map(|(name, value)| Some((name, value?))));
    valgrind.current_dir(suite.get_current_dir().expect("a suite runs in its project"));
    valgrind
}

pub(crate) fn memcheck_finds_no_error_in_the_redefined_functions() {
    let check = |project: Project, code| ended(&mut under_valgrind(&run(&project, "sim")), code);

    // Only a simulated `read` makes this error, so Valgrind watches the OS process that simulates.
    let text = check(with_calls("overrun", ""), HAS_ERRORS);
    assert!(text.contains("Invalid write") && text.contains("sockets::transfer"), "{text}");

    // These use the futexes, the randomness, the host names and the real sockets.
    let tricks = ["worker", "name", "blocking", "pipe"].map(|what| {
        format!("{{ on = 'n', behaviour = 'trick', label = '{what}', args = {{ what = '{what}' }} }}")
    });
    check(with_calls("common", &tricks.join(", ")), 0);
    check(with_calls("rare", ""), 0);
    check(with_calls("named", ""), 0);
}

/// Makes these calls in both worlds, where they must have the same results. Returns the report of the simulation.
fn compare(calls: &str, results_min: usize) -> String {
    let project = with_calls(calls, "");
    let [(report, simulated), (_, real)] = ["sim", "inproc"]
        .map(|world| (ended(&mut run(&project, world), 0), recorded(&project, world, "result")));

    assert!(real.len() > results_min, "{real:#?}");
    let differing: Vec<_> =
        simulated.iter().zip(&real).filter(|(simulated, real)| simulated != real).collect();
    assert!(differing.is_empty() && simulated.len() == real.len(), "simulated and real: {differing:#?}");
    report
}

fn with_calls(calls: &str, other_processes: &str) -> Project {
    project(&format!(
        "worlds = ['sim', 'inproc']\nnode = [{{ name = 'n', cluster = false }}]\n\
         process = [{{ on = 'n', behaviour = 'conformance', args = {{ calls = '{calls}' }} }}, {other_processes}]\n\
         step = [{{ await = \"'done' in nodes[0].states\", within = '50s' }}]",
    ))
}

fn run(project: &Project, world: &str) -> Command {
    let mut command = project.command(&format!("regatta run --explain --report out --world {world}"));
    command.env(WITH_CALLS, "1");
    command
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

    async fn common(&self) -> io::Result<()> {
        self.binding().await?;
        self.connecting().await?;
        self.closing().await?;
        self.resetting().await?;
        self.filling().await?;
        self.converting().await?;
        self.datagrams().await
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
