//! The command line of every suite: the verbs `run`, `check`, `replay`, `shrink` and `explore`. The command `regatta` has more verbs.
//!
//! A verb gets its arguments and a [`Terminal`], and returns an [exit code](regatta_scenario::exit). Results go to the standard
//! output, errors and notes to the standard error.

mod check;
mod confine;
mod explore;
mod interruption;
mod orphans;
mod previous;
mod replay;
mod run;
mod shrink;
mod stdout;
mod terminal;
mod verbs;

pub use explore::Explore;
pub use terminal::Terminal;
pub use verbs::{EXIT_CODES, Verb, main, suite};
