//! Finds a stored message, effect or timer that ends its node, before it has ended all of them.
//!
//! If a shard was not released, its owner may have died of work that waits in it. So that work runs one item at a time on
//! each node, and each attempt is committed before it begins. The next owner then sees which attempt has no outcome:
//! see [`Interruptions`]. New work runs as usual.
//!
//! An attempt also has no outcome if its commit has failed. So the [`Fate`] of its node decides how it counts.

use std::pin::pin;
use std::time::{Duration, Instant};

use futures_util::future::{Either, join, select};
use regatta::actor::RegisterError;
use regatta::{Incarnation, Pid};
use tokio::sync::{Mutex, MutexGuard};

use super::term::Term;
use crate::host::Host;
use crate::outbox::StoredMessage;
use crate::record::{Fate, Interruptions};
use crate::time::sleep;

/// Which work of a term needs care.
#[derive(Clone, Copy)]
pub(crate) struct Care {
    claimed_us: u64,
    until: Instant,
}

/// Has the careful work of a host take turns.
#[derive(Default)]
pub(crate) struct Turns {
    queue: Mutex<()>,
    /// For the whole attempt of work that [is suspect](Interruptions::is_suspect).
    suspects: Mutex<()>,
}

/// The right to be the only careful work of the node, or its only suspect. The kinds of a node share it through a local name.
struct Turn<'a> {
    host: &'a Host,
    name: &'static str,
    holder: Pid,
    _queue: MutexGuard<'a, ()>,
}

impl Care {
    pub(crate) fn from_now(host: &Host) -> Self {
        Self { claimed_us: host.now_us(), until: host.now() + CARE_TIME }
    }
}

impl Term {
    /// Whether work that has waited since this time must be run [in turn](in_turn), as a [`noted_attempt`].
    pub(crate) fn needs_care(&self, since_us: u64, interruptions: Interruptions) -> bool {
        let has_waited = |care: Care| {
            // A time in the future was set by a clock that is ahead.
            self.host.now() < care.until && (since_us <= care.claimed_us || since_us > self.host.now_us())
        };
        interruptions.count() > 0 || self.care.is_some_and(has_waited)
    }

    /// The same for a message. If an early message has ended the previous owner, it was never stored. But its sender's caller
    /// tries again at once, so the first new messages need care too.
    pub(crate) fn message_needs_care(&self, message: &StoredMessage) -> bool {
        let allowance_us = if self.host.takes_direct_messages() { SENT_AGAIN_WITHIN_US } else { 0 };
        let sent_us = message.notes.sent_us.unwrap_or_default();
        self.needs_care(sent_us.saturating_sub(allowance_us), self.interruptions(message.notes.interruptions))
    }

    /// Whether its messages must be stored before they are handled. An early message that ends its node would leave no trace.
    pub(crate) fn follows_crash(&self) -> bool {
        self.care.is_some_and(|care| self.host.now() < care.until + STORED_FIRST_FOR)
            && !regatta::fault_point!("messages are early right after a crash")
    }

    /// The interruptions of stored work, with that of its open attempt unless the node of that still runs.
    pub(crate) fn interruptions(&self, stored: Interruptions) -> Interruptions {
        let is_noted =
            |node| self.notes.lock().owner.as_ref().is_some_and(|owner| owner.succession.has_survivor(node));
        stored.closed(|node| match self.host.fate_of(node) {
            Fate::Lost if is_noted(node) => Fate::Left,
            fate => fate,
        })
    }

    /// Counts and logs an interruption that the store does not have yet. `work` names the work, with its entity.
    pub(crate) fn note_interruption(&self, stored: Interruptions, work: impl FnOnce() -> String) {
        let host = &self.host;
        let interruptions = self.interruptions(stored).count();
        if interruptions > stored.count() {
            host.health.outbox_figures.interrupted.add(1);
            tracing::warn!(kind = host.kind, interruptions, "a node has ended while it ran {}", work());
        }
    }
}

impl Host {
    /// What this node has seen of the node with this incarnation.
    pub(crate) fn fate_of(&self, node: u64) -> Fate {
        let node = Incarnation::from_raw(node);
        if node == self.runtime.incarnation() || self.runtime.node_of(Pid::new(node, 0)).is_some() {
            Fate::Runs
        } else if self.terms.goodbyes.lock().is_from(node, &self.node) {
            Fate::Left
        } else {
            Fate::Lost
        }
    }
}

/// Runs careful work, up to its commit, when its turn has come.
///
/// `work` is told whether it has the turn. If the time of care ends first, all that waits runs at once, and must note no attempt.
pub(crate) async fn in_turn<F: Future>(
    term: &Term,
    interruptions: Interruptions,
    work: impl FnOnce(bool) -> F,
) -> F::Output {
    let host = &term.host;
    let mut suspect = None;
    let turn = if interruptions.count() > 0 {
        // If something else ends each node right after its claims, this is not blamed for it again.
        sleep(&host.runtime, host.jittered(SUSPECT_PAUSE, 2)).await;
        if interruptions.is_suspect() {
            suspect = Some(Turn::take_as_suspect(host).await);
        }
        Some(Turn::take(host).await)
    } else {
        let left = term.care.map_or(Duration::ZERO, |care| care.until.saturating_duration_since(host.now()));
        tokio::select! {
            biased;
            turn = Turn::take(host) => Some(turn),
            () = sleep(&host.runtime, left) => None,
        }
    };

    let work = work(turn.is_some());

    // Work that hangs must not keep the other work waiting.
    let give_way = async {
        sleep(&host.runtime, TURN_MAX).await;
        drop(turn);
        sleep(&host.runtime, SUSPECT_TURN_MAX).await;
        drop(suspect);
    };
    match select(pin!(work), pin!(give_way)).await {
        Either::Left((output, _)) => output,
        Either::Right(((), work)) => work.await,
    }
}

/// Runs a handler after `note` has committed that it begins. `None` if that has failed.
pub(crate) async fn noted_attempt<T, N: Future<Output = bool>>(
    host: &Host,
    interruptions: Interruptions,
    note: impl Fn(Interruptions) -> N,
    handler: impl Future<Output = T>,
) -> Option<T> {
    let node = host.runtime.incarnation().raw();
    if !note(interruptions.begun(node)).await {
        return None;
    }

    let handler = pin!(handler);
    Some(match select(handler, pin!(sleep(&host.runtime, SUDDEN))).await {
        Either::Left((output, _)) => output,
        // The outcome must be committed after this note, so both are awaited.
        Either::Right(((), handler)) => join(note(interruptions.waiting(node)), handler).await.1,
    })
}

impl<'a> Turn<'a> {
    async fn take(host: &'a Host) -> Self {
        Self::wait_for(host, &host.terms.turns.queue, TURN_NAME, TURN_POLL).await
    }

    async fn take_as_suspect(host: &'a Host) -> Self {
        Self::wait_for(host, &host.terms.turns.suspects, SUSPECT_NAME, SUSPECT_POLL).await
    }

    async fn wait_for(host: &'a Host, queue: &'a Mutex<()>, name: &'static str, poll: Duration) -> Self {
        let queue = queue.lock().await;
        let holder = *host.servers.peer.get().expect("it starts before any shard");
        // Any other error means that the host has ended.
        while matches!(host.runtime.register(name, holder), Err(RegisterError::Taken { .. })) {
            sleep(&host.runtime, poll).await;
        }
        Self { host, name, holder, _queue: queue }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.host.runtime.unregister(self.name, self.holder);
    }
}

/// What has ended a node was under way, so it is at the front of its shard. A backlog behind it need not be slowed.
const CARE_TIME: Duration = Duration::from_secs(10);
/// After the claim. The sender was on the same node, so its shard opens at about the same time.
const SENT_AGAIN_WITHIN_US: u64 = 1_000_000;
/// Clients repeat a call within this time, and effects end. It costs only speed.
const STORED_FIRST_FOR: Duration = Duration::from_secs(600);
/// An attempt that has waited this long has survived its start.
const SUDDEN: Duration = Duration::from_millis(20);
/// Enough for two commits on a busy store.
const TURN_MAX: Duration = Duration::from_millis(200);
/// Slow work can then finish, before other work that was interrupted with it ends the node again.
const SUSPECT_TURN_MAX: Duration = Duration::from_secs(30);
/// Long against the time in which callers repeat their calls.
const SUSPECT_PAUSE: Duration = Duration::from_secs(2);
/// Shorter than a commit, so that the kinds of a node alternate.
const TURN_POLL: Duration = Duration::from_millis(1);
const TURN_NAME: &str = "entity-turn";
/// Short against the slow work for which suspects wait.
const SUSPECT_POLL: Duration = Duration::from_millis(50);
const SUSPECT_NAME: &str = "entity-suspect";
