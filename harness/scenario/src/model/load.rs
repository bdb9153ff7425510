//! Measured traffic, and bounds on what is measured.

use std::time::Duration;

use regatta_types::words;
use serde::{Deserialize, Serialize};

use super::requests::{HttpRequests, RequestClient, Requests};
use super::scenario::Tolerance;
use super::step::Address;

/// How much a load measures when its file does not say.
pub const AMOUNT_DEFAULT: Amount = Amount::Duration(Duration::from_secs(2));

/// The size of a load's bodies when its file does not say, in bytes.
pub const PAYLOAD_BYTES_DEFAULT: u64 = 64;

/// The most requests of a load that sends at given times, warm-up included. Their times take 320 MB.
///
/// A `curve` that finds a rate above this limit makes the run invalid.
pub const SCHEDULED_REQUESTS_MAX: u64 = 20_000_000;

/// The shortest interval for which a load keeps a histogram of response times.
pub const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// The most such intervals of one measurement.
pub const INTERVALS_MAX: u32 = 600;

/// Instructions of one message: a figure of gates, which valgrind counts.
pub const INSTRUCTIONS: &str = "instructions_per_message";
/// System calls of one message: a figure of gates, which strace counts.
pub const SYSCALLS: &str = "syscalls_per_message";

/// Traffic that is measured.
#[derive(Debug, Clone, PartialEq)]
pub struct Load {
    /// Its id; also the point at which it has ended, and the first part of its figures' names.
    pub id: String,
    /// Its line in the file, from 1.
    pub line: usize,
    /// The point after which it starts; `None` when a `load` step starts it.
    pub after: Option<String>,
    /// The node that sends.
    pub from: String,
    /// Further nodes that send the same at the same time. The figures are those of all together.
    ///
    /// Counts and rates add up, and response times are merged. Service times, delays and memory are those of the worst
    /// node.
    pub also_from: Vec<String>,
    /// What one of its messages, or round trips, is.
    pub round: Round,
    /// How the traffic is made.
    pub model: LoadModel,
    /// The size of each body, in bytes.
    pub payload: u64,
    /// Sizes with weights, instead of one size; empty for one size.
    pub mix: Vec<(u64, u64)>,
    /// How many processes send at the same time, at least 1.
    pub senders: u64,
    /// Traffic before the measurement.
    pub warmup: Duration,
    /// When it ends; each slice of it, if it has several.
    pub amount: Amount,
    /// The number of slices, at least 1. They are measured one after the other, each after a warm-up.
    pub slices: u64,
    /// How long each sender burns the processor before each request, as a client that is not idle would.
    pub work: Duration,
    /// What does not keep the run from passing, if it concerns this load.
    pub tolerate: Vec<Tolerance>,
}

impl Load {
    /// Its requests, if it is an HTTP load.
    #[must_use]
    pub fn http(&self) -> Option<&HttpRequests> {
        if let RequestClient::Http(http) = &self.round.requests()?.client { Some(http) } else { None }
    }

    /// Whether it has an HTTP request with this name.
    pub(crate) fn has_request(&self, name: &str) -> bool {
        self.http().is_some_and(|http| http.requests().any(|request| request.name.as_deref() == Some(name)))
    }

    /// The sizes that its bodies can have, in bytes.
    pub(crate) fn sizes(&self) -> impl Iterator<Item = u64> {
        self.mix.iter().map(|(bytes, _)| *bytes).chain(self.mix.is_empty().then_some(self.payload))
    }

    /// How long it measures when it sends at given times, at this mean rate.
    #[must_use]
    pub fn length_at(&self, rate: f64) -> Duration {
        match self.amount {
            Amount::Duration(length) => length,
            Amount::Messages(messages) => {
                Duration::try_from_secs_f64(messages as f64 / rate).unwrap_or(Duration::MAX)
            }
        }
    }
}

/// One measured operation.
///
/// Costs are per one-way message. A round trip, a spawn, a registration and a request each count as two messages.
#[derive(Debug, Clone, PartialEq)]
pub enum Round {
    /// A message to one process; a round trip ends with its reply.
    One(Address),
    /// The same message to each of several processes; ends with the last reply.
    Each(Vec<Address>),
    /// A message to a group; ends with the last reply of the processes that were members when the load began.
    Group(String),
    /// A remote spawn; ends when the pid arrives. The process is then killed.
    Spawn {
        /// The node that spawns.
        on: String,
        /// The factory.
        factory: String,
    },
    /// Registers a new global name; ends when this other node has found it and answered.
    Register(String),
    /// A request through a client; ends with its result.
    Requests(Box<Requests>),
}

impl Round {
    /// The processes that it names.
    #[must_use]
    pub const fn receivers(&self) -> &[Address] {
        match self {
            Self::One(one) => std::slice::from_ref(one),
            Self::Each(each) => each.as_slice(),
            Self::Group(_) | Self::Spawn { .. } | Self::Register(_) | Self::Requests(_) => &[],
        }
    }

    /// Its requests, if they go through a client.
    #[must_use]
    pub fn requests(&self) -> Option<&Requests> {
        if let Self::Requests(requests) = self { Some(requests) } else { None }
    }

    /// Whether it is a message to one process.
    #[must_use]
    pub const fn is_one(&self) -> bool {
        matches!(self, Self::One(_))
    }
}

/// When a load ends. A load that tries several numbers in flight spends this on each of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Amount {
    /// After this time, warm-up not counted.
    Duration(Duration),
    /// After this many messages of each sender, or of all senders if they send at a given rate; warm-up not counted.
    Messages(u64),
}

impl Amount {
    /// About how long it measures; zero if the load ends after a number of messages.
    #[must_use]
    pub const fn length(&self) -> Duration {
        match self {
            Self::Duration(length) => *length,
            Self::Messages(_) => Duration::ZERO,
        }
    }
}

/// How traffic is made.
#[derive(Debug, Clone, PartialEq)]
pub enum LoadModel {
    /// Round trips; each sender keeps so many in flight, and sends the next when one returns. With several numbers,
    /// each is measured in turn.
    Closed(Vec<u64>),
    /// One way, as fast as the connection takes it.
    Flood,
    /// Finds the highest rate that holds.
    Search {
        /// Numbers in flight to try. When empty, rates are tried instead, by an open load.
        in_flight: Vec<u64>,
        /// What must hold at a rate; no bound when absent.
        goal: Option<Goal>,
        /// How the times of a search over rates are spread.
        arrivals: Arrivals,
    },
    /// Latency over rate: finds the saturation throughput, then measures at 10 to 100 % of it.
    Curve {
        /// What must hold at the step whose figures are those of the load.
        goal: Option<Goal>,
        /// How the times are spread.
        arrivals: Arrivals,
    },
    /// Sends on a schedule, without waiting for replies. Response time counts from the scheduled time.
    Open {
        /// Messages a second, over all senders.
        rate: f64,
        /// How the times are spread.
        arrivals: Arrivals,
    },
    /// As [`Open`](Self::Open), at a rate that changes evenly during the measurement. The warm-up has the first rate.
    ///
    /// The run logs the response times of each interval, which shows how they change with the rate.
    Ramp {
        /// Messages a second at the start, over all senders.
        rate: f64,
        /// Messages a second at the end.
        rate_end: f64,
        /// How the times are spread.
        arrivals: Arrivals,
    },
}

impl LoadModel {
    /// Whether requests leave at given times.
    #[must_use]
    pub const fn is_open(&self) -> bool {
        match self {
            Self::Closed(_) | Self::Flood => false,
            Self::Search { in_flight, .. } => in_flight.is_empty(),
            Self::Open { .. } | Self::Ramp { .. } | Self::Curve { .. } => true,
        }
    }

    /// Whether a round follows when one ends, so that it may be any [`Round`].
    #[must_use]
    pub const fn has_rounds(&self) -> bool {
        !self.is_open() && !matches!(self, Self::Flood)
    }

    /// What must hold for a rate to count, if the file says so.
    #[must_use]
    pub const fn goal(&self) -> Option<&Goal> {
        match self {
            Self::Search { goal, .. } | Self::Curve { goal, .. } => goal.as_ref(),
            Self::Closed { .. } | Self::Flood | Self::Open { .. } | Self::Ramp { .. } => None,
        }
    }

    /// How the times of requests are spread, if they leave at given times.
    #[must_use]
    pub const fn arrivals(&self) -> Arrivals {
        match self {
            Self::Search { arrivals, .. }
            | Self::Curve { arrivals, .. }
            | Self::Open { arrivals, .. }
            | Self::Ramp { arrivals, .. } => *arrivals,
            Self::Closed { .. } | Self::Flood => Arrivals::Constant,
        }
    }

    /// The word that the file uses for it.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Closed(_) => "closed",
            Self::Flood => "flood",
            Self::Search { .. } => "search",
            Self::Open { .. } => "open",
            Self::Ramp { .. } => "ramp",
            Self::Curve { .. } => "curve",
        }
    }
}

/// What must hold for a rate to count.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
pub struct Goal {
    /// The largest share of messages that may be lost, from 0 to 1.
    pub loss: Option<f64>,
    /// The longest response time of 99 in 100.
    pub response_p99: Option<Duration>,
}

words! {
    /// How the times of an open load are distributed.
    pub enum Arrivals {
        /// As in a Poisson process.
        Poisson = "poisson",
        /// Evenly.
        Constant = "constant",
    }
}

/// A bound on a figure.
#[derive(Debug, Clone, PartialEq)]
pub struct Gate {
    /// The load that gives the figure.
    pub load: String,
    /// The figure, such as `rate`, or `web.memory_mib` for the node or group `web`.
    pub figure: String,
    /// The bound.
    pub rule: GateRule,
    /// Whether a figure beyond it fails the gate, or is only reported.
    pub level: Level,
}

impl Gate {
    /// The figures that a gate can bound: those of `loads.<id>` in conditions, and costs per message.
    #[must_use]
    pub fn figures() -> Vec<&'static str> {
        let not_figures = ["done", "in_flight"];
        let mut figures = crate::condition::fields("loads");
        figures.retain(|figure| !not_figures.contains(figure));
        // Counted by tools around a run, and not by the run itself.
        figures.extend([INSTRUCTIONS, SYSCALLS]);
        figures
    }
}

/// What is asked of a figure.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum GateRule {
    /// Against another build in the same run: the largest share by which it may fall or rise.
    Paired {
        /// How far it may fall, as a share.
        max_decrease: Option<f64>,
        /// How far it may rise, as a share.
        max_increase: Option<f64>,
    },
    /// The same as recorded, to the last digit; evaluated in `sim`.
    Exact,
}

words! {
    /// What a regression of a gated figure does.
    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(rename_all = "lowercase")]
    pub enum Level {
        /// It fails the gate.
        Block = "block",
        /// It is reported.
        Warn = "warn",
    }
}
