//! Reads JSON (RFC 8259) into the values of EDN.
//!
//! `serde_json` checks the syntax and decodes strings. It would round a long number, and two elements could become equal. So the
//! values are built here, and a number keeps its digits.

use std::ops::Range;

use regatta_text::diagnostic::Problem;
use serde::de::IgnoredAny;

use super::edn::{DEPTH_MAX, Value};

/// Whether the first operation of a text begins like an object of JSON.
pub(super) fn is_json(text: &str) -> bool {
    let first = text.trim_start().trim_start_matches('[').trim_start();
    first.strip_prefix('{').is_some_and(|fields| fields.trim_start().starts_with('"'))
}

/// Passes each value of the text to `take`, with its span. An array stands for its elements.
pub(super) fn read(
    text: &str,
    mut take: impl FnMut(&Value, Range<usize>) -> Result<(), Problem>,
) -> Result<(), Problem> {
    let mut checked = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let mut reader = Reader { text, at: 0 };
    while let Some(result) = checked.next() {
        result.map_err(|error| syntax_problem(text, checked.byte_offset(), &error))?;

        reader.text = &text[..checked.byte_offset()];
        if reader.peek() == Some(b'[') {
            reader.at += 1;
        }
        while reader.has_element() {
            let start = reader.at;
            take(&reader.value(0)?, start..reader.at)?;
        }
    }
    Ok(())
}

/// Places an error in the value that begins at `start`.
fn syntax_problem(text: &str, start: usize, error: &serde_json::Error) -> Problem {
    if error.is_eof() {
        let problem = Problem::new(start..start + 1, "this is not closed");
        return problem.help("if the file was cut off, remove its last operation");
    }
    let before: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
    let at = (before + error.column()).saturating_sub(1);
    let message = error.to_string();
    Problem::new(
        at..at + 1,
        format!("this is not JSON: {}", message.split(" at line ").next().unwrap_or_default()),
    )
}

/// Reads a text whose syntax is known to be right.
struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Reader<'_> {
    fn value(&mut self, depth: usize) -> Result<Value, Problem> {
        let first = self.peek();
        let start = self.at;
        let rest = &self.text[start..];
        let problem = |message: &str| Problem::new(start..start + 1, message);
        if depth > DEPTH_MAX {
            return Err(problem(&format!("values are nested more than {DEPTH_MAX} deep")));
        }

        match first {
            Some(b'[') => Ok(Value::List(self.elements(|reader| reader.value(depth + 1))?.into())),
            Some(b'{') => self
                .elements(|reader| Ok((reader.value(depth + 1)?, reader.value(depth + 1)?)))
                .map(Value::map),
            Some(b'"') => {
                let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
                let text = strings.next().and_then(Result::ok);
                self.at += strings.byte_offset();
                Ok(Value::Text(
                    text.ok_or_else(|| problem("this string has half of a surrogate pair"))?.into(),
                ))
            }
            _ => {
                let length =
                    rest.bytes().take_while(|it| it.is_ascii_alphanumeric() || b"+-.".contains(it)).count();
                self.at += length;
                Ok(match &rest[..length] {
                    "null" => Value::Nil,
                    word => word.parse().map_or_else(|_| Value::Word(word.into()), Value::Integer),
                })
            }
        }
    }

    fn elements<T>(&mut self, read: impl Fn(&mut Self) -> Result<T, Problem>) -> Result<Vec<T>, Problem> {
        self.at += 1;
        let mut elements = Vec::new();
        while self.has_element() {
            elements.push(read(self)?);
        }
        Ok(elements)
    }

    /// Whether another value follows. If not, the closing bracket is skipped.
    fn has_element(&mut self) -> bool {
        match self.peek() {
            Some(b']' | b'}') => {
                self.at += 1;
                false
            }
            next => next.is_some(),
        }
    }

    /// The next byte, behind blanks and separators.
    fn peek(&mut self) -> Option<u8> {
        loop {
            match self.text.as_bytes().get(self.at) {
                Some(b' ' | b'\t' | b'\n' | b'\r' | b',' | b':') => self.at += 1,
                next => return next.copied(),
            }
        }
    }
}
