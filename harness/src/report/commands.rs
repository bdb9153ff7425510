//! Command lines that repeat a run, as reports show them.

use std::path::Path;

use regatta_scenario::document::finding::Subject;
use regatta_text::shell::quoted;

use super::moment;
use crate::run::RunReport;

/// The command that runs the same again.
pub(crate) fn run(report: &RunReport) -> String {
    run_with(report, report.findings.iter().any(|finding| finding.subject == Subject::Digest))
}

/// The same, with or without a second run for comparison.
pub(crate) fn run_with(report: &RunReport, twice: bool) -> String {
    let twice = if twice { " --twice" } else { "" };
    let RunReport { command, scenario, world, .. } = report;
    let long = if scenario.is_long(*world) { " --long" } else { "" };
    let factor = report.time_factor.map_or(String::new(), |factor| format!(" --time-factor {factor}"));
    let (file, choice) = (argument(&scenario.file), choice(report));
    let docker: String = report.docker.iter().flat_map(|word| [" ".to_owned(), quoted(word)]).collect();
    let previous = report.previous.as_ref().map_or(String::new(), |previous| {
        format!(" --previous {}", previous.commit().map_or_else(|| quoted(previous.program()), quoted))
    });
    format!("{command} run {file}{long} --world {world}{docker}{previous}{factor}{choice}{twice}")
}

/// The command that stops a simulation just before its failure.
pub(super) fn look(report: &RunReport) -> Option<String> {
    let at = moment::before_failure(&report.findings, report.artifacts.as_deref()?)?;
    Some(format!("{} --break-at {:.3}s", run_with(report, false), at.as_secs_f64()))
}

/// The command that reduces a failure.
pub(super) fn shrink(report: &RunReport) -> String {
    let world = if report.scenario.searched_in() == report.world {
        String::new()
    } else {
        format!(" --world {}", report.world)
    };
    format!("{} shrink {}{world}{}", report.command, argument(&report.scenario.file), choice(report))
}

/// A file as an argument that cannot be taken for an option.
pub(crate) fn argument(file: &Path) -> String {
    let is_like_option = file.as_os_str().as_encoded_bytes().starts_with(b"-");
    if is_like_option { quoted(Path::new(".").join(file)) } else { quoted(file) }
}

/// The options for seed, cell and planted bug.
fn choice(report: &RunReport) -> String {
    let mut choice = format!(" --seed {}", report.seed);
    if !report.scenario.cell.is_empty() {
        let title = report.scenario.title();
        let separator = if title.starts_with('-') { '=' } else { ' ' };
        choice.push_str(&format!(" --filter{separator}{}", quoted(title)));
    }
    if let Some(bug) = report.planted {
        choice.push_str(&format!(" --plant {bug}"));
    }
    choice
}
