//! The client of an HTTP load.
//!
//! | File | Its one job |
//! |---|---|
//! | `client` | sends logins and sequences |
//! | `plan` | what lasts for the whole load: its requests, its users and its rows |
//! | `rows`, `csv` | read the files of users and of data |
//! | `json` | parses JSON without rounding an id |
//! | `template` | puts values into a request, so that each stays one value |
//! | `inspect` | checks a response, and takes the values to keep from it |
//! | `totals` | counts all requests, for audits and for the verdict on wrong bodies |
//!
//! Any value may be a secret. So no error quotes a text from the environment, from a file or from a response.

mod client;
mod csv;
mod inspect;
mod json;
mod plan;
mod rows;
mod template;
mod totals;

pub(super) use client::Client;
pub(in crate::load) use client::connections;
pub(super) use plan::Plan;
pub(in crate::load) use rows::RowsError;
pub use totals::{RequestTotal, RequestTotals, WrongBody};
