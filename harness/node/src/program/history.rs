//! Records the operations that a client prints in Jepsen's format.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_linear::jepsen::{Kind, Log};
use regatta_scenario::model::JEPSEN;
use regatta_scenario::secrets::cut;
use serde_json::json;

use crate::behaviour::Setup;
use crate::behaviour::machine::Stdout;
use crate::history::{ClientEvent, Event, EventKind, OPERATIONS_OF, SERVICE_FAILED};

/// The longest line.
const LINE_BYTES_MAX: usize = 256 << 10;
/// How much of a wrong line a message shows.
const SHOWN_BYTES: usize = 200;

/// The operations of one start of a client.
pub(super) struct PrintedHistory {
    setup: Setup,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// A line whose end has yet to come.
    partial: Vec<u8>,
    /// The time of the last write, since the run's start.
    last: Duration,
    /// After a wrong line, the rest is read and dropped. The run has failed by then.
    has_failed: bool,
}

impl PrintedHistory {
    pub(super) fn new(setup: Setup) -> Self {
        Self { setup, state: Mutex::default() }
    }

    /// Records the rest after the client's exit. Its last line may lack the line break.
    pub(super) fn finish(&self) {
        self.write(b"\n", Duration::ZERO);
    }

    pub(super) fn stdout(self: Arc<Self>) -> Stdout {
        Stdout::History(Box::new(move |bytes, at| self.write(bytes, at)))
    }

    /// Takes one write of the client, with its time since the run's start.
    fn write(&self, bytes: &[u8], at: Duration) {
        let state = &mut *self.state.lock();
        state.last = state.last.max(at);
        if !state.has_failed
            && let Err(why) = self.take_lines(state, bytes)
        {
            state.has_failed = true;
            self.setup.record(SERVICE_FAILED, &format!("`{}` {why}", self.setup.label));
        }
    }

    /// Records the lines that a write completes.
    fn take_lines(&self, state: &mut State, bytes: &[u8]) -> Result<(), String> {
        let mut invoked = BTreeSet::new();
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            state.partial.extend(part);
            if state.partial.len() >= LINE_BYTES_MAX {
                return Err(format!(
                    "has printed a line of {LINE_BYTES_MAX} bytes or more; use shorter values"
                ));
            }
            if !part.ends_with(b"\n") {
                continue;
            }

            let line = String::from_utf8_lossy(&std::mem::take(&mut state.partial)).trim().to_owned();
            let Some((process, kind)) = entry_of(&line)? else { continue };
            if kind == Kind::Invoke {
                invoked.insert(process);
            } else if invoked.contains(&process) {
                return Err(
                    "has printed the start and the end of an operation at once; flush after each line".into(),
                );
            }
            self.record(process, kind, line, state.last);
        }
        Ok(())
    }

    fn record(&self, process: i64, kind: Kind, line: String, at: Duration) {
        let Setup { node, label, starts_before, shared, .. } = &self.setup;
        // Each client numbers its processes by itself, and again after a restart.
        let id = BuildHasherDefault::<DefaultHasher>::default().hash_one((label, starts_before, process));
        let event = match kind {
            Kind::Invoke => ClientEvent::Invoked(id, line),
            Kind::Ok => ClientEvent::Answered(id, line),
            Kind::Fail => ClientEvent::Failed(id, line),
            _ => ClientEvent::GivenUp(id, line),
        };
        let (node, label, kind) = (node.clone(), label.clone(), format!("{OPERATIONS_OF}{JEPSEN}"));
        let kind = EventKind::Recorded { node, label, kind, value: json!(event) };
        shared.recorder.add(Event { at_ns: at.as_nanos() as u64, kind });
    }
}

/// The process and the type of a line; `None` if it is empty, or not about a client.
fn entry_of(line: &str) -> Result<Option<(i64, Kind)>, String> {
    if line.is_empty() {
        return Ok(None);
    }
    let wrong = |why: &str| {
        let shown = cut(line, SHOWN_BYTES);
        format!(
            "has printed {shown:?}: {why}\nprint one operation a line, and other text to the standard error"
        )
    };

    let log = Log::read(line).map_err(|problem| wrong(&problem.message))?;
    let mut entries = log.entries();
    match (entries.next(), entries.next()) {
        (first, None) => Ok(first),
        _ => Err(wrong("these are several operations")),
    }
}
