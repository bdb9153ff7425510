//! Starts and reads traces.

use std::time::Duration;

use super::processes::RELATIONS_MAX;
use crate::actor::inspect::{Record, TRACES_MAX, TraceBatch, TraceSpec};
use crate::attach::{ReadTrace, StartTrace, TRACE_DURATION_MAX, TRACE_MESSAGES_MAX, TraceEvent, TracePage};
use crate::cluster::core::Core;

/// Events of a page. With payloads, each has at most 150 bytes.
const EVENTS_MAX: usize = 400;

impl Core {
    pub(super) fn start_trace(&self, owner: u64, request: StartTrace, payloads: bool) -> Result<(), String> {
        let StartTrace { id, process, mut names, follow, messages_max, rate_max, duration_ms } = request;
        let duration = Duration::from_millis(duration_ms);
        if !(1..=TRACE_MESSAGES_MAX).contains(&messages_max) || duration > TRACE_DURATION_MAX {
            let limits = format!("1 to {TRACE_MESSAGES_MAX} messages and at most {TRACE_DURATION_MAX:?}");
            return Err(format!("a trace has {limits}, not {messages_max} and {duration:?}"));
        }
        names.truncate(RELATIONS_MAX);
        let (process, duration_us) = (process.into(), duration_ms * 1_000);
        let spec =
            TraceSpec { id, owner, process, names, follow, payloads, messages_max, rate_max, duration_us };
        if self.runtime.start_trace(spec) {
            return Ok(());
        }
        Err(format!("the node already has this trace or {TRACES_MAX} others; try again when one has ended"))
    }

    pub(super) fn read_trace(&self, owner: u64, request: &ReadTrace) -> Result<TracePage, &'static str> {
        let batch = self.runtime.take_trace_events(owner, request.id, EVENTS_MAX);
        let TraceBatch { events, more, lost, state } =
            batch.ok_or("no such trace; a trace ends with the connection that started it")?;
        if request.end && !more {
            self.runtime.end_traces(owner, Some(request.id));
        }
        Ok(TracePage { events: events.into_iter().map(event).collect(), more, lost, state: state.into() })
    }
}

fn event(Record { stage, unix_us, number, from, to, kind, bytes, payload }: Record) -> TraceEvent {
    let (stage, kind, from, to, payload) =
        (stage.into(), kind.into(), from.into(), to.into(), payload.into());
    TraceEvent { stage, unix_us, number, from, to, kind, bytes, payload }
}
