//! What the functions of conditions compute.

use std::cmp::Ordering;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use regex_lite::Regex;

use super::budget::{Budget, OPERATION_STEPS};
use super::datum::Datum;
use super::expression::Function;
use super::no_value::{LIST, NoValue, TEXT};
use super::operators::order;
use super::pattern::Patterns;

/// Calls a function. The parser has checked the number of its arguments.
pub(super) fn call(
    function: Function,
    arguments: &[Datum],
    patterns: &mut Patterns,
    budget: &mut Budget,
) -> Result<Datum, NoValue> {
    budget.spend(arguments.iter().map(Datum::bytes).sum())?;
    let first = &arguments[0];
    let text = |at: usize| match &arguments[at] {
        Datum::Text(text) => Ok(text),
        other => Err(NoValue::wrong(TEXT, other)),
    };

    let result = match function {
        Function::Contains => Some(Datum::Bool(text(0)?.contains(&**text(1)?))),
        Function::StartsWith => Some(Datum::Bool(text(0)?.starts_with(&**text(1)?))),
        Function::EndsWith => Some(Datum::Bool(text(0)?.ends_with(&**text(1)?))),
        Function::Matches => {
            Some(Datum::Bool(patterns.for_search(text(0)?, text(1)?, budget)?.is_match(text(0)?)))
        }
        Function::Extract => Some(extract(patterns.for_search(text(0)?, text(1)?, budget)?, text(0)?)),
        Function::Encode => encode(first),
        Function::Max => Some(extreme(Ordering::Greater, arguments, budget)?),
        Function::Min => Some(extreme(Ordering::Less, arguments, budget)?),
        Function::Size => size(first).map(|size| Datum::Int(size as i64)),
        Function::Int => int(first).map(Datum::Int),
        Function::Uint => uint(first).map(Datum::Uint),
        Function::Double => double(first).map(Datum::Double),
        Function::Bool => boolean(first).map(Datum::Bool),
        Function::Bytes => bytes(first),
        Function::String => string(first, budget)?,
        Function::Type => Some(Datum::Type(first.type_of())),
        Function::Dyn => Some(first.clone()),
    };
    result.ok_or_else(|| NoValue::wrong(function.takes(), first))
}

/// The first group that takes part in the first match, or else the whole match. It is null without a match.
fn extract(pattern: &Regex, text: &str) -> Datum {
    let found =
        pattern.captures(text).and_then(|groups| groups.iter().skip(1).flatten().next().or(groups.get(0)));
    found.map_or(Datum::Null, |part| Datum::Text(part.as_str().into()))
}

/// A value for the query of a link. It is null for an empty text, with which many lists mark their last page.
fn encode(value: &Datum) -> Option<Datum> {
    Some(match value {
        Datum::Text(text) if text.is_empty() => Datum::Null,
        Datum::Text(text) => Datum::Text(utf8_percent_encode(text, NON_ALPHANUMERIC).to_string().into()),
        _ => Datum::Text(value.as_whole()?.to_string().into()),
    })
}

/// The largest or the smallest of the arguments, or of the elements of the only one.
fn extreme(wanted: Ordering, arguments: &[Datum], budget: &mut Budget) -> Result<Datum, NoValue> {
    let candidates: &mut dyn Iterator<Item = Datum> = match arguments {
        [Datum::List(list)] => &mut list.iter(),
        [null @ Datum::Null] => return Err(NoValue::wrong(LIST, null)),
        _ => &mut arguments.iter().cloned(),
    };

    let mut best = candidates.next().ok_or(NoValue::OutOfBounds(0))?;
    for candidate in candidates {
        budget.spend(OPERATION_STEPS)?;
        if order(&candidate, &best, budget)? == Some(wanted) {
            best = candidate;
        }
    }
    Ok(best)
}

fn size(value: &Datum) -> Option<usize> {
    match value {
        Datum::List(list) => Some(list.len()),
        Datum::Map(map) => Some(map.len()),
        Datum::Text(text) => Some(text.chars().count()),
        Datum::Bytes(bytes) => Some(bytes.len()),
        _ => None,
    }
}

fn int(value: &Datum) -> Option<i64> {
    match value {
        Datum::Double(double) => (double.abs() < i64::MAX as f64).then_some(*double as i64),
        Datum::Text(text) => text.parse().ok(),
        _ => value.as_whole()?.try_into().ok(),
    }
}

fn uint(value: &Datum) -> Option<u64> {
    match value {
        Datum::Double(double) => (0.0..u64::MAX as f64).contains(double).then_some(*double as u64),
        Datum::Text(text) => text.parse().ok(),
        _ => value.as_whole()?.try_into().ok(),
    }
}

fn double(value: &Datum) -> Option<f64> {
    match value {
        Datum::Text(text) => text.parse().ok(),
        _ => value.as_f64(),
    }
}

fn boolean(value: &Datum) -> Option<bool> {
    match value {
        Datum::Bool(boolean) => Some(*boolean),
        Datum::Text(text) => match &**text {
            "true" | "True" | "TRUE" | "t" | "1" => Some(true),
            "false" | "False" | "FALSE" | "f" | "0" => Some(false),
            _ => None,
        },
        _ => None,
    }
}

fn bytes(value: &Datum) -> Option<Datum> {
    match value {
        Datum::Bytes(_) => Some(value.clone()),
        Datum::Text(text) => Some(Datum::Bytes(text.as_bytes().into())),
        _ => None,
    }
}

/// Any value as a text; `None` for bytes that are not UTF-8.
fn string(value: &Datum, budget: &mut Budget) -> Result<Option<Datum>, NoValue> {
    let text = match value {
        Datum::Text(_) => return Ok(Some(value.clone())),
        Datum::Bytes(bytes) => return Ok(str::from_utf8(bytes).ok().map(|text| Datum::Text(text.into()))),
        Datum::Uint(uint) => Some(uint.to_string()),
        _ => value.written(budget.left()).ok(),
    };
    budget.spend(text.as_ref().map_or(usize::MAX, String::len))?;
    Ok(text.map(|text| Datum::Text(text.into())))
}
