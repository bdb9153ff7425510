//! Local names.
//!
//! A name belongs to one live process, until the process ends or the name is unregistered with its pid. The
//! map and the owner's cell agree: both change under the registry's lock and then the cell's. A process that
//! has ended gets no name, so that its end finds all its names.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use foldhash::fast::RandomState;
use regatta_proto::id::{Name, Pid};

use super::cell::ProcessCell;
use super::error::RegisterError;
use super::runtime::Runtime;
use crate::sync::RwLock;
use crate::sync::atomic::{AtomicU64, Ordering};

/// The names of one runtime.
#[derive(Default)]
pub(crate) struct Registry {
    names: RwLock<HashMap<Name, Arc<ProcessCell>, RandomState>>,
    /// Counts the names that were unregistered.
    epoch: AtomicU64,
}

impl Registry {
    /// The process that has the name.
    #[inline]
    pub(crate) fn find(&self, name: &str) -> Option<Arc<ProcessCell>> {
        self.names.read().get(name).cloned()
    }

    pub(crate) fn len(&self) -> usize {
        self.names.read().len()
    }

    /// Calls `visit` with each name and its process, in arbitrary order.
    pub(crate) fn each(&self, mut visit: impl FnMut(&Name, &ProcessCell)) {
        self.names.read().iter().for_each(|(name, cell)| visit(name, cell));
    }

    fn register(&self, name: Name, cell: Arc<ProcessCell>) -> Result<(), RegisterError> {
        let mut names = self.names.write();
        if let Some(owner) = names.get(&name)
            && owner.is_alive()
        {
            return Err(RegisterError::Taken { by: owner.pid() });
        }
        cell.lock().relations_mut().ok_or(RegisterError::NoProc)?.names.insert(name.clone());
        let before = names.insert(name, cell);
        drop(names);
        drop(before);
        Ok(())
    }

    fn unregister(&self, name: &str, owner: Pid) -> bool {
        let mut names = self.names.write();
        let Some(cell) = names.get(name).filter(|cell| cell.pid() == owner) else { return false };
        if let Some(my) = cell.lock().relations_if_any() {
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
            if names.get(name).is_some_and(|owner| std::ptr::eq(&**owner, cell)) {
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
    /// [`RegisterError`]; the name was not registered. Registering a name again for the process that has it
    /// fails with `Taken`.
    pub fn register(&self, name: impl AsRef<str>, pid: Pid) -> Result<(), RegisterError> {
        let name = Name::new(name).map_err(|_| RegisterError::BadName)?;
        let cell = self.local(pid).ok_or(RegisterError::NoProc)?;
        self.inner.registry.register(name, cell)
    }

    /// Unregisters a name if `owner` has it. Returns whether it had.
    pub fn unregister(&self, name: impl AsRef<str>, owner: Pid) -> bool {
        self.inner.registry.unregister(name.as_ref(), owner)
    }

    /// The live process that is registered under the name.
    #[must_use]
    pub fn whereis(&self, name: impl AsRef<str>) -> Option<Pid> {
        self.inner.registry.find(name.as_ref()).filter(|cell| cell.is_alive()).map(|cell| cell.pid())
    }

    /// The process that holds a global name, as far as the runtime's node or client knows. `None` without a cluster.
    #[must_use]
    pub fn whereis_global(&self, name: &Name) -> Option<Pid> {
        self.remote()?.whereis_global(name)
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
        let live = names.iter().filter(|(_, cell)| cell.is_alive());
        let mut live: Vec<_> = live.map(|(name, cell)| (name.clone(), cell.pid())).collect();
        drop(names);
        live.sort_unstable();
        live
    }
}
