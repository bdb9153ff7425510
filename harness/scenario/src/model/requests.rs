//! Loads whose requests go through a client: a function of the suite, or plain HTTP.

use std::time::Duration;

use serde_json::Value;

/// What stands for the drawn key in a path, a header or a body.
pub const KEY_PLACEHOLDER: &str = "{key}";
/// What stands for the number of the request there.
pub const NUMBER_PLACEHOLDER: &str = "{number}";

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
    /// The environment variables for which the texts have a placeholder, such as `TOKEN` for `{{env.TOKEN}}`.
    pub variables: Vec<String>,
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
