//! Connections that stay open, to several servers that take turns.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::request::Request;
use crate::behaviour::Failure;

/// A machine that has crashed refuses nothing. RFC 8305 waits as long before it tries the next address.
const PASS_OVER_AFTER: Duration = Duration::from_millis(250);

/// Sends requests to servers in turns, as a load balancer does, and keeps the connections open. Clones share them.
///
/// It has as many connections to a server as that has had requests under way at once.
///
/// ```
/// use regatta_harness::behaviour::Behaviours;
/// use regatta_harness::http::{Pool, Request};
///
/// let mut behaviours = Behaviours::default();
/// behaviours.add_request(
///     "home",
///     |setup| Pool::new(setup.hosts("web").iter().map(|host| host.port(8080))),
///     async |pool, _| match pool.send(&Request::new("GET", "/")).await {
///         Ok(answer) if answer.status == 200 => Ok(()),
///         Ok(answer) => Err(format!("status {}", answer.status)),
///         Err(failure) => Err(failure.to_string()),
///     },
/// );
/// ```
#[derive(Debug, Clone)]
pub struct Pool {
    servers: Arc<[Server]>,
    turn: Arc<AtomicUsize>,
}

/// A response that was read to its end.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The body.
    pub body: Vec<u8>,
}

#[derive(Debug)]
struct Server {
    address: SocketAddr,
    idle: Mutex<Vec<TcpStream>>,
    /// At its last turn.
    was_passed_over: AtomicBool,
}

impl Pool {
    /// A pool without connections yet.
    pub fn new(servers: impl IntoIterator<Item = SocketAddr>) -> Self {
        let server = |address| Server { address, idle: Mutex::default(), was_passed_over: false.into() };
        let servers = servers.into_iter().map(server);
        Self { servers: servers.collect(), turn: Arc::default() }
    }

    /// Sends a request once, to the server whose turn it is. A server that refuses a new connection, or takes none within 250 ms, is
    /// passed over, with a warning in the log. If this future is dropped, its connection is closed.
    ///
    /// # Errors
    /// Like [`Request::send`] and [`Response::bytes`](super::Response::bytes). The text has no address, so it can be the kind of
    /// a failure in a load.
    pub async fn send(&self, request: &Request) -> Result<Answer, Failure> {
        let no_connection = |error: io::Error| Failure::NoEffect(format!("no connection: {}", error.kind()));
        let (server, stream) = self.connect().await.map_err(no_connection)?;

        let response = request.send_on(stream, server.address).await?;
        let status = response.status();
        let (body, stream) = response.finish().await?;
        server.idle.lock().extend(stream);
        Ok(Answer { status, body })
    }

    async fn connect(&self) -> io::Result<(&Server, TcpStream)> {
        let first = self.turn.fetch_add(1, Relaxed) % self.servers.len().max(1);
        let (before, from_first) = self.servers.split_at(first);
        let mut servers = from_first.iter().chain(before);

        let last = servers.next_back().ok_or(io::ErrorKind::AddrNotAvailable)?;
        for server in servers {
            if let Ok(Ok(stream)) = timeout(PASS_OVER_AFTER, server.connect()).await {
                server.was_passed_over.store(false, Relaxed);
                return Ok((server, stream));
            }
            if !server.was_passed_over.swap(true, Relaxed) {
                tracing::warn!(server = %server.address, "a server takes no connection, so its requests go to the next");
            }
        }
        Ok((last, last.connect().await?))
    }
}

impl Server {
    async fn connect(&self) -> io::Result<TcpStream> {
        // An idle connection has nothing to read, unless the server has closed it.
        let is_open = |stream: &TcpStream| {
            stream.try_read(&mut [0]).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
        };
        if let Some(stream) = std::iter::from_fn(|| self.idle.lock().pop()).find(is_open) {
            return Ok(stream);
        }

        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}
