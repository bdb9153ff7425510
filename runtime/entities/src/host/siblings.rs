//! What the kinds of one node share if their store takes joint commits. With any other store, a kind has all this to itself.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::Pid;
use tokio::sync::mpsc::UnboundedSender;

use super::Host;
use super::health::figures::Count;
use super::outbox::emptiness::Emptiness;
use super::terms::direct::EarlyId;
use super::terms::job::Outcome;

#[derive(Default)]
pub(crate) struct Siblings {
    members: Mutex<Members>,
    pub(crate) emptiness: Emptiness,
    early_messages: AtomicU64,
}

/// What the committer and the entities of one kind tell each other.
#[derive(Default)]
pub(crate) struct CommitStatus {
    /// The current bound on the kind's rows in a batch. Only the committer changes it.
    pub(crate) batch_rows: Count,
    /// Whether the kind commits without its siblings. Only the committer changes it.
    pub(crate) is_alone: AtomicBool,
    /// Its recent messages to and from siblings that could be early. The committer lets the count fade.
    pub(crate) sibling_messages: Count,
    /// When the commit under way was sent. Only the committer changes it.
    pub(crate) sent_at: Mutex<Option<Instant>>,
    troubled_until: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Members {
    hosts: Vec<Member>,
    committer: Option<Committer>,
}

struct Member {
    kind: &'static str,
    balancer: Pid,
    host: Weak<Host>,
}

/// The way to the process that commits for all siblings.
#[derive(Clone)]
pub(crate) struct Committer {
    pub(crate) pid: Pid,
    pub(crate) outcomes: UnboundedSender<Outcome>,
}

impl Siblings {
    /// Adds a host, and returns the committer. The first host has it started.
    pub(crate) fn join(
        &self,
        host: &Arc<Host>,
        balancer: Pid,
        start: impl FnOnce() -> Committer,
    ) -> Committer {
        let mut members = self.members.lock();
        // An operator has ended it, and with it all hosts.
        if members.committer.as_ref().is_some_and(|committer| committer.outcomes.is_closed()) {
            *members = Members::default();
        }
        members.hosts.push(Member { kind: host.kind, balancer, host: Arc::downgrade(host) });
        members.committer.get_or_insert_with(start).clone()
    }

    /// Removes the host of a balancer that has ended. Returns whether that was one, and others are left for the committer.
    pub(crate) fn goes_on_without(&self, balancer: Pid) -> bool {
        let mut members = self.members.lock();
        let was_member = members.hosts.extract_if(.., |member| member.balancer == balancer).count() > 0;
        let goes_on = was_member && !members.hosts.is_empty();
        if !goes_on {
            *members = Members::default();
        }
        goes_on
    }

    pub(crate) fn hosts(&self) -> Vec<Arc<Host>> {
        self.members.lock().hosts.iter().filter_map(|member| member.host.upgrade()).collect()
    }

    pub(crate) fn host(&self, kind: &str) -> Option<Arc<Host>> {
        self.members.lock().hosts.iter().find(|member| member.kind == kind)?.host.upgrade()
    }

    pub(crate) fn new_early_id(&self) -> EarlyId {
        EarlyId(self.early_messages.fetch_add(1, Relaxed))
    }
}

impl CommitStatus {
    /// Has the kind commit by itself for a while, without joint commits and so without direct messages.
    pub(crate) fn note_trouble(&self, now: Instant) {
        // The pause would leave few direct messages to a run with many faults.
        if !regatta::fault_point!("the kinds commit together right after trouble") {
            *self.troubled_until.lock() = Some(now + ALONE_FOR);
        }
    }

    pub(crate) fn is_troubled(&self, now: Instant) -> bool {
        self.troubled_until.lock().is_some_and(|until| now < until)
    }
}

/// Refused work is tried again within this time, so a kind stays alone for as long as its trouble lasts.
pub(crate) const ALONE_FOR: Duration = Duration::from_secs(2);
