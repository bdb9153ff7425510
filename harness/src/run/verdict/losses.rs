//! Whether the clients could have seen a write that a crash has lost. That takes a write, a crash, and then a read of its key.

use std::collections::BTreeMap;
use std::time::Duration;

use regatta_node::history::{End, Operation, Shows};

use super::clients::Clients;

/// When a key was first written, and when it was last read.
#[derive(Default)]
struct Uses {
    first_write_ended: Option<Duration>,
    last_read_begun: Option<Duration>,
}

impl Uses {
    fn add(&mut self, operation: &Operation) {
        if operation.shows > Shows::Nothing {
            self.last_read_begun = self.last_read_begun.max(Some(Duration::from_nanos(operation.begun_ns)));
        } else if operation.end == End::Answered {
            let ended = Duration::from_nanos(operation.ended_ns);
            self.first_write_ended = Some(self.first_write_ended.map_or(ended, |first| first.min(ended)));
        }
    }

    /// Whether one of these ascending times lies between the write and the read.
    fn surround(&self, crashes: &[Duration]) -> bool {
        let Some((written, read)) = self.first_write_ended.zip(self.last_read_begun) else { return false };
        let next = crashes.partition_point(|crash| *crash < written);
        crashes.get(next).is_some_and(|crash| *crash < read)
    }
}

/// Says so if `checker` would accept a service that forgets everything at these ascending times.
pub(super) fn unseen_loss(clients: &Clients<'_>, checker: &str, crashes: &[Duration]) -> Option<String> {
    let last_crash = *crashes.last()?;
    let mut all = Uses::default();
    clients.operations(checker).for_each(|operation| all.add(operation));

    // A checker without reads has a message of its own, and so has a fault after the last read.
    all.last_read_begun?;
    if all.first_write_ended? > last_crash {
        return Some(format!(
            "no write of `{checker}` was confirmed before a crash or restart, so none could be lost; strike later"
        ));
    }
    if !all.surround(crashes) {
        return None;
    }

    // An operation without a key may read any key.
    let mut by_key: BTreeMap<&str, Uses> = BTreeMap::new();
    for operation in clients.operations(checker) {
        by_key.entry(operation.key.as_deref()?).or_default().add(operation);
    }
    by_key.values().all(|uses| !uses.surround(crashes)).then(|| {
        format!(
            "no key of `{checker}` was written before a crash or restart and read after it, so a lost write cannot show; \
             read older keys again"
        )
    })
}
