//! Accepts connections, within bounds, for as long as the node runs.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::exchange;
use super::pages::Pages;
use crate::cluster::node::ClusterNode;

impl ClusterNode {
    /// Answers `GET` and `HEAD` requests on this listener until the node has shut down. Needs the cargo feature `http`.
    /// The setting `http` of [`NodeSettings`](crate::NodeSettings) calls this.
    ///
    /// | Path | Response |
    /// |---|---|
    /// | `/live` | 200, or 503 if every worker has been blocked for a minute |
    /// | `/ready` | 200 if the node is [ready](Self::readiness) and the program [serves](Self::mark_serving), otherwise 503 with the reasons |
    /// | `/metrics` | the node's [metrics](Self::record_metrics), in the text format of Prometheus |
    ///
    /// There is no TLS and no authentication, and no request changes the node. A connection carries one request of at
    /// most 8 KiB, and lasts at most 5 s. Beyond 64 connections, the oldest is closed.
    ///
    /// ```
    /// # use regatta::{ClusterNode, Identity, Runtime};
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let node = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &Identity::generate()?)?;
    /// node.serve_http(std::net::TcpListener::bind("127.0.0.1:0")?)?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// The operating system refuses the thread or its resources. The listener is closed, and the node goes on.
    pub fn serve_http(&self, listener: std::net::TcpListener) -> io::Result<()> {
        let addr = listener.local_addr()?;
        listener.set_nonblocking(true)?;
        let pages = Arc::new(Pages::new(self));
        let ended = self.ended();

        // The runtime is built on its thread, because an asynchronous caller may not drop one.
        let (started, has_started) = std::sync::mpsc::channel();
        std::thread::Builder::new().name("regatta-http".to_owned()).spawn(move || {
            let served =
                tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|tokio| {
                    tokio.block_on(async {
                        let listener = TcpListener::from_std(listener)?;
                        drop(started.send(Ok(())));
                        tokio::select! {
                            () = ended => {}
                            () = accept(&listener, &pages) => {}
                        }
                        Ok(())
                    })
                });
            // Fails if the caller has had its answer.
            drop(started.send(served));
        })?;
        has_started.recv().map_err(io::Error::other)??;

        tracing::info!(node = self.name(), %addr, "serving /live, /ready and /metrics over HTTP");
        Ok(())
    }
}

async fn accept(listener: &TcpListener, pages: &Arc<Pages>) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();
    let mut is_failing = false;
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(error) => {
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::warn!(%error, "the HTTP port cannot accept connections, and keeps trying");
                }
                sleep(RETRY_AFTER).await;
                continue;
            }
        };
        is_failing = false;

        // The oldest gives way, so that idle connections cannot keep a probe out.
        open.retain(|task| !task.is_finished());
        if open.len() == CONNECTIONS_MAX
            && let Some(oldest) = open.pop_front()
        {
            oldest.abort();
            pages.count_refusal();
        }
        open.push_back(tokio::spawn(serve(stream, pages.clone())));
        // Lets the new connection be read before a burst of others replaces it.
        tokio::task::yield_now().await;
    }
}

async fn serve(mut stream: TcpStream, pages: Arc<Pages>) {
    // An I/O error means that the client has gone.
    if timeout(CONNECTION_WITHIN, exchange::answer(&mut stream, &pages)).await.is_err() {
        pages.count_refusal();
    }
}

const CONNECTIONS_MAX: usize = 64;
const CONNECTION_WITHIN: Duration = Duration::from_secs(5);
/// The pause after a failed `accept`, for example without a free file descriptor.
const RETRY_AFTER: Duration = Duration::from_millis(100);
