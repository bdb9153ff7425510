//! Says what the threads do and where, for the report of a run that has failed.

use std::backtrace::Backtrace;
use std::fmt::Write as _;
use std::sync::Arc;

use regatta_text::name_text;

use super::awaited::Cause;
use super::frames::of_service;
use super::wait::Reason;

/// Which threads a listing has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Listing {
    /// All, because a node may have stopped answering.
    All,
    /// Those that have waited long for something else than time, a signal, a child or a client, and those whose peer has crashed.
    LongWaits,
}

pub(super) struct Listed {
    pub(super) node: Arc<str>,
    pub(super) name: Option<String>,
    pub(super) activity: Activity,
    pub(super) cause: Cause,
    pub(super) backtrace: Option<Backtrace>,
}

impl Listed {
    pub(super) fn is_in(&self, listing: Listing, now_ns: u64) -> bool {
        let Activity::Waits { reason, since_ns, .. } = self.activity else { return listing == Listing::All };
        let is_long = now_ns.saturating_sub(since_ns) >= LONG_NS;
        let is_idle = match self.cause {
            Cause::Client => true,
            Cause::Unknown => reason.is_idle(),
            Cause::Holder(_) | Cause::Peer(..) => false,
        };
        listing == Listing::All || self.cause.is_lost_peer() || is_long && !is_idle
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Activity {
    Waits {
        reason: Reason,
        since_ns: u64,
        has_deadline: bool,
    },
    /// It has the turn.
    Runs,
    /// It has worked at each tick, without a rest.
    Spins,
    IsReady,
}

/// Threads that do the same at the same place.
struct Entry {
    first: Listed,
    count: usize,
    frames: Vec<String>,
}

pub(super) fn name(name: Option<&str>) -> String {
    name.map_or_else(
        || "a thread without a name".to_owned(),
        |name| format!("the thread `{}`", name_text(name)),
    )
}

/// An entry for each place at which threads are. Those with a telling cause come first, and then those in the service's own code.
pub(super) fn text(threads: Vec<Listed>) -> String {
    let mut entries: Vec<Entry> = Vec::new();
    for thread in threads {
        let frames = thread.backtrace.as_ref().map(|it| of_service(&it.to_string())).unwrap_or_default();
        let is_alike = |Entry { first, frames: of_first, .. }: &&mut Entry| {
            // A thread of a program has no backtrace, and a pool of them would fill the listing.
            let is_same_place = match (&first.backtrace, &thread.backtrace) {
                (Some(_), Some(_)) => *of_first == frames,
                (None, None) => first.activity.is_same_wait(thread.activity),
                _ => false,
            };
            first.node == thread.node && first.cause == thread.cause && is_same_place
        };
        match entries.iter_mut().find(is_alike) {
            Some(entry) => entry.count += 1,
            None => entries.push(Entry { first: thread, count: 1, frames }),
        }
    }
    entries.sort_by_key(|Entry { first, frames, .. }| {
        (first.cause.rank(), frames.is_empty() && first.backtrace.is_some())
    });

    let mut text = String::new();
    for Entry { first, count, frames } in entries.iter().take(ENTRIES_MAX) {
        let others = if *count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        let activity = first.activity.describe();
        let _never = writeln!(text, "{}  {}{others} {activity}", first.node, name(first.name.as_deref()));
        first.cause.describe().inspect(|cause| _ = writeln!(text, "    {cause}"));
        frames.iter().for_each(|frame| _ = writeln!(text, "    in {frame}"));
    }
    if entries.len() > ENTRIES_MAX {
        let more = entries.len() - ENTRIES_MAX;
        let places = if more == 1 { "place" } else { "places" };
        let _never = writeln!(text, "and threads at {more} more {places}");
    }
    text
}

impl Activity {
    fn is_same_wait(self, other: Self) -> bool {
        match (self, other) {
            (
                Self::Waits { reason, has_deadline, .. },
                Self::Waits { reason: of_other, has_deadline: too, .. },
            ) => reason == of_other && has_deadline == too,
            _ => false,
        }
    }

    fn describe(self) -> String {
        match self {
            Self::Waits { reason, since_ns, has_deadline } => {
                let limit = if has_deadline { "" } else { ", without a timeout" };
                format!("{} since {:.3} s{limit}", reason.describe(), since_ns as f64 / 1e9)
            }
            Self::Runs => "spins, or blocks in a call that is not simulated".to_owned(),
            Self::Spins => "works or polls without a pause".to_owned(),
            Self::IsReady => "is ready to run".to_owned(),
        }
    }
}

/// Longer than the usual pause of a poll or a heartbeat.
const LONG_NS: u64 = 2_000_000_000;
/// These fit on a screen.
const ENTRIES_MAX: usize = 12;
