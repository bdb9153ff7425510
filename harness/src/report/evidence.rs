//! The evidence of runs that have passed, in one line.

use std::collections::{BTreeMap, BTreeSet};

use regatta_node::history::CALL;
use regatta_scenario::document::evidence::{CheckResult, Evidence, Examined};
use regatta_text::plural;

/// The sums over these runs of one scenario.
pub(super) fn line(runs: &[&Evidence]) -> String {
    let parts = [operations(runs), faults(runs), checks(runs), steps(runs)];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() { "only that the nodes start and stop".to_owned() } else { parts.join("; ") }
}

fn operations(runs: &[&Evidence]) -> Option<String> {
    let mut invoked = 0;
    let mut answered: BTreeMap<&str, u64> = BTreeMap::new();
    for (kind, counts) in runs.iter().flat_map(|run| &run.clients).flat_map(|client| &client.operations) {
        invoked += counts.ended() + counts.open;
        *answered.entry(kind).or_default() += counts.answered;
    }

    let mut text =
        format!("{} of {} answered", answered.values().sum::<u64>(), counted(invoked, "operation")?);
    if answered.keys().any(|kind| *kind != CALL) {
        let kinds: Vec<String> = answered.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        text += &format!(" ({})", kinds.join(", "));
    }
    if runs.iter().any(|run| !run.faults.is_empty()) {
        text += &format!(", {} during or after a fault", sum(runs, |run| run.answered_since_fault));
    }
    Some(text)
}

fn faults(runs: &[&Evidence]) -> Option<String> {
    let all = || runs.iter().flat_map(|run| &run.faults);
    let faults = counted(all().count() as u64, "fault")?;
    let packets = counted(all().map(|fault| fault.packets).sum(), "packet");
    let nodes = counted(all().flat_map(|fault| &fault.nodes).collect::<BTreeSet<_>>().len() as u64, "node");
    let reached = joined([packets, nodes], " and ").unwrap_or_else(|| "nothing".to_owned());
    let more = counted(sum(runs, |run| run.faults_left_out), "later fault");
    joined([Some(format!("{faults} hit {reached}")), more], ", before ")
}

fn checks(runs: &[&Evidence]) -> Option<String> {
    let mut held = 0;
    let mut observations = 0;
    let mut events = 0;
    let written = || runs.iter().flat_map(|run| &run.checks).filter(|check| !check.is_implied);
    for check in written() {
        let CheckResult::Held(examined) = check.result else { continue };
        held += 1;
        match examined {
            Examined::Observations(count) => observations += count.get(),
            Examined::Events(count) => events += count.get(),
            // The line begins with the answers.
            Examined::Answers(_) | Examined::Ran => {}
        }
    }

    let all = written().count() as u64;
    let share = if held == all { String::new() } else { format!("{held} of ") };
    let examined = joined([counted(observations, "observation"), counted(events, "event")], ", ");
    let examined = examined.map(|text| format!(" ({text})")).unwrap_or_default();
    Some(format!("{share}{} held{examined}", counted(all, "expectation")?))
}

fn steps(runs: &[&Evidence]) -> Option<String> {
    let responses = counted(sum(runs, |run| run.replies.values().sum()), "response");
    let steps = counted(sum(runs, |run| run.steps), "step");
    let snapshots = counted(sum(runs, |run| run.snapshots), "snapshot");
    joined([responses.map(|text| format!("{text} to loads")), snapshots, steps], "; ")
}

fn sum(runs: &[&Evidence], count: impl Fn(&Evidence) -> u64) -> u64 {
    runs.iter().map(|run| count(run)).sum()
}

fn counted(count: u64, noun: &str) -> Option<String> {
    (count > 0).then(|| plural(count, noun))
}

fn joined(parts: impl IntoIterator<Item = Option<String>>, between: &str) -> Option<String> {
    parts.into_iter().flatten().reduce(|text, part| text + between + &part)
}
