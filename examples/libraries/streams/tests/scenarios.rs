//! A client sends records on a long-lived yamux stream, and a server echoes them. One task writes, and another reads.

use std::future::poll_fn;
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::Duration;

use anyhow::Result;
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio_util::compat::{Compat, FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};
use yamux::{Config, Connection, Mode};

const RECORD_BYTES: usize = 100;
/// Without keepalive, a client that only waits would never notice that the server has crashed.
const KEEPALIVE: Duration = Duration::from_secs(5);

/// The way to the client's writing task, while it has a connection.
type Session = Mutex<Option<mpsc::UnboundedSender<Batch>>>;

/// Records that are sent together.
struct Batch {
    records: Vec<[u8; RECORD_BYTES]>,
    echoed: oneshot::Sender<()>,
}

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("echo", serve);
    behaviours.add_workload("sender", async |client, random| {
        send(client, random).await.map_err(|error| Failure::Unknown(format!("{error:#}")))
    });

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

async fn serve(_: Setup) -> Result<()> {
    let listener = TcpListener::bind("0.0.0.0:4000").await?;
    loop {
        let (socket, _) = listener.accept().await?;
        tokio::spawn(drive(Connection::new(socket.compat(), Config::default(), Mode::Server)));
    }
}

/// Does the I/O of a connection, and echoes each stream that the other side opens.
async fn drive(mut connection: Connection<Compat<TcpStream>>) {
    while let Some(Ok(stream)) = poll_fn(|context| connection.poll_next_inbound(context)).await {
        let (mut reader, mut writer) = tokio::io::split(stream.compat());
        tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
    }
}

/// Sends a batch, and waits for its echo.
async fn send(client: Client, mut random: Random) -> Result<()> {
    let session = client.setup.shared::<Session>();
    let open = session.lock().unwrap().clone().filter(|batches| !batches.is_closed());
    let batches = match open {
        Some(batches) => batches,
        None => connect().await?,
    };
    *session.lock().unwrap() = Some(batches.clone());

    let count = 1 + random.below(client.setup.number("batch_max", 10));
    let records = (0..count).map(|_| [random.below(256) as u8; RECORD_BYTES]).collect();
    let (echoed, echo) = oneshot::channel();
    batches.send(Batch { records, echoed })?;
    Ok(echo.await?)
}

async fn connect() -> Result<mpsc::UnboundedSender<Batch>> {
    let socket = TcpStream::connect("server:4000").await?;
    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE);
    SockRef::from(&socket).set_tcp_keepalive(&keepalive)?;
    let mut connection = Connection::new(socket.compat(), Config::default(), Mode::Client);
    let stream = poll_fn(|context| connection.poll_new_outbound(context)).await?;
    tokio::spawn(drive(connection));

    let (reader, writer) = tokio::io::split(stream.compat());
    let (batches, to_write) = mpsc::unbounded_channel();
    let (written, to_read) = mpsc::unbounded_channel();
    tokio::spawn(write(writer, to_write, written));
    tokio::spawn(read(reader, to_read));
    Ok(batches)
}

async fn write(
    mut stream: impl AsyncWrite + Unpin,
    mut batches: mpsc::UnboundedReceiver<Batch>,
    to_reader: mpsc::UnboundedSender<Batch>,
) -> Result<()> {
    while let Some(batch) = batches.recv().await {
        // The reader must take the first echoes while the rest is written, or both windows could fill up.
        let records = batch.records.clone();
        to_reader.send(batch)?;
        for record in records {
            stream.write_all(&record).await?;
        }
        stream.flush().await?;
    }
    Ok(())
}

async fn read(mut stream: impl AsyncRead + Unpin, mut batches: mpsc::UnboundedReceiver<Batch>) -> Result<()> {
    while let Some(batch) = batches.recv().await {
        for record in batch.records {
            let mut echo = [0; RECORD_BYTES];
            stream.read_exact(&mut echo).await?;
            assert_eq!(echo, record);
        }
        let _may_have_given_up = batch.echoed.send(());
    }
    Ok(())
}
