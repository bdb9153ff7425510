//! The log of a run: the logs of all nodes in one text, ordered by time.

use std::fmt::Write as _;
use std::time::Duration;

use regatta_node::history::line_time;

use crate::run::Artifacts;

/// Lines of the service that a report shows.
const SERVICE_LINES_MAX: usize = 20;
/// The targets whose lines are not those of the service. The report has fault points and lost files elsewhere.
const LIBRARIES: [&str; 9] = [
    "regatta",
    "regatta_proto",
    "regatta_harness",
    "regatta_node",
    "quinn_proto",
    "quinn_udp",
    "rustls",
    "fault_point",
    "power_cut",
];

/// Each line with its time, its node and the number of the step.
pub(super) fn merged(artifacts: &Artifacts) -> String {
    select(artifacts, |_| true)
}

/// The same for the last lines that the service itself has logged until the `failure`. If findings name entities, the lines of
/// other entities and of their hosts are left out.
pub(super) fn of_service(artifacts: &Artifacts, failure: Option<Duration>, named: &[&str]) -> String {
    let is_library = |word: &str| {
        word.ends_with(':') && word.split(':').next().is_some_and(|name| LIBRARIES.contains(&name))
    };
    let is_of_other_entity = |line: &str| {
        let is_about_entities = line.contains("entity{") || line.contains(" regatta_entities::");
        let is_named = |name: &&str| {
            line.contains(name)
                || name.split_once('/').is_some_and(|(_, key)| line.contains(&format!("`{key}`")))
        };
        !named.is_empty() && is_about_entities && !named.iter().any(is_named)
    };
    let text = select(artifacts, |line| {
        line_time(line).is_some_and(|(at, _)| failure.is_none_or(|failure| at <= failure))
            && !line.split(' ').any(is_library)
            && !is_of_other_entity(line)
    });

    let earlier = text.lines().count().saturating_sub(SERVICE_LINES_MAX);
    let note = (earlier > 0).then(|| format!("… and {earlier} earlier lines in log.txt\n"));
    note.unwrap_or_default() + &text.split_inclusive('\n').skip(earlier).collect::<String>()
}

fn select(artifacts: &Artifacts, is_wanted: impl Fn(&str) -> bool) -> String {
    let mut lines = Vec::new();
    for (node, log) in &artifacts.logs {
        // A line without a time belongs to the one before it: a panic, or what a process prints.
        let mut at = Duration::ZERO;
        for line in log.lines().filter(|line| is_wanted(line)) {
            let (time, text) = line_time(line).map_or((None, line), |(time, text)| (Some(time), text));
            at = time.unwrap_or(at);
            lines.push((at, node, text));
        }
    }
    // Lines of the same time keep their order.
    lines.sort_by_key(|(at, ..)| *at);
    let width = artifacts.logs.keys().map(String::len).max().unwrap_or(0);
    let mut merged = String::new();
    for (at, node, text) in lines {
        let step = artifacts.step_at(at).map_or_else(|| "start".to_owned(), |step| format!("step {step}"));
        // Writing to a string does not fail.
        let _ = writeln!(merged, "{:>12.6}  {node:<width$}  {step:<8} {text}", at.as_secs_f64());
    }
    merged
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_shows_the_lines_of_the_service_only() {
        let log = "0.100000  INFO node{name=n1}: regatta::cluster::host: connection up\n\
                   0.200000  WARN regatta_shop::till: no paper\n";
        let artifacts =
            Artifacts { logs: [("n1".to_owned(), log.to_owned())].into(), ..Artifacts::default() };
        assert_eq!(
            of_service(&artifacts, None, &[]),
            "    0.200000  n1  start     WARN regatta_shop::till: no paper\n"
        );
    }

    #[test]
    fn lines_are_ordered_by_time_and_the_rest_of_an_entry_stays_with_it() {
        let log = |text: &str| text.to_owned();
        let logs = [
            ("a".to_owned(), log("    1.000000  INFO one\n  more of one\n    3.000000  INFO three\n")),
            ("bb".to_owned(), log("    2.000000  WARN two\n")),
        ];
        let steps = vec![Duration::from_secs(2), Duration::from_secs(3)];
        let merged = merged(&Artifacts { logs: logs.into(), steps, ..Artifacts::default() });
        let lines: Vec<_> =
            merged.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        let expected = [
            "1.000000 a start INFO one",
            "1.000000 a start more of one",
            "2.000000 bb step 1 WARN two",
            "3.000000 a step 2 INFO three",
        ];
        assert_eq!(lines, expected);
    }
}
