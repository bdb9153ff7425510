//! The protocol engine of Regatta: the whole network side of a node as one value, without I/O.
//!
//! # Architecture invariants
//! - **The engine reads no clock, socket or random source that it was not given.** Equal inputs produce equal
//!   outputs, in the same order, including the ciphertext.
//! - **State that belongs to a connection carries its generation.** Nothing is removed by name alone.
//! - **Every queue and table has a limit with a name** ([`limits`]).
//! - **Every wait ends**: with a reply, with the loss of the connection, or at a deadline.

/// Whether one of these bugs is planted. Always false without the feature `planted`.
#[cfg(feature = "planted")]
macro_rules! planted {
    ($($bug:ident)|+) => {
        $($crate::planted::has($crate::planted::Bug::$bug))||+
    };
}
#[cfg(not(feature = "planted"))]
macro_rules! planted {
    ($($bug:ident)|+) => {
        false
    };
}

pub mod access;
pub(crate) mod cluster;
mod compat;
pub mod connection;
pub mod engine;
pub mod host;
#[cfg(feature = "hostile")]
pub mod hostile;
pub mod id;
mod id_serde;
pub mod limits;
#[cfg(feature = "planted")]
#[doc(hidden)]
pub mod planted;
pub mod reason;
pub mod registry;
pub mod signal;
pub mod spawn;
#[cfg(feature = "testing")]
pub mod testing;
pub mod wire;
