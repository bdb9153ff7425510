//! Says what the threads do and where, for the report of a node that has stopped answering.

use std::backtrace::Backtrace;
use std::fmt::Write as _;
use std::sync::Arc;

use regatta_text::name_text;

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
pub(super) fn text(threads: Vec<Listed>, has_ended_threads: bool) -> String {
    let waits_in_static = threads
        .iter()
        .any(|thread| matches!(thread.activity, Activity::Waits { reason: Reason::StaticLock, .. }));

    let mut entries: Vec<Entry> = Vec::new();
    for thread in threads {
        let frames = thread.backtrace.as_ref().map(|it| frames(&it.to_string())).unwrap_or_default();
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
        let _never = writeln!(text, "and threads at {} more places", entries.len() - ENTRIES_MAX);
    }
    if waits_in_static && has_ended_threads {
        text += "a crashed node may still hold that `static`, which a real crash would have reset\n";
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

/// The innermost functions of a backtrace that belong to the service or its libraries, each with its line if that is known.
///
/// The standard library gives the frames only as text: a line `3: function`, perhaps followed by `at file:line:column`.
fn frames(backtrace: &str) -> Vec<String> {
    let mut frames: Vec<String> = Vec::new();
    let mut is_shown = false;
    for line in backtrace.lines().map(str::trim) {
        if let Some(place) = line.strip_prefix("at ") {
            // An inlined function has a name without its crate, so only its file tells where it is from.
            let is_hidden = HIDDEN_FILES.iter().any(|part| place.contains(part));
            match frames.last_mut().filter(|_| is_shown) {
                Some(_) if is_hidden => drop(frames.pop()),
                Some(frame) => {
                    _ = write!(frame, " at {}", place.rsplit_once(':').map_or(place, |(line, _)| line));
                }
                None => {}
            }
            continue;
        }

        let function = line.split_once(": ").map_or(line, |(_, function)| function);
        let start = function.trim_start_matches(['<', '&']);
        is_shown = !HIDDEN_FUNCTIONS.iter().any(|prefix| start.starts_with(prefix));
        if is_shown {
            frames.push(function.to_owned());
        }
    }
    frames.truncate(FRAMES_MAX);
    frames
}

/// These fit on a screen.
const ENTRIES_MAX: usize = 12;
const FRAMES_MAX: usize = 4;
/// The code that every thread passes on its way into a wait, or starts in.
const HIDDEN_FUNCTIONS: [&str; 16] = [
    "regatta_harness::",
    "std::",
    "core::",
    "alloc::",
    "tokio::",
    "mio::",
    "parking_lot",
    "lock_api::",
    "syscall",
    "nanosleep",
    "clock_nanosleep",
    "start_thread",
    "clone",
    "thread_start",
    "__",
    "unknown>",
];
const HIDDEN_FILES: [&str; 4] = ["/rustc/", "/library/", "/tokio-1.", "harness/src/"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_frames_of_the_service_are_shown() {
        let backtrace = "
            0: regatta_harness::threads::turns::Threads::sleep
            1: lock<u64>
                     at /rustc/1234/library/std/src/sync/poison/mutex.rs:486:24
            2: bank::transfer
                     at ./src/lib.rs:31:9
            3: <tokio::runtime::task::Harness<T> as Poll>::poll
                     at ./elsewhere.rs:1:1
            4: bank::serve
            5: <unknown>";
        assert_eq!(frames(backtrace.trim()), ["bank::transfer at ./src/lib.rs:31", "bank::serve"]);
    }
}
