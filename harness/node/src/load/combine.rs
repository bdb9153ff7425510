//! Combines the figures of a load's parts, which are its slices or the nodes that send it.

use regatta_scenario::document::Figures;

/// The sum of the counts that were measured.
pub(super) fn sum(counts: impl IntoIterator<Item = Option<u64>>) -> Option<u64> {
    counts.into_iter().flatten().reduce(|sum, count| sum + count)
}

/// The highest value that a part has measured.
pub(super) fn worst(parts: &[&Figures], of: fn(&Figures) -> Option<f64>) -> Option<f64> {
    parts.iter().filter_map(|part| of(part)).reduce(f64::max)
}

/// Sets the costs of the whole, for which each part counts with its replies.
pub(super) fn set_costs(whole: &mut Figures, parts: &[&Figures]) {
    let replies = whole.replies.max(1) as f64;
    // What one part does not know, the whole does not.
    let mean = |of: fn(&Figures) -> Option<f64>| -> Option<f64> {
        let weighted = parts.iter().map(|part| Some(of(part)? * part.replies as f64));
        Some(weighted.sum::<Option<f64>>()? / replies)
    };

    whole.cpu_us_per_message = mean(|of| of.cpu_us_per_message);
    whole.context_switches_per_message = mean(|of| of.context_switches_per_message);
    whole.bytes_per_message = mean(|of| of.bytes_per_message);
    whole.socket_calls_per_message = mean(|of| of.socket_calls_per_message);
    whole.allocations_per_message = mean(|of| of.allocations_per_message);
    whole.rss_peak_mib = worst(parts, |of| of.rss_peak_mib);

    // A part lacks this figure only if its requests have needed no datagram.
    let has_datagrams = parts.iter().any(|part| part.datagrams_per_message.is_some());
    whole.datagrams_per_message = mean(|of| of.datagrams_per_message.or(Some(0.0))).filter(|_| has_datagrams);
}
