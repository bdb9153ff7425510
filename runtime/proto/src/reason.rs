//! Why a process ended.

use std::fmt;
use std::sync::Arc;

/// Why a process ended, as links and monitors report it.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum ExitReason {
    /// The process finished. Linked processes are not affected.
    Normal,
    /// Killed; the process could not trap this.
    Killed,
    /// Asked to end in an orderly way, for example by its supervisor.
    Shutdown,
    /// The connection to its node was lost. The process may still be running.
    NoConnection,
    /// There is no such process, or no longer.
    NoProc,
    /// The process panicked, with this text.
    Panic(Arc<str>),
    /// A reason defined by the program.
    Custom(Arc<[u8]>),
    /// Its node has denied the link or monitor. The process may be running, or may not exist.
    Denied,
}

impl ExitReason {
    /// Maximum length of a text or payload that is sent to another node, in bytes; longer ones are truncated.
    pub const PAYLOAD_BYTES_MAX: usize = 4096;

    /// A reason defined by the program, from text or bytes.
    #[must_use]
    pub fn custom(payload: impl AsRef<[u8]>) -> Self {
        Self::Custom(payload.as_ref().into())
    }

    /// The reason of a process that has lost a global or confirmed name: the custom reason `global name lost`.
    #[must_use]
    pub fn name_lost() -> Self {
        Self::custom(NAME_LOST)
    }

    /// Whether this is [`name_lost`](Self::name_lost).
    #[must_use]
    pub fn is_name_lost(&self) -> bool {
        matches!(self, Self::Custom(text) if **text == *NAME_LOST.as_bytes())
    }

    /// The length of its text or payload, in bytes.
    #[must_use]
    pub fn payload_len(&self) -> usize {
        match self {
            Self::Panic(text) => text.len(),
            Self::Custom(payload) => payload.len(),
            _ => 0,
        }
    }

    /// Cuts the text or payload to at most `max` bytes.
    pub(crate) fn truncate(&mut self, max: usize) {
        match self {
            Self::Panic(text) if text.len() > max => *text = text[..text.floor_char_boundary(max)].into(),
            Self::Custom(payload) if payload.len() > max => *payload = payload[..max].into(),
            _ => {}
        }
    }

    /// Whether the process ended as intended: [`Normal`](Self::Normal) or [`Shutdown`](Self::Shutdown).
    #[must_use]
    pub fn is_orderly(&self) -> bool {
        matches!(self, Self::Normal | Self::Shutdown)
    }
}

const NAME_LOST: &str = "global name lost";

/// As it would be derived, but with a payload as a byte string: panics and findings show this.
impl fmt::Debug for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Normal => "Normal",
            Self::Killed => "Killed",
            Self::Shutdown => "Shutdown",
            Self::NoConnection => "NoConnection",
            Self::NoProc => "NoProc",
            Self::Denied => "Denied",
            Self::Panic(text) => return f.debug_tuple("Panic").field(text).finish(),
            Self::Custom(payload) => return write!(f, "Custom(b\"{}\")", payload.escape_ascii()),
        })
    }
}

impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Normal => f.write_str("normal"),
            Self::Killed => f.write_str("killed"),
            Self::Shutdown => f.write_str("shutdown"),
            Self::NoConnection => f.write_str("no connection"),
            Self::NoProc => f.write_str("no process"),
            Self::Denied => f.write_str("denied"),
            Self::Panic(text) => write!(f, "panic: {}", text.escape_debug()),
            Self::Custom(payload) => {
                f.write_str("custom: ")?;
                payload.utf8_chunks().try_for_each(|part| {
                    write!(f, "{}{}", part.valid().escape_debug(), part.invalid().escape_ascii())
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_is_shown_as_text_where_it_is_text() {
        assert_eq!(format!("{:?}", ExitReason::custom(b"sold out\xff")), r#"Custom(b"sold out\xff")"#);
        let shown = |payload: &[u8]| ExitReason::custom(payload).to_string();
        assert_eq!(shown("Größe\u{1b}".as_bytes()), "custom: Größe\\u{1b}");
        assert_eq!(shown(b"a\xff"), "custom: a\\xff");
    }

    #[test]
    fn the_length_of_a_reason_counts_its_bytes_and_not_their_escapes() {
        let reason = ExitReason::custom(b"a\n\xff");
        assert_eq!((reason.to_string().as_str(), reason.payload_len()), ("custom: a\\n\\xff", 3));
        assert_eq!(ExitReason::Panic("ab".into()).payload_len(), 2);
    }
}
