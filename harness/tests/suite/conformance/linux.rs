//! The calls that tokio does not make by itself. Many of them exist only on Linux.

use std::ffi::c_int;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut, Read, Seek, Write};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown};
use std::os::fd::{AsRawFd, FromRawFd};
use std::ptr::null_mut;
use std::sync::{OnceLock, mpsc};
use std::time::Duration;
use std::{iter, mem, thread};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use socket2::{Domain, SockRef, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket, lookup_host};

use super::Calls;

/// Drops each stream, and then the sender beside it.
static EARLY_THREAD: OnceLock<mpsc::Sender<(TcpStream, mpsc::Sender<()>)>> = OnceLock::new();

/// Starts a thread of which no simulation knows, like that of a pool or a logger.
pub(super) fn start_early_thread() {
    let (sender, streams) = mpsc::channel();
    thread::spawn(move || streams.into_iter().for_each(drop));
    EARLY_THREAD.set(sender).expect("it starts once");
}

/// Calls a function of the C library that returns -1 for an error.
macro_rules! c {
    ($name:ident($($argument:expr),*)) => {{
        // SAFETY: each pointer is null, or has the bytes that the call is told of.
        let result = unsafe { libc::$name($($argument),*) };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(result) }
    }};
}

impl Calls {
    pub(super) async fn rare(&self) -> io::Result<()> {
        self.reading().await?;
        self.duplicating().await?;
        self.sending_files().await?;
        self.listening().await?;
        self.crowding().await?;
        self.shutting_down().await?;
        self.before_tokio().await?;
        self.addressing_datagrams().await?;
        self.buffering_datagrams().await?;
        self.batching().await?;
        // Some containers have no IPv6.
        if has_ipv6_loopback() {
            self.over_ipv6().await?;
        }

        for name in ["N", "n."] {
            self.note(name, lookup_host((name, 80)).await.map(|mut all| all.next() == Some(self.at(80))));
        }
        self.note(
            "LOCALHOST",
            lookup_host("LOCALHOST:80").await.map(|mut all| all.all(|it| it.ip().is_loopback())),
        );
        Ok(())
    }

    /// The calls for which the report of a simulation has a note.
    pub(super) async fn named(&self) -> io::Result<()> {
        self.dropping_elsewhere().await?;
        self.without_descriptors().await?;

        let (mut client, mut server) = self.pair().await?;
        self.note("send urgent data", SockRef::from(&client).send_out_of_band(b"!"));
        client.write_all(b"after").await?;
        self.settle().await;
        self.read("read past it", &mut server).await;
        self.note("the state", tcp_state(&client));
        client.shutdown().await?;
        self.read("read the end", &mut server).await;
        self.note("the state then", tcp_state(&server));

        // The results of these differ.
        let (_reader, pipe) = io::pipe()?;
        let mut unsent: c_int = 0;
        _ = c!(splice(server.as_raw_fd(), null_mut(), pipe.as_raw_fd(), null_mut(), 1, 0));
        _ = c!(ioctl(server.as_raw_fd(), libc::SIOCOUTQNSD, &raw mut unsent));
        Ok(())
    }

    /// Wrong on purpose, and run only under Valgrind, which puts unused bytes behind each block.
    pub(super) async fn overrun(&self) -> io::Result<()> {
        let (mut client, server) = self.pair().await?;
        client.write_all(b"ab").await?;
        server.peek(&mut [0]).await?;
        let mut byte = Box::new(0_u8);
        c!(read(server.as_raw_fd(), (&raw mut *byte).cast(), 2)).map(drop)
    }

    async fn reading(&self) -> io::Result<()> {
        let (mut client, mut server) = self.pair().await?;
        let number = server.as_raw_fd();
        let mut buffer = [0_u8; 2];
        self.note("read no bytes", c!(read(number, buffer.as_mut_ptr().cast(), 0)));
        self.note("write from no buffer", c!(write(number, null_mut(), 1)));

        client.write_all(b"0123456789ab").await?;
        server.peek(&mut [0]).await?;
        self.note("the unread bytes", unread(&server));
        self.note("read into no buffer", c!(read(number, null_mut(), 1)));
        self.note("discard", c!(recv(number, null_mut(), 4, libc::MSG_TRUNC)));
        self.note("discard with a buffer", c!(recv(number, buffer.as_mut_ptr().cast(), 2, libc::MSG_TRUNC)));
        self.note("the buffer then", Ok(buffer));
        self.note(
            "read parts",
            server.try_read_vectored(&mut [IoSliceMut::new(&mut [0]), IoSliceMut::new(&mut buffer)]),
        );
        self.note("the second part", Ok(buffer));
        self.read("read what is left", &mut server).await;
        Ok(())
    }

    async fn duplicating(&self) -> io::Result<()> {
        let (client, mut server) = self.pair().await?;
        let number = c!(dup(client.as_raw_fd()))?;
        // SAFETY: nothing else has this new number.
        let mut duplicate = unsafe { File::from_raw_fd(number) };
        drop(client);
        self.note("write to a `dup`", duplicate.write(b"dup"));
        self.read("read that", &mut server).await;

        let (mut replaced, mut its_peer) = self.pair().await?;
        self.note("a `dup2` that fails", c!(dup2(-1, number)));
        c!(dup2(number, replaced.as_raw_fd()))?;
        self.read("read from a socket that `dup2` has replaced", &mut its_peer).await;
        self.note("write to its number", replaced.write(b"dup2").await);
        self.read("read that", &mut server).await;

        drop(replaced);
        let file = tempfile::tempfile()?;
        c!(dup3(file.as_raw_fd(), number, libc::O_CLOEXEC))?;
        duplicate.write_all(b"for the file")?;
        self.read("read when a file has replaced the last number", &mut server).await;
        Ok(())
    }

    async fn sending_files(&self) -> io::Result<()> {
        let (client, mut server) = self.pair().await?;
        let mut file = tempfile::tempfile()?;
        file.write_all(b"abcdef")?;
        file.rewind()?;

        let mut offset = 4;
        self.note("send a file", c!(sendfile(client.as_raw_fd(), file.as_raw_fd(), null_mut(), 2)));
        self.note("send its end", c!(sendfile64(client.as_raw_fd(), file.as_raw_fd(), &raw mut offset, 9)));
        self.note("the position and the offset", Ok((file.stream_position()?, offset)));
        self.note("read both", server.read_u32().await);
        Ok(())
    }

    async fn listening(&self) -> io::Result<()> {
        let socket = TcpSocket::new_v4()?;
        socket.set_keepalive(true)?;
        socket.bind(self.at(0))?;
        let listener = socket.listen(8)?;
        SockRef::from(&listener).set_tcp_nodelay(true)?;
        let address = listener.local_addr()?;
        let _client = TcpStream::connect(address).await?;
        let server = listener.accept().await?.0;
        self.note("inherited options", Ok((server.nodelay()?, SockRef::from(&server).keepalive()?)));
        self.note("a listener listens", SockRef::from(&listener).is_listener());
        self.note("a stream does not", SockRef::from(&server).is_listener());
        self.note("the unread bytes of a listener", unread(&listener));
        self.note("accept nothing", c!(accept(listener.as_raw_fd(), null_mut(), null_mut())));
        drop(listener);
        self.note("bind beside a connection", TcpSocket::new_v4()?.bind(address));

        let (_client, server) = self.pair().await?;
        self.note(
            "do so where both reuse the address",
            TcpListener::bind(server.local_addr()?).await.map(drop),
        );
        Ok(())
    }

    async fn crowding(&self) -> io::Result<()> {
        let listen = |address, backlog| {
            let socket = TcpSocket::new_v4()?;
            socket.set_reuseport(true)?;
            socket.bind(address)?;
            socket.listen(backlog)
        };
        let accepted =
            |listener: &TcpListener| iter::from_fn(|| SockRef::from(listener).accept().ok()).count();
        let dial = |listener: &TcpListener, count| -> io::Result<Vec<_>> {
            (0..count).map(|_| TcpStream::from_std(connecting(listener)?.into())).collect()
        };

        let listener = listen(self.at(0), 2)?;
        let clients = dial(&listener, 20)?;
        self.settle().await;
        self.note(
            "connected at a backlog of 2",
            Ok(clients.iter().filter(|it| it.peer_addr().is_ok()).count()),
        );
        // The others would try again.
        drop(clients);
        self.note("accepted then", Ok(accepted(&listener)));

        let first = listen(self.at(0), 64)?;
        let second = listen(first.local_addr()?, 64)?;
        let _clients = dial(&first, 40)?;
        self.settle().await;
        self.note("both listeners of a port are used", Ok([&first, &second].map(|it| accepted(it) > 0)));
        Ok(())
    }

    async fn shutting_down(&self) -> io::Result<()> {
        let listener = TcpListener::bind(self.at(0)).await?;
        let address = listener.local_addr()?;
        self.note("end the writes of a listener", SockRef::from(&listener).shutdown(Shutdown::Write));
        let mut waiting = TcpStream::connect(address).await?;
        self.settle().await;
        self.note("shut it down", SockRef::from(&listener).shutdown(Shutdown::Both));
        self.note("accept then", listener.accept().await.map(drop));
        self.note("connect then", TcpStream::connect(address).await.map(drop));
        self.read("read from a connection that has waited", &mut waiting).await;

        let (mut client, mut server) = self.pair().await?;
        SockRef::from(&server).shutdown(Shutdown::Both)?;
        for _ in 0..2 {
            self.settle().await;
            self.note("write to a peer that has shut both halves", client.write(b"x").await);
        }
        self.read("that peer reads", &mut server).await;
        Ok(())
    }

    /// Calls on a socket that no runtime has registered yet.
    async fn before_tokio(&self) -> io::Result<()> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(self.at(0))?;
        let address = socket.local_addr()?;
        self.note("bind twice", socket.bind(self.at(0)));
        self.note("bind a port on which nothing listens yet", TcpSocket::new_v4()?.bind(address));
        self.note("the error before `listen`", socket.take_error());
        self.note("the peer before `listen`", SockRef::from(&socket).peer_addr().map(drop));

        let listener = socket.listen(8)?;
        let client = connecting(&listener)?;
        let told = client.local_addr()?.as_socket();
        let _client = TcpStream::from_std(client.into())?;
        self.note("the address after `connect`", Ok(told == Some(listener.accept().await?.1)));
        Ok(())
    }

    async fn addressing_datagrams(&self) -> io::Result<()> {
        let socket = UdpSocket::bind(self.at(0)).await?;
        let address = socket.local_addr()?;
        self.note("send to port 0", socket.send_to(b"x", self.at(0)).await);
        let all = (Ipv4Addr::new(127, 255, 255, 255), address.port());
        self.note("broadcast without the option", socket.send_to(b"x", all).await);

        let free = UdpSocket::bind(self.at(0)).await?.local_addr()?;
        for requested in [free, self.at(0)] {
            let other = UdpSocket::bind(requested).await?;
            other.connect(address).await?;
            self.note("disconnect", disconnect(&other));
            self.note("the address is the requested one", Ok(other.local_addr()? == requested));
            self.note("send without that peer", other.send(b"x").await);
            self.note("send to an address", other.send_to(b"x", address).await);
        }
        Ok(())
    }

    async fn buffering_datagrams(&self) -> io::Result<()> {
        const LENGTH: usize = 60_000;

        let sender = UdpSocket::bind(self.at(0)).await?;
        let data = vec![0; LENGTH];
        for (wanted, count) in [(0, 3), (100_000, 5), (1 << 30, 150)] {
            let socket = UdpSocket::bind(self.at(0)).await?;
            SockRef::from(&socket).set_recv_buffer_size(wanted)?;
            for _ in 0..count {
                sender.send_to(&data, socket.local_addr()?).await?;
            }
            self.settle().await;
            self.note(
                "read the queue of errors",
                c!(recv(socket.as_raw_fd(), null_mut(), 0, libc::MSG_ERRQUEUE)),
            );
            self.note("the length of the next datagram", unread(&socket));

            // The bound depends on the settings of the machine, and older kernels take one more datagram.
            let fitting = SockRef::from(&socket).recv_buffer_size()? / LENGTH;
            let kept = iter::from_fn(|| (&*SockRef::from(&socket)).read(&mut [0]).ok()).count();
            self.note("the buffer has the size that it reports", Ok((1..=fitting + 1).contains(&kept)));
        }
        Ok(())
    }

    async fn batching(&self) -> io::Result<()> {
        let socket = UdpSocket::bind(self.at(0)).await?;
        socket.connect(socket.local_addr()?).await?;
        let number = socket.as_raw_fd();
        let mut buffer = *b"ab";
        self.note(
            "send a batch",
            c!(sendmmsg(number, batch(&mut IoSliceMut::new(&mut buffer)).as_mut_ptr(), 2, 0)),
        );
        self.note(
            "send parts",
            SockRef::from(&socket).send_vectored(&[b"cd", b"ef"].map(|it| IoSlice::new(it))),
        );
        self.settle().await;

        let mut part = IoSliceMut::new(&mut buffer);
        let mut messages = batch(&mut part);
        self.note("receive a message", c!(recvmsg(number, &raw mut messages[0].msg_hdr, 0)));
        self.note("receive a batch", c!(recvmmsg(number, messages.as_mut_ptr(), 3, 0, null_mut())));
        self.note(
            "its lengths and flags",
            Ok((messages.map(|it| (it.msg_len, it.msg_hdr.msg_flags)), buffer)),
        );
        Ok(())
    }

    async fn over_ipv6(&self) -> io::Result<()> {
        let listener = TcpListener::bind(self.at(0)).await?;
        self.note(
            "connect IPv6 to IPv4",
            TcpSocket::new_v6()?.connect(listener.local_addr()?).await.map(drop),
        );
        self.note("bind IPv6 to IPv4", TcpSocket::new_v6()?.bind(self.at(0)));

        let socket = UdpSocket::bind((Ipv6Addr::LOCALHOST, 0)).await?;
        for length in [65_527, 65_528] {
            self.note("send over IPv6", socket.send_to(&vec![0; length], socket.local_addr()?).await);
        }
        Ok(())
    }

    async fn dropping_elsewhere(&self) -> io::Result<()> {
        // First, while the node has started no thread.
        let (client, mut server) = self.pair().await?;
        let number = client.as_raw_fd();
        let (done, dropped) = mpsc::channel();
        EARLY_THREAD.get().expect("it has started").send((client, done)).expect("it runs");
        dropped.recv().expect_err("the sender is only dropped");
        let mut file = with_number(number, tempfile::tempfile)?;
        file.write_all(b"for the file")?;
        self.note("the file with the number of a dropped socket", Ok(file.metadata()?.len()));
        self.read("the old peer reads", &mut server).await;

        let drop_on_thread = |stream: TcpStream| thread::spawn(|| drop(stream)).join().expect("it ends");
        let (near, mut far) = std::os::unix::net::UnixStream::pair()?;
        far.set_nonblocking(true)?;
        let (client, mut server) = self.pair().await?;
        let number = client.as_raw_fd();
        drop_on_thread(client);
        with_number(number, || near.try_clone())?.write_all(b"for the socket")?;
        self.note("the Unix socket with such a number", far.read(&mut [0; 16]));
        self.read("the old peer reads", &mut server).await;

        let (client, mut server) = self.pair().await?;
        drop_on_thread(client);
        // This also takes Valgrind through the functions that sleep.
        thread::sleep(Duration::from_millis(1));
        self.read("read from a peer that a thread has dropped", &mut server).await;
        Ok(())
    }

    async fn without_descriptors(&self) -> io::Result<()> {
        let listener = TcpListener::bind(self.at(0)).await?;
        let mut client = TcpStream::connect(listener.local_addr()?).await?;
        client.write_all(b"waits").await?;
        self.settle().await;

        // The standard streams have all of these numbers.
        let limit = getrlimit(Resource::Nofile);
        setrlimit(Resource::Nofile, Rlimit { current: Some(3), ..limit })?;
        let opened = TcpSocket::new_v4();
        let accepted = SockRef::from(&listener).accept();
        setrlimit(Resource::Nofile, limit)?;

        self.note("open without a descriptor", opened.map(drop));
        self.note("accept without a descriptor", accepted.map(drop));
        self.read("accept later", &mut listener.accept().await?.0).await;
        Ok(())
    }
}

/// A socket that has begun to connect, and that tokio does not know.
fn connecting(listener: &TcpListener) -> io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM.nonblocking(), None)?;
    match socket.connect(&listener.local_addr()?.into()) {
        Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
        _ => Ok(socket),
    }
}

/// Opens descriptors until the kernel, which gives out the lowest free number, has reached this one.
fn with_number<T: AsRawFd>(number: c_int, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let opened = open()?;
    if opened.as_raw_fd() < number { with_number(number, open) } else { Ok(opened) }
}

/// Messages that all have this one part, whose layout is that of an `iovec`.
fn batch(part: &mut IoSliceMut<'_>) -> [libc::mmsghdr; 3] {
    // SAFETY: all zeros are a message without an address and without parts.
    let mut message: libc::mmsghdr = unsafe { mem::zeroed() };
    message.msg_hdr.msg_iov = std::ptr::from_mut(part).cast();
    message.msg_hdr.msg_iovlen = 1;
    [message; 3]
}

fn unread(socket: &impl AsRawFd) -> io::Result<c_int> {
    let mut bytes: c_int = 0;
    c!(ioctl(socket.as_raw_fd(), libc::FIONREAD, &raw mut bytes)).map(|_| bytes)
}

fn tcp_state(stream: &TcpStream) -> io::Result<u8> {
    let mut state = 0_u8;
    let mut length = 1;
    let place = (&raw mut state).cast();
    c!(getsockopt(stream.as_raw_fd(), libc::IPPROTO_TCP, libc::TCP_INFO, place, &raw mut length))?;
    Ok(state)
}

fn disconnect(socket: &impl AsRawFd) -> io::Result<c_int> {
    let address = libc::sockaddr { sa_family: libc::AF_UNSPEC as _, sa_data: [0; 14] };
    c!(connect(socket.as_raw_fd(), &raw const address, size_of_val(&address) as _))
}

fn has_ipv6_loopback() -> bool {
    std::fs::read_to_string("/proc/net/if_inet6").is_ok_and(|addresses| addresses.contains(" lo"))
}
