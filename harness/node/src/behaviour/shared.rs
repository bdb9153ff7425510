//! What the processes and nodes of one run share with the harness.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use regatta::{ClusterNode, ExitReason, Pid, Reference, Runtime};
use regatta_os::NodeIndex;
use regatta_scenario::Scenario;
use regatta_scenario::model::Environment;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::common::CommonValues;
use super::exits::Exits;
use super::message::{self, Kind, Message};
use super::notices::{Notice, Notices};
use super::registry::{Registry, RegistryEntries};
use super::sender_order::SenderOrder;
use super::service::Host;
use super::tally::{Tallies, Tally, TallyCounts};
use super::waiting_sends::WaitingSends;
use crate::disk::DataFolders;
use crate::history::{Event, EventKind, MessageEvent, Recorder};
use crate::instrument::{Instruments, Observed};

/// The shared state of one run: which process is which, what they received, and the events of the run.
///
/// In the world `process`, each node has its own. Each [exports](Self::export) what it knows by itself, and the
/// harness [imports](Self::import) it. The harness passes on to the others which processes there are, and how
/// much the receiver of a load has received.
#[derive(Default)]
pub struct SharedState {
    /// The processes and nodes, by label and by name.
    pub registry: Registry,
    /// What the processes have received.
    pub tallies: Tallies,
    /// The history.
    pub recorder: Arc<Recorder>,
    pub(crate) order: SenderOrder,
    pub(crate) sends: WaitingSends,
    /// What the macros of the service have reported.
    pub instruments: Arc<Instruments>,
    /// The data folders of the nodes.
    pub folders: DataFolders,
    pub(super) common: CommonValues,
    /// Whether clients must begin no more operations.
    pub(crate) is_at_rest: AtomicBool,
    /// The first states that nodes have reported as false. Unless they held before, they leave no event.
    pub denied_states: Mutex<BTreeSet<String>>,
    hosts: OnceLock<Vec<Host>>,
    environment: OnceLock<Environment>,
    notices: Mutex<Notices>,
    /// The processes that ended abnormally.
    pub exits: Mutex<Exits>,
    jobs: Mutex<HashMap<u64, BoxFuture<'static, ()>>>,
    last_number: AtomicU64,
    changes: watch::Sender<u64>,
}

/// What one OS process knows by itself, but for events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateUpdate {
    /// Its processes.
    pub(crate) registry: RegistryEntries,
    /// What they received, by label.
    pub(crate) tallies: BTreeMap<String, TallyCounts>,
    /// What their `always!` and `sometimes!` reported.
    pub(crate) observed: Observed,
    #[serde(default)]
    denied_states: BTreeSet<String>,
}

impl fmt::Debug for SharedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SharedState").field("registry", &self.registry).finish_non_exhaustive()
    }
}

impl SharedState {
    /// An empty state whose events go to this recorder.
    pub fn new(recorder: Arc<Recorder>) -> Self {
        Self { recorder, ..Self::default() }
    }

    /// Gives each node its address and its variables, before the first one starts.
    pub(crate) fn prepare(&self, scenario: &Scenario, ip: impl Fn(NodeIndex) -> IpAddr) {
        let mut hosts: Vec<Host> = Vec::new();
        for (index, node) in scenario.nodes.iter().enumerate() {
            let number =
                hosts.last().filter(|last| last.group == node.group).map_or(1, |last| last.number + 1);
            hosts.push(Host { name: node.name.clone(), group: node.group.clone(), number, ip: ip(index) });
        }
        self.hosts.get_or_init(|| hosts);
        self.environment.get_or_init(|| scenario.environment.clone());
    }

    pub(crate) fn environment(&self) -> &Environment {
        self.environment.get_or_init(Environment::default)
    }

    /// The nodes in the order of the scenario.
    pub fn hosts(&self) -> &[Host] {
        self.hosts.get().map_or(&[], Vec::as_slice)
    }

    /// Notifies those that wait for [changes](Self::changes).
    pub fn touch(&self) {
        self.changes.send_modify(|count| *count += 1);
    }

    /// Changes with the state, and with each node's view.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// A number that is used once in this run and OS process.
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Relaxed) + 1
    }

    /// Gives a process of this OS process its label, and returns the label's tally.
    pub(crate) fn enter(&self, label: &str, pid: Pid) -> Arc<Tally> {
        self.registry.set_label(label, pid, true);
        self.touch();
        self.tallies.of(label)
    }

    /// Adds a node that has started.
    pub(crate) fn add_node(&self, name: &str, node: ClusterNode) {
        self.registry.add_node(name, node);
        self.touch();
    }

    /// Removes a node that ends.
    pub fn remove_node(&self, name: &str) {
        self.registry.remove_node(name);
        self.touch();
    }

    /// Lets a process of this node do a job, after the messages that are already in its mailbox. Returns
    /// whether the process is alive.
    pub(crate) fn run_in(&self, runtime: &Runtime, pid: Pid, job: BoxFuture<'static, ()>) -> bool {
        let number = self.next_number();
        self.jobs.lock().insert(number, job);
        let sent = runtime.try_send(pid, message::write(Kind::Job, runtime.node_pid(), number, &[])).is_ok();
        if !sent {
            self.take_job(number);
        }
        sent
    }

    /// Removes and returns the job with this number.
    pub(super) fn take_job(&self, number: u64) -> Option<BoxFuture<'static, ()>> {
        self.jobs.lock().remove(&number)
    }

    /// Records a message that leaves.
    pub(crate) fn record_sent(&self, bytes: &[u8], to: Pid) {
        if self.recorder.messages
            && let Some(message) = Message::read(bytes.to_vec().into())
        {
            self.record(false, &message, to);
        }
    }

    /// Records a message that arrived.
    pub(crate) fn record_received(&self, message: &Message, to: Pid) {
        self.record(true, message, to);
    }

    fn record(&self, received: bool, message: &Message, to: Pid) {
        if message.kind == Kind::Job {
            return;
        }
        let (from, number, bytes) = (message.from, message.number, message.size() as u64);
        let (kind, sender, receiver) = (message.kind as u64, from.serial(), to.serial());
        self.recorder.mix_now(&[u64::from(received), kind, sender, receiver, number, bytes]);
        // A run that measures records no message, and allocates nothing for it.
        if self.recorder.messages {
            let kind = message.kind.word().to_owned();
            let event = MessageEvent { from, to, kind, number, bytes };
            let event = if received { EventKind::Received(event) } else { EventKind::Sent(event) };
            self.recorder.record(event);
        }
    }

    /// Records that a process was notified of an end, by a monitor or otherwise.
    pub(super) fn notified(
        &self,
        watcher: Pid,
        process: Pid,
        kind: &str,
        reason: &ExitReason,
        monitor: Option<Reference>,
    ) {
        let kind = EventKind::Notified {
            watcher,
            process,
            kind: kind.to_owned(),
            reason: reason_text(reason),
            monitor: monitor.map(Reference::raw),
        };
        self.add_event(Event { at_ns: self.recorder.now_ns(), kind });
        self.touch();
    }

    /// Adds an event of this or another OS process.
    pub(crate) fn add_event(&self, event: Event) {
        if let EventKind::Notified { watcher, process, kind, reason, .. } = &event.kind {
            let (watcher, process) = (self.registry.label(*watcher), *process);
            let (kind, reason) = (kind.clone(), reason.clone());
            self.notices.lock().add(Notice { watcher, process, kind, reason });
        }
        if let EventKind::Exited { .. } = &event.kind {
            self.exits.lock().add(&event);
        }
        self.recorder.add(event);
    }

    /// The variable `downs`: the ends of which processes were notified.
    pub fn downs(&self) -> Value {
        let notices = self.notices.lock();
        let downs = notices.all.iter().map(|(notice, count)| {
            json!({
                "watcher": notice.watcher,
                "process": self.registry.label(notice.process),
                "kind": notice.kind,
                "reason": notice.reason,
                "count": count,
            })
        });
        downs.collect()
    }

    /// What this OS process knows by itself.
    pub fn export(&self) -> StateUpdate {
        StateUpdate {
            registry: self.registry.entries(false),
            tallies: self.tallies.here(),
            observed: self.instruments.observed.lock().clone(),
            denied_states: self.denied_states.lock().clone(),
        }
    }

    /// Replaces what one start of a node exported before.
    pub fn import(&self, start: u64, update: StateUpdate) {
        self.registry.import(&update.registry);
        self.tallies.import(start, update.tallies);
        self.instruments.observed.lock().merge(update.observed);
        self.denied_states.lock().extend(update.denied_states);
        self.touch();
    }
}

/// A reason as conditions write it: a text is itself, and a byte that is not UTF-8 is written as `\xff`.
pub(super) fn reason_text(reason: &ExitReason) -> String {
    match reason {
        ExitReason::Denied => "denied".to_owned(),
        ExitReason::NoProc => "noproc".to_owned(),
        ExitReason::NoConnection => "noconnection".to_owned(),
        ExitReason::Panic(text) => format!("panic: {text}"),
        ExitReason::Custom(bytes) => {
            let parts = bytes.utf8_chunks();
            parts.map(|part| format!("{}{}", part.valid(), part.invalid().escape_ascii())).collect()
        }
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_that_is_a_text_is_that_text() {
        for text in ["Größe", "it's", "a\\b\nc"] {
            assert_eq!(reason_text(&ExitReason::custom(text)), text);
            assert_eq!(reason_text(&ExitReason::Panic(text.into())), format!("panic: {text}"));
        }
        assert_eq!(reason_text(&ExitReason::custom(b"\xf6 \xc3\xb6")), "\\xf6 ö");
    }
}
