//! HTML and SVG.
//!
//! | File | What it draws |
//! |---|---|
//! | `layout` | what all pages share |
//! | `scenarios`, `run`, `explore`, `watch`, `results` | the pages |
//! | `graph`, `beliefs` | a cluster as it is, and as its nodes see it |
//! | `curves` | latency and throughput of a run |
//! | `progress`, `failure` | its steps, expectations and events; why it has failed |

mod beliefs;
mod curves;
mod explore;
mod failure;
mod graph;
mod layout;
mod progress;
mod results;
mod run;
mod scenarios;
mod watch;

pub(crate) use explore::explore;
pub(crate) use layout::{Selection, Tab, document, notice};
pub(crate) use results::results;
pub(crate) use run::run;
pub(crate) use scenarios::scenarios;
pub(crate) use watch::watch;
