//! From the text of a condition to its tokens, by the lexical grammar of CEL.

use std::ops::Range;

use super::datum::Datum;
use crate::diagnostic::Problem;

#[derive(Debug, Clone)]
pub(super) enum Token<'a> {
    /// An identifier or a keyword.
    Word(&'a str),
    /// A field between backticks, without them.
    Quoted(&'a str),
    /// A whole number without a suffix. Whether it fits depends on the sign before it.
    Whole(u64),
    Literal(Datum),
    Symbol(&'a str),
    End,
}

/// A token, and its length in bytes.
type Lexed<'a> = Result<(Token<'a>, usize), Problem>;

/// The first token of `source` from the byte `from` on, and its place.
///
/// # Errors
/// There is no valid token.
pub(super) fn token(source: &str, from: usize) -> Result<(Token<'_>, Range<usize>), Problem> {
    let mut rest = source[from..].trim_start();
    while rest.starts_with("//") {
        rest = rest.split_once('\n').map_or("", |(_, after)| after.trim_start());
    }

    let start = source.len() - rest.len();
    let moved =
        |problem: Problem| Problem { span: start + problem.span.start..start + problem.span.end, ..problem };
    let (token, length) = first(rest).map_err(moved)?;
    Ok((token, start..start + length))
}

/// The places of the texts and comments of a condition, up to its first invalid token.
pub(crate) fn quoted(source: &str) -> Vec<Range<usize>> {
    let mut places = Vec::new();
    let mut end = 0;
    while let Ok((token, span)) = token(source, end) {
        places.extend(source[end..span.start].find("//").map(|comment| end + comment..span.start));
        end = span.end;
        match token {
            Token::Literal(Datum::Text(_) | Datum::Bytes(_)) | Token::Quoted(_) => places.push(span),
            Token::End => break,
            _ => {}
        }
    }
    places
}

pub(super) fn syntax_error(span: Range<usize>, message: &str) -> Problem {
    Problem::new(span, format!("not a valid condition: {message}"))
        .help("conditions are CEL, for example `nodes.all(n, n.members.size() == 3)`")
}

/// The token at the beginning of `rest`.
fn first(rest: &str) -> Lexed<'_> {
    let Some(first) = rest.chars().next() else { return Ok((Token::End, 0)) };
    if rest.strip_prefix('.').unwrap_or(rest).starts_with(|c: char| c.is_ascii_digit()) {
        return number(rest);
    }

    let word = &rest[..rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len())];
    let is_prefix = ["", "r", "b", "br", "rb"].iter().any(|prefix| word.eq_ignore_ascii_case(prefix));
    if is_prefix && rest[word.len()..].starts_with(['\'', '"']) {
        return text(rest, word);
    }
    if !word.is_empty() {
        return Ok((Token::Word(word), word.len()));
    }
    if let Some((name, _)) = rest.strip_prefix('`').and_then(|after| after.split_once('`')) {
        return Ok((Token::Quoted(name), name.len() + 2));
    }

    match SYMBOLS.into_iter().find(|symbol| rest.starts_with(symbol)) {
        Some(symbol) => Ok((Token::Symbol(symbol), symbol.len())),
        None => Err(syntax_error(0..first.len_utf8(), &format!("`{first}` has no meaning here"))),
    }
}

fn number(rest: &str) -> Lexed<'_> {
    // Where the digits from `from` on end, if there are any.
    let digits = |from: usize, radix: u32| {
        let end = rest[from..].find(|c: char| !c.is_digit(radix)).map_or(rest.len(), |length| from + length);
        (end > from).then_some(end)
    };
    if let Some(end) = (rest.starts_with("0x") || rest.starts_with("0X")).then(|| digits(2, 16)).flatten() {
        return whole(rest, 2..end, 16);
    }

    let whole_end = digits(0, 10).unwrap_or(0);
    let mut end = whole_end;
    if rest[end..].starts_with('.') {
        end = digits(end + 1, 10).unwrap_or(end);
    }
    if rest[end..].starts_with(['e', 'E']) {
        let exponent = if rest[end + 1..].starts_with(['+', '-']) { end + 2 } else { end + 1 };
        end = digits(exponent, 10).unwrap_or(end);
    }
    if end == whole_end {
        return whole(rest, 0..end, 10);
    }

    let double = rest[..end].parse().map_err(|_| too_large(0..end))?;
    Ok((Token::Literal(Datum::Double(double)), end))
}

fn whole(rest: &str, digits: Range<usize>, radix: u32) -> Lexed<'_> {
    let end = digits.end;
    let value = u64::from_str_radix(&rest[digits], radix).map_err(|_| too_large(0..end))?;
    if rest[end..].starts_with(['u', 'U']) {
        Ok((Token::Literal(Datum::Uint(value)), end + 1))
    } else {
        Ok((Token::Whole(value), end))
    }
}

pub(super) fn too_large(span: Range<usize>) -> Problem {
    syntax_error(span, "the number is too large")
}

/// A text or bytes. `prefix` is what stands before the quotes: `r` for no escapes, `b` for bytes.
fn text<'a>(rest: &'a str, prefix: &str) -> Lexed<'a> {
    let is_raw = prefix.contains(['r', 'R']);
    let is_bytes = prefix.contains(['b', 'B']);
    let opened = &rest[prefix.len()..];
    let quote =
        if opened.starts_with("'''") || opened.starts_with("\"\"\"") { &opened[..3] } else { &opened[..1] };

    let mut found = Vec::new();
    let mut at = prefix.len() + quote.len();
    while !rest[at..].starts_with(quote) {
        let Some(character) = rest[at..].chars().next() else {
            return Err(syntax_error(0..prefix.len() + quote.len(), "the text does not end"));
        };
        if character == '\\' && !is_raw {
            at += escape(&rest[at..], is_bytes, &mut found).ok_or_else(|| bad_escape(rest, at))?;
        } else {
            push(&mut found, character);
            at += character.len_utf8();
        }
    }

    let value = if is_bytes {
        Datum::Bytes(found.into())
    } else {
        Datum::Text(String::from_utf8_lossy(&found).into())
    };
    Ok((Token::Literal(value), at + quote.len()))
}

/// Adds what the escape at the beginning of `rest` stands for to `found`. Returns its length, if it is valid.
fn escape(rest: &str, is_bytes: bool, found: &mut Vec<u8>) -> Option<usize> {
    let (digits, radix) = match rest[1..].chars().next()? {
        'x' | 'X' => (2..4, 16),
        'u' if !is_bytes => (2..6, 16),
        'U' if !is_bytes => (2..10, 16),
        '0'..='3' => (1..4, 8),
        letter => {
            let (_, meaning) = ESCAPES.into_iter().find(|(known, _)| *known == letter)?;
            push(found, meaning);
            return Some(2);
        }
    };

    let length = digits.end;
    let digits = rest.get(digits).filter(|digits| digits.chars().all(|c| c.is_digit(radix)))?;
    let code = u32::from_str_radix(digits, radix).ok()?;
    if is_bytes {
        found.push(u8::try_from(code).ok()?);
    } else {
        push(found, char::from_u32(code)?);
    }
    Some(length)
}

fn push(found: &mut Vec<u8>, character: char) {
    found.extend(character.encode_utf8(&mut [0; 4]).bytes());
}

fn bad_escape(rest: &str, at: usize) -> Problem {
    let end = at + 1 + rest[at + 1..].chars().next().map_or(0, char::len_utf8);
    syntax_error(at..end, &format!("`{}` does not begin a valid escape", &rest[at..end]))
        .help(r"for a backslash, write `\\` or a raw text such as `r'\d+'`; escapes are `\n`, `\x41`, `\u00e9` and the like")
}

/// Longer symbols come before those that they begin with.
const SYMBOLS: [&str; 24] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "+", "-", "*", "/", "%", "?", ":", ".", ",", "(", ")",
    "[", "]", "{", "}",
];

/// The escapes of one letter, with what each stands for.
const ESCAPES: [(char, char); 12] = [
    ('a', '\x07'),
    ('b', '\x08'),
    ('f', '\x0c'),
    ('n', '\n'),
    ('r', '\r'),
    ('t', '\t'),
    ('v', '\x0b'),
    ('\\', '\\'),
    ('?', '?'),
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
];
