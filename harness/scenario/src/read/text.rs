//! The text of a file, and the passes that it goes through.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use regatta_text::{Source as Decoded, TomlFormat};

use super::declared::Names;
use super::fields::{Context, Fields, Findings};
use super::file::{self, FORMAT, Source};
use super::limits::FILE_BYTES_MAX;
use super::{fault, matrix, size};
use crate::diagnostic::{Diagnostic, Diagnostics, Lines, Problem};
use crate::model::{Cell, Fault, Scenario};
use crate::name_text;
use crate::tree::{Problems, Table, parse};
use crate::vocabulary::Vocabulary;

/// The scenarios of a file, and what is wrong with it although it can run.
#[derive(Debug)]
#[non_exhaustive]
pub struct Loaded {
    /// One for each cell of its matrix, in order.
    pub cells: Vec<Scenario>,
    /// In the order of the file.
    pub warnings: Vec<Diagnostic>,
}

/// Reads the scenario file at `path`: one [`Scenario`] for each cell of its matrix, in order.
///
/// # Errors
/// The mistakes in the file, in its order and up to [`MISTAKES_MAX`](crate::MISTAKES_MAX); or why it cannot be read.
pub fn load(path: &Path, vocabulary: &Vocabulary) -> Result<Vec<Scenario>, Diagnostics> {
    check(path, vocabulary).map(|loaded| loaded.cells)
}

/// As [`load`], with a warning for each part of the file that has no effect.
///
/// # Errors
/// As for [`load`].
pub fn check(path: &Path, vocabulary: &Vocabulary) -> Result<Loaded, Diagnostics> {
    let unreadable = |why: String| Diagnostics::from(vec![Diagnostic::whole_file(name_text(path), why)]);
    let found = std::fs::metadata(path).map_err(|error| unreadable(format!("cannot be read: {error}")))?;
    if !found.is_file() {
        return Err(unreadable("is not a regular file".to_owned()));
    }
    if found.len() > FILE_BYTES_MAX {
        let why = format!("has {} bytes; a scenario has at most {FILE_BYTES_MAX}", found.len());
        return Err(unreadable(why));
    }

    let text = Decoded::read(path, FILE_BYTES_MAX)
        .map_err(|error| unreadable(format!("cannot be read: {error}")))?;
    read(path, &text, vocabulary, Origin::Written)
}

/// The text of a file, whatever editor has saved it: lines end with `\n`, and `U+FFFD` stands for what is not UTF-8.
///
/// # Errors
/// The file cannot be read.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(Decoded::read(path, u64::MAX)?.into_text())
}

/// Reads the text of a scenario file. The stem of `file` names the scenario.
///
/// # Errors
/// The mistakes in the text, as for [`load`]. With a matrix, those of the first cell that has any.
pub fn load_str(
    file: impl AsRef<Path>,
    text: &str,
    vocabulary: &Vocabulary,
) -> Result<Vec<Scenario>, Diagnostics> {
    read(file.as_ref(), &Decoded::decode(text.as_bytes()), vocabulary, Origin::Written)
        .map(|loaded| loaded.cells)
}

/// Reads the text of a scenario that has been run before. What [`load_str`] refuses although it can run is a warning, and
/// it can have ten times as many nodes and processes.
///
/// # Errors
/// The mistakes with which it cannot run.
pub fn load_stored(
    file: impl AsRef<Path>,
    text: &str,
    vocabulary: &Vocabulary,
) -> Result<Loaded, Diagnostics> {
    read(file.as_ref(), &Decoded::decode(text.as_bytes()), vocabulary, Origin::Stored)
}

/// Where a text comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A file that its author can correct.
    Written,
    /// The folder of a run, which may be older than a check or a limit.
    Stored,
}

fn read(
    file: &Path,
    decoded: &Decoded,
    vocabulary: &Vocabulary,
    origin: Origin,
) -> Result<Loaded, Diagnostics> {
    let lines = Lines::new(decoded.text());
    let placed = |problems: Problems| problems.into_diagnostics(&name_text(file), &lines);
    let document = document(decoded).map_err(placed)?;

    let findings = Findings::default();
    let mistakes = &findings.mistakes;
    let mut cells = matrix::cells(&document, mistakes);
    if let Err(problem) = size::check(&document, &cells, if origin == Origin::Stored { 10 } else { 1 }) {
        mistakes.report(problem);
        cells.clear();
    }

    let text: Arc<str> = decoded.text().into();
    let mut scenarios = Vec::new();
    for (cell_index, cell) in cells.into_iter().enumerate() {
        let tree = matrix::substitute(&document, &cell, mistakes);
        let names = Names::declared(&tree, mistakes);
        let context = Context::new(&lines, vocabulary, &findings, names).in_matrix(!cell.is_empty());
        let f = Fields::new(&context, &tree, 0..0, "a scenario file");
        scenarios
            .push(file::scenario(&f, Source { file: file.to_owned(), text: text.clone(), cell, cell_index }));
        if mistakes.count() == 0 {
            check_group_sizes(&tree, &lines, vocabulary, mistakes);
        }
        if mistakes.count() > 0 || origin == Origin::Written && findings.flaws.count() > 0 {
            break;
        }
    }
    check_snapshots(&scenarios, &document, mistakes);

    let Findings { mistakes, flaws, warnings } = findings;
    let warnings = match origin {
        Origin::Written => {
            mistakes.append(flaws);
            warnings
        }
        Origin::Stored => flaws,
    };
    if mistakes.count() > 0 {
        drop((scenarios, document));
        return Err(placed(mistakes).into());
    }
    Ok(Loaded { cells: scenarios, warnings: placed(warnings) })
}

/// The tree of a file. After a syntax error it would be a guess, and so would be its other mistakes.
fn document(decoded: &Decoded) -> Result<Table, Problems> {
    let problems = Problems::default();
    if decoded.text().trim().is_empty() {
        let problem = Problem::new(0..0, "the scenario file is empty");
        problems.report(problem.help("a scenario has at least `about`, a [[node]] and a [[step]]"));
    }
    let document = parse(decoded.text(), &problems);
    decoded
        .encoding_problems()
        .take_while(|_| !problems.is_full())
        .for_each(|problem| problems.report(problem));

    // Nothing else can be said about a file of a later version.
    if document.get("format").is_some()
        && let Err(problem) = TomlFormat::new("scenario file", FORMAT)
            .check_version(document.integer("format"), document.place("format"))
    {
        let only = Problems::default();
        only.report(problem);
        return Err(only);
    }
    if problems.count() == 0 { Ok(document) } else { Err(problems) }
}

/// Reports the mistakes that a cell has only with the sizes that `explore` gives to its groups.
fn check_group_sizes(tree: &Table, lines: &Lines<'_>, vocabulary: &Vocabulary, mistakes: &Problems) {
    for (end, tree) in super::group_sizes::extremes(tree) {
        let found = Findings::default();
        if let Err(problem) = size::check(&tree, &[Cell::default()], 1) {
            found.mistakes.report(problem);
        } else {
            let context = Context::new(lines, vocabulary, &found, Names::declared(&tree, &found.mistakes));
            file::scenario(&Fields::new(&context, &tree, 0..0, "a scenario file"), Source::default());
        }

        for mut problem in found.mistakes.into_vec() {
            problem.message = format!("with the {end} `count` of `vary`, {}", problem.message);
            mistakes.report(problem);
        }
    }
}

/// Reports snapshots that would have the same file, also on a system that ignores the case of letters.
fn check_snapshots(scenarios: &[Scenario], document: &Table, problems: &Problems) {
    let mut files = BTreeMap::new();
    for scenario in scenarios {
        for (snapshot, table) in scenario.snapshots.iter().zip(document.list("snapshot")) {
            let what = format!("`{}` of `{}`", snapshot.id, scenario.title());
            let file = scenario.snapshot_file(&snapshot.id);
            if let Some(other) = files.insert(file.to_lowercase(), what.clone()) {
                let message = format!("the snapshots {other} and {what} have the same file, `{file}`");
                let problem = Problem::new(table.span.clone(), message);
                return problems
                    .report(problem.help("use ids and matrix values that differ in letters or digits"));
            }
        }
    }
}

/// Reads a fault, written as after `fault =` in a step, for a run of `scenario`.
///
/// # Errors
/// Every mistake in the text.
pub fn load_fault(text: &str, scenario: &Scenario) -> Result<Fault, Diagnostics> {
    let line = format!("fault = {text}");
    let lines = Lines::new(&line);
    let findings = Findings::default();
    let table = parse(&line, &findings.mistakes);

    let names = Names::declared(&matrix::tree(scenario), &Problems::default());
    let vocabulary = Vocabulary::default();
    let context = Context::new(&lines, &vocabulary, &findings, names);
    let fault = Fields::new(&context, &table, 0..0, "the line").table("fault", fault::fault).optional();

    let mistakes = findings.mistakes;
    fault.filter(|_| mistakes.count() == 0).ok_or_else(|| mistakes.into_diagnostics("prompt", &lines).into())
}
