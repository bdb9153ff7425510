//! EDN, the notation of Clojure's data, as far as histories need it: values are only compared and shown.

use std::fmt::{self, Write as _};
use std::ops::Range;
use std::str::FromStr;
use std::sync::{Arc, LazyLock};

use regatta_text::diagnostic::Problem;

/// How deep collections may be nested.
pub(super) const DEPTH_MAX: usize = 100;

/// Keywords that a long history has millions of times. Each is allocated once.
static COMMON: LazyLock<[Arc<str>; 13]> = LazyLock::new(|| {
    [
        ":r", ":append", ":process", ":type", ":f", ":value", ":index", ":time", ":invoke", ":ok", ":txn",
        ":read", ":write",
    ]
    .map(Arc::from)
});

/// An EDN value. It is read with [`str::parse`], and displayed as EDN.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Value {
    /// `nil`.
    Nil,
    /// An integer of 64 bits.
    Integer(i64),
    /// A keyword with its colon, a symbol, a character or another number, as it was written.
    Word(Arc<str>),
    /// A string.
    Text(Arc<str>),
    /// A vector or a list.
    List(Arc<[Value]>),
    /// A set, in ascending order.
    Set(Arc<[Value]>),
    /// A map, in ascending order.
    Map(Arc<[(Value, Value)]>),
}

/// Reads values from a part of a text. Spans are those of the whole text.
pub(super) struct Reader<'a> {
    text: &'a str,
    at: usize,
}

impl Value {
    /// The keyword with this name. Characters that a keyword cannot have become `-`.
    pub(super) fn keyword(name: &str) -> Self {
        let name = name.replace(|char: char| !char.is_alphanumeric() && !"_?!*+./".contains(char), "-");
        Self::word(&[":", &name].concat())
    }

    fn word(word: &str) -> Self {
        Self::Word(COMMON.iter().find(|common| ***common == *word).map_or_else(|| word.into(), Arc::clone))
    }

    /// The keyword for a string, which stands for it in JSON. Any other value stays.
    pub(super) fn to_keyword(&self) -> Self {
        match self {
            Self::Text(name) => Self::keyword(name),
            other => other.clone(),
        }
    }

    /// The value that this JSON text has in a history. `None` if it is not JSON.
    #[doc(hidden)]
    #[must_use]
    pub fn from_json(text: &str) -> Option<Self> {
        let mut read = None;
        let keep = |value: &Self, _| {
            read = Some(value.clone());
            Ok(())
        };
        super::json::read(&format!("[{text}]"), keep).ok().and(read)
    }

    /// The name of a keyword.
    pub(super) fn name(&self) -> Option<&str> {
        match self {
            Self::Word(word) => word.strip_prefix(':'),
            _ => None,
        }
    }

    pub(super) fn map(mut pairs: Vec<(Self, Self)>) -> Self {
        pairs.sort();
        Self::Map(pairs.into())
    }

    /// The two elements of a list.
    pub(super) fn pair(&self) -> Option<&[Self; 2]> {
        match self {
            Self::List(elements) => (**elements).try_into().ok(),
            _ => None,
        }
    }

    /// The content of a string; any other value as EDN.
    pub(super) fn text(&self) -> String {
        match self {
            Self::Text(text) => text.to_string(),
            other => other.to_string(),
        }
    }

    /// `None` for `nil`.
    pub(super) fn present(&self) -> Option<Self> {
        (*self != Self::Nil).then(|| self.clone())
    }
}

impl FromStr for Value {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut reader = Reader::new(text, 0..text.len());
        let (value, _) = reader.field().map_err(|problem| problem.message)?;
        reader.discard(0).map_err(|problem| problem.message)?;
        if reader.peek().is_some() { Err("expected only one value".to_owned()) } else { Ok(value) }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |elements: &[Self]| elements.iter().map(Self::to_string).collect::<Vec<_>>().join(" ");
        match self {
            Self::Nil => f.write_str("nil"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Word(word) => f.write_str(word),
            Self::Text(text) => write_text(f, text),
            Self::List(elements) => write!(f, "[{}]", joined(elements)),
            Self::Set(elements) => write!(f, "#{{{}}}", joined(elements)),
            Self::Map(pairs) => {
                let pairs: Vec<_> = pairs.iter().map(|(key, value)| format!("{key} {value}")).collect();
                write!(f, "{{{}}}", pairs.join(", "))
            }
        }
    }
}

/// Explanations show a value as its file does.
impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

fn write_text(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_char('"')?;
    for char in text.chars() {
        match char {
            '"' | '\\' | '\n' | '\r' | '\t' => write!(f, "{}", char.escape_default())?,
            _ if char.is_control() => write!(f, "\\u{:04x}", u32::from(char))?,
            _ => f.write_char(char)?,
        }
    }
    f.write_char('"')
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str, part: Range<usize>) -> Self {
        Self { text: &text[..part.end], at: part.start }
    }

    /// The first character of what comes next, behind blanks and comments.
    pub(super) fn peek(&mut self) -> Option<char> {
        loop {
            let rest = self.rest().trim_start_matches(is_blank);
            self.at = self.text.len() - rest.len();
            if !rest.starts_with(';') {
                return rest.chars().next();
            }
            self.at += rest.find('\n').unwrap_or(rest.len());
        }
    }

    /// Skips each `#_` that comes next, with the value that it discards.
    pub(super) fn discard(&mut self, depth: usize) -> Result<(), Problem> {
        // Beyond the greatest depth, reading the `#_` as a value fails.
        while depth <= DEPTH_MAX && self.peek().is_some() && self.rest().starts_with("#_") {
            self.at += 2;
            self.nested(depth + 1)?;
        }
        Ok(())
    }

    /// Skips this bracket if it comes next, and returns its place.
    pub(super) fn bracket(&mut self, bracket: char) -> Option<usize> {
        (self.peek() == Some(bracket)).then(|| {
            self.at += 1;
            self.at - 1
        })
    }

    /// Whether another element follows in the collection that was opened at `opened`. If not, its end is skipped.
    pub(super) fn has_element(&mut self, opened: usize, close: char, depth: usize) -> Result<bool, Problem> {
        self.discard(depth)?;
        if self.peek().is_none() {
            let problem = Problem::new(opened..opened + 1, format!("this is not closed by `{close}`"));
            return Err(problem.help("if the file was cut off, remove its last operation"));
        }
        Ok(self.bracket(close).is_none())
    }

    /// The next value and its span.
    pub(super) fn value(&mut self) -> Result<(Value, Range<usize>), Problem> {
        self.spanned(0)
    }

    /// The same for a value that will be written within a map, and then be one level deeper.
    pub(super) fn field(&mut self) -> Result<(Value, Range<usize>), Problem> {
        self.spanned(1)
    }

    fn spanned(&mut self, depth: usize) -> Result<(Value, Range<usize>), Problem> {
        self.discard(depth)?;
        self.peek();
        let start = self.at;
        let value = self.nested(depth)?;
        Ok((value, start..self.at))
    }

    fn nested(&mut self, depth: usize) -> Result<Value, Problem> {
        self.discard(depth)?;
        let next = self.peek();
        let start = self.at;
        let problem = |message: String| Err(Problem::new(start..start + 1, message));
        if depth > DEPTH_MAX {
            return problem(format!("values are nested more than {DEPTH_MAX} deep"));
        }

        match next {
            None => problem("expected a value".to_owned()),
            Some(close @ (')' | ']' | '}')) => problem(format!("expected a value, found `{close}`")),
            Some('\\') if self.rest().len() == 1 => problem("expected a character after `\\`".to_owned()),
            Some('"') => self.string(),
            Some('[') => Ok(Value::List(self.elements(']', depth)?.into())),
            Some('(') => Ok(Value::List(self.elements(')', depth)?.into())),
            Some('{') => match self.elements('}', depth)?.as_chunks() {
                (pairs, []) => {
                    Ok(Value::map(pairs.iter().cloned().map(|[key, value]| (key, value)).collect()))
                }
                _ => problem("this map has a key without a value".to_owned()),
            },
            Some('#') if self.rest().starts_with("#{") => {
                self.at += 1;
                let mut elements = self.elements('}', depth)?;
                elements.sort();
                Ok(Value::Set(elements.into()))
            }
            // A tag, such as the name of a record, is left out. `##Inf` is a number.
            Some('#') if !self.rest().starts_with("##") => {
                self.word();
                self.nested(depth + 1)
            }
            Some(_) => Ok(match self.word() {
                "nil" => Value::Nil,
                word => {
                    let number = word.strip_suffix('N').unwrap_or(word).parse();
                    number.map_or_else(|_| Value::word(word), Value::Integer)
                }
            }),
        }
    }

    fn elements(&mut self, close: char, depth: usize) -> Result<Vec<Value>, Problem> {
        let opened = self.at;
        self.at += 1;

        let mut elements = Vec::new();
        while self.has_element(opened, close, depth + 1)? {
            elements.push(self.nested(depth + 1)?);
        }
        Ok(elements)
    }

    fn word(&mut self) -> &'a str {
        let rest = self.rest();
        // A character such as `\(` may be one that ends other words.
        let mut characters = rest.char_indices().skip(if rest.starts_with('\\') { 2 } else { 1 });
        let end = characters.find(|(_, char)| {
            is_blank(*char) || matches!(char, '(' | ')' | '[' | ']' | '{' | '}' | '"' | ';')
        });
        let word = &rest[..end.map_or(rest.len(), |(end, _)| end)];
        self.at += word.len();
        word
    }

    fn string(&mut self) -> Result<Value, Problem> {
        let opened = self.at;
        let mut text = String::new();
        let mut characters = self.rest().char_indices().skip(1);
        while let Some((offset, char)) = characters.next() {
            let at = opened + offset;
            match char {
                '"' => {
                    self.at = at + 1;
                    return Ok(Value::Text(text.into()));
                }
                '\\' => {
                    let char = unescaped(characters.by_ref().map(|(_, char)| char));
                    text.push(char.ok_or_else(|| Problem::new(at..at + 2, "this escape is unknown"))?);
                }
                _ => text.push(char),
            }
        }
        Err(Problem::new(opened..opened + 1, "this string is not closed"))
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }
}

/// The character that an escape stands for, from what follows its backslash.
fn unescaped(mut characters: impl Iterator<Item = char>) -> Option<char> {
    match characters.next()? {
        'n' => Some('\n'),
        'r' => Some('\r'),
        't' => Some('\t'),
        'b' => Some('\u{8}'),
        'f' => Some('\u{c}'),
        'u' => char::from_u32(u32::from_str_radix(&characters.take(4).collect::<String>(), 16).ok()?),
        char @ ('"' | '\\') => Some(char),
        _ => None,
    }
}

fn is_blank(char: char) -> bool {
    match char {
        ' ' | ',' => true,
        '!'..='~' => false,
        _ => regatta_text::copied::is_blank(char),
    }
}
