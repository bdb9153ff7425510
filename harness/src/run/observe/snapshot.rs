//! Accepted snapshot texts beside the scenario files, in insta's format, so that `cargo insta review` works
//! on them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::{Scenario, files, name_text, read_text};
use serde_json::Value;

/// Compares a text with the accepted one, and replaces that if `accept` is set. Returns the file if it has.
///
/// # Errors
/// The texts differ, there is no accepted one, or a file cannot be read or written.
pub(super) fn compare(
    scenario: &Scenario,
    id: &str,
    text: &str,
    accept: bool,
) -> Result<Option<PathBuf>, Box<Finding>> {
    let source = &scenario.file;
    let path = folder(scenario).join(scenario.snapshot_file(id));
    let waiting = path.with_extension("snap.new");
    let subject = Subject::Snapshot { id: id.to_owned() };
    let failed = |error: io::Error| {
        let message = format!("`{}` could not be read or written: {error}", path.display());
        Box::new(Finding::new(Outcome::Internal, subject.clone(), message))
    };
    let accepted = match read_text(&path) {
        Ok(file) => Some(content(&file).to_owned()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(error) => return Err(failed(error)),
    };
    // Nothing waits for a review any more. If that cannot be written down, the verdict is still right.
    let settle = || drop(fs::remove_file(&waiting));
    if accepted.as_deref() == Some(text.trim_end()) {
        settle();
        return Ok(None);
    }
    let source = source.file_name().map(name_text).unwrap_or_default();
    let [source, id] = [source.as_str(), id].map(Value::from);
    let file = format!("---\nsource: {source}\nexpression: {id}\n---\n{}\n", text.trim_end());
    if accept {
        files::write(&path, file).map_err(failed)?;
        settle();
        return Ok(Some(path));
    }
    let is_new = accepted.is_none();
    let state = if is_new { "has no accepted text yet" } else { "is not what was accepted (-)" };
    let advice = format!("{state}; accept it with --accept");
    let review = waiting.display().to_string();
    let found = match files::write(&waiting, file) {
        Ok(()) => {
            let message = format!("{advice}, or review {review}");
            Finding::failure(subject, Kind::ChangedSnapshot { is_new, review }, message)
        }
        Err(error) => {
            let message = format!("{advice}; `{review}` cannot be written for a review: {error}");
            Finding::new(Outcome::Fail, subject, message)
        }
    };
    Err(Box::new(Finding { values: Some(difference(&accepted.unwrap_or_default(), text)), ..found }))
}

/// Where the snapshots of a scenario are.
pub(crate) fn folder(scenario: &Scenario) -> PathBuf {
    scenario.file.parent().unwrap_or_else(|| Path::new(".")).join("snapshots")
}

/// The text below insta's header.
fn content(file: &str) -> &str {
    let body =
        file.strip_prefix("---\n").and_then(|rest| rest.split_once("\n---\n")).map_or(file, |(_, body)| body);
    body.trim_end()
}

/// The lines of two texts: `-` is only in the accepted one, `+` only in the new one.
fn difference(accepted: &str, new: &str) -> String {
    let (old, new): (Vec<_>, Vec<_>) = (accepted.lines().collect(), new.trim_end().lines().collect());
    // The length of the longest common subsequence of the rests that start at each pair of lines. Views are
    // short.
    let mut common = vec![vec![0_usize; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            common[i][j] = if old[i] == new[j] {
                common[i + 1][j + 1] + 1
            } else {
                common[i + 1][j].max(common[i][j + 1])
            };
        }
    }
    let (mut i, mut j, mut lines) = (0, 0, Vec::new());
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            lines.push(format!("  {}", old[i]));
            (i, j) = (i + 1, j + 1);
        } else if j == new.len() || (i < old.len() && common[i + 1][j] >= common[i][j + 1]) {
            lines.push(format!("- {}", old[i]));
            i += 1;
        } else {
            lines.push(format!("+ {}", new[j]));
            j += 1;
        }
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_shows_what_went_and_what_came() {
        assert_eq!(difference("a\nb\nc", "a\nx\nc\n"), "  a\n- b\n+ x\n  c");
        assert_eq!(difference("", "a"), "+ a");
    }

    #[test]
    fn what_stands_below_the_header_is_the_text() {
        assert_eq!(content("---\nsource: x\n---\nn1\n  a -> n1\n"), "n1\n  a -> n1");
        assert_eq!(content("plain"), "plain");
    }
}
