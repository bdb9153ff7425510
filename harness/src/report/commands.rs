//! Command lines that repeat a run, as reports show them.

use regatta_scenario::shell::quoted;

use crate::run::RunReport;

/// The command that runs the same again.
pub(crate) fn run(report: &RunReport) -> String {
    let RunReport { command, scenario, world, .. } = report;
    let long = if scenario.is_long(*world) { " --long" } else { "" };
    let factor = report.time_factor.map_or(String::new(), |factor| format!(" --time-factor {factor}"));
    let (file, choice) = (quoted(&scenario.file), choice(report));
    format!("{command} run {file}{long} --world {world}{factor}{choice}")
}

/// The command that reduces a failure.
pub(super) fn shrink(report: &RunReport) -> String {
    format!("{} shrink {}{}", report.command, quoted(&report.scenario.file), choice(report))
}

/// The options for seed, cell and planted bug.
fn choice(report: &RunReport) -> String {
    let mut choice = format!(" --seed {}", report.seed);
    if !report.scenario.cell.is_empty() {
        choice.push_str(&format!(" --filter {}", quoted(report.scenario.title())));
    }
    if let Some(bug) = report.planted {
        choice.push_str(&format!(" --plant {bug}"));
    }
    choice
}
