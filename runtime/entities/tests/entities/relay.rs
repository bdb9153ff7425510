//! A way to a PostgreSQL server that can be long, or fall silent as a dead machine does.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use regatta_entities::store::Postgres;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::postgres::Server;

const SOCKET: &str = ".s.PGSQL.5432";

pub(crate) struct Relay {
    pub(crate) folder: TempDir,
    /// A connection that has fallen silent passes nothing on, and is never closed.
    pub(crate) is_silent: watch::Sender<bool>,
    dials: Arc<AtomicUsize>,
}

impl Relay {
    pub(crate) fn start(server: &Server, is_silent: bool) -> Self {
        let relay = Self::with_round_trip(server, Duration::ZERO);
        relay.is_silent.send_replace(is_silent);
        relay
    }

    pub(crate) fn with_round_trip(server: &Server, round_trip: Duration) -> Self {
        let folder = tempfile::tempdir_in("/tmp").expect("a folder");
        let listener = UnixListener::bind(folder.path().join(SOCKET)).expect("it listens");
        let target = server.folder().join(SOCKET);
        let (is_silent, silence) = watch::channel(false);
        let dials = Arc::new(AtomicUsize::new(0));

        let counted = dials.clone();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                counted.fetch_add(1, SeqCst);
                let server = UnixStream::connect(&target).await.expect("the server runs");
                tokio::spawn(pass_on(client, server, round_trip / 2, silence.clone()));
            }
        });
        Self { folder, is_silent, dials }
    }

    /// The number of connections that it has accepted.
    pub(crate) fn dials(&self) -> usize {
        self.dials.load(SeqCst)
    }
}

/// A store whose hosts are these folders, with `more` settings.
pub(crate) fn store(hosts: &[&Path], more: &str) -> Postgres {
    let hosts: Vec<_> = hosts.iter().map(|folder| folder.display().to_string()).collect();
    Postgres::new(&format!("host={} user=test dbname=postgres {more}", hosts.join(","))).expect("settings")
}

async fn pass_on(
    mut client: UnixStream,
    mut server: UnixStream,
    delay: Duration,
    mut silence: watch::Receiver<bool>,
) {
    let (from_client, to_client) = client.split();
    let (from_server, to_server) = server.split();
    tokio::select! {
        biased;
        _ = silence.wait_for(|is_silent| *is_silent) => {}
        () = carry(from_client, to_server, delay) => return,
        () = carry(from_server, to_client, delay) => return,
    }
    pending::<()>().await;
}

/// Ends when all that has been sent before the end of the stream has arrived.
async fn carry(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, delay: Duration) {
    let (sender, mut under_way) = mpsc::unbounded_channel();
    let read = async move {
        let mut buffer = vec![0; 1 << 16];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            sender.send((Instant::now() + delay, buffer[..length].to_vec())).expect("the writer ends last");
        }
    };
    let write = async {
        while let Some((due, bytes)) = under_way.recv().await {
            if !delay.is_zero() {
                sleep_until(due).await;
            }
            let _may_be_closed = to.write_all(&bytes).await;
        }
    };
    tokio::join!(read, write);
}
