//! Whether the machine was quiet: processor time taken by the host or a quota, and datagrams that the kernel dropped.
//!
//! Only Linux reports these disturbances. `bench` warns of them, and the tier `paired` names them if it cannot decide.

use std::path::Path;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::quota::Throttling;

/// The share of stolen processor time above which figures are not trusted.
const STEAL_MAX: f64 = 0.05;
/// The number of dropped datagrams above which figures are not trusted.
const UDP_ERRORS_MAX: u64 = 1_000;

/// The state of the machine during a measurement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Health {
    /// Share of the processor time that the host withheld: for other machines, or to enforce a CPU quota.
    pub steal: f64,
    /// Share of the processor time that any program used.
    pub busy: f64,
    /// Datagrams that the kernel dropped because a receive buffer was full.
    pub udp_receive_errors: u64,
    /// Length of the measurement in seconds.
    pub seconds: f64,
}

impl Health {
    /// Why figures of this time are not trusted; empty if they are.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        if self.steal > STEAL_MAX {
            let share = self.steal * 100.0;
            problems.push(format!(
                "the host took {share:.1} % of the processor time, for other machines or by a CPU quota"
            ));
        }
        if self.udp_receive_errors > UDP_ERRORS_MAX {
            problems.push(format!("the kernel dropped {} datagrams", self.udp_receive_errors));
        }
        problems
    }
}

/// Observes the machine from [`Self::start`] on.
#[derive(Debug)]
pub(crate) struct HealthMonitor {
    started: Instant,
    counters: [u64; 4],
    throttling: Throttling,
}

impl HealthMonitor {
    pub(crate) fn start() -> Self {
        Self::of_process(Path::new("/proc/self"))
    }

    /// `process` is the folder of this program in `/proc`.
    pub(super) fn of_process(process: &Path) -> Self {
        Self { started: Instant::now(), counters: counters(), throttling: Throttling::start(process) }
    }

    /// The state of the machine since the start.
    pub(crate) fn health(&self) -> Health {
        let now = counters();
        let since = |index: usize| now[index].saturating_sub(self.counters[index]);
        let share = |ticks: u64| ticks as f64 / since(0).max(1) as f64;
        let seconds = self.started.elapsed().as_secs_f64();
        let throttled = self.throttling.time().as_secs_f64() / seconds.max(f64::MIN_POSITIVE);

        Health {
            steal: (share(since(2)) + throttled).min(1.0),
            busy: share(since(0).saturating_sub(since(1))),
            udp_receive_errors: since(3),
            seconds,
        }
    }
}

/// Since the machine started: processor time, how much of it was idle and how much stolen, in ticks; datagrams dropped.
fn counters() -> [u64; 4] {
    let stat = read_proc("stat");
    // The first line: user, nice, system, idle, iowait, irq, softirq, steal, and others that are part of these.
    let ticks = stat.lines().next().unwrap_or_default().split_whitespace().skip(1).take(8);
    let ticks: Vec<u64> = ticks.filter_map(|tick| tick.parse().ok()).collect();
    let at = |column: usize| ticks.get(column).copied().unwrap_or(0);
    [ticks.iter().sum(), at(3) + at(4), at(7), udp_errors()]
}

/// `RcvbufErrors` of `/proc/net/snmp`.
fn udp_errors() -> u64 {
    let snmp = read_proc("net/snmp");
    let mut lines = snmp.lines().filter(|line| line.starts_with("Udp:"));
    let (Some(names), Some(values)) = (lines.next(), lines.next()) else { return 0 };
    let column = names.split_whitespace().position(|name| name == "RcvbufErrors");
    column.and_then(|column| values.split_whitespace().nth(column)?.parse().ok()).unwrap_or(0)
}

/// A file of `/proc` with counters of the machine; empty if there is none.
fn read_proc(name: &str) -> String {
    let has_proc = cfg!(all(target_os = "linux", not(regatta_portable)));
    if has_proc {
        std::fs::read_to_string(format!("/proc/{name}")).unwrap_or_default()
    } else {
        String::new()
    }
}
