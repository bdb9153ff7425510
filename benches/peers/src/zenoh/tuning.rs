//! The set-up that suits zenoh best in each trial. `benches/BIAS.md` says how it affects the comparison.
//!
//! `ZENOH_RUNTIME` makes zenoh receive and send on one thread, except in the measure `flood` and, over QUIC, in latency
//! under load. With more threads, its link over TLS breaks during round trips because of a known data race (issue 2557
//! of eclipse-zenoh/zenoh). A flood has the default priority.

use ::zenoh::qos::Priority;
use serde_json::{Value, json};

use super::Link;
use crate::layout::Layout;
use crate::trial::{Probe, Trial};

/// The most batches that zenoh allows in a queue. Each express message takes one, and the default is two.
const URGENT_BATCHES: u32 = 16;
/// The size of a batch and of the socket's send buffer on the shaped path. An urgent message over TCP waits behind both.
const SHORT_QUEUE_BYTES: u32 = 16_384;

/// The set-up of both nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tuning {
    /// How requests and replies are sent. A flood is always [`Class::BATCHED`].
    pub(super) class: Class,
    /// Where an echo replies.
    pub(super) echo: Echo,
    /// Whether one thread receives and sends.
    pub(super) one_thread: bool,
    /// Whether the queues below the priorities have [`SHORT_QUEUE_BYTES`].
    short_queues: bool,
}

impl Tuning {
    pub(super) fn of(trial: &Trial, link: Link) -> Self {
        let usual =
            Self { class: Class::BATCHED, echo: Echo::Callback, one_thread: true, short_queues: false };
        match (trial.probe, link) {
            (Probe::RoundTrip | Probe::Call, _) => Self { class: Class::EXPRESS, ..usual },
            (Probe::Flood, _) => Self { one_thread: false, ..usual },
            (Probe::Busy(_), Link::Quic) => Self { class: Class::URGENT, one_thread: false, ..usual },
            // With two threads, the link over TLS breaks: both use one TLS stream without a common lock.
            (Probe::Busy(_), Link::Tls) => Self {
                class: Class::URGENT,
                echo: Echo::Thread,
                one_thread: true,
                // On loopback, they would cost most of the flood's rate.
                short_queues: trial.layout == Layout::TwoProcessesShaped,
            },
            _ => usual,
        }
    }

    /// Adds its settings to `link`, which is `transport/link` of a session's configuration.
    pub(super) fn configure(self, link: &mut Value) {
        link["tx"]["queue"]["size"]["real_time"] = json!(URGENT_BATCHES);
        if self.short_queues {
            link["tx"]["batch_size"] = json!(SHORT_QUEUE_BYTES);
            link["tls"]["so_sndbuf"] = json!(SHORT_QUEUE_BYTES);
        }
    }
}

/// Where an echo replies.
#[derive(Debug, Clone, Copy)]
pub(super) enum Echo {
    /// In the callback that receives the request.
    Callback,
    /// On a thread of its own. After a burst of requests, a callback would wait for a free batch on the one thread that can
    /// free it.
    Thread,
}

/// How a message is sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Class {
    /// The queue that it waits in.
    pub(super) priority: Priority,
    /// Whether it leaves at once, without waiting for others to fill a batch.
    pub(super) express: bool,
}

impl Class {
    /// For rates.
    pub(super) const BATCHED: Self = Self { priority: Priority::Data, express: false };
    /// For latency on an idle link.
    const EXPRESS: Self = Self { priority: Priority::Data, express: true };
    /// For latency beside a flood.
    const URGENT: Self = Self { priority: Priority::RealTime, express: true };
}
