//! Counts of all requests of a load. Unlike its figures, they include the warm-up and every trial, and they exist even if the
//! load has measured nothing.

use std::collections::BTreeMap;

use regatta_scenario::model::RequestCount;
use serde::{Deserialize, Serialize};

/// The totals of a load, by the name of the request. A request without a name has the empty name.
pub type RequestTotals = BTreeMap<String, RequestTotal>;

/// What has become of the requests with one name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RequestTotal {
    pub(super) sent: u64,
    pub(super) accepted: u64,
    /// The responses with an accepted status and a wrong body.
    pub wrong_bodies: u64,
    /// The first of those responses.
    pub first_wrong: Option<WrongBody>,
    /// Why the `check` has tested nothing in any accepted response, if that is so.
    pub vacuity: Option<String>,
    /// The responses in which `next` has found a link.
    #[serde(default)]
    pub links_followed: u64,
}

/// Why a body is wrong.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WrongBody {
    /// The expression, and how it has failed.
    pub why: String,
    /// A line for each value that the expression reads.
    pub values: Vec<String>,
}

impl RequestTotal {
    /// The bounds that hold for a node which has ended with its counts. An `integer` of SQL can take the upper bound.
    pub const UNKNOWN: Self = Self {
        sent: i32::MAX as u64,
        accepted: 0,
        wrong_bodies: 0,
        first_wrong: None,
        vacuity: None,
        links_followed: 0,
    };

    /// Adds the total of another node, or of another request with this name.
    pub fn add(&mut self, other: Self) {
        // One node that has tested something is enough.
        if self.accepted == 0 || other.accepted > 0 && other.vacuity.is_none() {
            self.vacuity = other.vacuity;
        }
        self.sent = (self.sent + other.sent).min(Self::UNKNOWN.sent);
        self.accepted += other.accepted;
        self.wrong_bodies += other.wrong_bodies;
        self.links_followed += other.links_followed;
        self.first_wrong = self.first_wrong.take().or(other.first_wrong);
    }

    /// One of its counts.
    pub const fn count(&self, count: RequestCount) -> u64 {
        match count {
            RequestCount::Accepted => self.accepted,
            RequestCount::Sent => self.sent,
        }
    }
}
