//! A server and a client for each protocol. The clients keep their connections for as long as they can.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::{SinkExt, StreamExt};
use regatta_harness::behaviour::{Behaviours, Setup};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

const PAUSE: Duration = Duration::from_millis(300);
/// How long a session may take. It is short enough that some faults outlast it.
const SESSION: Duration = Duration::from_secs(3);
const EXCHANGES: usize = 4;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("servers", async |setup| {
        tokio::try_join!(serve_http(), serve_grpc(), serve_websocket(), serve_tls(setup)).map(drop)
    });
    behaviours.add_service("clients", clients);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

async fn clients(setup: Setup) -> Result<()> {
    let http = reqwest::Client::builder().no_proxy().build()?;
    tokio::join!(
        repeat(&setup, "http", || use_http(&http)),
        repeat(&setup, "grpc", use_grpc),
        repeat(&setup, "websocket", use_websocket),
        repeat(&setup, "tls", || use_tls(&setup)),
    );
    Ok(())
}

/// Records how each session ends, which goes into the digest. The node has the protocol as a state while it works.
async fn repeat<F>(setup: &Setup, protocol: &str, session: impl Fn() -> F)
where
    F: Future<Output = Result<()>>,
{
    loop {
        sleep(PAUSE).await;
        let ended = timeout(SESSION, session()).await;
        let ended = ended.unwrap_or_else(|late| Err(late.into()));
        setup.report_state(protocol, ended.is_ok());
        setup.record(protocol, &ended.map_err(|error| format!("{error:#}")));
    }
}

async fn serve_http() -> Result<()> {
    let echo = axum::routing::post(async |body: String| body);
    let routes = axum::Router::new().route("/", echo);
    Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, routes).await?)
}

async fn use_http(client: &reqwest::Client) -> Result<()> {
    let body = "a long text ".repeat(1_000);
    for _ in 0..EXCHANGES {
        let response = client.post("http://server").body(body.clone()).send().await?;
        assert_eq!(response.text().await?, body);
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn serve_grpc() -> Result<()> {
    let (_reporter, health) = tonic_health::server::health_reporter();
    let server = tonic::transport::Server::builder().add_service(health);
    Ok(server.serve("0.0.0.0:50051".parse()?).await?)
}

async fn use_grpc() -> Result<()> {
    let endpoint = tonic::transport::Endpoint::from_static("http://server:50051");
    let mut client = HealthClient::new(endpoint.connect().await?);
    let mut stream = client.watch(HealthCheckRequest::default()).await?;
    let first = stream.get_mut().message().await?;
    for _ in 0..EXCHANGES {
        let reply = client.check(HealthCheckRequest::default()).await?;
        ensure!(Some(reply.into_inner()) == first, "the stream has ended");
        sleep(PAUSE).await;
    }
    Ok(())
}

async fn serve_websocket() -> Result<()> {
    let listener = TcpListener::bind("0.0.0.0:81").await?;
    loop {
        let (stream, _) = listener.accept().await?;
        tokio::spawn(async {
            let (sink, messages) = tokio_tungstenite::accept_async(stream).await?.split();
            messages.forward(sink).await
        });
    }
}

async fn use_websocket() -> Result<()> {
    let (mut socket, _) = tokio_tungstenite::connect_async("ws://server:81").await?;
    for _ in 0..EXCHANGES {
        socket.send("ping".into()).await?;
        let reply = socket.next().await.context("the server has closed")??;
        assert_eq!(reply, "ping".into());
        sleep(PAUSE).await;
    }
    Ok(socket.close(None).await?)
}

/// The server's certificate, which the client trusts.
struct Certificate(rcgen::CertifiedKey<rcgen::KeyPair>);

impl Default for Certificate {
    fn default() -> Self {
        Self(rcgen::generate_simple_self_signed(["server".to_owned()]).expect("the name is valid"))
    }
}

#[expect(deprecated, reason = "its successor needs a long build of C code")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

async fn serve_tls(setup: Setup) -> Result<()> {
    let Certificate(own) = &*setup.shared();
    let key = own.signing_key.serialize_der().try_into();
    let config = ServerConfig::builder_with_provider(provider());
    let config = config.with_safe_default_protocol_versions()?.with_no_client_auth();
    let config = config.with_single_cert(vec![own.cert.der().clone()], key.map_err(anyhow::Error::msg)?)?;

    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("0.0.0.0:443").await?;
    loop {
        let handshake = acceptor.accept(listener.accept().await?.0);
        tokio::spawn(async {
            let (mut reader, mut writer) = tokio::io::split(handshake.await?);
            tokio::io::copy(&mut reader, &mut writer).await
        });
    }
}

async fn use_tls(setup: &Setup) -> Result<()> {
    let mut roots = RootCertStore::empty();
    roots.add(setup.shared::<Certificate>().0.cert.der().clone())?;
    let config = ClientConfig::builder_with_provider(provider());
    let config = config.with_safe_default_protocol_versions()?.with_root_certificates(roots);
    let connector = TlsConnector::from(Arc::new(config.with_no_client_auth()));

    let stream = TcpStream::connect("server:443").await?;
    let mut stream = connector.connect("server".try_into()?, stream).await?;
    for number in 0..EXCHANGES as u64 {
        stream.write_u64(number).await?;
        assert_eq!(stream.read_u64().await?, number);
        sleep(PAUSE).await;
    }
    Ok(stream.shutdown().await?)
}
