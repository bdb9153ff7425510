//! The bodies of messages: each names its operation and its size, and the rest follows from those.

use regatta::{Pid, Received};

use super::stage::Stage;
use crate::trace::{Entry, OpId};

pub(super) const WHOLE: &str = "a message arrives whole and unchanged";

const HEADER_BYTES: usize = 16;
/// A file cannot make a run allocate more for one message.
const BYTES_MAX: usize = 32 << 20;

/// A body of this size, or just the header if that is larger.
pub(super) fn write(op: OpId, bytes: usize) -> Vec<u8> {
    let bytes = bytes.clamp(HEADER_BYTES, BYTES_MAX);
    let mut body = Vec::with_capacity(bytes);
    body.extend(op.to_le_bytes());
    body.extend((bytes as u64).to_le_bytes());

    // The filling changes with the position, so that parts in the wrong order show.
    for part in 0..(bytes - HEADER_BYTES).div_ceil(256) {
        body.resize(bytes.min(body.len() + 256), (op as usize + part) as u8);
    }
    body
}

/// The same as text, for typed messages.
pub(super) fn text(op: OpId, bytes: usize) -> String {
    char::from(b'a' + (op % 26) as u8).to_string().repeat(bytes.min(BYTES_MAX))
}

pub(super) fn op_of(body: &[u8]) -> Option<OpId> {
    body.first_chunk().map(|op| OpId::from_le_bytes(*op))
}

/// Records what a process has received.
pub(super) fn record(stage: &Stage, pid: Pid, received: Received, picked: bool) {
    let entry = match received {
        Received::Message(body) => match op_of(&body).filter(|op| body == write(*op, body.len())) {
            Some(op) => Entry::Message { op, picked },
            None => {
                return stage
                    .wrong(WHOLE, format!("{pid} received {} bytes that no process sent", body.len()));
            }
        },
        Received::Exit { from, reason } => Entry::Exit { from, reason },
        Received::Down { reference, pid, reason } => Entry::Down { monitor: reference.raw(), pid, reason },
        other => {
            return stage.wrong("a process receives only what it asked for", format!("{pid}: {other:?}"));
        }
    };
    stage.got(pid, entry);
}
