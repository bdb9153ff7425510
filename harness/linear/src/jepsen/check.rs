//! The verdict on a log: its model is chosen, and a violation is told in the log's own values.

use std::collections::BTreeMap;
use std::mem::discriminant;

use regatta_text::diagnostic::Problem;
use regatta_text::name_text;

use super::edn::Value;
use super::log::{Kind, Log};
use super::operations::{Event, events, history};
use super::options::{ModelName, Options};
use super::written::{Notation, Written};
use crate::anomaly::Anomalies;
use crate::check::{Verdict, check_worded};
use crate::history::{History, Operation};
use crate::violation::{Explanation, Wording, short};
use crate::{Bank, Counter, KeyValue, Keyed, ListAppend, Lock, Model, Property, Queue, Register, Reply, Set};

impl Log {
    /// Checks the operations of the clients against a built-in model.
    ///
    /// `:info`, or no end at all, means that an operation may have taken effect. `:fail` means that it has not. A `:cas` that
    /// fails with `:mismatch true` has also seen another value than it expected.
    ///
    /// # Errors
    /// The first entry that does not fit the model, or the entries before it; an option that the model does not have; times
    /// whose order would give another verdict than that of the entries.
    pub fn check(&self, options: &Options) -> Result<Verdict, Problem> {
        let events = &events(self, options)?[..];
        let model = model_of(events, options)?;
        options.check_for(model, events.first().map_or(0..0, |first| first.entry.span.clone()))?;

        let verdict = judge(events, model, options)?;
        check_times(events, &verdict, |sorted| judge(sorted, model, options))?;
        Ok(verdict)
    }

    /// The model that [`check`](Self::check) uses.
    ///
    /// # Errors
    /// No model has the first operation, or an entry lacks its independent key.
    pub fn model(&self, options: &Options) -> Result<ModelName, Problem> {
        model_of(&events(self, options)?, options)
    }
}

fn judge(events: &[Event<'_>], model: ModelName, options: &Options) -> Result<Verdict, Problem> {
    let steps_max = options.steps_max;
    match model {
        ModelName::Register => {
            let notation = events.first().map_or(Notation::Edn, |first| first.value.notation);
            let nil = Written { value: &Value::Nil, notation };
            let register = nil.with(&options.initial).present().map_or_else(Register::default, Register::new);
            search_each_key(
                register,
                events,
                Event::register_input,
                |read| read.value,
                &|it| short(&it.unwrap_or(nil)),
                steps_max,
            )
        }
        ModelName::Queue => search_each_key(
            Queue::default(),
            events,
            Event::queue_input,
            |read| read.value,
            &short,
            steps_max,
        ),
        ModelName::Lock => {
            let state = |is_held: &bool| if *is_held { "held" } else { "free" }.to_owned();
            search_each_key(Lock, events, Event::lock_input, |_| (), &state, steps_max)
        }
        ModelName::KeyValue => {
            let history =
                history(events, Event::key_value_input, |end| end.reply(|it| Ok(it.value.value.text())))?;
            Ok(search(&KeyValue, &history, events, &short, steps_max))
        }
        ModelName::Set => {
            judge_each_key(events, Event::set_input, Event::elements, |it| Set::default().judge(it))
        }
        ModelName::Counter => {
            let counter =
                Counter::new(if let Value::Integer(initial) = options.initial { initial } else { 0 });
            judge_each_key(events, Event::counter_input, Event::count, |it| counter.judge(it))
        }
        ModelName::Bank => {
            let bank = options.total.map_or_else(Bank::default, Bank::new).overdraft(options.overdraft);
            judge_each_key(events, Event::bank_input, Event::balances, |it| bank.judge_answers(it))
        }
        ModelName::ListAppend => {
            let history = history(events, Event::steps, Event::steps)?;
            Ok(ListAppend::new(options.level())
                .stale_reads(options.stale_reads)
                .judge_within(&history, steps_max))
        }
    }
}

/// Refuses a history whose lines have this verdict, if the order of their times has another.
///
/// Neither order can simply be trusted: files that were joined have their lines out of order, and clients may have different clocks.
/// Nor is each contradiction a mistake, because Jepsen's threads take the time shortly before they write the line.
fn check_times<'a>(
    events: &[Event<'a>],
    verdict: &Verdict,
    judge: impl Fn(&[Event<'a>]) -> Result<Verdict, Problem>,
) -> Result<(), Problem> {
    // An entry without a time stays behind the entry before it.
    let times = events.iter().scan(None, |time, event| {
        *time = event.entry.moment().or(*time);
        Some((*time, *event))
    });
    let mut pairs = times.clone().zip(times.clone().skip(1));
    let Some(((_, before), (_, early))) = pairs.find(|((first, _), (second, _))| second < first) else {
        return Ok(());
    };

    let mut sorted: Vec<_> = times.collect();
    sorted.sort_by(|(one, _), (other, _)| one.partial_cmp(other).expect("times are finite"));
    let sorted: Vec<_> = sorted.into_iter().map(|(_, event)| event).collect();
    if judge(&sorted).is_ok_and(|by_time| discriminant(&by_time) == discriminant(verdict)) {
        return Ok(());
    }

    let message = format!(
        "this time is earlier than that of line {}, and the verdict depends on the order",
        before.entry.line
    );
    Err(early
        .entry
        .problem(message)
        .help("sort the lines by their times; if those are of different clocks, remove them"))
}

fn model_of(events: &[Event<'_>], options: &Options) -> Result<ModelName, Problem> {
    if let Some(model) = options.model.or_else(|| options.implied_model()) {
        return Ok(model);
    }
    let Some(first) = events.first() else { return Ok(ModelName::Register) };

    // Other workloads of Jepsen call their transactions `:read` and `:write`. As values of a register, they would be a violation.
    if let Some(event) = events.iter().find(|event| event.function() != "txn" && event.has_steps()) {
        let help = "only `:txn` with steps `:append` and `:r` is a transaction; if this is a plain value, name the model";
        return Err(event.entry.problem("no built-in model has this workload").help(help));
    }

    // Several models have `:read`, and two have `:add`.
    let is_count = |it: &Event<'_>| match it.value.value {
        Value::Integer(_) => it.is_read(),
        Value::Word(word) => it.is_read() && word.parse::<f64>().is_ok(),
        _ => false,
    };
    match events.iter().map(|it| it.function()).find(|function| *function != "read") {
        Some("add") if options.initial != Value::Nil || events.iter().any(is_count) => Ok(ModelName::Counter),
        Some("add") => Ok(ModelName::Set),
        Some("transfer") => Ok(ModelName::Bank),
        _ => ModelName::with_function(first.function()).ok_or_else(|| {
            let all: Vec<String> = ModelName::ALL.iter().map(|model| model.describe()).collect();
            let message = format!("no built-in model has the operation `{}`", first.entry.f);
            first.entry.problem(message).help(all.join("; "))
        }),
    }
}

fn search_each_key<'a, T, M: Model<Output = Reply<T>>>(
    model: M,
    events: &[Event<'a>],
    input: fn(Event<'a>) -> Result<M::Input, Problem>,
    read: fn(Event<'a>) -> T,
    state: &dyn Fn(&M::State) -> String,
    steps_max: u64,
) -> Result<Verdict, Problem> {
    let output = |end: Event<'a>| end.reply(|it| Ok(read(it)));
    if events.iter().all(|event| event.key.is_none()) {
        return Ok(search(&model, &history(events, input, output)?, events, state, steps_max));
    }
    let history = history(events, |event| Ok((event.key()?, input(event)?)), output)?;
    Ok(search(&Keyed(model), &history, events, state, steps_max))
}

fn search<M: Model>(
    model: &M,
    history: &History<M::Input, M::Output>,
    events: &[Event<'_>],
    state: &dyn Fn(&M::State) -> String,
    steps_max: u64,
) -> Verdict {
    let operation = |operation: &Operation<M::Input, M::Output>| {
        // Positions count from 1.
        let start = events[operation.invoked.position - 1];
        let argument = match start.value.present() {
            Some(value) if !start.is_read() => format!(" {}", short(&value)),
            _ => String::new(),
        };
        let answer = match operation.answer().map(|(moment, _)| events[moment.position - 1]) {
            None => "?".to_owned(),
            Some(end) if end.is_read() => short(&end.value),
            Some(end) if end.entry.kind == Kind::Fail => "mismatch".to_owned(),
            Some(_) => "ok".to_owned(),
        };
        format!("{}{argument} → {answer}", start.function())
    };
    check_worded(model, history, steps_max, &Wording { operation: &operation, state })
}

/// Reports the anomalies of all keys. Without any, one key with evidence is enough for a pass.
fn judge_each_key<'a, I, T>(
    events: &[Event<'a>],
    input: fn(Event<'a>) -> Result<I, Problem>,
    read: fn(Event<'a>) -> Result<T, Problem>,
    judge: impl Fn(&History<I, Reply<T>>) -> Verdict,
) -> Result<Verdict, Problem> {
    let judge = |events: &[Event<'a>]| history(events, input, |end| end.reply(read)).map(|it| judge(&it));
    if events.iter().all(|event| event.key.is_none()) {
        return judge(events);
    }

    // An end need not repeat the key of its invocation.
    let mut keys: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for Operation { input: key, invoked, ended, .. } in history(events, Event::key, |_| Ok(()))?.operations {
        let moments = [invoked].into_iter().chain(ended.map(|(moment, _)| moment));
        keys.entry(key).or_default().extend(moments.map(|moment| moment.position - 1));
    }

    let mut found = Anomalies::default();
    let mut best = None;
    for (key, mut indices) in keys {
        indices.sort_unstable();
        match judge(&indices.iter().map(|index| events[*index]).collect::<Vec<_>>())? {
            Verdict::Violation(violation) => match violation.0 {
                Explanation::Anomalies(anomalies) => found.merge(&name_text(key), anomalies),
                Explanation::NoOrder(_) => unreachable!("these checks do not search"),
            },
            Verdict::Unknown(_) if best.is_some() => {}
            verdict => best = Some(verdict),
        }
    }
    Ok(found.violation().or(best).expect("there is a key"))
}
