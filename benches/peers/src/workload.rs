//! The workload: the interface of a system, and the processes that run on it.
//!
//! The bodies of the processes are generic over [`System`], so all systems do the same work in the same order without virtual
//! calls. A body uses only the mailbox of the system and its send by name, and counts only what has arrived.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use thiserror::Error;
use tokio::sync::mpsc::UnboundedReceiver;

use crate::clients::Client;

/// Bytes in each message.
pub(crate) const PAYLOAD_BYTES: usize = 64;
/// Bytes of a large message.
pub(crate) const BULK_BYTES: usize = 1 << 20;
/// The node that measures.
pub(crate) const NEAR: &str = "near";

/// The node at the other end of connection `connection`.
pub(crate) fn far(connection: u32) -> String {
    format!("far-{connection}")
}

/// Why a trial has no figure.
#[derive(Debug, Error)]
pub(crate) enum Failure {
    /// A call of the system under test returned an error.
    #[error("{action}: {message}")]
    System {
        /// What was attempted.
        action: &'static str,
        /// The message of the system.
        message: String,
    },
    /// A system call failed.
    #[error("{0}")]
    Io(#[from] std::io::Error),
    /// Something that the trial needs is not there in time.
    #[error("missing: {0}")]
    Missing(&'static str),
    /// A process of the workload failed with this message.
    #[error("{0}")]
    Process(String),
    /// The process of the far nodes failed, or its response was unexpected.
    #[error("far nodes: {0}")]
    Far(String),
}

impl Failure {
    /// The error `message` that the system returned for `action`.
    pub(crate) fn system(action: &'static str, message: impl std::fmt::Display) -> Self {
        Self::System { action, message: format!("{message:#}") }
    }
}

/// What a system supports besides sending to a process by name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Features {
    /// Starting a process on another node.
    pub(crate) spawn: bool,
    /// Connections with a handshake that can be measured.
    pub(crate) handshake: bool,
    /// Messages of 1 MiB.
    pub(crate) bulk: bool,
    /// Retransmission of lost datagrams.
    pub(crate) reliable: bool,
    /// Typed calls.
    pub(crate) calls: bool,
}

impl Features {
    /// Nothing but sending.
    pub(crate) const MESSAGES: Self =
        Self { spawn: false, handshake: false, bulk: false, reliable: false, calls: false };
}

/// The mailbox of a process, on the receiving side.
pub(crate) trait Mailbox: Send + 'static {
    /// The type in which the system delivers a message.
    type Message: AsRef<[u8]> + Send;

    /// The next message; `None` if something else arrived.
    fn recv(&mut self) -> impl Future<Output = Option<Self::Message>> + Send;
}

/// A cluster system under test. A value is a node and is cheap to clone. Everything except `authority` and `issue` is called
/// on the tokio runtime of the node.
pub(crate) trait System: Clone + Send + Sync + 'static {
    /// The name in results.
    const NAME: &'static str;
    /// What it supports besides sending.
    const FEATURES: Features;
    /// What the nodes of a cluster trust.
    type Authority: Send + Sync + 'static;
    /// What authenticates a node.
    type Identity: Send + 'static;
    /// The mailbox of a process.
    type Mailbox: Mailbox;

    /// A fresh certificate authority.
    fn authority() -> Result<Self::Authority, Failure>;
    /// A fresh key and certificate for the node `name`.
    fn issue(authority: &Self::Authority, name: &str) -> Result<Self::Identity, Failure>;
    /// Starts a node on any port of `host`. A system without the layout of the shaped path may assume loopback.
    fn start(name: &str, host: Ipv4Addr, identity: &Self::Identity) -> Result<Self, Failure>;
    /// The address where the node listens.
    fn address(&self) -> Result<SocketAddr, Failure>;
    /// Connects to the node at `address`, including the handshake.
    fn connect(&self, address: SocketAddr) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Whether this node is connected to `peer`.
    fn sees(&self, peer: &str) -> bool;
    /// Starts a process and registers it under `name`.
    fn process<F, Fut>(&self, name: &str, body: F) -> Result<(), Failure>
    where
        F: FnOnce(Self::Mailbox) -> Fut + Send + 'static,
        Fut: Future<Output = ()> + Send + 'static;
    /// Sends to the process `name` on node `to`.
    fn send(&self, to: &str, name: &str, payload: &[u8]) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Allows [`System::spawn_remote`] to start a process on this node.
    fn offer_spawn(&self) -> Result<(), Failure>;
    /// Starts a process that ends at once on node `to`, and waits for its pid.
    fn spawn_remote(&self, to: &str) -> impl Future<Output = Result<(), Failure>> + Send;
    /// Starts the server that answers typed calls.
    fn serve_calls(&self) -> Result<(), Failure> {
        Err(Failure::Missing("typed calls"))
    }
    /// Starts a process that calls the server on node `to`, one call at a time, for as long as `client` goes on.
    fn caller(&self, _to: &str, _client: Arc<Client>) -> Result<(), Failure> {
        Err(Failure::Missing("typed calls"))
    }
    /// Shuts the node down.
    fn shutdown(self) -> impl Future<Output = ()> + Send;
}

/// A counter that shares no cache line, so that counting costs the same on one core and on two.
#[derive(Default)]
#[repr(align(128))]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    /// Adds one. Each counter is written by one process only, so this needs no atomic read-modify-write.
    pub(crate) fn one_more(&self) {
        self.0.store(self.0.load(Relaxed) + 1, Relaxed);
    }

    /// The present value.
    pub(crate) fn count(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// The round-trip times of one client.
pub(crate) struct Times(Mutex<Histogram<u64>>);

impl Default for Times {
    fn default() -> Self {
        Self(Mutex::new(nanoseconds()))
    }
}

impl Times {
    pub(crate) fn record(&self, ns: u64) {
        self.0.lock().expect("no holder panics").saturating_record(ns);
    }

    /// The times since the last call.
    pub(crate) fn take(&self) -> Histogram<u64> {
        std::mem::replace(&mut *self.0.lock().expect("no holder panics"), nanoseconds())
    }
}

/// Shared by the processes of the near node and the measuring thread: the signal to stop, and the first failure.
#[derive(Default)]
pub(crate) struct Control {
    stop: AtomicBool,
    failure: OnceLock<Failure>,
}

impl Control {
    /// Makes all processes end after their current message.
    pub(crate) fn stop(&self) {
        self.stop.store(true, Relaxed);
    }

    /// Returns the first failure as an error.
    pub(crate) fn check(self: &Arc<Self>) -> Result<(), Failure> {
        self.failure.get().map_or(Ok(()), |failure| Err(Failure::Process(failure.to_string())))
    }

    pub(crate) fn runs(&self) -> bool {
        !self.stop.load(Relaxed)
    }

    pub(crate) fn fail(&self, failure: Failure) {
        let _ = self.failure.set(failure);
        self.stop();
    }
}

/// What a sink has received from its sender.
#[derive(Default)]
pub(crate) struct Tally {
    /// Messages.
    pub(crate) received: Counter,
    /// Messages that arrived after a later one.
    pub(crate) out_of_order: Counter,
}

/// Starts echo `index` on a far node, which returns each message to client `index` of the near node.
pub(crate) fn echo<S: System>(node: &S, index: u32) -> Result<(), Failure> {
    echo_to(node, &echo_name(index), client_name(index))
}

/// Starts the echo of connection `connection` for the latency probe, which is client 0 of the near node.
pub(crate) fn probe_echo<S: System>(node: &S, connection: u32) -> Result<(), Failure> {
    echo_to(node, &probe_echo_name(connection), client_name(0))
}

fn echo_to<S: System>(node: &S, name: &str, client: String) -> Result<(), Failure> {
    let sender = node.clone();
    node.process(name, move |mut mailbox| async move {
        while let Some(message) = mailbox.recv().await {
            if let Err(failure) = sender.send(NEAR, &client, message.as_ref()).await {
                // The client now waits until the deadline of the trial, so the cause is printed here.
                return eprintln!("{}: cannot reply from an echo: {failure}", S::NAME);
            }
        }
    })
}

/// Starts client `index` on the near node. It repeats round trips to echo `index`, on connection `index` modulo `connections`,
/// one in flight, and counts them in `done`.
pub(crate) fn client<S: System>(
    node: &S,
    index: u32,
    connections: u32,
    control: Arc<Control>,
    done: Arc<Counter>,
) -> Result<(), Failure> {
    let (sender, far, echo) = (node.clone(), far(index % connections), echo_name(index));
    node.process(&client_name(index), move |mut mailbox| async move {
        while control.runs() {
            match round_trip(&sender, &mut mailbox, &far, &echo).await {
                Ok(()) => done.one_more(),
                Err(failure) => return control.fail(failure),
            }
        }
    })
}

/// Like [`client`], and records the time of each round trip.
pub(crate) fn timed_client<S: System>(
    node: &S,
    index: u32,
    connections: u32,
    control: Arc<Control>,
    done: Arc<Counter>,
    times: Arc<Times>,
) -> Result<(), Failure> {
    let (sender, far, echo) = (node.clone(), far(index % connections), echo_name(index));
    node.process(&client_name(index), move |mut mailbox| async move {
        while control.runs() {
            let begin = Instant::now();
            match round_trip(&sender, &mut mailbox, &far, &echo).await {
                Ok(()) => times.record(elapsed_ns(begin)),
                Err(failure) => return control.fail(failure),
            }
            done.one_more();
        }
    })
}

/// Starts client 0 as a latency probe, with one message in flight over the connections in turn. The times of round trips that
/// begin in `window`, after `warm_up`, are sent to `report` in nanoseconds.
pub(crate) fn probe<S: System>(
    node: &S,
    connections: u32,
    warm_up: Duration,
    window: Duration,
    report: mpsc::Sender<Result<Histogram<u64>, Failure>>,
) -> Result<(), Failure> {
    let sender = node.clone();
    let ends: Vec<_> =
        (0..connections).map(|connection| (far(connection), probe_echo_name(connection))).collect();
    node.process(&client_name(0), move |mut mailbox| async move {
        let mut histogram = nanoseconds();
        let begin = Instant::now();
        for (far, echo) in ends.iter().cycle() {
            let sent = Instant::now();
            if sent - begin >= warm_up + window {
                let _ = report.send(Ok(histogram));
                return;
            }
            if let Err(failure) = round_trip(&sender, &mut mailbox, far, echo).await {
                let _ = report.send(Err(failure));
                return;
            }
            if sent - begin >= warm_up {
                histogram.saturating_record(elapsed_ns(sent));
            }
        }
    })
}

/// Starts sink `index` on a far node, which counts the messages of sender `index` and those out of order.
pub(crate) fn sink<S: System>(node: &S, index: u32, tally: Arc<Tally>) -> Result<(), Failure> {
    node.process(&sink_name(index), move |mut mailbox| async move {
        let mut next = 0u64;
        while let Some(message) = mailbox.recv().await {
            let Some(sequence) = message.as_ref().first_chunk().map(|bytes| u64::from_le_bytes(*bytes))
            else {
                continue;
            };
            if sequence < next {
                tally.out_of_order.one_more();
            }
            next = next.max(sequence + 1);
            tally.received.one_more();
        }
    })
}

/// Starts sender `index` on the near node. It sends messages, numbered from 0, to sink `index` on connection `index` modulo
/// `connections`, and counts them in `sent`. Only backpressure and the wait for `batches` slow it down. It takes part in tokio's
/// cooperative budget, like a process that also does other work.
pub(crate) fn flood_sender<S: System>(
    node: &S,
    index: u32,
    connections: u32,
    payload: usize,
    mut batches: UnboundedReceiver<u64>,
    control: Arc<Control>,
    sent: Arc<Counter>,
) -> Result<(), Failure> {
    let (sender, far, sink) = (node.clone(), far(index % connections), sink_name(index));
    node.process(&format!("sender-{index}"), move |_mailbox| async move {
        let mut payload = vec![7u8; payload];
        while control.runs()
            && let Some(batch) = batches.recv().await
        {
            for _ in (0..batch).take_while(|_| control.runs()) {
                payload[..8].copy_from_slice(&sent.count().to_le_bytes());
                if let Err(failure) = sender.send(&far, &sink, &payload).await {
                    return control.fail(failure);
                }
                sent.one_more();
                tokio::task::consume_budget().await;
            }
        }
    })
}

/// A histogram of nanoseconds with three significant digits, up to a minute.
pub(crate) fn nanoseconds() -> Histogram<u64> {
    Histogram::new_with_max(60_000_000_000, 3).expect("the bounds are constants and valid")
}

/// Nanoseconds since `begin`.
pub(crate) fn elapsed_ns(begin: Instant) -> u64 {
    u64::try_from(begin.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

async fn round_trip<S: System>(
    node: &S,
    mailbox: &mut S::Mailbox,
    far: &str,
    echo: &str,
) -> Result<(), Failure> {
    node.send(far, echo, &[7u8; PAYLOAD_BYTES]).await?;
    match mailbox.recv().await {
        Some(reply) if reply.as_ref().len() == PAYLOAD_BYTES => Ok(()),
        _ => Err(Failure::Process("the reply differs from the message".into())),
    }
}

pub(crate) fn echo_name(index: u32) -> String {
    format!("echo-{index}")
}

fn probe_echo_name(connection: u32) -> String {
    format!("probe-echo-{connection}")
}

pub(crate) fn client_name(index: u32) -> String {
    format!("client-{index}")
}

fn sink_name(index: u32) -> String {
    format!("sink-{index}")
}
