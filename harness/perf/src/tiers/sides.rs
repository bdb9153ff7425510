//! What the base and the head run in the tier `paired`.
//!
//! Both get the head's scenario, so that they meet the same load. But a program belongs to its revision: the base runs in its
//! own working tree, with its own table `[[process]]` for each program, and builds the programs there. Two tables
//! describe the same program if they have the same `on` and `label`.
//!
//! The base's programs also see their working tree at the path of the head's, so an editable install gives each side its own code.

use std::fs;
use std::path::{Path, PathBuf};

use regatta_scenario::model::Process;
use regatta_scenario::{BuildCommand, Scenario, load_str};
use regatta_suite::{Base, Program, Suite};
use regatta_text::{files, name_text};
use tempfile::TempDir;
use toml::{Table, Value};

use super::counters::parse;
use super::metric::{check_figure, paired_metrics};
use super::paired::{Pair, PairedComparison};
use super::served;
use crate::error::Error;
use crate::trial::Arm;

/// How a remark begins that says that nothing is compared for a part of the service.
const SAME_PROGRAM: &str = "both sides run the same program";

/// Both builds, ready to be compared.
pub(crate) struct Sides {
    pub(crate) pair: Pair,
    scenario: Scenario,
    differences: Differences,
    /// Holds the scenarios that differ from the user's file.
    _folder: TempDir,
}

/// What a reader must know about the programs of the two sides.
struct Differences {
    /// Where both sides run the same program, each as a sentence.
    same: Vec<String>,
    /// Where the base has run its own `[[process]]`, as a sentence.
    changed: Option<String>,
    /// Which requests the base cannot serve, as a sentence.
    left_out: Option<String>,
    /// Whether anything that the sides run can differ.
    can_differ: bool,
}

impl Sides {
    /// Builds the programs of both sides.
    ///
    /// # Errors
    /// The scenario cannot compare these builds, or a program does not build.
    pub(crate) fn prepare(
        head: &Suite,
        base: &Base,
        file: &Path,
        progress: &mut dyn FnMut(&str),
    ) -> Result<Self, Error> {
        let vocabulary = &head.info.vocabulary;
        let (scenario, metrics) = paired_metrics(file, vocabulary)?;
        if !base.has_suite && scenario.programs().next().is_none() {
            return Err(format!(
                "--base has nothing to compare: this project has no suite, and no process of {} has a `command`; see \
                 docs/GATE.md",
                name_text(file)
            )
            .into());
        }

        let own = parse(&scenario.source)?;
        let mut table = own.clone();
        let of_base = base.checkout.counterpart(file).and_then(|file| fs::read_to_string(file).ok());
        if let Some(of_base) = of_base.and_then(|text| text.parse().ok()) {
            take_programs(&mut table, of_base);
        }
        let base_scenario = load_str(file, &table.to_string(), vocabulary).map_err(|mistakes| {
            format!("the base's own [[process]] tables do not fit into {}; with them, it has these mistakes:\n{mistakes}", name_text(file))
        })?;

        let folder = tempfile::tempdir()?;
        // A side runs the user's own file unless its scenario differs from that.
        let written = |side: &str, text: &Table| -> Result<PathBuf, Error> {
            if *text == own {
                return Ok(std::path::absolute(file)?);
            }
            let path = folder.path().join(side).join(file.file_name().unwrap_or_default());
            files::write(&path, text.to_string())?;
            Ok(path)
        };

        for command in BuildCommand::all([&scenario]) {
            progress(&format!("building: {command}"));
            head.program.build(command)?;
        }
        for command in BuildCommand::all([&base_scenario[0]]) {
            progress(&format!("building in the base: {command}"));
            head.program.build_for(&base.program, command, &written("base", &table)?)?;
        }
        let has_programs = scenario.programs().next().is_some();
        let base_program =
            if has_programs { base.program.hiding_working_tree()? } else { base.program.clone() };

        let arms = |[of_base, of_head]: [&Table; 2]| -> Result<[Arm; 2], Error> {
            let arm =
                |program: &Program, scenario| Arm { program: head.placed(program), scenario, world: None };
            Ok([arm(&base_program, written("base", of_base)?), arm(&head.program, written("head", of_head)?)])
        };
        let mut tables = [table, own.clone()];
        let left_out = served::leave_out_unserved(&mut tables, &arms, &scenario, vocabulary)?;
        let [base_arm, head_arm] = arms(tables.each_ref())?;
        let (metrics, uncompared): (Vec<_>, Vec<_>) =
            metrics.into_iter().partition(|it| !left_out.has_all_of(&it.name));
        if metrics.is_empty() {
            return Err(Error::Inconclusive(format!(
                "no gate can be compared: {}",
                left_out.sentence(&uncompared)
            )));
        }

        let mut differences = compare_programs(&scenario, &base_scenario[0]);
        differences.can_differ |= base.has_suite;
        if !has_programs && head.program.id() == base.program.id() {
            differences.same.push(format!("{SAME_PROGRAM}: the two builds of the suite are identical"));
        }
        differences.left_out = (!left_out.is_empty()).then(|| left_out.sentence(&uncompared));
        let pair = Pair { base: base_arm, head: head_arm, metrics, timeout: scenario.timeout };
        Ok(Self { pair, scenario, differences, _folder: folder })
    }

    /// Adds to the result what it does not show by itself.
    pub(crate) fn annotate(&self, head: &Suite, comparison: &mut PairedComparison) {
        let world = head.measuring_world(&self.scenario);
        for result in &mut comparison.metrics {
            if world.limits_to_sender(result.metric.load_and_figure().1) {
                result.notes.push(
                    "this is a figure of the OS process that sends, and not of the nodes that serve"
                        .to_owned(),
                );
            }
            if !self.differences.can_differ {
                result.doubt(&[
                    "nothing that is measured comes from this project, so no change of it can show"
                        .to_owned(),
                ]);
            }
        }
        if let Some(first) = comparison.metrics.first_mut() {
            first.notes.extend(
                [&self.differences.changed, &self.differences.left_out].into_iter().flatten().cloned(),
            );
        }
        comparison.same_programs.clone_from(&self.differences.same);
    }
}

/// Refuses a gate that cannot see a regression, before anything is built for it.
pub(crate) fn check_measured(head: &Suite, file: &Path) -> Result<(), Error> {
    let (scenario, metrics) = paired_metrics(file, &head.info.vocabulary)?;
    for gate in &scenario.gates {
        if let Some(key) = scenario.missing_bound(gate) {
            let metric = name_text(format!("{}.{}", gate.load, gate.figure));
            return Err(
                format!("the gate on `{metric}` would pass any change for the worse; use `{key}`").into()
            );
        }
    }

    let world = head.measuring_world(&scenario);
    metrics.iter().try_for_each(|metric| check_figure(&scenario, &metric.name, world))
}

/// Replaces each program of `scenario` by its counterpart in `other`, if there is one.
fn take_programs(scenario: &mut Table, mut other: Table) {
    let mut others: Vec<Table> = programs(&mut other).map(std::mem::take).collect();
    let mut left: Vec<&mut Table> = programs(scenario).collect();
    let executable = |process: &Table| process.get("command")?.get(0).cloned();

    // A node may have several programs without a label. Those that start the same executable belong together first.
    for needs_same_executable in [true, false] {
        left.retain_mut(|process| {
            let is_counterpart = |other: &Table| {
                ["on", "label"].into_iter().all(|key| other.get(key) == process.get(key))
                    && (!needs_same_executable || executable(other) == executable(process))
            };
            let Some(index) = others.iter().position(is_counterpart) else { return true };

            let replaced = std::mem::replace(*process, others.remove(index));
            // The change that adds `build` to a file must be gated too.
            if let Some(build) = replaced.get("build") {
                process.entry("build").or_insert_with(|| build.clone());
            }
            false
        });
    }
}

fn programs(scenario: &mut Table) -> impl Iterator<Item = &mut Table> {
    let processes = scenario.get_mut("process").and_then(Value::as_array_mut).into_iter().flatten();
    processes
        .filter_map(Value::as_table_mut)
        .filter(|process| process.contains_key("command") || process.contains_key("image"))
}

fn compare_programs(head: &Scenario, base: &Scenario) -> Differences {
    let mut same = Vec::new();
    let mut changed = Vec::new();
    let mut can_differ = false;
    for (process, program) in head.programs() {
        let is_changed =
            !base.processes.iter().any(|other| other.on == process.on && other.program == process.program);
        can_differ |= is_changed || program.uses_project();
        if is_changed {
            changed.push(process);
        } else if !program.uses_project() {
            same.push(process);
        }
    }

    let on = |processes: &[&Process]| {
        let nodes: Vec<_> = processes.iter().map(|process| format!("`{}`", name_text(&process.on))).collect();
        (!nodes.is_empty()).then(|| nodes.join(", "))
    };
    let same = on(&same).map(|nodes| {
        format!("{SAME_PROGRAM} on {nodes}, because its [[process]] does not name `{{{{project}}}}`")
    });
    let changed = on(&changed)
        .map(|nodes| format!("the [[process]] on {nodes} has changed, and the base has run its own"));
    Differences { same: Vec::from_iter(same), changed, left_out: None, can_differ }
}
