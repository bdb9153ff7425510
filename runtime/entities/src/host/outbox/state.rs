//! What the parts of an outbox share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use indexmap::IndexSet;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::heads::Heads;
use super::id_reads::IdReads;
use super::ways::Ways;
use crate::host::Host;
use crate::host::settings::OutboxSettings;
use crate::host::terms::term::Term;
use crate::protocol::{Hint, is_key};
use crate::store::Row;

/// A host has one if it has a store.
pub(crate) struct Outbox {
    /// The names of all kinds that were found in the store.
    pub(super) kinds: Mutex<BTreeSet<&'static str>>,
    /// The kinds to which messages were sent, with their numbers of shards.
    pub(crate) receivers: Mutex<BTreeMap<Arc<str>, u32>>,
    /// The entities that hints have named.
    pub(crate) hinted: Mutex<IndexSet<String>>,
    pub(crate) has_hints: Notify,
    pub(crate) ways: Mutex<Ways>,
    pub(crate) id_reads: IdReads,
    /// Has the sweep begin at once.
    pub(crate) sweep: Notify,
    /// For each effect of the settings.
    pub(crate) new_effects: BTreeMap<&'static str, NewEffects>,
    /// The effect types that an operator has paused. `None` until the store has told.
    pub(crate) paused: Mutex<Option<BTreeSet<String>>>,
    pub(crate) heads: Heads,
    /// Has the backlog counted at once.
    pub(crate) recount: Notify,
}

/// The rows of one effect type that were committed since its runner has looked.
#[derive(Default)]
pub(crate) struct NewEffects {
    /// Those that need no read.
    pub(crate) rows: Mutex<Vec<NewEffect>>,
    /// Of the others, the least key in each shard.
    pub(crate) first_keys: Mutex<BTreeMap<u32, Vec<u8>>>,
    pub(crate) added: Notify,
}

/// An effect that a handler has just requested.
pub(crate) struct NewEffect {
    pub(crate) term: Weak<Term>,
    /// That of the term at the commit.
    pub(crate) revision: u64,
    pub(crate) row: Row,
}

impl Outbox {
    pub(crate) fn new(kind: &str, shards: u32, settings: &OutboxSettings) -> Self {
        Self {
            kinds: Mutex::default(),
            receivers: Mutex::new([(kind.into(), shards)].into()),
            hinted: Mutex::default(),
            has_hints: Notify::new(),
            ways: Mutex::default(),
            id_reads: IdReads::default(),
            sweep: Notify::new(),
            new_effects: settings.effects.iter().map(|effect| (effect.name, NewEffects::default())).collect(),
            paused: Mutex::default(),
            heads: Heads::new(shards),
            recount: Notify::new(),
        }
    }

    /// Has the messages of these entities read.
    pub(crate) fn add_hinted(&self, keys: impl IntoIterator<Item = String>) {
        self.hinted.lock().extend(keys);
        self.has_hints.notify_one();
    }

    /// An effect type counts as paused until that is known.
    pub(crate) fn is_paused(&self, effect: &str) -> bool {
        self.paused.lock().as_ref().is_none_or(|paused| paused.contains(effect))
    }
}

impl NewEffects {
    /// Hands over a row that is due at once. If it is large or many wait, it is read instead.
    pub(crate) fn add_row(&self, term: &Arc<Term>, key: &[u8], value: &[u8]) {
        let mut rows = self.rows.lock();
        if value.len() > NEW_EFFECT_BYTES_MAX || rows.len() >= NEW_EFFECTS_MAX {
            return self.add(term.shard, key);
        }
        let row = Row { key: key.to_vec(), value: value.to_vec() };
        rows.push(NewEffect { term: Arc::downgrade(term), revision: term.revision(), row });
        self.added.notify_one();
    }

    /// Has a row read.
    pub(crate) fn add(&self, shard: u32, key: &[u8]) {
        let mut first_keys = self.first_keys.lock();
        if first_keys.get(&shard).is_none_or(|first| key < first.as_slice()) {
            first_keys.insert(shard, key.to_vec());
        }
        self.added.notify_one();
    }
}

impl Host {
    pub(crate) fn outbox(&self) -> &Outbox {
        self.outbox.as_ref().expect("the caller has checked that there is a store")
    }

    /// The error goes on a sentence that begins with an entity.
    pub(crate) fn check_store(&self, purpose: &str) -> Result<(), String> {
        match self.store() {
            Some(_) => Ok(()),
            None => {
                Err(format!("needs a store for {purpose}; use `Service::host` instead of `host_in_memory`"))
            }
        }
    }

    pub(crate) fn take_hint(&self, hint: Hint) {
        let Some(outbox) = &self.outbox else { return };
        let room = HINTED_MAX.saturating_sub(outbox.hinted.lock().len());
        match hint {
            Hint::Heads(heads) => outbox.heads.raise(&heads),
            Hint::Messages(keys) if keys.len() <= room => {
                outbox.add_hinted(keys.into_iter().filter(|key| is_key(key)));
            }
            Hint::Messages(_) => {
                self.health.outbox_figures.hints_lost.add(1);
                outbox.sweep.notify_one();
            }
        }
    }

    /// The pause after so many failures. It doubles from a second, with a jitter of a quarter.
    pub(crate) fn back_off(&self, failures: u32) -> Duration {
        self.jittered(BACK_OFF_MAX.min(Duration::from_millis(500 << failures.min(16))), 4)
    }
}

/// Work goes on within this time after its cause of failure is mended.
pub(crate) const BACK_OFF_MAX: Duration = Duration::from_secs(60);
/// How often the store is asked for what no hint has announced.
pub(crate) const POLL_EVERY: Duration = Duration::from_secs(1);
/// After a read has failed.
pub(crate) const ERROR_PAUSE: Duration = Duration::from_millis(200);
/// With the longest keys, these take 4 MiB. The sweep finds the entities that do not fit.
const HINTED_MAX: usize = 8_192;
/// Together they bound the new rows of one effect type to 4 MiB.
const NEW_EFFECT_BYTES_MAX: usize = 4 << 10;
const NEW_EFFECTS_MAX: usize = 1_024;
