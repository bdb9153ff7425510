//! Commands that take their settings from the variables of a node, so that they work in its container.

use std::env;
use std::error::Error;
use std::io::{self, Write};
use std::net::TcpStream;
use std::time::{Duration, SystemTime};

use own_cluster::seller;
use regatta::cluster::DnsSeeds;
use regatta::{ClusterClient, Identity, ServerRef};

use crate::FIRST_NODE;
use crate::forget::Forget;

/// Succeeds if the node in this container is ready. It is the health check of an image without `curl`.
pub fn ready() -> Result<(), Box<dyn Error>> {
    let mut stream = TcpStream::connect("127.0.0.1:9370")?;
    stream.write_all(b"GET /ready HTTP/1.1\r\nHost: localhost\r\n\r\n")?;

    let response = io::read_to_string(stream)?;
    if response.starts_with("HTTP/1.1 200") { Ok(()) } else { Err(response.into()) }
}

/// Buys one ticket after the other, and prints their numbers.
pub async fn buy() -> Result<(), Box<dyn Error>> {
    let client = connect().await?;
    loop {
        // The time keeps this order apart from those of earlier buyers.
        let order = u64::try_from(SystemTime::UNIX_EPOCH.elapsed()?.as_nanos())?;
        writeln!(io::stdout(), "ticket {}", seller::buy(client.runtime(), order).await)?;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Makes the cluster forget a node. Fails until the others have found that it is down.
pub async fn forget(node: &str) -> Result<(), Box<dyn Error>> {
    let client = connect().await?;
    let server = ServerRef::<Forget>::on(FIRST_NODE, "forget")?;
    let reply = client.runtime().call(&server, node.to_owned()).await;

    client.close().await;
    Ok(reply??)
}

/// A client may use the certificate of a running node.
async fn connect() -> Result<ClusterClient, Box<dyn Error>> {
    let variable = |name| env::var(name).map_err(|error| format!("{name}: {error}"));
    let identity = Identity::watch(variable("REGATTA_IDENTITY")?)?;
    let seed = variable("REGATTA_SEEDS")?;
    let (host, port) = seed.rsplit_once(':').ok_or("REGATTA_SEEDS must be one HOST:PORT")?;

    Ok(ClusterClient::discover(DnsSeeds::new(host, port.parse()?), &identity).await?)
}
