//! The id of a message, an effect or a timer.
//!
//! It follows from the request, the message or the timer whose handler has made the work, and not from that execution. So work
//! that is made again after a restore has the same id, and an effect the same idempotency key.

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkId([u8; 16]);

impl WorkId {
    /// The id that these parts determine. Callers choose some of them, so the hash must resist collisions.
    pub(crate) fn of(parts: &[&[u8]]) -> Self {
        let mut hash = Context::new(&SHA256);
        for part in parts {
            hash.update(&(part.len() as u32).to_be_bytes());
            hash.update(part);
        }
        Self(*hash.finish().as_ref().first_chunk().expect("the hash has 32 bytes"))
    }

    /// The id of what the handler of this work makes. `index` counts what it makes of this type and name.
    pub(crate) fn child(self, of_type: ChildType, name: &str, index: u32) -> Self {
        Self::of(&[&self.0, &[of_type as u8], name.as_bytes(), &index.to_be_bytes()])
    }

    pub(crate) const fn number(self) -> u128 {
        u128::from_be_bytes(self.0)
    }

    pub(crate) const fn from_number(number: u128) -> Self {
        Self(number.to_be_bytes())
    }
}

/// The numbers are a part of ids.
#[derive(Clone, Copy)]
pub(crate) enum ChildType {
    Message = 0,
    Effect = 1,
    Timer = 2,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_stay_as_they_are_and_differ_in_each_part() {
        let id = WorkId::of(&[b"ab", b"c"]);
        assert_eq!(format!("{:032x}", id.number()), "f2939f903016e5bb29b1e4a61cdbd376");
        assert_ne!(id, WorkId::of(&[b"a", b"bc"]));

        let child = id.child(ChildType::Effect, "mail", 0);
        for other in
            [(ChildType::Timer, "mail", 0), (ChildType::Effect, "pay", 0), (ChildType::Effect, "mail", 1)]
        {
            assert_ne!(child, id.child(other.0, other.1, other.2));
        }
    }
}
