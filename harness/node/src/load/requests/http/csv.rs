//! Reads a table as spreadsheets, databases and people write it.
//!
//! The crate `csv` cannot serve: it takes a quote after a space for text, and accepts a stray quote, which then swallows rows.

use std::borrow::Cow;

use super::rows::RowsError;

/// The lines among which the header is sought.
const HEADER_WITHIN: usize = 100;
/// Where numbers have a decimal comma, spreadsheets use a semicolon. Among equals, the last one is chosen.
const SEPARATORS: [char; 4] = ['|', '\t', ';', ','];

pub(super) struct Record<'a> {
    /// The line on which it begins, from 1.
    pub(super) line: usize,
    pub(super) fields: Vec<Cow<'a, str>>,
}

/// The records of a text that are not blank: a spreadsheet also saves rows that were only formatted.
#[derive(Clone)]
pub(super) struct Records<'a> {
    rest: &'a str,
    /// The line on which the rest begins.
    line: usize,
    separator: char,
    /// Whether a quote at the start of a field encloses that field.
    has_quotes: bool,
    /// Whether spaces around a field are not a part of it.
    is_padded: bool,
}

/// The header, and the records below it. The lines of `text` end with `\n`.
///
/// `lacking` counts the needed names that some fields lack. The header is the first record that lacks fewest.
pub(super) fn table(
    text: &str,
    lacking: impl Fn(&[Cow<'_, str>]) -> usize,
) -> Result<(Record<'_>, Records<'_>), RowsError> {
    // Exports for Excel may name their separator in a first line.
    let (separators, skipped) = match text.as_bytes() {
        [b's', b'e', b'p', b'=', separator, b'\n', ..] => (vec![char::from(*separator)], 1),
        _ => (SEPARATORS.to_vec(), 0),
    };

    let starts = std::iter::once(0).chain(text.match_indices('\n').map(|(end, _)| end + 1));
    let readers = (1..=HEADER_WITHIN).zip(starts).skip(skipped).flat_map(|(line, start)| {
        let rest = &text[start..];
        separators.iter().map(move |&separator| Records {
            rest,
            line,
            separator,
            has_quotes: true,
            is_padded: false,
        })
    });
    let headers = readers.filter_map(|mut records| Some((records.next()?.ok()?, records)));
    let best = headers.max_by_key(|(header, _)| {
        (std::cmp::Reverse((lacking(&header.fields), header.line)), header.fields.len())
    });

    let (header, mut records) = best.ok_or(RowsError::Empty)?;
    records.is_padded = header.fields.iter().any(|name| name.starts_with(' ') && !name.trim().is_empty());
    if records.separator == '\t' {
        records.has_quotes = has_quotes(&records, header.fields.len())?;
    }
    Ok((header, records))
}

/// Spreadsheets quote the fields between tabs, but databases and `cut` do not.
fn has_quotes(quoted: &Records<'_>, width: usize) -> Result<bool, RowsError> {
    let mut plain = Records { has_quotes: false, ..quoted.clone() };
    if !plain.all(|record| record.is_ok_and(|it| it.fields.len() == width)) {
        return Ok(true);
    }

    let mut several_lines = None;
    for record in quoted.clone() {
        let Ok(Record { line, fields }) = record else { return Ok(false) };
        several_lines = several_lines.or(fields.iter().any(|field| field.contains('\n')).then_some(line));
    }
    several_lines.map_or(Ok(true), |line| Err(RowsError::AmbiguousQuote { line }))
}

impl<'a> Records<'a> {
    fn record(&mut self) -> Result<Record<'a>, RowsError> {
        let mut record = Record { line: self.line, fields: Vec::new() };
        loop {
            record.fields.push(self.field(record.line)?);
            let mut rest = self.rest.chars();
            let end = rest.next();
            self.rest = rest.as_str();

            if end != Some(self.separator) {
                self.line += 1;
                return Ok(record);
            }
        }
    }

    /// Reads up to a separator or the end of a line. `line` is that of the record.
    fn field(&mut self, line: usize) -> Result<Cow<'a, str>, RowsError> {
        let ends = [self.separator, '\n'];
        let Some(quoted) = self.rest.trim_start_matches(' ').strip_prefix('"').filter(|_| self.has_quotes)
        else {
            let (field, rest) = self.rest.split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
            self.rest = rest;
            return Ok(if self.is_padded { field.trim_matches(' ') } else { field }.into());
        };

        // A doubled quote stands for one quote.
        let mut length = 0;
        loop {
            length += quoted[length..].find('"').ok_or(RowsError::OpenQuote { line })?;
            if !quoted[length + 1..].starts_with('"') {
                break;
            }
            length += 2;
        }

        let field = &quoted[..length];
        self.rest = quoted[length + 1..].trim_start_matches(' ');
        self.line += field.matches('\n').count();
        if !self.rest.is_empty() && !self.rest.starts_with(ends) {
            return Err(RowsError::StrayQuote { line });
        }
        Ok(if field.contains('"') { field.replace("\"\"", "\"").into() } else { field.into() })
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = Result<Record<'a>, RowsError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            match self.record() {
                Ok(record) if record.fields.iter().all(|field| field.trim().is_empty()) => {}
                // The end of a block of code, in a table that was pasted from Markdown.
                Ok(record) if record.fields == ["```"] => {}
                Ok(record) => return Some(Ok(record)),
                Err(error) => {
                    self.rest = "";
                    return Some(Err(error));
                }
            }
        }
        None
    }
}
