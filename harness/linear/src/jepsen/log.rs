//! The entries of a history as Jepsen has them, whatever their model: read from its three layouts or JSON, and written as EDN.
//!
//! A `:process` that is neither an integer nor `:nemesis` is an error, except in an `:info` entry, which is ignored.
//! A line that seems to have a client's operation is read or is an error: skipping it could hide a violation.
//!
//! The EDN that is written has the fields `:index`, `:process`, `:type`, `:f`, `:key`, `:value`, `:time`, `:error` and
//! `:mismatch`.
//!
//! With `:mismatch true`, a failed `:cas` has seen another value than it expected. Its `:fail` entry must then repeat the
//! `:value` of its `:invoke`.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use regatta_text::diagnostic::{Lines, Problem};

use super::edn::{Reader, Value};
use super::json;
use super::options::ModelName;
use super::written::Notation;

const EXAMPLE: &str = "an operation looks like {:process 0, :type :invoke, :f :write, :value 3}";
const JSON_EXAMPLE: &str =
    r#"an operation looks like {"process": 0, "type": "invoke", "f": "write", "value": 3}"#;

/// A history in Jepsen's terms. It is displayed as EDN, one operation a line.
#[derive(Debug, Clone, Default)]
pub struct Log {
    pub(super) entries: Vec<Entry>,
}

/// The invocation or the end of an operation.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    /// A number for a client; anything else, such as `:nemesis`, is not one.
    pub(super) process: Value,
    pub(super) kind: Kind,
    pub(super) f: Value,
    pub(super) value: Value,
    pub(super) key: Option<Value>,
    /// Nanoseconds since the start.
    pub(super) time: Option<Value>,
    pub(super) error: Option<Value>,
    /// Whether a `:cas` that fails has seen another value than it expected.
    pub(super) is_mismatch: bool,
    pub(super) notation: Notation,
    /// Its bytes in the text that it was read from.
    pub(super) span: Range<usize>,
    pub(super) line: usize,
    /// The name of its client and its time, if it was [appended](Log::append).
    pub(super) origin: Option<(Arc<str>, Duration)>,
}

/// Orders times. The integer has the digits that a float rounds away, and a text such as a date of RFC 3339 sorts as it is.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(super) struct Time<'a>(f64, i64, &'a str);

/// The `:type` of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// An operation begins.
    Invoke,
    /// It has taken effect.
    Ok,
    /// It has not, and never will.
    Fail,
    /// It may take effect at any time.
    Info,
}

impl Log {
    /// Reads EDN maps, one after the other or in one vector, as in `history.edn`. Also reads lines of the form
    /// `0 :invoke :write 3`, as in `history.txt` or among the other lines of `jepsen.log`.
    ///
    /// JSON objects can stand for the maps, with strings in place of keywords.
    ///
    /// # Errors
    /// The first mistake in the text.
    pub fn read(text: &str) -> Result<Self, Problem> {
        let mut reader = Reader::new(text, 0..text.len());
        let is_edn = matches!(reader.peek(), Some('{' | '[' | '(' | '#'));
        let mut entries = if json::is_json(text) {
            // A map of EDN can begin with a string too.
            read_objects(text).or_else(|problem| read_maps(reader).map_err(|_| problem))?
        } else if is_edn {
            read_maps(reader)?
        } else {
            read_lines(text)?
        };
        if entries.is_empty() {
            return Err(Problem::new(0..0, "this is not a history: it has no operation").help(EXAMPLE));
        }

        let lines = Lines::new(text);
        for entry in &mut entries {
            entry.line = lines.line(entry.span.start);
        }
        Ok(Self { entries })
    }

    /// How many operations the clients invoked.
    #[must_use]
    pub fn operations(&self) -> usize {
        self.of_clients().filter(|entry| entry.kind == Kind::Invoke).count()
    }

    /// The process and the type of each entry of a client.
    pub fn entries(&self) -> impl Iterator<Item = (i64, Kind)> {
        self.entries.iter().filter_map(|entry| match entry.process {
            Value::Integer(process) => Some((process, entry.kind)),
            _ => None,
        })
    }

    /// The `:f` of the last entry, without its colon.
    #[doc(hidden)]
    #[must_use]
    pub fn last_function(&self) -> Option<&str> {
        self.entries.last()?.f.name()
    }

    /// The `:key` of the last entry, or else the first half of a pair, which is the key if keys are independent.
    #[doc(hidden)]
    #[must_use]
    pub fn last_key(&self) -> Option<&Value> {
        let entry = self.entries.last()?;
        entry.key.as_ref().or_else(|| entry.value.pair().map(|[key, _]| key))
    }

    /// The `:value` of the last entry, if the checker takes that entry for an answer.
    #[doc(hidden)]
    #[must_use]
    pub fn last_answer(&self) -> Option<&Value> {
        let entry = self.entries.last()?;
        (entry.kind == Kind::Ok || entry.kind == Kind::Fail && entry.is_mismatch).then_some(&entry.value)
    }

    /// Adds the entries of another history, as those of `process` at this time. A violation then has the name `client` and the
    /// time, in place of the process and the line. That joins the histories of programs which number their processes alike.
    pub fn append(&mut self, other: Self, client: &str, process: i64, at: Duration) {
        let time = Some(Value::Integer(i64::try_from(at.as_nanos()).unwrap_or(i64::MAX)));
        for entry in other.entries.into_iter().filter(|entry| matches!(entry.process, Value::Integer(_))) {
            let (process, line, origin) =
                (Value::Integer(process), self.entries.len() + 1, Some((client.into(), at)));
            self.entries.push(Entry { process, time: time.clone(), span: 0..0, line, origin, ..entry });
        }
    }

    pub(super) fn of_clients(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| matches!(entry.process, Value::Integer(_)))
    }
}

impl fmt::Display for Log {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, entry) in self.entries.iter().enumerate() {
            let Entry { process, kind, f, value, key, time, error, .. } = entry;
            write!(out, "{{:index {index}, :process {process}, :type :{}, :f {f}", kind.name())?;
            for (name, field) in [
                ("key", key.as_ref()),
                ("value", Some(value)),
                ("time", time.as_ref()),
                ("error", error.as_ref()),
            ] {
                field.iter().try_for_each(|field| write!(out, ", :{name} {field}"))?;
            }
            writeln!(out, "{}}}", if entry.is_mismatch { ", :mismatch true" } else { "" })?;
        }
        Ok(())
    }
}

impl Entry {
    pub(super) const fn new(process: Value, kind: Kind, f: Value, value: Value) -> Self {
        Self {
            process,
            kind,
            f,
            value,
            key: None,
            time: None,
            error: None,
            is_mismatch: false,
            notation: Notation::Edn,
            span: 0..0,
            line: 0,
            origin: None,
        }
    }

    /// Its `:time`, unless that is neither a number nor a text.
    pub(super) fn moment(&self) -> Option<Time<'_>> {
        let whole = |time: i64| Time(time as f64, time, "");
        match self.time.as_ref()? {
            Value::Integer(time) => Some(whole(*time)),
            Value::Word(time) | Value::Text(time) => Some(match (time.parse(), time.parse::<f64>()) {
                (Ok(time), _) => whole(time),
                (_, Ok(time)) if time.is_finite() => Time(time, time as i64, ""),
                _ => Time(0.0, 0, time),
            }),
            _ => None,
        }
    }

    pub(super) fn problem(&self, message: impl Into<String>) -> Problem {
        // An appended entry has no text to point at.
        let place = self.origin.as_ref().map(|(client, _)| format!("line {}, from `{client}`: ", self.line));
        Problem::new(self.span.clone(), place.unwrap_or_default() + &message.into())
    }

    fn from_map(map: &Value, span: Range<usize>, notation: Notation) -> Result<Self, Problem> {
        let is_json = notation == Notation::Json;
        let (example, colon) = if is_json { (JSON_EXAMPLE, "") } else { (EXAMPLE, ":") };
        let problem = |message: String| Problem::new(span.clone(), message);
        let Value::Map(pairs) = map else {
            return Err(problem("expected an operation".to_owned()).help(example));
        };
        // A map is sorted.
        if let Some(two) = pairs.windows(2).find(|two| two[0].0 == two[1].0) {
            return Err(
                problem(format!("this operation has `{}` twice", two[0].0.text())).help("keep only one")
            );
        }

        let is_named = |key: &Value, name: &str| match key {
            Value::Text(text) => is_json && **text == *name,
            other => other.name() == Some(name),
        };
        let field = |name: &str| pairs.iter().find(|(key, _)| is_named(key, name))?.1.present();
        let required = |name| {
            let value = field(name).map(|value| if is_json { value.to_keyword() } else { value });
            value.ok_or_else(|| problem(format!("this operation has no `{colon}{name}`")).help(example))
        };

        let kind = required("type")?;
        let unknown =
            || problem(format!("unknown type `{kind}`")).help("the types are :invoke, :ok, :fail and :info");
        let kind = Kind::of(&kind).ok_or_else(unknown)?;

        let process = required("process")?;
        if kind != Kind::Info && !matches!(process, Value::Integer(_)) && process.name() != Some("nemesis") {
            let help = "give each client an integer; only `:nemesis` is left out of the check";
            return Err(problem(format!("the process `{process}` is no number of a client")).help(help));
        }

        let mut value = field("value").unwrap_or(Value::Nil);
        let f = match &value {
            // Elle does not read the `:f` of a transaction, so its histories may lack one.
            Value::List(steps) if matches!(steps.first(), Some(Value::List(_))) && field("f").is_none() => {
                Value::keyword("txn")
            }
            _ => required("f")?,
        };
        if is_json
            && f.name() == Some("txn")
            && let Value::List(steps) = &value
        {
            value = Value::List(steps.iter().map(with_keyword).collect());
        }
        Ok(Self {
            process,
            kind,
            f,
            value,
            notation,
            key: field("key"),
            time: field("time"),
            error: field("error").or_else(|| field("exception")),
            is_mismatch: matches!(field("mismatch"), Some(Value::Word(word)) if &*word == "true"),
            span,
            line: 0,
            origin: None,
        })
    }
}

impl Kind {
    fn of(value: &Value) -> Option<Self> {
        [Self::Invoke, Self::Ok, Self::Fail, Self::Info]
            .into_iter()
            .find(|kind| value.name() == Some(kind.name()))
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Invoke => "invoke",
            Self::Ok => "ok",
            Self::Fail => "fail",
            Self::Info => "info",
        }
    }
}

/// A step of a transaction in JSON, with a keyword for its name.
fn with_keyword(step: &Value) -> Value {
    let Value::List(parts) = step else { return step.clone() };
    Value::List(parts.iter().take(1).map(Value::to_keyword).chain(parts.iter().skip(1).cloned()).collect())
}

fn read_objects(text: &str) -> Result<Vec<Entry>, Problem> {
    let mut entries = Vec::new();
    json::read(text, |map, span| {
        Entry::from_map(map, span, Notation::Json).map(|entry| entries.push(entry))
    })?;
    Ok(entries)
}

fn read_maps(mut reader: Reader<'_>) -> Result<Vec<Entry>, Problem> {
    let mut entries = Vec::new();
    let mut read_one = |reader: &mut Reader<'_>| {
        let (map, span) = reader.value()?;
        Entry::from_map(&map, span, Notation::Edn).map(|entry| entries.push(entry))
    };

    for (open, close) in [('[', ']'), ('(', ')')] {
        reader.discard(0)?;
        if let Some(opened) = reader.bracket(open) {
            while reader.has_element(opened, close, 0)? {
                read_one(&mut reader)?;
            }
        }
    }
    reader.discard(0)?;
    while reader.peek().is_some() {
        read_one(&mut reader)?;
        reader.discard(0)?;
    }
    Ok(entries)
}

fn read_lines(text: &str) -> Result<Vec<Entry>, Problem> {
    let mut entries = Vec::new();
    let mut end = 0;
    for line in text.split_inclusive('\n') {
        end += line.len();
        // The prefix of a logger ends with a dash, or with its name, such as `jepsen.util`.
        let after_dash = line.split_once(" - ").map(|(_, message)| message);
        let name = line.split_once(" jepsen.").and_then(|(_, rest)| rest.split_once(char::is_whitespace));
        let after_name = name.map(|(_, message)| message);
        if let Some(message) =
            [Some(line), after_dash, after_name].into_iter().flatten().find(|it| is_operation(it))
        {
            entries.push(read_line(text, end - message.len()..end)?);
        } else if mentions_operation(line) {
            let start = end - line.len();
            let message = "this line has an operation, but not in a form that can be read";
            let help = "a line looks like `0 :ok :write 3`, with an integer for the process; correct it, or remove it";
            return Err(Problem::new(start..start + line.trim_end().len(), message).help(help));
        }
    }
    Ok(entries)
}

/// Whether a line begins with the number of a process and a keyword, or is an invocation by another client.
fn is_operation(line: &str) -> bool {
    let mut words = line.split_whitespace();
    let (Some(process), Some(kind)) = (words.next(), words.next()) else { return false };
    if process.parse::<i64>().is_ok() {
        return kind.starts_with(':');
    }
    // A log also has maps, with `:type :invoke` in them.
    kind == ":invoke" && process != ":nemesis" && !process.ends_with(":type")
}

/// Whether a line has a type that decides a verdict, followed by an operation of a built-in model. Comments and the
/// nemesis do not count.
fn mentions_operation(line: &str) -> bool {
    let words = line.split(|char: char| char.is_whitespace() || char == ',').filter(|word| !word.is_empty());
    let words = words.take_while(|word| *word != ":nemesis");
    let is_type = |word: &str| matches!(word.trim_start_matches(':'), "invoke" | "ok" | "fail");
    let is_function = |word: &str| word.strip_prefix(':').and_then(ModelName::with_function).is_some();

    !line.trim_start().starts_with(';')
        && words.clone().zip(words.skip(1)).any(|(kind, f)| is_type(kind) && is_function(f))
}

fn read_line(text: &str, span: Range<usize>) -> Result<Entry, Problem> {
    let mut reader = Reader::new(text, span.start..span.start + text[span.clone()].trim_end().len());
    let mut fields = Vec::new();
    let mut end = span.start;
    for name in ["process", "type", "f", "value"] {
        let (value, read) =
            reader.field().map_err(|problem| problem.help("a line looks like `0 :invoke :write 3`"))?;
        fields.push((Value::keyword(name), value));
        end = read.end;
    }

    // An error is any text.
    let error = text[end..span.end].trim();
    if !error.is_empty() {
        fields.push((Value::keyword("error"), error.parse().unwrap_or_else(|_| Value::Text(error.into()))));
    }
    Entry::from_map(&Value::map(fields), span, Notation::Edn)
}
