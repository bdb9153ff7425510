//! Local names.
//!
//! A name belongs to one live process, until the process ends or the name is unregistered with its pid. The
//! map and the owner's cell agree: both change under the registry's lock and then the cell's. A process that
//! has ended gets no name, so that its end finds all its names.
//!
//! A global name of a local process is in the map too. The process may also register that name locally, and then keeps it
//! until both registrations have ended.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;
use regatta_proto::id::{Name, Pid};

use super::cell::{ProcessCell, WAS_REFUSED_A_NAME};
use super::error::RegisterError;
use super::runtime::Runtime;
use crate::sync::RwLock;
use crate::sync::atomic::{AtomicU64, Ordering};

/// The names of one runtime.
#[derive(Default)]
pub(crate) struct Registry {
    names: RwLock<HashMap<Name, Entry, RandomState>>,
    /// Counts the names that were unregistered.
    epoch: AtomicU64,
}

struct Entry {
    cell: Arc<ProcessCell>,
    is_local: bool,
    global: Option<GlobalUse>,
}

/// What a global name means to its process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GlobalUse {
    /// The process is a starting server that has not won the name yet. The name does not resolve, and its loss fails the start.
    Competing,
    /// The process has registered the name.
    Registered,
    /// The process is a server that was started under the name, so it ends before its node does.
    Essential,
    /// The process is unique. It is killed if it loses the name, because its successor may start at once.
    Exclusive,
}

impl Registry {
    /// The process that has the name.
    #[inline]
    pub(crate) fn find(&self, name: &str) -> Option<Arc<ProcessCell>> {
        let names = self.names.read();
        let entry =
            names.get(name).filter(|entry| entry.is_local || entry.global != Some(GlobalUse::Competing));
        entry.map(|entry| Arc::clone(&entry.cell))
    }

    pub(crate) fn len(&self) -> usize {
        self.names.read().len()
    }

    /// Calls `visit` with each name and its process, in arbitrary order.
    pub(crate) fn each(&self, mut visit: impl FnMut(&Name, &ProcessCell)) {
        self.names.read().iter().for_each(|(name, entry)| visit(name, &entry.cell));
    }

    /// Without `global`, the registration is a local one.
    fn register(
        &self,
        name: Name,
        cell: Arc<ProcessCell>,
        global: Option<GlobalUse>,
    ) -> Result<(), RegisterError> {
        let is_local = global.is_none();
        let mut names = self.names.write();
        if let Some(owner) = names.get_mut(&name)
            && owner.cell.is_alive()
        {
            if !Arc::ptr_eq(&owner.cell, &cell) || is_local && owner.is_local {
                cell.set(WAS_REFUSED_A_NAME);
                return Err(RegisterError::Taken { by: owner.cell.pid() });
            }
            owner.is_local |= is_local;
            owner.global = owner.global.max(global);
            return Ok(());
        }

        cell.lock().relations_mut().ok_or(RegisterError::NoProc)?.names.insert(name.clone());
        let before = names.insert(name, Entry { cell, is_local, global });
        drop(names);
        drop(before);
        Ok(())
    }

    /// `end_one` ends one registration, and says whether another remains. Returns whether `owner` had the name.
    fn unregister(&self, name: &str, owner: Pid, end_one: impl FnOnce(&mut Entry) -> bool) -> bool {
        let mut names = self.names.write();
        let Some(entry) = names.get_mut(name).filter(|entry| entry.cell.pid() == owner) else { return false };
        if end_one(entry) {
            return true;
        }

        if let Some(my) = entry.cell.lock().relations_if_any() {
            my.names.remove(name);
        }
        self.epoch.fetch_add(1, Ordering::Release);
        let entry = names.remove(name);
        drop(names);
        drop(entry);
        true
    }

    /// Removes the names of a process that has ended.
    pub(crate) fn release(&self, cell: &ProcessCell, held: &BTreeSet<Name>) {
        if held.is_empty() {
            return;
        }
        let mut released = Vec::new();
        let mut names = self.names.write();
        for name in held {
            // Another process may have taken the name already, because it found this one dead.
            if names.get(name).is_some_and(|owner| std::ptr::eq(&*owner.cell, cell)) {
                released.extend(names.remove(name));
            }
        }
        drop(names);
    }
}

/// # Local names
impl Runtime {
    /// Registers a process under a name. A process may have many names. They are free again when it ends.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// let printer = rt.spawn(|mut ctx| async move { assert_eq!(ctx.recv().await.message().unwrap(), "a page") });
    /// rt.register("printer", printer.pid())?;
    /// rt.send_named("printer", "a page")?;
    ///
    /// printer.join().await;
    /// assert_eq!(rt.whereis("printer"), None);
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`RegisterError`]; the name was not registered. Registering a local name twice fails with `Taken`, but
    /// a process may register its global name.
    pub fn register(&self, name: impl AsRef<str>, pid: Pid) -> Result<(), RegisterError> {
        let name = Name::new(name).map_err(|_| RegisterError::BadName)?;
        let cell = self.local(pid).ok_or(RegisterError::NoProc)?;
        self.inner.registry.register(name, cell, None)
    }

    /// Unregisters a name if `owner` has it. Returns whether it had.
    pub fn unregister(&self, name: impl AsRef<str>, owner: Pid) -> bool {
        let stays_global = |entry: &mut Entry| std::mem::take(&mut entry.is_local) && entry.global.is_some();
        self.inner.registry.unregister(name.as_ref(), owner, stays_global)
    }

    /// Makes a global name of a local process work as a local name.
    pub(crate) fn add_global_name(
        &self,
        name: Name,
        pid: Pid,
        usage: GlobalUse,
    ) -> Result<(), RegisterError> {
        let cell = self.local(pid).ok_or(RegisterError::NoProc)?;
        self.inner.registry.register(name, cell, Some(usage))
    }

    /// Undoes [`add_global_name`](Self::add_global_name).
    pub(crate) fn remove_global_name(&self, name: &str, owner: Pid) {
        self.inner.registry.unregister(name, owner, |entry| {
            entry.global = None;
            entry.is_local
        });
    }

    /// What a global name means to a local process, if it has the name or competes for it.
    pub(crate) fn global_use(&self, name: &str, owner: Pid) -> Option<GlobalUse> {
        self.inner.registry.names.read().get(name).filter(|entry| entry.cell.pid() == owner)?.global
    }

    /// The live server of this runtime that was started under a global name and has won it.
    pub(crate) fn global_server(&self, name: &str) -> Option<Pid> {
        let names = self.inner.registry.names.read();
        let entry = names.get(name).filter(|entry| entry.global == Some(GlobalUse::Essential))?;
        entry.cell.is_alive().then(|| entry.cell.pid())
    }

    /// All [such servers](Self::global_server), in the order of their start.
    pub(crate) fn global_servers(&self) -> BTreeSet<Pid> {
        let names = self.inner.registry.names.read();
        let entries = names.values().filter(|entry| entry.global == Some(GlobalUse::Essential));
        entries.map(|entry| entry.cell.pid()).collect()
    }

    /// Notes that a local process, or a server that it started, was refused a name.
    pub(crate) fn note_refused_name(&self, pid: Pid) {
        if let Some(cell) = self.local(pid) {
            cell.set(WAS_REFUSED_A_NAME);
        }
    }

    /// Whether this is a process of this runtime that has ended. Its node lists its global names for a moment longer.
    pub(crate) fn has_ended_here(&self, pid: Pid) -> bool {
        self.is_here(pid) && !self.is_alive(pid) && !planted!(NameOutlivesProcess)
    }

    /// The live process that is registered under the name.
    #[must_use]
    pub fn whereis(&self, name: impl AsRef<str>) -> Option<Pid> {
        self.inner.registry.find(name.as_ref()).filter(|cell| cell.is_alive()).map(|cell| cell.pid())
    }

    /// The process that holds a global name, as far as the runtime's node or client knows. `None` without a cluster.
    #[must_use]
    pub fn whereis_global(&self, name: &Name) -> Option<Pid> {
        self.remote()?.whereis_global(name).filter(|pid| !self.has_ended_here(*pid))
    }

    /// Whether the process with this serial or alias has names that `matches` accepts.
    pub(crate) fn has_names(&self, serial: u64, matches: impl FnOnce(&BTreeSet<Name>) -> bool) -> bool {
        let Some(cell) = self.inner.table.find(self.resolve_alias(serial)) else {
            return false;
        };
        cell.lock().relations_if_any().is_some_and(|my| matches(&my.names))
    }

    /// A number that changes whenever a live process loses a name.
    #[inline]
    pub(crate) fn names_epoch(&self) -> u64 {
        self.inner.registry.epoch.load(Ordering::Acquire)
    }

    /// All names and their processes, in the order of the names.
    #[must_use]
    pub fn registered(&self) -> Vec<(Name, Pid)> {
        let names = self.inner.registry.names.read();
        let live = names.iter().filter(|(_, entry)| entry.cell.is_alive());
        let mut live: Vec<_> = live.map(|(name, entry)| (name.clone(), entry.cell.pid())).collect();
        drop(names);
        live.sort_unstable();
        live
    }
}
