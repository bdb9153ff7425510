//! Takes the reports of the macros on one thread, and decides which fault points fire.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta::instrument::entities::{Note, What};
use regatta::instrument::{Observer, Site, set_observer};
use regatta_os::linked::start::has_crashed;
use regatta_os::linked::{SocketUse, threads};
use regatta_scenario::random::Random;
use regatta_scenario::secrets::cut;

use super::observed::{ENTITY_PANICS, Observed, Violation};
use super::{hook, panics};
use crate::history::{Recorder, current_node};

/// What the observers of a run share within one OS process.
#[derive(Debug, Default)]
pub struct Instruments {
    pub observed: Mutex<Observed>,
    servers: Mutex<BTreeSet<String>>,
    fault_points: Mutex<FaultPoints>,
    /// Whether a node has hosted entities. Their notes cannot tell, because a run with a load has none.
    pub has_entities: AtomicBool,
}

#[derive(Debug, Default)]
struct FaultPoints {
    have_ended: bool,
    /// Each point draws from a source of its own on each node, so that removing one part of a scenario changes little
    /// in the others. `None` for a point that is off in this run.
    sources: LiteMap<(&'static str, Option<Arc<str>>), Option<Random>>,
    /// How often each has fired, by its name.
    fired: LiteMap<&'static str, u64>,
}

impl Instruments {
    /// Lets no fault point fire from now on.
    pub fn end_fault_points(&self) {
        self.fault_points.lock().have_ended = true;
    }

    pub(crate) fn note_socket(&self, node: &str, what: SocketUse) {
        self.observed.lock().own_sockets.insert(node.to_owned());
        if what == SocketUse::Listen {
            self.servers.lock().insert(node.to_owned());
            self.reclaim_panic_hook();
        }
    }

    /// Undoes `take_hook`. This is due when a service has likely set itself up, and at the end of a run.
    pub(crate) fn reclaim_panic_hook(&self) {
        if hook::reclaim() {
            self.observed.lock().hosting.has_lost_hook = true;
        }
    }

    /// Whether the node runs a service or has listened. Its tasks then end with it, as when a program exits.
    pub(crate) fn is_server(&self, node: &str) -> bool {
        self.servers.lock().contains(node)
    }

    /// How often each fault point has fired in this OS process.
    pub fn fired(&self) -> BTreeMap<String, u64> {
        self.fault_points.lock().fired.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect()
    }

    pub(crate) fn have_fault_points_ended(&self) -> bool {
        self.fault_points.lock().have_ended
    }
}

/// The observer of a thread that runs nodes.
#[derive(Clone)]
pub struct ThreadObserver {
    pub(crate) instruments: Arc<Instruments>,
    pub(crate) recorder: Arc<Recorder>,
    /// The run's seed.
    pub(crate) seed: u64,
    /// The chance that a fault point fires, if it is on.
    pub(crate) chance: f64,
    /// The scenario's key of that name.
    pub(crate) entity_shortcuts: bool,
    /// How often the node was started before in other OS processes, whose draws this one must not repeat.
    pub(crate) starts_before: u64,
    /// Whether any node of the cluster uses TCP.
    pub(crate) cluster_uses_tcp: bool,
    /// Those of the nodes, by name.
    pub(crate) addresses: Arc<BTreeMap<String, IpAddr>>,
}

impl ThreadObserver {
    /// Observes this thread from now on.
    pub fn adopt_thread(&self) {
        set_observer(Some(Rc::new(self.clone())));
        panics::adopt_thread(self.recorder.clone());
        hook::install();
        // No other thread runs beside this one, so looking is harmless.
        if threads::is_member() {
            self.instruments.reclaim_panic_hook();
        }
        super::sockets::adopt_thread(self.clone());
    }

    fn source(&self, name: &str, node: Option<&str>) -> Option<Random> {
        let is_on = Random::apart(self.seed, &format!("fault point {name}")).happens(POINTS_ON);
        let purpose = format!("fault point {name} on {} {}", node.unwrap_or_default(), self.starts_before);
        is_on.then(|| Random::apart(self.seed, &purpose))
    }
}

impl Observer for ThreadObserver {
    fn violated(&self, Site { name, file, line, .. }: Site, details: fmt::Arguments<'_>) {
        let of_panic = (name == ENTITY_PANICS).then(|| panics::take_place(&details.to_string()));
        let place = of_panic.flatten().unwrap_or_else(|| format!("{file}:{line}"));
        if has_crashed() || self.instruments.observed.lock().violations.contains_key(&place) {
            return;
        }

        // Without the lock: formatting runs the user's code.
        let details = cut(&details.to_string(), DETAILS_BYTES_MAX);
        tracing::error!(target: "always", "violated: {name}");
        self.recorder.entities.record_in_handler(self.recorder.now_ns(), What::Violated(name.to_owned()));

        let node = current_node().map(|node| node.to_string());
        let violation = Violation { at_ns: self.recorder.now_ns(), name: name.to_owned(), node, details };
        self.instruments.observed.lock().violations.entry(place).or_insert(violation);
    }

    fn evaluated(&self, site: Site, holds: bool) {
        self.instruments.observed.lock().evaluated(site.name, holds);
    }

    fn fires(&self, Site { name, .. }: Site) -> bool {
        let mut points = self.instruments.fault_points.lock();
        if self.chance == 0.0 || points.have_ended {
            return false;
        }

        let node = current_node();
        let source = points.sources.entry((name, node.clone()));
        let source = source.or_insert_with(|| self.source(name, node.as_deref()));
        let fires = source.as_mut().is_some_and(|random| random.happens(self.chance));
        if fires {
            *points.fired.entry(name).or_default() += 1;
        }
        drop(points);

        if fires {
            tracing::info!(target: "fault_point", "{name}");
        }
        fires
    }

    fn records_entities(&self) -> bool {
        self.recorder.messages
    }

    fn allows_entity_shortcuts(&self) -> bool {
        // Each host asks this when it starts.
        self.instruments.has_entities.store(true, Relaxed);
        self.entity_shortcuts
    }

    fn entity(&self, note: Note) {
        self.recorder.entities.record(self.recorder.now_ns(), note);
    }

    fn rejection(&self, type_name: &'static str) {
        if self.records_entities() {
            let what = What::Rejected(type_name.to_owned());
            self.recorder.entities.record_in_handler(self.recorder.now_ns(), what);
        }
    }
}

/// The share of the fault points that a seed switches on. With all of them on, one that fails early would always hide
/// those behind it.
const POINTS_ON: f64 = 0.5;
/// The bytes of a violation's details that are kept.
const DETAILS_BYTES_MAX: usize = 4096;
