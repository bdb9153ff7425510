//! Reads a file of users or of data: CSV with a line of names, or JSON Lines.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use regatta_scenario::condition::value::{self, Value};
use regatta_text::Source;
use thiserror::Error;

use super::csv::{self, Record};
use super::json;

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
    #[error("line {line} has more fields than the first line has names; quote a value that has a separator")]
    TooManyFields { line: usize },
    #[error("line {line} is no JSON object; write one object on each line")]
    NoObject { line: usize },
    #[error(
        "the row on line {line} needs exactly one column `{name}`; the first line of a CSV file names the columns"
    )]
    Column { line: usize, name: String },
    #[error("no row has the column `{0}`, which a `check` or `keep` reads; compare their spelling and case")]
    NoColumn(String),
    #[error("it has no rows")]
    Empty,
}

/// The rows as maps, of which there is at least one. Each row has the `needed` columns.
pub(super) fn read(path: &Path, needed: &BTreeSet<&str>) -> Result<Vec<Value>, RowsError> {
    let source = Source::read(path, BYTES_MAX).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => RowsError::Missing(error),
        io::ErrorKind::FileTooLarge => RowsError::TooLarge,
        _ => RowsError::Unreadable(error),
    })?;
    parse(&source, needed)
}

fn parse(source: &Source, needed: &BTreeSet<&str>) -> Result<Vec<Value>, RowsError> {
    if let Some(line) = source.undecoded_line() {
        return Err(RowsError::Encoding { line });
    }

    let text = source.text();
    let rows =
        if text.trim_start().starts_with(['{', '[']) { of_json(text, needed) } else { of_csv(text, needed) }?;
    if rows.is_empty() { Err(RowsError::Empty) } else { Ok(rows) }
}

fn of_json(text: &str, needed: &BTreeSet<&str>) -> Result<Vec<Value>, RowsError> {
    let lines = (1..).zip(text.lines()).filter(|(_, text)| !text.trim().is_empty());
    let rows = lines.map(|(line, text)| {
        let Some(Value::Map(entries)) = json::parse(text.as_bytes()) else {
            return Err(RowsError::NoObject { line });
        };
        let names: Vec<String> = entries.iter().map(|(name, _)| column_name(name)).collect();
        row(line, &names, entries.iter().map(|(_, value)| value.clone()), needed)
    });
    rows.collect()
}

fn of_csv(text: &str, needed: &BTreeSet<&str>) -> Result<Vec<Value>, RowsError> {
    let is_header =
        |names: &[String]| needed.iter().all(|needed| names.iter().any(|name| column_name(name) == *needed));
    let mut records = csv::records(text, is_header)?.into_iter();
    let names: Vec<String> =
        records.next().ok_or(RowsError::Empty)?.fields.iter().map(|name| column_name(name)).collect();

    let rows = records.map(|Record { line, fields }| {
        if fields.iter().skip(names.len()).any(|field| !field.is_empty()) {
            return Err(RowsError::TooManyFields { line });
        }
        // Excel may leave out the empty fields at the end of a row.
        let fields = fields.iter().map(String::as_str).chain(std::iter::repeat(""));
        row(line, &names, fields.map(value::text), needed)
    });
    rows.collect()
}

fn row(
    line: usize,
    names: &[String],
    values: impl Iterator<Item = Value>,
    needed: &BTreeSet<&str>,
) -> Result<Value, RowsError> {
    match needed.iter().find(|needed| names.iter().filter(|name| name == *needed).count() != 1) {
        Some(name) => Err(RowsError::Column { line, name: (*name).to_owned() }),
        None => {
            Ok(value::map(names.iter().map(String::as_str).zip(values).filter(|(name, _)| !name.is_empty())))
        }
    }
}

/// A name that a placeholder can have: `First_Name` for `First Name`.
fn column_name(written: &str) -> String {
    written.trim().replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_")
}

/// All rows are in memory, where a short field takes about 100 bytes.
const BYTES_MAX: u64 = 16 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    fn column(bytes: &[u8]) -> Result<Vec<Value>, RowsError> {
        let rows = parse(&Source::decode(bytes), &["Full_Name"].into())?;
        Ok(rows.iter().map(|row| row.get("Full_Name").expect("it is needed").clone()).collect())
    }

    #[test]
    fn a_table_is_the_same_in_each_way_of_saving_it() {
        let quoted = "\"Zoë, \"\"Z\"\";\nJr\"";
        let unicode_text = format!("\u{feff}id\tFull Name\r\n1\t{quoted}\r\n2\t007\r\n3\t\r\n");
        for file in [
            format!("id, Full Name\n1,{quoted}\n   \n2,007\n3").into_bytes(),
            format!("\u{feff}Full Name,id,,\r\n{quoted},1,,\r\n007,2,,\r\n,3,,\r\n,,,\r\n").into(),
            format!("\"a,b,c\";Full Name\r1,5;{quoted}\r2\";007\r3;\"\"\r").into(),
            format!("Price, net, EUR;Full Name\n1,5;{quoted}\n2;007\n3;").into(),
            format!("Price, net;\"Full Name\"\n1,5;{quoted}\n2;007\n3;").into(),
            format!("Full Name;id\n{quoted};1\n007;2\n;3\n").replace('\n', "\r\n").into(),
            format!("sep=|\r\nid|Full Name\r\n1|{quoted}\r\n2|007\r\n3|").into(),
            unicode_text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            unicode_text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            [r#"{"Full Name": "Zoë, \"Z\";\nJr"}"#, "", r#"{"Full Name": "007"}"#, r#"{"Full Name": ""}"#]
                .join("\r\n")
                .into(),
        ] {
            let expected = ["Zoë, \"Z\";\nJr", "007", ""].map(value::text);
            assert_eq!(column(&file).expect("rows"), expected, "{}", file.escape_ascii());
        }
    }

    #[test]
    fn an_error_names_the_line_and_quotes_nothing() {
        for (file, message) in [
            (&b"Full Name\n\"a\nb\"\n\"secret\n"[..], "line 4 is never closed"),
            (b"Full Name\n\n\na\n\n\"secret", "line 6 is never closed"),
            (b"\"Full Name\nsecret", "line 1 is never closed"),
            (b"sep=;\nFull Name\na;secret", "line 3 has more fields"),
            (b"Full Name\r\na,secret", "line 2 has more fields"),
            (b"Full Name\nsecret\xeb", "line 2 is neither UTF-8"),
            (b"ann,secret\nbob,secret", "exactly one column `Full_Name`"),
            (b"Full Name,Full_Name\na,b", "exactly one column"),
            (b"{\"Full Name\": 1}\n\"secret\"", "line 2 is no JSON object"),
            (b"Full Name\n", "no rows"),
        ] {
            let error = column(file).expect_err(message).to_string();
            assert!(error.contains(message) && !error.contains("secret"), "{error}");
        }
    }
}
