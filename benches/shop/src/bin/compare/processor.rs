//! The processor time of OS processes, from `/proc`.

use std::fs;

/// Linux counts in hundredths of a second on every architecture that matters here (`getconf CLK_TCK`).
const TICK_US: f64 = 10_000.0;

/// The microseconds that a process and its children have used, also the children that have ended.
pub fn time_us(pid: u32) -> f64 {
    let children = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    let of_children: f64 = children.split_whitespace().filter_map(|pid| pid.parse().ok()).map(time_us).sum();

    // After the name, the fields 12 to 15 are the user and system time of the process and of its ended children.
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    let ticks: f64 = fields.skip(11).take(4).filter_map(|ticks| ticks.parse::<f64>().ok()).sum();
    of_children + ticks * TICK_US
}
