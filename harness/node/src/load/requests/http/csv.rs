//! Splits CSV into records: RFC 4180, with the separators and the ends of lines that spreadsheets write.
//!
//! The crate `csv` would be in the build of every suite, and neither finds the separator nor refuses an open quote.

use std::mem::take;

use super::rows::RowsError;

pub(super) struct Record {
    /// The line on which it begins, from 1.
    pub(super) line: usize,
    pub(super) fields: Vec<String>,
}

/// The records that have any text. A spreadsheet also saves rows that were only formatted.
///
/// `is_header` says whether the fields of a first line have the names that the caller needs.
pub(super) fn records(text: &str, is_header: impl Fn(&[&str]) -> bool) -> Result<Vec<Record>, RowsError> {
    // Exports for Excel may name their separator in a first line.
    let mut hint = text.strip_prefix("sep=").unwrap_or_default().chars();
    let (separator, text) =
        hint.next().map_or_else(|| (separator(text, is_header), text), |it| (it, hint.as_str()));

    let mut records = Vec::new();
    let mut record = Record { line: 1, fields: Vec::new() };
    let mut field = String::new();
    let mut line = 1;
    let mut is_quoted = false;
    let mut characters = text.chars().chain(['\n']).peekable();
    while let Some(character) = characters.next() {
        let ends_line = character == '\n' || character == '\r' && characters.peek() != Some(&'\n');
        if ends_line {
            line += 1;
        }
        match character {
            '"' if is_quoted && characters.next_if_eq(&'"').is_some() => field.push('"'),
            '"' if is_quoted || field.is_empty() => is_quoted = !is_quoted,
            _ if is_quoted => field.push(character),
            _ if ends_line => {
                record.fields.push(take(&mut field));
                let whole = std::mem::replace(&mut record, Record { line, fields: Vec::new() });
                records.extend(whole.fields.iter().any(|field| !field.trim().is_empty()).then_some(whole));
            }
            '\r' => {}
            _ if character == separator => record.fields.push(take(&mut field)),
            _ => field.push(character),
        }
    }
    if is_quoted { Err(RowsError::OpenQuote { line: record.line }) } else { Ok(records) }
}

/// The separator that gives the needed names, or else the most frequent one in the first line. Where numbers have a decimal
/// comma, spreadsheets use a semicolon, and do not quote a name with commas.
fn separator(text: &str, is_header: impl Fn(&[&str]) -> bool) -> char {
    let unquoted = text.trim_start_matches(['\r', '\n', ' ']).split('"').step_by(2).flat_map(str::chars);
    let first_line: String = unquoted.take_while(|it| !"\r\n".contains(*it)).collect();
    let rank = |separator: &char| {
        let names: Vec<&str> = first_line.split(*separator).collect();
        (is_header(&names), names.len())
    };
    // Among equals, the last one wins.
    ['\t', ';', ','].into_iter().max_by_key(rank).expect("there are three")
}
