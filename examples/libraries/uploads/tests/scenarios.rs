//! Clients upload files over one shared HTTP/2 connection, and the server answers with the length of each.

use std::future::poll_fn;
use std::process::ExitCode;
use std::sync::Mutex;

use anyhow::{Context, Result};
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use h2::server::SendResponse;
use http::{Request, Response};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use tokio::net::{TcpListener, TcpStream};

/// The connection that all clients use.
type Shared = Mutex<Option<SendRequest<Bytes>>>;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("files", serve);
    behaviours.add_workload("uploader", async |client, random| {
        upload(client, random).await.map_err(|error| Failure::Unknown(format!("{error:#}")))
    });

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

async fn serve(setup: Setup) -> Result<()> {
    let mut builder = h2::server::Builder::new();
    builder.max_concurrent_streams(setup.number("streams_max", 100).try_into()?);
    builder.initial_window_size(setup.number("window_bytes", 65_535).try_into()?);

    let listener = TcpListener::bind("0.0.0.0:80").await?;
    loop {
        let handshake = builder.handshake(listener.accept().await?.0);
        tokio::spawn(async {
            let mut connection = handshake.await?;
            while let Some(accepted) = connection.accept().await {
                let (request, response) = accepted?;
                tokio::spawn(answer(request.into_body(), response));
            }
            anyhow::Ok(())
        });
    }
}

async fn answer(mut body: RecvStream, mut response: SendResponse<Bytes>) -> Result<()> {
    let mut length = 0;
    while let Some(data) = body.data().await.transpose()? {
        length += data.len();
        body.flow_control().release_capacity(data.len())?;
    }
    response.send_response(Response::builder().header("received", length).body(())?, true)?;
    Ok(())
}

async fn upload(client: Client, mut random: Random) -> Result<()> {
    let length = 1 + random.below(client.setup.number("file_bytes_max", 10_000)) as usize;
    let request = Request::post("http://server/files").body(())?;
    let (response, mut body) = connection(&client.setup).await?.send_request(request, false)?;

    // As h2 recommends, only so much is sent as the server's window has room for.
    let mut rest = Bytes::from(vec![0; length]);
    while !rest.is_empty() {
        body.reserve_capacity(rest.len());
        let room = poll_fn(|context| body.poll_capacity(context)).await.context("the stream has ended")??;
        let data = rest.split_to(room.min(rest.len()));
        body.send_data(data, rest.is_empty())?;
    }

    assert_eq!(response.await?.headers()["received"], length.to_string());
    Ok(())
}

/// The shared connection, or a new one if that has ended.
async fn connection(setup: &Setup) -> Result<SendRequest<Bytes>> {
    let shared = setup.shared::<Shared>();
    let known = shared.lock().unwrap().clone();
    if let Some(known) = known
        && let Ok(ready) = known.ready().await
    {
        return Ok(ready);
    }

    let (requests, connection) = h2::client::handshake(TcpStream::connect("server:80").await?).await?;
    tokio::spawn(connection);
    *shared.lock().unwrap() = Some(requests.clone());
    Ok(requests.ready().await?)
}
