//! Many runs compared: benchmarks over several rounds, and a gate that finds regressions between two builds.
//!
//! Nothing here runs a scenario itself. A suite is a program that answers `run … --json -`. This crate starts such
//! programs, lets them take turns, and reads the [document](regatta_scenario::document::RunDocument) that each writes.
//!
//! | Module | Job | Uses |
//! |---|---|---|
//! | [`report`] | benchmarks, gates and self-tests as text, Markdown, HTML and JUnit | all below |
//! | [`gate`] | decides whether a build may replace another one | `tiers`, `self_test` |
//! | [`self_test`] | false-positive rate and resolution of the gate | `tiers` |
//! | [`mod@bench`] | load scenarios in rounds | `trial` |
//! | [`tiers`] | three ways to compare two builds | `trial`, `stats` |
//! | `trial` | programs that run a scenario, alone or in turns | `suite` |
//! | [`suite`] | the program of a project that runs scenarios, now and at another revision | |
//! | [`results`] | the folder `results` | |
//! | `stats` | pure statistics | |

pub mod bench;
mod error;
pub mod gate;
pub mod report;
pub mod results;
pub mod self_test;
mod stats;
pub mod suite;
pub mod tiers;
mod trial;

pub use error::{Error, TrialError};
pub use trial::{Arm, Health, NamedFigures};

#[cfg(test)]
mod schema_tests;
