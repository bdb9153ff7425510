//! The calls that this node's processes wait for.

use std::time::Duration;

use parking_lot::Mutex;
use regatta::{Pid, Runtime};

use crate::world::view::LongCall;

/// How often they are looked for, and how long a process must have waited to be noticed.
const LOOK_EVERY: Duration = Duration::from_millis(250);

/// The calls that were found last.
#[derive(Debug, Default)]
pub(super) struct Calls(Mutex<(Option<Duration>, Vec<LongCall>)>);

impl Calls {
    /// The calls that processes have waited for long. `label` finds that of a server.
    pub(super) fn long(
        &self,
        runtime: &Runtime,
        now: Duration,
        label: impl Fn(Pid) -> Option<String>,
    ) -> Vec<LongCall> {
        let mut last = self.0.lock();
        if last.0.is_none_or(|at| now >= at + LOOK_EVERY) {
            let callers = runtime.callers(LOOK_EVERY);
            let found = callers.iter().filter_map(|caller| LongCall::of(caller, now));
            let found = found.map(|call| match last.1.iter().find(|known| known.is(&call)) {
                Some(known) => known.clone(),
                None => LongCall { to_label: label(call.to), ..call },
            });
            *last = (Some(now), found.collect());
        }
        last.1.clone()
    }
}
