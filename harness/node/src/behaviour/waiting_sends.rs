//! The sends that wait for a connection, or for room in its queue.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::Pid;

/// The waiting sends of one OS process.
#[derive(Debug, Default)]
pub(crate) struct WaitingSends {
    next_number: AtomicU64,
    all: Mutex<BTreeMap<u64, (Pid, Receiver)>>,
}

/// Where a send goes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Receiver {
    Process(Pid),
    /// Its members may be on any node.
    Group,
}

/// Removes a send that ends or is cancelled.
struct Listed<'a>(&'a WaitingSends, u64);

impl Drop for Listed<'_> {
    fn drop(&mut self) {
        self.0.all.lock().remove(&self.1);
    }
}

impl WaitingSends {
    /// Awaits a send, and lists it while it waits.
    pub(crate) async fn track<T>(&self, from: Pid, to: Receiver, send: impl Future<Output = T>) -> T {
        let (mut send, mut listed) = (pin!(send), None);
        poll_fn(|cx| {
            let polled = send.as_mut().poll(cx);
            if polled.is_pending() && listed.is_none() {
                let number = self.next_number.fetch_add(1, Relaxed);
                self.all.lock().insert(number, (from, to));
                listed = Some(Listed(self, number));
            }
            polled
        })
        .await
    }

    /// Sender and receiver of each send, by a number that no other send has.
    pub(crate) fn all(&self) -> BTreeMap<u64, (Pid, Receiver)> {
        self.all.lock().clone()
    }
}
