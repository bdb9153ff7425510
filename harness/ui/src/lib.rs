//! `regatta ui`: a local web page for scenarios, a live cluster and stored results. `docs/FAILURES.md` introduces it.
//!
//! This crate is internal, and any release may change its API.
//!
//! The server keeps the last 8 runs. A page shows the first 8 global names of each node, the first 60 seeds of each outcome,
//! and 12 processes of a watched node. A trace shows the next 12 messages of a process, or those of the next 5 s.
//!
//! Every page is a function from the server's state and the query of its address to HTML. A browser that asks the same
//! address for an event stream gets that HTML again whenever it changes.
//!
//! The page starts runs by starting its own program again, so that program must also have the verbs of a suite, as the
//! command `regatta` does. [`UiArgs`] is the verb:
//!
//! ```no_run
//! use clap::Parser;
//! use regatta_suite::Choice;
//! use regatta_ui::UiArgs;
//!
//! #[derive(Parser)]
//! struct Cli {
//!     #[command(flatten)]
//!     choice: Choice,
//!     #[command(flatten)]
//!     ui: UiArgs,
//! }
//!
//! let cli = Cli::parse_from(["ui", "scenarios", "--listen", "127.0.0.1:7342"]);
//! // Serves until Ctrl-C.
//! cli.ui.run(&cli.choice)?;
//! # Ok::<(), String>(())
//! ```

// | File or folder | Its one job |
// |---|---|
// | `verb` | the command line |
// | `routes`, `guard` | answers requests; authorizes them |
// | `page` | HTML and SVG |
// | `app` | the server's state |
// | `catalog` | the scenario files, and their last results |
// | `run` | runs, each in another OS process |
// | `cluster` | the attached cluster |
// | `suite` | starts the command `regatta` |

mod app;
mod catalog;
mod cluster;
mod guard;
mod page;
mod routes;
mod run;
mod suite;
mod verb;

pub use verb::UiArgs;
