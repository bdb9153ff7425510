//! What went wrong in a run.
//!
//! Code decides by a finding's [`Subject`], [`Kind`] and time. The texts are only for the reader, so they can be reworded freely.

mod kind;
mod subject;

use std::time::Duration;

use serde::{Deserialize, Serialize};

pub use kind::{Breach, Ending, Flaw, Kind, Limit, Panic, Position};
pub use subject::Subject;

use super::Outcome;

/// Something that went wrong in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// The outcome that it gives the run.
    pub outcome: Outcome,
    /// The line of the file, if it is about one.
    pub line: Option<usize>,
    /// The name of its subject.
    pub what: String,
    /// What happened.
    pub message: String,
    /// The values that explain it, on several lines.
    pub values: Option<String>,
    /// What it is about: a step, an expectation, a load.
    #[serde(default)]
    pub subject: Subject,
    /// When it occurred, in seconds since the run's start. A check of the whole history, for example, has no such time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub at_s: Option<f64>,
    /// Whether the harness itself could not keep up with a load, as on a busy machine. The gate repeats such a run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub harness_was_late: bool,
    /// How the failure shows. This may hold secrets, so no document stores it.
    #[serde(skip)]
    pub kind: Kind,
    /// How many bytes at the start of `values` are the harness's own words. The rest may be text from outside.
    #[serde(skip)]
    pub lead_bytes: usize,
}

impl Finding {
    /// A finding without a line, values or a time. Its kind is [`Kind::Other`].
    pub fn new(outcome: Outcome, subject: Subject, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            outcome,
            line: None,
            what: subject.to_string(),
            kind: Kind::Other(message.clone()),
            message,
            values: None,
            subject,
            at_s: None,
            harness_was_late: false,
            lead_bytes: 0,
        }
    }

    /// A finding that fails the run.
    pub fn failure(subject: Subject, kind: Kind, message: impl Into<String>) -> Self {
        let at_s = kind.time().as_ref().map(Duration::as_secs_f64);
        Self { kind, at_s, ..Self::new(Outcome::Fail, subject, message) }
    }

    /// The same finding about another subject.
    #[must_use]
    pub fn about(self, subject: Subject) -> Self {
        Self { what: subject.to_string(), subject, ..self }
    }

    /// Sets the time, and values that say when and where it occurred: `lead`, and then the `details` from outside.
    #[must_use]
    pub fn occurred(self, at: Duration, lead: &str, details: &str) -> Self {
        let colon = if details.is_empty() { "" } else { ": " };
        let values = Some(format!("{lead}{colon}{details}"));
        Self { at_s: Some(at.as_secs_f64()), values, lead_bytes: lead.len(), ..self }
    }

    /// Adds a line below the values.
    pub fn add_context(&mut self, line: &str) {
        self.values = Some(match &self.values {
            Some(values) => format!("{}\n{line}", values.trim_end()),
            None => line.to_owned(),
        });
    }

    /// Whether it shows that two simulations with one seed have differed.
    #[must_use]
    pub const fn is_about_repeating(&self) -> bool {
        matches!((&self.subject, &self.kind), (Subject::Digest, _) | (_, Kind::Limit(Limit::Divergence)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_of_a_kind_is_neither_stored_nor_printed() {
        let found = Finding::failure(Subject::Exit, Kind::Error("hunter2".to_owned()), "it has ended");
        let stored = serde_json::to_string(&found).expect("JSON");
        assert!(!format!("{stored} {found:?}").contains("hunter2"), "{stored} {found:?}");
    }

    #[test]
    fn a_stored_finding_opens_without_a_subject_and_with_one_of_a_later_release() {
        for subject in ["", r#", "subject": { "type": "weather", "id": "rain" }"#] {
            let text = format!(r#"{{ "outcome": "fail", "what": "calm", "message": "why"{subject} }}"#);
            let found: Finding = serde_json::from_str(&text).expect("it opens");
            assert_eq!((found.subject, &*found.what), (Subject::Unknown, "calm"));
        }
    }
}
