//! What the kinds of one node share if their store takes joint commits. With any other store, a kind has all this to itself.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use regatta::Pid;
use tokio::sync::mpsc::UnboundedSender;

use super::Host;
use super::health::figures::Count;
use super::outbox::emptiness::Emptiness;
use super::terms::job::Outcome;

#[derive(Default)]
pub(crate) struct Siblings {
    members: Mutex<Members>,
    /// The current bound on the rows of a batch. Only the committer changes it.
    pub(crate) batch_rows: Count,
    pub(crate) emptiness: Emptiness,
    apart_until: Mutex<Option<Instant>>,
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

    /// Has each kind commit by itself for a while, without direct messages.
    pub(crate) fn note_trouble(&self, now: Instant) {
        // The pause would leave few direct messages to a run with many faults.
        if !regatta::fault_point!("the kinds commit together right after trouble") {
            *self.apart_until.lock() = Some(now + APART_FOR);
        }
    }

    pub(crate) fn are_apart(&self, now: Instant) -> bool {
        self.apart_until.lock().is_some_and(|until| now < until)
    }
}

/// Refused work is tried again within this time, so trouble that lasts keeps the kinds apart.
const APART_FOR: Duration = Duration::from_secs(2);
