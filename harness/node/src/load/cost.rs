//! What a load costs: processor time, context switches, memory, datagrams and allocations, per one-way message.
//!
//! The figures cover the whole OS process: both ends if all nodes are in it, only the sending end if each node has a
//! process. Datagrams, their bytes and socket calls are those of the sending node, in both directions.

use regatta_os::allocation::{allocations_of_load, uncounted};
use regatta_os::platform::{resident_peak_kib, usage};
use regatta_scenario::document::Figures;
use regatta_scenario::model::Load;

use super::source::{SocketCounts, Source};

/// The counters at one moment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    cpu_us: f64,
    context_switches: f64,
    datagrams: f64,
    signals_received: u64,
    socket: Option<SocketCounts>,
    allocations: Option<u64>,
}

impl Reading {
    pub(super) fn now(from: &Source) -> Self {
        let (usage, stats) = (usage(), from.node.stats());
        let us = |time: libc::timeval| time.tv_sec as f64 * 1e6 + time.tv_usec as f64;
        Self {
            cpu_us: us(usage.ru_utime) + us(usage.ru_stime),
            context_switches: (usage.ru_nvcsw + usage.ru_nivcsw) as f64,
            datagrams: (stats.datagrams_sent + stats.datagrams_received) as f64,
            signals_received: stats.signals_received,
            socket: (from.socket)(),
            allocations: allocations_of_load(),
        }
    }

    /// Sets the costs in `figures` to what was spent since this reading, divided by the number of one-way messages.
    /// A round trip is two messages.
    pub(super) fn since(&self, load: &Load, from: &Source, messages: u64, figures: &mut Figures) {
        let (now, messages) = (Self::now(from), messages.max(1) as f64);
        let each = |(now, then): (u64, u64)| now.saturating_sub(then) as f64 / messages;
        let socket = now.socket.zip(self.socket);
        figures.cpu_us_per_message = Some((now.cpu_us - self.cpu_us) / messages);
        figures.context_switches_per_message =
            Some((now.context_switches - self.context_switches) / messages);
        figures.allocations_per_message = now.allocations.zip(self.allocations).map(each);
        figures.rss_peak_mib = Some(uncounted(resident_peak_kib) as f64 / 1024.0);

        // A client may have sockets of its own. The datagrams are then only heartbeats, which are no cost of a request.
        if load.round.requests().is_none() || now.signals_received > self.signals_received {
            figures.datagrams_per_message = Some((now.datagrams - self.datagrams) / messages);
            figures.bytes_per_message = socket.map(|(now, then)| each((now.bytes, then.bytes)));
            figures.socket_calls_per_message = socket.map(|(now, then)| each((now.calls, then.calls)));
        }
    }
}
