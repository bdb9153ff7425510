//! The figures of a load that several nodes have sent at the same time.

use regatta_scenario::document::{Breakdown, Figures, merge, write_log};

use super::combine::{self, set_costs, worst};

/// The figures of all nodes together. Response times are merged as histograms, since percentiles cannot be averaged. Each node
/// has measured them with its own clock, so the offsets between hosts do not matter.
///
/// # Errors
/// A node's log cannot be read.
pub fn merge_nodes(id: &str, mut nodes: Vec<Figures>) -> Result<Figures, String> {
    if nodes.len() <= 1 {
        return Ok(nodes.pop().unwrap_or_default());
    }

    let times = merge(nodes.iter().flat_map(|node| node.breakdown.intervals()));
    let times = times.ok_or("no node has recorded a response time, or a log cannot be read")?;

    // The logs have the same intervals, but one may end sooner.
    let mut logs = Vec::from_iter(nodes.iter().map(|node| node.breakdown.intervals().flatten().peekable()));
    let merged = std::iter::from_fn(|| {
        let (begun, length) =
            logs.iter_mut().filter_map(|log| log.peek().map(|it| (it.begun, it.length))).min()?;
        let same_time = logs.iter_mut().filter_map(|log| log.next_if(|it| it.begun == begun));
        Some((begun, length, merge(same_time.map(Ok))?))
    });
    let histograms = write_log(id, merged);
    let mut breakdown = Breakdown { histograms, ..Breakdown::default() };
    for part in nodes.iter().map(|node| &node.breakdown) {
        part.lost.iter().for_each(|(begun, count)| breakdown.add_lost(*begun, *count));
        breakdown.requests.add_all(&part.requests);
        breakdown.failures.add_all(&part.failures);
        breakdown.hindrances.add_all(&part.hindrances);
    }

    let nodes: Vec<&Figures> = nodes.iter().collect();
    let count = |of: fn(&Figures) -> u64| nodes.iter().copied().map(of).sum::<u64>();
    let sum = |of: fn(&Figures) -> f64| nodes.iter().copied().map(of).sum::<f64>();
    let mut all = Figures {
        requests: count(|of| of.requests),
        replies: count(|of| of.replies),
        errors: count(|of| of.errors),
        out_of_order: combine::sum(nodes.iter().map(|node| node.out_of_order)),
        rate: sum(|of| of.rate),
        offered_rate: sum(|of| of.offered_rate),
        service_p99_us: worst(&nodes, |of| of.service_p99_us),
        send_delay_p99_us: worst(&nodes, |of| of.send_delay_p99_us),
        send_delay_max_us: worst(&nodes, |of| of.send_delay_max_us),
        breakdown,
        ..nodes[0].clone()
    };
    set_costs(&mut all, &nodes);
    all.set_times(&times);
    Ok(all)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use hdrhistogram::Histogram;

    use super::*;

    fn node(took_us: u64, replies: u64) -> Figures {
        let mut times = Histogram::new(3).expect("a histogram");
        times.record_n(took_us * 1_000, replies).expect("recorded");
        let mut figures = Figures { replies, rate: replies as f64, ..Figures::default() };
        figures.breakdown.histograms = write_log("l", [(Duration::ZERO, Duration::from_secs(1), &times)]);
        figures.set_times(&times);
        figures
    }

    #[test]
    fn percentiles_are_those_of_all_response_times_and_no_average() {
        let all = merge_nodes("l", vec![node(100, 950), node(10_000, 50)]).expect("merged");

        assert_eq!((all.count, all.replies, all.rate), (1_000, 1_000, 1_000.0));
        let [p90_us, p99_us] = [all.p90_us, all.p99_us].map(|us| us.expect("measured"));
        assert!((p90_us - 100.0).abs() < 1.0 && (p99_us - 10_000.0).abs() < 10.0, "{all:?}");
        let log = Vec::from_iter(all.breakdown.intervals().flatten());
        assert_eq!(log.iter().map(|interval| interval.times.len()).collect::<Vec<_>>(), [1_000]);
    }

    #[test]
    fn what_one_node_has_lost_counts_among_the_requests_of_all() {
        let mut lossy = Figures { errors: 50, ..node(100, 50) };
        lossy.breakdown.add_lost(Duration::ZERO, 50);
        let all = merge_nodes("l", vec![node(100, 900), lossy]).expect("merged");

        let [p90_us, p99_us] = [all.p90_us, all.p99_us].map(|us| us.expect("measured"));
        assert!((p90_us - 100.0).abs() < 1.0 && p99_us.is_infinite(), "{all:?}");
        assert_eq!(all.breakdown.lost, [(Duration::ZERO, 50)].into());
    }
}
