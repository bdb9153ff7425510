//! Notices that the code of a node opens sockets of its own. Outside of `sim`, no fault of packets reaches those.

use std::cell::RefCell;
use std::sync::Arc;

use super::observer::Instruments;
use crate::history::current_node;
use crate::system;

thread_local! {
    static WATCHER: RefCell<Option<Watcher>> = const { RefCell::new(None) };
}

struct Watcher {
    instruments: Arc<Instruments>,
    /// The tasks of such a cluster dial too, so only the sockets of processes count.
    cluster_uses_tcp: bool,
}

/// Notices the sockets of this thread from now on.
pub(super) fn adopt_thread(instruments: Arc<Instruments>, cluster_uses_tcp: bool) {
    WATCHER.set(Some(Watcher { instruments, cluster_uses_tcp }));
    system::on_socket(note);
}

/// Opens sockets for the harness on the thread of a node.
pub(crate) fn for_the_harness<T>(open: impl FnOnce() -> T) -> T {
    let watcher = WATCHER.take();
    let opened = open();
    WATCHER.set(watcher);
    opened
}

fn note() {
    let _thread_ends = WATCHER.try_with(|watcher| {
        let Some(Watcher { instruments, cluster_uses_tcp }) = &*watcher.borrow() else { return };
        let is_of_service =
            regatta::actor::current().is_some() || !cluster_uses_tcp && tokio::task::try_id().is_some();
        if let Some(node) = current_node().filter(|_| is_of_service) {
            instruments.note_own_sockets(&node);
        }
    });
}
