//! Expressions over an HTTP response: the `check` of a request, and the values in its `keep`.

use regatta_types::{Words as _, words};

use super::budget::STEPS_MAX;
use super::check::{self, Wanted};
use super::coverage::Coverage;
use super::datum::Datum;
use super::evaluate::Scope;
use super::expression::{Expression, Kind};
use super::shape::Shape;
use super::{Condition, ConditionError, Observation, Value, parse, value};
use crate::diagnostic::Problem;

words! {
    /// A variable of an expression over a response.
    pub enum ResponseVariable {
        /// The status code.
        Status = "status",
        /// The body as JSON. It is absent if the body is no JSON.
        Body = "body",
        /// The body as text.
        Text = "text",
        /// The headers, by their names in lower case.
        Headers = "headers",
        /// The cookies that the response sets.
        Cookies = "cookies",
        /// The values that earlier requests have kept.
        Kept = "kept",
        /// The user.
        User = "user",
        /// The row of the data file.
        Row = "row",
        /// The drawn key.
        Key = "key",
        /// The number of the operation.
        Number = "number",
    }
}

impl ResponseVariable {
    /// Whether the server decides its value.
    const fn is_from_server(self) -> bool {
        !matches!(self, Self::User | Self::Row | Self::Key | Self::Number)
    }

    fn shape(self) -> Shape {
        match self {
            Self::Status | Self::Key | Self::Number => Shape::Number,
            Self::Body => Shape::Any,
            Self::Text => Shape::TEXT,
            Self::Headers | Self::Cookies => Shape::map(Shape::TEXT, Shape::TEXT),
            Self::Kept | Self::User | Self::Row => Shape::map(Shape::TEXT, Shape::Any),
        }
    }
}

impl Condition {
    /// Compiles an expression whose only variables are the [`ResponseVariable`]s.
    pub(crate) fn of_response(source: &str, wanted: Wanted, has_row: bool) -> Result<Self, Vec<Problem>> {
        let expression = parse::parse(source).map_err(|mistake| vec![mistake])?;
        let variables = ResponseVariable::ALL.iter().filter(|it| has_row || **it != ResponseVariable::Row);
        let variables = variables.map(|it| (it.name().to_owned(), it.shape()));
        let flaws = check::check_with(source, &expression, variables.collect(), wanted);
        if flaws.is_empty() {
            Ok(Self { source: source.into(), expression: expression.into() })
        } else {
            Err(flaws)
        }
    }

    /// The value of the expression. `None` if it has no value, or a value that no observation can have, such as bytes.
    #[must_use]
    pub fn value(&self, observation: &Observation) -> Option<Value> {
        let scope = || Scope::new(observation, STEPS_MAX);
        selected(&mut scope(), &self.expression)
            .or_else(|| scope().evaluate(&self.expression).ok().as_ref().and_then(kept))
    }

    /// Whether it has no value although all that it reads is there, as when it adds a number to a text.
    #[must_use]
    pub fn is_mistaken(&self, observation: &Observation) -> bool {
        Scope::new(observation, STEPS_MAX).evaluate(&self.expression).is_err_and(|it| !it.why.is_absence())
    }
}

/// A computed value, also one with lists and maps that the expression has made.
fn kept(datum: &Datum) -> Option<Value> {
    datum.as_value().or_else(|| match datum {
        Datum::Uint(number) => i64::try_from(*number).ok().map(Value::Int),
        Datum::List(list) => {
            list.iter().map(|element| kept(&element)).collect::<Option<_>>().map(Value::List)
        }
        Datum::Map(map) => {
            let entry =
                |(key, value)| if let Datum::Text(name) = key { Some((name, kept(&value)?)) } else { None };
            let entries: Vec<_> = map.iter().map(entry).collect::<Option<_>>()?;
            Some(value::map(entries.iter().map(|(name, value)| (&**name, value.clone()))))
        }
        _ => None,
    })
}

/// The part of the observation that an expression only selects. Unlike a computed number, that part has all its digits.
fn selected<'a>(scope: &mut Scope<'a>, expression: &'a Expression) -> Option<Value> {
    match &expression.kind {
        Kind::Field(map, field) => scope.evaluate(map).ok()?.as_value()?.get(&field.name).cloned(),
        Kind::Index(whole, key) => match (scope.evaluate(whole).ok()?.as_value()?, scope.evaluate(key).ok()?)
        {
            (Value::List(elements), Datum::Int(at)) => elements.get(usize::try_from(at).ok()?).cloned(),
            (map, Datum::Text(name)) => map.get(&name).cloned(),
            _ => None,
        },
        Kind::Conditional(condition, yes, no) => {
            let chosen = if scope.boolean(condition).ok()? { yes } else { no };
            selected(scope, chosen)
        }
        Kind::Variable(name) => scope.observation.variable(name).cloned(),
        _ => None,
    }
}

/// What the evaluations of one request's `check` have tested.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct CheckCoverage(Coverage);

impl CheckCoverage {
    /// As [`Condition::evaluate`].
    ///
    /// # Errors
    /// The check has no value for this response.
    pub fn evaluate(&mut self, check: &Condition, response: &Observation) -> Result<bool, ConditionError> {
        self.0.evaluate(check, response)
    }

    /// Why the check has tested nothing in any response, if that is so.
    #[must_use]
    pub fn vacuity(&self, check: &Condition) -> Option<String> {
        if !check.words().filter_map(ResponseVariable::from_name).any(ResponseVariable::is_from_server) {
            return Some("it reads nothing of the response".to_owned());
        }
        if let Kind::Any(parts) = &check.expression.kind
            && parts.iter().any(|part| matches!(part.kind, Kind::Literal(Datum::Bool(true))))
        {
            return Some("with `|| true`, it holds for any response".to_owned());
        }
        self.0.untested(&check.expression, &check.source)
    }
}
