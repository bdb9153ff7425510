//! Which parts of a condition have had a value, over the observations of a run.
//!
//! A condition without a value does not hold, and that is what `never` asks for. So `never` could pass without having
//! looked: `steps.ask.outcome == 'ok' && steps.ask.reply.cuont > 3` is false before the step, and has no value after it.

use std::collections::BTreeMap;
use std::ops::Range;

use super::budget::STEPS_MAX;
use super::datum::Datum;
use super::evaluate::{Failure, Scope};
use super::expression::{Expression, text_of};
use super::{Condition, ConditionError, Observation};

/// What the evaluations of one condition have shown.
#[derive(Debug, Clone, Default)]
pub(crate) struct Coverage {
    /// By the id of a part.
    seen: Vec<Seen>,
    /// The parts that have left the condition without a value, by their ids, with their places in the source.
    lacking: BTreeMap<usize, Range<usize>>,
}

/// The values that one part has had.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Seen {
    Nothing,
    /// Only empty lists and maps.
    Empty,
    Value,
}

impl Seen {
    pub(super) fn add(&mut self, value: &Datum) {
        *self = match value {
            _ if *self == Self::Value => return,
            Datum::List(list) if list.len() == 0 => Self::Empty,
            Datum::Map(map) if map.len() == 0 => Self::Empty,
            _ => Self::Value,
        };
    }
}

impl Coverage {
    pub(super) fn seen(&self, part: &Expression) -> Seen {
        self.seen.get(part.id).copied().unwrap_or(Seen::Nothing)
    }

    /// As [`Condition::evaluate`].
    pub(crate) fn evaluate(
        &mut self,
        condition: &Condition,
        observation: &Observation,
    ) -> Result<bool, ConditionError> {
        self.seen.resize(condition.expression.id + 1, Seen::Nothing);
        let mut scope = Scope::new(observation, STEPS_MAX);
        scope.seen = &mut self.seen;

        scope.boolean(&condition.expression).map_err(|Failure { why, part }| {
            self.lacking.extend(part);
            ConditionError(why)
        })
    }

    /// The text of a part that has left the condition without a value, and has had none in any evaluation.
    pub(crate) fn never_had_value(&self, condition: &Condition) -> Option<String> {
        let (_, span) = self.lacking.iter().find(|(id, _)| self.seen[**id] == Seen::Nothing)?;
        Some(text_of(&condition.source[span.clone()]))
    }
}
