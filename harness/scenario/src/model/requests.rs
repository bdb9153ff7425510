//! Loads whose requests go through a client: a function of the suite, or HTTP.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use super::sequence::{HttpRequest, Sequence, ValueSource};
use super::url::Url;

/// The requests of a load.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct Requests {
    /// What makes each of them.
    pub client: RequestClient,
    /// How their keys are drawn.
    pub keys: Keys,
    /// After this time, a request is given up and counts as lost.
    pub timeout: Duration,
}

/// What makes a request.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
#[expect(
    clippy::large_enum_variant,
    reason = "a load has one client, and a box would change a released variant"
)]
pub enum RequestClient {
    /// A function that the suite has registered.
    Function {
        /// Its name.
        name: String,
        /// Its arguments; `null` if it has none.
        args: Value,
    },
    /// The HTTP client of the harness.
    Http(HttpRequests),
}

/// HTTP/1.1 requests. The path, the values of headers and the body may have placeholders.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HttpRequests {
    /// The nodes that get the requests, in turns.
    pub to: Vec<String>,
    /// The port on each of them.
    pub port: u16,
    /// The method, such as `POST`.
    pub method: String,
    /// The path, with its query.
    pub path: String,
    /// Names and values.
    pub headers: Vec<(String, String)>,
    /// The body, which may be empty.
    pub body: String,
    /// The statuses of an answer. When empty, those from 200 to 299.
    pub statuses: Vec<u16>,
    /// The most connections, if the file says so.
    pub connections: Option<u64>,
    /// The server outside the run that gets the requests. `to` is then empty.
    pub url: Option<Url>,
    /// The PEM file with the only authorities to trust. Like the other files, it is relative to the project.
    pub ca: Option<PathBuf>,
    /// For whom the requests are sent.
    pub users: Users,
    /// The file whose rows the operations take in turn.
    pub data: Option<PathBuf>,
    /// What is sent once for each user.
    pub login: Vec<HttpRequest>,
    /// Each operation draws one of these. If the file has no `sequence`, the only sequence has the request above.
    pub sequences: Vec<Sequence>,
}

impl HttpRequests {
    /// The requests of the login and of all sequences.
    pub fn requests(&self) -> impl Iterator<Item = &HttpRequest> {
        self.login.iter().chain(self.sequences.iter().flat_map(|sequence| &sequence.requests))
    }

    /// The names that placeholders look up in a source, such as `TOKEN` for `{{env.TOKEN}}`.
    #[must_use]
    pub fn names_in(&self, source: ValueSource) -> BTreeSet<&str> {
        self.requests().flat_map(HttpRequest::pieces).filter_map(|piece| piece.name_in(source)).collect()
    }

    /// Whether a verdict can depend on the counts of its requests, because they have names or checks.
    #[must_use]
    pub fn is_counted(&self) -> bool {
        self.reads_bodies() || self.requests().any(|request| request.name.is_some())
    }

    /// Whether a request has `check`, `keep` or `next`, so that a body can be wrong.
    #[must_use]
    pub fn reads_bodies(&self) -> bool {
        self.requests().flat_map(HttpRequest::expressions).next().is_some()
    }
}

/// The users of an HTTP load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Users {
    /// So many, who have only a number.
    Count(u64),
    /// One for each row of this file.
    File(PathBuf),
}

/// The keys from 0 up to `count`, from which each request draws one.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Keys {
    /// How many there are, at least 1.
    pub count: u64,
    /// The exponent of Zipf's law: the chance of key `k` is in proportion to `1 / (k + 1)^skew`. With 0, all are equally likely.
    pub skew: f64,
}

impl Default for Keys {
    /// A thousand keys that are equally likely.
    fn default() -> Self {
        Self { count: 1_000, skew: 0.0 }
    }
}
