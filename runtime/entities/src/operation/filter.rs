//! Chooses among the messages, effects and timers of a key.

use serde::{Deserialize, Serialize};

/// The default chooses all.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Filter {
    pub(crate) work: Option<WorkType>,
    /// That of an effect or a timer, or the entity at the other end of a message.
    pub(crate) name: Option<String>,
    pub(crate) id: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum WorkType {
    /// To the key.
    Message,
    Effect,
    Timer,
    /// A message from the key.
    Sent,
}

impl Filter {
    pub(crate) fn has_type(&self, work: WorkType) -> bool {
        self.work.is_none_or(|only| only == work)
    }

    /// Whether it chooses such work, given that it [has its type](Self::has_type).
    pub(crate) fn chooses(&self, name: &str, id: &str) -> bool {
        self.name.as_ref().is_none_or(|only| only == name) && self.id.as_ref().is_none_or(|only| only == id)
    }
}
