//! Shows traces what is sent to other nodes.

use std::sync::Arc;

use regatta_proto::id::Pid;
use regatta_proto::signal::TargetRef;

use super::shared::Core;
use crate::actor::message_kind::{MessageKind, Summary};
use crate::cluster::state::outbox::Outbox;

impl Core {
    /// To be called before a message is queued in order.
    #[inline]
    pub(crate) fn trace_message(&self, outbox: &Arc<Outbox>, from: u64, to: TargetRef<'_>, body: &[u8]) {
        if self.runtime.is_tracing() {
            self.trace_signal(outbox, from, to, &Summary::new(MessageKind::Message, None, body), true);
        }
    }

    /// The same for a message that keeps no order. No mark can precede it, so traces do not follow it.
    #[inline]
    pub(crate) fn trace_unordered(&self, outbox: &Arc<Outbox>, from: u64, to: TargetRef<'_>, body: &[u8]) {
        if self.runtime.is_tracing() {
            self.trace_signal(outbox, from, to, &Summary::new(MessageKind::Message, None, body), false);
        }
    }

    /// Records a signal that is about to be queued, and queues its marks.
    #[cold]
    pub(crate) fn trace_signal(
        &self,
        outbox: &Arc<Outbox>,
        from: u64,
        to: TargetRef<'_>,
        signal: &Summary<'_>,
        is_ordered: bool,
    ) {
        let (serial, name) = match to {
            TargetRef::Serial(serial) => (serial, None),
            TargetRef::Name(name) => (0, Some(name)),
            TargetRef::Group(_) => (0, None),
        };
        let to = Pid::new(outbox.peer.incarnation, serial);
        let marks = self.runtime.trace_sent(from, to, name, signal);
        for mark in marks.into_iter().filter(|_| is_ordered && !outbox.peer.is_client()) {
            // If the connection has ended, the signal fails too.
            let _ = self.push(outbox, |outgoing| outgoing.signal(from, to, mark));
        }
    }
}
