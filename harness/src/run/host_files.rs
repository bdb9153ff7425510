//! Tells a run that has not passed whether its nodes have missed a file of the machine, or could not change one.
//!
//! `sim` sees each refused call, and makes its own note. In `namespace` no call is traced, because that would be measured too. So
//! there the note quotes what a node has printed.

use regatta_node::world::unseen_path;
use regatta_scenario::{World, read_only};
use regatta_text::name_text;

use super::verdict::RunReport;

/// Adds the notes.
pub(super) fn explain(report: &mut RunReport) {
    let in_namespaces = report.world == World::Namespace;
    let has_own_files = in_namespaces || report.world == World::Sim && report.scenario.has_commands();
    if !has_own_files || report.findings.is_empty() || report.scenario.has_only_images() {
        return;
    }

    if in_namespaces && let Some(note) = refused_write(report).map(read_only::explanation) {
        report.notes.push(note.into());
    }
    if let Some(path) = unseen_path(&report.scenario) {
        report.notes.push(
            format!(
                "the nodes do not see the machine's `{}`; if they need it, list it in `shared_paths`",
                name_text(path)
            )
            .into(),
        );
    }
}

/// The line that most likely says why the run has failed: one of a finding, or else one of the output.
fn refused_write(report: &RunReport) -> Option<&str> {
    let output = report.artifacts.iter().flat_map(|it| it.files.values().chain(it.logs.values()));
    let mut lines = output.flat_map(|text| text.lines());
    read_only::line_in(&report.findings).or_else(|| lines.find(|line| read_only::is_reported_in(line)))
}
