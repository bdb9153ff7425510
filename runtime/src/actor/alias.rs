//! Aliases: additional pids of a process, for messages only (OTP's `erlang:alias/0`).
//!
//! A process that stops waiting for a reply removes the alias that it gave for it: a late reply then does not
//! fill its mailbox. Only messages reach an alias. To links, monitors, exits and registrations it is a pid
//! without a process.
//!
//! The table and the owner's cell agree: both change under the table's lock and then the cell's. A process
//! that has ended gets no alias, so that its end finds all its aliases.

use std::collections::BTreeSet;
use std::sync::Arc;

use regatta_proto::id::Pid;
use rustc_hash::FxHashMap;

use super::cell::ProcessCell;
use super::context::Context;
use super::runtime::Runtime;
use crate::sync::RwLock;
use crate::sync::atomic::{AtomicU64, Ordering};

/// The aliases of one runtime.
#[derive(Default)]
pub(crate) struct Aliases {
    given: AtomicU64,
    table: RwLock<FxHashMap<u64, Alias>>,
}

struct Alias {
    owner: Arc<ProcessCell>,
    /// The first message removes it.
    once: bool,
}

impl Aliases {
    /// Whether the serial is an alias's. No process has such a serial.
    #[inline]
    pub(crate) fn is_one(serial: u64) -> bool {
        serial & ALIAS != 0
    }

    /// The process that receives a message to this alias.
    pub(crate) fn receiver(&self, serial: u64) -> Option<Arc<ProcessCell>> {
        let aliases = self.table.read();
        let Alias { owner, once } = aliases.get(&serial)?;
        if !once {
            return Some(Arc::clone(owner));
        }
        drop(aliases);
        self.remove(serial)
    }

    pub(crate) fn len(&self) -> usize {
        self.table.read().len()
    }

    fn add(&self, owner: &Arc<ProcessCell>, once: bool) -> u64 {
        let serial = ALIAS | (self.given.fetch_add(1, Ordering::Relaxed) + 1);
        let mut aliases = self.table.write();
        if let Some(my) = owner.lock().relations_mut() {
            my.aliases.insert(serial);
            aliases.insert(serial, Alias { owner: Arc::clone(owner), once });
        }
        serial
    }

    /// Removes an alias. Returns its owner.
    fn remove(&self, serial: u64) -> Option<Arc<ProcessCell>> {
        let mut aliases = self.table.write();
        let Alias { owner, .. } = aliases.remove(&serial)?;
        if let Some(my) = owner.lock().relations_if_any() {
            my.aliases.remove(&serial);
        }
        Some(owner)
    }

    /// Removes the aliases of a process that has ended.
    pub(crate) fn release(&self, held: &BTreeSet<u64>) {
        if held.is_empty() {
            return;
        }
        let mut aliases = self.table.write();
        let released: Vec<_> = held.iter().filter_map(|serial| aliases.remove(serial)).collect();
        drop(aliases);
        drop(released);
    }
}

impl Runtime {
    /// The serial of the process that has this alias. Any other serial is returned as it is.
    pub(crate) fn resolve_alias(&self, serial: u64) -> u64 {
        self.inner.aliases.table.read().get(&serial).map_or(serial, |alias| alias.owner.serial())
    }
}

impl Context {
    /// Creates another pid for this process, for messages only. It is valid until this process removes it or
    /// ends.
    ///
    /// After that, the alias behaves like the pid of a process that does not exist.
    ///
    /// ```
    /// use std::time::Duration;
    /// use regatta::{ExitReason, Runtime, SendError};
    ///
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() {
    /// let rt = Runtime::new();
    /// let asks = rt.spawn(|mut ctx| async move {
    ///     let answers = ctx.alias();
    ///     let answer = ctx.recv_timeout(Duration::from_millis(1)).await;
    ///     assert_eq!(answer, None, "no request was sent");
    ///     assert!(ctx.unalias(answers));
    ///     assert_eq!(ctx.try_send(answers, "too late"), Err(SendError::NoProc));
    /// });
    /// assert_eq!(asks.join().await, ExitReason::Normal);
    /// # }
    /// ```
    pub fn alias(&self) -> Pid {
        self.make_alias(false)
    }

    /// Like [`alias`](Self::alias), but the first message removes the alias, even if the mailbox has no room
    /// for it.
    pub fn alias_once(&self) -> Pid {
        self.make_alias(true)
    }

    /// Removes an alias of this process. Messages that were sent to it before stay in the mailbox. Returns
    /// whether the alias existed.
    pub fn unalias(&self, alias: Pid) -> bool {
        let aliases = &self.runtime().inner.aliases;
        let mine = |my: &super::relations::Relations| my.aliases.contains(&alias.serial());
        let held = alias.incarnation() == self.pid().incarnation()
            && self.cell().lock().relations().is_ok_and(|relations| relations.is_some_and(mine));
        held && aliases.remove(alias.serial()).is_some()
    }

    fn make_alias(&self, once: bool) -> Pid {
        Pid::new(self.pid().incarnation(), self.runtime().inner.aliases.add(self.cell(), once))
    }
}

/// Set in the serials of aliases. A serial has 62 bits on the wire, and no process gets one this high.
const ALIAS: u64 = 1 << 61;
