//! Registers processes of this node under global names.
//!
//! A global name is also registered locally, so that it works on the process's own node. Both registrations
//! end together: when the process ends, when it is unregistered, or when an earlier registration on another
//! node wins.
//!
//! A process that ends must not lock the engine, so the network loop withdraws its names a moment later. Until then, lookups
//! and registrations check for themselves whether a local holder is alive.

use std::time::Instant;

use regatta_proto::engine::Engine;
use regatta_proto::host::Host;
use regatta_proto::id::{Name, NodeName, Pid};
use regatta_proto::registry::{ClaimError, Owner};

use crate::actor::RegisterError;
use crate::actor::registry::GlobalUse;
use crate::cluster::core::Core;
use crate::cluster::error::RegisterGlobalError;
use crate::cluster::node::ClusterNode;

impl ClusterNode {
    /// Registers a process of this node under a name that the whole cluster sees. Returns whether it did;
    /// [`try_register_global`](Self::try_register_global) returns the reason if not.
    ///
    /// The process is also registered locally under this name. Both registrations end with the process. If
    /// two nodes register the same name before they hear of each other, the earlier registration wins on all
    /// nodes. The loser gets an exit signal with [`ExitReason::name_lost`](crate::ExitReason::name_lost), at which a server stops
    /// in order. A server should rather [start under its name](crate::Runtime::start_global).
    ///
    /// Registering a name that the process already has succeeds.
    ///
    /// A hybrid logical clock decides which registration is earlier, with ties broken by incarnation and then by node
    /// name. While a partition heals, a node that is not yet connected to the winner may briefly see no holder.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// # tokyo.connect(london.local_addr()?).await?;
    /// let leader = london.runtime().spawn(|_| std::future::pending::<()>());
    /// assert!(london.register_global("leader", leader.pid()));
    ///
    /// tokyo.settled(|node| node.whereis_global("leader").is_some()).await;
    /// assert_eq!(tokyo.whereis_global_pid("leader"), Some(leader.pid()));
    /// # Ok(()) }
    /// ```
    pub fn register_global(&self, name: impl Into<String>, pid: Pid) -> bool {
        self.try_register_global(name, pid).is_ok()
    }

    /// [`register_global`](Self::register_global) with an error.
    ///
    /// # Errors
    /// [`RegisterGlobalError`]. Nothing was changed.
    pub fn try_register_global(&self, name: impl Into<String>, pid: Pid) -> Result<(), RegisterGlobalError> {
        if pid.incarnation() != self.core().id.incarnation {
            return Err(RegisterGlobalError::NoProc);
        }
        self.core().register_global(Name::new(name.into())?, pid, GlobalUse::Registered)
    }

    /// Removes a global name that a process of this node holds. Returns whether one did. The process runs on.
    pub fn unregister_global(&self, name: &str) -> bool {
        let owner = self.core().owner(name).map(|owner| owner.pid);
        let own = owner.filter(|pid| pid.incarnation() == self.core().id.incarnation);
        own.is_some_and(|pid| self.core().unregister_global(name, pid))
    }

    /// The name of the node whose process holds a global name, as this node sees it.
    #[must_use]
    pub fn whereis_global(&self, name: &str) -> Option<String> {
        self.core().owner(name).map(|owner| owner.node.to_string())
    }

    /// The process that holds a global name, as this node sees it.
    #[must_use]
    pub fn whereis_global_pid(&self, name: &str) -> Option<Pid> {
        let pid = self.core().names.read().get(name)?.pid;
        (!self.runtime().has_ended_here(pid)).then_some(pid)
    }

    /// All global names, each with the name of its holder's node, sorted, as this node sees them.
    #[must_use]
    pub fn global_names(&self) -> Vec<(String, String)> {
        let names = self.core().names.read();
        let held = names.iter().filter(|(_, owner, _)| !self.runtime().has_ended_here(owner.pid));
        let mut all: Vec<_> =
            held.map(|(name, owner, _)| (name.as_str().to_owned(), owner.node.as_str().to_owned())).collect();
        drop(names);
        all.sort_unstable();
        all
    }

    /// Brings a sorted list of [`global_names`](Self::global_names) up to date, without sorting or allocating those that it has.
    /// `seen` is 0 for an empty list, and otherwise what the last call has returned.
    #[doc(hidden)]
    pub fn update_global_names(&self, list: &mut Vec<(Name, NodeName)>, seen: u64) -> u64 {
        let names = self.core().names.read();
        let is_held = |owner: &Owner| !self.runtime().has_ended_here(owner.pid);
        list.retain(|(name, node)| {
            names.get(name.as_str()).is_some_and(|owner| owner.node == *node && is_held(owner))
        });

        let kept = list.len();
        for (name, owner) in names.after(seen) {
            if is_held(owner) && list[..kept].binary_search_by(|(other, _)| other.cmp(name)).is_err() {
                list.push((name.clone(), owner.node.clone()));
            }
        }
        if list.len() > kept {
            // This sort finds the part that is in order already.
            list.sort();
        }
        names.insertions()
    }

    /// The number of global names, as this node sees them.
    #[must_use]
    pub fn global_names_count(&self) -> usize {
        self.core().names.read().len()
    }

    /// A digest of all global names and their holders. Two nodes with the same digest see the same names.
    /// Takes constant time.
    #[doc(hidden)]
    #[must_use]
    pub fn global_names_digest(&self) -> u64 {
        self.core().names.read().digest()
    }
}

impl Core {
    /// The process that holds a global name, as this node sees it.
    pub(crate) fn owner(&self, name: &str) -> Option<Owner> {
        let owner = self.names.read().get(name).cloned();
        owner.filter(|owner| !self.runtime.has_ended_here(owner.pid))
    }

    /// Registers a local process here and in the whole cluster.
    pub(crate) fn register_global(
        &self,
        name: Name,
        pid: Pid,
        usage: GlobalUse,
    ) -> Result<(), RegisterGlobalError> {
        let taken = |node: &str| RegisterGlobalError::Taken { node: node.to_owned() };
        // Tracked first: from now on, names are withdrawn when the process ends.
        if !self.runtime.track(pid) {
            return Err(RegisterGlobalError::NoProc);
        }
        let claimed = self.with_engine(|now, engine, host| {
            self.runtime.add_global_name(name.clone(), pid, usage).map_err(|error| match error {
                RegisterError::Taken { .. } => taken(self.id.name.as_str()),
                _ => RegisterGlobalError::NoProc,
            })?;
            self.withdraw_if_ended(now, engine, &name, host);
            let claimed = if engine.leader(name.as_str()).is_some_and(|leader| leader.pid == pid) {
                Ok(())
            } else if usage == GlobalUse::Competing && !planted!(ResolvesBeforeWon) {
                engine.compete(now, name.clone(), pid.serial(), host)
            } else {
                engine.register(now, name.clone(), pid.serial(), host)
            };
            claimed.map_err(|error| match error {
                ClaimError::Taken(owner) => taken(owner.node.as_str()),
                ClaimError::TooMany { max } => RegisterGlobalError::TooMany { max },
            })
        });
        if claimed.is_err() {
            self.clear_registration(name.as_str(), pid);
            self.runtime.note_refused_name(pid);
            return claimed;
        }
        // If the process has ended by now, that may have been handled before there was a claim to withdraw.
        if !self.runtime.is_alive(pid) {
            self.queues.process_ended(pid.serial());
            return Err(RegisterGlobalError::NoProc);
        }
        Ok(())
    }

    /// Withdraws a global name if `pid` holds it. Returns whether it did.
    pub(crate) fn unregister_global(&self, name: &str, pid: Pid) -> bool {
        let withdrawn =
            self.with_engine(|now, engine, host| engine.unregister(now, name, pid.serial(), host));
        if withdrawn {
            self.clear_registration(name, pid);
        }
        withdrawn
    }

    /// Withdraws the names of a local process that has ended while it claimed `name`.
    pub(super) fn withdraw_if_ended(
        &self,
        now: Instant,
        engine: &mut Engine,
        name: &Name,
        host: &mut impl Host,
    ) {
        if let Some(serial) = engine.local_claimant(name.as_str())
            && self.runtime.has_ended_here(Pid::new(self.id.incarnation, serial))
        {
            engine.process_ended(now, serial, host);
        }
    }

    /// Removes the local name of a registration that has failed or ended, unless the process still has another claim to the name.
    pub(super) fn clear_registration(&self, name: &str, pid: Pid) {
        // Under the engine's lock, so that a new registration keeps its local name.
        self.read_engine(|engine| {
            if engine.local_claimant(name) != Some(pid.serial()) {
                self.runtime.remove_global_name(name, pid);
            }
        });
    }
}
