//! What runs measured, as tables and in one line: loads, failure-detector quality, and global names on which nodes differ.

use std::collections::BTreeMap;
use std::iter::once;

use owo_colors::Style;
use regatta_scenario::World;
use regatta_scenario::document::{Detection, Figures, interval_ends, time_text};
use regatta_text::columns::align;
use regatta_text::{name_text, plural};

use crate::run::{Artifacts, RunReport};

/// A line: texts with their styles.
pub(super) type Line = Vec<(String, Style)>;

/// A row of a table: its cells, and a note with its style.
type Row = (Vec<String>, String, Style);

/// The result of a load in a few words. Response times are shown only for latency: under saturation they are those of queues.
pub(super) fn load_summary(load: &Figures, world: World) -> String {
    let knee = load.knee.and_then(|index| load.steps.get(index));
    let shown = knee.unwrap_or(load);
    let what = if load.model == "flood" { "messages" } else { "replies" };
    let rate = format!("{} {what}/s", grouped(shown.rate.round() as u64));
    let datagrams = load.datagrams_per_message.filter(|count| *count > 0.0);

    let mut summary = match load.rate_margin {
        Some(margin) => {
            let [low, high] = interval_ends(load.rate, margin);
            let [low, high] = [low.floor(), high.ceil()].map(|end| grouped(end as u64));
            let steady = format!(
                "p99 {} over {:.0} s",
                time_or_dash(load.p99_us),
                load.requests as f64 / load.offered_rate
            );
            format!("{rate} ± {:.1} % ({low} to {high}), {steady}", margin * 100.0)
        }
        None if knee.is_some() => format!("{rate} at the knee"),
        // Closed loads of messages do not read the exact clock of a simulation. Those through a client may send no datagram.
        _ if world == World::Sim
            && (load.offered_rate > 0.0 || datagrams.is_none() && load.p50_us >= Some(1.0)) =>
        {
            format!("{} at {rate}, in virtual time", median_and_p99(load))
        }
        _ if world == World::Sim => {
            let cost = load.datagrams_per_message.map(|count| format!(", {count:.2} datagrams per message"));
            format!("{} {what}{}", grouped(load.replies), cost.unwrap_or_default())
        }
        None if shown.is_latency() => {
            format!("{} at {rate}", median_and_p99(shown))
        }
        None if load.model == "flood" => format!("{rate}, one way"),
        None => format!("{rate} with {} in flight", grouped(shown.in_flight)),
    };
    if let Some(saturation) = load.saturation_rate {
        summary.push_str(&format!(", saturation at {}/s", grouped(saturation.round() as u64)));
    }
    if load.errors > 0 {
        summary.push_str(&format!(", {}", plural(load.errors, "error")));
    }
    summary
}

/// A load without its rate and its response times, which would look like the speed of a program.
pub(super) fn load_counts(load: &Figures) -> String {
    format!("{} replies, {}", grouped(load.replies), plural(load.errors, "error"))
}

/// A line for each named request of a load.
pub(super) fn named_requests(load: &Figures, has_times: bool) -> Vec<String> {
    let requests = &load.breakdown.requests;
    let width = requests.percentiles().map(|(name, ..)| name.len()).max().unwrap_or(0);
    let lines = requests.percentiles().map(|(name, times, lost)| {
        let [p50, p99] = [times.p50_us, times.p99_us].map(time_text);
        let lost = if lost > 0 { format!(", {} lost", grouped(lost)) } else { String::new() };
        let latency = if has_times { format!("p50 {p50:>8}  p99 {p99:>8}  ") } else { String::new() };
        format!("{name:width$}  {latency}{} answered{lost}", grouped(times.count))
    });
    lines.collect()
}

/// Loads, latency before throughput. Empty without loads in real time: `sim` does not show speed.
pub(super) fn loads(reports: &[RunReport]) -> Vec<Line> {
    let (mut latency, mut throughput) = (Vec::new(), Vec::new());
    for report in reports.iter().filter(|report| report.world != World::Sim) {
        for (id, load) in &report.figures {
            let scenario = &report.scenario;
            let id = if scenario.name == *id { String::new() } else { format!(" {}", name_text(id)) };
            let name = format!("{}{id}{}", scenario.area_and_name(), scenario.cell);
            let rows = if load.is_latency() { &mut latency } else { &mut throughput };
            rows.extend(steps(load).into_iter().map(|step| match mark(load, step) {
                Some(mark) => (cells(&name, step), format!("  {mark}"), Style::new().bold()),
                None => (cells(&name, step), precision(step), Style::new()),
            }));
        }
    }
    let head = ["", "offered", "per second", "p50", "p90", "p95", "p99", "p99.9", "max", "samples"];
    table(
        &[&head],
        vec![
            ("Latency", "response times with one request in flight, or at a given rate", latency),
            ("Throughput", "many requests in flight, and one-way floods", throughput),
        ],
    )
}

/// Failure-detector quality: a row for each scenario in which a node was lost or suspected, and one for all others.
pub(super) fn detection(reports: &[RunReport]) -> Vec<Line> {
    let mut all: Vec<(String, Detection)> = Vec::new();
    for runs in reports.chunk_by(RunReport::is_like) {
        let mut sum = Detection::default();
        runs.iter().for_each(|run| sum.add(&run.detection));
        all.push((runs[0].scenario.title_in(runs[0].world), sum));
    }
    let (mut all, quiet): (Vec<_>, Vec<_>) =
        all.into_iter().partition(|(_, detection)| !detection.is_empty());
    let mut others = Detection::default();
    quiet.iter().for_each(|(_, detection)| others.add(detection));
    match (all.len(), &quiet[..]) {
        _ if others.watched_s == 0.0 => {}
        (_, [one]) => all.push(one.clone()),
        (0, _) => all.push((format!("all {}", quiet.len()), others)),
        (_, _) => all.push((format!("the other {}", quiet.len()), others)),
    }
    let rows =
        all.iter().map(|(title, detection)| (detection_cells(title, detection), String::new(), Style::new()));
    let upper = ["", "crashes", "median", "p99", "longest", "hours", "false", "alarms", "mean"];
    let lower = ["", "noticed", "delay", "delay", "delay", "watched", "alarms", "per hour", "alarm"];
    let about = "how soon each node noticed a crash, and how often it took a running node for lost";
    table(&[&upper, &lower], vec![("Failure detection", about, rows.collect())])
}

/// The global names that nodes know differently, with the owner that each node knows; `None` if all agree.
pub(super) fn differing_names(artifacts: &Artifacts) -> Option<String> {
    let registries = &artifacts.registries;
    let mut owners: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (column, (_, names)) in registries.iter().enumerate() {
        for (name, owner) in names {
            owners.entry(name).or_insert_with(|| vec!["-"; registries.len()])[column] = owner;
        }
    }
    owners.retain(|_, owners| owners.windows(2).any(|pair| pair[0] != pair[1]));
    let head = ("name", registries.iter().map(|(node, _)| node.as_str()).collect());
    let rows: Vec<Vec<String>> = once(head)
        .chain(owners)
        .map(|(name, cells)| once(name).chain(cells).map(name_text).collect())
        .collect();
    (rows.len() > 1).then(|| align(rows.iter().map(Vec::as_slice), usize::MAX).join("\n") + "\n")
}

/// A table with a caption and the lines of `head` above each group of rows. A caption is a title, and what the numbers are.
/// Empty without rows.
fn table(head: &[&[&str]], groups: Vec<(&str, &str, Vec<Row>)>) -> Vec<Line> {
    let head: Vec<Vec<String>> =
        head.iter().map(|line| line.iter().map(|cell| (*cell).to_owned()).collect()).collect();
    let dimmed = Style::new().dimmed();
    let mut lines = Vec::new();
    for (title, about, rows) in groups.into_iter().filter(|(.., rows)| !rows.is_empty()) {
        if !lines.is_empty() {
            lines.push(Vec::new());
        }
        lines.push(vec![(title.to_owned(), Style::new().bold()), (format!(": {about}"), dimmed)]);

        let cells = head.iter().chain(rows.iter().map(|(cells, ..)| cells));
        let mut texts = align(cells.map(Vec::as_slice), 1).into_iter();
        lines.extend(texts.by_ref().take(head.len()).map(|text| vec![(format!("  {text}"), dimmed)]));
        lines.extend(
            rows.into_iter()
                .zip(texts)
                .map(|((_, note, style), text)| vec![(format!("  {text}{note}"), style)]),
        );
    }
    lines
}

fn cells(name: &str, step: &Figures) -> Vec<String> {
    let is_one_way = step.model == "flood";
    let times =
        [step.p50_us, step.p90_us, step.p95_us, step.p99_us, step.p999_us, step.max_us].map(time_or_dash);
    let offered = match step.offered_rate {
        _ if is_one_way => "-".to_owned(),
        0.0 => format!("{} in flight", step.in_flight),
        rate => format!("{}/s", grouped(rate.round() as u64)),
    };
    let count = grouped(if is_one_way { step.replies } else { step.count });
    let start = [name.to_owned(), offered, grouped(step.rate.round() as u64)];
    start.into_iter().chain(times).chain([count]).collect()
}

/// The rows of a load: each number in flight, or rate, of a closed load or curve. The trials of a search over rates are only
/// how it found its result.
fn steps(load: &Figures) -> Vec<&Figures> {
    let is_rate_search = load.model == "search" && load.offered_rate > 0.0;
    if load.steps.is_empty() || is_rate_search { vec![load] } else { load.steps.iter().collect() }
}

/// What distinguishes one step of several: the best one, or the knee of a curve.
fn mark(load: &Figures, step: &Figures) -> Option<&'static str> {
    if load.model == "curve" {
        let knee = load.knee.and_then(|index| load.steps.get(index));
        return knee.filter(|knee| std::ptr::eq(*knee, step)).map(|_| "knee");
    }
    let is_best = step.in_flight == load.in_flight && step.rate == load.rate;
    (load.steps.len() > 1 && is_best && step.rate_margin.is_none()).then_some("best")
}

/// The 95 % interval of a rate that was searched for, and the normalized rate.
fn precision(load: &Figures) -> String {
    let Some(margin) = load.rate_margin else { return String::new() };
    let normalized = load.normalized_rate.zip(load.normalized_rate_margin);
    let normalized = normalized
        .map_or(String::new(), |(rate, margin)| format!(", normalized {rate:.3} ± {:.1} %", margin * 100.0));
    format!("  ± {:.1} %{normalized}", margin * 100.0)
}

fn detection_cells(title: &str, detection: &Detection) -> Vec<String> {
    let mut detected = detection.detected_ms.clone();
    detected.sort_by(f64::total_cmp);
    let seconds = |ms: Option<&f64>| ms.map_or("-".to_owned(), |ms| format!("{:.2} s", ms / 1e3));
    let at = |share: f64| detected.get(((detected.len() as f64 * share).ceil() as usize).saturating_sub(1));
    let mistakes = detection.mistakes_ms.len();
    let mean = detection.mistakes_ms.iter().sum::<f64>() / mistakes.max(1) as f64;
    vec![
        title.to_owned(),
        grouped(detected.len() as u64),
        seconds(at(0.5)),
        seconds(at(0.99)),
        seconds(detected.last()),
        format!("{:.2}", detection.watched_s / 3_600.0),
        grouped(mistakes as u64),
        format!("{:.2}", detection.mistakes_per_hour()),
        seconds((mistakes > 0).then_some(&mean)),
    ]
}

fn median_and_p99(load: &Figures) -> String {
    format!("median {}, p99 {}", time_or_dash(load.p50_us), time_or_dash(load.p99_us))
}

fn time_or_dash(us: Option<f64>) -> String {
    us.map_or("-".to_owned(), time_text)
}

/// A number in groups of three digits: `1 024 000`.
fn grouped(number: u64) -> String {
    if number < 1_000 {
        number.to_string()
    } else {
        format!("{} {:03}", grouped(number / 1_000), number % 1_000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_grouped_by_three() {
        assert_eq!([0, 999, 1_000, 1_024_000].map(grouped), ["0", "999", "1 000", "1 024 000"]);
    }

    #[test]
    fn a_load_is_summed_up_by_its_latency_or_its_throughput() {
        let load = |model: &str, in_flight| Figures {
            model: model.to_owned(),
            in_flight,
            rate: 12_345.0,
            replies: 2_000,
            p50_us: Some(54.0),
            p99_us: Some(1_099.0),
            datagrams_per_message: Some(0.5),
            ..Figures::default()
        };
        let summary = |load: Figures| load_summary(&load, World::Inproc);
        assert_eq!(summary(load("closed", 1)), "median 54.0 µs, p99 1099 µs at 12 345 replies/s");
        assert_eq!(summary(load("closed", 64)), "12 345 replies/s with 64 in flight");
        assert_eq!(summary(Figures { errors: 1, ..load("flood", 0) }), "12 345 messages/s, one way, 1 error");
        assert_eq!(
            summary(Figures {
                rate_margin: Some(0.043),
                requests: 360_000,
                offered_rate: 12_000.0,
                ..load("search", 0)
            }),
            "12 345 replies/s ± 4.3 % (11 836 to 12 876), p99 1099 µs over 30 s"
        );
        let steps = vec![Figures { rate: 7.0, ..Figures::default() }];
        assert_eq!(summary(Figures { knee: Some(0), steps, ..load("curve", 0) }), "7 replies/s at the knee");
        assert_eq!(load_summary(&load("closed", 1), World::Sim), "2 000 replies, 0.50 datagrams per message");
    }

    #[test]
    fn the_best_of_several_steps_is_marked_and_the_knee_of_a_curve() {
        let steps: Vec<_> = [(16, 3.0), (64, 9.0), (256, 7.0)]
            .map(|(in_flight, rate)| Figures { in_flight, rate, ..Figures::default() })
            .into();
        let marks = |load: &Figures| load.steps.iter().map(|step| mark(load, step)).collect::<Vec<_>>();
        let search = Figures { model: "search".to_owned(), steps: steps.clone(), ..steps[1].clone() };
        assert_eq!(marks(&search), [None, Some("best"), None]);
        let curve =
            Figures { model: "curve".to_owned(), knee: Some(0), steps: steps.clone(), ..steps[2].clone() };
        assert_eq!(marks(&curve), [Some("knee"), None, None]);
        let rates =
            Figures { model: "search".to_owned(), rate_margin: Some(0.04), steps, ..Figures::default() };
        assert_eq!(mark(&rates, &rates), None);
    }

    #[test]
    fn the_rate_of_a_search_comes_with_its_precision() {
        let rate = Figures { rate_margin: Some(0.043), ..Figures::default() };
        let both =
            Figures { normalized_rate: Some(0.4826), normalized_rate_margin: Some(0.046), ..rate.clone() };
        let shown = [precision(&Figures::default()), precision(&rate), precision(&both)];
        assert_eq!(shown, ["", "  ± 4.3 %", "  ± 4.3 %, normalized 0.483 ± 4.6 %"]);
    }

    #[test]
    fn names_on_which_nodes_differ_stand_side_by_side() {
        let registry = |rows: &[(&str, &str)]| rows.iter().map(|(n, o)| ((*n).into(), (*o).into())).collect();
        let mut artifacts = Artifacts {
            registries: vec![
                ("n1".into(), registry(&[("svc/a", "n1"), ("svc/both", "n1")])),
                ("node2".into(), registry(&[("svc/a", "n1"), ("svc/both", "n2"), ("svc/new", "node2")])),
            ],
            ..Artifacts::default()
        };
        let text = differing_names(&artifacts).expect("they differ");
        assert_eq!(text, "name      n1  node2\nsvc/both  n1  n2\nsvc/new   -   node2\n");
        artifacts.registries.pop();
        assert_eq!(differing_names(&artifacts), None);
    }
}
