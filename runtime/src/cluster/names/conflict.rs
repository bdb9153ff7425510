//! Conflicts between two claims to one global name.
//!
//! The engine determines the winner. What follows for a process of this node is done here, without the
//! engine's lock: the process is killed or notified, or the program's resolver decides.

use std::fmt;
use std::sync::Arc;

use regatta_proto::id::{Name, Pid};
use regatta_proto::registry::{ConflictPolicy, Owner};

use crate::actor::registry::GlobalUse;
use crate::actor::{Received, foreign};
use crate::cluster::core::Core;
pub use crate::cluster::state::resolvers::{Keep, NameConflict, Resolver};

/// What happens if two nodes register the same global name before they hear of each other.
///
/// Each of the two registrations has its own setting, which applies to its own process.
#[derive(Clone, Default)]
#[non_exhaustive]
pub enum OnConflict {
    /// The process is killed if it loses the name.
    KillLoser,
    /// The process receives [`Received::NameConflict`] if it loses the name.
    #[default]
    NotifyLoser,
    /// The process receives [`Received::NameConflict`] whether it loses the name or keeps it.
    ///
    /// The winner's notification can be lost if the connection is lost.
    NotifyBoth,
    /// A resolver decides which process keeps the name, if both registrations have one: the resolver of the
    /// earlier registration is called. Otherwise, or if it panics, the earlier registration wins. The loser
    /// is notified as with `NotifyLoser`.
    ///
    /// The resolver runs on the network loop, once per conflicting registration. It must return quickly.
    ///
    /// The earlier registration owns the name until the resolver has decided.
    Resolve(Resolver),
}

impl OnConflict {
    /// [`OnConflict::Resolve`] with a closure.
    pub fn resolve(resolver: impl Fn(&NameConflict) -> Keep + Send + Sync + 'static) -> Self {
        Self::Resolve(Arc::new(resolver))
    }

    pub(crate) fn policy(&self) -> ConflictPolicy {
        match self {
            Self::KillLoser => ConflictPolicy::KillLoser,
            Self::NotifyLoser => ConflictPolicy::NotifyLoser,
            Self::NotifyBoth => ConflictPolicy::NotifyBoth,
            Self::Resolve(_) => ConflictPolicy::Resolve,
        }
    }
}

impl fmt::Debug for OnConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.policy().fmt(f)
    }
}

impl Core {
    /// A process of this node lost a global name. The engine has withdrawn its claim already.
    pub(crate) fn name_lost(&self, name: &Name, serial: u64, winner: &Owner, policy: ConflictPolicy) {
        let pid = Pid::new(self.id.incarnation, serial);
        let (node, winner_node) = (&self.id.name, &winner.node);
        tracing::warn!(%node, %name, %pid, winner = %winner_node, "lost a global name to an earlier registration");
        self.handle_loss(
            name,
            pid,
            policy,
            Received::NameConflict { name: name.clone(), other: winner.pid, kept: false },
        );
    }

    /// Kills, stops or notifies a process that has lost a global name.
    pub(super) fn handle_loss(&self, name: &Name, pid: Pid, policy: ConflictPolicy, notice: Received) {
        let usage = self.clear_registration(name.as_str(), pid);
        let Some(process) = self.runtime.process(pid) else { return };
        if policy == ConflictPolicy::KillLoser {
            process.kill();
        } else if usage == Some(GlobalUse::Essential) {
            self.runtime.stop_for_lost_name(&process);
        } else {
            self.runtime.notify(pid, notice);
        }
    }

    /// A process of this node keeps a global name that another process has claimed too.
    pub(crate) fn name_kept(&self, name: &Name, serial: u64, loser: &Owner, policy: ConflictPolicy) {
        if policy == ConflictPolicy::NotifyBoth {
            let notice = Received::NameConflict { name: name.clone(), other: loser.pid, kept: true };
            self.runtime.notify(Pid::new(self.id.incarnation, serial), notice);
        }
    }

    /// Another node claims a name that a process of this node holds. Calls the resolver.
    pub(crate) fn name_conflict(&self, name: &Name, serial: u64, other: &Owner, claimed_at: u64) {
        let resolver = self.resolvers.find(serial, name.as_str());
        // Without a resolver, the process has just given the name up. The engine will notice.
        let keeps = resolver.is_none_or(|resolver| {
            let conflict = NameConflict {
                name: name.clone(),
                mine: Pid::new(self.id.incarnation, serial),
                other: other.pid,
                other_node: other.node.to_string(),
            };
            let answer = foreign::catch(|| resolver(&conflict));
            foreign::discard([resolver]);
            if let Err(panic) = &answer {
                let node = &self.id.name;
                tracing::error!(%node, %name, %panic, "a name resolver panicked; the earlier registration wins");
            }
            answer != Ok(Keep::Other)
        });
        self.with_engine(|now, engine, host| {
            engine.resolve(now, name.as_str(), serial, claimed_at, keeps, host);
        });
    }
}
