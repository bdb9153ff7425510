//! `/live`, `/ready` and `/metrics` on an HTTP port (feature `http`).
//!
//! A thread of its own answers, so probes work while processes keep every worker busy, and a scrape delays no process.
//!
//! | File | Its one job |
//! |---|---|
//! | `server` | accepts connections, within bounds |
//! | `exchange` | reads one request and writes one response |
//! | `pages` | what each path answers |
//! | `exposition` | metrics in the text format of Prometheus |

mod exchange;
mod exposition;
mod pages;
mod server;
