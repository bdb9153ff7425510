//! Reports for a pull request.

use regatta_text::printable;

use super::{Report, Section, Status};

impl Status {
    const fn emoji(self) -> &'static str {
        match self {
            Self::Neutral | Self::Good => "",
            Self::Warning | Self::Inconclusive => "⚠️ ",
            Self::Bad => "❌ ",
        }
    }
}

impl Report {
    /// The report as Markdown.
    #[must_use]
    pub fn markdown(&self) -> String {
        let title = escape(&self.title);
        let title = match self.verdict {
            Some((Status::Neutral | Status::Good, verdict)) => format!("### {title}: ✅ {verdict}"),
            Some((status, verdict)) => format!("### {title}: {}{verdict}", status.emoji()),
            None => format!("### {title}"),
        };
        let mut lines = vec![title, String::new(), escape(&self.subtitle.join(" · ")), String::new()];
        lines.extend(
            self.summary.iter().map(|note| format!("- {}{}", note.status.emoji(), escape(&note.text))),
        );
        for section in self.sections.iter().filter(|section| section.is_shown_as_text()) {
            section.markdown(&mut lines);
        }
        printable(&(lines.join("\n") + "\n")).into_owned()
    }
}

impl Section {
    fn markdown(&self, lines: &mut Vec<String>) {
        lines.extend([String::new(), format!("**{}**", escape(&self.title)), String::new()]);
        let cells = |cells: &[String]| cells.iter().map(|cell| escape(cell)).collect::<Vec<_>>();
        if !self.rows.is_empty() {
            let align = |column| if column < self.text_columns { "---" } else { "--:" };
            let align: Vec<&str> = (0..self.columns.len()).map(align).collect();
            lines.extend([
                format!("| {} |", cells(&self.columns).join(" | ")),
                format!("|{}|", align.join("|")),
            ]);
        }
        lines.extend(
            self.rows
                .iter()
                .map(|row| format!("| {}{} |", row.status.emoji(), cells(&row.cells).join(" | "))),
        );
        lines.push(String::new());
        for row in self.rows.iter().filter(|row| !row.details.is_empty()) {
            lines.push(format!("- {}", cells(&row.cells[..self.text_columns]).join(" ")));
            lines.extend(row.details.iter().map(|detail| format!("  - {}", code(detail))));
        }
        lines.push(String::new());
        lines.extend(self.notes.iter().map(|note| format!("{}  ", escape(&note.text))));
    }
}

/// The text on one line, with a backslash before each sign that has a meaning in GitHub's Markdown.
fn escape(text: &str) -> String {
    let text = text.replace(['\n', '\t'], " ");
    let text = text.trim();
    let block_sign = block_sign(text);

    let mut out = String::with_capacity(text.len());
    for (at, char) in text.char_indices() {
        let is_sign = match char {
            '\\' | '*' | '[' | '<' | '|' | '`' | '~' | '&' | '$' | '#' => true,
            // Within a word it is no emphasis.
            '_' => {
                !(text[..at].ends_with(char::is_alphanumeric)
                    && text[at + 1..].starts_with(char::is_alphanumeric))
            }
            _ => block_sign == Some(at),
        };
        if is_sign {
            out.push('\\');
        }
        out.push(char);
    }
    out
}

/// Where the sign is that would make a line with this text a quote, a list, a rule, or the underline of a heading.
fn block_sign(text: &str) -> Option<usize> {
    let digits = text.bytes().take_while(u8::is_ascii_digit).count();
    let signs: &[char] = if digits == 0 { &['>', '-', '+', '='] } else { &['.', ')'] };
    let rest = text[digits..].strip_prefix(signs)?;
    let is_number = !text.starts_with('>') && rest.starts_with(|char: char| char.is_ascii_digit());
    (!is_number).then_some(digits)
}

/// The text as code, within more backticks than it has in a row.
fn code(text: &str) -> String {
    let longest = text.split(|char| char != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest + 1);
    format!("{fence} {} {fence}", text.replace('\n', " "))
}

#[cfg(test)]
mod tests {
    use super::super::Row;
    use super::*;

    #[test]
    fn a_title_and_a_column_are_text() {
        let sections = vec![Section::new("t", &["a|b"], 1, [Row::new(["x".to_owned()])])];
        let text =
            Report { title: "<img src=x>*a*\n# b".to_owned(), sections, ..Report::default() }.markdown();
        assert!(text.starts_with("### \\<img src=x>\\*a\\* \\# b\n"), "{text}");
        assert!(text.contains(r"| a\|b |"), "{text}");
    }

    #[test]
    fn only_signs_with_a_meaning_are_escaped() {
        for (text, escaped) in [
            ("`a` ~~b~~ &amp; $c$ _d_", r"\`a\` \~\~b\~\~ \&amp; \$c\$ \_d\_"),
            ("    > quote", r"\> quote"),
            ("- item", r"\- item"),
            ("---", r"\---"),
            ("12. item", r"12\. item"),
            ("1) item", r"1\) item"),
        ] {
            assert_eq!(escape(text), escaped);
        }
        for plain in ["busy.cpu_us_per_message", "+1.5 %", "-1.5 %", "12.50", "1 -> 2"] {
            assert_eq!(escape(plain), plain);
        }
    }

    #[test]
    fn a_name_cannot_break_the_table_or_the_page() {
        let row = Row {
            cells: ["bad", "a|b\n<img>*\x1b"].map(str::to_owned).into(),
            details: vec!["x `` y".to_owned()],
            ..Row::default()
        };
        let sections = vec![Section::of_tests("t", &["verdict", "name"], [row])];
        let text = Report { sections, ..Report::default() }.markdown();
        assert!(text.contains(r"| bad | a\|b \<img>\*␛ |"), "{text}");
        assert!(text.contains("  - ``` x `` y ```"), "{text}");
    }
}
