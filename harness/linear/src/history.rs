//! What clients asked and what they were told, in order of time.

use std::fmt;
use std::time::Duration;

use crate::violation::short_name;

/// The position of an answer that never came.
pub(crate) const NEVER: usize = usize::MAX;

/// The operations of all clients. The order of the calls to its methods is the order in which things happened.
///
/// An operation that is never ended may have taken effect at any time after its invocation, or never.
#[derive(Debug, Clone)]
pub struct History<I, O> {
    /// In order of invocation.
    pub(crate) operations: Vec<Operation<I, O>>,
    events: usize,
    now: Option<Stamp>,
}

/// An operation of one [`History`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OperationId(usize);

/// How explanations name a moment. It has no effect on the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stamp {
    /// The number of the event, from 1. This is the default.
    Event(usize),
    /// The time since some start.
    Time(Duration),
    /// The line of a file.
    Line(usize),
}

#[derive(Debug, Clone)]
pub(crate) struct Operation<I, O> {
    pub(crate) client: String,
    pub(crate) input: I,
    pub(crate) invoked: Moment,
    pub(crate) ended: Option<(Moment, End<O>)>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    /// Orders all invocations and ends. No two have the same.
    pub(crate) position: usize,
    pub(crate) stamp: Stamp,
}

#[derive(Debug, Clone)]
pub(crate) enum End<O> {
    Answered(O),
    /// It certainly had no effect, for this reason.
    Failed(String),
    /// The client stopped waiting, for this reason.
    GivenUp(String),
}

impl<I, O> History<I, O> {
    /// A history without operations.
    #[must_use]
    pub const fn new() -> Self {
        Self { operations: Vec::new(), events: 0, now: None }
    }

    /// Names the moment of the events that follow.
    pub const fn at(&mut self, stamp: Stamp) -> &mut Self {
        self.now = Some(stamp);
        self
    }

    /// A client starts an operation.
    pub fn invoke(&mut self, client: impl Into<String>, input: I) -> OperationId {
        let invoked = self.next_moment();
        self.operations.push(Operation { client: client.into(), input, invoked, ended: None });
        OperationId(self.operations.len() - 1)
    }

    /// The operation has taken effect, and this is its answer.
    pub fn answer(&mut self, operation: OperationId, output: O) {
        self.end(operation, End::Answered(output));
    }

    /// The operation has had no effect, and never will.
    pub fn fail(&mut self, operation: OperationId, reason: impl Into<String>) {
        self.end(operation, End::Failed(reason.into()));
    }

    /// The client stops waiting. The operation may have taken effect, or may still do so.
    pub fn give_up(&mut self, operation: OperationId, reason: impl Into<String>) {
        self.end(operation, End::GivenUp(reason.into()));
    }

    /// How many operations were invoked.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.operations.len()
    }

    /// How many of them have an answer.
    #[must_use]
    pub fn answered(&self) -> usize {
        self.operations.iter().filter(|operation| operation.output().is_some()).count()
    }

    /// How many have ended, with an answer or without.
    #[must_use]
    pub fn ended(&self) -> usize {
        self.operations.iter().filter(|operation| operation.ended.is_some()).count()
    }

    /// Whether no operation was invoked.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// The invocations and answers in order of time, each with the index of its operation. Failed operations are left out.
    pub(crate) fn in_order(&self) -> impl Iterator<Item = (usize, Option<&O>)> {
        let mut events = vec![None; self.events + 1];
        for (index, operation) in self.operations.iter().enumerate().filter(|(_, it)| !it.has_failed()) {
            events[operation.invoked.position] = Some((index, None));
            if let Some((moment, output)) = operation.answer() {
                events[moment.position] = Some((index, Some(output)));
            }
        }
        events.into_iter().flatten()
    }

    fn end(&mut self, operation: OperationId, end: End<O>) {
        self.operations[operation.0].ended = Some((self.next_moment(), end));
    }

    fn next_moment(&mut self) -> Moment {
        self.events += 1;
        Moment { position: self.events, stamp: self.now.unwrap_or(Stamp::Event(self.events)) }
    }
}

impl<I, O> Default for History<I, O> {
    fn default() -> Self {
        Self::new()
    }
}

impl<I, O> Operation<I, O> {
    /// The answer, and when it arrived.
    pub(crate) const fn answer(&self) -> Option<(Moment, &O)> {
        match &self.ended {
            Some((moment, End::Answered(output))) => Some((*moment, output)),
            _ => None,
        }
    }

    /// The position of the answer, or [`NEVER`].
    pub(crate) fn answered_at(&self) -> usize {
        self.answer().map_or(NEVER, |(moment, _)| moment.position)
    }

    /// Its client and its time, by which a sentence names it.
    pub(crate) fn who(&self) -> String {
        format!("{} ({})", short_name(&self.client), self.span())
    }

    /// When it was invoked, and when its result was known.
    pub(crate) fn span(&self) -> String {
        match &self.ended {
            Some((end, End::Answered(_) | End::Failed(_))) => {
                format!("{} to {}", self.invoked.stamp, end.stamp)
            }
            _ => format!("from {}, unanswered", self.invoked.stamp),
        }
    }

    pub(crate) fn output(&self) -> Option<&O> {
        self.answer().map(|(_, output)| output)
    }

    pub(crate) const fn has_failed(&self) -> bool {
        matches!(self.ended, Some((_, End::Failed(_))))
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Event(number) => write!(f, "event {number}"),
            Self::Time(time) => write!(f, "{:.3} s", time.as_secs_f64()),
            Self::Line(number) => write!(f, "line {number}"),
        }
    }
}
