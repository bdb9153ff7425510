//! How the loads of two runs differ. A change of the load would otherwise look like a change of the service.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use regatta_scenario::document::SATURATION_RATE;
use regatta_scenario::read_text;
use toml::{Table, Value};

use super::{Benchmark, Comparison, LoadResult};

/// The scenario files of a run, by their names in its results.
#[derive(Debug, Clone, Default)]
pub struct ScenarioFiles(BTreeMap<String, Table>);

impl ScenarioFiles {
    /// Reads each file, which comes with its name. One that cannot be read is left out.
    pub fn read(files: impl IntoIterator<Item = (String, PathBuf)>) -> Self {
        Self(
            files
                .into_iter()
                .filter_map(|(name, file)| Some((name, read_text(&file).ok()?.parse().ok()?)))
                .collect(),
        )
    }
}

impl Benchmark {
    /// Adds to the [comparison](Self::compare) each key in which a load differs, and each other table that shapes its run.
    pub fn compare_files(&mut self, before: &ScenarioFiles, now: &ScenarioFiles) {
        let Some(comparison) = &mut self.comparison else { return };
        for load in &self.loads {
            let Some((before, now)) = before.0.get(&load.scenario).zip(now.0.get(&load.scenario)) else {
                continue;
            };
            let (Some((was, beside_was)), Some((is, beside_is))) =
                (split(before, &load.load), split(now, &load.load))
            else {
                continue;
            };

            let mut differences = changed_keys("", &was, &is);
            let tables = SHAPING.into_iter().filter(|key| before.get(*key) != now.get(*key));
            differences.extend(tables.map(|key| format!("`{key}` has changed")));
            if beside_was != beside_is {
                differences.push("the other loads have changed".to_owned());
            }
            comparison.set_differences(load, &differences);
        }
    }
}

impl Comparison {
    /// A sentence for each load that is not the same in both runs.
    pub fn differences(&self) -> impl Iterator<Item = &str> {
        self.unmatched.iter().filter_map(|entry| entry.strip_prefix(DIFFERS))
    }

    /// The loads and figures that only one of the runs has.
    pub fn left_out(&self) -> impl Iterator<Item = &String> {
        self.unmatched.iter().filter(|entry| !entry.starts_with(DIFFERS))
    }

    /// Notes if the rate of the stored run is from the short trials of an earlier release.
    pub(super) fn note_earlier_search(&mut self, before: &LoadResult, now: &LoadResult) {
        if before.model == now.model
            && before.median(SATURATION_RATE).is_none()
            && now.median(SATURATION_RATE).is_some()
        {
            let why = "by the method of an earlier release, whose rates could be too high";
            self.unmatched.push(format!("{DIFFERS}{} was measured in {} {why}", now.title(), self.baseline));
        }
    }

    pub(super) fn set_differences(&mut self, load: &LoadResult, differences: &[String]) {
        let start = format!("{DIFFERS}{} is not the same load as in {}: ", load.title(), self.baseline);
        self.unmatched.retain(|entry| !entry.starts_with(&start));
        if !differences.is_empty() {
            self.unmatched.push(start + &differences.join(", "));
        }
    }
}

/// The differences that the results show by themselves, for a run whose files are gone.
pub(super) fn evident_differences(before: &LoadResult, now: &LoadResult) -> Vec<String> {
    if before.model != now.model {
        return vec![format!("`model` was \"{}\" and is \"{}\"", before.model, now.model)];
    }
    // Of several steps, the figures are those of the best, which may be another one in each run.
    let is_given = before.steps.is_empty() && now.steps.is_empty();
    let changed = ["in_flight", "offered_rate"].into_iter().filter(|_| is_given).filter_map(|name| {
        let (was, is) = (before.median(name)?, now.median(name)?);
        (was != is).then(|| format!("`{name}` was {was:.0} and is {is:.0}"))
    });
    changed.collect()
}

/// The table of the load with this id, and those of the other loads.
fn split(file: &Table, id: &str) -> Option<(Table, Vec<Value>)> {
    let mut loads = file.get("load")?.as_array()?.clone();
    let index = loads.iter().position(|load| load.get("id").and_then(Value::as_str) == Some(id))?;
    Some((loads.remove(index).as_table()?.clone(), loads))
}

fn changed_keys(prefix: &str, before: &Table, now: &Table) -> Vec<String> {
    let shown = |value: Option<&Value>| value.map_or("not set".to_owned(), Value::to_string);
    let keys: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    let changed = keys.into_iter().flat_map(|key| match (before.get(key), now.get(key)) {
        (was, is) if was == is => Vec::new(),
        (Some(Value::Table(was)), Some(Value::Table(is))) => {
            changed_keys(&format!("{prefix}{key}."), was, is)
        }
        (was, is) => vec![format!("`{prefix}{key}` was {} and is {}", shown(was), shown(is))],
    });
    changed.collect()
}

/// How an entry of [`Comparison::unmatched`] begins that is about a load which both runs have.
const DIFFERS: &str = "differs: ";
/// The keys of a file, beside its loads, on which figures depend.
const SHAPING: [&str; 7] = ["node", "process", "network", "step", "nemesis", "disk_latency", "fault_points"];
