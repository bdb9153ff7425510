//! Connections that stay open, to several servers that take turns.

use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use regatta_os::allocation::uncounted_future;
use tokio::time::Instant;

use super::connection::{Connection, Outgoing};
use super::endpoint::Endpoint;
use super::hindrance::{ClientLimit, Hindrance, ON_HINDRANCE, reason, why_passed_over};
use super::request::Request;
use super::response::Response;
use super::server::{Attempt, Server};
use crate::behaviour::Failure;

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
    /// The requests that have needed a new connection.
    opened: Arc<AtomicUsize>,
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

/// An [`Answer`] with its headers.
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

/// What becomes of the body of a response.
pub(crate) enum BodyUse {
    Keep,
    /// It is dropped as it arrives, so it may have any size.
    Discard,
}

impl Pool {
    /// A pool without connections yet.
    pub fn new(servers: impl IntoIterator<Item = SocketAddr>) -> Self {
        Self::of(servers.into_iter().map(Endpoint::plain))
    }

    pub(crate) fn of(servers: impl IntoIterator<Item = Endpoint>) -> Self {
        Self {
            servers: servers.into_iter().map(Server::new).collect(),
            turn: Arc::default(),
            opened: Arc::default(),
        }
    }

    /// Sends a request once, to the server whose turn it is. If this future is dropped, its connection is closed.
    ///
    /// If that server refuses a new connection, or takes none within 250 ms, the pool also tries the next server, and uses the
    /// first connection that it gets. A server that has proved to be slow gets twice its round trip instead, so it keeps its
    /// share. A server that is passed over is named in the log, and in the report of a load.
    ///
    /// Only within a load is a request ever sent again: if it has met the close of an idle connection, and either was not
    /// written or has the method `GET`, `HEAD` or `OPTIONS`.
    ///
    /// # Errors
    /// Like [`Request::send`] and [`Response::bytes`]. The text has no address, so it can be the kind of a failure in a load.
    pub async fn send(&self, request: &Request) -> Result<Answer, Failure> {
        let exchange =
            async { self.exchange(request.outgoing()?, &|| request.outgoing(), BodyUse::Keep).await };
        let Reply { status, body, .. } = uncounted_future(exchange).await?;
        Ok(Answer { status, body })
    }

    /// Like [`send`](Self::send). hyper consumes a request, so `again` makes it anew if it has to be sent again.
    pub(crate) async fn exchange(
        &self,
        outgoing: Outgoing,
        again: &(dyn Fn() -> Result<Outgoing, Failure> + Sync),
        body_use: BodyUse,
    ) -> Result<Reply, Failure> {
        let is_safe = outgoing.method().is_safe();
        let no_connection = |error| Failure::NoEffect(format!("no connection: {}", reason(&error)));
        let (server, connection) = self.connect().await.map_err(no_connection)?;

        let begun = Instant::now();
        let idle = connection.idle_since.map(|since| begun - since);
        if idle.is_none() && self.opened.fetch_add(1, Relaxed) >= OPENED_MANY {
            Hindrance::ManyConnections.report(server.address);
        }
        let mut response = match Response::fetch(connection, outgoing).await {
            Ok(response) => {
                server.handle_kept_open(idle.unwrap_or_default());
                response
            }
            Err(failure) => {
                let may_repeat = is_safe || matches!(failure, Failure::NoEffect(_));
                let has_met_close = idle.is_some_and(|idle| server.may_have_closed(idle, begun.elapsed()));
                let count = ON_HINDRANCE.try_with(Arc::clone).ok().filter(|_| may_repeat && has_met_close);
                let Some(count) = count else { return Err(failure) };

                // A server that takes no new connection has failed after all.
                let connection = server.attempt().opening.await.map_err(|_| failure)?;
                count(server.address, Hindrance::SentAgain);
                Response::fetch(connection, again()?).await?
            }
        };
        let took = begun.elapsed();

        let status = response.status();
        let mut body = Vec::new();
        match body_use {
            BodyUse::Keep => body = response.read_body().await?,
            BodyUse::Discard => while response.next_part().await?.is_some() {},
        }
        let kept_for = response.headers.get(&KEEP_ALIVE).and_then(keep_alive_timeout);
        server.handle_answered(response.connection, took, kept_for);
        Ok(Reply { status, headers: response.headers, body })
    }

    /// Races attempts to connect as RFC 8305 does: the next begins when one fails or is overdue, and the earlier attempts go on.
    async fn connect(&self) -> io::Result<(&Server, Connection)> {
        let turn = self.turn.fetch_add(1, Relaxed) % self.servers.len().max(1);
        let meant = self.servers.get(turn).ok_or(io::ErrorKind::AddrNotAvailable)?;
        let mut untried = turn..turn + self.servers.len();
        let mut attempts = Vec::new();
        let mut why_not_meant = None;

        let (server, connection) = loop {
            let next = untried.next().map(|index| &self.servers[index % self.servers.len()]);
            if let Some(server) = next {
                match server.take_idle() {
                    Some(connection) => break (server, connection),
                    None => attempts.push((server, server.attempt())),
                }
            }

            let has_more = !untried.is_empty();
            let (server, result) = match next.filter(|_| has_more) {
                Some(newest) => tokio::select! {
                    biased;
                    ended = first_to_end(&mut attempts) => ended,
                    () = newest.overdue(Instant::now()) => continue,
                },
                None => first_to_end(&mut attempts).await,
            };
            match result {
                Ok(connection) => break (server, connection),
                Err(error) if attempts.is_empty() && !has_more => {
                    if let Some(limit) = ClientLimit::of(&error) {
                        Hindrance::Limited(limit).report(meant.address);
                    }
                    return Err(error);
                }
                Err(error) if server.address == meant.address => why_not_meant = Some(error),
                Err(_) => {}
            }
        };

        for (server, attempt) in attempts {
            server.handle_abandoned(attempt);
        }
        if server.address != meant.address {
            meant.handle_passed_over(&why_passed_over(why_not_meant.as_ref()));
            Hindrance::PassedOver(why_not_meant.as_ref()).report(meant.address);
        }
        Ok((server, connection))
    }
}

/// Waits until an attempt ends, and removes it. It is cancel safe.
async fn first_to_end<'a>(attempts: &mut Vec<(&'a Server, Attempt)>) -> (&'a Server, io::Result<Connection>) {
    let (index, result) = poll_fn(|cx| {
        for (index, (_, attempt)) in attempts.iter_mut().enumerate() {
            if let Poll::Ready(result) = attempt.opening.poll_unpin(cx) {
                return Poll::Ready((index, result));
            }
        }
        Poll::Pending
    })
    .await;

    let (server, attempt) = attempts.remove(index);
    (server, result.inspect(|_| server.handle_connected(&attempt)))
}

/// For how long a server keeps an idle connection open, from a header such as `Keep-Alive: timeout=5, max=100`.
fn keep_alive_timeout(header: &HeaderValue) -> Option<Duration> {
    let seconds =
        header.to_str().ok()?.split(',').find_map(|parameter| parameter.trim().strip_prefix("timeout="))?;
    seconds.parse().ok().map(Duration::from_secs)
}

static KEEP_ALIVE: HeaderName = HeaderName::from_static("keep-alive");

/// A closed connection can hold its port for a minute. Linux has 28,000 ports, and searches long for one once half are taken.
const OPENED_MANY: usize = 14_000;
