//! What the report of a simulation says about its programs: their system calls, what they depend on, and the harness's limits.
//!
//! A user cannot change a program so that it repeats. So a run with programs that does not repeat has met a limit, and neither
//! its findings nor its pass count.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use regatta_node::image::NodeImages;
use regatta_node::world::{Pulse, SetUps, Sim};
use regatta_scenario::document::finding::{Limit, Subject};
use regatta_scenario::model::{Load, ValueSource};
use regatta_scenario::{Scenario, World};

use super::limits;
use super::play::STANDSTILL_MIN;
use super::verdict::{Artifacts, RunReport};
use super::watchdog::watch;

/// The file of a run's folder with the system calls of its programs.
pub(crate) const CALLS: &str = "system-calls.txt";
/// The same for a second run that has differed.
pub(crate) const OTHER_CALLS: &str = "second-system-calls.txt";
/// What to do about programs that do not repeat.
pub(crate) const WHY_IT_DIVERGES: &str = "look for a file or a variable that has changed, a write to `shared_paths`, a condition on \
                                          `memory_kib`, or the instruction `rdrand`; or use `--world namespace`";

/// A part of the name of each call whose data are paths, as in `openat` and `newfstatat`.
const CALLS_WITH_PATHS: [&str; 12] = [
    "open", "stat", "access", "mkdir", "rmdir", "chdir", "link", "rename", "truncate", "chmod", "chown",
    "exec",
];

const NO_SPEED: &str = "computing takes no virtual time, so the figures of a load show only how long programs wait; \
                        measure their speed in `namespace`";

/// Makes the set-ups of a scenario that the cache lacks. One that stands still is given up.
pub(super) fn fill_cache(scenario: Scenario) -> io::Result<()> {
    let pulse = Arc::new(Pulse::default());
    let patience = scenario.timeout.max(STANDSTILL_MIN);
    watch(&pulse.clone(), patience, || (), || (), move || SetUps::prepare(&scenario, &pulse)).map(drop)
}

/// Completes the report of a simulation that has ended or was given up.
pub(super) fn explain(sim: &Sim, report: &mut RunReport) {
    let Some(programs) = sim.programs() else { return };
    if let Some(refusal) = programs.refusal() {
        overrule(
            report,
            Limit::Refusal(refusal.to_owned()),
            format!("{refusal}\nfree some memory and disk space, or make fewer runs at once with `--jobs`"),
        );
    }
    if let Some(miss) = programs.missed_fault() {
        // The remedy follows the reason.
        let reason = miss.lines().next().unwrap_or_default().to_owned();
        overrule(report, Limit::MissedFault(reason), miss);
    }

    report.add_notes(programs.notes());
    if report.scenario.simulates_programs(report.world) && !report.figures.is_empty() {
        report.notes.push(NO_SPEED.into());
    }
    // A limit can come after the verdict, or without any other finding.
    if !report.findings.is_empty() && report.findings.iter().all(|found| found.subject == Subject::Limit) {
        report.artifacts.get_or_insert_default();
    }
    if let Some(artifacts) = &mut report.result.artifacts {
        let calls = programs.tracer().trace();
        let (calls, checksums) = without_secrets(calls, &report.scenario);
        artifacts.checksums_of_calls = checksums;
        artifacts.files.insert(CALLS.to_owned(), calls);
        artifacts.dependencies = programs.dependencies();
    }
}

/// Names all variables that the commands of a file need, and that are not set. A load reports its own.
pub(super) fn missing_variables(scenario: &Scenario) -> Option<String> {
    let loads = scenario.loads.iter().filter_map(Load::http);
    let of_loads = Vec::from_iter(loads.flat_map(|it| it.names_in(ValueSource::Environment)));
    let is_missing = |name: &&str| !of_loads.contains(name) && scenario.environment.get(name).is_none();
    let names = scenario.variables().into_iter().filter(is_missing);
    let names = Vec::from_iter(names.map(|name| format!("`{name}`")));
    (scenario.has_commands() && !names.is_empty()).then(|| {
        format!(
            "the file needs {}, which neither the environment nor a file of `env_from` sets",
            names.join(", ")
        )
    })
}

/// Records the digests of a run's images, in any world.
pub(super) fn explain_images(images: &NodeImages, report: &mut RunReport) {
    report.add_notes(images.notes());
    if report.world == World::Namespace && !report.findings.is_empty() {
        report.add_notes(images.note_on_users());
    }
    if let Some(artifacts) = &mut report.result.artifacts {
        artifacts.dependencies.extend(images.digests());
    }
}

/// The program or the set-up that has the turn, in words.
pub(super) fn running(sim: &Sim, scenario: &Scenario) -> Option<String> {
    if sim.programs().is_none() {
        return scenario.has_commands().then(|| "a `setup`".to_owned());
    }
    let (node, thread) = sim.threads()?.running()?;
    // Otherwise it may be a linked thread.
    (!scenario.node(&node)?.threads).then(|| format!("{thread} on `{node}`"))
}

/// Makes a limit of a standstill in which a program has kept the turn. It may only have had much to compute.
pub(super) fn excuse_standstill(running: &str, report: &mut RunReport) {
    report.findings.retain(|found| found.subject != Subject::Standstill);
    overrule(
        report,
        Limit::KeptTurn,
        format!(
            "a program has kept virtual time from passing\n\
             that was {running}; a longer `timeout` allows more real time, or use `--world namespace`"
        ),
    );
}

/// Puts a limit in the place of the run's findings.
pub(super) fn overrule(report: &mut RunReport, limit: Limit, message: String) {
    report.overrule(limits::of_limit(limit, message), "that");
}

/// Overrules a run whose programs do not repeat. The `details` say where the runs differ, or what to do.
pub(crate) fn overrule_as_divergent(report: &mut RunReport, details: &str) {
    overrule(report, Limit::Divergence, format!("the programs do not repeat with the same seed\n{details}"));
    report.judge();
}

/// Reports two runs of one seed whose system calls differ, and keeps the calls of both. Returns whether they do.
pub(super) fn report_divergence(first: &mut RunReport, second: &RunReport) -> bool {
    let [own, other] = [&*first, second].map(|report| calls(report.artifacts.as_deref()).to_owned());
    let checksums =
        [&*first, second].map(|it| it.artifacts.as_ref().map_or(&[][..], |it| &it.checksums_of_calls));
    let Some(place) = first_difference([&own, &other], checksums) else { return false };

    let of_linked_code = if first.scenario.has_only_commands() {
        String::new()
    } else {
        format!("\na linked service can be the cause too: {}", first.why_it_differs())
    };
    overrule_as_divergent(first, &format!("{place}\n{WHY_IT_DIVERGES}{of_linked_code}"));
    first.artifacts.get_or_insert_default().files.insert(OTHER_CALLS.to_owned(), other);
    true
}

/// The names of what a stored run has depended on, and what a later run has found changed.
pub(crate) fn changed<'a>(then: &'a BTreeMap<String, String>, now: &RunReport) -> Vec<&'a str> {
    let Some(artifacts) = &now.artifacts else { return Vec::new() };
    let differs = |(name, value): &(&String, &String)| artifacts.dependencies.get(*name) != Some(value);
    let (changed, unused): (Vec<_>, Vec<_>) = then
        .iter()
        .filter(differs)
        .map(|(name, _)| name.as_str())
        .partition(|name| artifacts.dependencies.contains_key(*name));
    // A changed program may need other files, which then are only a consequence.
    if changed.is_empty() { unused } else { changed }
}

/// The calls as they may be stored, and the checksums that are left out of them.
///
/// A program may pass a secret on in pieces, or in any encoding, so bytes are left out, and not searched. A checksum covers those
/// bytes, and would confirm a guess.
fn without_secrets(calls: String, scenario: &Scenario) -> (String, Vec<u32>) {
    // Nobody knows these values afterwards, so no path can be searched for them.
    let keeps_values = (scenario.loads.iter().filter_map(Load::http))
        .any(|http| !http.login.is_empty() || http.requests().any(|request| !request.keep.is_empty()));
    if !keeps_values && scenario.variables().is_empty() {
        return (calls, Vec::new());
    }

    let lines = calls.lines().map(|line| {
        let (line, checksum) = line.rsplit_once(" #").unwrap_or((line, ""));
        let shown = match line.split_once(" \"") {
            Some((call, _)) if keeps_values || !takes_paths(call) => format!("{call} (hidden)\n"),
            _ => format!("{line}\n"),
        };
        (shown, u32::from_str_radix(checksum, 16).unwrap_or_default())
    });
    lines.unzip()
}

fn takes_paths(line: &str) -> bool {
    let name = line.split('(').next().and_then(|start| start.rsplit(' ').next()).unwrap_or_default();
    CALLS_WITH_PATHS.iter().any(|stem| name.contains(stem))
}

fn calls(artifacts: Option<&Artifacts>) -> &str {
    artifacts.and_then(|artifacts| artifacts.files.get(CALLS)).map_or("", String::as_str)
}

fn first_difference(calls: [&str; 2], checksums: [&[u32]; 2]) -> Option<String> {
    let [one, other] = calls.map(|calls| calls.lines().chain(["no further call"]));
    let differs = |index: usize| checksums[0].get(index) != checksums[1].get(index);
    let (line, (one, other)) =
        (1..).zip(one.zip(other)).find(|(line, (one, other))| one != other || differs(line - 1))?;
    Some(format!("the runs part at line {line} of {CALLS}\nfirst:  {}\nsecond: {}", one.trim(), other.trim()))
}
