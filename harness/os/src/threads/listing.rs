//! Says what the threads do and where, for the report of a node that has stopped answering.

use std::backtrace::Backtrace;
use std::fmt::Write as _;
use std::sync::Arc;

use regatta_text::name_text;

use super::frames::of_service;
use super::wait::Reason;

pub(super) struct Listed {
    pub(super) node: Arc<str>,
    pub(super) name: Option<String>,
    pub(super) activity: Activity,
    pub(super) backtrace: Option<Backtrace>,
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

/// An entry for each place at which threads are. Those in the service's own code come first.
pub(super) fn text(threads: Vec<Listed>) -> String {
    let mut entries: Vec<Entry> = Vec::new();
    for thread in threads {
        let frames = thread.backtrace.as_ref().map(|it| of_service(&it.to_string())).unwrap_or_default();
        let is_alike = |entry: &&mut Entry| entry.first.node == thread.node && entry.frames == frames;
        match entries.iter_mut().find(is_alike).filter(|_| thread.backtrace.is_some()) {
            Some(entry) => entry.count += 1,
            None => entries.push(Entry { first: thread, count: 1, frames }),
        }
    }
    entries.sort_by_key(|entry| entry.frames.is_empty() && entry.first.backtrace.is_some());

    let mut text = String::new();
    for Entry { first, count, frames } in entries.iter().take(ENTRIES_MAX) {
        let others = if *count > 1 { format!(" (and {} more)", count - 1) } else { String::new() };
        let activity = first.activity.describe();
        let _never = writeln!(text, "{}  {}{others} {activity}", first.node, name(first.name.as_deref()));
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

/// These fit on a screen.
const ENTRIES_MAX: usize = 12;
