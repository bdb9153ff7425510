//! Tier `exact`: figures that repeat to the last digit in `sim`, compared with accepted values.
//!
//! Each scenario is measured twice, in fresh processes: work that a process does only once cannot make the two differ.
//! Values that differ between them are not exact and prove nothing. The `errors` of each load that loses requests are
//! among the values, whether or not a gate names them.
//!
//! Accepted values are in `results/exact/<path>.json`. A scenario without that file uses the place of earlier releases,
//! `results/exact/<folder>/<name>.json`, unless that is the place of another scenario. Accepting writes to the first.
//!
//! Figures are compared with the accepted ones to six decimal places.
//!
//! Accepting replaces a file that is damaged, for example by a merge conflict.

use std::collections::BTreeMap;
use std::fmt;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use regatta_scenario::document::Machine;
use regatta_scenario::document::lost::{self, Figure, LOST};
use regatta_scenario::model::GateRule;
use regatta_scenario::{Scenario, World};
use regatta_suite::{Program, Suite};
use regatta_text::name_text;
use serde::{Deserialize, Serialize};

use super::metric::check_figure;
use super::{Verdict, losing_load};
use crate::error::Error;
use crate::results::{self, Document};
use crate::trial::arm::{Arm, LONG, TRIAL_TIMEOUT, figures_of};

/// What the tier found about one scenario.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExactResult {
    /// The scenario, by its path in the project: `scenarios/exact/path`.
    pub scenario: String,
    /// The verdict: any change is a regression until it is accepted.
    pub verdict: Verdict,
    /// Why there is no verdict, or what to know about it.
    pub notes: Vec<String>,
    /// The values that differ: from the accepted ones, or between two runs of this build.
    pub differences: Vec<Difference>,
    /// The measured values: load and figure, after the matrix cell if there is one.
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, Figure>"))]
    pub values: BTreeMap<String, f64>,
}

/// A value that changed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Difference {
    /// Its name.
    pub name: String,
    /// The accepted value; `None` if it is new.
    #[serde(default, with = "lost")]
    #[cfg_attr(test, schemars(with = "Option<Figure>"))]
    pub accepted: Option<f64>,
    /// The value now; `None` if it is no longer measured.
    #[serde(default, with = "lost")]
    #[cfg_attr(test, schemars(with = "Option<Figure>"))]
    pub now: Option<f64>,
}

/// The accepted values of a scenario: `results/exact/<its path in the project>.json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct AcceptedValues {
    /// The version of this document.
    pub schema: String,
    /// The scenario, by its path in the project: `scenarios/exact/path`.
    pub scenario: String,
    /// The compiler of the measured build, whether it optimised, and its platform. Another one may allocate differently.
    pub rustc: String,
    /// The values, named as in [`ExactResult`].
    #[serde(with = "lost")]
    #[cfg_attr(test, schemars(with = "BTreeMap<String, Figure>"))]
    pub values: BTreeMap<String, f64>,
}

impl Document for AcceptedValues {
    const SCHEMA: &'static str = "regatta.exact/2";
}

/// The figures that the exact gates of a scenario name.
#[must_use]
pub fn figures(scenario: &Scenario) -> Vec<String> {
    let exact = scenario.gates.iter().filter(|gate| gate.rule == GateRule::Exact);
    exact.map(|gate| format!("{}.{}", gate.load, gate.figure)).collect()
}

/// Measures the exact figures of a file's cells and compares them with the accepted values below `results`.
#[must_use]
pub fn check(suite: &Suite, results: &Path, file: &Path, cells: &[Scenario]) -> ExactResult {
    let mut result = ExactResult {
        scenario: results::scenario_name(results, file),
        verdict: Verdict::Inconclusive,
        notes: Vec::new(),
        differences: Vec::new(),
        values: BTreeMap::new(),
    };
    if let Err(why) = result.measure(suite, results, file, cells) {
        result.notes.push(why.to_string());
    }
    result
}

/// A result for each file of accepted values whose scenario belongs below `paths`, and is gone or has no exact gate any more.
/// `gated` has the names under which the scenarios with exact gates may have their values, and `found` all scenario files.
pub(crate) fn orphans(
    results: &Path,
    paths: &[PathBuf],
    gated: &[String],
    found: &[PathBuf],
) -> Vec<ExactResult> {
    let found: Vec<String> = found.iter().map(|file| results::scenario_name(results, file)).collect();
    let folders: Vec<String> =
        paths.iter().filter(|path| path.is_dir()).map(|path| results::folder_name(results, path)).collect();
    let is_orphan = |name: &String| {
        // A file that exists and was not found is hidden, or behind a link.
        let is_gone = folders.iter().any(|folder| Path::new(name).starts_with(folder))
            && !results.parent().unwrap_or(results).join(format!("{name}.toml")).exists();
        !gated.contains(name) && (is_gone || found.contains(name))
    };

    let mut names = Vec::new();
    accepted_names(&results.join("exact"), "", &mut names);
    names.sort_unstable();
    names.into_iter().filter(is_orphan).map(|name| ExactResult::of_orphan(results, name)).collect()
}

/// Adds the name of the scenario of each file of accepted values in a folder and below. `prefix` is that of the folder.
fn accepted_names(folder: &Path, prefix: &str, names: &mut Vec<String>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            accepted_names(&entry.path(), &format!("{name}/"), names);
        } else {
            names.extend(name.strip_suffix(".json").map(str::to_owned));
        }
    }
}

impl ExactResult {
    /// The result for accepted values that nothing measures.
    fn of_orphan(results: &Path, scenario: String) -> Self {
        let values = BTreeMap::new();
        let mut notes =
            vec!["this scenario has accepted values, but is gone or has no exact gate".to_owned()];
        let (verdict, differences) = match results::read::<AcceptedValues>(&path(results, &scenario)) {
            Ok(accepted) => {
                notes.push("remove them with `regatta gate --accept` if that is intended".to_owned());
                let gone = accepted.into_iter().flat_map(|accepted| accepted.values);
                let gone = gone.map(|(name, value)| Difference { name, accepted: Some(value), now: None });
                (Verdict::Regression, gone.collect())
            }
            Err(error) => {
                notes.push(error.to_string());
                (Verdict::Inconclusive, Vec::new())
            }
        };
        Self { scenario, verdict, notes, differences, values }
    }

    /// Whether there are accepted values, and nothing measures them. A measurement that fails is inconclusive instead.
    fn is_orphan(&self) -> bool {
        self.values.is_empty() && self.verdict == Verdict::Regression
    }

    /// Fills in everything; an error says why there is no verdict.
    fn measure(
        &mut self,
        suite: &Suite,
        results: &Path,
        file: &Path,
        cells: &[Scenario],
    ) -> Result<(), Error> {
        let values = measure(&suite.program, file, cells)?;
        self.differences = differences(&values, &measure(&suite.program, file, cells)?);
        if !self.differences.is_empty() {
            return Err("two runs of this build differ, so these values are not exact".to_owned().into());
        }
        self.values = values;
        let accepted = self
            .accepted(results, cells)?
            .ok_or("no accepted values; `regatta gate --accept` accepts these".to_owned())?;
        self.differences = differences(&accepted.values, &self.values);
        if self.differences.is_empty() {
            self.verdict = Verdict::Pass;
            return Ok(());
        }
        self.verdict = Verdict::Regression;
        self.notes.push("accept the change with `regatta gate --accept` if it is intended".to_owned());
        self.notes.extend(other_builds(&accepted.rustc, &build_of(&suite.info.machine)));
        Ok(())
    }

    /// The accepted values. Earlier releases named their file after the scenario's folder and name alone.
    fn accepted(&mut self, results: &Path, cells: &[Scenario]) -> io::Result<Option<AcceptedValues>> {
        if let Some(accepted) = results::read(&path(results, &self.scenario))? {
            return Ok(Some(accepted));
        }

        let Some(short_name) = cells.first().map(Scenario::area_and_name) else { return Ok(None) };
        // That may be the path of another scenario in the project, whose values these are.
        if results.with_file_name(format!("{short_name}.toml")).exists() {
            return Ok(None);
        }
        let path = path(results, &short_name);
        let accepted = results::read(&path)?;
        if accepted.is_some() {
            self.notes.push(format!("compared with {}", name_text(&path)));
        }
        Ok(accepted)
    }

    /// Checks that the measured values would not replace a file of a later version.
    pub(crate) fn check_acceptable(&self, results: &Path) -> io::Result<()> {
        results::format_of::<AcceptedValues>().check_replaceable(&path(results, &self.scenario))
    }

    /// Accepts the measured values, if there are any, and returns their file. `machine` says how the suite was built.
    /// Accepted values that nothing measures any more are removed.
    ///
    /// # Errors
    /// The file cannot be written, or is of a later version. It is unchanged.
    pub fn accept(&mut self, results: &Path, machine: &Machine) -> io::Result<Option<PathBuf>> {
        let path = path(results, &self.scenario);
        if self.is_orphan() {
            fs::remove_file(&path)
                .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", name_text(&path))))?;
            self.verdict = Verdict::Pass;
            self.notes = vec![format!("removed {}", name_text(&path))];
        }
        if self.values.is_empty() {
            return Ok(None);
        }
        results::write(
            &path,
            &AcceptedValues {
                schema: AcceptedValues::SCHEMA.to_owned(),
                scenario: self.scenario.clone(),
                rustc: build_of(machine),
                values: self.values.clone(),
            },
        )?;
        self.verdict = Verdict::Pass;
        self.notes = vec![format!("accepted in {}", name_text(&path))];
        Ok(Some(path))
    }
}

/// What the number of allocations depends on beside the code.
fn build_of(machine: &Machine) -> String {
    // The suite runs where this command does.
    let profile = if machine.optimised { "" } else { ", not optimised" };
    format!("{}{profile}{ON}{} {}", machine.rustc, std::env::consts::ARCH, std::env::consts::OS)
}

/// A sentence for each way in which two builds differ. Earlier releases have named no platform.
fn other_builds(accepted: &str, now: &str) -> Vec<String> {
    let (compiler_then, platform_then) = accepted.split_once(ON).unwrap_or((accepted, ""));
    let (compiler_now, platform_now) = now.split_once(ON).unwrap_or((now, ""));

    let mut notes = Vec::new();
    if compiler_then != compiler_now {
        notes
            .push(format!("the accepted values are from {compiler_then}, this build is from {compiler_now}"));
    }
    if !platform_then.is_empty() && platform_then != platform_now {
        notes.push(format!(
            "the values were accepted on {platform_then}, and this is {platform_now}; platforms allocate differently, \
             so accept them on the one that runs the gate"
        ));
    }
    notes
}

/// Between the compiler and the platform.
const ON: &str = ", on ";

fn path(results: &Path, scenario: &str) -> PathBuf {
    results.join("exact").join(format!("{scenario}.json"))
}

fn measure(program: &Program, file: &Path, cells: &[Scenario]) -> Result<BTreeMap<String, f64>, Error> {
    let arm = Arm { program: program.clone(), scenario: file.to_owned(), world: Some(World::Sim) };
    let seed = cells.first().and_then(|cell| cell.seed).unwrap_or(1);
    let runs = arm.run(seed, &[LONG], TRIAL_TIMEOUT)?;
    let mut values = BTreeMap::new();
    for cell in cells {
        let title = cell.cell.to_string();
        let run = runs.iter().find(|run| run.cell == title);
        let run = run.ok_or_else(|| format!("the cell {title} was not run"))?;
        let measured = figures_of(run)?;
        for figure in figures(cell) {
            check_figure(cell, &figure, World::Sim)?;
            let value = measured
                .get(&figure)
                .ok_or_else(|| format!("`{figure}` was not measured, so it cannot be gated"))?;
            // Enough digits to show one more of anything that is counted.
            values.insert(format!("{title}{figure}"), (value * 1e6).round() / 1e6);
        }
        // No loss has no value, so that most files of accepted values hold only what their gates name.
        let losses = measured.iter().filter(|(name, count)| losing_load(name).is_some() && **count > 0.0);
        values.extend(losses.map(|(name, count)| (format!("{title}{name}"), *count)));
    }
    Ok(values)
}

/// The values that are not the same in both, in the order of their names.
fn differences(accepted: &BTreeMap<String, f64>, now: &BTreeMap<String, f64>) -> Vec<Difference> {
    let mut names: Vec<&String> = accepted.keys().chain(now.keys()).collect();
    names.sort_unstable();
    names.dedup();
    let all = names.into_iter().map(|name| {
        let accepted = accepted.get(name).copied();
        // A load that loses nothing any more is still measured. An accepted 0 comes from a gate, which must still be there.
        let had_loss = losing_load(name).is_some() && accepted.is_some_and(|count| count > 0.0);
        Difference { name: name.clone(), accepted, now: now.get(name).copied().or(had_loss.then_some(0.0)) }
    });
    all.filter(|difference| difference.accepted != difference.now).collect()
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, accepted, now } = self;
        match (accepted.map(Figure), now.map(Figure)) {
            (Some(accepted), Some(now)) if accepted.0 == LOST || now.0 == LOST => {
                write!(f, "{name}: {accepted} -> {now}")
            }
            (Some(accepted), Some(now)) => {
                let by = ((now.0 - accepted.0) * 1e6).round() / 1e6;
                write!(f, "{name}: {accepted} -> {now} ({by:+})")
            }
            (Some(accepted), None) => write!(f, "{name}: {accepted} -> no longer measured"),
            (None, Some(now)) => write!(f, "{name}: {now}, new"),
            (None, None) => write!(f, "{name}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values(of: &[(&str, f64)]) -> BTreeMap<String, f64> {
        of.iter().map(|(name, value)| ((*name).to_owned(), *value)).collect()
    }

    #[test]
    fn a_difference_names_the_figure_and_both_values() {
        let accepted = values(&[
            ("path.allocations_per_message", 5.0),
            ("path.datagrams_per_message", 1.0),
            ("old", 1.0),
        ]);
        let now = values(&[
            ("path.allocations_per_message", 6.0),
            ("path.datagrams_per_message", 1.0),
            ("new", 2.5),
        ]);
        let shown: Vec<String> = differences(&accepted, &now).iter().map(ToString::to_string).collect();
        let expected =
            ["new: 2.5, new", "old: 1 -> no longer measured", "path.allocations_per_message: 5 -> 6 (+1)"];
        assert_eq!(shown, expected);
    }

    #[test]
    fn another_compiler_and_another_platform_are_each_named() {
        let linux = "rustc 1.95.0, on x86_64 linux";
        assert_eq!(other_builds(linux, linux), [""; 0]);
        assert_eq!(other_builds("rustc 1.95.0", linux), [""; 0]);

        let [compiler, platform] = &other_builds("rustc 1.94.0, on aarch64 macos", linux)[..] else {
            panic!("two differ")
        };
        assert_eq!(compiler, "the accepted values are from rustc 1.94.0, this build is from rustc 1.95.0");
        assert!(platform.starts_with("the values were accepted on aarch64 macos, and this is x86_64 linux;"));
        assert!(build_of(&Machine::this()).ends_with(std::env::consts::OS));
    }

    #[test]
    fn accepted_values_read_back_and_others_are_absent() {
        let folder = tempfile::tempdir().expect("a folder");
        let read = |path: &Path| results::read::<AcceptedValues>(path);
        let file = path(folder.path(), "exact/path");
        assert!(read(&file).expect("no file").is_none());
        let mut result = ExactResult {
            scenario: "exact/path".to_owned(),
            verdict: Verdict::Inconclusive,
            notes: Vec::new(),
            differences: Vec::new(),
            values: values(&[("idle.allocations_per_message", 16.23)]),
        };
        assert_eq!(result.accept(folder.path(), &Machine::this()).expect("written"), Some(file.clone()));
        assert_eq!(file, folder.path().join("exact/exact/path.json"));
        assert_eq!(read(&file).expect("readable").map(|accepted| accepted.values), Some(result.values));
        std::fs::write(&file, r#"{"schema":"regatta.exact/0","scenario":"a","rustc":"","values":{}}"#)
            .expect("written");
        let error = read(&file).expect_err("another schema");
        assert!(error.to_string().contains("regatta.exact/0"), "{error}");
    }

    proptest! {
        #[test]
        fn equal_values_have_no_difference_and_any_change_has_one(
            of in prop::collection::btree_map("[a-d]", -5f64..5.0, 1..4), by in 0.001f64..1.0
        ) {
            prop_assert!(differences(&of, &of).is_empty());
            let mut changed = of.clone();
            if let Some(first) = changed.values_mut().next() {
                *first += by;
            }
            prop_assert_eq!(differences(&of, &changed).len(), 1);
        }
    }
}
