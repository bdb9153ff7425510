//! Follows a thread and all threads that descend from it, in every world.

use std::any::Any;
use std::sync::Arc;

use super::slot::Slot;

/// Whether a new thread joins the family of the thread that starts it.
pub const IS_INHERITED: bool = super::HAS_SOCKETS;

/// Learns what its threads do with sockets of IPv4 and IPv6. Each living thread holds one reference.
pub trait Family: Any + Send + Sync {
    /// A thread binds a socket.
    fn binds(&self) {}

    /// Whether [`sends`](Self::sends) is wanted now. That costs a system call for each write.
    fn watches_sends(&self) -> bool {
        false
    }

    /// A thread sends on a socket.
    fn sends(&self) {}
}

thread_local! {
    /// It has no destructor, so that it can be read at any time.
    pub(super) static FAMILY: Slot<dyn Family> = const { Slot::new() };
    static LEAVES: Leaves = const { Leaves };
}

/// Lets this thread belong to a family until the thread ends.
pub fn join(family: Arc<dyn Family>) {
    // The first use registers the destructor.
    LEAVES.with(|_| ());
    FAMILY.with(|slot| slot.replace(Some(family)));
}

/// The family of this thread, if it has one of this type.
pub fn current<F: Family>() -> Option<Arc<F>> {
    let family: Arc<dyn Any + Send + Sync> = FAMILY.with(Slot::cloned)?;
    family.downcast().ok()
}

struct Leaves;

impl Drop for Leaves {
    fn drop(&mut self) {
        FAMILY.with(|slot| slot.replace(None));
    }
}
