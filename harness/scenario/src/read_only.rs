//! Recognises in the output of a program that it could not change a file of the machine.

use regatta_text::name_text;

use crate::document::Finding;

/// The first line of these findings that [reports](is_reported_in) a read-only file.
#[must_use]
pub fn line_in(findings: &[Finding]) -> Option<&str> {
    let texts = findings.iter().flat_map(|found| found.values.iter().chain([&found.message]));
    texts.flat_map(|text| text.lines()).find(|line| is_reported_in(line))
}

/// Whether a line has the words for `EROFS`.
#[must_use]
pub fn is_reported_in(line: &str) -> bool {
    let line = line.to_ascii_lowercase();
    let begins_word = |at: usize| !line[..at].ends_with(char::is_alphabetic);
    WORDINGS.iter().any(|words| line.match_indices(words).any(|(at, _)| begins_word(at)))
}

/// Quotes such a line, and says what to do.
#[must_use]
pub fn explanation(line: &str) -> String {
    let to_find_it = if line.contains('/') { "" } else { "; a run in `sim` names the path" };
    format!(
        "the project and the files of this machine are read-only, and a node has printed \"{}\"; \
         if it needs that file, write to `{{{{data}}}}` or `/tmp`, or list the path in `shared_paths`{to_find_it}",
        name_text(line.trim())
    )
}

/// Those of the C library, of Erlang, and of SQLite for a file that exists and for a new one.
const WORDINGS: [&str; 4] =
    ["read-only file system", "erofs", "readonly database", "unable to open database file"];
