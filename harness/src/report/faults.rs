//! The faults of a run that did not pass, one a line.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use regatta_scenario::model::{FaultKind, Sides, Target};
use regatta_text::{name_text, plural};

use crate::run::{Artifacts, FaultRecord};

/// Faults that a report shows, besides those that were in force at the failure.
const OTHERS_MAX: usize = 8;

/// The faults that were in force at the failure, and the last of the others before it. Without its time, the last of all.
pub(super) fn until(artifacts: &Artifacts, failure: Option<Duration>) -> String {
    let is_in_force =
        |record: &FaultRecord| failure.is_some_and(|at| record.ended.is_none_or(|ended| ended >= at));
    let records = artifacts.faults.iter().map(|(_, record, _)| record);
    let (in_force, others): (Vec<_>, Vec<_>) = records
        .filter(|record| failure.is_none_or(|at| record.started <= at))
        .partition(|record| is_in_force(record));

    let left_out = others.len().saturating_sub(OTHERS_MAX);
    let mut lines = Vec::new();
    if left_out > 0 {
        lines.push(format!("… and {} in trace.json", plural(left_out, "earlier fault")));
    }
    lines.extend(others[left_out..].iter().map(|record| line(record)));
    lines.extend(in_force.iter().map(|record| format!("in force {}", line(record))));
    lines.join("\n")
}

/// Each fault point with its count, the most frequent first.
pub(super) fn points(counts: &BTreeMap<String, u64>) -> Vec<String> {
    let mut points: Vec<_> = counts.iter().collect();
    points.sort_by_key(|(_, count)| Reverse(**count));
    points.into_iter().map(|(name, count)| format!("{count} × {}", name_text(name))).collect()
}

fn line(FaultRecord { fault, started, ended, nodes, .. }: &FaultRecord) -> String {
    let end = ended.map_or_else(|| "the end".to_owned(), |ended| format!("{:.3} s", ended.as_secs_f64()));
    let place = match &fault.kind {
        FaultKind::Partition { sides: Sides::Named(sides), .. } => {
            format!(
                " with the sides {}",
                Vec::from_iter(sides.iter().map(|side| side.join(", "))).join(" | ")
            )
        }
        FaultKind::Isolate(Target::Nodes(nodes)) => format!(" on {}", nodes.join(", ")),
        _ if nodes.is_empty() => String::new(),
        _ => format!(" on {}", nodes.join(", ")),
    };
    name_text(format!("from {:.3} s to {end}: {}{place}", started.as_secs_f64(), fault.to_inline_table()))
}
