//! Jepsen's history format: EDN maps such as `{:process 0, :type :invoke, :f :write, :value 3}`, or the same in JSON.
//!
//! ```
//! use regatta_linear::Verdict;
//! use regatta_linear::jepsen::{Log, Options};
//!
//! let log = Log::read(
//!     "{:process 0, :type :invoke, :f :write, :value 3}
//!      {:process 0, :type :ok, :f :write, :value 3}
//!      {:process 1, :type :invoke, :f :read, :value nil}
//!      {:process 1, :type :ok, :f :read, :value nil}",
//! );
//! let verdict = log.and_then(|log| log.check(&Options::default()));
//! assert!(matches!(verdict, Ok(Verdict::Violation(_))));
//! ```
//!
//! The checker is tested against the published verdicts for 56 histories from the test data of Porcupine: 52 that
//! Jepsen recorded with etcd, and 4 of a key-value store.

mod check;
mod edn;
mod export;
mod json;
mod log;
mod operations;
mod options;
#[cfg(test)]
pub(crate) mod tests;
mod written;

pub use edn::Value;
pub use log::{Kind, Log};
pub use options::{ModelName, Options};
