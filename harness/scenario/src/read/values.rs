//! Plain values of a table: texts, numbers, quantities, words and conditions.

use std::ops::RangeInclusive;
use std::time::Duration;

use regatta_proto::id::Name;
use regatta_types::Words;
use serde_json::json;

use super::fields::{Context, Fields, Found, Given, Placeholder, Schema};
use super::limits::PAYLOAD_BYTES_MAX;
use super::schema;
use super::units::{self, BIT_RATE, DURATION, SIZE};
use crate::condition::{Condition, Declared, Ids};
use crate::diagnostic::{Problem, suggestion};
use crate::model::{PAYLOAD_BYTES_MIN, Tolerance};
use crate::tree::{Text, Value};

impl Placeholder for Condition {
    fn placeholder() -> Self {
        Self::compile("true", &Ids::default()).expect("a literal is a condition")
    }
}

impl Fields<'_> {
    pub(super) fn text(&self, key: &'static str, example: &'static str) -> Found<'_, String> {
        self.value(key, example, &schema::text, |given| Some(given.text()?.text.clone()))
            .written(|it| json!(it))
    }

    pub(super) fn texts(&self, key: &'static str, example: &'static str) -> Found<'_, Vec<String>> {
        self.list(key, example, &schema::text, |given| Some(given.text()?.text.clone()))
    }

    /// A name that a process can have.
    pub(super) fn name(&self, key: &'static str, example: &'static str) -> Found<'_, String> {
        self.value(key, example, &schema::text, |given| {
            let name = &given.text()?.text;
            if let Err(error) = Name::check(name) {
                given.report(error.to_string(), None);
            }
            Some(name.clone())
        })
    }

    /// Any value, as JSON.
    pub(super) fn json(&self, key: &'static str, example: &'static str) -> Found<'_, serde_json::Value> {
        self.value(key, example, &|| json!({}), |given| {
            serde_json::to_value(given.node).map_err(|error| given.report(error.to_string(), None)).ok()
        })
    }

    pub(super) fn flag(&self, key: &'static str) -> Found<'_, bool> {
        self.boolean(key, &|| schema::or_cell(json!({ "type": "boolean" }))).written(|it| json!(it))
    }

    /// A key whose only value is `true`.
    pub(super) fn only_true(&self, key: &'static str) {
        if self.boolean(key, &|| json!({ "const": true })).value == Some(false) {
            self.report(key, format!("`{key}` must be true"), None);
        }
    }

    fn boolean(&self, key: &'static str, schema: Schema<'_>) -> Found<'_, bool> {
        self.value(key, "true", schema, |given| match given.node.value {
            Value::Boolean(flag) => Some(flag),
            _ => given.wrong_type("true or false"),
        })
    }

    pub(super) fn integer(&self, key: &'static str, range: RangeInclusive<u64>) -> Found<'_, u64> {
        self.value(key, "10", &|| schema::integer(&range), |given| given.integer(&range))
            .written(|it| json!(it))
    }

    pub(super) fn integers(&self, key: &'static str, range: RangeInclusive<u64>) -> Found<'_, Vec<u64>> {
        self.list(key, "10", &|| schema::integer(&range), |given| given.integer(&range))
    }

    /// A share of a whole, from 0 to 1.
    pub(super) fn share(&self, key: &'static str) -> Found<'_, f64> {
        self.fraction(key, 0.0..=1.0).written(|it| json!(it))
    }

    /// A number within `range`, where 1 is the whole, or a percentage.
    pub(super) fn fraction(&self, key: &'static str, range: RangeInclusive<f64>) -> Found<'_, f64> {
        let (start, end) = (range.start(), range.end());
        let percentage = if *start < 0.0 { "signed percentage" } else { "percentage" };
        let schema = &|| json!({ "anyOf": [{ "type": "number", "minimum": start, "maximum": end }, schema::reference(percentage)] });

        self.value(key, "0.02", schema, |given| {
            let value = given.fraction()?;
            if !range.contains(&value) {
                let message = format!("`{key}` is a share from {start} to {end}, not {value}");
                given.report(message, "2 percent is 0.02 or \"2%\"");
                return None;
            }
            Some(value)
        })
    }

    /// A float or an integer within `range`.
    pub(super) fn number(
        &self,
        key: &'static str,
        example: &'static str,
        range: RangeInclusive<f64>,
    ) -> Found<'_, f64> {
        let (start, end) = (range.start(), range.end());
        let schema = &|| schema::or_cell(json!({ "type": "number", "minimum": start, "maximum": end }));
        self.value(key, example, schema, |given| {
            let value = given.number("a number")?;
            if !range.contains(&value) {
                given.report(format!("`{key}` must be from {start} to {end}, not {value}"), None);
                return None;
            }
            Some(value)
        })
    }

    /// Messages a second.
    pub(super) fn rate(&self, key: &'static str) -> Found<'_, f64> {
        let schema = &|| schema::or_cell(json!({ "type": "number", "exclusiveMinimum": 0 }));
        self.above_zero(self.value(key, "1000", schema, |given| given.number("a number")))
    }

    pub(super) fn duration(&self, key: &'static str) -> Found<'_, Duration> {
        self.quantity(key, DURATION.name, DURATION.example, units::duration)
            .written(|it| json!(units::written(*it)))
    }

    /// A duration above 0.
    pub(super) fn time(&self, key: &'static str) -> Found<'_, Duration> {
        self.above_zero(self.duration(key))
    }

    pub(super) fn bit_rate(&self, key: &'static str) -> Found<'_, u64> {
        self.quantity(key, BIT_RATE.name, BIT_RATE.example, |text| BIT_RATE.read(text))
    }

    /// The size of a message's body, in bytes.
    pub(super) fn payload(&self) -> Found<'_, u64> {
        self.quantity("payload", SIZE.name, SIZE.example, |text| match SIZE.read(text)? {
            bytes if (PAYLOAD_BYTES_MIN..=PAYLOAD_BYTES_MAX).contains(&bytes) => Ok(bytes),
            _ => Err(format!("a payload has {PAYLOAD_BYTES_MIN}B to 1GiB")),
        })
        .written(|bytes| json!(format!("{bytes}B")))
        .about(format_args!("The size of each message, from {PAYLOAD_BYTES_MIN}B to 1GiB."))
    }

    /// The memory of a container, in bytes. Docker accepts no lower limit.
    pub(super) fn memory(&self, key: &'static str) -> Found<'_, u64> {
        self.quantity(key, SIZE.name, "64MiB", |text| match SIZE.read(text)? {
            bytes if bytes >= 6 << 20 => Ok(bytes),
            _ => Err("a container needs at least 6MiB".to_owned()),
        })
    }

    /// A percentage, as a share of one.
    pub(super) fn percentage(&self, key: &'static str) -> Found<'_, f64> {
        self.quantity(key, "percentage", "8%", units::percentage)
    }

    /// A duration that may be negative, in milliseconds.
    pub(super) fn offset_ms(&self, key: &'static str) -> Found<'_, i64> {
        self.quantity(key, "signed duration", "-5s", |text| {
            let (sign, digits) = text.strip_prefix('-').map_or((1, text), |digits| (-1, digits));
            Ok(sign * (DURATION.read(digits)? / 1_000_000) as i64)
        })
    }

    /// A number with its unit, which `read` understands; `kind` is its name in messages and in the schema.
    fn quantity<T>(
        &self,
        key: &'static str,
        kind: &str,
        example: &'static str,
        read: impl Fn(&str) -> Result<T, String>,
    ) -> Found<'_, T> {
        self.value(key, example, &|| schema::reference(kind), |given| {
            let Value::String(Text { text, .. }) = &given.node.value else {
                return given.wrong_type(&format!("a {kind} in quotes"));
            };
            let wrong = |reason| {
                let help = format!("for example `{key} = \"{example}\"`");
                given.report(format!("{text:?} is not a {kind}: {reason}"), &*help);
            };
            read(text).map_err(wrong).ok()
        })
    }

    fn above_zero<'f, T: Default + PartialOrd>(&'f self, mut found: Found<'f, T>) -> Found<'f, T> {
        if found.value.take_if(|value| *value <= T::default()).is_some() {
            self.report(found.key, format!("`{}` must be above 0", found.key), None);
        }
        found
    }

    pub(super) fn word<T: Words>(&self, key: &'static str) -> Found<'_, T> {
        self.value(key, T::ALL[0].name(), &schema::word::<T>, Given::word).written(|it: &T| json!(it.name()))
    }

    pub(super) fn words<T: Words>(&self, key: &'static str) -> Found<'_, Vec<T>> {
        self.list(key, T::ALL[0].name(), &schema::word::<T>, Given::word)
    }

    /// The key `tolerate` of one table, which may have only the `possible` words.
    pub(super) fn tolerances(&self, possible: &[Tolerance]) -> Vec<Tolerance> {
        let about = "The problems of this table that do not keep the run from passing.";
        let schema = &|| schema::words(possible.iter().map(|it| it.name()));
        let all: Vec<Tolerance> =
            self.list("tolerate", possible[0].name(), schema, Given::word).about(about).or_default();
        if let Some(other) = all.iter().find(|it| !possible.contains(it)) {
            let names = Vec::from_iter(possible.iter().map(|it| it.name())).join("` and `");
            let help = format!("it can tolerate `{names}`; list anything else above the first table");
            self.report("tolerate", format!("this table cannot tolerate `{}`", other.name()), help.as_str());
        }
        all
    }

    pub(super) fn condition(&self, key: &'static str) -> Found<'_, Condition> {
        self.value(key, "nodes.all(n, n.running)", &|| schema::reference("condition"), |given| {
            let text = given.text()?;
            let Context { names, has_matrix, problems, flaws, .. } = given.context;
            // A node may exist in some cells of a matrix only.
            let nodes = (!has_matrix).then_some(&names.nodes);
            let declared = Declared { ids: &names.ids, nodes, trusts: Some(&names.trusts) };
            let placed = |problem: Problem| Problem { span: text.place(problem.span.clone()), ..problem };

            let compiled = Condition::compile_in(&text.text, declared);
            let compiled = compiled.map_err(|mistake| problems.report(placed(mistake))).ok()?;
            compiled.flaws.into_iter().for_each(|flaw| flaws.report(placed(flaw)));
            Some(compiled.condition)
        })
    }
}

impl Given<'_> {
    /// A float or an integer.
    fn number(self, expected: &str) -> Option<f64> {
        match self.node.value {
            Value::Float(float) => Some(float),
            Value::Integer(integer) => Some(integer as f64),
            _ => self.wrong_type(expected),
        }
    }

    /// A number, or a percentage in quotes, as a share of one.
    fn fraction(self) -> Option<f64> {
        let Some(text) = self.node.as_text().filter(|text| text.contains('%')) else {
            return self.number("a number, or a percentage in quotes");
        };
        let (sign, digits) = text.strip_prefix('-').map_or((1.0, text), |digits| (-1.0, digits));
        let wrong =
            |reason| self.report(format!("{text:?} is not a percentage: {reason}"), "for example \"2%\"");
        units::percentage(digits).map(|share| sign * share).map_err(wrong).ok()
    }

    pub(super) fn integer(self, range: &RangeInclusive<u64>) -> Option<u64> {
        let Value::Integer(integer) = self.node.value else {
            // The usual example, unless the key does not take it.
            let example = 10.max(*range.start()).min(*range.end()).to_string();
            return Given { example: &example, ..self }.wrong_type("an integer");
        };
        let value = u64::try_from(integer).ok().filter(|value| range.contains(value));
        if value.is_none() {
            let (key, start) = (self.key, range.start());
            let message = match range.end() {
                &u64::MAX => format!("`{key}` must be at least {start}, not {integer}"),
                end => format!("`{key}` must be from {start} to {end}, not {integer}"),
            };
            self.report(message, None);
        }
        value
    }

    fn word<T: Words>(self) -> Option<T> {
        self.pick(T::ALL.iter().map(|word| word.name())).map(|index| T::ALL[index])
    }

    /// The place of the word among `names`.
    pub(super) fn pick(self, names: impl Iterator<Item = &'static str> + Clone) -> Option<usize> {
        let word = &self.text()?.text;
        let index = names.clone().position(|name| name == word);
        if index.is_none() {
            self.report(format!("`{}` cannot be `{word}`", self.key), &*suggestion(word, names, "values"));
        }
        index
    }
}
