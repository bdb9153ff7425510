//! How far a node is on its way from start to end.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use regatta_proto::id::{Name, Pid};
use tokio::sync::watch;

use super::progress::Progress;

/// The stages of a node's life, in order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    #[default]
    Running,
    /// The node hands its work over. Its connections still carry everything.
    Leaving,
    /// The node is saying goodbye to its peers.
    Closing,
    /// The socket is closed.
    Over,
}

/// A node's [`Stage`], which only advances.
#[derive(Default)]
pub(crate) struct Life {
    stage: Progress<Stage>,
    /// For the loop, which asks at every turn.
    is_closing: AtomicBool,
    /// The earliest deadline of all calls of `leave`.
    pub(crate) leave_deadline: Mutex<Option<Instant>>,
    /// How many searches for other nodes are in their first round.
    pub(crate) first_searches: AtomicUsize,
    /// Whether it has found the peers that it is configured to have, and knows their names. Global starts wait for this.
    pub(crate) has_joined: Progress<bool>,
    /// Why an application has failed.
    pub(crate) failure: OnceLock<String>,
    /// Whether it has been ready. From then on, the names of a new peer are not waited for.
    pub(crate) was_ready: AtomicBool,
    /// Whether `/ready` still waits for the program to say that it serves.
    pub(crate) awaits_serving: AtomicBool,
    /// For how long every worker has been blocked.
    pub(crate) blocked_seconds: AtomicU64,
    /// Whether a simulation blocks them. The loop then runs no process either.
    #[cfg(feature = "instrument")]
    pub(crate) is_held: AtomicBool,
    /// How many unique processes run here.
    pub(crate) unique: watch::Sender<usize>,
    /// The names of the unique processes.
    pub(crate) unique_names: Mutex<BTreeMap<Pid, Name>>,
}

impl Life {
    pub(crate) fn stage(&self) -> Stage {
        self.stage.get()
    }

    /// Whether the node has begun to say goodbye, or has ended.
    pub(crate) fn is_closing(&self) -> bool {
        self.is_closing.load(Ordering::Acquire)
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Stage> {
        self.stage.subscribe()
    }

    /// Returns `false` if the node was at that stage or a later one already.
    pub(crate) fn advance(&self, to: Stage) -> bool {
        let has_advanced = self.stage.advance(|_| to);
        if to >= Stage::Closing {
            self.is_closing.store(true, Ordering::Release);
        }
        has_advanced
    }
}
