//! The forms in which the body of a request or reply is handed to the queue of a connection.

use std::ops::Deref;

use bytes::Bytes;
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::wire::mark::Encoding;
use regatta_proto::wire::trace_context::TraceContext;

/// The body of a request.
pub(super) trait Body: Deref<Target = [u8]> + Into<Bytes> {
    /// Called once the queue has admitted it. Returns its final encoding.
    #[inline(always)]
    fn complete(&mut self, _: &Outgoing, encoding: Option<Encoding>) -> Option<Encoding> {
        encoding
    }
}

impl Body for Bytes {}

/// A body in its sender's buffer. The queue copies a small one, and takes the memory of a large one.
pub(super) struct Lent<'a>(pub(super) &'a mut Vec<u8>);

impl Body for Lent<'_> {}

impl Deref for Lent<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.0
    }
}

impl From<Lent<'_>> for Bytes {
    fn from(body: Lent<'_>) -> Self {
        std::mem::take(body.0).into()
    }
}

/// The same, within a distributed trace.
pub(super) struct Traced<'a> {
    pub(super) body: &'a mut Vec<u8>,
    pub(super) cause: &'a TraceContext,
}

impl Body for Traced<'_> {
    fn complete(&mut self, outgoing: &Outgoing, encoding: Option<Encoding>) -> Option<Encoding> {
        outgoing.add_context(self.cause, encoding, self.body)
    }
}

impl Deref for Traced<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        self.body
    }
}

impl From<Traced<'_>> for Bytes {
    fn from(traced: Traced<'_>) -> Self {
        Lent(traced.body).into()
    }
}
