//! From the entries of a log to operations: each invocation is paired with its end, and both are read for a built-in model.

use std::collections::BTreeMap;

use regatta_text::diagnostic::Problem;

use super::edn::Value;
use super::log::{Entry, Kind, Log};
use super::options::{ModelName, Options};
use super::written::Written;
use crate::history::{History, Stamp};
use crate::{CounterInput, KeyValueInput, LockInput, QueueInput, RegisterInput, Reply, SetInput, Step};

/// An entry of a client, as the options say to read it.
#[derive(Clone, Copy)]
pub(super) struct Event<'a> {
    pub(super) entry: &'a Entry,
    pub(super) key: Option<&'a Value>,
    pub(super) value: Written<'a>,
    /// A model knows a key by its text. Unless all keys are strings, that has quotes, so that `1` and `"1"` stay apart.
    quotes_key: bool,
    is_mismatch: bool,
}

pub(super) fn events<'a>(log: &'a Log, options: &Options) -> Result<Vec<Event<'a>>, Problem> {
    let mut events = Vec::new();
    for entry in log.of_clients() {
        let (key, value) = match entry.value.pair() {
            Some([key, value]) if options.independent => (Some(key), value),
            None if options.independent && matches!(entry.kind, Kind::Invoke | Kind::Ok) => {
                return Err(entry.problem("with independent keys, a value is `[key value]`"));
            }
            _ => (entry.key.as_ref(), &entry.value),
        };
        let value = Written { value, notation: entry.notation };
        let is_mismatch = entry.is_mismatch || options.strict_cas && entry.error.is_none();
        events.push(Event { entry, key, value, quotes_key: false, is_mismatch });
    }

    if events.iter().any(|event| !matches!(event.key, None | Some(Value::Text(_)))) {
        events.iter_mut().for_each(|event| event.quotes_key = true);
    }
    Ok(events)
}

/// Pairs each invocation with the next entry of its process. The history has one moment for each event.
pub(super) fn history<'a, I, O>(
    events: &[Event<'a>],
    input: impl Fn(Event<'a>) -> Result<I, Problem>,
    output: impl Fn(Event<'a>) -> Result<O, Problem>,
) -> Result<History<I, O>, Problem> {
    let mut history = History::new();
    let mut open = BTreeMap::new();
    for &event in events {
        let entry @ Entry { process, f, .. } = event.entry;
        history.at(entry.origin.as_ref().map_or(Stamp::Line(entry.line), |(_, at)| Stamp::Time(*at)));
        if entry.kind == Kind::Invoke {
            let client = entry.origin.as_ref().map(|(client, _)| client.to_string());
            let operation =
                history.invoke(client.unwrap_or_else(|| format!("process {process}")), input(event)?);
            if let Some((_, earlier)) = open.insert(process, (operation, event)) {
                let message =
                    format!("process {process} has not ended its operation of line {}", earlier.entry.line);
                return Err(entry.problem(message).help("end that one with :ok, :fail or :info"));
            }
            continue;
        }

        let Some((operation, invocation)) = open.remove(process) else {
            return Err(entry.problem(format!("process {process} ends an operation that it has not invoked")));
        };
        let Entry { f: invoked, line, .. } = invocation.entry;
        if invoked != f {
            return Err(entry
                .problem(format!("process {process} ends `{f}`, but invoked `{invoked}` in line {line}")));
        }

        if let Some((key, other)) = invocation.entry.key.as_ref().zip(entry.key.as_ref())
            && key != other
        {
            return Err(entry.problem(format!(
                "process {process} ends with the key {other}, but invoked {key} in line {line}"
            )));
        }

        // Early releases of Jepsen put the error in the place of the value.
        let reason = || match &entry.error {
            None if event.value == invocation.value => "the client gave no `error`".to_owned(),
            error => error.as_ref().unwrap_or(event.value.value).text(),
        };
        match entry.kind {
            Kind::Ok => history.answer(operation, output(event)?),
            // A failed `:cas` whose value has changed reports such an error, and not a mismatch.
            Kind::Fail
                if event.function() == "cas" && event.is_mismatch && event.value == invocation.value =>
            {
                history.answer(operation, output(event)?);
            }
            Kind::Fail => history.fail(operation, reason()),
            _ => history.give_up(operation, reason()),
        }
    }
    Ok(history)
}

impl<'a> Event<'a> {
    pub(super) fn function(self) -> &'a str {
        self.entry.f.name().unwrap_or_default()
    }

    pub(super) fn is_read(self) -> bool {
        matches!(self.function(), "read" | "get" | "dequeue")
    }

    /// Whether its value is a list of steps such as `[:r key value]`.
    pub(super) fn has_steps(self) -> bool {
        let is_step = |step: &Value| {
            let Value::List(parts) = step else { return false };
            matches!(&**parts, [name, _, _] if matches!(name.to_keyword().name(), Some("r" | "w" | "append")))
        };
        matches!(self.value.value, Value::List(steps) if !steps.is_empty() && steps.iter().all(is_step))
    }

    pub(super) fn key(self) -> Result<String, Problem> {
        let key = self.key.ok_or_else(|| self.entry.problem("this operation has no `:key`"))?;
        Ok(if self.quotes_key { key.to_string() } else { key.text() })
    }

    /// The answer that this end gives. `read` converts the value of a read.
    pub(super) fn reply<T>(self, read: impl Fn(Self) -> Result<T, Problem>) -> Result<Reply<T>, Problem> {
        match self.entry.kind {
            Kind::Fail => Ok(Reply::Mismatch),
            _ if !self.is_read() => Ok(Reply::Done),
            _ if self.value.present().is_none() => Ok(Reply::Empty),
            _ => read(self).map(Reply::Value),
        }
    }

    pub(super) fn register_input(self) -> Result<RegisterInput<Written<'a>>, Problem> {
        match (self.function(), self.value.value.pair()) {
            ("read", Some([_, Value::Nil])) => {
                Err(self.entry.problem("this read has a key in its value").help(
                    "check it with independent keys: `--independent`, or `independent = true` in a scenario",
                ))
            }
            ("read", _) => Ok(RegisterInput::Read),
            ("write", _) => Ok(RegisterInput::Write(self.written(self.value.value)?)),
            ("cas", Some([from, to])) => {
                Ok(RegisterInput::Cas(self.value.with(from).present(), self.written(to)?))
            }
            ("cas", None) => Err(self.entry.problem("the value of a `:cas` is `[from to]`")),
            _ => Err(ModelName::Register.lacks(self.entry)),
        }
    }

    pub(super) fn queue_input(self) -> Result<QueueInput<Written<'a>>, Problem> {
        match self.function() {
            "enqueue" => Ok(QueueInput::Enqueue(self.written(self.value.value)?)),
            "dequeue" => Ok(QueueInput::Dequeue),
            _ => Err(ModelName::Queue.lacks(self.entry)),
        }
    }

    pub(super) fn lock_input(self) -> Result<LockInput, Problem> {
        match self.function() {
            "acquire" => Ok(LockInput::Acquire),
            "release" => Ok(LockInput::Release),
            _ => Err(ModelName::Lock.lacks(self.entry)),
        }
    }

    pub(super) fn key_value_input(self) -> Result<KeyValueInput, Problem> {
        let value = || self.written(self.value.value).map(|it| it.value.text());
        match self.function() {
            "get" => Ok(KeyValueInput::Get { key: self.key()? }),
            "put" => Ok(KeyValueInput::Put { key: self.key()?, value: value()? }),
            "append" => Ok(KeyValueInput::Append { key: self.key()?, value: value()? }),
            _ => Err(ModelName::KeyValue.lacks(self.entry)),
        }
    }

    pub(super) fn set_input(self) -> Result<SetInput<Written<'a>>, Problem> {
        match self.function() {
            "add" => Ok(SetInput::Add(self.written(self.value.value)?)),
            "read" => Ok(SetInput::Read),
            _ => Err(ModelName::Set.lacks(self.entry)),
        }
    }

    pub(super) fn elements(self) -> Result<Vec<Written<'a>>, Problem> {
        self.value
            .elements()
            .ok_or_else(|| self.entry.problem("a read of a set returns a list of its elements"))
    }

    pub(super) fn counter_input(self) -> Result<CounterInput, Problem> {
        match self.function() {
            "add" => self.count().map(CounterInput::Add),
            "read" => Ok(CounterInput::Read),
            _ => Err(ModelName::Counter.lacks(self.entry)),
        }
    }

    pub(super) fn count(self) -> Result<i64, Problem> {
        self.integer(self.value.value)
    }

    pub(super) fn bank_input(self) -> Result<(), Problem> {
        match self.function() {
            "transfer" | "read" => Ok(()),
            _ => Err(ModelName::Bank.lacks(self.entry)),
        }
    }

    pub(super) fn balances(self) -> Result<BTreeMap<Written<'a>, i64>, Problem> {
        let Value::Map(pairs) = self.value.value else {
            return Err(self
                .entry
                .problem("a read of a bank returns a map from each account to its balance"));
        };
        // A map is sorted.
        if pairs.windows(2).any(|two| two[0].0 == two[1].0) {
            return Err(self.entry.problem("this read has an account twice"));
        }
        pairs
            .iter()
            .map(|(account, balance)| Ok((self.value.with(account), self.integer(balance)?)))
            .collect()
    }

    pub(super) fn steps(self) -> Result<Vec<Step<Written<'a>, Written<'a>>>, Problem> {
        if self.function() != "txn" {
            return Err(ModelName::ListAppend.lacks(self.entry));
        }
        let problem = |message: &str| {
            self.entry.problem(message).help("a step is `[:append key element]` or `[:r key list]`")
        };
        if self.key.is_some() {
            return Err(problem("a transaction has its keys only in its steps"));
        }
        let Value::List(steps) = self.value.value else {
            return Err(problem("the value of a transaction is a list of steps"));
        };

        let step = |step: &'a Value| {
            let Value::List(parts) = step else { return None };
            let [name, key, value] = &**parts else { return None };
            match name.name()? {
                "append" => Some(Step::Append(self.value.with(key), self.value.with(value).present()?)),
                "r" if matches!(value, Value::Nil | Value::List(_)) => {
                    Some(Step::Read(self.value.with(key), self.value.with(value).elements()?))
                }
                _ => None,
            }
        };
        let wrong =
            |number: usize| problem(&format!("step {number} neither appends to a list nor reads one"));
        steps.iter().zip(1..).map(|(it, number)| step(it).ok_or_else(|| wrong(number))).collect()
    }

    fn integer(self, value: &Value) -> Result<i64, Problem> {
        match value {
            Value::Integer(number) => Ok(*number),
            _ => Err(self
                .entry
                .problem("an amount must be an integer of 64 bits")
                .help("count money in cents")),
        }
    }

    fn written(self, value: &'a Value) -> Result<Written<'a>, Problem> {
        let value = self.value.with(value);
        value.present().ok_or_else(|| {
            self.entry.problem(format!("`{value:?}` stands for no value, and cannot be written"))
        })
    }
}
