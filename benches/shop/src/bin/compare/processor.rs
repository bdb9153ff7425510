//! The processor time, the memory and the connections of OS processes, from `/proc`.

use std::collections::HashSet;
use std::{fs, io};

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

/// The resident memory of a process, which is 0 if it has ended.
pub fn resident_bytes(pid: u32) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or_default() << 10
}

/// How many TCP connections a process has to a port.
pub fn connections(pid: u32, port: u16) -> io::Result<usize> {
    // The table lists the sockets of all processes. Its third column is the remote address, and its tenth the inode.
    let table = fs::read_to_string(format!("/proc/{pid}/net/tcp"))?;
    let remote = format!(":{port:04X}");
    let socket = |line: &str| {
        let columns: Vec<_> = line.split_whitespace().collect();
        let inode = columns.get(9)?;
        columns[2].ends_with(&remote).then(|| format!("socket:[{inode}]"))
    };
    let to_port: HashSet<_> = table.lines().filter_map(socket).collect();

    let files = fs::read_dir(format!("/proc/{pid}/fd"))?.flatten();
    let targets = files.filter_map(|file| fs::read_link(file.path()).ok());
    Ok(targets.filter(|target| to_port.contains(&*target.to_string_lossy())).count())
}
