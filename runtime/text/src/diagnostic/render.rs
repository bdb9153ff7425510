//! Mistakes as a terminal shows them. Control characters in a file never reach the terminal.

use std::fmt;
use std::ops::Range;

use annotate_snippets::{Annotation, AnnotationKind, Level, Origin, Renderer, Snippet};

use super::{Diagnostic, Place};
use crate::name_text;

impl Diagnostic {
    /// The text for a terminal, with or without colour, and without a final line end.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        self.render_as(Level::ERROR, colour)
    }

    /// Like [`render`](Self::render), for a mistake that does not stop the command.
    #[must_use]
    pub fn render_warning(&self, colour: bool) -> String {
        self.render_as(Level::WARNING, colour)
    }

    fn render_as(&self, level: Level<'_>, colour: bool) -> String {
        let file = name_text(&self.file);
        let title = level.primary_title(name_text(&self.message));
        let mut report = match &self.place {
            None => title.element(Origin::path(&file)),
            Some(place) if place.source.len() <= LINE_BYTES_MAX => {
                title.element(self.snippet(place.clone()).path(&file))
            }
            Some(place) => {
                let origin = Origin::path(&file).line(place.line).char_column(place.column);
                title.element(origin).element(self.snippet(place.excerpt()))
            }
        };
        if let Some(help) = &self.help {
            report = report.element(Level::HELP.message(help));
        }
        let renderer = if colour { Renderer::styled() } else { Renderer::plain() };
        renderer.render(&[report])
    }

    fn snippet(&self, place: Place) -> Snippet<'_, Annotation<'_>> {
        let caret = AnnotationKind::Primary.span(place.bytes()).label(self.label.as_ref().map(name_text));
        Snippet::source(place.source).line_start(place.line).annotation(caret)
    }
}

/// All mistakes in one or more files, in order. Never empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagnostics(Vec<Diagnostic>);

impl Diagnostics {
    /// The mistakes, in order.
    pub fn iter(&self) -> impl Iterator<Item = &Diagnostic> {
        self.0.iter()
    }

    /// The number of mistakes.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "there is always at least one")]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The text for a terminal, with an empty line between two mistakes.
    #[must_use]
    pub fn render(&self, colour: bool) -> String {
        self.iter().map(|diagnostic| diagnostic.render(colour)).collect::<Vec<_>>().join("\n\n")
    }
}

impl From<Vec<Diagnostic>> for Diagnostics {
    fn from(diagnostics: Vec<Diagnostic>) -> Self {
        debug_assert!(!diagnostics.is_empty(), "there is at least one mistake");
        Self(diagnostics)
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(false))
    }
}

impl std::error::Error for Diagnostics {}

impl Place {
    /// The same place in a part of its line.
    fn excerpt(&self) -> Self {
        let skipped = (self.column - 1).saturating_sub(EXCERPT_LETTERS / 3);
        let mut letters = self.source.chars().skip(skipped);
        let part: String = letters.by_ref().take(EXCERPT_LETTERS).collect();

        let before = if skipped > 0 { "..." } else { "" };
        let after = if letters.next().is_some() { "..." } else { "" };
        Self {
            column: self.column - skipped + before.len(),
            source: format!("{before}{part}{after}"),
            ..*self
        }
    }

    /// The place in bytes of `source`.
    fn bytes(&self) -> Range<usize> {
        let byte =
            |column: usize| self.source.char_indices().nth(column).map_or(self.source.len(), |(at, _)| at);
        byte(self.column - 1)..byte(self.column - 1 + self.length)
    }
}

/// The renderer takes as long as a line is, so it gets only a part of a longer one.
const LINE_BYTES_MAX: usize = 1_000;
const EXCERPT_LETTERS: usize = 90;

#[cfg(test)]
mod tests {
    use super::*;

    fn caret(text: &str, needle: &str) -> String {
        let at = text.find(needle).expect("the needle is in the text");
        let place = Place::in_text(text, at..at + needle.len());
        let diagnostic =
            Diagnostic { place: Some(place), ..Diagnostic::whole_file("a.toml", "something is wrong") };
        diagnostic.render(false)
    }

    #[test]
    fn the_caret_stands_under_what_is_meant_behind_tabs_and_wide_letters() {
        insta::assert_snapshot!(caret("x = 1\n\ty = \"日本é\" # z\n", "z"), @r#"
        error: something is wrong
         --> a.toml:2:14
          |
        2 |     y = "日本é" # z
          |                   ^
        "#);
    }

    #[test]
    fn a_part_of_a_very_long_line_is_shown_with_its_true_column() {
        let shown = caret(&format!("{}z{}", "é".repeat(100_000), "b".repeat(100_000)), "z");
        let column_of =
            |letter| shown.lines().find_map(|line| line.chars().position(|found| found == letter));
        assert!(shown.contains("a.toml:1:100001") && shown.len() < 400, "{shown}");
        assert_eq!(column_of('^'), column_of('z'), "{shown}");
    }

    #[test]
    fn control_characters_of_a_file_do_not_reach_the_terminal() {
        assert!(!caret("x = \u{1b}[31m y\n", "y").contains('\u{1b}'));
    }

    #[test]
    fn a_line_break_in_any_part_of_a_mistake_starts_no_line() {
        let text = "a\nforged".to_owned();
        let diagnostic = Diagnostic {
            place: Some(Place::in_text("x = 1", 0..1)),
            label: Some(text.clone()),
            help: Some(text.clone()),
            ..Diagnostic::whole_file(&text, &text)
        };
        for shown in [diagnostic.render(false), diagnostic.to_string()] {
            assert!(!shown.contains("\nforged"), "{shown}");
        }
    }

    #[test]
    fn colour_changes_no_word() {
        let place = Place::in_text("node = 1", 0..4);
        let diagnostic = Diagnostic {
            place: Some(place),
            help: Some("did you mean `name`?".into()),
            ..Diagnostic::whole_file("a.toml", "unknown key")
        };
        let coloured = diagnostic.render(true);
        assert!(coloured.contains("\u{1b}["));
        let mut plain = String::new();
        let mut rest = coloured.as_str();
        while let Some(at) = rest.find('\u{1b}') {
            plain.push_str(&rest[..at]);
            rest = &rest[at..];
            rest = &rest[rest.find('m').expect("a colour code ends") + 1..];
        }
        plain.push_str(rest);
        assert_eq!(plain, diagnostic.render(false));
    }
}
