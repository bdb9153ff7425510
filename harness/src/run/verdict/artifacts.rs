//! What explains a run: kept for the report of one that did not pass.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta::{Incarnation, Pid};
use regatta_node::fault::capture::Captured;
use regatta_node::fault::emulator::Counts;
use regatta_node::fault::network::Key;
use regatta_node::history::{EntityHistory, Event, unanswered};
use regatta_os::files::{CrashedDisks, WriteCounts};
use regatta_os::threads::Listing;
use serde::{Deserialize, Serialize};

use crate::run::session::{FaultRecord, Session, StepOutcome, step_at};

/// A node that gives a client no answer for so long may be stuck.
const LATELY: Duration = Duration::from_secs(1);

/// What explains a run. Times are counted from the run's start.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Artifacts {
    /// All events, ordered by time.
    pub(crate) events: Vec<Event>,
    /// How many older events were dropped.
    pub(crate) forgotten: u64,
    /// Whether a node in this OS process has hosted entities.
    pub(crate) has_entities: bool,
    /// What the entities did.
    pub(crate) entities: EntityHistory,
    /// The labels of processes.
    pub(crate) labels: BTreeMap<Pid, String>,
    /// The name of the node for each start of one, by its raw [`Incarnation`].
    pub(crate) nodes: BTreeMap<u64, String>,
    /// All faults, with what they did.
    pub(crate) faults: Vec<(Key, FaultRecord, Counts)>,
    /// When the first step started.
    pub(crate) first_step: Duration,
    /// When each step started, as far as the run came.
    pub(crate) steps: Vec<Duration>,
    /// When each nemesis started, by index.
    pub(crate) nemeses: BTreeMap<usize, Duration>,
    /// The last datagrams, and the older ones that are needed to decrypt them, ordered by time.
    pub(crate) captured: Vec<Captured>,
    /// How many older datagrams were dropped.
    pub(crate) datagrams_forgotten: u64,
    /// The secrets of connections.
    pub(crate) keys: Vec<String>,
    /// Each node's log.
    pub(crate) logs: BTreeMap<String, String>,
    /// The global names that each node knew at the end, with their owners.
    pub(crate) registries: Vec<(String, Vec<(String, String)>)>,
    /// What checkers add to the folder, by file name.
    pub(crate) files: BTreeMap<String, String>,
    /// The checksum of each system call, if its file must not show them. They are never stored.
    pub(crate) checksums_of_calls: Vec<u32>,
    /// The first files that nodes have written, as far as faults can be aimed at them.
    pub(crate) written: BTreeSet<String>,
    /// How many writes they have begun.
    pub(crate) writes: WriteCounts,
    /// What crashes have left of real files.
    pub(crate) disks: CrashedDisks,
    /// Where the simulated threads of a failed run are: all if a node may have stopped answering, or else those that have waited long.
    pub(crate) threads: String,
    /// The images, and what simulated programs have used of the host, each with its checksum or value.
    pub(crate) dependencies: BTreeMap<String, String>,
    /// When the first command failed that is an expectation.
    pub(crate) audit_failed: Option<Duration>,
    /// When the run ended.
    pub(crate) ended: Duration,
}

impl Artifacts {
    /// The name of the node that has had this start.
    pub(crate) fn node(&self, start: Incarnation) -> Option<&String> {
        self.nodes.get(&start.raw())
    }

    /// The number of the last step that had started by then, from 1.
    pub(crate) fn step_at(&self, at: Duration) -> Option<usize> {
        step_at(&self.steps, at)
    }

    /// Collects everything but keys and logs. Nodes that have ended show no global names.
    pub(crate) async fn collect(session: &Session) -> Self {
        let recorded = Self::recorded(session).await;
        let listing = || if recorded.may_be_stuck(session) { Listing::All } else { Listing::LongWaits };
        let threads =
            if session.has_findings() { session.cluster.list_threads(listing()) } else { String::new() };
        Self { registries: registries(session), threads, ..recorded }
    }

    /// Whether a step has failed or not ended, or a client has lately had no answer.
    fn may_be_stuck(&self, session: &Session) -> bool {
        let is_open = |outcome| matches!(outcome, StepOutcome::Running | StepOutcome::Failed);
        let lately_ns = self.ended.saturating_sub(LATELY).as_nanos() as u64;
        session.results.lock().steps.iter().any(|step| is_open(step.outcome))
            || !unanswered(&self.events, lately_ns).is_empty()
    }

    /// The same without global names. It takes no lock of a node's runtime.
    pub(crate) async fn recorded(session: &Session) -> Self {
        let Session { cluster, faults, points, shared, .. } = session;
        let ended = points.now();
        let (captured, datagrams_forgotten) = cluster.captured().await;
        let counts = cluster.counts();
        let (events, forgotten) = shared.recorder.events();
        let with_counts = |(key, record)| (key, record, counts.get(&key).copied().unwrap_or_default());
        let audit_failed = session.results.lock().audit_failed;
        let files = std::mem::take(&mut session.results.lock().files);
        Self {
            files,
            events,
            forgotten,
            has_entities: shared.instruments.has_entities.load(Relaxed),
            entities: shared.recorder.entities.history(),
            labels: shared.registry.labels(),
            nodes: session.starts().into_iter().map(|(start, name)| (start.raw(), name)).collect(),
            faults: faults.records().into_iter().map(with_counts).collect(),
            first_step: points.first_step().unwrap_or_default(),
            steps: session.results.lock().step_starts.clone(),
            nemeses: faults.nemeses.lock().clone(),
            captured,
            datagrams_forgotten,
            written: shared.folders.writes.files(),
            writes: shared.folders.writes.counts(),
            audit_failed,
            ended,
            ..Self::default()
        }
    }
}

/// The global names that each running node knows, with their owners.
pub(crate) fn registries(session: &Session) -> Vec<(String, Vec<(String, String)>)> {
    session.cluster.views().map(|(node, view)| (node, view.name_texts().collect())).collect()
}
