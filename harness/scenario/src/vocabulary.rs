//! What a user's crate adds to the format.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Behaviours and checkers that a user's crate registers. The default has none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vocabulary {
    /// Behaviours, for `[[process]]` and as factories of `spawn`.
    pub behaviours: BTreeSet<String>,
    /// Checkers, for `history` expectations.
    pub checkers: BTreeSet<String>,
}
