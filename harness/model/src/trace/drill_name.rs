//! The name of a drill in a file. Files that a345edf7 wrote also name drills that are tests now.
//!
//! Such a file still runs, and its other acts are checked. If they break no rule, the run is invalid, and the finding
//! names the source file that now has the test.

use serde::de::IntoDeserializer as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Drill;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DrillName {
    Current(Drill),
    Moved(&'static MovedDrill),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MovedDrill {
    pub(crate) name: &'static str,
    /// The file in Regatta's repository that has its checks, or most of them.
    pub(crate) tests: &'static str,
}

impl Serialize for DrillName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Current(drill) => drill.serialize(serializer),
            Self::Moved(moved) => moved.name.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for DrillName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let name = String::deserialize(deserializer)?;
        match MOVED.iter().find(|moved| moved.name == name) {
            Some(moved) => Ok(Self::Moved(moved)),
            // The error for an unknown name then lists only the drills that run.
            None => Drill::deserialize(name.into_deserializer()).map(Self::Current),
        }
    }
}

const MOVED: &[MovedDrill] = &[
    MovedDrill { name: "folder", tests: "harness/node/src/disk/tests.rs" },
    MovedDrill { name: "codec", tests: "runtime/src/server/tests/codec.rs" },
    MovedDrill { name: "ids", tests: "runtime/proto/src/id.rs" },
    MovedDrill { name: "certificates", tests: "runtime/src/cluster/trust/validity_tests.rs" },
    MovedDrill { name: "damage", tests: "runtime/src/cluster/trust/validity_tests.rs" },
    MovedDrill { name: "inspection", tests: "runtime/src/actor/tests/inspection.rs" },
    MovedDrill { name: "shutdown", tests: "runtime/src/supervisor/tests/order.rs" },
    MovedDrill { name: "process", tests: "runtime/src/actor/tests/context.rs" },
    MovedDrill { name: "calls", tests: "runtime/tests/protocol/nodes/calls.rs" },
    MovedDrill { name: "sends", tests: "runtime/tests/protocol/nodes/sends.rs" },
    MovedDrill { name: "topics", tests: "runtime/tests/protocol/nodes/topics.rs" },
    MovedDrill { name: "children", tests: "runtime/tests/protocol/nodes/children.rs" },
    MovedDrill { name: "access", tests: "runtime/tests/protocol/nodes/access.rs" },
    MovedDrill { name: "rates", tests: "runtime/tests/protocol/nodes/rates.rs" },
    MovedDrill { name: "limits", tests: "runtime/tests/protocol/nodes/limits.rs" },
    MovedDrill { name: "dials", tests: "runtime/tests/protocol/nodes/dials.rs" },
    MovedDrill { name: "restarts", tests: "runtime/tests/protocol/nodes/restarts.rs" },
    MovedDrill { name: "trust", tests: "runtime/tests/protocol/nodes/trust.rs" },
    MovedDrill { name: "members", tests: "runtime/tests/protocol/nodes/members.rs" },
    MovedDrill { name: "discovery", tests: "runtime/tests/protocol/nodes/discovery.rs" },
    MovedDrill { name: "quorums", tests: "runtime/tests/protocol/nodes/quorums.rs" },
    MovedDrill { name: "conflicts", tests: "runtime/tests/protocol/nodes/conflicts.rs" },
    MovedDrill { name: "processes", tests: "runtime/tests/protocol/nodes/attach/processes.rs" },
    MovedDrill { name: "tables", tests: "runtime/tests/protocol/nodes/attach/tables.rs" },
    MovedDrill { name: "status", tests: "runtime/tests/protocol/nodes/attach/status.rs" },
    MovedDrill { name: "operations", tests: "runtime/tests/protocol/nodes/attach/operations.rs" },
    MovedDrill { name: "traces", tests: "runtime/tests/protocol/nodes/attach/traces.rs" },
];
