//! Where a connection goes, and whether it is encrypted.

use std::fmt::Debug;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use hyper::header::HeaderValue;
use regatta_scenario::model::Url;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

#[cfg(feature = "https")]
use super::tls::Tls;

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

    /// The first address of a URL's host that takes a connection in time. `localhost` has two addresses, for example, and
    /// many servers listen on only one. No request is sent.
    pub(crate) async fn find(url: &Url, ca: Option<&Path>, within: Duration) -> io::Result<Self> {
        let tls = url.is_https.then(|| Tls::new(&url.host, ca)).transpose()?;
        let host = HeaderValue::from_str(&url.authority).map_err(io::Error::other)?;

        let mut failure = io::Error::other("its name has no address");
        for address in timeout(within, lookup_host((&*url.host, url.port))).await?? {
            let endpoint = Self { address, host: host.clone(), tls: tls.clone() };
            match async { timeout(within, endpoint.connect()).await? }.await {
                Ok(_) => return Ok(endpoint),
                // TLS has failed, which says more than that the next address has no server.
                Err(error) if error.kind() == io::ErrorKind::InvalidData => return Err(error),
                Err(error) => failure = error,
            }
        }
        Err(failure)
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
