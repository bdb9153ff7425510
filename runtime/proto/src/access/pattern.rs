//! Names with wildcards.

use std::collections::BTreeSet;
use std::ops::Bound;

use crate::id::Name;

/// Names of one process that are compared with one pattern. This bounds the work that a signal to a pid causes.
const NAMES_MAX: usize = 64;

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

    /// Whether it matches one of the first [`NAMES_MAX`] names that start like it.
    pub(super) fn matches_one_of(&self, names: &BTreeSet<Name>) -> bool {
        let from_start =
            names.range::<str, _>((Bound::Included(&*self.start), Bound::Unbounded)).map(Name::as_str);
        from_start
            .take_while(|name| name.starts_with(&*self.start))
            .take(NAMES_MAX)
            .any(|name| self.matches(name))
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
