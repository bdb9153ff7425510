//! The operations of all clients in one form, whatever their model: their kind, their times and how they ended.
//!
//! This is for counting. An event that cannot be read is left out, because the checker of its client reports it.

use std::collections::{BTreeMap, BTreeSet};

use regatta_linear::jepsen::{self, Log};
use regatta_scenario::model::JEPSEN;
use serde::Deserialize as _;
use serde_json::Value;

use super::answers::OPERATIONS_OF;
use super::archive::ClientHistory;
use super::event::{Event, EventKind, RegisterOperation};
use super::linearizable::ClientEvent;
use super::register::LINEARIZABLE;

/// The kind of an operation whose input is no enum.
pub const CALL: &str = "call";
/// The kinds whose answer depends on the state, in the built-in models.
const READS: [&str; 4] = ["read", "get", "dequeue", "cas"];
/// The kinds that replace a value, in the built-in models.
const OVERWRITES: [&str; 2] = ["write", "put"];
/// A checker with more kinds has data for inputs, such as keys, and not the names of variants.
const KINDS_MAX: usize = 32;
/// A longer text is data too.
const KIND_BYTES_MAX: usize = 40;

/// What one client has done.
#[derive(Debug, Default)]
pub struct ClientLog {
    /// The label of its process.
    pub label: String,
    /// Its node.
    pub node: String,
    /// The checker that can judge it.
    pub checker: String,
    /// In the order of their start.
    pub operations: Vec<Operation>,
}

/// One operation of a client.
#[derive(Debug)]
pub struct Operation {
    /// Jepsen's `:f`, or the variant of the input in lower case.
    pub kind: String,
    /// The key that it reads or writes, if it names one.
    pub key: Option<Box<str>>,
    /// When it began, since the run's start.
    pub begun_ns: u64,
    /// When it ended; `u64::MAX` while it is open.
    pub ended_ns: u64,
    /// How it ended.
    pub end: End,
    /// What its result says about the state of the service.
    pub shows: Shows,
    /// The value of a `write` or a `put`. That of a program is known once it is confirmed.
    pub written: Option<String>,
}

/// How an operation ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum End {
    /// With an answer.
    Answered,
    /// Without an effect, for this reason.
    Failed(String),
    /// The client stopped waiting, for this reason.
    GivenUp(String),
    /// Its client ended first.
    CutOff,
    /// Not yet.
    Open,
}

/// What the result of an operation says about the state of the service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shows {
    /// Nothing: there is no answer, or only an acknowledgement.
    Nothing,
    /// That there was no value.
    Absence,
    /// Some of it.
    State,
}

/// The clients that have begun an operation, in the order of their labels.
pub fn client_logs(history: ClientHistory<'_>) -> Vec<ClientLog> {
    let mut reader = Reader::default();
    for event in history.events() {
        let Event { at_ns, kind } = &*event;
        match kind {
            EventKind::Recorded { node, label, kind, value } => {
                if let Some(checker) = kind.strip_prefix(OPERATIONS_OF)
                    && let Ok(event) = ClientEvent::deserialize(value)
                {
                    reader.client(label, checker, node).add(*at_ns, event);
                }
            }
            EventKind::Invoked { client, number, operation } => {
                let node = history.recent.nodes.get(&client.incarnation()).map_or("", String::as_str);
                let kind = if *operation == RegisterOperation::Read { "read" } else { "write" };
                let client = reader.client(&history.recent.label(*client), LINEARIZABLE, node);
                // This client records no timeout. It goes on with its next operation.
                client.add(
                    *at_ns,
                    ClientEvent::GivenUp(number.wrapping_sub(1), "no answer in time".to_owned()),
                );
                client.add(*at_ns, ClientEvent::Invoked(*number, kind.into()));
            }
            EventKind::Responded { client, number, value } => {
                // Its register holds 0 until the first write.
                let answer = ClientEvent::Answered(*number, value.filter(|value| *value != 0).into());
                reader.client(&history.recent.label(*client), LINEARIZABLE, "").add(*at_ns, answer);
            }
            EventKind::Node { node, runs: false } => reader.cut_off(*at_ns, |log| log.node == *node),
            EventKind::Exited { label, .. } => reader.cut_off(*at_ns, |log| log.label == *label),
            _ => {}
        }
    }
    reader.finish()
}

/// The clients by label and checker.
#[derive(Default)]
struct Reader(BTreeMap<(String, String), Client>);

impl Reader {
    fn client(&mut self, label: &str, checker: &str, node: &str) -> &mut Client {
        self.0.entry((label.to_owned(), checker.to_owned())).or_insert_with_key(|key| {
            let (label, checker) = key.clone();
            let log = ClientLog { label, checker, node: node.to_owned(), operations: Vec::new() };
            Client { log, ..Client::default() }
        })
    }

    fn cut_off(&mut self, at_ns: u64, has_ended: impl Fn(&ClientLog) -> bool) {
        self.0.values_mut().filter(|client| has_ended(&client.log)).for_each(|client| client.cut_off(at_ns));
    }

    /// Settles what only all clients of a checker show together.
    fn finish(self) -> Vec<ClientLog> {
        let mut checkers: BTreeMap<String, BTreeMap<String, Answers>> = BTreeMap::new();
        let mut logs = Vec::new();
        for Client { log, answers, .. } in self.0.into_values() {
            let kinds = checkers.entry(log.checker.clone()).or_default();
            answers.into_iter().for_each(|(kind, answers)| kinds.entry(kind).or_default().add(answers));
            logs.push(log);
        }

        for log in &mut logs {
            let kinds = &checkers[&log.checker];
            for operation in &mut log.operations {
                if operation.end == End::Answered && kinds[&operation.kind] == Answers::Telling {
                    operation.shows = Shows::State;
                }
                if kinds.len() > KINDS_MAX {
                    CALL.clone_into(&mut operation.kind);
                }
            }
        }
        logs
    }
}

#[derive(Default)]
struct Client {
    log: ClientLog,
    /// The index of each operation whose end was not recorded, by its id.
    unended: BTreeMap<u64, usize>,
    /// Those of them that are not cut off.
    open: BTreeSet<usize>,
    /// For each kind that was invoked.
    answers: BTreeMap<String, Answers>,
}

impl Client {
    fn add(&mut self, at_ns: u64, event: ClientEvent<Value, Value>) {
        let (id, end, result) = match event {
            ClientEvent::Invoked(id, input) => return self.invoke(at_ns, id, &input),
            ClientEvent::Answered(id, output) => (id, End::Answered, output),
            ClientEvent::Failed(id, reason) => (id, End::Failed(reason.clone()), reason.into()),
            ClientEvent::GivenUp(id, reason) => (id, End::GivenUp(reason), Value::Null),
            ClientEvent::Panicked(_) => return self.cut_off(at_ns),
        };
        let Some(index) = self.unended.remove(&id) else { return };
        self.open.remove(&index);

        let operation = &mut self.log.operations[index];
        let is_read = READS.contains(&operation.kind.as_str());
        match (self.log.checker.as_str(), &end) {
            (JEPSEN, _) if is_read || operation.kind == "txn" => operation.shows = shown_by_line(&result),
            (JEPSEN, End::Answered) if OVERWRITES.contains(&operation.kind.as_str()) => {
                let line = line(&result);
                let value = line.as_ref().and_then(Log::last_answer);
                operation.written = value.filter(|it| **it != jepsen::Value::Nil).map(ToString::to_string);
            }
            (JEPSEN, _) => {}
            (_, End::Answered) if is_read => {
                let is_absent = result.is_null() || result == "empty" || result["value"] == "";
                operation.shows = if is_absent { Shows::Absence } else { Shows::State };
            }
            (_, End::Answered) => {
                self.answers.entry(operation.kind.clone()).or_default().add(Answers::of(result));
            }
            _ => {}
        }
        operation.end = end;
        operation.ended_ns = at_ns;
    }

    fn invoke(&mut self, at_ns: u64, id: u64, input: &Value) {
        let (kind, key) = if self.log.checker == JEPSEN {
            let line = line(input);
            let kind = line.as_ref().and_then(Log::last_function).map(str::to_owned);
            (kind, line.as_ref().and_then(Log::last_key).map(|key| key.to_string().into()))
        } else {
            // Such a client does one operation at a time, so an open one is from before a restart.
            self.cut_off(at_ns);
            (variant(input).map(str::to_lowercase), key(input).map(Box::from))
        };
        let kind = kind.filter(|kind| is_name(kind)).unwrap_or_else(|| CALL.to_owned());

        let index = self.log.operations.len();
        self.unended.insert(id, index);
        self.open.insert(index);
        self.answers.entry(kind.clone()).or_default();
        let written = argument(input).filter(|_| OVERWRITES.contains(&kind.as_str())).map(Value::to_string);
        let operation = Operation {
            kind,
            key,
            begun_ns: at_ns,
            ended_ns: u64::MAX,
            end: End::Open,
            shows: Shows::Nothing,
            written,
        };
        self.log.operations.push(operation);
    }

    /// A node that leaves counts as gone while its clients still work, so the real end of these operations may follow.
    fn cut_off(&mut self, at_ns: u64) {
        for index in std::mem::take(&mut self.open) {
            self.log.operations[index].end = End::CutOff;
            self.log.operations[index].ended_ns = at_ns;
        }
    }
}

/// The answers to one kind of operation. A user's model does not say which kinds read, so the answers have to.
#[derive(Default, PartialEq)]
enum Answers {
    #[default]
    None,
    /// All are this acknowledgement.
    Same(Value),
    /// They differ, or carry data.
    Telling,
}

impl Answers {
    fn of(answer: Value) -> Self {
        // `()`, `true` or a variant without fields, also within `Ok`.
        match answer.get("Ok").unwrap_or(&answer) {
            Value::Null | Value::Bool(_) | Value::String(_) => Self::Same(answer),
            _ => Self::Telling,
        }
    }

    fn add(&mut self, other: Self) {
        if *self == Self::None {
            *self = other;
        } else if other != Self::None && other != *self {
            *self = Self::Telling;
        }
    }
}

/// The name of an enum's variant as serde writes it, also behind the key of a `Keyed` model.
fn variant(input: &Value) -> Option<&str> {
    match input {
        Value::Array(pair) if pair.len() == 2 && pair[0].is_string() => variant(&pair[1]),
        Value::Object(fields) if fields.len() == 1 => fields.keys().next().map(String::as_str),
        _ => input.as_str(),
    }
}

/// The key of a `Keyed` model's input.
fn key(input: &Value) -> Option<&str> {
    let [key, _] = input.as_array()?.as_slice() else { return None };
    key.as_str()
}

/// What that variant holds.
fn argument(input: &Value) -> Option<&Value> {
    input.get(1).unwrap_or(input).as_object()?.values().next()
}

fn is_name(text: &str) -> bool {
    (1..=KIND_BYTES_MAX).contains(&text.len())
        && text.chars().all(|it| it.is_alphabetic() || "-_".contains(it))
}

fn line(text: &Value) -> Option<Log> {
    Log::read(text.as_str()?).ok()
}

/// What the line that ends a program's read shows.
fn shown_by_line(text: &Value) -> Shows {
    match line(text).as_ref().and_then(Log::last_answer) {
        None => Shows::Nothing,
        Some(jepsen::Value::Nil) => Shows::Absence,
        Some(jepsen::Value::Text(text)) if text.is_empty() => Shows::Absence,
        Some(_) => Shows::State,
    }
}
