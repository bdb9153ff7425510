//! Reads an ACL from TOML. Unknown keys are errors, because a misspelt limit would otherwise not apply.

use std::str::FromStr;

use regatta_text::diagnostic::{Lines, Problem};
use regatta_text::{Source, TomlFormat};
use thiserror::Error;
use toml::Spanned;
use toml::de::DeValue;

use super::acl::{Acl, Grant, Limit};
use super::pattern::Pattern;
use super::principal::Principal;
use super::rate::Rate;
use super::verb::{Right, UnknownVerb};
use crate::id::{Name, NodeName};

/// The first mistake in the text of an [`Acl`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("line {line}: {message}")]
pub struct ParseAclError {
    /// Its line, counted from 1.
    pub line: usize,
    /// What is wrong, and what is expected.
    pub message: String,
}

type Parsed<T> = Result<T, Problem>;

const FORMAT: TomlFormat = TomlFormat::new("ACL", 1);

impl Acl {
    /// Reads the text of a file. Unlike [`str::parse`], it tells where in its line a mistake is.
    ///
    /// # Errors
    /// The first mistake.
    pub fn from_source(source: &Source) -> Result<Self, Problem> {
        let table = FORMAT.parse(source)?;
        let root = Spanned::new(table.span(), DeValue::Table(table.into_inner()));
        let root = Item { value: &root, lines: &Lines::new(source.text()) };
        root.check_keys(&["grant", "limit"])?;

        let tables = |key| root.get(key).into_iter().flat_map(Item::elements);
        Ok(Self {
            grants: tables("grant").map(grant).collect::<Parsed<_>>()?,
            limits: tables("limit").map(limit).collect::<Parsed<_>>()?,
        })
    }
}

impl FromStr for Acl {
    type Err = ParseAclError;

    fn from_str(text: &str) -> Result<Self, ParseAclError> {
        Self::try_from(&Source::decode(text.as_bytes()))
    }
}

impl TryFrom<&Source> for Acl {
    type Error = ParseAclError;

    fn try_from(source: &Source) -> Result<Self, ParseAclError> {
        Self::from_source(source).map_err(|problem| {
            let lines = Lines::new(source.text());
            ParseAclError { line: lines.line(problem.span.start), message: lines.explained(&problem) }
        })
    }
}

fn grant(table: Item<'_>) -> Parsed<Grant> {
    table.check_keys(&["peer", "verb", "target"])?;
    let (peers, examples): (Vec<_>, Vec<_>) = table.texts("peer", peer)?.into_iter().unzip();
    let rights = table.texts("verb", |text| rights(text, &examples))?.concat();
    let target =
        |text: &str| Name::check(text).map(|_| Pattern::new(text)).map_err(|error| error.to_string());
    Ok(Grant { line: table.line(), peers, rights, targets: table.texts("target", target)? })
}

fn limit(table: Item<'_>) -> Parsed<Limit> {
    table.check_keys(&[&["peer", "processes"], &Rate::KEYS[..]].concat())?;
    let number = |key| table.get(key).map(Item::number).transpose();
    let mut per_second = [None; Rate::COUNT];
    for (rate, key) in per_second.iter_mut().zip(Rate::KEYS) {
        *rate = number(key)?;
    }
    let peers = table.texts("peer", |text| Ok(peer(text)?.0))?;
    Ok(Limit { peers, per_second, processes: number("processes")? })
}

/// A pattern of peers, and an example of the most powerful kind of peer that it matches.
fn peer(text: &str) -> Result<(Pattern, Principal), String> {
    let example = |name: &str| {
        let expected = "lower-case letters, digits, `-` and `*`";
        NodeName::new(name.replace('*', "x"))
            .map_err(|_| format!("no certificate has the name {name:?}; use {expected}"))
    };
    let example = match text.split_once('/') {
        Some(("node", name)) => Principal::Node(example(name)?),
        Some(("operator", name)) => Principal::Operator(example(name)?),
        None if matches!(text, "*" | "shared") => Principal::Shared,
        _ => {
            return Err(format!(
                r#"unknown peer {text:?}; write "node/NAME", "operator/NAME", "shared" or "*""#
            ));
        }
    };
    Ok((Pattern::new(text), example))
}

/// The rights that a pattern matches. One of the peers must be able to have one of them.
fn rights(text: &str, peers: &[Principal]) -> Result<Vec<Right>, String> {
    let pattern = Pattern::new(text);
    let matches = |right: &Right| match right {
        Right::Verb(verb) => pattern.matches(verb.name()),
        // An ACL with `*` or `attach:*` may be older than this right.
        Right::Forget => text == right.name(),
    };
    let rights: Vec<Right> = Right::all().filter(matches).collect();
    if rights.is_empty() {
        return Err(UnknownVerb(text.to_owned()).to_string());
    }

    let fits = |right: &Right| peers.iter().any(|peer| right.fits(peer));
    if !rights.iter().any(fits) {
        let possible: Vec<&str> = Right::all().filter(fits).map(Right::name).collect();
        return Err(format!("this kind of peer cannot have {text:?}, only {}", possible.join(", ")));
    }
    Ok(rights)
}

/// A value that knows its line.
#[derive(Clone, Copy)]
struct Item<'a> {
    value: &'a Spanned<DeValue<'a>>,
    lines: &'a Lines<'a>,
}

impl Item<'_> {
    fn line(self) -> usize {
        self.lines.line(self.value.span().start)
    }

    fn error(self, message: String) -> Problem {
        Problem::new(self.value.span(), message)
    }

    fn expected(self, what: &str) -> Problem {
        self.error(format!("expected {what}, found {}", self.value.get_ref().type_str()))
    }

    fn get(self, key: &str) -> Option<Self> {
        Some(Self { value: self.value.get_ref().get(key)?, ..self })
    }

    /// The elements of a list, or else the value itself.
    fn elements(self) -> impl Iterator<Item = Self> {
        let all = self.value.get_ref().as_array().map_or(std::slice::from_ref(self.value), |list| list);
        all.iter().map(move |value| Self { value, ..self })
    }

    fn check_keys(self, known: &[&str]) -> Parsed<()> {
        let table = self.value.get_ref().as_table().ok_or_else(|| self.expected("a table"))?;
        let Some(key) = table.keys().find(|key| !known.contains(&&**key.get_ref())) else {
            return Ok(());
        };

        let problem = Problem::new(key.span(), format!("unknown key {:?}", key.get_ref()));
        Err(problem.help(format!("the keys are {}", known.join(", "))))
    }

    /// Reads a required key with one text or several.
    fn texts<T>(self, key: &str, read: impl Fn(&str) -> Result<T, String>) -> Parsed<Vec<T>> {
        let list = self.get(key).filter(|list| list.elements().next().is_some());
        let list = list.ok_or_else(|| self.error(format!("`{key}` is missing or empty")))?;
        let text = |item: Self| {
            let text = item.value.get_ref().as_str().ok_or_else(|| item.expected("a string"))?;
            read(text).map_err(|message| item.error(message))
        };
        list.elements().map(text).collect()
    }

    fn number(self) -> Parsed<u32> {
        let number = self.value.get_ref().as_integer().ok_or_else(|| self.expected("an integer"))?;
        let parsed = u32::from_str_radix(number.as_str(), number.radix());
        parsed.map_err(|_| self.error(format!("expected 0 to {}, found {number}", u32::MAX)))
    }
}
