//! Notices that the code of a node opens sockets of its own, which no fault of packets reaches outside of `sim`. It also answers
//! when that code looks up the name of a node.

use std::cell::RefCell;
use std::net::IpAddr;

use regatta_os::linked::{self, SocketUse};

use super::observer::ThreadObserver;
use crate::history::current_node;

thread_local! {
    static WATCHER: RefCell<Option<ThreadObserver>> = const { RefCell::new(None) };
}

/// Watches the sockets of this thread from now on.
pub(super) fn adopt_thread(observer: ThreadObserver) {
    WATCHER.set(Some(observer));
    linked::watch(linked::Watcher { note, resolve, print: super::printed::log });
}

/// Opens sockets for the harness on the thread of a node.
pub(crate) fn for_the_harness<T>(open: impl FnOnce() -> T) -> T {
    let watcher = WATCHER.take();
    let opened = open();
    WATCHER.set(watcher);
    opened
}

fn note(what: SocketUse) {
    let _thread_ends = WATCHER.try_with(|watcher| {
        let Some(ThreadObserver { instruments, cluster_uses_tcp, .. }) = &*watcher.borrow() else { return };
        // The tasks of a cluster with TCP dial too, so only the sockets of its processes count.
        let is_of_service =
            regatta::actor::current().is_some() || !cluster_uses_tcp && tokio::task::try_id().is_some();
        if let Some(node) = current_node().filter(|_| is_of_service) {
            instruments.note_socket(&node, what);
        }
    });
}

fn resolve(name: &str) -> Option<IpAddr> {
    WATCHER.try_with(|watcher| watcher.borrow().as_ref()?.addresses.get(name).copied()).ok()?
}
