//! The JSON document of `regatta run`.

use regatta_scenario::document::evidence::Evidence;
use regatta_scenario::document::live::{Ending, Update};
use regatta_scenario::document::{
    Deselected, Machine, RunDocument, SCHEMA, ScenarioResult, WrongFile, revision,
};
use regatta_scenario::name_text;

use crate::run::RunReport;

/// The document about these runs.
pub(crate) fn document(
    reports: &[RunReport],
    deselected: Vec<Deselected>,
    wrong: Vec<WrongFile>,
) -> RunDocument {
    let run = |report: &RunReport| {
        let notes = report.notes.iter().map(|note| note.text.clone()).collect();
        ScenarioResult {
            evidence: report.evidence.clone().map(|it| Evidence { notes, ..it }),
            ..result(report)
        }
    };
    let scenarios = reports.iter().map(run).collect();
    RunDocument {
        schema: SCHEMA.to_owned(),
        revision: revision(),
        machine: machine(reports),
        scenarios,
        deselected,
        wrong,
    }
}

/// This machine, with the hosts of the containers if all runs had the same ones.
pub(super) fn machine(reports: &[RunReport]) -> Machine {
    let mut machines = reports.iter().map(|report| report.machine.as_ref());
    let first = machines.next().flatten().filter(|first| machines.all(|other| other == Some(first)));
    first.cloned().unwrap_or_else(Machine::this)
}

/// The end of a run, for a live view.
pub(crate) fn ending(report: &RunReport) -> Update {
    let folder = report.folder.clone().filter(|folder| folder.to_str().is_some());
    Update::Ended(Box::new(Ending { result: result(report), again: super::commands::run(report), folder }))
}

/// One run without its evidence, as a manifest and a live view have it.
pub(super) fn result(report: &RunReport) -> ScenarioResult {
    ScenarioResult {
        name: report.scenario.area_and_name(),
        file: name_text(&report.scenario.file),
        cell: report.scenario.cell.to_string(),
        world: report.world.name().to_owned(),
        seed: report.seed,
        outcome: report.outcome.name().to_owned(),
        duration_ms: report.duration.as_millis() as u64,
        virtual_ms: report.virtual_time.map(|time| time.as_millis() as u64),
        digest: report.digest.map(|digest| format!("{digest:016x}")),
        figures: report.figures.iter().cloned().collect(),
        detection: report.detection.clone(),
        timeline: report.timeline.clone(),
        findings: report.findings.clone(),
        exits: report.exits.clone(),
        exits_left_out: report.exits_left_out,
        waits: report.waits.clone(),
        evidence: None,
    }
}
