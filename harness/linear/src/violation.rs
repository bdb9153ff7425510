//! Why a history is not linearizable: the operations around the first answer that no order explains.

use std::fmt::{self, Debug};

use regatta_text::{name_text, plural};

use crate::history::{Moment, Operation};
use crate::search::DeadEnd;
use crate::timeline;

/// Operations at the end of the longest order that are kept.
const ORDERED_MAX: usize = 12;
/// Open operations that are kept; as many unanswered ones are.
const OTHERS_MAX: usize = 6;
/// Operations of each kind that the text shows.
const LINES_MAX: usize = 3;
const STATES_MAX: usize = 4;
/// Characters of an input, an output or a state.
const CHARACTERS_MAX: usize = 72;

/// The first answer that no order explains, and the operations around it. It is displayed in a few lines.
#[derive(Debug, Clone)]
pub struct Violation {
    pub(crate) key: Option<String>,
    pub(crate) unexplained: Row,
    /// The end of the longest order.
    pub(crate) ordered: Vec<Row>,
    /// The operations that the order could go on with.
    pub(crate) others: Vec<Row>,
    /// The length of that order.
    pub(crate) length: usize,
    /// The states in which the unexplained operation was tried, as a list.
    pub(crate) states: String,
}

/// An operation as text.
#[derive(Debug, Clone)]
pub(crate) struct Row {
    pub(crate) client: String,
    /// Its input and output.
    pub(crate) text: String,
    pub(crate) invoked: Moment,
    pub(crate) answered: Option<Moment>,
    /// The state after it, if it is in the order.
    pub(crate) state: Option<String>,
}

impl Violation {
    pub(crate) fn new<I: Debug, O: Debug, S: Debug>(
        key: Option<String>,
        operations: &[&Operation<I, O>],
        dead_end: &DeadEnd<S>,
    ) -> Self {
        let DeadEnd { order, open, unused, states } = dead_end;
        let row = |index: &usize| Row::new(operations[*index]);
        let ordered = order[order.len().saturating_sub(ORDERED_MAX)..].iter();
        let ordered = ordered.map(|(index, state)| Row { state: Some(short(state)), ..row(index) });
        let others = open[1..].iter().take(OTHERS_MAX).chain(unused.iter().take(OTHERS_MAX));

        let mut listed: Vec<String> = states.iter().take(STATES_MAX).map(short).collect();
        if states.len() > STATES_MAX {
            listed.push(format!("and {} more", states.len() - STATES_MAX));
        }
        Self {
            key: key.map(|key| shortened(&name_text(key), CHARACTERS_MAX)),
            unexplained: row(&open[0]),
            ordered: ordered.collect(),
            others: others.map(row).collect(),
            length: order.len(),
            states: listed.join(", "),
        }
    }

    /// The operations as a timeline: an SVG document.
    #[must_use]
    pub fn timeline(&self) -> String {
        timeline::svg(self)
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "no order of the operations")?;
        self.key.iter().try_for_each(|key| write!(f, " on the key {key}"))?;
        write!(f, " explains\n  {}\nthe states in which it was tried: {}", self.unexplained, self.states)?;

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
    pub(crate) fn new<I: Debug, O: Debug>(operation: &Operation<I, O>) -> Self {
        let output = operation.output().map_or_else(|| "?".to_owned(), short);
        Self {
            client: shortened(&name_text(&operation.client), CHARACTERS_MAX),
            text: format!("{} → {output}", short(&operation.input)),
            invoked: operation.invoked,
            answered: operation.answer().map(|(moment, _)| moment),
            state: None,
        }
    }

    /// When it was invoked and answered.
    pub(crate) fn span(&self) -> String {
        match self.answered {
            Some(answered) => format!("{} to {}", self.invoked.stamp, answered.stamp),
            None => format!("from {}, unanswered", self.invoked.stamp),
        }
    }
}

impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}  ({})", self.client, self.text, self.span())
    }
}

fn short(value: &impl Debug) -> String {
    shortened(&name_text(format!("{value:?}")), CHARACTERS_MAX)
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
