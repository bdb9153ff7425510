//! Turns the notes of entities into events: one for each handler, with what it did and what became of it.
//!
//! Every run without loads records them, whether it is explained or not, so that explaining changes nothing in a run. That is
//! cheap, because values stay in CBOR until a report shows them. Nothing here is part of the digest.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use regatta::Pid;
use regatta::instrument::entities::{Commit, Contents, Input, Note, Output, Payload, Returned, What};
use serde::{Deserialize, Serialize};

use super::logs::current_node;

/// Takes the notes of the entities in one OS process.
#[derive(Debug, Default)]
pub struct EntityRecorder(Mutex<Recording>);

#[derive(Debug, Default)]
struct Recording {
    /// The entity, the epoch and the job of each process that is in a handler.
    handlers: BTreeMap<Pid, (String, u64, u64)>,
    /// In the OS process of a node: the notes that it has not reported yet.
    unreported: Option<Vec<TimedNote>>,
    history: EntityHistory,
}

/// A note with its time and its node.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct TimedNote {
    at_ns: u64,
    node: String,
    note: Note,
}

/// The latest events of all entities.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct EntityHistory {
    /// By a number that grows.
    pub events: BTreeMap<u64, EntityEvent>,
    /// The entities of these events, by `kind/key`.
    pub entities: BTreeMap<String, Entity>,
    /// How many older events were dropped.
    pub forgotten: u64,
    next: u64,
    bytes: usize,
}

/// What is known of one entity.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Entity {
    /// What the store has, as far as the notes show. `None` without a store.
    pub stored: Option<Contents>,
    /// The highest epoch of its owners. A deposed owner's notes do not change `stored`.
    epoch: u64,
    /// How many events it has.
    events: usize,
    /// Its events whose node may still report more.
    #[serde(skip)]
    open: Vec<Open>,
    /// Its latest reads since it last did anything else.
    #[serde(skip)]
    reads: Vec<u64>,
}

#[derive(Debug, Clone)]
struct Open {
    event: u64,
    epoch: u64,
    job: u64,
    /// Whether a later owner has loaded the entity.
    is_superseded: bool,
}

/// One handler, one attempt of an effect, or one change of the owner.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct EntityEvent {
    /// When it began.
    pub at_ns: u64,
    /// The entity's node at that time.
    pub node: String,
    /// As `kind/key`.
    pub entity: String,
    /// Why it happened.
    pub cause: Cause,
    /// The entity's state before it, if that is known.
    pub before: Option<Contents>,
    /// What the handler returned.
    pub did: Returned,
    /// Whether the reply is that of an earlier attempt, and no handler ran.
    pub is_repeat: bool,
    /// The first `always!` that it has violated.
    pub violated: Option<String>,
    /// The type of the error with which it has rejected its request.
    pub rejection: Option<String>,
    /// Whether that took effect.
    pub outcome: EventOutcome,
    /// How many equal reads have followed it.
    pub more: u64,
    /// When it got its outcome, or when the last of the equal reads began.
    pub last_ns: u64,
    /// About what it takes in memory.
    bytes: usize,
}

/// Why an event has happened.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Cause {
    /// An input, with an id that is the same in each attempt.
    Input { id: u64, input: Input },
    /// A new owner has loaded the entity, or the store had another state than the notes have shown.
    Load,
    /// An operator has erased the entity.
    Erasure,
}

/// What has become of an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventOutcome {
    /// The handler has not ended.
    Running,
    /// It has returned, and its commit was not sent.
    Waiting,
    /// Its commit was sent, and got no answer or this error.
    Unknown(Option<String>),
    /// The store has accepted it, or it needs no commit.
    Done,
    /// Its node never learnt the outcome, and the next owner has found its state.
    Found,
    /// Its commit was never sent, or the next owner has not found its state.
    Lost,
    /// It has had no effect, for this reason.
    Refused(String),
    /// The handler has failed, for this reason.
    Failed(String),
}

impl EntityRecorder {
    /// Keeps the notes for [`take`](Self::take) from now on.
    pub(crate) fn keep_for_reports(&self) {
        self.0.lock().unreported = Some(Vec::new());
    }

    /// Records a note of the current process.
    pub(crate) fn record(&self, at_ns: u64, note: Note) {
        let node = current_node().as_deref().unwrap_or("harness").to_owned();
        let pid = regatta::actor::current();
        let mut recording = self.0.lock();
        match (&note.what, pid) {
            (What::Began { .. }, Some(pid)) => {
                // A process that is killed in a handler leaves its entry.
                if recording.handlers.len() >= HANDLERS_MAX {
                    recording.handlers.pop_first();
                }
                recording.handlers.insert(pid, (note.entity.clone(), note.epoch, note.job));
            }
            (What::Violated(_) | What::Rejected(_), _) | (_, None) => {}
            (_, Some(pid)) => drop(recording.handlers.remove(&pid)),
        }

        let note = TimedNote { at_ns, node, note };
        match &mut recording.unreported {
            Some(unreported) => unreported.push(note),
            None => recording.history.add(note),
        }
    }

    /// Adds a note to the handler in which the current process is, if it is in one.
    pub(crate) fn record_in_handler(&self, at_ns: u64, what: What) {
        if let Some((entity, epoch, job)) = self.current_handler() {
            self.record(at_ns, Note { entity, epoch, job, what });
        }
    }

    /// The entity in whose handler the current process is, as `kind/key`.
    pub(super) fn current_entity(&self) -> Option<String> {
        self.current_handler().map(|(entity, ..)| entity)
    }

    /// Removes and returns the notes that are not reported yet.
    pub(crate) fn take(&self) -> Vec<TimedNote> {
        self.0.lock().unreported.as_mut().map(std::mem::take).unwrap_or_default()
    }

    /// Adds what another OS process has recorded.
    pub(crate) fn extend(&self, notes: Vec<TimedNote>) {
        let mut recording = self.0.lock();
        notes.into_iter().for_each(|note| recording.history.add(note));
    }

    pub fn history(&self) -> EntityHistory {
        self.0.lock().history.clone()
    }

    fn current_handler(&self) -> Option<(String, u64, u64)> {
        let pid = regatta::actor::current()?;
        self.0.lock().handlers.get(&pid).cloned()
    }
}

impl EntityHistory {
    fn add(&mut self, TimedNote { at_ns, node, note }: TimedNote) {
        let Note { entity, epoch, job, what } = note;
        match what {
            What::Began { id, input, before } => {
                if before.is_none() && !matches!(input, Input::Attempt { .. }) {
                    self.abandon_running(&entity, &node);
                }
                let event = EntityEvent::new(at_ns, node, entity, Cause::Input { id, input }, before);
                let (event, entity) = self.insert(event);
                entity.epoch = entity.epoch.max(epoch);
                entity.open.push(Open { event, epoch, job, is_superseded: false });
            }
            What::Loaded(contents) => self.load(at_ns, node, entity, epoch, contents),
            What::Erased => self.erase(at_ns, node, entity),
            What::Commit(commit) => {
                for number in self.of_job(&entity, &node, epoch, job) {
                    self.advance(number, at_ns, epoch, &commit);
                }
            }
            What::Violated(_)
            | What::Rejected(_)
            | What::Returned(_)
            | What::Repeated(_)
            | What::Failed(_)
            | What::Refused(_) => {
                if let Some(number) = self.of_job(&entity, &node, epoch, job).pop() {
                    self.end(number, at_ns, what);
                }
            }
        }

        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.events.keys().next().copied()
        {
            self.remove(oldest);
            self.forgotten += 1;
        }
    }

    /// The open events of a job, in order.
    fn of_job(&self, entity: &str, node: &str, epoch: u64, job: u64) -> Vec<u64> {
        let open = self.entities.get(entity).into_iter().flat_map(|entity| &entity.open);
        let numbers = open.filter(|open| open.epoch == epoch && open.job == job).map(|open| open.event);
        numbers.filter(|number| self.events[number].node == node).collect()
    }

    /// Without a store, no load shows that a node has started again, and its jobs get their numbers anew. But an entity runs one
    /// handler at a time, so one that still runs when the next begins has ended with its node.
    fn abandon_running(&mut self, entity: &str, node: &str) {
        let Some(entity) = self.entities.get_mut(entity) else { return };
        entity.open.retain(|open| {
            let event = &self.events[&open.event];
            event.node != node || event.outcome != EventOutcome::Running || event.is_attempt()
        });
    }

    fn erase(&mut self, at_ns: u64, node: String, name: String) {
        let mut before = None;
        if let Some(entity) = self.entities.get_mut(&name) {
            // No later load can show whether their commits took effect.
            entity.open.iter_mut().for_each(|open| open.is_superseded = true);
            before.clone_from(&entity.stored);
        }

        let has_store = before.is_some();
        let mut event = EntityEvent::new(at_ns, node, name, Cause::Erasure, before);
        if has_store {
            self.insert_stored(event, Contents::default());
        } else {
            event.outcome = EventOutcome::Done;
            self.insert(event);
        }
    }

    /// Takes in what a handler has come to.
    fn end(&mut self, number: u64, at_ns: u64, what: What) {
        let Some(event) = self.events.get_mut(&number) else { return };
        match what {
            What::Violated(name) => {
                event.violated.get_or_insert(name);
                return;
            }
            What::Rejected(type_name) => {
                event.rejection = Some(type_name);
                return;
            }
            What::Refused(reason) => return self.close(number, at_ns, EventOutcome::Refused(reason)),
            What::Failed(reason) => return self.close(number, at_ns, EventOutcome::Failed(reason)),
            What::Returned(did) => event.did = did,
            What::Repeated(reply) => {
                event.did.reply = Some(reply);
                event.is_repeat = true;
            }
            What::Loaded(_) | What::Erased | What::Began { .. } | What::Commit(_) => return,
        }
        self.bytes += event.count_bytes();

        if event.is_attempt() {
            self.close(number, at_ns, EventOutcome::Done);
        } else if event.outcome == EventOutcome::Running {
            event.outcome = EventOutcome::Waiting;
        }
    }

    /// Takes in how far the commit of an event has come.
    fn advance(&mut self, number: u64, at_ns: u64, epoch: u64, commit: &Commit) {
        let Some(event) = self.events.get_mut(&number) else { return };
        match commit {
            Commit::Refused(reason) => self.close(number, at_ns, EventOutcome::Refused(reason.clone())),
            Commit::Accepted => self.accept(number, at_ns, epoch),
            // What a later owner has found says more.
            _ if matches!(event.outcome, EventOutcome::Found | EventOutcome::Lost) => {}
            Commit::Sent => event.outcome = EventOutcome::Unknown(None),
            Commit::Failed(error) => event.outcome = EventOutcome::Unknown(Some(error.clone())),
        }
    }

    fn accept(&mut self, number: u64, at_ns: u64, epoch: u64) {
        self.close(number, at_ns, EventOutcome::Done);
        let event = &self.events[&number];
        let Some(entity) = self.entities.get_mut(&event.entity) else { return };
        if epoch >= entity.epoch {
            entity.stored = event.contents().cloned();
        }
        if !event.is_read() {
            return entity.reads.clear();
        }

        // Audits and clients that poll would otherwise bury the changes.
        let is_equal = |earlier: &u64| self.events.get(earlier).is_some_and(|it| it.is_same_read(event));
        let Some(earlier) = entity.reads.iter().copied().find(is_equal) else {
            if entity.reads.len() == READS_MAX {
                entity.reads.remove(0);
            }
            return entity.reads.push(number);
        };
        let began_ns = event.at_ns;
        self.remove(number);
        self.events.entry(earlier).and_modify(|earlier| {
            earlier.more += 1;
            earlier.last_ns = began_ns;
        });
    }

    /// A new owner loads only after the store has shut the earlier owners out. So what it finds decides their open events.
    fn load(&mut self, at_ns: u64, node: String, name: String, epoch: u64, contents: Contents) {
        let mut before = Contents::default();
        let mut is_new_owner = false;
        if let Some(entity) = self.entities.get_mut(&name) {
            if epoch < entity.epoch {
                return;
            }
            is_new_owner = entity.epoch != 0 && epoch > entity.epoch;
            entity.epoch = epoch;
            entity.settle(&mut self.events, &contents);
            // The jobs of this owner get their numbers anew.
            entity.open.retain(|open| open.epoch != epoch);
            before = entity.stored.clone().unwrap_or_default();
        }

        // An idle entity is often loaded again, which tells nothing.
        if is_new_owner || before.state != contents.state {
            let event = EntityEvent::new(at_ns, node, name, Cause::Load, Some(before));
            self.insert_stored(event, contents);
        }
    }

    /// Adds an event after which the store has these contents.
    fn insert_stored(&mut self, mut event: EntityEvent, contents: Contents) {
        event.outcome = EventOutcome::Done;
        event.did.after = Some(contents.clone());
        let (_, entity) = self.insert(event);
        entity.stored = Some(contents);
        entity.reads.clear();
    }

    fn insert(&mut self, mut event: EntityEvent) -> (u64, &mut Entity) {
        let number = self.next;
        self.next += 1;
        self.bytes += event.count_bytes();

        let entity = self.entities.entry(event.entity.clone()).or_default();
        entity.events += 1;
        if entity.stored.is_none() {
            entity.stored.clone_from(&event.before);
        }
        self.events.insert(number, event);
        (number, entity)
    }

    fn close(&mut self, number: u64, at_ns: u64, outcome: EventOutcome) {
        let Some(event) = self.events.get_mut(&number) else { return };
        event.outcome = outcome;
        event.last_ns = at_ns;
        self.bytes += event.count_bytes();
        if let Some(entity) = self.entities.get_mut(&event.entity) {
            entity.open.retain(|open| open.event != number);
        }
    }

    /// An entity is forgotten with its last event.
    fn remove(&mut self, number: u64) {
        let Some(event) = self.events.remove(&number) else { return };
        self.bytes -= event.bytes;
        let Some(entity) = self.entities.get_mut(&event.entity) else { return };
        entity.open.retain(|open| open.event != number);
        entity.events -= 1;
        if entity.events == 0 {
            self.entities.remove(&event.entity);
        }
    }
}

impl Entity {
    /// Decides the open events by what was `loaded` after them.
    fn settle(&mut self, events: &mut BTreeMap<u64, EntityEvent>, loaded: &Contents) {
        let is_undecided = |open: &&mut Open| !open.is_superseded && !events[&open.event].is_attempt();
        let mut numbers = Vec::new();
        for open in self.open.iter_mut().filter(is_undecided) {
            open.is_superseded = true;
            numbers.push(open.event);
        }

        // An owner has one commit under way, which takes effect whole or not at all. Only a change of the state shows which.
        let is_sent = |event: &&EntityEvent| matches!(event.outcome, EventOutcome::Unknown(_));
        let sent =
            numbers.iter().map(|number| &events[number]).rfind(is_sent).and_then(EntityEvent::contents);
        let known = self.stored.as_ref().map(|stored| &stored.state);
        let of_sent = match sent.filter(|sent| Some(&sent.state) != known) {
            Some(sent) if sent.state == loaded.state => Some(EventOutcome::Found),
            Some(_) if known == Some(&loaded.state) => Some(EventOutcome::Lost),
            _ => None,
        };
        // An OS process that is killed may not have reported its last commit.
        let is_unexplained = of_sent.is_none() && known != Some(&loaded.state);
        if of_sent == Some(EventOutcome::Found) {
            self.stored = Some(loaded.clone());
        }

        for number in numbers {
            events.entry(number).and_modify(|event| match (&event.outcome, &of_sent) {
                (EventOutcome::Unknown(_), Some(outcome)) => event.outcome = outcome.clone(),
                (EventOutcome::Unknown(_), None) => {}
                _ if is_unexplained => event.outcome = EventOutcome::Unknown(None),
                _ => event.outcome = EventOutcome::Lost,
            });
        }
    }
}

impl EntityEvent {
    fn new(at_ns: u64, node: String, entity: String, cause: Cause, before: Option<Contents>) -> Self {
        Self {
            at_ns,
            node,
            entity,
            cause,
            before,
            did: Returned::default(),
            is_repeat: false,
            violated: None,
            rejection: None,
            outcome: EventOutcome::Running,
            more: 0,
            last_ns: at_ns,
            bytes: 0,
        }
    }

    /// What the entity handled, if an input was the cause.
    pub const fn input(&self) -> Option<&Input> {
        match &self.cause {
            Cause::Input { input, .. } => Some(input),
            Cause::Load | Cause::Erasure => None,
        }
    }

    /// Whether it is an attempt to perform an effect.
    pub const fn is_attempt(&self) -> bool {
        matches!(self.input(), Some(Input::Attempt { .. }))
    }

    /// Whether it is a call that has returned, and is known to have changed and sent nothing.
    pub fn is_read(&self) -> bool {
        matches!(self.input(), Some(Input::Call { .. }))
            && self.before.is_some()
            && self.did.reply.is_some()
            && self.did.after.is_none()
            && self.did.outputs.is_empty()
            && self.violated.is_none()
    }

    fn is_same_read(&self, other: &Self) -> bool {
        self.input() == other.input()
            && self.node == other.node
            && self.before == other.before
            && self.did.reply == other.did.reply
            && self.is_repeat == other.is_repeat
    }

    /// What it has left.
    fn contents(&self) -> Option<&Contents> {
        self.did.after.as_ref().or(self.before.as_ref())
    }

    /// Brings `bytes` up to date, and returns by how much it has grown.
    fn count_bytes(&mut self) -> usize {
        let contents = self.before.iter().chain(&self.did.after).map(contents_bytes);
        let outputs = self.did.outputs.iter().map(|output| {
            size_of::<Output>()
                + match output {
                    Output::Work { to, input, .. } => to.len() + input_bytes(input),
                    Output::Event(event) | Output::Published(_, event) => payload_bytes(event),
                }
        });
        let reason = match &self.outcome {
            EventOutcome::Refused(reason) | EventOutcome::Failed(reason) => reason.len(),
            _ => 0,
        };
        let bytes = size_of::<Self>()
            + self.entity.len()
            + self.input().map_or(0, input_bytes)
            + self.did.reply.as_ref().map_or(0, payload_bytes)
            + contents.chain(outputs).sum::<usize>()
            + reason;

        let growth = bytes.saturating_sub(self.bytes);
        self.bytes += growth;
        growth
    }
}

fn contents_bytes(Contents { state, timers }: &Contents) -> usize {
    let values = state.iter().chain(timers.iter().flat_map(|timer| &timer.data)).map(payload_bytes);
    values.chain(timers.iter().map(|timer| size_of_val(timer) + timer.name.len())).sum()
}

fn input_bytes(input: &Input) -> usize {
    let result_bytes =
        |result: &Result<Payload, String>| result.as_ref().map_or_else(String::len, payload_bytes);
    match input {
        Input::Call { request, once } => payload_bytes(request) + once.as_ref().map_or(0, String::len),
        Input::Message { from: text, request, .. }
        | Input::Attempt { idempotency_key: text, request, .. } => text.len() + payload_bytes(request),
        Input::Reply { from, request, reply } => from.len() + payload_bytes(request) + result_bytes(reply),
        Input::Result { result, .. } => result_bytes(result),
        Input::Timer(name) => name.len(),
        Input::Deletion => 0,
    }
}

fn payload_bytes(payload: &Payload) -> usize {
    match payload {
        Payload::Cbor(cbor) => cbor.len(),
        Payload::Large { .. } => 0,
    }
}

/// About 25,000 events with small values. Older events are dropped and counted.
const BYTES_MAX: usize = 16 << 20;
/// Different reads of one entity that are recognised when they come again.
const READS_MAX: usize = 8;
/// Far more than are in a handler at one time.
const HANDLERS_MAX: usize = 100_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// The outcomes of the events of one entity on one node, after these notes, each with its epoch.
    fn outcomes(notes: impl IntoIterator<Item = (u64, What)>) -> Vec<EventOutcome> {
        let mut history = EntityHistory::default();
        for (epoch, what) in notes {
            let note = Note { entity: "cart/ann".to_owned(), epoch, job: 1, what };
            history.add(TimedNote { at_ns: 0, node: "n1".to_owned(), note });
        }
        history.events.into_values().map(|event| event.outcome).collect()
    }

    fn began(before: Option<Contents>) -> What {
        What::Began { id: 1, input: Input::Timer("tick".to_owned()), before }
    }

    #[test]
    fn a_commit_without_an_answer_stays_unknown_after_an_erasure() {
        let after = Some(Contents { state: Some(Payload::Cbor(vec![1])), timers: Vec::new() });
        let outcomes = outcomes([
            (1, began(Some(Contents::default()))),
            (1, What::Returned(Returned { after, ..Returned::default() })),
            (1, What::Commit(Commit::Sent)),
            (0, What::Erased),
            (2, What::Loaded(Contents::default())),
        ]);
        assert_eq!(outcomes[0], EventOutcome::Unknown(None));
    }

    #[test]
    fn without_a_store_a_handler_that_has_crashed_is_not_done_with_the_next_one() {
        let returned = What::Returned(Returned::default());
        let notes = [began(None), began(None), returned, What::Commit(Commit::Accepted), What::Erased];
        assert_eq!(
            outcomes(notes.map(|what| (0, what))),
            [EventOutcome::Running, EventOutcome::Done, EventOutcome::Done]
        );
    }
}
