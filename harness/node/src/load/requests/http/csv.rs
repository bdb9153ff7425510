//! Reads CSV as spreadsheets write it. The crate `csv` splits the text, but neither finds the separator nor refuses an open quote.

use std::io::Read as _;

use csv::ReaderBuilder;

use super::rows::RowsError;

pub(super) struct Record {
    /// The line on which it begins, from 1.
    pub(super) line: usize,
    pub(super) fields: Vec<String>,
}

/// The records that have any text. The lines of `text` end with `\n`.
///
/// `is_header` says whether the fields of a first line have the names that the caller needs.
pub(super) fn records(text: &str, is_header: impl Fn(&[String]) -> bool) -> Result<Vec<Record>, RowsError> {
    let (separator, text) = match text.as_bytes() {
        // Exports for Excel may name their separator in a first line.
        [b's', b'e', b'p', b'=', separator, b'\n', ..] => (*separator, &text["sep=;".len()..]),
        _ => (separator(text, is_header), text),
    };

    let mut records: Vec<Record> = split(text, separator).collect();
    match records.pop() {
        Some(last) if last.fields != [LAST_LINE.trim()] => Err(RowsError::OpenQuote { line: last.line }),
        _ => Ok(records),
    }
}

/// The separator that gives the needed names, or else the most names. Where numbers have a decimal comma, spreadsheets use a
/// semicolon, and do not quote a name with commas.
fn separator(text: &str, is_header: impl Fn(&[String]) -> bool) -> u8 {
    let rank = |separator: &u8| {
        split(text, *separator).next().map(|header| (is_header(&header.fields), header.fields.len()))
    };
    // Among equals, the last one wins.
    [b'\t', b';', b','].into_iter().max_by_key(rank).expect("there are three")
}

/// The records of `text` and of [`LAST_LINE`], except blank records: a spreadsheet also saves rows that were only formatted.
fn split(text: &str, separator: u8) -> impl Iterator<Item = Record> {
    let input = text.as_bytes().chain(LAST_LINE.as_bytes());
    let reader =
        ReaderBuilder::new().delimiter(separator).has_headers(false).flexible(true).from_reader(input);

    let records = reader.into_records().map(move |record| {
        let record = record.expect("the input is text in memory, and a record may have any length");
        let start = record.position().expect("a record that was read has a position");
        // The position is before the empty lines that the reader has skipped.
        let empty_lines = text.bytes().skip(start.byte() as usize).take_while(|byte| *byte == b'\n').count();
        Record {
            line: start.line() as usize + empty_lines,
            fields: record.iter().map(str::to_owned).collect(),
        }
    });
    records.filter(|record| record.fields.iter().any(|field| !field.trim().is_empty()))
}

/// Follows the text. It becomes a record of its own, unless a quote is still open.
const LAST_LINE: &str = "\n.";
