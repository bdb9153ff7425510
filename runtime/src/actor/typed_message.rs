//! Typed messages: mailbox entries that carry a moved value instead of bytes.
//!
//! The core knows only their size, and that a caller may wait for a reply. The server module knows what is in them. If a
//! message is dropped unread, because its process ended or its mailbox was full, [`PendingMessage`] tells the caller.

use std::any::Any;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::ReplyError;
use regatta_proto::wire::mark::Encoding;

use super::message_kind::{MessageKind, Summary};

/// A typed message, as the core sees it.
pub(crate) trait TypedMessage: Any + Send + Sync {
    /// Bytes that count against the mailbox's limit.
    fn bytes(&self) -> u64;

    /// What operators see of it.
    fn summary(&self) -> Summary<'_> {
        Summary { kind: MessageKind::Cast, from: None, bytes: self.bytes(), payload: &[], is_cbor: false }
    }

    /// Whether a full mailbox may drop it to make room for a newer message.
    fn may_be_evicted(&self) -> bool {
        true
    }

    /// Tells the caller, if there is one, that there will be no reply.
    fn unanswered(&self, why: ReplyError);
}

/// Makes a local server end, after it has handled the earlier entries of its mailbox.
pub(crate) struct Stop(pub(crate) ExitReason);

impl TypedMessage for Stop {
    fn bytes(&self) -> u64 {
        0
    }

    /// Its sender waits for the server's end, which would never come.
    fn may_be_evicted(&self) -> bool {
        false
    }

    fn unanswered(&self, _: ReplyError) {}
}

/// A request or reply between nodes.
#[derive(Debug, Clone)]
pub(crate) struct Encoded {
    /// What its frame says. Without a mark, the bytes are those of the server's `encode`.
    pub(crate) encoding: Option<Encoding>,
    pub(crate) bytes: Bytes,
}

/// A typed message that its server has not read yet.
pub(crate) struct PendingMessage(Option<Arc<dyn TypedMessage>>);

impl PendingMessage {
    pub(crate) fn new(message: Arc<dyn TypedMessage>) -> Self {
        Self(Some(message))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.as_ref().map_or(0, |message| message.bytes())
    }

    pub(super) fn get(&self) -> &dyn TypedMessage {
        self.0.as_deref().expect("opening consumes it")
    }

    /// Takes the message out. From now on the caller of this is responsible for the reply.
    pub(crate) fn open(mut self) -> Arc<dyn TypedMessage> {
        self.0.take().expect("a message is opened once")
    }

    pub(crate) fn refuse(self, why: ReplyError) {
        self.open().unanswered(why);
    }
}

impl Drop for PendingMessage {
    fn drop(&mut self) {
        if let Some(message) = self.0.take() {
            message.unanswered(ReplyError::NoReply);
        }
    }
}

impl fmt::Debug for PendingMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingMessage").field("bytes", &self.bytes()).finish()
    }
}
