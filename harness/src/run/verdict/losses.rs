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
    let mut by_key: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in clients.operations(checker) {
        by_key.entry(operation.key.as_deref()?).or_default().push(operation);
    }
    by_key.values().all(|operations| !could_show_loss(operations, crashes)).then(|| {
        format!(
            "no key of `{checker}` was written before a crash or restart and read after it without a new write in between, \
             so a lost write cannot show; read older keys again"
        )
    })
}

/// Whether the operations of one key have a write before a crash, and a read after it that no new value has hidden it from.
fn could_show_loss(operations: &[&Operation], crashes: &[Duration]) -> bool {
    let mut uses = Uses::default();
    operations.iter().for_each(|operation| uses.add(operation));

    let Some(written) = uses.first_write_ended else { return false };
    crashes.iter().filter(|crash| **crash >= written).any(|crash| {
        // In a simulation, several operations of a client may have one time. Then their order decides.
        let later =
            || operations.iter().zip(0..).filter(|(it, _)| Duration::from_nanos(it.begun_ns) > *crash);
        let overwrites = later().filter(|(it, _)| it.written.is_some() && it.end == End::Answered);
        let overwritten = overwrites.map(|(it, place)| (it.ended_ns, place)).min().unwrap_or((u64::MAX, 0));
        later().any(|(it, place)| it.shows > Shows::Nothing && (it.begun_ns, place) < overwritten)
    })
}
