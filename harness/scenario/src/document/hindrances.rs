//! What the load generator itself did to requests.

use super::failures::Failures;

/// The requests that the generator held back or sent to another node, counted by kind. They need not be lost, but their
/// response times describe the generator as well as the service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Hindrances(Failures);

impl Hindrances {
    /// Counts one request. Kinds are bounded as in [`Failures::add`].
    pub fn add(&mut self, kind: &str) {
        self.0.add(kind, 1);
    }

    /// Counts several of one kind.
    pub fn add_many(&mut self, kind: &str, count: u64) {
        self.0.add(kind, count);
    }

    /// Adds the counts of another sender or trial.
    pub fn add_all(&mut self, other: &Self) {
        self.0.add_all(&other.0);
    }

    /// Gives each kind another wording.
    pub fn reword(&mut self, change: impl Fn(&str) -> String) {
        self.0.reword(change);
    }

    /// Each kind with its count, the most frequent first.
    #[must_use]
    pub fn by_count(&self) -> Vec<(&str, u64)> {
        self.0.by_count()
    }

    pub(super) fn by_kind(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.by_kind()
    }
}
