//! Aims some of the added faults at what a rehearsal has shown of the service: its states, and the files that it writes.

use crate::random::Random;
use crate::tree::{Node, Table};

/// The share of the faults for one node that go to a node in some state. The others must still find the followers.
const AT_STATE: f64 = 0.5;
/// The share of the crashes that wait for a write.
const AT_WRITE: f64 = 0.4;

/// What faults can be aimed at.
#[derive(Debug, Clone, Default)]
pub(super) struct Aims {
    pub(super) states: Vec<String>,
    pub(super) files: Vec<String>,
}

impl Aims {
    /// Aims the table of a fault, or leaves it as it is.
    pub(super) fn aim(&self, fault: &mut Table, random: &mut Random) {
        let pick = |all: &[String], random: &mut Random| random.choose(all, 1).pop().map(Node::text);

        if fault.get("crash").is_some() && random.happens(AT_WRITE) && !self.files.is_empty() {
            let key = if random.happens(0.5) { "during_write" } else { "after_write" };
            // A rehearsal has the file's own arguments, and may never write what other arguments would.
            let file = pick(&self.files, random).filter(|_| random.happens(0.75));
            fault.set(key, file.unwrap_or_else(|| Node::text("*")));
            return;
        }

        let key =
            ["crash", "pause", "partition", "clock"].into_iter().find(|key| fault.text(key) == Some("one"));
        if let Some((key, state)) = key.filter(|_| random.happens(AT_STATE)).zip(pick(&self.states, random)) {
            let mut target = Table::default();
            target.set("in_state", state);
            fault.set(key, target);
        }
    }
}
