//! Names a line of code by its function and its text. Unlike its number, those survive edits elsewhere in the file.

use std::collections::BTreeMap;
use std::path::Path;

use parking_lot::Mutex;
use regatta_scenario::read_text;

use super::wording::without_data;

/// The characters of a line that its name quotes.
const QUOTED_MAX: usize = 60;
/// The most lines of a statement that are searched for the text of its message.
const STATEMENT_LINES_MAX: usize = 6;
/// What code usually calls a variable that holds an error.
const NAMES_OF_ERRORS: [&str; 6] = ["cause", "e", "err", "error", "reason", "why"];

/// One entry for each place that has failed. The program keeps its line numbers if its source is edited during a search.
static READ: Mutex<BTreeMap<String, Place>> = Mutex::new(BTreeMap::new());

/// A line of the service.
#[derive(Debug, Clone)]
pub(super) struct Place {
    pub(super) name: String,
    /// The code from this line to the end of its statement; empty without the source.
    statement: String,
}

impl Place {
    /// The place `file:line`, named by its code if the source can be read.
    pub(super) fn in_source(place: &str) -> Self {
        let read = || {
            let (file, line) = place.rsplit_once(':')?;
            // rustc names a file from the root of the workspace, and a suite runs in the folder of its package.
            let here = std::env::current_dir().ok()?;
            let path = here.ancestors().map(|folder| folder.join(file)).find(|path| path.is_file())?;
            Self::within(file, &read_text(&path).ok()?, line.parse().ok()?)
        };
        let mut all = READ.lock();
        all.entry(place.to_owned()).or_insert_with(|| read().unwrap_or_else(|| Self::numbered(place))).clone()
    }

    /// The place `file:line`, named by that number.
    pub(super) fn numbered(place: &str) -> Self {
        Self { name: portable(place), statement: String::new() }
    }

    /// Whether the message has words of this code, rather than only an error that the code passes on.
    pub(super) fn spells_out(&self, message: &str) -> bool {
        let word = message.split(|char: char| !char.is_alphabetic()).next().unwrap_or_default();
        let begins_with_literal = !word.is_empty() && self.statement.contains(&format!("\"{word}"));
        // As in `panic!("{key} is lost")`.
        let rest =
            self.statement.split_once("\"{").and_then(|(_, rest)| rest.split('"').next()?.rsplit('}').next());
        begins_with_literal
            || self.fills_in_data() && rest.is_some_and(|rest| rest.contains(char::is_alphabetic))
    }

    /// Whether it is a macro such as `panic!("missing key: {key}")`, none of whose values is named like an error.
    pub(super) fn fills_in_data(&self) -> bool {
        let Some((start, values)) = self.statement.split_once('{') else { return false };
        let mut names = values.split(|char: char| !char.is_alphanumeric());
        !start.contains(".expect(") && !names.any(|name| NAMES_OF_ERRORS.contains(&name))
    }

    fn within(file: &str, source: &str, number: usize) -> Option<Self> {
        let lines: Vec<&str> = source.lines().map(str::trim).collect();
        let (above, rest) = lines.split_at_checked(number.checked_sub(1)?)?;

        let mut function = String::new();
        let names = above.iter().chain([rest.first()?]).map(|line| {
            if let Some(name) = declared_function(line) {
                function = format!(", fn {name}");
            }
            let code = line.split(" //").next().unwrap_or_default().trim_end_matches([';', ',', ' ']);
            format!("{function}, `{}`", code.chars().take(QUOTED_MAX).collect::<String>())
        });
        let mut names: Vec<String> = names.collect();
        let name = names.pop()?;
        // A line such as `.unwrap()` can occur several times in one function.
        let ordinal = match names.iter().filter(|other| **other == name).count() {
            0 => String::new(),
            before => format!(" ({})", before + 1),
        };

        let mut statement = String::new();
        for line in rest.iter().take(STATEMENT_LINES_MAX) {
            statement += line;
            if statement.matches('(').count() <= statement.matches(')').count() {
                break;
            }
        }
        Some(Self { name: format!("{}{name}{ordinal}", portable(file)), statement })
    }
}

fn declared_function(line: &str) -> Option<&str> {
    let mut words = line.split("//").next()?.split_whitespace().skip_while(|word| *word != "fn");
    words.nth(1)?.split(['(', '<']).next()
}

/// The path of a dependency begins with folders of this machine, and contains its version.
fn portable(path: &str) -> String {
    let last_part = |path: &str| path.rsplit('/').next().unwrap_or_default().to_owned();
    match path.rsplit_once("/src/") {
        _ if Path::new(path).is_relative() => path.to_owned(),
        Some((package, file)) => format!("{}/src/{file}", without_data(&last_part(package))),
        None => last_part(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SOURCE: &str =
        "fn open() {\n  a.unwrap();\n  a.unwrap();\n}\npub fn close<T>() {\n  a.unwrap();\n}";

    fn name(source: &str, line: usize) -> Option<String> {
        Place::within("src/log.rs", source, line).map(|place| place.name)
    }

    #[test]
    fn equal_lines_have_different_names_that_survive_an_edit_elsewhere() {
        let edited = format!("fn new() {{\n  a.unwrap();\n}}\n{}", SOURCE.replace(';', "; // Why?"));
        for (line, expected) in [
            (2, "src/log.rs, fn open, `a.unwrap()`"),
            (3, "src/log.rs, fn open, `a.unwrap()` (2)"),
            (6, "src/log.rs, fn close, `a.unwrap()`"),
        ] {
            assert_eq!(name(SOURCE, line).as_deref(), Some(expected));
            assert_eq!(name(&edited, line + 3).as_deref(), Some(expected));
        }
        assert_eq!([0, 8, 99].map(|line| name(SOURCE, line)), [None, None, None]);
    }

    #[test]
    fn a_panic_with_words_of_its_own_is_one_bug_unless_it_passes_an_error_on() {
        let place = |code| Place::within("src/log.rs", code, 1).expect("it has that line");
        assert!(place(r#"panic!("{word} is lost");"#).spells_out("pear is lost"));
        assert!(place(r#"assert!(found, "lost: {}", word);"#).fills_in_data());

        assert!(!place(r#"panic!("{outcome}");"#).spells_out("torn record"));
        assert!(!place(r#"panic!("{error} at the start");"#).spells_out("torn at the start"));
        assert!(!place(r#"a.expect(&format!("lost {word}"));"#).fills_in_data());
    }

    #[test]
    fn a_place_without_source_keeps_its_number_but_neither_its_machine_nor_its_version() {
        let place = Place::in_source("/absent/registry/src/index-1949cf/store-0.9.21/src/log/mod.rs:184");
        assert_eq!(place.name, "store-#/src/log/mod.rs:184");
    }
}
