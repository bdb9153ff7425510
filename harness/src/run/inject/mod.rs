//! Starts and ends faults: those of steps, and the random ones of nemeses.

mod injector;
mod nemesis;

pub(crate) use injector::{FaultInjector, rule_of};
