//! What the processes of a scenario do, and what they share with the harness.
//!
//! [`Behaviours`] lists the built-in behaviours, to which a crate adds its own. A behaviour is a function of
//! an [`Inbox`] and the [`Setup`] of its process.

#[doc(inline)]
pub use regatta_node::behaviour::{
    Behaviours, Client, ClientState, Failure, Host, Inbox, LoadRequest, MainOutput, Outside, OutsideError,
    Random, ReceiveTimeout, Setup, Tally, message, work,
};
