//! The text of a file, and the passes that it goes through.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;

use regatta_text::Source as Decoded;

use super::declared::Names;
use super::fields::{Context, Fields};
use super::file::{self, Source};
use super::{fault, matrix};
use crate::diagnostic::{Diagnostic, Diagnostics, Problem};
use crate::model::{Fault, Scenario};
use crate::name_text;
use crate::tree::{Problems, Table, parse};
use crate::vocabulary::Vocabulary;

/// The largest scenario file, in bytes.
pub const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads the scenario file at `path`: one [`Scenario`] for each cell of its matrix, in order.
///
/// # Errors
/// Every mistake in the file, in its order; or why it cannot be read.
pub fn load(path: &Path, vocabulary: &Vocabulary) -> Result<Vec<Scenario>, Diagnostics> {
    let unreadable = |why: String| Diagnostics::from(vec![Diagnostic::whole_file(name_text(path), why)]);
    let found = std::fs::metadata(path).map_err(|error| unreadable(format!("cannot be read: {error}")))?;
    if !found.is_file() {
        return Err(unreadable("is not a regular file".to_owned()));
    }
    if found.len() > FILE_BYTES_MAX {
        let why = format!("has {} bytes; a scenario has at most {FILE_BYTES_MAX}", found.len());
        return Err(unreadable(why));
    }
    let bytes = std::fs::read(path).map_err(|error| unreadable(format!("cannot be read: {error}")))?;
    read(path, &Decoded::decode(&bytes), vocabulary)
}

/// The text of a file, whatever editor has saved it: lines end with `\n`, and `U+FFFD` stands for what is not UTF-8.
///
/// # Errors
/// The file cannot be read.
pub fn read_text(path: &Path) -> io::Result<String> {
    Ok(Decoded::decode(&std::fs::read(path)?).into_text())
}

/// Reads the text of a scenario file. The stem of `file` names the scenario.
///
/// # Errors
/// Every mistake in the text, in its order. With a matrix, those of the first cell that has any.
pub fn load_str(
    file: impl AsRef<Path>,
    text: &str,
    vocabulary: &Vocabulary,
) -> Result<Vec<Scenario>, Diagnostics> {
    read(file.as_ref(), &Decoded::decode(text.as_bytes()), vocabulary)
}

fn read(file: &Path, decoded: &Decoded, vocabulary: &Vocabulary) -> Result<Vec<Scenario>, Diagnostics> {
    let text = decoded.text();
    let problems = Problems::default();
    if text.trim().is_empty() {
        let problem = Problem::new(0..0, "the scenario file is empty");
        problems.report(problem.help("a scenario has at least `about`, a [[node]] and a [[step]]"));
    }
    let document = parse(text, &problems);
    decoded.encoding_problems().for_each(|problem| problems.report(problem));
    let mut scenarios = Vec::new();
    // After a syntax error the tree is a guess, and so would be its other mistakes.
    if problems.count() == 0 {
        let source: Arc<str> = text.into();
        for (cell_index, cell) in matrix::cells(&document, &problems).into_iter().enumerate() {
            let tree = matrix::substitute(&document, &cell, &problems);
            let names = Names::declared(&tree, &problems);
            let context = Context { text, vocabulary, problems: &problems, names, needs: RefCell::default() };
            let f = Fields::new(&context, &tree, 0..0, "a scenario file");
            let source = Source { file: file.to_owned(), text: source.clone(), cell, cell_index };
            scenarios.push(file::scenario(&f, source));
            if problems.count() > 0 {
                break;
            }
        }
        check_snapshots(&scenarios, &document, &problems);
    }
    if problems.count() == 0 {
        Ok(scenarios)
    } else {
        Err(problems.into_diagnostics(&name_text(file), text).into())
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
    let problems = Problems::default();
    let line = format!("fault = {text}");
    let table = parse(&line, &problems);
    let names = Names::declared(&matrix::tree(scenario), &Problems::default());
    let (vocabulary, needs) = (&Vocabulary::default(), RefCell::default());
    let context = Context { text: &line, vocabulary, problems: &problems, names, needs };
    let fault = Fields::new(&context, &table, 0..0, "the line").table("fault", fault::fault).optional();
    fault.filter(|_| problems.count() == 0).ok_or_else(|| problems.into_diagnostics("prompt", &line).into())
}
