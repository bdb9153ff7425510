//! A fault that has struck, as data for another process of the same build.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fault::FAULTS;
use crate::model::{Fault, FaultKind};
use crate::tree::{self, Node, Problems};

/// A [`Fault`] that serde can write. Reading its text again would refuse some that a run has made, and forget the seed's choices.
#[derive(Debug, Serialize, Deserialize)]
pub struct PortableFault {
    id: Option<String>,
    name: String,
    kind: FaultKind,
    hold: Option<Duration>,
    /// As it stands in the file, on one line.
    table: String,
}

impl From<Fault> for PortableFault {
    fn from(Fault { id, name, kind, hold, table, .. }: Fault) -> Self {
        Self { id, name: name.to_owned(), kind, hold, table: tree::inline(&Node::from(table)) }
    }
}

impl From<PortableFault> for Fault {
    fn from(PortableFault { id, name, kind, hold, table }: PortableFault) -> Self {
        let name = FAULTS.iter().map(|fault| fault.name).find(|known| *known == name).unwrap_or_default();
        let line = tree::parse(&format!("fault = {table}"), &Problems::default());
        // A fault that has begun waits for no write.
        Self { id, name, kind, hold, aim: None, table: line.table("fault").cloned().unwrap_or_default() }
    }
}
