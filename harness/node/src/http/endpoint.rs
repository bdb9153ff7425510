//! Where a connection goes, and whether it is encrypted.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::select_all;
use hyper::header::HeaderValue;
use regatta_scenario::model::Url;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout, timeout_at};

#[cfg(feature = "https")]
use super::tls::Tls;

/// Once an address has answered, the others have this much longer. One without a route would never refuse.
const OTHERS_WITHIN: Duration = Duration::from_millis(250);

#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    pub(super) address: SocketAddr,
    /// The header `Host` of a request that sets none.
    pub(super) host: HeaderValue,
    tls: Option<Tls>,
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Debug + Send + Sync + Unpin> Stream for T {}

impl Endpoint {
    pub(super) fn plain(address: SocketAddr) -> Self {
        Self {
            address,
            host: address.to_string().try_into().expect("an address has no control character"),
            tls: None,
        }
    }

    /// The addresses of a URL's host that take a connection, of which there is at least one. No request is sent.
    pub(crate) async fn find_all(url: &Url, ca: Option<&Path>, within: Duration) -> io::Result<Vec<Self>> {
        let tls = url.is_https.then(|| Tls::new(&url.host, ca)).transpose()?;
        let host = HeaderValue::from_str(&url.authority).map_err(io::Error::other)?;

        let addresses = BTreeSet::from_iter(timeout(within, lookup_host((&*url.host, url.port))).await??);
        let all = addresses.into_iter().map(|address| Self { address, host: host.clone(), tls: tls.clone() });
        Self::listening(all.collect(), within).await
    }

    /// `localhost` has two addresses, for example, and many servers listen on only one.
    pub(super) async fn listening(all: Vec<Self>, within: Duration) -> io::Result<Vec<Self>> {
        let begun = Instant::now();
        let mut until = begun + within;
        let mut attempts =
            Vec::from_iter(all.into_iter().map(|it| Box::pin(async { it.connect().await.map(|_| it) })));

        let mut found = Vec::new();
        let mut failure = io::Error::other("its name has no address");
        while !attempts.is_empty() {
            let Ok((result, _, others)) = timeout_at(until, select_all(attempts)).await else {
                failure = io::ErrorKind::TimedOut.into();
                break;
            };
            attempts = others;
            match result {
                Ok(endpoint) => {
                    found.push(endpoint);
                    until = until.min(Instant::now() + begun.elapsed() + OTHERS_WITHIN);
                }
                // TLS has failed, which says more than that another address has no server.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(error),
                Err(error) => failure = error,
            }
        }

        found.sort_by_key(|endpoint| endpoint.address);
        if found.is_empty() { Err(failure) } else { Ok(found) }
    }

    pub(super) async fn connect(&self) -> io::Result<Box<dyn Stream>> {
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        match &self.tls {
            // The state of a handshake has several kilobytes, which the future of each request would otherwise have too.
            Some(tls) => Box::pin(tls.connect(stream)).await,
            None => Ok(Box::new(stream)),
        }
    }
}

#[cfg(not(feature = "https"))]
#[derive(Debug, Clone)]
enum Tls {}

#[cfg(not(feature = "https"))]
impl Tls {
    fn new(_host: &str, _ca: Option<&Path>) -> io::Result<Self> {
        Err(io::Error::other(
            "this suite has no HTTPS; give `regatta-harness` the feature `https` in Cargo.toml",
        ))
    }

    async fn connect(&self, _: TcpStream) -> io::Result<Box<dyn Stream>> {
        match *self {}
    }
}
