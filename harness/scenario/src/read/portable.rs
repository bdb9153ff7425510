//! A fault that has struck, as data for another process of the same build.

use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::fault::FAULTS;
use crate::model::{Fault, FaultKind};
use crate::tree::{self, Problems};

/// How serde writes a [`Fault`]. Reading its text again would refuse some that a run has made, and forget the seed's choices.
#[derive(Debug, Serialize, Deserialize)]
struct Portable {
    id: Option<String>,
    name: String,
    kind: FaultKind,
    hold: Option<Duration>,
    /// As it stands in the file, on one line.
    table: String,
}

impl Serialize for Fault {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { id, name, kind, hold, .. } = self.clone();
        Portable { id, name: name.to_owned(), kind, hold, table: self.to_inline_table() }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let Portable { id, name, kind, hold, table } = Portable::deserialize(deserializer)?;
        let name = FAULTS.iter().map(|fault| fault.name).find(|known| *known == name).unwrap_or_default();
        let line = tree::parse(&format!("fault = {table}"), &Problems::default());
        // A fault that has begun waits for no write.
        Ok(Self { id, name, kind, hold, aim: None, table: line.table("fault").cloned().unwrap_or_default() })
    }
}
