//! From Jepsen's entries to the operations of a built-in model, and their verdict.

use std::collections::BTreeMap;

use regatta_text::diagnostic::Problem;

use super::edn::Value;
use super::log::{Entry, Kind, Log};
use crate::check::{STEPS_MAX, Verdict, check_within};
use crate::history::{History, Stamp};
use crate::model::Model;
use crate::models::{KeyValue, KeyValueInput, Keyed, Queue, QueueInput, Register, RegisterInput, Reply};

/// A built-in model.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum ModelName {
    /// [`Register`]: `:read`, `:write` and `:cas`.
    Register,
    /// [`KeyValue`]: `:get`, `:put` and `:append`.
    KeyValue,
    /// [`Queue`]: `:enqueue` and `:dequeue`.
    Queue,
}

/// How a [`Log`] is checked.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Options {
    /// The model. By default it is the one that has the first operation.
    pub model: Option<ModelName>,
    /// What a register holds at first; by default `nil`. Another value is an error with another model.
    pub initial: Value,
    /// Whether each `:value` is `[key value]`, as `jepsen.independent` writes it. Otherwise a key is in `:key`, if there is one.
    pub independent: bool,
    /// Whether each `:cas` that fails without an `:error` or `:exception` has seen another value than it expected. Jepsen
    /// does not promise that.
    pub strict_cas: bool,
    /// The bound of [`check_within`].
    pub steps_max: u64,
}

impl ModelName {
    /// All of them.
    pub const ALL: &[Self] = &[Self::Register, Self::KeyValue, Self::Queue];

    /// Its name on the command line.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Register => "cas-register",
            Self::KeyValue => "kv",
            Self::Queue => "queue",
        }
    }

    /// The model that has the operation with this name.
    pub(super) fn with_function(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|model| model.functions().contains(&name))
    }

    const fn functions(self) -> &'static [&'static str] {
        match self {
            Self::Register => &["read", "write", "cas"],
            Self::KeyValue => &["get", "put", "append"],
            Self::Queue => &["enqueue", "dequeue"],
        }
    }

    fn describe(self) -> String {
        format!("`{}` has :{}", self.name(), self.functions().join(", :"))
    }

    fn lacks(self, entry: &Entry) -> Problem {
        entry.problem(format!("the model has no operation `{}`", entry.f)).help(self.describe())
    }
}

impl Default for Options {
    fn default() -> Self {
        Self { model: None, initial: Value::Nil, independent: false, strict_cas: false, steps_max: STEPS_MAX }
    }
}

impl Log {
    /// Checks the operations of the clients against a built-in model.
    ///
    /// `:info`, or no end at all, means that an operation may have taken effect. `:fail` means that it has not. A `:cas` that
    /// fails with `:mismatch true` has also seen another value than it expected.
    ///
    /// # Errors
    /// The first entry that does not fit the model, or the entries before it; a first value for a model that has none.
    pub fn check(&self, options: &Options) -> Result<Verdict, Problem> {
        let mut entries: Vec<Entry> = self.of_clients().cloned().collect();
        if options.independent {
            entries.iter_mut().try_for_each(move_key)?;
        }
        if options.strict_cas {
            entries.iter_mut().for_each(|entry| entry.is_mismatch |= entry.error.is_none());
        }
        quote_mixed_keys(&mut entries);
        let model = match (options.model, entries.first()) {
            (Some(model), _) => model,
            (None, Some(first)) => model_of(first)?,
            (None, None) => ModelName::Register,
        };

        if model != ModelName::Register && options.initial != Value::Nil {
            let span = entries.first().map_or(0..0, |first| first.span.clone());
            let problem = Problem::new(span, format!("the model `{}` has no first value", model.name()));
            return Err(problem.help("`--initial` is for a register: leave it out"));
        }

        let steps_max = options.steps_max;
        match model {
            ModelName::Register => {
                let register = options.initial.present().map_or_else(Register::default, Register::new);
                check_each_key(register, &entries, register_input, steps_max)
            }
            ModelName::Queue => check_each_key(Queue::default(), &entries, queue_input, steps_max),
            ModelName::KeyValue => {
                let history = history(&entries, key_value_input, Value::text)?;
                Ok(check_within(&KeyValue, &history, steps_max))
            }
        }
    }
}

fn move_key(entry: &mut Entry) -> Result<(), Problem> {
    match entry.value.pair().cloned() {
        Some([key, value]) => {
            entry.key = Some(key);
            entry.value = value;
        }
        None if matches!(entry.kind, Kind::Fail | Kind::Info) => {}
        None => return Err(entry.problem("with independent keys, a value is `[key value]`")),
    }
    Ok(())
}

/// A model knows a key by its text. Unless all keys are strings, that is their EDN, so that `1` and `"1"` stay apart.
fn quote_mixed_keys(entries: &mut [Entry]) {
    if entries.iter().any(|entry| !matches!(entry.key, None | Some(Value::Text(_)))) {
        for key in entries.iter_mut().filter_map(|entry| entry.key.as_mut()) {
            *key = Value::Text(key.to_string().into());
        }
    }
}

fn model_of(entry: &Entry) -> Result<ModelName, Problem> {
    entry.f.name().and_then(ModelName::with_function).ok_or_else(|| {
        let all: Vec<String> = ModelName::ALL.iter().map(|model| model.describe()).collect();
        entry.problem(format!("no built-in model has the operation `{}`", entry.f)).help(all.join("; "))
    })
}

fn check_each_key<M: Model<Output = Reply<Value>>>(
    model: M,
    entries: &[Entry],
    input: fn(&Entry) -> Result<M::Input, Problem>,
    steps_max: u64,
) -> Result<Verdict, Problem> {
    if entries.iter().all(|entry| entry.key.is_none()) {
        return Ok(check_within(&model, &history(entries, input, Value::clone)?, steps_max));
    }
    let history = history(entries, |entry| Ok((key(entry)?, input(entry)?)), Value::clone)?;
    Ok(check_within(&Keyed(model), &history, steps_max))
}

/// Pairs each invocation with the next entry of its process.
fn history<I, T>(
    entries: &[Entry],
    input: impl Fn(&Entry) -> Result<I, Problem>,
    value: impl Fn(&Value) -> T,
) -> Result<History<I, Reply<T>>, Problem> {
    let mut history = History::new();
    let mut open = BTreeMap::new();
    for entry in entries {
        let Entry { process, f, .. } = entry;
        history.at(entry.origin.as_ref().map_or(Stamp::Line(entry.line), |(_, at)| Stamp::Time(*at)));
        if entry.kind == Kind::Invoke {
            let client = entry.origin.as_ref().map(|(client, _)| client.to_string());
            let operation =
                history.invoke(client.unwrap_or_else(|| format!("process {process}")), input(entry)?);
            if let Some((_, earlier)) = open.insert(process, (operation, entry)) {
                let message =
                    format!("process {process} has not ended its operation of line {}", earlier.line);
                return Err(entry.problem(message).help("end that one with :ok, :fail or :info"));
            }
            continue;
        }

        let Some((operation, invocation)) = open.remove(process) else {
            return Err(entry.problem(format!("process {process} ends an operation that it has not invoked")));
        };
        if invocation.f != *f {
            let message = format!(
                "process {process} ends `{f}`, but invoked `{}` in line {}",
                invocation.f, invocation.line
            );
            return Err(entry.problem(message));
        }

        let reason = || entry.error.as_ref().unwrap_or(&entry.value).text();
        match (entry.kind, f.name()) {
            (Kind::Ok, Some("read" | "get" | "dequeue")) => {
                history.answer(operation, entry.value.present().as_ref().map(&value).into());
            }
            (Kind::Ok, _) => history.answer(operation, Reply::Done),
            // Early releases of Jepsen put the error in the place of the value.
            (Kind::Fail, Some("cas")) if entry.is_mismatch && entry.value == invocation.value => {
                history.answer(operation, Reply::Mismatch);
            }
            (Kind::Fail, _) => history.fail(operation, reason()),
            _ => history.give_up(operation, reason()),
        }
    }
    Ok(history)
}

fn register_input(entry: &Entry) -> Result<RegisterInput<Value>, Problem> {
    match entry.f.name() {
        Some("read") if entry.value.pair().is_some_and(|[_, value]| *value == Value::Nil) => Err(entry
            .problem("this read has a key in its value")
            .help("check it with independent keys: `--independent`")),
        Some("read") => Ok(RegisterInput::Read),
        Some("write") => Ok(RegisterInput::Write(written(entry, &entry.value)?)),
        Some("cas") => {
            let [from, to] =
                entry.value.pair().ok_or_else(|| entry.problem("the value of a `:cas` is `[from to]`"))?;
            Ok(RegisterInput::Cas(from.present(), written(entry, to)?))
        }
        _ => Err(ModelName::Register.lacks(entry)),
    }
}

fn queue_input(entry: &Entry) -> Result<QueueInput<Value>, Problem> {
    match entry.f.name() {
        Some("enqueue") => Ok(QueueInput::Enqueue(written(entry, &entry.value)?)),
        Some("dequeue") => Ok(QueueInput::Dequeue),
        _ => Err(ModelName::Queue.lacks(entry)),
    }
}

fn key_value_input(entry: &Entry) -> Result<KeyValueInput, Problem> {
    let value = || written(entry, &entry.value).map(|value| value.text());
    match entry.f.name() {
        Some("get") => Ok(KeyValueInput::Get { key: key(entry)? }),
        Some("put") => Ok(KeyValueInput::Put { key: key(entry)?, value: value()? }),
        Some("append") => Ok(KeyValueInput::Append { key: key(entry)?, value: value()? }),
        _ => Err(ModelName::KeyValue.lacks(entry)),
    }
}

fn key(entry: &Entry) -> Result<String, Problem> {
    entry.key.as_ref().map(Value::text).ok_or_else(|| entry.problem("this operation has no `:key`"))
}

fn written(entry: &Entry, value: &Value) -> Result<Value, Problem> {
    value.present().ok_or_else(|| entry.problem("`nil` stands for no value, and cannot be written"))
}
