//! The body of a request or reply, as it is handed to the queue of a connection.

use std::ops::Deref;

use bytes::Bytes;

/// A body in its sender's buffer. The queue copies a small one, and takes the memory of a large one.
pub(super) struct Lent<'a>(pub(super) &'a mut Vec<u8>);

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
