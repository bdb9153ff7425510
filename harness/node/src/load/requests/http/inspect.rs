//! Checks a response whose status is accepted, and takes the values to keep from it.

use std::collections::BTreeSet;

use hyper::HeaderMap;
use regatta_scenario::Words;
use regatta_scenario::condition::value::{self, Value};
use regatta_scenario::condition::{Condition, Needs, Observation, ResponseVariable};
use regatta_scenario::model::HttpRequest;
use regatta_text::plural;
use serde_json::Value as Json;

use super::plan::Planned;
use super::template::{Values, text_of};
use super::totals::WrongBody;
use super::{body, cookies, json};
use crate::http::Reply;

/// A response, with the values of its operation.
pub(super) struct Inspection {
    pub(super) reply: Reply,
    pub(super) values: Values,
    /// What the user's login has kept. During a login it is `None`, and every value may be a secret.
    pub(super) session: Option<Value>,
}

/// What an operation takes from a right response.
pub(super) struct Taken {
    /// All values that it has kept so far.
    pub(super) kept: Value,
    /// The link to the next page.
    pub(super) next: Option<String>,
}

/// The expression that a response has not satisfied.
struct Unmet<'a> {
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
    /// `None` if the body is wrong, which the request's total then has.
    pub(super) fn judge(&self, request: &Planned) -> Option<Taken> {
        let taken = self.apply(request, &self.observe(request, &request.of_body));
        let mut total = request.total.lock();
        match &taken {
            Ok(taken) => total.links_followed += u64::from(taken.next.is_some()),
            Err(unmet) => {
                total.wrong_bodies += 1;
                total.first_wrong.get_or_insert_with(|| self.explain(request, unmet));
            }
        }
        taken.ok()
    }

    fn observe(&self, request: &Planned, of_body: &Needs) -> Observation {
        let Self { reply, values, .. } = self;
        let bytes = request.reads_body().then(|| body::unpacked(reply)).flatten();
        let variables = request.variables.iter().filter_map(|variable| {
            let value = match variable {
                ResponseVariable::Status => value::number(reply.status.into()),
                ResponseVariable::Body => json::parse(&body::text(bytes.as_ref()?, &reply.headers), of_body)?,
                ResponseVariable::Text => value::text(&body::text(bytes.as_ref()?, &reply.headers)),
                ResponseVariable::Headers => headers(&reply.headers),
                ResponseVariable::Cookies => cookies::variable(&reply.headers),
                ResponseVariable::Kept => values.kept.clone(),
                ResponseVariable::User => values.user.clone(),
                ResponseVariable::Row => values.row.clone(),
                ResponseVariable::Key => value::number(values.drawn.key),
                ResponseVariable::Number => value::number(values.drawn.number),
            };
            Some((variable.name(), value))
        });
        Observation::of_response(variables)
    }

    fn apply<'a>(&self, request: &'a Planned, variables: &Observation) -> Result<Taken, Unmet<'a>> {
        let Planned { given, coverage, .. } = request;
        if let Some(expression) = &given.check {
            let holds = coverage.lock().evaluate(expression, variables);
            match holds {
                Ok(true) => {}
                Ok(false) => return Err(Unmet { expression, how: "is false" }),
                Err(error) if error.is_too_costly() => {
                    return Err(Unmet { expression, how: "takes too many steps" });
                }
                Err(_) => return Err(Unmet { expression, how: "has no value" }),
            }
        }

        let mut kept = self.values.kept.clone();
        for (name, expression) in &given.keep {
            let found = expression.value(variables).filter(|found| *found != Value::Null);
            let found = found.ok_or(Unmet { expression, how: "has no value to keep" })?;
            let others = entries(&kept)
                .filter(|(other, _)| other != name)
                .map(|(other, value)| (other, value.clone()));
            kept = value::map(others.chain([(name.as_str(), found)]));
        }

        let next = given.next.as_ref().map(|expression| match expression.value(variables) {
            Some(Value::Text(link)) => Ok((!link.is_empty()).then(|| link.to_string())),
            // The last page may lack the field, but an unreadable page must not pass for the last.
            None if request.variables.iter().any(|it| !variables.has(it.name()))
                || expression.is_mistaken(variables) =>
            {
                Err(Unmet { expression, how: "has no value" })
            }
            None | Some(Value::Null) => Ok(None),
            Some(_) => Err(Unmet { expression, how: "is no link" }),
        });
        Ok(Taken { kept, next: next.transpose()?.flatten() })
    }

    /// Shows what the expression has read. A text may contain a token anywhere, so only its length is shown. A number is shown
    /// unless it is a secret.
    fn explain(&self, request: &Planned, unmet: &Unmet<'_>) -> WrongBody {
        let variables = self.observe(request, &Needs::WHOLE);
        let mut chains = unmet.expression.reads();
        chains.retain(|chain| ResponseVariable::from_name(&chain[0]).is_some());
        let lines = chains.iter().map(|chain| {
            // A part that is computed is empty.
            let chain = chain.split(String::is_empty).next().unwrap_or_default();
            let variable = variables.json(&chain[0]);
            let found = chain[1..].iter().try_fold(&variable, |outer, part| {
                outer.get(part).or_else(|| outer.get(part.parse::<usize>().ok()?))
            });

            let shown = match found {
                _ if !variables.has(&chain[0]) && body::unpacked(&self.reply).is_none() => {
                    format!("unreadable: {}", body::PACKED)
                }
                _ if !variables.has(&chain[0]) => {
                    format!("missing: the body is no JSON, or has more than {} levels", json::DEPTH_MAX)
                }
                None => "missing".to_owned(),
                Some(Json::String(text)) => {
                    format!("a text of {}", plural(text.chars().count(), "character"))
                }
                Some(Json::Array(all)) => format!("a list of {}", plural(all.len(), "element")),
                Some(Json::Object(all)) => format!("a map with {}", plural(all.len(), "key")),
                Some(Json::Number(number)) if self.is_secret(&number.to_string()) => "a number".to_owned(),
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

    fn is_secret(&self, text: &str) -> bool {
        let has_it = |map| entries(map).any(|(_, value)| text_of(value.plain()) == text);
        self.session.as_ref().is_none_or(has_it) || has_it(&self.values.environment)
    }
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
