//! Plain HTTP requests to the nodes of a scenario, on connections that stay open.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::model::{HttpRequests, KEY_PLACEHOLDER, Load, NUMBER_PLACEHOLDER};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::behaviour::{LoadRequest, MakeRequest, Setup};
use crate::http::Request;

/// Of a load that sends at given times. With both ends in one process, that is half of the usual limit on open files.
const CONNECTIONS_DEFAULT: u64 = 256;
/// A machine that has crashed refuses nothing. RFC 8305 waits as long before it tries the next address.
const PASS_OVER_AFTER: Duration = Duration::from_millis(250);

pub(super) fn client(load: &Load, given: &HttpRequests, setup: &Setup) -> MakeRequest {
    // A closed load bounds its connections itself.
    let connections = given.connections.or(load.model.is_open().then_some(CONNECTIONS_DEFAULT));
    let hosts = setup.shared.hosts().iter().filter(|host| given.to.contains(&host.name));
    let client = Arc::new(Client {
        given: given.clone(),
        servers: hosts
            .map(|host| Server { address: host.port(given.port), idle: Mutex::default() })
            .collect(),
        turn: AtomicUsize::new(0),
        in_use: Semaphore::new(connections.map_or(Semaphore::MAX_PERMITS, |most| most as usize)),
    });
    Box::new(move |request| Box::pin(client.clone().send(request)))
}

struct Client {
    given: HttpRequests,
    servers: Vec<Server>,
    turn: AtomicUsize,
    /// A permit for each connection that may carry a request.
    in_use: Semaphore,
}

struct Server {
    address: SocketAddr,
    idle: Mutex<Vec<TcpStream>>,
}

impl Client {
    async fn send(self: Arc<Self>, request: LoadRequest) -> Result<(), String> {
        let _permit = self.in_use.acquire().await;
        let (server, stream) = self.connect().await.map_err(|error| error.kind().to_string())?;

        let broken = |_| "no whole response".to_owned();
        let response = self.fill_in(request).send_on(stream, server.address).await.map_err(broken)?;
        let status = response.status();
        let stream = response.finish().await.map_err(broken)?;
        server.idle.lock().extend(stream);

        let is_answer = match &self.given.statuses[..] {
            [] => (200..300).contains(&status),
            statuses => statuses.contains(&status),
        };
        if is_answer { Ok(()) } else { Err(format!("status {status}")) }
    }

    /// A connection to the server whose turn it is. Like a load balancer, this passes over one that takes no connection:
    /// nothing was sent to it, and the time counts for the request.
    async fn connect(&self) -> io::Result<(&Server, TcpStream)> {
        let first = self.turn.fetch_add(1, Relaxed) % self.servers.len().max(1);
        let (before, from_first) = self.servers.split_at(first);

        let mut servers = from_first.iter().chain(before);
        let last = servers.next_back().ok_or(io::ErrorKind::NotFound)?;
        for server in servers {
            if let Ok(Ok(stream)) = timeout(PASS_OVER_AFTER, server.connect()).await {
                return Ok((server, stream));
            }
        }
        Ok((last, last.connect().await?))
    }

    fn fill_in(&self, LoadRequest { number, key }: LoadRequest) -> Request {
        let HttpRequests { method, path, headers, body, .. } = &self.given;
        let (key, number) = (key.to_string(), number.to_string());
        let fill = |text: &str| text.replace(KEY_PLACEHOLDER, &key).replace(NUMBER_PLACEHOLDER, &number);

        let mut request = Request::new(method, fill(path)).body(fill(body));
        for (name, value) in headers {
            request = request.header(name, fill(value));
        }
        let has_type = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("Content-Type"));
        if body.is_empty() || has_type { request } else { request.header("Content-Type", "application/json") }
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
