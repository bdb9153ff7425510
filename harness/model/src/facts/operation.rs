//! One operation: who did what and when, and with which result.

use regatta::Pid;

use super::time::{MS, NEVER, Span, TIMER_SLACK};
use crate::trace::{Act, Answer, Failure, OpId, Target};

pub(crate) struct Op {
    pub(crate) id: OpId,
    pub(crate) by: Pid,
    pub(crate) act: Act,
    pub(crate) target: Option<Target>,
    /// Until [`NEVER`] if it has not returned.
    pub(crate) span: Span,
    pub(crate) answer: Option<Answer>,
}

impl Op {
    pub(crate) const fn has_returned(&self) -> bool {
        self.span.until != NEVER
    }

    /// While it keeps its process from reading its mailbox.
    pub(crate) fn busy(&self) -> Span {
        match self.act {
            Act::Ignore { ms } => {
                Span::new(self.span.from, self.span.from + ms.saturating_mul(MS).min(NEVER) + TIMER_SLACK)
            }
            _ => self.span,
        }
    }

    pub(crate) const fn failure(&self) -> Option<&Failure> {
        match &self.answer {
            Some(Answer::Failed { failure, .. }) => Some(failure),
            _ => None,
        }
    }

    pub(crate) const fn has_succeeded(&self) -> bool {
        !matches!(self.answer, None | Some(Answer::Failed { .. } | Answer::Flag(false)))
    }

    /// Whether its error says that it had no effect.
    pub(crate) const fn was_refused(&self) -> bool {
        matches!(self.answer, Some(Answer::Failed { uncertain: false, .. }))
    }

    /// The process that it was aimed at by pid.
    pub(crate) const fn other(&self) -> Option<Pid> {
        match self.target {
            Some(Target::Pid(pid)) => Some(pid),
            _ => None,
        }
    }

    /// The word behind `do` in the file.
    pub(super) fn verb(&self) -> String {
        let written = serde_json::to_value(&self.act).unwrap_or_default();
        let word = |key: &str| written[key].as_str().unwrap_or_default().to_owned();
        match word("how").as_str() {
            "" | "plain" => format!("`{}`", word("do")),
            how => format!("{how} `{}`", word("do")),
        }
    }
}
