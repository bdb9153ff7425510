//! The folder of a benchmark, `results/runs/<name>`: the document, every run, interval logs, scenarios and reports.
//!
//! Saving under a name replaces an earlier benchmark of that name, but no other folder.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use regatta_scenario::document::ScenarioResult;
use regatta_scenario::files;
use regatta_text::name_text;

use super::{Benchmark, Measurement, ScenarioFiles};
use crate::error::Error;
use crate::results::{self, MANIFEST, RunFolder, replaced_folder, run_folder, write_lines, write_text};

/// Bytes of the scenario, cell and load in the name of an interval log.
const LOG_NAME_BYTES_MAX: usize = 200;
/// Bytes that file systems allow in the name of a folder.
const NAME_BYTES_MAX: usize = 255;

/// Checks that a run can have this name, which is that of a folder.
fn check_name(name: &str) -> Result<(), Error> {
    if name.len() > NAME_BYTES_MAX {
        return Err(
            format!("the name of a run has at most {NAME_BYTES_MAX} bytes, not {}", name.len()).into()
        );
    }

    let is_folder = !name.is_empty() && !name.starts_with('.') && !name.contains(['/', '\\']);
    if is_folder { Ok(()) } else { Err(format!("`{name}` cannot be the name of a run").into()) }
}

/// Checks that a run can be stored under this name, and would replace nothing but an earlier benchmark.
///
/// # Errors
/// It cannot: the folder holds something else, such as a benchmark of a later version.
pub fn check_place(results: &Path, name: &str) -> Result<(), Error> {
    check_name(name)?;
    let folder = run_folder(results, name);
    let manifest = folder.join(MANIFEST);

    let why = match results::read::<Benchmark>(&manifest) {
        Ok(None) if folder.exists() => format!("`{}` exists and is not a stored run", name_text(&folder)),
        Err(error) if folder.exists() => error.to_string(),
        _ => return results::check_writable(&manifest),
    };
    Err(format!("{why}\nnothing was changed; choose another name, or delete the folder").into())
}

/// Writes everything about a benchmark into the folder of a run, and gives it the name of that.
///
/// # Errors
/// A file cannot be read or written.
pub fn write(run: &RunFolder, measurement: &mut Measurement) -> io::Result<()> {
    let folder = run.path();
    run.name().clone_into(&mut measurement.benchmark.name);
    let mut lines = Vec::new();
    for (round, run) in &measurement.runs {
        let mut run = ScenarioResult { evidence: None, ..run.clone() };
        for (load, figures) in &mut run.figures {
            let breakdown = std::mem::take(&mut figures.breakdown);
            if !breakdown.is_empty() {
                let path = format!("hlog/{}.{round}.hlog", log_name(&run.name, &run.cell, load));
                write_text(&folder.join(path), &breakdown.to_string())?;
            }
        }
        lines.push(serde_json::json!({ "round": round, "run": run }));
    }
    write_lines(&folder.join("runs.jsonl"), lines.into_iter())?;
    for (name, file) in &measurement.files {
        files::write(&scenario_file(folder, name), fs::read(file)?)?;
    }
    measurement.report().store(folder)?;
    results::write(&folder.join(MANIFEST), &measurement.benchmark)
}

/// The path of a load's interval logs, without the round. The cell and the load cannot leave the scenario's folder, and a
/// checksum keeps names apart that are changed or cut.
fn log_name(scenario: &str, cell: &str, load: &str) -> String {
    let start = scenario.rfind('/').map_or(0, |slash| slash + 1);
    let (folder, name) = scenario.split_at(start);
    let name = format!("{name}{cell}.{load}");

    let mut plain = name.replace(|char: char| "/\\ ".contains(char) || char.is_control(), "-");
    plain.truncate(plain.floor_char_boundary(LOG_NAME_BYTES_MAX));
    if plain == name {
        format!("{folder}{name}")
    } else {
        format!("{folder}{plain}-{:08x}", crc32fast::hash(name.as_bytes()))
    }
}

/// Reads a stored benchmark by its name or folder.
///
/// # Errors
/// There is no such run; the message lists those that exist. Or the run is damaged, or of a later version.
pub fn read(results: &Path, name: &str) -> Result<Benchmark, Error> {
    for folder in places(results, name) {
        if let Some(benchmark) = results::read(&folder.join(MANIFEST)).map_err(Error::of_document)? {
            return Ok(benchmark);
        }
    }
    let names = names(results);
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    Err(format!("no stored run `{name}`; stored runs: {names}").into())
}

/// The scenario files of a stored benchmark, as far as it still has them.
#[must_use]
pub fn files(results: &Path, name: &str) -> ScenarioFiles {
    let folder =
        places(results, name).into_iter().find(|folder| folder.join(MANIFEST).exists()).unwrap_or_default();
    let loads = read(results, name).into_iter().flat_map(|benchmark| benchmark.loads);
    ScenarioFiles::read(loads.map(|load| (load.scenario.clone(), scenario_file(&folder, &load.scenario))))
}

/// The folders in which a run may be, in the order in which they count.
fn places(results: &Path, name: &str) -> [PathBuf; 3] {
    [run_folder(results, name), replaced_folder(results, name), PathBuf::from(name)]
}

fn scenario_file(folder: &Path, scenario: &str) -> PathBuf {
    folder.join(format!("files/{scenario}.toml"))
}

/// The names of the stored benchmarks that this version can read.
fn names(results: &Path) -> Vec<String> {
    let folders = fs::read_dir(results.join("runs")).into_iter().flatten().flatten();
    let readable = folders
        .filter(|folder| matches!(results::read::<Benchmark>(&folder.path().join(MANIFEST)), Ok(Some(_))));
    let names = readable.map(|folder| folder.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.filter(|name| !name.starts_with('.')).collect();
    names.sort_unstable();
    names
}

#[cfg(test)]
mod tests {
    use regatta_scenario::document::Figures;

    use super::*;
    use crate::results::{Document, Origin};
    use crate::trial::Health;

    fn measurement() -> Measurement {
        let mut figures = Figures { model: "closed".to_owned(), ..Figures::default() };
        figures.breakdown.histograms = "#log".to_owned();
        let run = ScenarioResult {
            name: "load/latency".to_owned(),
            figures: [("latency".to_owned(), figures)].into(),
            ..ScenarioResult::default()
        };
        let benchmark = Benchmark {
            schema: Benchmark::SCHEMA.to_owned(),
            name: String::new(),
            origin: Origin::now(),
            health: Health::default(),
            rounds: 1,
            seed: 1,
            loads: Vec::new(),
            failures: Vec::new(),
            comparison: None,
        };
        Measurement { benchmark, runs: vec![(1, run)], files: Vec::new() }
    }

    /// Stores a benchmark as the run `name`.
    fn store(results: &Path, name: &str, measurement: &mut Measurement) -> io::Result<PathBuf> {
        let run = RunFolder::named(results, name)?;
        write(&run, measurement)?;
        run.finish()
    }

    #[test]
    fn a_stored_run_reads_back_by_its_name_and_keeps_the_log_of_each_round() {
        let results = tempfile::tempdir().expect("a folder");
        let mut measurement = measurement();
        let folder = store(results.path(), "base", &mut measurement).expect("written");
        assert_eq!(read(results.path(), "base").expect("readable"), measurement.benchmark);
        let text = |file: &str| fs::read_to_string(folder.join(file)).expect("a file");
        assert_eq!(text("hlog/load/latency.latency.1.hlog"), "#log");
        assert!(!text("runs.jsonl").contains("#log"), "kept once");
        let missing = read(results.path(), "other").expect_err("no such run");
        assert_eq!(missing.to_string(), "no stored run `other`; stored runs: base");
    }

    #[test]
    fn every_cell_and_load_has_a_log_of_its_own_in_the_folder_of_its_scenario() {
        let results = tempfile::tempdir().expect("a folder");
        let mut measurement = measurement();
        let (_, run) = measurement.runs.remove(0);
        let long = format!("[k={}]", "x".repeat(300));
        for cell in ["[k=a/b]", "[k=a-b]", "[k=a b]", "[k=\0]", &long] {
            let figures = [("/../../../up".to_owned(), run.figures["latency"].clone())].into();
            measurement.runs.push((1, ScenarioResult { cell: cell.to_owned(), figures, ..run.clone() }));
        }

        let folder = store(results.path(), "base", &mut measurement).expect("written");
        let logs = fs::read_dir(folder.join("hlog/load")).expect("a folder").flatten();
        assert_eq!(logs.filter(|log| log.path().is_file()).count(), 5);
    }

    #[test]
    fn a_run_replaces_an_earlier_one_of_its_name_and_a_name_is_one_folder() {
        let results = tempfile::tempdir().expect("a folder");
        let old = store(results.path(), "base", &mut measurement()).expect("written").join("old.txt");
        fs::write(&old, "x").expect("written");
        store(results.path(), "base", &mut measurement()).expect("written");
        assert!(!old.exists());
        assert_eq!(
            fs::read_dir(results.path().join("runs")).expect("runs").count(),
            1,
            "nothing else is left"
        );
        assert!(check_name("base").is_ok() && check_name("../up").is_err() && check_name("").is_err());
    }

    #[test]
    fn a_run_that_is_not_stored_to_the_end_leaves_the_earlier_one_of_its_name() {
        let results = tempfile::tempdir().expect("a folder");
        store(results.path(), "base", &mut measurement()).expect("written");
        let mut second = measurement();
        second.files.push(("load/gone".to_owned(), results.path().join("gone.toml")));
        store(results.path(), "base", &mut second).expect_err("a scenario file is gone");
        assert!(read(results.path(), "base").is_ok());
        // As if the program had been killed between the two renames.
        fs::rename(run_folder(results.path(), "base"), replaced_folder(results.path(), "base"))
            .expect("renamed");
        assert!(read(results.path(), "base").is_ok());
    }
}
