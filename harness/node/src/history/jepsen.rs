//! The checker of the operations that programs print: one history of all those clients, judged as by `regatta linear`.

use std::collections::HashMap;
use std::time::Duration;

use regatta_linear::Verdict;
use regatta_linear::jepsen::{Log, Options};
use regatta_scenario::model::JEPSEN;
use serde::Deserialize as _;

use super::answers::OPERATIONS_OF;
use super::checker::History;
use super::event::EventKind;
use super::linearizable::{ClientEvent, Linearizability};

/// Each event holds a line of a client. Its number identifies the process.
pub(crate) struct PrintedOperations;

impl Linearizability for PrintedOperations {
    fn verdict(&self, history: &History) -> Result<Verdict, String> {
        log(history)?.check(&Options::default()).map_err(|problem| {
            let help = problem.help.map(|help| format!("\n{help}")).unwrap_or_default();
            format!("in history-{JEPSEN}.edn, {}{help}", problem.message)
        })
    }

    fn export(&self, history: &History) -> Result<String, String> {
        Ok(log(history)?.to_string())
    }
}

fn log(history: &History) -> Result<Log, String> {
    let events = history.select(|event| match event {
        EventKind::Recorded { label, kind, value, .. }
            if kind.strip_prefix(OPERATIONS_OF) == Some(JEPSEN) =>
        {
            Some((label, value))
        }
        _ => None,
    });

    let mut log = Log::default();
    let mut processes = HashMap::new();
    for (at_ns, (client, value)) in events {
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
            Duration::from_nanos(at_ns),
        );
    }
    Ok(log)
}
