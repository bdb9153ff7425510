//! What the processes of a scenario do, and what they share with the harness.
//!
//! [`Behaviours`] lists the built-in behaviours, to which a crate adds its own. A behaviour is a function of
//! an [`Inbox`] and the [`Setup`] of its process. The `SharedState` of a run has three parts: a registry of
//! processes, tallies of what they received, and notices of ends.

mod arguments;
mod audits;
mod basic;
mod behaviours;
mod caller;
mod client;
mod client_state;
mod common;
mod exit_recorder;
mod exits;
mod finder;
mod inbox;
mod main_thread;
pub mod message;
mod mixer;
mod names;
mod notices;
mod operations;
mod outside;
mod register;
mod registry;
mod requests;
mod roster;
mod sender_order;
mod server;
mod service;
mod setup;
mod shared;
mod shutdown;
mod supervisor;
mod tally;
mod waiting_sends;
mod watcher;
pub mod work;

pub(crate) use audits::audit_kind;
pub use behaviours::Behaviours;
pub(crate) use behaviours::{Generator, start_control};
pub use client_state::ClientState;
pub(crate) use finder::FINDER;
pub use inbox::{Inbox, ReceiveTimeout};
pub use operations::{Client, Failure};
pub use outside::{Outside, OutsideError};
pub use regatta_scenario::random::Random;
pub(crate) use registry::RegistryEntries;
pub use requests::LoadRequest;
pub(crate) use requests::MakeRequest;
pub use service::{Host, MainOutput};
pub use setup::{HARNESS_LABEL, Setup};
pub(crate) use setup::{SpawnArgs, Workers};
pub(crate) use shared::{SharedState, StateUpdate};
pub(crate) use shutdown::{ShutdownState, StopSignal};
pub use tally::Tally;
pub(crate) use tally::{Tallies, TallyCounts};

#[doc(hidden)]
pub use crate::compat::behaviour::*;
