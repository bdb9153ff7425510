//! One trial: one system in one layout, started and measured once.
//!
//! Latency and throughput are measured by separate trials. A trial warms up with the load that it then measures.
//!
//! A system can shorten its idle round trip by polling instead of sleeping, so processor time is measured beside it.
//!
//! With several connections, `rtt` uses them in turn, and `saturation` spreads its pairs over them.

use std::collections::BTreeMap;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use serde::{Deserialize, Serialize};
use tokio::runtime::Handle;

use crate::busy::{self, Batches, Body};
use crate::calls::CALLERS;
use crate::clients::Clients;
use crate::far_process::{Counts, Request};
use crate::layout::{Layout, Nodes};
use crate::process;
use crate::workload::{self, BULK_BYTES, Control, Counter, Failure, PAYLOAD_BYTES, System, Times};

/// Least number of flood senders on the near node, each with a sink on a far node. Each connection has at least one.
const FLOOD_SENDERS_MIN: u32 = 4;
/// Datagrams in a thousand that the lossy path drops in each direction.
const LOSS_PER_MILLE: u32 = 5;
/// Pairs of client and echo on the lossy path.
const LOSS_IN_FLIGHT: u32 = 32;
/// Messages of a flood count as lost if none arrives for this long after the senders stopped.
const DRAIN: Duration = Duration::from_secs(2);
/// Most handshakes in one trial; each needs a new node.
const HANDSHAKES_MAX: u32 = 300;

/// What one trial measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Probe {
    /// The round trip to a process by name, one in flight.
    RoundTrip,
    /// Round trips per second with this number of pairs of client and echo, one in flight each.
    Saturation(u32),
    /// Round trips with [`LOSS_IN_FLIGHT`] pairs over a path that drops datagrams.
    Loss,
    /// One-way messages per second, as counted by the receivers.
    Flood,
    /// MiB per second in one-way messages of 1 MiB, as counted by the receivers.
    Bulk,
    /// The time to start a process on the other node.
    Spawn,
    /// The time to connect to another node.
    Handshake,
    /// The time of a typed call, one in flight.
    Call,
    /// Typed calls per second of [`CALLERS`] callers to one server.
    Calls,
    /// Small round trips at given times, beside a flood of such messages.
    Busy(Body),
}

impl Probe {
    /// How many requests wait for their answers at a time, in the probes that send requests.
    pub(crate) const fn in_flight(self) -> u32 {
        match self {
            Self::Saturation(in_flight) => in_flight,
            Self::Loss => LOSS_IN_FLIGHT,
            Self::Calls => CALLERS,
            _ => 1,
        }
    }

    /// The warm-up and the measured time of a trial, in a run whose windows last `window`.
    pub(crate) fn durations(self, window: Duration) -> (Duration, Duration) {
        match self {
            // Queues take long to fill, and a p99 needs many requests.
            Self::Busy(_) => (window, window * 2),
            _ => (window * 2 / 5, window),
        }
    }
}

/// One trial.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Trial {
    /// The name of the system under test.
    pub(crate) system: String,
    /// Where its nodes run.
    pub(crate) layout: Layout,
    /// Far nodes, each connected to the near one.
    pub(crate) connections: u32,
    /// What is measured.
    pub(crate) probe: Probe,
    /// How long the load runs before it is measured.
    pub(crate) warm_up: Duration,
    /// How long it is measured.
    pub(crate) window: Duration,
}

/// The figures of a trial by name.
pub(crate) type Outcome = BTreeMap<String, f64>;

/// Runs the trial on system `S`, in this process.
pub(crate) fn run<S: System>(trial: &Trial) -> Result<Outcome, Failure> {
    let loss_per_mille = if trial.probe == Probe::Loss { LOSS_PER_MILLE } else { 0 };
    let mut nodes = Nodes::<S>::start(trial.layout, trial.connections, loss_per_mille)?;
    // Not earlier: this starts a thread, and the far nodes are forked while there is one.
    process::end_with_stdin();
    match trial.probe {
        Probe::RoundTrip => round_trip(nodes, trial),
        Probe::Saturation(in_flight) => saturation(nodes, trial, in_flight),
        Probe::Loss => lossy(nodes, trial),
        Probe::Flood => flood(nodes, trial, PAYLOAD_BYTES),
        Probe::Bulk => flood(nodes, trial, BULK_BYTES),
        Probe::Spawn => spawn(nodes, trial),
        Probe::Handshake => handshake(nodes, trial),
        Probe::Call => callers(&mut nodes, 1)?.latency(trial, "call"),
        Probe::Calls => callers(&mut nodes, CALLERS)?.rate(trial, "calls_per_s"),
        Probe::Busy(body) => busy::run(nodes, trial, body),
    }
}

/// Starts the servers, and callers that take the connections in turn.
fn callers<S: System>(nodes: &mut Nodes<S>, count: u32) -> Result<Clients, Failure> {
    nodes.request(Request::ServeCalls)?;
    let clients = Clients::new(count);
    let callers = (0..nodes.connections).cycle().map(workload::far).zip(clients.each());
    nodes.on_near(move |near| callers.into_iter().try_for_each(|(far, client)| near.caller(&far, client)))?;
    Ok(clients)
}

fn round_trip<S: System>(mut nodes: Nodes<S>, trial: &Trial) -> Result<Outcome, Failure> {
    nodes.request(Request::ProbeEcho)?;
    let (sender, receiver) = mpsc::channel();
    let (connections, warm_up, window) = (nodes.connections, trial.warm_up, trial.window);
    let (cpu, begin) = (process::own_cpu(), Instant::now());
    nodes.on_near(move |near| workload::probe(&near, connections, warm_up, window, sender))?;
    thread::sleep(warm_up);
    let warm = process::nodes_cpu();
    let histogram = receiver.recv().map_err(|_| Failure::Missing("the result of the probe"))??;
    let cores = (process::own_cpu() - cpu).as_secs_f64() / begin.elapsed().as_secs_f64();
    let mut outcome = latency("rtt", &histogram, process::nodes_cpu() - warm)?;
    outcome.insert("rtt_near_cpu_cores".into(), cores);
    Ok(outcome)
}

fn saturation<S: System>(mut nodes: Nodes<S>, trial: &Trial, in_flight: u32) -> Result<Outcome, Failure> {
    nodes.request(Request::Echo(in_flight))?;
    let (control, counters) = (Arc::new(Control::default()), counters(in_flight));
    let (connections, for_clients, done) = (nodes.connections, control.clone(), counters.clone());
    nodes.on_near(move |near| {
        let mut clients = (0..).zip(done);
        clients.try_for_each(|(index, done)| {
            workload::client(&near, index, connections, for_clients.clone(), done)
        })
    })?;
    thread::sleep(trial.warm_up);
    let (before, begin) = (sum(&counters), Instant::now());
    thread::sleep(trial.window);
    let (round_trips, seconds) = (sum(&counters) - before, begin.elapsed().as_secs_f64());
    control.check()?;
    control.stop();
    match round_trips {
        0 => Err(Failure::Missing("a single round trip")),
        n => Ok([("saturation_rt_per_s".into(), n as f64 / seconds)].into()),
    }
}

fn lossy<S: System>(mut nodes: Nodes<S>, trial: &Trial) -> Result<Outcome, Failure> {
    nodes.request(Request::Echo(LOSS_IN_FLIGHT))?;
    let (control, counters) = (Arc::new(Control::default()), counters(LOSS_IN_FLIGHT));
    let times: Vec<_> = (0..LOSS_IN_FLIGHT).map(|_| Arc::<Times>::default()).collect();
    let (connections, for_clients, done, recorded) =
        (nodes.connections, control.clone(), counters.clone(), times.clone());
    nodes.on_near(move |near| {
        let mut clients = (0..).zip(done).zip(recorded);
        clients.try_for_each(|((index, done), times)| {
            workload::timed_client(&near, index, connections, for_clients.clone(), done, times)
        })
    })?;
    thread::sleep(trial.warm_up);
    for times in &times {
        // Discards the times of the warm-up.
        times.take();
    }
    let (before, begin) = (sum(&counters), Instant::now());
    thread::sleep(trial.window);
    let (round_trips, seconds) = (sum(&counters) - before, begin.elapsed().as_secs_f64());
    control.check()?;
    control.stop();
    let mut all = workload::nanoseconds();
    for times in &times {
        all.add(times.take()).expect("all have the same bounds");
    }
    let mut outcome = quantiles("loss", &all)?;
    outcome.insert("loss_rt_per_s".into(), round_trips as f64 / seconds);
    Ok(outcome)
}

fn flood<S: System>(mut nodes: Nodes<S>, trial: &Trial, payload: usize) -> Result<Outcome, Failure> {
    let senders = FLOOD_SENDERS_MIN.max(nodes.connections);
    nodes.request(Request::Sink(senders))?;
    let (control, counters) = (Arc::new(Control::default()), counters(senders));
    let (connections, for_senders, sent) = (nodes.connections, control.clone(), counters.clone());
    nodes.on_near(move |near| {
        let mut senders = (0..).zip(sent);
        senders.try_for_each(|(index, sent)| {
            workload::flood_sender(
                &near,
                index,
                connections,
                payload,
                Batches::endless(),
                for_senders.clone(),
                sent,
            )
        })
    })?;
    thread::sleep(trial.warm_up);
    let begin = nodes.counts()?;
    thread::sleep(trial.window);
    let end = nodes.counts()?;
    let backlog = sum(&counters).saturating_sub(end.received);
    control.check()?;
    control.stop();
    let last = drained(&mut nodes, &counters)?;
    let received = end.received - begin.received;
    if received == 0 {
        return Err(Failure::Missing("a single message"));
    }
    let sent = sum(&counters);
    let seconds = (end.at_ns - begin.at_ns) as f64 / 1e9;
    if payload == BULK_BYTES {
        let mib = received as f64 * BULK_BYTES as f64 / f64::from(1 << 20);
        return Ok([("bulk_mib_per_s".into(), mib / seconds)].into());
    }
    Ok([
        ("flood_msgs_per_s".into(), received as f64 / seconds),
        ("out_of_order".into(), (end.out_of_order - begin.out_of_order) as f64 / received as f64),
        ("flood_backlog_msgs".into(), backlog as f64),
        ("flood_lost".into(), (sent - last.received.min(sent)) as f64 / sent as f64),
        ("flood_rss_peak_mib".into(), last.rss_peak_kib.max(process::rss_peak_kib()) as f64 / 1024.0),
    ]
    .into())
}

/// Waits until the sinks have received everything, or nothing arrives for [`DRAIN`].
fn drained<S: System>(nodes: &mut Nodes<S>, sent: &[Arc<Counter>]) -> Result<Counts, Failure> {
    let mut counts = nodes.counts()?;
    let mut progress = Instant::now();
    while counts.received < sum(sent) && progress.elapsed() < DRAIN {
        thread::sleep(Duration::from_millis(10));
        let next = nodes.counts()?;
        if next.received > counts.received {
            progress = Instant::now();
        }
        counts = next;
    }
    Ok(counts)
}

fn spawn<S: System>(mut nodes: Nodes<S>, trial: &Trial) -> Result<Outcome, Failure> {
    nodes.request(Request::OfferSpawn)?;
    let (near, far) = (nodes.near.clone(), workload::far(0));
    let (warm_up, window) = (trial.warm_up, trial.window);
    measured("spawn", &nodes.near_runtime, async move {
        let mut histogram = workload::nanoseconds();
        let begin = Instant::now();
        while begin.elapsed() < warm_up + window {
            let asked = Instant::now();
            near.spawn_remote(&far).await?;
            if asked - begin >= warm_up {
                histogram.saturating_record(workload::elapsed_ns(asked));
            }
        }
        Ok(histogram)
    })
}

fn handshake<S: System>(mut nodes: Nodes<S>, trial: &Trial) -> Result<Outcome, Failure> {
    let address = nodes.far_addresses()?.first().copied().ok_or(Failure::Missing("a far node"))?;
    let (warm_up, window) = (trial.warm_up, trial.window);
    let authority = nodes.authority.clone();
    let host = nodes.network.near;
    measured("handshake", &nodes.near_runtime, async move {
        let mut histogram = workload::nanoseconds();
        let begin = Instant::now();
        for index in 0..HANDSHAKES_MAX {
            let name = format!("guest-{index}");
            let node = S::start(&name, host, &S::issue(&authority, &name)?)?;
            let asked = Instant::now();
            node.connect(address).await?;
            if asked - begin >= warm_up {
                histogram.saturating_record(workload::elapsed_ns(asked));
            }
            node.shutdown().await;
            if begin.elapsed() > warm_up + window {
                break;
            }
        }
        Ok(histogram)
    })
}

/// Runs `measure` on `runtime`, and returns the quantiles of its histogram as figures called `name`.
fn measured(
    name: &str,
    runtime: &Handle,
    measure: impl Future<Output = Result<Histogram<u64>, Failure>> + Send + 'static,
) -> Result<Outcome, Failure> {
    let (sender, receiver) = mpsc::sync_channel(1);
    runtime.spawn(async move {
        let _ = sender.send(measure.await);
    });
    let histogram = receiver.recv().map_err(|_| Failure::Missing("the result of the measurement"))??;
    quantiles(name, &histogram)
}

/// The [`quantiles`] of requests that together took `cpu` of processor time, and the share of each request in that time.
pub(crate) fn latency(name: &str, histogram: &Histogram<u64>, cpu: Duration) -> Result<Outcome, Failure> {
    let mut outcome = quantiles(name, histogram)?;
    outcome.insert(format!("{name}_cpu_us"), cpu.as_secs_f64() * 1e6 / histogram.len() as f64);
    Ok(outcome)
}

/// The quantiles of a histogram of nanoseconds, as figures whose names begin with `name`.
pub(crate) fn quantiles(name: &str, histogram: &Histogram<u64>) -> Result<Outcome, Failure> {
    if histogram.is_empty() {
        return Err(Failure::Missing("a single sample"));
    }
    let us = |ns: u64| ns as f64 / 1e3;
    let named = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("p999", 0.999)];
    let mut outcome: Outcome = named
        .into_iter()
        .map(|(label, quantile)| (format!("{name}_{label}_us"), us(histogram.value_at_quantile(quantile))))
        .collect();
    outcome.insert(format!("{name}_max_us"), us(histogram.max()));
    outcome.insert(format!("{name}_samples"), histogram.len() as f64);
    Ok(outcome)
}

fn counters(count: u32) -> Vec<Arc<Counter>> {
    (0..count).map(|_| Arc::default()).collect()
}

fn sum(counters: &[Arc<Counter>]) -> u64 {
    counters.iter().map(|counter| counter.count()).sum()
}
