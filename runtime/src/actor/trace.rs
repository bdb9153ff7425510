//! Traces: the messages of one process, and optionally the messages that they cause.
//!
//! A trace that *follows* spreads like Erlang's `seq_trace`. Once a process handles a traced message, all that it sends is
//! traced, until it handles a message that is not. A traced signal to another node is preceded by a mark with its number.
//! Numbers come from a hybrid logical clock, so they order causes before effects even if the nodes' clocks differ.
//!
//! Without a trace, each hook costs one load. The lock of the traces is taken last, also under that of a cell.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use prost::Enumeration;
use regatta_proto::id::Pid;
use regatta_proto::signal::Signal;
use regatta_proto::wire::mark::Encoding;

use super::alias::Aliases;
use super::message_kind::{MessageKind, Summary};
use super::runtime::Runtime;

/// Traces of one runtime.
pub(crate) const TRACES_MAX: usize = 8;
/// Unread events of one trace. Further ones are lost.
const EVENTS_MAX: usize = 16_384;
/// Marks that wait for their signal.
const MARKS_MAX: usize = 1_024;
/// Traced entries of a mailbox among which a handled one is looked for.
const LOOK_AHEAD: usize = 64;
/// How long a trace stays readable after its time limit if another one needs its place.
const LINGER_US: u64 = 10_000_000;
/// A mark has 62 bits for each of its values.
const MARK_MASK: u64 = (1 << 62) - 1;

/// How far a message has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum TraceStage {
    /// It was queued for another node. Within a node, sending is delivering.
    Sent = 0,
    /// It was put into the mailbox. A reply was passed to its caller.
    Delivered = 1,
    /// The receiver took it out of its mailbox.
    Handled = 2,
}

/// Whether a trace runs, or what has stopped it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum TraceState {
    /// It records new messages.
    Running = 0,
    /// It has reached its number of messages.
    CountLimit = 1,
    /// It has exceeded its messages per second.
    RateLimit = 2,
    /// Its time is over.
    TimeLimit = 3,
    /// Its process has ended.
    Exited = 4,
}

/// What is traced, and for how long.
pub(crate) struct TraceSpec {
    pub(crate) id: u64,
    /// Identifies the only reader.
    pub(crate) owner: u64,
    pub(crate) process: Pid,
    /// The names of the process on its node.
    pub(crate) names: Vec<String>,
    pub(crate) follow: bool,
    pub(crate) payloads: bool,
    pub(crate) messages_max: u32,
    pub(crate) rate_max: u32,
    pub(crate) duration_us: u64,
}

/// One stage of a message. Sender and number identify the message.
pub(crate) struct Record {
    pub(crate) stage: TraceStage,
    pub(crate) unix_us: u64,
    pub(crate) number: u64,
    pub(crate) from: Pid,
    pub(crate) to: Pid,
    pub(crate) kind: MessageKind,
    pub(crate) bytes: u64,
    pub(crate) payload: Box<[u8]>,
}

/// Identifies an entry of a mailbox.
#[derive(Clone, Copy)]
pub(super) struct Slot {
    pub(super) address: usize,
    /// Entries before it. Clones of one payload have the same address.
    pub(super) index: u64,
}

/// A traced message that waits in a mailbox.
struct Unhandled {
    slot: Slot,
    from: Pid,
    number: u64,
}

/// One trace on one node.
pub(super) struct Trace {
    spec: TraceSpec,
    pub(super) state: TraceState,
    pub(super) events: VecDeque<Record>,
    pub(super) lost: u64,
    /// The wall-clock time at which the runtime started. The trace adds the runtime's age, which cannot jump.
    epoch_us: u64,
    now_us: u64,
    until_us: u64,
    last_number: u64,
    messages: u32,
    /// When the current second ends, and `messages` at its start.
    second: (u64, u32),
    /// Its part of [`Traces::filter`].
    filter: u64,
    /// By receiver.
    unhandled: BTreeMap<u64, VecDeque<Unhandled>>,
    /// The processes whose last handled message was traced.
    following: BTreeSet<u64>,
    /// By remote sender, the receiver's serial and the number of its next signal.
    marks: BTreeMap<Pid, (u64, u64)>,
}

impl Trace {
    /// Counts a new message against the limits. Returns its number, unless the trace has stopped.
    fn admit(&mut self) -> Option<u64> {
        if self.now_us >= self.second.0 {
            self.second = (self.now_us + 1_000_000, self.messages);
        }
        if self.messages - self.second.1 >= self.spec.rate_max {
            self.stop(TraceState::RateLimit);
        }
        if self.state != TraceState::Running {
            return None;
        }
        self.messages += 1;
        if self.messages >= self.spec.messages_max {
            self.stop(TraceState::CountLimit);
        }
        self.last_number = self.now_us.max(self.last_number + 1) & MARK_MASK;
        Some(self.last_number)
    }

    fn stop(&mut self, why: TraceState) {
        if self.state == TraceState::Running {
            self.state = why;
        }
    }

    fn record(&mut self, stage: TraceStage, number: u64, from: Pid, to: Pid, message: &Summary<'_>) {
        if self.events.len() == EVENTS_MAX {
            self.lost += 1;
            return;
        }
        let payload = if self.spec.payloads { message.shown_payload().into() } else { Box::default() };
        let Summary { kind, bytes, .. } = *message;
        self.events.push_back(Record { stage, unix_us: self.now_us, number, from, to, kind, bytes, payload });
    }

    /// After it has stopped, it still sees its last messages being handled, up to its time limit.
    fn needs_hooks(&self) -> bool {
        self.state == TraceState::Running || self.unhandled.values().any(|waiting| !waiting.is_empty())
    }
}

/// The traces of a runtime. On its own cache line, which every send reads.
#[derive(Default)]
#[repr(align(64))]
pub(crate) struct Traces {
    /// A [`bit`] for each serial that may concern a trace, so that most other messages need no lock.
    filter: AtomicU64,
    all: Mutex<Vec<Trace>>,
}

const fn bit(serial: u64) -> u64 {
    1 << (serial % 64)
}

impl Runtime {
    /// Starts a trace. Returns `false` if there are [`TRACES_MAX`], or one has the same id.
    pub(crate) fn start_trace(&self, spec: TraceSpec) -> bool {
        let (now_us, age_us) = (self.clock().unix_us(), self.age() / 1_000);
        let mut all = self.inner.traces.all.lock();
        all.retain(|trace| trace.epoch_us.wrapping_add(age_us) < trace.until_us + LINGER_US);
        if all.len() == TRACES_MAX || all.iter().any(|trace| trace.spec.id == spec.id) {
            return false;
        }
        // Messages to a name on another node have the serial 0.
        let filter = bit(spec.process.serial()) | u64::from(!self.is_here(spec.process));
        self.inner.traces.filter.fetch_or(filter, Relaxed);
        all.push(Trace {
            state: TraceState::Running,
            events: VecDeque::new(),
            lost: 0,
            epoch_us: now_us.wrapping_sub(age_us),
            now_us,
            until_us: now_us + spec.duration_us,
            last_number: 0,
            messages: 0,
            second: (0, 0),
            filter,
            unhandled: BTreeMap::new(),
            following: BTreeSet::new(),
            marks: BTreeMap::new(),
            spec,
        });
        true
    }

    /// Calls `read` with a trace, if it exists.
    pub(super) fn read_trace(&self, owner: u64, id: u64, read: &mut dyn FnMut(&mut Trace)) {
        self.each_trace(&mut |trace| {
            if (trace.spec.owner, trace.spec.id) == (owner, id) {
                read(trace);
            }
        });
    }

    /// Removes one trace of an owner, or all of them.
    pub(crate) fn end_traces(&self, owner: u64, id: Option<u64>) {
        let stays = |trace: &Trace| trace.spec.owner != owner || id.is_some_and(|id| id != trace.spec.id);
        self.inner.traces.all.lock().retain(stays);
        self.each_trace(&mut |_| {});
    }

    pub(crate) fn trace_count(&self) -> usize {
        self.inner.traces.all.lock().len()
    }

    /// Whether the hooks below must be called.
    #[inline]
    pub(crate) fn is_tracing(&self) -> bool {
        self.inner.traces.filter.load(Relaxed) != 0
    }

    /// A local process sends to `to`, or to `name` on its node. Returns the marks that must precede the signal.
    #[cold]
    pub(crate) fn trace_sent(
        &self,
        from: u64,
        to: Pid,
        name: Option<&str>,
        message: &Summary<'_>,
    ) -> Vec<Signal> {
        let (sender, mut marks) = (Pid::new(self.incarnation(), from), Vec::new());
        self.each_trace_of(from, to.serial(), &mut |trace| {
            let TraceSpec { process, id, follow, .. } = trace.spec;
            let is_named = to.incarnation() == process.incarnation()
                && trace.spec.names.iter().any(|own| Some(own.as_str()) == name);
            if (is_named || [sender, to].contains(&process) || trace.following.contains(&from))
                && let Some(number) = trace.admit()
            {
                trace.record(TraceStage::Sent, number, sender, to, message);
                marks.extend(follow.then_some(Signal::TraceMark { trace: id & MARK_MASK, number }));
            }
        });
        marks
    }

    /// A mark has arrived.
    #[cold]
    pub(super) fn trace_mark(&self, from: Pid, to: u64, id: u64, number: u64) {
        self.each_trace(&mut |trace| {
            if trace.spec.id & MARK_MASK == id && trace.marks.len() < MARKS_MAX {
                trace.marks.insert(from, (to, number));
                trace.last_number = trace.last_number.max(number);
                trace.filter |= bit(from.serial());
            }
        });
    }

    /// A signal of a remote process was delivered or dropped. Its mark must not pass to the next one.
    #[cold]
    pub(crate) fn trace_unmark(&self, from: Pid) {
        if self.inner.traces.filter.load(Relaxed) & bit(from.serial()) != 0 {
            for trace in &mut *self.inner.traces.all.lock() {
                trace.marks.remove(&from);
            }
        }
    }

    /// The local process `to` gets the reply to its call.
    #[cold]
    pub(crate) fn trace_reply(&self, from: Pid, to: u64, payload: &[u8], encoding: Option<Encoding>) {
        self.trace_delivered(
            from,
            to,
            &Summary::new(MessageKind::Reply, None, payload).encoded_as(encoding),
            None,
        );
    }

    /// A message was put into the mailbox of `to`.
    #[cold]
    pub(super) fn trace_delivered(&self, from: Pid, to: u64, message: &Summary<'_>, slot: Option<Slot>) {
        let receiver = Pid::new(self.incarnation(), to);
        // A local server may have handled other messages by the time its caller sees the reply.
        let cause = if message.kind == MessageKind::Reply { receiver } else { from };
        self.each_trace_of(from.serial(), to, &mut |trace| {
            // The engine may have dropped the marked signal. Names, groups and aliases cannot be compared.
            let mark = trace
                .marks
                .get(&from)
                .filter(|(marked, _)| [0, to].contains(marked) || Aliases::is_one(*marked));
            let mark = mark.map(|(_, number)| *number);
            let is_followed = self.is_here(cause) && trace.following.contains(&cause.serial());
            if (mark.is_some() || is_followed || [from, receiver].contains(&trace.spec.process))
                && let Some(own_number) = trace.admit()
            {
                let number = mark.unwrap_or(own_number);
                trace.record(TraceStage::Delivered, number, from, receiver, message);
                if let Some(slot) = slot {
                    trace.unhandled.entry(to).or_default().push_back(Unhandled { slot, from, number });
                    trace.filter |= bit(to);
                }
            }
        });
    }

    /// A process has taken an entry out of its mailbox.
    #[cold]
    pub(super) fn trace_handled(&self, process: Pid, slot: Slot, kind: MessageKind) {
        let serial = process.serial();
        let is_it = |entry: &Unhandled| entry.slot.address == slot.address && entry.slot.index <= slot.index;
        self.each_trace_of(serial, serial, &mut |trace| {
            let Some(waiting) = trace.unhandled.get_mut(&serial) else { return };
            let found = waiting.iter().take(LOOK_AHEAD).position(is_it).and_then(|at| waiting.remove(at));
            let Some(Unhandled { from, number, .. }) = found else {
                trace.following.remove(&serial);
                return;
            };
            trace.record(TraceStage::Handled, number, from, process, &Summary::new(kind, None, &[]));
            if trace.spec.follow {
                trace.following.insert(serial);
            }
        });
    }

    /// A process has ended.
    #[cold]
    pub(super) fn trace_exited(&self, process: Pid) {
        self.each_trace_of(process.serial(), process.serial(), &mut |trace| {
            trace.unhandled.remove(&process.serial());
            if trace.spec.process == process {
                trace.stop(TraceState::Exited);
            }
        });
    }

    /// [`each_trace`](Self::each_trace), if one of two serials may concern a trace.
    fn each_trace_of(&self, one: u64, other: u64, act: &mut dyn FnMut(&mut Trace)) {
        if self.inner.traces.filter.load(Relaxed) & (bit(one) | bit(other)) != 0 {
            self.each_trace(act);
        }
    }

    /// Calls `act` with each trace. Applies the time limits before, and updates the filter afterwards.
    fn each_trace(&self, act: &mut dyn FnMut(&mut Trace)) {
        let (age_us, mut filter) = (self.age() / 1_000, 0);
        let mut all = self.inner.traces.all.lock();
        for trace in &mut *all {
            trace.now_us = trace.epoch_us.wrapping_add(age_us);
            if trace.now_us >= trace.until_us {
                trace.stop(TraceState::TimeLimit);
                trace.unhandled.clear();
            }
            act(trace);
            filter |= if trace.needs_hooks() { trace.filter } else { 0 };
        }
        self.inner.traces.filter.store(filter, Relaxed);
    }
}
