//! Records the events of a run, up to a bound, and a digest of what a simulation did.
//!
//! Processes record messages and ends; the harness records steps, faults and the changes that it observed. A
//! run that measures records no messages: there are too many, and recording them would be measured too.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::{Clock, Pid, SystemClock};
use regatta_os::files::without_temporary_names;
use regatta_os::linked::start::has_crashed;
use regatta_scenario::fnv;
use serde_json::Value;

use super::archive::Archive;
use super::entities::EntityRecorder;
use super::event::{Event, EventKind, STATE_LEFT};
use super::panics;

/// Events that are kept; older ones are dropped and counted. Those of clients go to the [`Archive`].
pub const EVENTS_MAX: usize = 200_000;
/// The same for the values in those events, which may have any size.
const BYTES_MAX: usize = 128 << 20;
/// Those bounds, for messages.
pub const EVENTS_KEPT: &str = "only 200000 events or 128 MiB of them are kept";
/// Panics that are kept beyond those events, so that a long run can still be checked for panics.
const OLD_PANICS_MAX: usize = 1_000;

/// Records events.
pub struct Recorder {
    clock: Arc<dyn Clock>,
    /// When the run started.
    pub started: Instant,
    /// Whether single messages are recorded.
    pub messages: bool,
    /// Whether the run is simulated, so that it has a digest.
    pub(super) simulated: bool,
    /// What the entities do. It is recorded if messages are.
    pub entities: EntityRecorder,
    kept: Mutex<Kept>,
}

#[derive(Debug, Default)]
struct Kept {
    events: VecDeque<Event>,
    /// The size of the values in `events`.
    bytes: usize,
    dropped: u64,
    archive: Archive,
    /// The first panics among the dropped events.
    old_panics: Vec<Event>,
    /// Where processes have panicked, for up to [`EVENTS_MAX`] of them.
    panic_places: BTreeMap<Pid, String>,
    digest: Digest,
}

impl Default for Recorder {
    fn default() -> Self {
        Self::new(Arc::new(SystemClock), Instant::now(), true)
    }
}

impl Recorder {
    /// A recorder of a run that started at `started`. `messages`: whether it records single messages.
    pub fn new(clock: Arc<dyn Clock>, started: Instant, messages: bool) -> Self {
        Self {
            clock,
            started,
            messages,
            simulated: false,
            entities: EntityRecorder::default(),
            kept: Mutex::default(),
        }
    }

    /// A recorder of a simulation that starts now.
    pub fn simulated(clock: Arc<dyn Clock>, messages: bool) -> Self {
        let started = clock.now();
        Self { simulated: true, ..Self::new(clock, started, messages) }
    }

    /// Time since the start.
    pub fn now(&self) -> Duration {
        self.clock.now().saturating_duration_since(self.started)
    }

    /// The same in nanoseconds.
    pub fn now_ns(&self) -> u64 {
        u64::try_from(self.now().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Records an event that happens now.
    pub fn record(&self, kind: EventKind) {
        // A state ends with its node anyway, and the diagram needs that end.
        let ends_state = matches!(&kind, EventKind::Recorded { kind, .. } if kind == STATE_LEFT);
        if has_crashed() && !ends_state {
            return;
        }
        self.add(Event { at_ns: self.now_ns(), kind });
    }

    /// Adds an event that another OS process recorded.
    pub fn add(&self, event: Event) {
        let mut kept = self.kept.lock();
        kept.bytes += bytes_of(&event);
        kept.events.push_back(event);

        while kept.events.len() > EVENTS_MAX || kept.bytes > BYTES_MAX {
            let oldest = kept.events.pop_front().expect("only events count towards the bounds");
            kept.bytes -= bytes_of(&oldest);
            kept.dropped += 1;
            kept.archive.offer(&oldest);
            if kept.old_panics.len() < OLD_PANICS_MAX && panics::message(&oldest).is_some() {
                kept.old_panics.push(oldest);
            }
        }
    }

    /// The panics of the whole run, ordered by time, and whether some may be missing.
    pub fn panics(&self) -> (Vec<Event>, bool) {
        let kept = self.kept.lock();
        let recent = kept.events.iter().filter(|event| panics::message(event).is_some());
        let mut all: Vec<Event> = kept.old_panics.iter().chain(recent).cloned().collect();
        all.sort_by_key(|event| event.at_ns);
        (all, kept.old_panics.len() == OLD_PANICS_MAX)
    }

    /// Notes the file and the line at which a process has panicked.
    pub(crate) fn locate_panic(&self, process: Pid, place: String) {
        let places = &mut self.kept.lock().panic_places;
        if places.len() < EVENTS_MAX {
            places.insert(process, place);
        }
    }

    /// The file and the line of a panic. They are unknown for a process whose node is another OS process.
    pub fn place_of_panic(&self, event: &Event) -> Option<String> {
        match &event.kind {
            EventKind::TaskPanicked { place, .. } => Some(place.clone()),
            EventKind::Exited { process, .. } => self.kept.lock().panic_places.get(process).cloned(),
            _ => None,
        }
    }

    /// Adds words to the digest.
    pub fn mix(&self, words: &[u64]) {
        let mut kept = self.kept.lock();
        words.iter().for_each(|word| kept.digest.mix(*word));
    }

    /// Adds words and the time to the digest of a simulation. In real time, runs do not repeat, and this does
    /// nothing.
    pub(crate) fn mix_now(&self, words: &[u64]) {
        if self.simulated {
            self.mix(&[self.now_ns()]);
            self.mix(words);
        }
    }

    /// The same for any value. Its hash is the same within one build.
    pub fn mix_value(&self, value: &impl Hash) {
        if self.simulated {
            self.mix_now(&[BuildHasherDefault::<DefaultHasher>::default().hash_one(value)]);
        }
    }

    /// The same for a text, which may name a data folder.
    pub fn mix_text(&self, text: &str) {
        self.mix_value(&without_temporary_names(text));
    }

    /// The digest so far.
    pub fn digest(&self) -> u64 {
        self.kept.lock().digest.0
    }

    /// The recorded events, ordered by time, and how many older ones were dropped.
    pub fn events(&self) -> (Vec<Event>, u64) {
        let (mut events, dropped) = {
            let kept = self.kept.lock();
            (kept.events.iter().cloned().collect::<Vec<_>>(), kept.dropped)
        };
        // Those of other OS processes arrive a little late.
        events.sort_by_key(|event| event.at_ns);
        (events, dropped)
    }

    /// The recorded events up to a time, in order. If older ones were dropped, only the operations of clients are whole. Then this returns
    /// those instead, as text, which takes a fifth of the memory.
    pub fn events_until(&self, until: Duration) -> (Vec<Event>, Option<Archive>) {
        let until_ns = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        let kept = self.kept.lock();
        let recent = kept.events.iter().filter(|it| it.at_ns <= until_ns);
        if kept.dropped > 0 {
            let mut archive = kept.archive.clone();
            recent.for_each(|event| archive.offer(event));
            return (Vec::new(), Some(archive.until(until_ns)));
        }

        let mut events: Vec<Event> = recent.cloned().collect();
        events.sort_by_key(|event| event.at_ns);
        (events, None)
    }

    /// The recorded events that `is_wanted` selects, in the order in which they were added.
    pub fn select(&self, is_wanted: &dyn Fn(&Event) -> bool) -> Vec<Event> {
        self.kept.lock().events.iter().filter(|event| is_wanted(event)).cloned().collect()
    }

    /// Removes and returns the recorded events.
    pub fn take(&self) -> Vec<Event> {
        let mut kept = self.kept.lock();
        let mut events = kept.archive.take();
        events.extend(kept.events.drain(..));
        kept.bytes = 0;
        events
    }
}

/// What the size of an event depends on: the texts and the elements of its value.
fn bytes_of(event: &Event) -> usize {
    fn within(value: &Value) -> usize {
        match value {
            Value::String(text) => text.len(),
            Value::Array(all) => all.iter().map(|it| size_of::<Value>() + within(it)).sum(),
            Value::Object(all) => {
                all.iter().map(|(name, it)| name.len() + size_of::<Value>() + within(it)).sum()
            }
            _ => 0,
        }
    }
    if let EventKind::Recorded { value, .. } = &event.kind { within(value) } else { 0 }
}

/// A short number that is equal for equal histories: FNV-1a over words.
#[derive(Debug, Clone, Copy)]
pub struct Digest(pub u64);

impl Default for Digest {
    fn default() -> Self {
        Self(fnv::EMPTY)
    }
}

impl Digest {
    /// Adds a word.
    pub const fn mix(&mut self, word: u64) {
        self.0 = fnv::add(self.0, word);
        self.0 ^= self.0 >> 29;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_events_give_way_and_are_counted() {
        let recorder = Recorder::default();
        for step in 0..EVENTS_MAX + 10 {
            recorder.add(Event { at_ns: step as u64, kind: EventKind::StepStarted { step } });
        }
        let (events, forgotten) = recorder.events();
        assert_eq!((events.len(), events[0].at_ns, forgotten), (EVENTS_MAX, 10, 10));
    }

    #[test]
    fn large_events_give_way_long_before_there_are_many() {
        let recorder = Recorder::default();
        for _ in 0..5 {
            let value = "x".repeat(BYTES_MAX / 3).into();
            recorder.record(EventKind::Recorded {
                node: "n".into(),
                label: "c".into(),
                kind: "k".into(),
                value,
            });
        }
        let kept = recorder.kept.lock();
        assert_eq!((kept.events.len(), kept.dropped), (3, 2));
    }

    #[test]
    fn a_digest_tells_histories_apart_by_content_and_by_order() {
        let digest = |words: &[u64]| {
            let recorder = Recorder::default();
            recorder.mix(words);
            recorder.digest()
        };
        assert_eq!(digest(&[1, 2]), digest(&[1, 2]));
        assert_ne!(digest(&[1, 2]), digest(&[2, 1]));
        assert_ne!(digest(&[1, 2]), digest(&[1, 2, 0]));
    }
}
