//! What the checks other than linearizability can find, and their report: each kind of anomaly with its cases.
//!
//! The harness makes the signature of a bug from the first words of a report, up to a bracket. Users keep signatures in their
//! files, so the names and their order must stay.

use std::collections::BTreeMap;
use std::fmt;

use crate::check::{Undecided, Verdict, without_answer};
use crate::history::History;
use crate::transactions::Cycle;
use crate::violation::{Explanation, Violation};

/// The cases of one anomaly that a short report shows.
const CASES_MAX: usize = 5;

/// A kind of violation. A report has them in this order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Anomaly {
    Lost,
    Doubled,
    NeverWritten,
    Refused,
    TooLow,
    TooHigh,
    WrongTotal,
    Overdrawn,
    AbortedRead,
    IntermediateRead,
    OwnAppends,
    TornAppends,
    IncompatibleOrders,
}

impl Anomaly {
    const fn name(self) -> &'static str {
        match self {
            Self::Lost => "lost elements",
            Self::Doubled => "doubled elements",
            Self::NeverWritten => "elements that were never written",
            Self::Refused => "elements whose add failed",
            Self::TooLow => "reads that are too low",
            Self::TooHigh => "reads that are too high",
            Self::WrongTotal => "wrong totals",
            Self::Overdrawn => "negative balances",
            Self::AbortedRead => "aborted reads (G1a)",
            Self::IntermediateRead => "intermediate reads (G1b)",
            Self::OwnAppends => "reads that contradict their own transaction (internal)",
            Self::TornAppends => "appends out of order",
            Self::IncompatibleOrders => "incompatible orders",
        }
    }
}

/// All that a check has found.
#[derive(Debug, Clone, Default)]
pub(crate) struct Anomalies {
    kinds: BTreeMap<Anomaly, Cases>,
    /// At most one, except that a write conflict has one for each of its cases.
    pub(crate) cycles: Vec<Cycle>,
    /// How to allow what was found, if a correct service can intend it.
    pub(crate) advice: Option<&'static str>,
}

#[derive(Debug, Clone, Default)]
struct Cases {
    count: usize,
    described: Vec<String>,
}

impl Anomalies {
    /// Counts a case, and describes it if it is among the first. One lost add makes all later reads of a counter wrong.
    pub(crate) fn add(&mut self, anomaly: Anomaly, describe: impl FnOnce() -> String) {
        let cases = self.kinds.entry(anomaly).or_default();
        cases.count += 1;
        if cases.count <= CASES_MAX {
            cases.described.push(describe());
        }
    }

    /// Adds a case that the full report lists, however many there are.
    pub(crate) fn add_listed(&mut self, anomaly: Anomaly, description: String) {
        let cases = self.kinds.entry(anomaly).or_default();
        cases.count += 1;
        cases.described.push(description);
    }

    /// Adds the cases of one key.
    pub(crate) fn merge(&mut self, key: &str, other: Self) {
        for (anomaly, Cases { count, described }) in other.kinds {
            let cases = self.kinds.entry(anomaly).or_default();
            cases.count += count;
            cases.described.extend(described.iter().map(|case| format!("on the key {key}, {case}")));
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.kinds.is_empty() && self.cycles.is_empty()
    }

    /// `None` if nothing was found.
    pub(crate) fn violation(self) -> Option<Verdict> {
        (!self.is_empty()).then(|| Verdict::Violation(Box::new(Violation(Explanation::Anomalies(self)))))
    }

    /// A history without anomalies passes only with evidence. `if_none` says what it lacks otherwise.
    pub(crate) fn verdict<I, O>(self, history: &History<I, O>, has_evidence: bool, if_none: &str) -> Verdict {
        match self.violation() {
            Some(violation) => violation,
            None if has_evidence => Verdict::Linearizable,
            None => Verdict::Unknown(
                without_answer(history).unwrap_or_else(|| Undecided::NoEvidence(if_none.to_owned())),
            ),
        }
    }
}

impl fmt::Display for Anomalies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (anomaly, Cases { count, described }) in &self.kinds {
            write!(f, "{separator}{}: {count}", anomaly.name())?;
            separator = "\n";

            let shown = if f.alternate() { described.len() } else { described.len().min(CASES_MAX) };
            described[..shown].iter().try_for_each(|case| write!(f, "\n  {case}"))?;
            if shown < *count {
                write!(f, "\n  and {} more", count - shown)?;
            }
        }
        for cycle in &self.cycles {
            write!(f, "{separator}{cycle}")?;
            separator = "\n";
        }
        self.advice.iter().try_for_each(|advice| write!(f, "\n{advice}"))
    }
}
