//! Starts and ends faults: those of steps, and the random ones of nemeses.

mod aim;
mod command;
mod expire;
mod generators;
mod heal;
mod injector;
mod nemesis;
mod overlap;
mod unnoticed;

pub(crate) use aim::WRITE_WITHIN;
pub(crate) use injector::{FaultInjector, rule_of};
