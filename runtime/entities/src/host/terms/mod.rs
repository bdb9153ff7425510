//! An open shard, and the jobs on their way through it.

pub(crate) mod care;
pub(crate) mod direct;
pub(crate) mod goodbyes;
pub(crate) mod job;
pub(crate) mod resumed;
pub(crate) mod spans;
pub(crate) mod term;
pub(crate) mod unopened;
pub(crate) mod waiters;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;

use self::care::Turns;
use self::goodbyes::Goodbyes;
use self::term::Term;
use self::unopened::Unopened;
use self::waiters::Waiters;

/// The terms of the shards that take calls, and what their jobs share.
pub(crate) struct Terms {
    open: Mutex<BTreeMap<u32, Weak<Term>>>,
    pub(crate) unopened: Unopened,
    /// Has the alarm look at once.
    pub(crate) alarm: Notify,
    pub(crate) waiters: Waiters,
    pub(crate) turns: Turns,
    pub(crate) goodbyes: Mutex<Goodbyes>,
    /// No stored timer of these shards is due earlier.
    pub(crate) earliest_due_us: AtomicU64,
}

impl Terms {
    pub(crate) fn new(goodbyes: Goodbyes) -> Self {
        Self {
            open: Mutex::default(),
            unopened: Unopened::default(),
            alarm: Notify::new(),
            waiters: Waiters::default(),
            turns: Turns::default(),
            goodbyes: Mutex::new(goodbyes),
            earliest_due_us: 0.into(),
        }
    }

    pub(crate) fn all(&self) -> Vec<Arc<Term>> {
        self.open.lock().values().filter_map(Weak::upgrade).collect()
    }

    /// The term of a shard, if it is open here.
    pub(crate) fn of(&self, shard: u32) -> Option<Arc<Term>> {
        self.open.lock().get(&shard)?.upgrade().filter(|term| !term.is_over())
    }

    /// The numbers of the open shards.
    pub(crate) fn shards(&self) -> Vec<u32> {
        self.open.lock().keys().copied().collect()
    }

    pub(crate) fn insert(&self, term: &Arc<Term>) {
        self.open.lock().insert(term.shard, Arc::downgrade(term));
        self.earliest_due_us.store(0, Ordering::SeqCst);
    }

    /// Leaves a later term of the same shard alone.
    pub(crate) fn remove(&self, term: &Arc<Term>) {
        let mut open = self.open.lock();
        if open.get(&term.shard).is_some_and(|listed| listed.as_ptr() == Arc::as_ptr(term)) {
            open.remove(&term.shard);
        }
    }

    /// Ends and removes all terms, without the help of their shards' processes.
    pub(crate) fn end_all(&self) {
        self.all().iter().for_each(|term| term.end());
        self.open.lock().clear();
    }
}
