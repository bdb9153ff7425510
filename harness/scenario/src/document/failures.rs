//! Why requests were lost, by kind.

use std::collections::BTreeMap;
use std::fmt;

/// The lost requests of a load, counted by their kind, such as `status 503` or `timeout`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failures(BTreeMap<String, u64>);

impl Failures {
    /// Counts failures of one kind. Its first 100 characters count, as one line. After 16 kinds, each further one is `other`.
    pub fn add(&mut self, kind: &str, count: u64) {
        if count == 0 {
            return;
        }
        let is_cut = kind.chars().nth(CHARACTERS_MAX).is_some();
        let line = kind.chars().take(CHARACTERS_MAX).map(|it| if it.is_control() { ' ' } else { it });
        let mut kind: String = line.collect();
        if is_cut {
            // The search for secrets needs the mark.
            kind.pop();
            kind.push('…');
        }
        if self.0.len() >= KINDS_MAX && !self.0.contains_key(&kind) {
            OTHER.clone_into(&mut kind);
        }

        let sum = self.0.entry(kind).or_default();
        *sum = sum.saturating_add(count);
    }

    /// Adds those of another sender or trial.
    pub fn add_all(&mut self, other: &Self) {
        for (kind, count) in &other.0 {
            self.add(kind, *count);
        }
    }

    /// Gives each kind another wording.
    pub fn reword(&mut self, change: impl Fn(&str) -> String) {
        for (kind, count) in std::mem::take(&mut self.0) {
            self.add(&change(&kind), count);
        }
    }

    /// Each kind with its count, the most frequent first.
    #[must_use]
    pub fn by_count(&self) -> Vec<(&str, u64)> {
        let mut kinds: Vec<_> = self.by_kind().collect();
        kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        kinds
    }

    /// The failures of all kinds.
    #[must_use]
    pub fn total(&self) -> u64 {
        self.0.values().fold(0, |sum, count| sum.saturating_add(*count))
    }

    pub(super) fn by_kind(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(kind, count)| (kind.as_str(), *count))
    }
}

/// As `120 × status 503, 4 × timeout`.
impl fmt::Display for Failures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds: Vec<_> = self.by_count().iter().map(|(kind, count)| format!("{count} × {kind}")).collect();
        f.write_str(&kinds.join(", "))
    }
}

/// An error with a key or an address in its text would otherwise make a kind of each request.
const KINDS_MAX: usize = 16;
const OTHER: &str = "other";
/// A kind fits into a line of a report.
const CHARACTERS_MAX: usize = 100;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_are_shown_on_one_line_and_the_most_frequent_first() {
        let mut failures = Failures::default();
        failures.add("timeout", 2);
        failures.add("no, thanks\n#Failed=9,forged", 5);

        assert_eq!(failures.to_string(), "5 × no, thanks #Failed=9,forged, 2 × timeout");
    }

    #[test]
    fn kinds_are_bounded_and_no_failure_is_left_out() {
        let mut failures = Failures::default();
        (0..100).for_each(|key| failures.add(&format!("key {key} is missing"), 1));

        assert_eq!((failures.by_count().len(), failures.total()), (KINDS_MAX + 1, 100));
    }
}
