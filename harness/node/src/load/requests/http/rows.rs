//! Reads a file of users or of data: CSV with a row of names, or JSON Lines.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use regatta_scenario::condition::Needs;
use regatta_scenario::condition::value::{self, Value};
use regatta_text::Source;
use thiserror::Error;

use super::csv::{self, Record};
use super::json;
use super::template::is_segment;

/// Why a file has no usable rows. No message quotes the file: without a line of names, even the first line has passwords.
#[derive(Debug, Error)]
pub(crate) enum RowsError {
    #[error("{0}; its path counts from the folder of the project")]
    Missing(io::Error),
    #[error(transparent)]
    Unreadable(io::Error),
    #[error("it has more than {} MiB; use fewer rows", BYTES_MAX >> 20)]
    TooLarge,
    #[error("line {line} is neither UTF-8 nor UTF-16; save the file as \"CSV UTF-8\"")]
    Encoding { line: usize },
    #[error("a quote in the row on line {line} is never closed")]
    OpenQuote { line: usize },
    #[error(
        "the row on line {line} has text after a closing quote; quote the whole field, and double each quote in it"
    )]
    StrayQuote { line: usize },
    #[error(
        "a quote on line {line} may be text, or join several lines to one row; save the file with commas"
    )]
    AmbiguousQuote { line: usize },
    #[error("line {line} has more fields than the header has names; quote a value that has a separator")]
    TooManyFields { line: usize },
    #[error(
        "line {line} is no JSON object of at most {} levels; write one object on each line",
        json::DEPTH_MAX
    )]
    NoObject { line: usize },
    #[error("line {line} needs exactly one column `{name}`; a CSV file names its columns above its rows")]
    Column { line: usize, name: String },
    #[error("no row has the column `{0}`, which an expression reads; compare their spelling")]
    NoColumn(String),
    #[error("on line {line}, `{name}` is empty or only dots, so the request would go to another path")]
    NoSegment { line: usize, name: String },
    #[error("it has no rows")]
    Empty,
}

/// What a load uses of a table. The names are spelt as in the load.
#[derive(Default)]
pub(super) struct Columns<'a> {
    /// Those in placeholders, which each row must have.
    pub(super) sent: BTreeSet<&'a str>,
    /// Those that are a whole segment of a path.
    pub(super) segments: BTreeSet<&'a str>,
    /// What expressions read. Some rows of JSON may lack such a column, because `has` can ask for it.
    pub(super) read: Needs,
}

/// The rows as maps with the columns that the load uses. There is at least one row.
pub(super) fn read(path: &Path, columns: &Columns<'_>) -> Result<Vec<Value>, RowsError> {
    let source = Source::read(path, BYTES_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => RowsError::Missing(error),
        io::ErrorKind::FileTooLarge => RowsError::TooLarge,
        _ => RowsError::Unreadable(error),
    })?;
    parse(&source, columns)
}

fn parse(source: &Source, columns: &Columns<'_>) -> Result<Vec<Value>, RowsError> {
    if let Some(line) = source.undecoded_line() {
        return Err(RowsError::Encoding { line });
    }

    let text = source.text();
    // Below a comment, JSON Lines must get its own message, and not that of CSV.
    let is_json = text.trim_start().trim_start_matches('[').trim_start().starts_with('{')
        || text.lines().nth(1).is_some_and(|second| second.starts_with("{\""));
    let rows = if is_json { of_json(text, columns) } else { of_csv(text, columns) }?;
    if rows.is_empty() {
        return Err(RowsError::Empty);
    }
    // A misspelt column in an expression would pass for a wrong body.
    match columns.read.names().find(|name| rows.iter().all(|row| row.get(name).is_none())) {
        Some(name) => Err(RowsError::NoColumn(name.to_owned())),
        None => Ok(rows),
    }
}

fn of_json(text: &str, columns: &Columns<'_>) -> Result<Vec<Value>, RowsError> {
    let lines = (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty());
    let rows = lines.map(|(line, text)| {
        let Some(Value::Map(entries)) = json::parse(text, &Needs::WHOLE) else {
            return Err(RowsError::NoObject { line });
        };
        let names = Vec::from_iter(entries.iter().map(|(name, _)| Cow::Borrowed(&**name)));
        columns.row(line, &columns.places(line, &names)?, |place| entries[place].1.clone())
    });
    rows.collect()
}

fn of_csv(text: &str, columns: &Columns<'_>) -> Result<Vec<Value>, RowsError> {
    let lacking =
        |names: &[Cow<'_, str>]| columns.names().filter(|name| places_of(name, names).is_empty()).count();
    let (header, records) = csv::table(text, lacking)?;
    let places = columns.places(header.line, &header.fields)?;

    // Exports that were joined have their header several times.
    let is_header = |record: &Record<'_>| {
        record
            .fields
            .iter()
            .map(|field| field.trim_start_matches('\u{feff}'))
            .eq(header.fields.iter().map(|it| &**it))
    };
    let rows = records.filter(|record| !record.as_ref().is_ok_and(is_header)).map(|record| {
        let Record { line, fields } = record?;
        if fields.iter().skip(header.fields.len()).any(|field| !field.trim().is_empty()) {
            return Err(RowsError::TooManyFields { line });
        }
        // Excel may leave out the empty fields at the end of a row.
        columns.row(line, &places, |place| json::untyped(fields.get(place).map_or("", |field| field)))
    });
    rows.collect()
}

impl Columns<'_> {
    fn names(&self) -> impl Iterator<Item = &str> {
        self.sent.iter().copied().chain(self.read.names().filter(|name| !self.sent.contains(name)))
    }

    /// Each column to keep, with its place among the `written` names.
    fn places(&self, line: usize, written: &[Cow<'_, str>]) -> Result<Vec<(String, usize)>, RowsError> {
        let mut places = Vec::new();
        for name in self.names() {
            match places_of(name, written)[..] {
                [place] => places.push((name.to_owned(), place)),
                [] if !self.sent.contains(name) => {}
                _ => return Err(RowsError::Column { line, name: name.to_owned() }),
            }
        }

        // An expression may also read the row as a whole.
        if self.read.of_each().is_some() {
            for (place, name) in written.iter().map(|name| column_name(name)).enumerate() {
                if !name.is_empty() && places.iter().all(|(other, _)| *other != name) {
                    places.push((name, place));
                }
            }
        }
        Ok(places)
    }

    fn row(
        &self,
        line: usize,
        places: &[(String, usize)],
        cell: impl Fn(usize) -> Value,
    ) -> Result<Value, RowsError> {
        let row = value::map(places.iter().map(|(name, place)| (name.as_str(), cell(*place))));
        match self.segments.iter().find(|name| !row.get(name).is_some_and(is_segment)) {
            Some(name) => Err(RowsError::NoSegment { line, name: (*name).to_owned() }),
            None => Ok(row),
        }
    }
}

/// The places of a column. The letter case counts only if that tells columns apart.
fn places_of(name: &str, written: &[Cow<'_, str>]) -> Vec<usize> {
    let matching = |spelt: fn(&str) -> String| {
        let name = spelt(name);
        Vec::from_iter((0..written.len()).filter(|place| spelt(&written[*place]) == name))
    };
    let exact = matching(column_name);
    if exact.is_empty() { matching(|name| column_name(name).to_lowercase()) } else { exact }
}

/// A name that a placeholder can have: `First_Name` for `First Name`.
fn column_name(written: &str) -> String {
    written.trim().replace(|it: char| !it.is_alphanumeric() && it != '-', "_")
}

/// All rows are in memory, where a short field takes about 100 bytes.
const BYTES_MAX: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use super::super::template::text_of;
    use super::*;

    fn cells(bytes: &[u8], names: &[&str]) -> Result<Vec<String>, RowsError> {
        let columns = Columns { sent: names.iter().copied().collect(), ..Columns::default() };
        let rows = parse(&Source::decode(bytes), &columns)?;
        let cells = rows.iter().flat_map(|row| names.iter().map(|name| row.get(name).expect("it is needed")));
        Ok(cells.map(|cell| text_of(cell).into_owned()).collect())
    }

    #[test]
    fn a_table_is_the_same_in_each_way_of_saving_it() {
        let quoted = "\"Zoë, \"\"Z\"\";\nJr\"";
        let unicode_text = format!("\u{feff}id\tFull Name\r\n1\t{quoted}\r\n2\t007\r\n3\t\r\n");
        for file in [
            format!("id, Full Name\n1, {quoted} \n   \n2, 007\n3").into_bytes(),
            format!("\u{feff}Full Name,id,,\r\n{quoted},1,,\r\n007,2,,\r\n,3,,\r\n,,,\r\n").into(),
            format!("\"a,b,c\";Full Name\r1,5;{quoted}\r2\";007\r3;\"\"\r").into(),
            format!("Price, net, EUR;Full Name\n1,5;{quoted}\n2;007\n3;").into(),
            format!("Price, net;\"Full Name\"\n1,5;{quoted}\n2;007\n3;").into(),
            format!("Full Name;id\n{quoted};1\n007;2\n;3\n").replace('\n', "\r\n").into(),
            format!("sep=:\r\nid:Full Name\r\n1:{quoted}\r\n2:007\r\n3:").into(),
            format!("\"Our\" users, by name, in May\n\nID|FULL NAME\n1|{quoted}\n2|007\n3|").into(),
            unicode_text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            unicode_text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            [r#"{"Full Name": "Zoë, \"Z\";\nJr"}"#, "", r#"{"full name": "007"}"#, r#"{"Full Name": ""}"#]
                .join("\r\n")
                .into(),
        ] {
            let found = cells(&file, &["Full_Name"]).expect("rows");
            assert_eq!(found, ["Zoë, \"Z\";\nJr", "007", ""], "{}", file.escape_ascii());
        }
    }

    #[test]
    fn a_table_gives_the_cells_that_its_author_sees() {
        for (file, names, expected) in [
            ("id\tt\n0\t\"A\" b\n1\t\"C\n2\t12\" d\n", &["t"][..], &["\"A\" b", "\"C", "12\" d"][..]),
            ("n, city, zip\nBob, \"Paris, TX\",\n", &["city", "zip"], &["Paris, TX", ""]),
            ("n,password\nBob, a b \n", &["password"], &[" a b "]),
            ("Имя,Код\nАнна,7\n", &["имя", "Код"], &["Анна", "7"]),
            ("[Draft] Items\nid,a\n1,x\n\u{feff}id,a\n2,y\n", &["id"], &["1", "2"]),
            ("```csv\nid,a\n1,x\n```\n", &["id"], &["1"]),
            ("ID,id\n1,2\n", &["id", "ID"], &["2", "1"]),
        ] {
            assert_eq!(cells(file.as_bytes(), names).expect("rows"), expected, "{file}");
        }
    }

    #[test]
    fn an_error_names_the_line_and_quotes_nothing() {
        for (file, message) in [
            (&b"Full Name\n\"a\nb\"\n\"secret\n"[..], "line 4 is never closed"),
            (b"Full Name\n\n\na\n\n\"secret", "line 6 is never closed"),
            (b"Full Name\n\"a\nb\nc\" secret", "line 2 has text after a closing quote"),
            (b"id\tFull Name\n1\t\"a\n2\tsecret\"", "a quote on line 2 may be text"),
            (b"\"Full Name\nsecret", "exactly one column `Full_Name`"),
            (b"sep=;\nFull Name\na;secret", "line 3 has more fields"),
            (b"Full Name\r\na,secret", "line 2 has more fields"),
            (b"Full Name\nsecret\xeb", "line 2 is neither UTF-8"),
            (b"ann,secret\nbob,secret", "exactly one column `Full_Name`"),
            (b"Full Name,Full_Name\na,b", "exactly one column"),
            (b"{\"Full Name\": 1}\n\"secret\"", "line 2 is no JSON object"),
            (b"// secret\n{\"Full Name\": 1}", "line 1 is no JSON object"),
            (b"Full Name\n", "no rows"),
        ] {
            let error = cells(file, &["Full_Name"]).expect_err(message).to_string();
            assert!(error.contains(message) && !error.contains("secret"), "{error}");
        }
    }

    #[test]
    fn a_cell_that_would_lead_to_another_path_is_refused() {
        let columns = Columns { sent: ["id"].into(), segments: ["id"].into(), ..Columns::default() };
        for file in ["id,a\n,1", "id\n..", "\n{\"id\": null}"] {
            let error = parse(&Source::decode(file.as_bytes()), &columns).expect_err(file).to_string();
            assert!(error.starts_with("on line 2, `id` is empty"), "{error}");
        }
    }
}
