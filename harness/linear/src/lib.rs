//! Decides whether overlapping operations are linearizable: whether some sequential order, in which each operation takes
//! effect between its invocation and its answer, explains all answers (Herlihy and Wing, 1990).
//!
//! A [`Model`] says what the operations do one at a time. A [`History`] says what the clients saw. [`check`] compares them:
//!
//! ```
//! use regatta_linear::{History, Verdict, check, from_fn};
//!
//! let counter = from_fn(0, |sum: &mut u32, add: &u32| {
//!     *sum += add;
//!     *sum
//! });
//!
//! let mut history = History::new();
//! let first = history.invoke("ann", 1);
//! let second = history.invoke("bob", 10);
//! history.answer(first, 11);
//! history.answer(second, 10);
//! assert!(matches!(check(&counter, &history), Verdict::Linearizable));
//!
//! // The counter has lost the 1.
//! let third = history.invoke("ann", 5);
//! history.answer(third, 15);
//! let Verdict::Violation(violation) = check(&counter, &history) else { panic!("no order explains 15") };
//! assert!(violation.to_string().contains("5 → 15"));
//! ```
//!
//! | To | See |
//! |---|---|
//! | describe your service | [`from_fn`], [`Model`], [`Keyed`] |
//! | use a built-in model | [`Register`], [`KeyValue`], [`Queue`] |
//! | find lost or doubled writes in linear time | [`Set`], [`Counter`], [`Bank`] |
//! | check the isolation of transactions | [`ListAppend`] |
//! | explain and draw a violation | [`Violation`] |
//! | read and write Jepsen's histories | [`jepsen`] |

mod anomaly;
mod check;
mod diagram;
mod history;
pub mod jepsen;
mod model;
mod models;
mod properties;
mod search;
#[cfg(test)]
mod search_tests;
mod timeline;
mod transactions;
mod violation;

pub use check::{STEPS_MAX, Undecided, Verdict, check, check_within};
pub use history::{History, OperationId, Stamp};
pub use model::{Model, Observed};
pub use models::{
    ByKey, FromFn, KeyValue, KeyValueInput, Keyed, Lock, LockInput, Queue, QueueInput, Register,
    RegisterInput, Reply, from_fn,
};
pub use properties::{Bank, BankInput, Counter, CounterInput, Property, Set, SetInput};
pub use transactions::{Isolation, ListAppend, Step};
pub use violation::Violation;
