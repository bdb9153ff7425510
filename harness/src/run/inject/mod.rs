//! Starts and ends faults: those of steps, and the random ones of nemeses.

mod aim;
mod command;
mod expire;
mod generators;
mod heal;
mod injector;
mod nemesis;
mod overlap;
mod programs;
mod unnoticed;

pub(crate) use aim::WRITE_WITHIN;
pub(crate) use injector::{FaultInjector, rule_of};
pub(crate) use programs::time_to_stop;
