//! What the operators of CEL compute. Unlike in CEL, numbers of different kinds mix in arithmetic too.

use std::cmp::Ordering;
use std::sync::Arc;

use super::budget::{Budget, ELEMENT_STEPS, OPERATION_STEPS};
use super::datum::{Datum, List, Map};
use super::expression::Operator;
use super::no_value::{BOOLEAN, LIST_OR_MAP, NUMBER, NoValue, TEXT, WHOLE};
use super::value::Value;
use crate::document::lost::LOST;

pub(super) fn binary(
    operator: Operator,
    left: &Datum,
    right: &Datum,
    budget: &mut Budget,
) -> Result<Datum, NoValue> {
    // Infinity is not above infinity, so two lost times would meet a bound such as `during <= 2 * before`.
    let relates = matches!(
        operator,
        Operator::Less
            | Operator::LessOrEqual
            | Operator::Greater
            | Operator::GreaterOrEqual
            | Operator::Subtract
            | Operator::Divide
    );
    if relates && matches!((left, right), (Datum::Double(LOST), Datum::Double(LOST))) {
        return Err(NoValue::Unusable("both sides are lost, or infinite".to_owned()));
    }

    let holds = match operator {
        Operator::Equal => equal(left, right, budget)?,
        Operator::NotEqual => !equal(left, right, budget)?,
        Operator::Less => order(left, right, budget)?.is_some_and(Ordering::is_lt),
        Operator::LessOrEqual => order(left, right, budget)?.is_some_and(Ordering::is_le),
        Operator::Greater => order(left, right, budget)?.is_some_and(Ordering::is_gt),
        Operator::GreaterOrEqual => order(left, right, budget)?.is_some_and(Ordering::is_ge),
        Operator::In => contains(right, left, budget)?,
        Operator::Add => return add(left, right, budget),
        Operator::Subtract | Operator::Multiply | Operator::Divide | Operator::Remainder => {
            return arithmetic(operator, left, right);
        }
    };
    Ok(Datum::Bool(holds))
}

/// `[…]`, of elements that have been paid for.
pub(super) fn list(elements: Vec<Datum>) -> Result<Datum, NoValue> {
    let depth = depth_around(elements.iter())?;
    Ok(Datum::List(List::Made { elements: elements.into(), depth }))
}

/// `{…}`, of entries that have been paid for.
pub(super) fn map(mut entries: Vec<(Datum, Datum)>) -> Result<Datum, NoValue> {
    let is_key =
        |key: &Datum| matches!(key, Datum::Bool(_) | Datum::Int(_) | Datum::Uint(_) | Datum::Text(_));
    if let Some((key, _)) = entries.iter().find(|(key, _)| !is_key(key)) {
        return Err(NoValue::wrong("a text, a whole number, true or false", key));
    }

    entries.sort_by(|one, other| one.0.compare_key(&other.0));
    if let Some(pair) = entries.windows(2).find(|pair| pair[0].0.compare_key(&pair[1].0).is_eq()) {
        return Err(NoValue::Unusable(format!("the map has the key {} twice", pair[0].0.show())));
    }

    let depth = depth_around(entries.iter().map(|(_, value)| value))?;
    Ok(Datum::Map(Map::Made { entries: entries.into(), depth }))
}

/// `-operand`.
pub(super) fn negate(operand: &Datum) -> Result<Datum, NoValue> {
    match operand {
        Datum::Int(int) => int.checked_neg().map(Datum::Int).ok_or(NoValue::Arithmetic),
        Datum::Double(double) => Ok(Datum::Double(-double)),
        other => Err(NoValue::wrong("a number with a sign", other)),
    }
}

/// `operand.name`.
pub(super) fn field(operand: &Datum, name: &Arc<str>) -> Result<Datum, NoValue> {
    let found = match operand {
        Datum::Map(map) => map.field(name),
        Datum::Null => None,
        other => return Err(NoValue::wrong("a map", other)),
    };
    found.ok_or_else(|| NoValue::Missing(name.to_string()))
}

/// `operand[key]`.
pub(super) fn index(operand: &Datum, key: &Datum) -> Result<Datum, NoValue> {
    match (operand, key) {
        (_, Datum::Text(name)) => field(operand, name),
        (Datum::Map(map), _) => map.get(key).ok_or_else(|| NoValue::Missing(key.show())),
        (Datum::List(list), _) => {
            let at =
                key.as_f64().filter(|at| at.fract() == 0.0).ok_or_else(|| NoValue::wrong(WHOLE, key))? as i64;
            usize::try_from(at).ok().and_then(|at| list.get(at)).ok_or(NoValue::OutOfBounds(at))
        }
        _ => Err(NoValue::wrong(LIST_OR_MAP, operand)),
    }
}

/// The order of two values; `None` if one is NaN.
pub(super) fn order(left: &Datum, right: &Datum, budget: &mut Budget) -> Result<Option<Ordering>, NoValue> {
    budget.spend(left.bytes().min(right.bytes()))?;
    let want = match (left, left.compare(right)) {
        (_, Some(order)) => return Ok(Some(order)),
        (Datum::Text(_), None) => TEXT,
        (Datum::Bytes(_), None) => "bytes",
        (Datum::Bool(_), None) => BOOLEAN,
        _ if left.as_f64().is_none() => return Err(NoValue::wrong(NUMBER, left)),
        _ if right.as_f64().is_some() => return Ok(None),
        _ => NUMBER,
    };
    Err(NoValue::wrong(want, right))
}

/// Values of different types are not equal, except for numbers of the same value.
fn equal(left: &Datum, right: &Datum, budget: &mut Budget) -> Result<bool, NoValue> {
    budget.spend(OPERATION_STEPS + left.bytes().min(right.bytes()) / BYTES_PER_STEP)?;
    match (left, right) {
        (Datum::Null, Datum::Null) => Ok(true),
        (Datum::Type(one), Datum::Type(other)) => Ok(one == other),
        (Datum::List(one), Datum::List(other)) => {
            Ok(one.len() == other.len() && all_equal(one.iter().zip(other.iter()), budget)?)
        }
        (Datum::Map(one), Datum::Map(other)) => {
            // Both are sorted by key.
            let entries = one.iter().zip(other.iter());
            let pairs = entries.flat_map(|(one, other)| [(one.0, other.0), (one.1, other.1)]);
            Ok(one.len() == other.len() && all_equal(pairs, budget)?)
        }
        _ => Ok(left.compare(right) == Some(Ordering::Equal)),
    }
}

fn all_equal(pairs: impl Iterator<Item = (Datum, Datum)>, budget: &mut Budget) -> Result<bool, NoValue> {
    for (one, other) in pairs {
        if !equal(&one, &other, budget)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// `part in whole`.
fn contains(whole: &Datum, part: &Datum, budget: &mut Budget) -> Result<bool, NoValue> {
    match (whole, part) {
        // A name among the members of a node is the usual case, and needs no copy of each element.
        (Datum::List(List::Observed(elements)), Datum::Text(text)) => {
            let at = elements
                .iter()
                .position(|element| matches!(element.plain(), Value::Text(other) if other == text));
            budget.spend(at.unwrap_or(elements.len()).saturating_mul(1 + text.len() / BYTES_PER_STEP))?;
            Ok(at.is_some())
        }
        (Datum::List(list), _) => {
            for element in list.iter() {
                if equal(&element, part, budget)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        (Datum::Map(map), _) => {
            budget.spend(part.bytes())?;
            Ok(map.get(part).is_some())
        }
        _ => Err(NoValue::wrong(LIST_OR_MAP, whole)),
    }
}

fn add(left: &Datum, right: &Datum, budget: &mut Budget) -> Result<Datum, NoValue> {
    budget.spend(left.bytes() + right.bytes())?;
    match (left, right) {
        (Datum::Text(left), Datum::Text(right)) => Ok(Datum::Text([&**left, &**right].concat().into())),
        (Datum::Bytes(left), Datum::Bytes(right)) => Ok(Datum::Bytes([&**left, &**right].concat().into())),
        (Datum::List(left), Datum::List(right)) => {
            budget.spend((left.len() + right.len()) * ELEMENT_STEPS)?;
            list(left.iter().chain(right.iter()).collect())
        }
        (Datum::Text(_), _) => Err(NoValue::wrong(TEXT, right)),
        (Datum::Bytes(_), _) => Err(NoValue::wrong("bytes", right)),
        (Datum::List(_), _) => Err(NoValue::wrong("a list", right)),
        _ => arithmetic(Operator::Add, left, right),
    }
}

fn arithmetic(operator: Operator, left: &Datum, right: &Datum) -> Result<Datum, NoValue> {
    if let (Some(one), Some(other)) = (left.as_whole(), right.as_whole()) {
        let result = whole_arithmetic(operator, one, other)?;
        let fitted = match (left, right) {
            (Datum::Uint(_), Datum::Uint(_)) => u64::try_from(result).map(Datum::Uint),
            _ => i64::try_from(result).map(Datum::Int),
        };
        return fitted.map_err(|_| NoValue::Arithmetic);
    }

    let double = |value: &Datum| value.as_f64().ok_or_else(|| NoValue::wrong(NUMBER, value));
    let one = double(left)?;
    let other = double(right)?;
    Ok(Datum::Double(match operator {
        Operator::Add => one + other,
        Operator::Subtract => one - other,
        Operator::Multiply => one * other,
        Operator::Divide => one / other,
        _ => return Err(NoValue::wrong(WHOLE, if left.as_whole().is_none() { left } else { right })),
    }))
}

fn whole_arithmetic(operator: Operator, one: i128, other: i128) -> Result<i128, NoValue> {
    match operator {
        Operator::Add => Ok(one + other),
        Operator::Subtract => Ok(one - other),
        Operator::Multiply => one.checked_mul(other).ok_or(NoValue::Arithmetic),
        Operator::Divide => one.checked_div(other).ok_or(NoValue::DivisionByZero),
        _ => one.checked_rem(other).ok_or(NoValue::DivisionByZero),
    }
}

fn depth_around<'a>(values: impl Iterator<Item = &'a Datum>) -> Result<u8, NoValue> {
    let depth = values.map(Datum::depth).max().unwrap_or(0) + 1;
    if depth > VALUE_DEPTH_MAX {
        return Err(NoValue::Unusable(format!("more than {VALUE_DEPTH_MAX} lists and maps are nested")));
    }
    Ok(depth)
}

/// How deep the lists and maps that a condition makes may lie inside each other: comparing, showing and freeing one
/// takes a stack frame for each level.
pub(super) const VALUE_DEPTH_MAX: u8 = 64;

/// Testing texts for equality is so much faster than anything else that is done to a byte.
const BYTES_PER_STEP: usize = 64;
