//! Many runs compared: benchmarks over several rounds, and a gate that finds regressions between two builds.
//!
//! This crate is internal, and any release may change its API.
//!
//! Nothing here runs a scenario itself. A suite is a program that answers `run … --json -`. This crate starts such
//! programs, lets them take turns, and reads the [document](regatta_scenario::document::RunDocument) that each writes.
//!
//! The commands `regatta bench` and `regatta gate` are thin shells around this crate; `docs/LOADS.md` and
//! `docs/GATE.md` explain the methods.
//!
//! # Examples
//!
//! Measure the load scenarios of the project around the current folder, and compare them with a stored run:
//!
//! ```no_run
//! use regatta_suite::{Choice, Stop, Suite};
//! use regatta_perf::{bench, results};
//!
//! let results = results::folder();
//! let suite = Suite::open(&Choice::default(), Stop::default())?;
//! let plan = bench::Plan {
//!     paths: vec!["scenarios/load".into()],
//!     rounds: 3,
//!     world: None,
//!     filter: None,
//!     long: false,
//!     seed: 1,
//! };
//!
//! let mut benchmark = bench::measure(&suite, &results, &plan, &mut |progress| eprintln!("{progress}"))?.benchmark;
//! benchmark.compare(&bench::store::read(&results, "before")?);
//! print!("{}", benchmark.report().markdown());
//! # Ok::<(), regatta_perf::Error>(())
//! ```
//!
//! The rule of the gate also judges figures that you measured yourself, in blocks with one trial of each build:
//!
//! ```
//! use regatta_perf::tiers::rule::{Series, judge};
//! use regatta_perf::tiers::{Metric, Verdict};
//! use regatta_scenario::model::Level;
//!
//! let metric = Metric { name: "p50_us".into(), higher_is_better: false, threshold: 0.08, level: Level::Block };
//! let series = Series {
//!     base: [30.1, 29.8, 30.4, 29.9].repeat(3),
//!     head: [36.2, 35.7, 36.1, 36.4].repeat(3),
//!     ..Series::default()
//! };
//!
//! let results = judge(&[metric], vec![series], &[]);
//! assert_eq!(results[0].verdict, Verdict::Regression);
//! ```
//!
//! # Modules
//!
//! | Module | Job | Uses |
//! |---|---|---|
//! | [`report`] | benchmarks, gates and self-tests as text, Markdown, HTML and JUnit | all below |
//! | [`gate`] | decides whether a build may replace another one | `tiers`, `profile`, `self_test` |
//! | `explain` | adds the call paths that have grown to the result of a gate | `profile` |
//! | [`self_test`] | how often the gate is wrong on this machine | `tiers` |
//! | [`mod@bench`] | load scenarios in rounds | `trial` |
//! | [`profile`] | what has grown between two builds, by call path | `tiers` |
//! | [`tiers`] | three ways to compare two builds | `trial`, `stats` |
//! | `trial` | programs that run a scenario, alone or in turns | |
//! | [`results`] | the folder `results` | |
//! | `stats` | pure statistics | |

pub mod bench;
mod credentials;
mod error;
mod explain;
pub mod gate;
pub mod profile;
pub mod report;
pub mod results;
pub mod self_test;
mod stats;
pub mod tiers;
mod trial;

pub use error::{Error, TrialError};
pub use trial::{Arm, Health, NamedFigures};

#[cfg(test)]
mod schema_tests;
