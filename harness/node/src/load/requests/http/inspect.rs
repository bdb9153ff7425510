//! Checks a response whose status is accepted, and takes the values to keep from it.

use std::collections::{BTreeMap, BTreeSet};

use hyper::HeaderMap;
use hyper::header::{CONTENT_ENCODING, SET_COOKIE};
use parking_lot::Mutex;
use regatta_scenario::Words;
use regatta_scenario::condition::value::{self, Value};
use regatta_scenario::condition::{CheckCoverage, Condition, Observation, ResponseVariable};
use regatta_scenario::model::HttpRequest;
use regatta_text::plural;
use serde_json::Value as Json;

use super::json;
use super::template::{Values, text_of};
use super::totals::WrongBody;
use crate::http::Reply;

/// A response, as the variables that the expressions of its request read.
pub(super) struct Inspection {
    variables: Observation,
    is_compressed: bool,
}

/// The expression that a response has not satisfied.
pub(super) struct Unmet<'a> {
    expression: &'a Condition,
    how: &'static str,
}

/// The variables that a request reads. The others are not made for each response.
pub(super) fn variables(request: &HttpRequest) -> Vec<ResponseVariable> {
    let read: BTreeSet<String> =
        request.expressions().flat_map(Condition::reads).map(|mut chain| chain.remove(0)).collect();
    read.iter().filter_map(|name| ResponseVariable::from_name(name)).collect()
}

impl Inspection {
    pub(super) fn new(variables: &[ResponseVariable], reply: &Reply, values: &Values<'_>) -> Self {
        let variables = variables.iter().filter_map(|variable| {
            let value = match variable {
                ResponseVariable::Status => value::number(reply.status.into()),
                ResponseVariable::Body => json::parse(&reply.body)?,
                ResponseVariable::Text => value::text(&String::from_utf8_lossy(&reply.body)),
                ResponseVariable::Headers => headers(&reply.headers),
                ResponseVariable::Cookies => cookies(&reply.headers),
                ResponseVariable::Kept => values.kept.clone(),
                ResponseVariable::User => values.user.clone(),
                ResponseVariable::Row => values.row.clone(),
                ResponseVariable::Key => value::number(values.drawn.key),
                ResponseVariable::Number => value::number(values.drawn.number),
            };
            Some((variable.name(), value))
        });
        let is_compressed = reply.headers.get(CONTENT_ENCODING).is_some_and(|it| it != "identity");
        Self { variables: Observation::of(variables), is_compressed }
    }

    /// Checks the response, and adds the values of the request's `keep` to `kept`.
    pub(super) fn apply<'a>(
        &self,
        request: &'a HttpRequest,
        coverage: &Mutex<CheckCoverage>,
        kept: &mut Value,
    ) -> Result<(), Unmet<'a>> {
        if let Some(expression) = &request.check {
            let holds = coverage.lock().evaluate(expression, &self.variables);
            match holds {
                Ok(true) => {}
                Ok(false) => return Err(Unmet { expression, how: "is false" }),
                Err(error) if error.is_too_costly() => {
                    return Err(Unmet { expression, how: "takes too many steps" });
                }
                Err(_) => return Err(Unmet { expression, how: "has no value" }),
            }
        }

        for (name, expression) in &request.keep {
            let found = expression.value(&self.variables).filter(|found| *found != Value::Null);
            let found = found.ok_or(Unmet { expression, how: "has no value to keep" })?;
            let others =
                entries(kept).filter(|(other, _)| other != name).map(|(other, value)| (other, value.clone()));
            *kept = value::map(others.chain([(name.as_str(), found)]));
        }
        Ok(())
    }

    /// Shows what the expression has read. A text may contain a token anywhere, so only its length is shown. A number is shown
    /// unless it `is_secret`.
    pub(super) fn explain(&self, unmet: &Unmet<'_>, is_secret: impl Fn(&str) -> bool) -> WrongBody {
        let mut chains = unmet.expression.reads();
        chains.retain(|chain| ResponseVariable::from_name(&chain[0]).is_some());
        let lines = chains.iter().map(|chain| {
            // A part that is computed is empty.
            let chain = chain.split(String::is_empty).next().unwrap_or_default();
            let variable = self.variables.json(&chain[0]);
            let found = chain[1..].iter().try_fold(&variable, |outer, part| {
                outer.get(part).or_else(|| outer.get(part.parse::<usize>().ok()?))
            });

            let shown = match found {
                _ if self.is_compressed && matches!(&*chain[0], "body" | "text") => {
                    "unreadable: the body is compressed; send `Accept-Encoding: identity`".to_owned()
                }
                _ if variable.is_null() && chain[0] == "body" => {
                    "missing: the body is null or no JSON".to_owned()
                }
                None => "missing".to_owned(),
                Some(Json::String(text)) => {
                    format!("a text of {}", plural(text.chars().count(), "character"))
                }
                Some(Json::Array(all)) => format!("a list of {}", plural(all.len(), "element")),
                Some(Json::Object(all)) => format!("a map with {}", plural(all.len(), "key")),
                Some(Json::Number(number)) if is_secret(&number.to_string()) => "a number".to_owned(),
                Some(plain) => plain.to_string(),
            };
            format!("{} is {shown}", chain.join("."))
        });

        let source = Vec::from_iter(unmet.expression.source().split_whitespace()).join(" ");
        WrongBody {
            why: format!("`{source}` {}", unmet.how),
            values: Vec::from_iter(BTreeSet::from_iter(lines)),
        }
    }
}

/// Whether a map has an entry that is written as this text.
pub(super) fn has_value(map: &Value, text: &str) -> bool {
    entries(map).any(|(_, value)| text_of(value.plain()) == text)
}

fn entries(map: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let entries = if let Value::Map(entries) = map { &entries[..] } else { &[] };
    entries.iter().map(|(name, value)| (&**name, value))
}

/// Headers with the same name are one list, as in RFC 9110, section 5.3.
fn headers(all: &HeaderMap) -> Value {
    value::map(all.keys().map(|name| {
        let lines = all.get_all(name).iter().map(|line| String::from_utf8_lossy(line.as_bytes()));
        (name.as_str(), value::text(&Vec::from_iter(lines).join(", ")))
    }))
}

/// The last cookie with each name, without its attributes (RFC 6265, section 5.2).
fn cookies(headers: &HeaderMap) -> Value {
    let lines = headers.get_all(SET_COOKIE).iter().filter_map(|line| str::from_utf8(line.as_bytes()).ok());
    let pairs = lines.filter_map(|line| line.split(';').next()?.split_once('='));
    value::map(
        BTreeMap::from_iter(pairs.map(|(name, text)| (name.trim(), value::text(text.trim())))).into_iter(),
    )
}
