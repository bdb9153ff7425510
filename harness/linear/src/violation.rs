//! Why a history is refused. If it is not linearizable: the operations around the first answer that no order explains.

use std::fmt::{self, Debug};

use regatta_text::{name_text, plural};

use crate::anomaly::Anomalies;
use crate::check::Verdict;
use crate::history::{Moment, Operation};
use crate::model::Model;
use crate::models::Refutation;
use crate::search::DeadEnd;
use crate::{diagram, timeline};

/// Operations at the end of the longest order that are kept.
const ORDERED_MAX: usize = 12;
/// Open operations that are kept; as many unanswered ones are.
const OTHERS_MAX: usize = 6;
/// Operations of each kind that the text shows.
const LINES_MAX: usize = 3;
const STATES_MAX: usize = 4;
/// Characters of an input, an output or a state.
const CHARACTERS_MAX: usize = 72;

/// What is wrong with a history. It is displayed in a few lines; `{:#}` lists all wrong elements of a [`Set`](crate::Set).
#[derive(Debug, Clone)]
pub struct Violation(pub(crate) Explanation);

#[derive(Debug, Clone)]
pub(crate) enum Explanation {
    NoOrder(Box<NoOrder>),
    Anomalies(Anomalies),
}

/// How a report shows the operations and the states of a model.
pub(crate) struct Wording<'a, M: Model> {
    pub(crate) operation: Show<'a, Operation<M::Input, M::Output>>,
    pub(crate) state: Show<'a, M::State>,
}

type Show<'a, T> = &'a dyn Fn(&T) -> String;

/// An answer that no order explains, and the operations around it.
#[derive(Debug, Clone)]
pub(crate) struct NoOrder {
    pub(crate) key: Option<String>,
    pub(crate) unexplained: Row,
    /// The end of the longest order.
    pub(crate) ordered: Vec<Row>,
    /// The operations that the order could go on with.
    pub(crate) others: Vec<Row>,
    /// The length of that order.
    pub(crate) length: usize,
    /// The states in which the unexplained operation was tried, or why no state fits it.
    pub(crate) reason: String,
    /// The operation that the reason leads up to.
    pub(crate) witness: Option<Row>,
}

/// An operation as text.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) client: String,
    /// Its input and output.
    pub(crate) text: String,
    span: String,
    pub(crate) invoked: Moment,
    pub(crate) answered: Option<Moment>,
    /// The state after it, if it is in the order.
    pub(crate) state: Option<String>,
}

impl Violation {
    /// The violation as an SVG document: a timeline of the operations, or a cycle of transactions. Other anomalies are listed.
    #[must_use]
    pub fn timeline(&self) -> String {
        match &self.0 {
            Explanation::NoOrder(no_order) => timeline::svg(no_order),
            Explanation::Anomalies(anomalies) => diagram::svg(anomalies),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Explanation::NoOrder(no_order) => fmt::Display::fmt(no_order, f),
            Explanation::Anomalies(anomalies) => fmt::Display::fmt(anomalies, f),
        }
    }
}

impl NoOrder {
    pub(crate) fn searched<M: Model>(
        key: Option<String>,
        operations: &[&Operation<M::Input, M::Output>],
        dead_end: &DeadEnd<M::State>,
        wording: &Wording<'_, M>,
    ) -> Self {
        let DeadEnd { order, open, unused, states } = dead_end;
        let row = |index: &usize| Row::new(operations[*index], wording);
        let ordered = order[order.len().saturating_sub(ORDERED_MAX)..].iter();
        let ordered = ordered.map(|(index, state)| Row { state: Some((wording.state)(state)), ..row(index) });
        let others = open[1..].iter().take(OTHERS_MAX).chain(unused.iter().take(OTHERS_MAX));

        let mut listed: Vec<String> = states.iter().take(STATES_MAX).map(wording.state).collect();
        if states.len() > STATES_MAX {
            listed.push(format!("and {} more", states.len() - STATES_MAX));
        }
        Self {
            key: key.as_deref().map(short_name),
            unexplained: row(&open[0]),
            ordered: ordered.collect(),
            others: others.map(row).collect(),
            length: order.len(),
            reason: format!("the states in which it was tried: {}", listed.join(", ")),
            witness: None,
        }
    }

    pub(crate) fn refuted<M: Model>(
        key: Option<String>,
        operations: &[&Operation<M::Input, M::Output>],
        refutation: &Refutation,
        wording: &Wording<'_, M>,
    ) -> Self {
        let row = |index: usize| Row::new(operations[index], wording);
        Self {
            key: key.as_deref().map(short_name),
            unexplained: row(refutation.unexplained),
            ordered: Vec::new(),
            others: Vec::new(),
            length: 0,
            reason: refutation.reason.to_owned(),
            witness: refutation.witness.map(row),
        }
    }

    pub(crate) fn verdict(self) -> Verdict {
        Verdict::Violation(Box::new(Violation(Explanation::NoOrder(Box::new(self)))))
    }
}

impl fmt::Display for NoOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no order of the operations")?;
        self.key.iter().try_for_each(|key| write!(f, " on the key {key}"))?;
        write!(f, " explains\n  {}\n{}", self.unexplained, self.reason)?;
        self.witness.iter().try_for_each(|row| write!(f, "\n  {row}"))?;

        if !self.ordered.is_empty() {
            write!(f, "\nan order of {} gets that far, and ends with", plural(self.length, "operation"))?;
        }
        for row in &self.ordered[self.ordered.len().saturating_sub(LINES_MAX)..] {
            write!(f, "\n  {row}")?;
        }

        if !self.others.is_empty() {
            write!(f, "\nit does not help to add operations that overlap, such as")?;
        }
        self.others.iter().take(LINES_MAX).try_for_each(|row| write!(f, "\n  {row}"))
    }
}

impl Row {
    pub(crate) fn new<M: Model>(
        operation: &Operation<M::Input, M::Output>,
        wording: &Wording<'_, M>,
    ) -> Self {
        Self {
            client: short_name(&operation.client),
            text: (wording.operation)(operation),
            span: operation.span(),
            invoked: operation.invoked,
            answered: operation.answer().map(|(moment, _)| moment),
            state: None,
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}  ({})", self.client, self.text, self.span)
    }
}

/// A value as printable text.
pub(crate) fn whole(value: &impl Debug) -> String {
    name_text(format!("{value:?}"))
}

pub(crate) fn short(value: &impl Debug) -> String {
    shortened(&whole(value), CHARACTERS_MAX)
}

pub(crate) fn short_name(name: &str) -> String {
    shortened(&name_text(name), CHARACTERS_MAX)
}

/// The text without its middle if it is too long. Values that grow differ at their ends.
pub(crate) fn shortened(text: &str, characters_max: usize) -> String {
    let count = text.chars().count();
    if count <= characters_max {
        return text.to_owned();
    }

    let head = characters_max / 3;
    let tail = characters_max - head - 1;
    text.chars().take(head).chain(['…']).chain(text.chars().skip(count - tail)).collect()
}
