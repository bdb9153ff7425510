//! Draws how often the clients begin an operation.
//!
//! A race needs operations that overlap, and a full log or queue needs many of them. So the clients of a short run are mostly
//! faster than the file says. Those of a long run are mostly slower, which leaves time for idle timeouts, and costs little.

use std::collections::BTreeSet;
use std::time::Duration;

use super::length::Length;
use crate::random::Random;
use crate::tree::Table;

/// The argument with a client's pause, and its default.
const EVERY_MS: &str = "every_ms";
const EVERY_MS_DEFAULT: u64 = 50;
/// No client is made faster than leads to about so many operations in a run. Several short runs try more faults than a busy one.
const OPERATIONS_MAX: u64 = 2_000;
/// No client is made slower than this, so that each still asks soon after the faults.
const EVERY_MS_MAX: u64 = 1_000;

/// The clients of a file.
#[derive(Debug, Clone, Default)]
pub(super) struct Clients {
    pub(super) behaviours: BTreeSet<String>,
    /// The number of their processes.
    pub(super) count: u64,
}

impl Clients {
    /// Sets `every_ms` in each table of clients, for a run whose faults begin within `span`.
    pub(super) fn draw_pace(&self, tree: &mut Table, length: Length, span: Duration, random: &mut Random) {
        let (fastest, slowest): (f64, f64) = match length {
            Length::Short => (1.0 / 16.0, 2.0),
            Length::Long => (1.0 / 2.0, 4.0),
        };
        let every_ms_min = (self.count * span.as_millis() as u64 / OPERATIONS_MAX).max(1);

        for process in tree.tables_mut("process") {
            let Some(written) = self.pause_to_vary(process) else { continue };
            // Each doubling is equally likely.
            let factor = fastest * (slowest / fastest).powf(random.share());
            let drawn = (written as f64 * factor) as u64;

            let mut args = process.table("args").cloned().unwrap_or_default();
            args.set(EVERY_MS, drawn.clamp(every_ms_min.min(written), EVERY_MS_MAX.max(written)));
            process.set("args", args);
        }
    }

    /// The pause of a client, unless the file gives it a range. A client with a `count` keeps its pause too, because the pause
    /// decides when it stops.
    fn pause_to_vary(&self, process: &Table) -> Option<u64> {
        let has = |table, key| process.table(table).is_some_and(|it| it.get(key).is_some());
        let is_client = self.behaviours.contains(process.text("behaviour")?);
        let has_other_args = process.get("args").is_some() && process.table("args").is_none();
        if !is_client
            || has_other_args
            || has("vary", EVERY_MS)
            || has("args", "count")
            || has("vary", "count")
        {
            return None;
        }
        if has("args", EVERY_MS) { process.table("args")?.integer(EVERY_MS) } else { Some(EVERY_MS_DEFAULT) }
    }
}
