//! Names with wildcards.

/// A name in which `*` stands for any text, including none and including `/`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Pattern {
    /// The text before the first `*`.
    start: Box<str>,
    /// The text after each `*`.
    parts: Vec<Box<str>>,
}

impl Pattern {
    pub(super) fn new(text: &str) -> Self {
        let mut parts = text.split('*').map(Box::from);
        Self { start: parts.next().unwrap_or_default(), parts: parts.collect() }
    }

    /// Whether it matches every name.
    pub(super) fn is_any(&self) -> bool {
        !self.parts.is_empty() && self.matches("")
    }

    /// Takes linear time: the leftmost place of each part is never a wrong choice.
    #[inline]
    pub(super) fn matches(&self, name: &str) -> bool {
        let Some((end, middle)) = self.parts.split_last() else { return *self.start == *name };
        let Some(rest) = name.strip_prefix(&*self.start) else { return false };
        let rest = middle.iter().try_fold(rest, |rest, part| Some(rest.split_once(&**part)?.1));
        rest.is_some_and(|rest| end.is_empty() || rest.ends_with(&**end))
    }
}

pub(super) fn any_matches(patterns: &[Pattern], name: &str) -> bool {
    patterns.iter().any(|pattern| pattern.matches(name))
}
