//! The operations of the built-in `client` on a register are [linearizable](super::linearizable).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regatta_linear::{Register, RegisterInput, Reply, Stamp};

use super::archive::ClientHistory;
use super::checker::seconds;
use super::event::{EventKind, RegisterOperation};
use super::linearizable::{Linearizability, Modelled, Operations};

/// The name of the checker.
pub const LINEARIZABLE: &str = "linearizable";

pub(crate) fn checker() -> Arc<dyn Linearizability> {
    Arc::new(Modelled { model: Register::default(), read: operations })
}

/// The register's first value is 0, and that of Jepsen's is none. So that an export needs no options, the first value is
/// written before all else, unless that would be the only answer.
fn operations(history: ClientHistory<'_>) -> Result<Operations<Register<u64>>, String> {
    let mut operations = Operations::<Register<u64>>::new();
    if history.events().any(|event| matches!(event.kind, EventKind::Responded { .. })) {
        let start = operations.at(Stamp::Time(Duration::ZERO)).invoke("(start)", RegisterInput::Write(0));
        operations.answer(start, Reply::Done);
    }

    let mut open = BTreeMap::new();
    for event in history.events() {
        operations.at(Stamp::Time(Duration::from_nanos(event.at_ns)));
        match event.kind {
            EventKind::Invoked { client, number, operation } => {
                let input = match operation {
                    RegisterOperation::Read => RegisterInput::Read,
                    RegisterOperation::Write(value) => RegisterInput::Write(value),
                };
                open.insert(
                    (client, number),
                    (operations.invoke(history.recent.label(client), input), operation),
                );
            }
            EventKind::Responded { client, number, value } => match open.remove(&(client, number)) {
                Some((read, RegisterOperation::Read)) => {
                    operations.answer(read, Reply::Value(value.unwrap_or_default()));
                }
                Some((write, RegisterOperation::Write(_))) => operations.answer(write, Reply::Done),
                None => return Err(format!("a response without a request, at {}", seconds(event.at_ns))),
            },
            _ => {}
        }
    }
    Ok(operations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;
    use crate::history::testing::{history, pid};

    fn check(history: &History) -> Result<(), String> {
        checker().plain()(history)
    }

    fn asked(client: u64, number: u64, operation: RegisterOperation) -> EventKind {
        EventKind::Invoked { client: pid(1, client), number, operation }
    }

    fn answered(client: u64, number: u64, value: Option<u64>) -> EventKind {
        EventKind::Responded { client: pid(1, client), number, value }
    }

    #[test]
    fn a_read_sees_the_last_write_or_one_that_is_under_way() {
        let write = [asked(1, 0, RegisterOperation::Write(7)), answered(1, 0, None)];
        let read = |value| [asked(2, 0, RegisterOperation::Read), answered(2, 0, Some(value))];
        let then = |value| history(write.iter().chain(&read(value)).cloned().collect());
        assert_eq!(check(&then(7)), Ok(()));
        assert!(check(&then(0)).unwrap_err().contains("no order"), "an old value");
        let during = vec![
            asked(1, 0, RegisterOperation::Write(7)),
            asked(2, 0, RegisterOperation::Read),
            answered(2, 0, Some(0)),
        ];
        assert_eq!(check(&history(during)), Ok(()));
    }

    #[test]
    fn an_unanswered_write_may_take_place_at_any_time_or_never() {
        let lost = |then: &[EventKind]| {
            history([asked(1, 0, RegisterOperation::Write(7))].iter().chain(then).cloned().collect())
        };
        let reads = |values: &[u64]| {
            let each = values.iter().zip(0..).flat_map(|(value, operation)| {
                [asked(2, operation, RegisterOperation::Read), answered(2, operation, Some(*value))]
            });
            each.collect::<Vec<_>>()
        };
        assert_eq!(check(&lost(&reads(&[0, 0]))), Ok(()));
        assert_eq!(check(&lost(&reads(&[0, 7]))), Ok(()));
        assert!(check(&lost(&reads(&[7, 0]))).is_err(), "it cannot be undone");
        let goes_on = vec![asked(1, 1, RegisterOperation::Read), answered(1, 1, Some(0))];
        assert_eq!(check(&lost(&goes_on)), Ok(()), "the client goes on as another");
    }

    #[test]
    fn a_history_without_operations_proves_nothing() {
        assert!(check(&history(vec![])).is_err());
    }

    #[test]
    fn a_history_without_an_answer_proves_nothing() {
        let unanswered = history(vec![asked(1, 0, RegisterOperation::Write(7))]);
        assert!(check(&unanswered).unwrap_err().contains("nothing to judge"));
    }
}
