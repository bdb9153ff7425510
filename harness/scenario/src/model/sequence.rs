//! The requests of an HTTP load: their order, their placeholders, and what becomes of their responses.

use std::sync::Arc;

use regatta_types::words;

use crate::condition::Condition;

/// Requests that are sent one after the other. A load counts them as one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Sequence {
    /// How often it is drawn, in proportion to the other sequences.
    pub weight: u64,
    /// Never empty.
    pub requests: Vec<HttpRequest>,
}

/// One request.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct HttpRequest {
    /// The name of its figures, which several requests may share. Only the single request of a load may have no name.
    pub name: Option<Arc<str>>,
    /// The method, such as `POST`.
    pub method: String,
    /// The whole path, with its query. If it begins with a value, that value is a link.
    pub path: Vec<RequestPiece>,
    /// Names and values, with the headers that all requests of the load have.
    pub headers: Vec<(String, Vec<RequestPiece>)>,
    /// The body, which may be empty.
    pub body: Vec<RequestPiece>,
    /// The statuses of an answer. When empty, those from 200 to 299.
    pub statuses: Vec<u16>,
    /// What must hold for a response with such a status.
    pub check: Option<Condition>,
    /// The values that later requests can use, by their names.
    pub keep: Vec<(String, Condition)>,
    /// The link to the next page. The request is sent again, to that link, for as long as there is one.
    pub next: Option<Condition>,
}

impl HttpRequest {
    /// Whether a response with this status is an answer.
    #[must_use]
    pub fn accepts(&self, status: u16) -> bool {
        if self.statuses.is_empty() { (200..300).contains(&status) } else { self.statuses.contains(&status) }
    }

    /// The pieces of its path, its body and its headers.
    pub fn pieces(&self) -> impl Iterator<Item = &RequestPiece> {
        self.path.iter().chain(&self.body).chain(self.headers.iter().flat_map(|(_, value)| value))
    }

    /// The expressions that read its response.
    pub fn expressions(&self) -> impl Iterator<Item = &Condition> {
        self.check.iter().chain(self.keep.iter().map(|(_, value)| value)).chain(&self.next)
    }
}

/// A part of a path, a header or a body.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestPiece {
    /// This text.
    Text(String),
    /// `{{key}}`.
    Key,
    /// `{{number}}`.
    Number,
    /// A placeholder such as `{{row.price}}`.
    Value(ValueSource, String),
}

impl RequestPiece {
    /// The name of its value, if the value comes from this source.
    #[must_use]
    pub fn name_in(&self, source: ValueSource) -> Option<&str> {
        match self {
            Self::Value(own, name) if *own == source => Some(name),
            _ => None,
        }
    }
}

words! {
    /// Where the value of a placeholder comes from.
    pub enum ValueSource {
        /// The environment of the node that sends.
        Environment = "env",
        /// The user for whom the request is sent.
        User = "user",
        /// A row of the load's data file.
        Row = "row",
        /// An earlier response of the sequence, or of the user's login.
        Kept = "kept",
    }
}

words! {
    /// What an audit can know about the requests with one name. Both counts include the warm-up.
    pub enum RequestCount {
        /// The requests that got an accepted status, and so must have taken effect.
        Accepted = "accepted",
        /// The requests that may have reached the server.
        Sent = "sent",
    }
}
