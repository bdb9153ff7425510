//! Parses TOML into a tree.

use toml::Spanned;
use toml::de::{DeTable, DeValue};
use toml_parser::lexer::TokenKind;

use super::{Entry, Node, Problems, Span, Table, Text, Value};
use crate::diagnostic::Problem;

/// The most tables and lists of a file. The parser takes about a kilobyte for a table, which can be two bytes of text.
pub(crate) const TABLES_MAX: usize = 150_000;

/// Of a longer text, only the first syntax error is reported: the parser would keep one for nearly every byte.
const RECOVERED_BYTES_MAX: usize = 64 * 1024;

/// Parses `source`. Reports syntax errors, and returns what could be read in spite of them.
pub(crate) fn parse(source: &str, problems: &Problems) -> Table {
    if let Some(span) = table_above_limit(source) {
        let problem = Problem::new(span, format!("the file has more than {TABLES_MAX} tables and lists"));
        problems.report(problem.help("split it into several scenarios"));
        return Table::default();
    }

    let (document, errors) = if source.len() <= RECOVERED_BYTES_MAX {
        DeTable::parse_recoverable(source)
    } else {
        // The beginning has the version of the format.
        let beginning =
            || DeTable::parse_recoverable(&source[..source.floor_char_boundary(RECOVERED_BYTES_MAX)]).0;
        DeTable::parse(source)
            .map_or_else(|first| (beginning(), vec![first]), |document| (document, Vec::new()))
    };
    for error in errors.iter().take_while(|_| !problems.is_full()) {
        let span = error.span().unwrap_or(source.len()..source.len());
        problems.report(Problem::new(span, format!("not valid TOML: {}", error.message().trim())));
    }
    table(document.get_ref(), source, problems)
}

/// Where the first table or list above [`TABLES_MAX`] opens. A dot counts too, as it opens a table in a key.
fn table_above_limit(source: &str) -> Option<Span> {
    // Counting bytes is much faster than lexing, and nearly always enough.
    source.bytes().filter(|byte| matches!(byte, b'[' | b'{' | b'.')).nth(TABLES_MAX)?;

    let mut previous = TokenKind::Newline;
    let mut opening = toml_parser::Source::new(source).lex().filter(|token| {
        match (std::mem::replace(&mut previous, token.kind()), token.kind()) {
            (TokenKind::LeftSquareBracket, TokenKind::LeftSquareBracket) => {
                // `[[step]]` is one table.
                previous = TokenKind::Atom;
                false
            }
            (_, kind) => {
                matches!(kind, TokenKind::LeftSquareBracket | TokenKind::LeftCurlyBracket | TokenKind::Dot)
            }
        }
    });
    opening.nth(TABLES_MAX).map(|token| token.span().start()..token.span().end())
}

fn table(table: &DeTable<'_>, source: &str, problems: &Problems) -> Table {
    let mut entries: Vec<Entry> = table
        .iter()
        .map(|(key, value)| Entry {
            key: key.get_ref().to_string(),
            key_span: key.span(),
            node: node(value, source, problems),
        })
        .collect();
    // The crate sorts by key. The cells of a matrix, and mistakes, are in file order.
    entries.sort_by_key(|entry| entry.key_span.start);
    Table { entries }
}

fn node(spanned: &Spanned<DeValue<'_>>, source: &str, problems: &Problems) -> Node {
    let span = spanned.span();
    let value = match spanned.get_ref() {
        DeValue::String(text) => Value::String(text_with_origin(text, &span, source)),
        DeValue::Integer(integer) => i64::from_str_radix(integer.as_str(), integer.radix())
            .map_or_else(|_| bad(&span, "the integer does not fit into 64 bits", problems), Value::Integer),
        DeValue::Float(float) => match float.as_str().parse::<f64>() {
            Ok(float) if float.is_finite() => Value::Float(float),
            _ => bad(&span, "the float is not a finite number", problems),
        },
        DeValue::Boolean(boolean) => Value::Boolean(*boolean),
        DeValue::Datetime(_) => Value::Datetime,
        DeValue::Array(array) => {
            Value::Array(array.iter().map(|value| node(value, source, problems)).collect())
        }
        DeValue::Table(inner) => Value::Table(table(inner, source, problems)),
    };
    Node { span, value }
}

fn bad(span: &Span, message: &str, problems: &Problems) -> Value {
    problems.report(Problem::new(span.clone(), message));
    Value::Bad
}

/// Finds the place of each byte of a decoded string, by following the literal in the file letter by letter.
fn text_with_origin(text: &str, span: &Span, source: &str) -> Text {
    // After a syntax error, a string may have lost its quotes.
    let literal = source.get(span.clone()).unwrap_or_default();
    let quotes = if literal.starts_with("\"\"\"") || literal.starts_with("'''") { 3 } else { 1 };
    let mut rest = literal.get(quotes..literal.len().saturating_sub(quotes)).unwrap_or_default();
    let end = span.end.saturating_sub(quotes);
    if quotes == 3 {
        // A line end behind the opening quotes does not belong to the string.
        rest = rest.strip_prefix("\r\n").or_else(|| rest.strip_prefix('\n')).unwrap_or(rest);
    }
    let mut origin = Vec::with_capacity(text.len() + 1);
    for letter in text.chars() {
        let mut length = if rest.starts_with("\r\n") { 2 } else { letter.len_utf8() };
        if literal.starts_with('"') {
            // A backslash at the end of a line joins it with the next word.
            while let Some(next) =
                rest.strip_prefix('\\').filter(|next| next.starts_with(char::is_whitespace))
            {
                rest = next.trim_start();
            }
            length = match rest.strip_prefix('\\').and_then(|escape| escape.chars().next()) {
                None => length,
                Some('x') => 4,
                Some('u') => 6,
                Some('U') => 10,
                Some(_) => 2,
            };
        }
        origin.extend(std::iter::repeat_n(end - rest.len(), letter.len_utf8()));
        rest = rest.get(length..).unwrap_or_default();
    }
    origin.push(end);
    Text { text: text.to_owned(), origin }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_of(source: &str) -> Text {
        let problems = Problems::default();
        let table = parse(source, &problems);
        assert!(problems.count() == 0, "{source:?} is not valid");
        match &table.entries[0].node.value {
            Value::String(text) => text.clone(),
            other => panic!("{other:?} is not a string"),
        }
    }

    #[test]
    fn every_form_of_string_keeps_the_place_of_each_of_its_letters() {
        let forms = [
            r#"k = "a Z b""#,
            r"k = 'a Z b'",
            "k = \"\"\"\na Z b\"\"\"",
            "k = '''\r\na Z b'''",
            r#"k = "\ta\\ \"\u00e9 Z b""#,
            r#"k = "\x41\e Z b""#,
            "k = \"\"\"one \\\n    two Z b\"\"\"",
            "k = \"日本 Z b\"",
        ];
        for source in forms {
            let text = text_of(source);
            let at = text.text.find('Z').expect("each form has a Z");
            assert_eq!(&source[text.place(at..at + 1)], "Z", "in {source:?}");
        }
    }

    #[test]
    fn entries_come_in_the_order_of_the_file() {
        let table = parse("z = 1\na = 2\nm = 3\n", &Problems::default());
        let keys: Vec<&str> = table.entries.iter().map(|entry| entry.key.as_str()).collect();
        assert_eq!(keys, ["z", "a", "m"]);
    }

    #[test]
    fn a_number_that_does_not_fit_is_reported_and_passed_over() {
        let problems = Problems::default();
        let table = parse("a = 99999999999999999999\nb = inf\n", &problems);
        assert!(table.entries.iter().all(|entry| matches!(entry.node.value, Value::Bad)));
        assert_eq!(problems.count(), 2);
    }
}
