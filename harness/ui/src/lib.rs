//! `regatta ui`: a local web page for scenarios, a live cluster and stored results. `docs/UI.md` is its manual.
//!
//! Every page is a function from the server's state and the query of its address to HTML. A browser that asks the same
//! address for an event stream gets that HTML again whenever it changes.
//!
//! | File or folder | Its one job |
//! |---|---|
//! | `verb` | the command line |
//! | `routes`, `guard` | answers requests; authorizes them |
//! | `page` | HTML and SVG |
//! | `app` | the server's state |
//! | `catalog` | the scenario files, and their last results |
//! | `run` | runs, each in another OS process |
//! | `cluster` | the attached cluster |
//! | `suite` | starts the command `regatta` |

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
