//! The template under a steady load for a long time, on a large store, and optionally through kills and a rollout.
//!
//! The run fails if an order is lost, if a node ends by itself, or if the books do not balance. It only reports whether
//! the figures stay level.

mod books;
mod buyers;
mod faults;
mod fill;
mod slices;

pub use slices::{Options, run};

const DATABASE: &str = "endurance";
