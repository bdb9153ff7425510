//! Drills of values that need no process: encodings, names and certificates.

pub(super) mod certificates;
pub(super) mod codec;
pub(super) mod damage;
pub(super) mod ids;
