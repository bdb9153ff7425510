//! The figures of a load that several nodes have sent at the same time.

use regatta_scenario::document::{
    Failures, Figures, Hindrances, Interval, P95_US, Percentiles, RequestTimes, merge, read_log, read_lost,
    write_log, write_lost,
};

/// The figures of all nodes together. Response times are merged as histograms, since percentiles cannot be averaged. Each node
/// has measured them with its own clock, so the offsets between hosts do not matter.
///
/// # Errors
/// A node's log cannot be read.
pub fn merge_nodes(id: &str, nodes: Vec<Figures>) -> Result<Figures, String> {
    // A node of the previous build may be of a release that left lost requests out of its times.
    let mut nodes: Vec<Figures> = nodes.into_iter().map(Figures::counting_lost).collect();
    if nodes.len() <= 1 {
        return Ok(nodes.pop().unwrap_or_default());
    }

    let logs = nodes.iter().map(|node| read_log(&node.log)).collect::<Result<Vec<_>, _>>()?;
    let mut intervals: Vec<Interval> = logs.into_iter().flatten().collect();
    intervals.sort_by_key(|interval| interval.begun);
    let same_time = intervals.chunk_by(|one, other| one.begun == other.begun);
    let merged: Vec<_> =
        same_time.filter_map(|all| Some((all[0].begun, all[0].length, merge(all)?))).collect();
    let times = merge(&intervals).ok_or("no node has recorded a response time")?;

    let count = |of: fn(&Figures) -> u64| nodes.iter().map(of).sum::<u64>();
    let sum = |of: fn(&Figures) -> f64| nodes.iter().map(of).sum::<f64>();
    let worst = |of: fn(&Figures) -> f64| nodes.iter().map(of).fold(0.0, f64::max);
    let replies = count(|of| of.replies);
    let per_message = |of: fn(&Figures) -> Option<f64>| -> Option<f64> {
        let weighted = nodes.iter().map(|node| Some(of(node)? * node.replies as f64));
        Some(weighted.sum::<Option<f64>>()? / replies.max(1) as f64)
    };

    let mut failures = Failures::default();
    nodes.iter().for_each(|node| failures.add_all(&node.failures()));
    let mut hindrances = Hindrances::default();
    nodes.iter().for_each(|node| hindrances.add_all(&Hindrances::read(&node.log)));

    let mut all = Figures {
        requests: count(|of| of.requests),
        replies,
        errors: count(|of| of.errors),
        out_of_order: count(|of| of.out_of_order),
        rate: sum(|of| of.rate),
        offered_rate: sum(|of| of.offered_rate),
        service_p99_us: worst(|of| of.service_p99_us),
        send_delay_p99_us: worst(|of| of.send_delay_p99_us),
        send_delay_max_us: worst(|of| of.send_delay_max_us),
        rss_peak_mib: worst(|of| of.rss_peak_mib),
        cpu_us_per_message: per_message(|of| Some(of.cpu_us_per_message)).unwrap_or_default(),
        context_switches_per_message: per_message(|of| Some(of.context_switches_per_message))
            .unwrap_or_default(),
        datagrams_per_message: per_message(|of| Some(of.datagrams_per_message)).unwrap_or_default(),
        bytes_per_message: per_message(|of| of.bytes_per_message),
        socket_calls_per_message: per_message(|of| of.socket_calls_per_message),
        allocations_per_message: per_message(|of| of.allocations_per_message),
        log: write_log(id, merged.iter().map(|(begun, length, times)| (*begun, *length, times)))
            + &write_lost(nodes.iter().flat_map(|node| read_lost(&node.log)))
            + &nodes.iter().map(|node| RequestTimes::read(&node.log).log()).collect::<String>()
            + &failures.log()
            + &hindrances.log(),
        ..nodes[0].clone()
    };
    let lost = all.lost();
    all.set(P95_US, Percentiles::at(&times, lost, 950));
    Ok(all.with_times(Percentiles::of(&times, lost)))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hdrhistogram::Histogram;

    use super::*;

    fn node(took_us: u64, replies: u64) -> Figures {
        let mut times = Histogram::new(3).expect("a histogram");
        times.record_n(took_us * 1_000, replies).expect("recorded");
        let log = write_log("l", [(Duration::ZERO, Duration::from_secs(1), &times)]);
        Figures { replies, rate: replies as f64, log, ..Figures::default() }.with_times((&times).into())
    }

    #[test]
    fn percentiles_are_those_of_all_response_times_and_no_average() {
        let all = merge_nodes("l", vec![node(100, 950), node(10_000, 50)]).expect("merged");

        assert_eq!((all.count, all.replies, all.rate), (1_000, 1_000, 1_000.0));
        assert!((all.p90_us - 100.0).abs() < 1.0 && (all.p99_us - 10_000.0).abs() < 10.0, "{all:?}");
        let log = read_log(&all.log).expect("a log");
        assert_eq!(log.iter().map(|interval| interval.times.len()).collect::<Vec<_>>(), [1_000]);
    }

    #[test]
    fn what_one_node_has_lost_counts_among_the_requests_of_all() {
        let mut lossy = Figures { errors: 50, ..node(100, 50) };
        lossy.log += &write_lost([(Duration::ZERO, 50)]);
        let all = merge_nodes("l", vec![node(100, 900), lossy]).expect("merged");

        assert!((all.p90_us - 100.0).abs() < 1.0 && all.p99_us.is_infinite(), "{all:?}");
        assert_eq!(read_lost(&all.log), [(Duration::ZERO, 50)].into());
    }
}
