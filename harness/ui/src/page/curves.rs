//! Latency and throughput over time, with a band for each fault.
//!
//! The charts show the answered requests of the scenario's load. Without a load, the latency chart shows the round-trip
//! time of the slowest connection, for up to 16 nodes, and the throughput chart shows the messages that processes
//! receive.

use maud::{Markup, html};
use regatta_perf::report::{Chart, Line, LineStyle, Marker, Scale, Span};
use regatta_scenario::document::live::{Frame, GAUGED_NODES_MAX, LoadGauge};

use crate::run::Moment;

const POINTS_MAX: f64 = 120.0;
/// The least time that one point stands for, in seconds.
const INTERVAL_MIN: f64 = 0.35;

/// `shown` is marked.
pub(super) fn cards(moments: &[Moment], shown: Option<&Moment>) -> Markup {
    let end = moments.last().map_or(0.0, |last| last.frame.at_s);
    let intervals = intervals(moments, INTERVAL_MIN.max(end / POINTS_MAX));
    let line = |name, value: &dyn Fn(&[Moment]) -> Option<f64>| {
        let point =
            |interval: &&[Moment]| Some((interval.last()?.frame.at_s, value(interval)?, String::new()));
        Line::new(name, LineStyle::Solid, intervals.iter().filter_map(point).collect())
    };
    let chart = |title: &str, note: &str, y, mut lines: Vec<Line>| {
        lines.retain(|line| !line.points.is_empty());
        let values = lines.iter().flat_map(|line| &line.points).map(|(_, value, _)| *value);
        let scale = if lines.len() > 1 { Scale::log(values) } else { Scale::from_zero(values.chain([1.0])) };
        let chart = Chart::new(
            title,
            ("seconds into the run", Scale::from_zero([end, 1.0].into_iter())),
            (y, scale),
            lines,
        );
        let markers = shown
            .map(|moment| Marker { name: String::new(), at: moment.frame.at_s, is_on_x: true })
            .into_iter()
            .collect();
        html! { section.card id=(title.to_lowercase()) { (Chart { note: note.to_owned(), spans: faults(moments), markers, ..chart }.html()) } }
    };
    if moments.iter().any(|moment| loads(&moment.frame).next().is_some()) {
        let percentile = |name, of: fn(LoadGauge) -> u64| {
            let line = line(name, &|interval| worst_ms(interval, |frame: &Frame| loads(frame).map(of).max()));
            // A solid line would hide a time without replies.
            Line { style: LineStyle::Dots, ..line }
        };
        let latency = vec![percentile("median", |load| load.p50_ns), percentile("p99", |load| load.p99_ns)];
        return html! {
            (chart("Latency", "Response times of the requests that were answered", "ms", latency))
            (chart("Throughput", "Replies to the load", "per second", vec![line("replies", &replies)]))
        };
    }
    let rtt = |frame: &Frame| {
        frame.gauges.iter().flat_map(|node| &node.connections).map(|connection| connection.rtt_ns).max()
    };
    html! {
        @if moments.first().is_some_and(|first| first.frame.state.nodes.len() <= GAUGED_NODES_MAX) {
            (chart("Latency", "Round trip of the slowest connection", "ms", vec![line("round trip", &|interval| worst_ms(interval, rtt))]))
        }
        (chart("Throughput", "Messages that processes receive", "per second", vec![line("messages", &received)]))
    }
}

/// Each interval starts with the last moment of the one before it.
fn intervals(mut moments: &[Moment], length_s: f64) -> Vec<&[Moment]> {
    let mut intervals = Vec::new();
    let end = moments.last().map_or(0.0, |last| last.frame.at_s);
    while let Some(last) =
        moments.iter().position(|moment| moment.frame.at_s >= moments[0].frame.at_s + length_s)
    {
        // A remainder that is too short for a rate belongs to the last interval.
        let last = if end < moments[last].frame.at_s + length_s { moments.len() - 1 } else { last };
        intervals.push(&moments[..=last]);
        moments = &moments[last..];
    }
    intervals
}

fn loads(frame: &Frame) -> impl Iterator<Item = LoadGauge> {
    frame.gauges.iter().filter_map(|node| node.load)
}

fn worst_ms(interval: &[Moment], nanos: impl Fn(&Frame) -> Option<u64>) -> Option<f64> {
    Some(interval[1..].iter().filter_map(|moment| nanos(&moment.frame)).max()? as f64 / 1e6)
}

fn replies(interval: &[Moment]) -> Option<f64> {
    let own = interval.get(1..)?;
    Some(
        own.iter().flat_map(|moment| loads(&moment.frame)).map(|load| load.rate).sum::<f64>()
            / own.len() as f64,
    )
}

fn received(interval: &[Moment]) -> Option<f64> {
    let (first, last) = (&interval.first()?.frame, &interval.last()?.frame);
    Some(last.received.checked_sub(first.received)? as f64 / (last.at_s - first.at_s))
}

fn faults(moments: &[Moment]) -> Vec<Span> {
    let stretches = moments.chunk_by(|one, next| one.frame.state.faults == next.frame.state.faults);
    let span = |stretch: &[Moment]| Span {
        name: stretch[0].frame.state.faults.join(", "),
        from: stretch[0].frame.at_s,
        to: stretch[stretch.len() - 1].frame.at_s,
    };
    stretches.map(span).filter(|span| !span.name.is_empty()).collect()
}
