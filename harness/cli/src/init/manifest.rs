//! Adds lines to the text of a `Cargo.toml`, and leaves every other line as it is.
//!
//! The place of a line is guessed from the text. A guess counts only if the new text parses to the old content and the addition.

use toml::{Table, Value};

use crate::source::toml_string;

pub(super) struct Manifest {
    text: String,
    content: Table,
}

impl Manifest {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let content = text.parse().map_err(|error| format!("Cargo.toml cannot be read: {error}"))?;
        Ok(Self { text: text.to_owned(), content })
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }

    /// Adds a line to a table, or else adds the table too.
    pub(super) fn add_key(&mut self, table: &str, line: &str) -> Result<(), String> {
        let header = format!("[{table}]");
        let section = format!("{header}\n{line}\n");
        let in_table = self.end_of_table(&header).map(|end| self.inserted(end, &format!("{line}\n")));
        self.add(&section, in_table)
    }

    /// Declares a test target without the standard harness, unless it is declared.
    pub(super) fn add_test(&mut self, name: &str) -> Result<(), String> {
        let mut tests = self.content.get("test").and_then(Value::as_array).into_iter().flatten();
        match tests.find(|test| test.get("name").and_then(Value::as_str) == Some(name)) {
            Some(test) if test.get("harness") == Some(&Value::Boolean(false)) => Ok(()),
            Some(_) => Err(format!("the test `{name}` in Cargo.toml needs `harness = false` to be a suite")),
            None => self.add(&format!("[[test]]\nname = {}\nharness = false\n", toml_string(name)), None),
        }
    }

    /// Adds the content of `section`. The new text is `preferred`, or else has the section at its end.
    fn add(&mut self, section: &str, preferred: Option<String>) -> Result<(), String> {
        let mut content = self.content.clone();
        merge(&mut content, Self::parse(section)?.content);

        let appended = self.inserted(self.text.len(), &format!("\n{section}"));
        let mut texts = preferred.into_iter().chain([appended]);
        let Some(text) = texts.find(|text| text.parse::<Table>().is_ok_and(|parsed| parsed == content))
        else {
            return Err(format!(
                "these lines do not fit into Cargo.toml, which must have this table under a header in brackets:\n\n{section}"
            ));
        };
        *self = Self { text, content };
        Ok(())
    }

    /// The offset after the last entry of a table. Comments after that entry are about the next table.
    fn end_of_table(&self, header: &str) -> Option<usize> {
        let mut end = None;
        let mut offset = 0;
        for line in self.text.split_inclusive('\n') {
            offset += line.len();
            let code = line.split('#').next().unwrap_or_default().trim();
            if end.is_some() && code.starts_with('[') {
                break;
            }
            if code == header || (end.is_some() && !code.is_empty()) {
                end = Some(offset);
            }
        }
        end
    }

    /// The text with whole lines at an offset. They get the line ending of the file.
    fn inserted(&self, offset: usize, lines: &str) -> String {
        let ending = if self.text.contains("\r\n") { "\r\n" } else { "\n" };
        let (before, after) = self.text.split_at(offset);
        let missing = if before.ends_with('\n') { "" } else { ending };
        [before, missing, &lines.replace('\n', ending), after].concat()
    }
}

fn merge(table: &mut Table, addition: Table) {
    for (key, value) in addition {
        match (table.get_mut(&key), value) {
            (Some(Value::Table(old)), Value::Table(new)) => merge(old, new),
            (Some(Value::Array(old)), Value::Array(new)) => old.extend(new),
            (_, value) => drop(table.insert(key, value)),
        }
    }
}
