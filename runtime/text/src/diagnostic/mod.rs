//! Mistakes in files, and their places.
//!
//! A reader reports a [`Problem`] at some bytes of a text. A [`Diagnostic`] is that problem in a file; it owns the line
//! that it points at, so it outlives the text. It is displayed on one line, for logs. With the feature `command`, `render`
//! draws it with a caret.

#[cfg(feature = "command")]
mod render;

use std::fmt;
use std::ops::Range;

#[cfg(feature = "command")]
pub use self::render::Diagnostics;
use crate::{copied, name_text};

/// A mistake in a file. Ordered by file, then place.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    /// The file, as the caller named it.
    pub file: String,
    /// Where in the file; `None` for the whole file, when it is missing or unreadable.
    pub place: Option<Place>,
    /// What is wrong: a lowercase fragment.
    pub message: String,
    /// A few words behind the caret.
    pub label: Option<String>,
    /// What to do about it.
    pub help: Option<String>,
}

/// A part of one line of a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line, from 1.
    pub line: usize,
    /// The column of the first character, from 1, counted in characters (Unicode scalar values), a tab as one.
    pub column: usize,
    /// The number of characters, at least 1. Never past the end of the line, unless the mistake is there.
    pub length: usize,
    /// The whole line, without its line end.
    pub source: String,
}

impl Place {
    /// The place of the bytes `span` in `text`. A span over several lines is cut at the end of the first; one past the
    /// end of the text becomes the end of the text.
    #[must_use]
    pub fn in_text(text: &str, span: Range<usize>) -> Self {
        Lines::new(text).place(span)
    }

    /// Names the character of the line that may have come with copied text, and caused the mistake.
    fn hint(&self) -> Option<String> {
        let marked = self.column..self.column + self.length;
        let found = || copied::find(&self.source);
        // A parser often stumbles some way behind a character that no one sees. Quotes and dashes are common in prose,
        // so they count only where it points.
        let suspect = found()
            .find(|found| marked.contains(&found.column))
            .or_else(|| found().find(copied::Found::is_unseen))?;
        Some(format!("column {} has {suspect}", suspect.column))
    }
}

impl Diagnostic {
    /// A mistake of the whole file.
    #[must_use]
    pub fn whole_file(file: impl Into<String>, message: impl Into<String>) -> Self {
        Self { file: file.into(), place: None, message: message.into(), label: None, help: None }
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", name_text(&self.file))?;
        if let Some(Place { line, column, .. }) = &self.place {
            write!(f, ":{line}:{column}")?;
        }
        write!(f, ": {}", name_text(&self.message))?;
        self.help.iter().try_for_each(|help| write!(f, "; {}", name_text(help)))
    }
}

/// Where the lines of a text begin, so that many places are found without reading the text again.
#[derive(Debug, Clone)]
pub struct Lines<'a> {
    text: &'a str,
    /// The offset of each `\n`.
    ends: Vec<usize>,
}

impl<'a> Lines<'a> {
    /// Finds the lines of `text`.
    #[must_use]
    pub fn new(text: &'a str) -> Self {
        Self { text, ends: text.match_indices('\n').map(|(at, _)| at).collect() }
    }

    /// The line, from 1, of the byte at `offset`.
    #[must_use]
    pub fn line(&self, offset: usize) -> usize {
        1 + self.ends.partition_point(|end| *end < offset)
    }

    /// As [`Place::in_text`]. It takes as long as the line is.
    #[must_use]
    pub fn place(&self, span: Range<usize>) -> Place {
        let text = self.text;
        let start = text.floor_char_boundary(span.start);
        let line = self.line(start);
        let line_start = line.checked_sub(2).map_or(0, |previous| self.ends[previous] + 1);
        let line_end = self.ends.get(line - 1).copied().unwrap_or(text.len());

        let source = text[line_start..line_end].trim_end_matches('\r');
        let end = text.floor_char_boundary(span.end).clamp(start, start.max(line_start + source.len()));
        Place {
            line,
            column: text[line_start..start].chars().count() + 1,
            length: text[start..end].chars().count().max(1),
            source: source.to_owned(),
        }
    }

    /// A problem of this text, placed in `file`. If its line has a character that [may have come with copied
    /// text](copied), the help names it.
    #[must_use]
    pub fn diagnostic(&self, file: &str, problem: Problem) -> Diagnostic {
        let Problem { span, message, label, help } = problem;
        let place = self.place(span);
        let help = match (place.hint(), help) {
            (Some(hint), Some(help)) => Some(format!("{hint}; otherwise: {help}")),
            (hint, help) => hint.or(help),
        };
        Diagnostic { file: file.to_owned(), place: Some(place), message, label, help }
    }

    /// The message and the help of a problem of this text on one line, for a text that is no file.
    #[must_use]
    pub fn explained(&self, problem: &Problem) -> String {
        let Diagnostic { message, help, .. } = self.diagnostic("", problem.clone());
        match help {
            Some(help) => name_text(format!("{message}; {help}")),
            None => name_text(message),
        }
    }
}

/// A mistake found while reading a text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    /// Where in the text, in bytes.
    pub span: Range<usize>,
    /// What is wrong: a lowercase fragment.
    pub message: String,
    /// A few words behind the caret.
    pub label: Option<String>,
    /// What to do about it.
    pub help: Option<String>,
}

impl Problem {
    /// A mistake at the bytes `span`.
    #[must_use]
    pub fn new(span: Range<usize>, message: impl Into<String>) -> Self {
        Self { span, message: message.into(), label: None, help: None }
    }

    /// Adds a few words behind the caret.
    #[must_use]
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = Some(label.into());
        self
    }

    /// Adds what to do about it.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }
}

/// The known name closest to a misspelt one, if it is close enough to be what was meant.
#[must_use]
pub fn nearest<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lower = wrong.to_lowercase();
    let letters = lower.chars().count();
    if letters > COMPARED_LETTERS_MAX {
        return None;
    }

    // A third of the letters may differ, one always may: more than that is another word.
    let distance_max = |length: usize| (length.max(letters) / 3).max(1);
    known
        .into_iter()
        .map(|name| (name.chars().count(), name))
        .filter(|(length, _)| length.abs_diff(letters) <= distance_max(*length))
        .map(|(length, name)| (strsim::damerau_levenshtein(&lower, &name.to_lowercase()), length, name))
        .filter(|(distance, length, _)| *distance <= distance_max(*length))
        .min_by_key(|(distance, length, name)| (*distance, length.abs_diff(letters), *name))
        .map(|(.., name)| name)
}

/// `did you mean …?` with the nearest known name, or a list of known names if none is near.
#[must_use]
pub fn suggestion<'a>(wrong: &str, known: impl IntoIterator<Item = &'a str>, what: &str) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    if let Some(near) = nearest(wrong, known.iter().copied()) {
        return format!("did you mean `{near}`?");
    }
    match known.as_slice() {
        [] => format!("this file declares no {what}"),
        known if known.len() <= LISTED_NAMES_MAX => format!("known {what}: {}", known.join(", ")),
        known => {
            let (listed, others) = known.split_at(LISTED_NAMES_MAX);
            format!("known {what}: {}, and {} more", listed.join(", "), others.len())
        }
    }
}

/// Comparing two names takes the product of their lengths.
const COMPARED_LETTERS_MAX: usize = 64;
const LISTED_NAMES_MAX: usize = 40;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_over_several_lines_is_cut_at_the_end_of_the_first() {
        let place = Place::in_text("abc\r\ndef\n", 1..8);
        assert_eq!((place.line, place.column, place.length, place.source.as_str()), (1, 2, 2, "abc"));
    }

    #[test]
    fn the_end_of_a_text_is_a_place_too() {
        let place = Place::in_text("ab\n", 3..3);
        assert_eq!((place.line, place.column, place.length, place.source.as_str()), (2, 1, 1, ""));
        let beyond = Place::in_text("ab", 7..9);
        assert_eq!((beyond.line, beyond.column, beyond.length), (1, 3, 1));
    }

    #[test]
    fn a_copied_character_is_named_before_the_help_and_prose_beside_a_mistake_is_not() {
        let explained =
            |text, span| Lines::new(text).explained(&Problem::new(span, "wrong\nkey").help("do so"));
        assert_eq!(
            explained("a\nä =\u{a0}1", 2..4),
            "wrong\\nkey; column 4 has a no-break space (U+00A0); if it came with copied text, replace it with a space; \
             otherwise: do so"
        );
        assert_eq!(explained("\u{a0}\na = '“b” – c'", 3..4), "wrong\\nkey; do so");
    }

    #[test]
    fn a_hint_is_cheap_and_short_however_long_or_many_the_names_are() {
        let long = "x".repeat(500_000);
        assert_eq!(nearest(&long, [&long[1..]]), None);
        assert_eq!(nearest("xx", [long.as_str(), "xy"]), Some("xy"));
        assert!(suggestion("zzz", ["n"; 1_000], "nodes").ends_with("n, n, and 960 more"));
    }

    #[test]
    fn a_near_name_is_suggested_and_a_far_one_is_not() {
        assert_eq!(nearest("behavior", ["behaviour", "global"]), Some("behaviour"));
        assert_eq!(nearest("xyz", ["behaviour", "global"]), None);
        assert_eq!(suggestion("zzz", ["n1", "n2"], "nodes"), "known nodes: n1, n2");
    }
}
