//! Messages that have failed because the build could not read them, or could not read their receiver's state.
//!
//! Another build may read them, and it comes with a new term of the shard. So each term tries such a message at once, even if it
//! is parked.

use std::collections::BTreeSet;

use parking_lot::Mutex;

use crate::outbox::{Failure, Pair};
use crate::placement::bytes_hash;

/// The messages that the build of one term cannot read, by the hashes of their keys. Only the first waiting message of a pair is
/// ever tried, so there is one for each pair that has been held up in this term.
#[derive(Default)]
pub(crate) struct Unreadable(Mutex<BTreeSet<u64>>);

impl Unreadable {
    /// Whether the message with this key has failed for its build, and only in earlier terms.
    pub(crate) fn is_resumed(&self, kind: &str, key: &[u8], failure: &Failure) -> bool {
        is_for_build(kind, key, &failure.reason) && !self.0.lock().contains(&bytes_hash(key))
    }

    /// Notes how an attempt has ended.
    pub(crate) fn set(&self, key: &[u8], is_unreadable: bool) {
        let mut hashes = self.0.lock();
        if is_unreadable {
            hashes.insert(bytes_hash(key));
        } else {
            hashes.remove(&bytes_hash(key));
        }
    }
}

/// Whether this reason for the failure of the message with this key says that the build has not understood something.
pub(crate) fn is_for_build(kind: &str, key: &[u8], reason: &str) -> bool {
    let why = Pair::of(key).and_then(|pair| reason.strip_prefix(&format!("the {kind} `{}` ", pair.receiver)));
    why.is_some_and(|why| REASONS.iter().any(|start| why.starts_with(start)))
}

/// How such a reason begins. A row has only the text, also from earlier releases, so these are a part of the stored format.
const REASONS: [&str; 6] = [
    "has state of version ",
    "cannot read its state of version ",
    "cannot read the request: ",
    "cannot read the reply of ",
    "does not read ",
    "has failed: it has no handler for this answer of ",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entity::{StoredReply, unlisted_reply};
    use crate::outbox::Address;

    /// The tests of a host have the other reasons.
    #[test]
    fn an_answer_without_a_handler_counts_and_the_text_of_a_key_or_a_panic_does_not() {
        let key = |receiver| Pair { receiver, sender: Address { kind: "k", key: "s" } }.key(1, 1);
        let reply = StoredReply::new("k", Vec::new(), Ok(Vec::new().into()), false);
        let unlisted = unlisted_reply(&reply).expect_err("it must be read");
        assert!(is_for_build("cart", &key("a"), &format!("the cart `a` has failed: {unlisted}")));

        assert!(!is_for_build("cart", &key("a"), "the cart `a` has panicked: does not read it"));
        assert!(!is_for_build(
            "cart",
            &key("a` does not read "),
            "the cart `a` does not read ` has panicked"
        ));
    }
}
