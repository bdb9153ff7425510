//! A note of a run. Code decides by its kind, and the text is only for the reader.

use serde::{Deserialize, Serialize};

/// Part of the evidence of a run that passes, or a likely cause of a failure.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remark {
    pub(crate) kind: RemarkKind,
    pub(crate) text: String,
}

/// What a remark is about, as far as `explore` treats remarks differently.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RemarkKind {
    /// A step has failed, and the file tolerates that.
    ToleratedStep,
    /// An expectation was not judged, and the file tolerates that.
    SkippedCheck,
    /// Some strikes of a fault have found nothing to strike.
    MissedAim,
    /// The command of the fault with this name has failed.
    FailedFault { name: String, why: String },
    /// Something else was not tested, which only the file's `tolerate` with this word allows.
    Untested(String),
    /// A program was restarted.
    Restarted,
    /// Power cuts have lost nothing in real files.
    NotCut,
    /// Anything else.
    Other,
}

impl RemarkKind {
    /// Random faults do this to any service: steps fail, and strikes find no node.
    pub(crate) const fn is_usual_under_faults(&self) -> bool {
        matches!(self, Self::ToleratedStep | Self::SkippedCheck | Self::MissedAim)
    }

    pub(crate) const fn saying(self, text: String) -> Remark {
        Remark { kind: self, text }
    }
}

impl From<String> for Remark {
    fn from(text: String) -> Self {
        RemarkKind::Other.saying(text)
    }
}

impl From<&str> for Remark {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}
