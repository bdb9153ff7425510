//! From the operations of any model to Jepsen's entries, by the shape that they have in JSON.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::edn::Value;
use super::log::{Entry, Kind, Log};
use crate::history::{End, History, Moment, Stamp};
use crate::models::Reply;
use crate::properties::Property;
use crate::transactions::Step;

impl Log {
    /// A history in Jepsen's terms. That of a built-in model has the same verdict when it is read and checked again.
    ///
    /// The variant of an input is the `:f`, and its content the `:value`; an input that is no enum has the `:f` `:call`. The
    /// `:value` of an `:ok` is the output. A client becomes a new process after an operation that may still take effect.
    ///
    /// # Errors
    /// An input or output cannot be written as JSON.
    pub fn of<M>(model: &M, history: &History<M::Input, M::Output>) -> Result<Self, serde_json::Error>
    where
        M: Property<Input: Serialize, Output: Serialize>,
    {
        let mut entries = Vec::new();
        let mut processes = Processes::default();
        for operation in &history.operations {
            let frees_process = match &operation.ended {
                Some((moment, End::Answered(_) | End::Failed(_))) => Some(moment.position),
                _ => None,
            };
            let process = processes.next(&operation.client, operation.invoked.position, frees_process);
            let invocation = invocation(
                process,
                model.exported_key(&operation.input),
                serde_json::to_value(&operation.input)?,
            );

            if let Some((moment, end)) = &operation.ended {
                let without_answer = |kind, reason: &str| Entry {
                    kind,
                    error: Some(Value::Text(reason.into())),
                    ..invocation.clone()
                };
                let entry = match end {
                    End::Answered(output) => answer(&invocation, &serde_json::to_value(output)?),
                    End::Failed(reason) => without_answer(Kind::Fail, reason),
                    End::GivenUp(reason) => without_answer(Kind::Info, reason),
                };
                entries.push((*moment, entry));
            }
            entries.push((operation.invoked, invocation));
        }

        entries.sort_by_key(|(moment, _)| moment.position);
        Ok(Self {
            entries: entries
                .into_iter()
                .map(|(moment, entry)| Entry { time: time(moment), ..entry })
                .collect(),
        })
    }
}

/// Numbers the clients. A process of Jepsen has one operation at a time.
#[derive(Default)]
struct Processes<'a> {
    /// The process of each client, and the position at which it is free again.
    free: BTreeMap<&'a str, (i64, usize)>,
    count: i64,
}

impl<'a> Processes<'a> {
    fn next(&mut self, client: &'a str, invoked: usize, ended: Option<usize>) -> Value {
        let process = match self.free.remove(client) {
            Some((process, free_at)) if free_at < invoked => process,
            _ => {
                self.count += 1;
                self.count - 1
            }
        };
        self.free.extend(ended.map(|ended| (client, (process, ended))));
        Value::Integer(process)
    }
}

fn invocation(process: Value, key: Option<String>, input: Json) -> Entry {
    if let Some(steps) = steps(&input, Kind::Invoke).filter(|_| key.is_none()) {
        return Entry::new(process, Kind::Invoke, Value::keyword("txn"), steps);
    }

    let is_key = |json: &Json| key.is_some() && json.as_str() == key.as_deref();
    // The input of a `Keyed` model.
    let input = match &input {
        Json::Array(pair) if pair.len() == 2 && is_key(&pair[0]) => &pair[1],
        other => other,
    };

    let variant =
        input.as_object().filter(|fields| fields.len() == 1).and_then(|fields| fields.iter().next());
    let (f, content) = match (input, variant) {
        (Json::String(name), _) => (name.as_str(), &Json::Null),
        (_, Some((name, content))) => (name.as_str(), content),
        _ => ("call", input),
    };

    // The fields of a `KeyValueInput`.
    let has_only_key_and_value = content.as_object().is_some_and(|fields| {
        is_key(&content["key"]) && fields.keys().all(|name| name == "key" || name == "value")
    });
    let value = if has_only_key_and_value { &content["value"] } else { content };

    let entry = Entry::new(process, Kind::Invoke, Value::keyword(&f.to_lowercase()), edn(value));
    Entry { key: key.map(|key| Value::Text(key.into())), ..entry }
}

fn answer(invocation: &Entry, output: &Json) -> Entry {
    let (kind, value) = match Reply::<Json>::deserialize(output) {
        Ok(Reply::Value(value)) => (Kind::Ok, edn(&value)),
        Ok(Reply::Empty) => (Kind::Ok, Value::Nil),
        Ok(Reply::Done) => (Kind::Ok, invocation.value.clone()),
        Ok(Reply::Mismatch) => (Kind::Fail, invocation.value.clone()),
        Err(_) => (Kind::Ok, steps(output, Kind::Ok).unwrap_or_else(|| edn(output))),
    };
    Entry { kind, value, is_mismatch: kind == Kind::Fail, ..invocation.clone() }
}

/// The steps of a transaction as Elle has them; `None` for any other input or output.
fn steps(json: &Json, kind: Kind) -> Option<Value> {
    let steps = json.as_array().filter(|steps| !steps.is_empty())?.iter().map(|step| {
        let (name, key, value) = match Step::<Json, Json>::deserialize(step).ok()? {
            Step::Append(key, element) => ("append", key, element),
            Step::Read(key, _) if kind == Kind::Invoke => ("r", key, Json::Null),
            Step::Read(key, elements) => ("r", key, Json::Array(elements)),
        };
        Some(Value::List([Value::keyword(name), edn(&key), edn(&value)].into()))
    });
    steps.collect::<Option<_>>().map(Value::List)
}

fn time(moment: Moment) -> Option<Value> {
    let Stamp::Time(time) = moment.stamp else { return None };
    time.as_nanos().try_into().ok().map(Value::Integer)
}

fn edn(json: &Json) -> Value {
    match json {
        Json::Null => Value::Nil,
        Json::Bool(_) | Json::Number(_) => {
            json.as_i64().map_or_else(|| Value::Word(json.to_string().into()), Value::Integer)
        }
        Json::String(text) => Value::Text(text.as_str().into()),
        Json::Array(elements) => Value::List(elements.iter().map(edn).collect()),
        Json::Object(fields) => {
            Value::map(fields.iter().map(|(name, value)| (field(name), edn(value))).collect())
        }
    }
}

/// A keyword if that keeps the name, and otherwise a string.
fn field(name: &str) -> Value {
    let keyword = Value::keyword(name);
    if name.starts_with(char::is_alphabetic) && keyword.name() == Some(name) {
        keyword
    } else {
        Value::Text(name.into())
    }
}
