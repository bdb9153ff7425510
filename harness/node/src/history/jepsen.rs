//! The checker of the operations that programs print: one history of all those clients, judged as by `regatta linear`.

use std::collections::HashMap;
use std::time::Duration;

use regatta_linear::jepsen::{Log, ModelName, Options, Value};
use regatta_linear::{Isolation, Verdict};
use regatta_scenario::model::{BuiltInModel, IsolationLevel, JEPSEN, PrintedModel};
use serde::Deserialize as _;

use super::answers::OPERATIONS_OF;
use super::archive::ClientHistory;
use super::event::EventKind;
use super::linearizable::{ClientEvent, Linearizability};

/// Each event holds a line of a client. Its number identifies the process.
pub(crate) struct PrintedOperations;

impl Linearizability for PrintedOperations {
    fn verdict(&self, history: ClientHistory<'_>, printed: &PrintedModel) -> Result<Verdict, String> {
        log(history)?.check(&options(printed)?).map_err(|problem| {
            let help = problem.help.map(|help| format!("\n{help}")).unwrap_or_default();
            format!("in history-{JEPSEN}.edn, {}{help}", problem.message)
        })
    }

    fn export(&self, history: ClientHistory<'_>) -> Result<String, String> {
        Ok(log(history)?.to_string())
    }
}

fn options(printed: &PrintedModel) -> Result<Options, String> {
    let mut options = Options::default();
    options.model = printed.model.map(|model| match model {
        BuiltInModel::Register => ModelName::Register,
        BuiltInModel::KeyValue => ModelName::KeyValue,
        BuiltInModel::Queue => ModelName::Queue,
        BuiltInModel::Lock => ModelName::Lock,
        BuiltInModel::Set => ModelName::Set,
        BuiltInModel::Counter => ModelName::Counter,
        BuiltInModel::Bank => ModelName::Bank,
        BuiltInModel::ListAppend => ModelName::ListAppend,
    });
    options.isolation = printed.isolation.map(|level| match level {
        IsolationLevel::ReadCommitted => Isolation::ReadCommitted,
        IsolationLevel::SnapshotIsolation => Isolation::SnapshotIsolation,
        IsolationLevel::Serializable => Isolation::Serializable,
        IsolationLevel::StrictSerializable => Isolation::StrictSerializable,
    });
    options.initial =
        Value::from_json(&printed.initial.to_string()).ok_or("`initial` is nested too deeply")?;
    options.independent = printed.independent;
    options.stale_reads = printed.stale_reads;
    options.total = printed.total;
    options.overdraft = printed.overdraft;
    Ok(options)
}

fn log(history: ClientHistory<'_>) -> Result<Log, String> {
    let mut log = Log::default();
    let mut processes = HashMap::new();
    for event in history.events() {
        let (client, value) = match &event.kind {
            EventKind::Recorded { label, kind, value, .. }
                if kind.strip_prefix(OPERATIONS_OF) == Some(JEPSEN) =>
            {
                (label, value)
            }
            _ => continue,
        };
        let (id, line) =
            match ClientEvent::<String, String>::deserialize(value).map_err(|it| it.to_string())? {
                ClientEvent::Invoked(id, line)
                | ClientEvent::Answered(id, line)
                | ClientEvent::Failed(id, line)
                | ClientEvent::GivenUp(id, line) => (id, line),
                ClientEvent::Panicked(message) => return Err(message),
            };
        let next = processes.len() as i64;
        let process = *processes.entry(id).or_insert(next);
        log.append(
            Log::read(&line).map_err(|problem| problem.message)?,
            client,
            process,
            Duration::from_nanos(event.at_ns),
        );
    }
    Ok(log)
}
