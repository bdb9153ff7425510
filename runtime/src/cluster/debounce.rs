//! Tells when polled files have changed and are at rest: a copy may be in progress.

/// What the files contained at the last poll, or why they could not be read.
pub(super) struct Debounce<T> {
    last: Option<Result<T, String>>,
    is_reported: bool,
}

impl<T: Clone + PartialEq> Debounce<T> {
    /// `in_use` is not reported.
    pub(super) fn new(in_use: Option<T>) -> Self {
        Self { last: in_use.map(Ok), is_reported: true }
    }

    /// Returns each change once, when two polls in a row agree.
    pub(super) fn poll<E: ToString>(&mut self, read: Result<T, E>) -> Option<Result<T, E>> {
        let seen = Some(read.as_ref().cloned().map_err(ToString::to_string));
        if seen != self.last {
            (self.last, self.is_reported) = (seen, false);
            return None;
        }
        (!std::mem::replace(&mut self.is_reported, true)).then_some(read)
    }
}
