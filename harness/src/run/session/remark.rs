//! A note or a warning of a run. Code decides by its kind, and the text is only for the reader.

use serde::{Deserialize, Serialize};

/// A note or a warning.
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
    /// An expectation was not judged, because a step has failed.
    SkippedCheck,
    /// Some strikes of a fault have found nothing to strike.
    MissedAim,
    /// The command of the fault with this name has failed.
    FailedFault { name: String, why: String },
    /// One kind of operation only fails after the faults.
    HalfRecovered,
    /// A program was restarted.
    Restarted,
    /// A program may crash in a loop.
    MayLoop,
    /// Power cuts have lost nothing in real files.
    NotCut,
    /// Anything else.
    Other,
}

impl RemarkKind {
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
