//! The client of an HTTP load.
//!
//! | File | Its one job |
//! |---|---|
//! | `client` | sends logins and sequences |
//! | `plan` | what lasts for the whole load: its requests, its users and its rows |
//! | `rows`, `csv` | read the files of users and of data |
//! | `json` | reads the needed parts of JSON, and keeps the digits of numbers |
//! | `template` | puts values into a request, so that each stays one value |
//! | `site` | turns a link into a path, if it leads to the load's own server |
//! | `cookies` | the cookies that a user sends back |
//! | `inspect`, `body` | check a response, and take the values to keep from it |
//! | `inspector` | keeps that work out of the response times |
//! | `totals` | counts all requests, for audits and for the verdict on wrong bodies |
//!
//! Any value may be a secret. So no error quotes a text from the environment, from a file or from a response.

mod body;
mod client;
mod cookies;
mod csv;
mod inspect;
mod inspector;
mod json;
mod plan;
mod rows;
mod site;
mod template;
mod totals;

pub(super) use client::Client;
pub(in crate::load) use client::connections;
pub(super) use plan::Plan;
pub(in crate::load) use rows::RowsError;
pub use totals::{RequestTotal, RequestTotals, WrongBody};
