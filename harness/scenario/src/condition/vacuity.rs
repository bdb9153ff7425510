//! Finds the part of a condition that has had nothing to test, such as `all` over a list that was always empty.
//!
//! A condition that plainly asks for an empty list has no such part.

use super::coverage::{Coverage, Seen};
use super::expression::{Expression, Function, Kind, Macro, Operator};
use super::{Condition, Observation, variables};

impl Condition {
    /// Why the condition has tested nothing in this observation, if that is so.
    #[must_use]
    pub fn vacuity(&self, observation: &Observation) -> Option<String> {
        let mut coverage = Coverage::default();
        coverage.evaluate(self, observation).ok()?;
        coverage.vacuity(self)
    }

    /// Whether it would have another value if one more node of this observation were in a state.
    #[must_use]
    pub fn turns_on_state(&self, observation: &Observation, state: &str) -> bool {
        let value = self.evaluate(observation).ok();
        observation.with_state(state).any(|changed| self.evaluate(&changed).ok() != value)
    }

    /// How many nodes it allows, if it is a bound such as `nodes.filter(…).size() <= 1`, or the opposite of one.
    #[must_use]
    pub fn bound_on_nodes(&self) -> Option<i128> {
        let Kind::Binary(operator, size, bound) = &self.expression.kind else { return None };
        let (Kind::Macro(over), allowed) =
            bounded_filter(*operator, size, bound).map(|(list, it)| (&list.kind, it))?
        else {
            return None;
        };
        (over.range.text(&self.source) == "nodes").then_some(allowed)
    }

    /// Whether it reads no variable.
    #[must_use]
    pub fn is_constant(&self) -> bool {
        !self.words().any(|word| variables().any(|variable| variable == word))
    }
}

impl Coverage {
    /// Why the condition has tested nothing in any of its evaluations, if that is so.
    pub(crate) fn vacuity(&self, condition: &Condition) -> Option<String> {
        if condition.is_constant() {
            return Some("it reads no variable".to_owned());
        }
        self.untested(&condition.expression, &condition.source)
    }

    pub(super) fn untested(&self, part: &Expression, source: &str) -> Option<String> {
        let within = |part| self.untested(part, source);
        let if_empty = |list: &Expression| {
            (self.seen(list) == Seen::Empty).then(|| format!("`{}` was empty", list.text(source)))
        };

        match &part.kind {
            // `list.all(x, x != 'a')` asks for an absence, which an empty list shows too.
            Kind::Macro(over)
                if over.kind == Macro::All && !is_negative(&over.body) || is_filter(&over.range) =>
            {
                if_empty(&over.range).or_else(|| within(&over.body))
            }
            Kind::Macro(over) => within(&over.body),
            Kind::Binary(operator, left, right) => if_empty(bounded_filter(*operator, left, right)?.0),
            Kind::Any(parts) => match parts.as_slice() {
                // `!a || b` says that `a` implies `b`.
                [guard, .., claim]
                    if is_negative(guard)
                        && self.seen(guard) != Seen::Nothing
                        && self.seen(claim) == Seen::Nothing =>
                {
                    Some(format!("`{}` was never evaluated", claim.text(source)))
                }
                _ => parts.iter().find_map(within),
            },
            Kind::All(parts) => parts.iter().find_map(within),
            Kind::Not(operand) => within(operand),
            Kind::Conditional(_, yes, no) => within(yes).or_else(|| within(no)),
            _ => None,
        }
    }
}

/// The list and the number in "at most one leader": a filter whose size is compared with a bound that allows some elements.
fn bounded_filter<'a>(
    operator: Operator,
    size: &'a Expression,
    bound: &Expression,
) -> Option<(&'a Expression, i128)> {
    let (Kind::Call(Function::Size, arguments), Kind::Literal(bound)) = (&size.kind, &bound.kind) else {
        return None;
    };
    let allowed = match operator {
        Operator::LessOrEqual | Operator::Greater => bound.as_whole()?,
        Operator::Less | Operator::GreaterOrEqual => bound.as_whole()? - 1,
        _ => return None,
    };
    Some((arguments.first().filter(|list| allowed > 0 && is_filter(list))?, allowed))
}

fn is_filter(part: &Expression) -> bool {
    matches!(&part.kind, Kind::Macro(over) if over.kind == Macro::Filter)
}

fn is_negative(part: &Expression) -> bool {
    match &part.kind {
        Kind::Not(_) => true,
        // A comparison of two literals selects the cells of a matrix.
        Kind::Binary(Operator::NotEqual, left, right) => {
            !matches!((&left.kind, &right.kind), (Kind::Literal(_), Kind::Literal(_)))
        }
        _ => false,
    }
}
