//! Collects the mistakes in a file: reading goes on after the first, so that one check reports many.

use std::cell::{Cell, RefCell};

use crate::diagnostic::{Diagnostic, Lines, Problem};

/// The most mistakes that are reported for one file. Reading ends at the next one.
pub const MISTAKES_MAX: usize = 100;

/// The mistakes found in a file so far. One that occurs in several matrix cells counts once.
#[derive(Debug, Default)]
pub(crate) struct Problems {
    kept: RefCell<Vec<Problem>>,
    is_full: Cell<bool>,
}

impl Problems {
    pub(crate) fn report(&self, mut problem: Problem) {
        if self.is_full() {
            return;
        }
        shorten(&mut problem.message);
        problem.help.iter_mut().for_each(shorten);

        let mut kept = self.kept.borrow_mut();
        if kept.iter().any(|known| known.span == problem.span && known.message == problem.message) {
            return;
        }
        if kept.len() < MISTAKES_MAX {
            kept.push(problem);
        } else {
            self.is_full.set(true);
        }
    }

    /// Takes over the mistakes of `other`.
    pub(crate) fn append(&self, other: Self) {
        other.kept.take().into_iter().for_each(|problem| self.report(problem));
        self.is_full.set(self.is_full() || other.is_full());
    }

    pub(crate) fn into_vec(self) -> Vec<Problem> {
        self.kept.into_inner()
    }

    pub(crate) fn count(&self) -> usize {
        self.kept.borrow().len()
    }

    /// Whether there are more than [`MISTAKES_MAX`], so that it is no use to look for others.
    pub(crate) const fn is_full(&self) -> bool {
        self.is_full.get()
    }

    /// The mistakes in file order, and a last one that says so if there are more.
    pub(crate) fn into_diagnostics(self, file: &str, lines: &Lines<'_>) -> Vec<Diagnostic> {
        let mut problems = self.kept.take();
        problems.sort_by_key(|problem| problem.span.start);

        let more = format!("only the first {MISTAKES_MAX} findings are shown; correct them and check again");
        let more = self.is_full().then(|| Diagnostic::whole_file(file, more));
        problems.into_iter().map(|problem| lines.diagnostic(file, problem)).chain(more).collect()
    }
}

/// Cuts the middle out of a message that quotes a very long name.
fn shorten(text: &mut String) {
    if text.len() > 2 * TEXT_END_BYTES {
        let head = &text[..text.floor_char_boundary(TEXT_END_BYTES)];
        let tail = &text[text.floor_char_boundary(text.len() - TEXT_END_BYTES)..];
        *text = format!("{head}…{tail}");
    }
}

/// How much of each end of a long message is kept.
const TEXT_END_BYTES: usize = 500;
