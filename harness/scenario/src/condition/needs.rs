//! Which parts of a variable can decide the value of an expression. A reader of JSON skips the rest.

use std::collections::BTreeMap;

use super::Condition;
use super::datum::Datum;
use super::expression::{Expression, Function, Kind, Loop, Macro};

/// What an expression needs of a value. It needs at least the value's type, and all of a value that is no list or map.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Needs {
    is_whole: bool,
    /// Of the entries with these names.
    fields: BTreeMap<String, Needs>,
    /// Of every element or entry.
    each: Option<Box<Needs>>,
}

impl Needs {
    /// All of a value.
    pub const WHOLE: Self = Self { is_whole: true, fields: BTreeMap::new(), each: None };

    /// What these expressions need of a variable.
    pub fn of<'a>(variable: &'a str, expressions: impl IntoIterator<Item = &'a Condition>) -> Self {
        let mut scope = Scope(vec![(variable, Self::default())]);
        for condition in expressions {
            scope.demand(&condition.expression, Self::WHOLE);
        }

        let (_, mut needs) = scope.0.remove(0);
        needs.spread();
        needs
    }

    /// What is needed of the entry with this name, if it is needed.
    #[must_use]
    pub fn of_entry(&self, name: &str) -> Option<&Self> {
        self.fields.get(name).or_else(|| self.of_each())
    }

    /// What is needed of every element or entry, if they are all needed.
    #[must_use]
    pub fn of_each(&self) -> Option<&Self> {
        if self.is_whole { Some(self) } else { self.each.as_deref() }
    }

    /// Whether any element or entry is needed.
    #[must_use]
    pub fn has_parts(&self) -> bool {
        self.of_each().is_some() || !self.fields.is_empty()
    }

    /// The entries that are needed by their names.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.keys().map(String::as_str)
    }

    fn in_field(self, name: &str) -> Self {
        Self { fields: [(name.to_owned(), self)].into(), ..Self::default() }
    }

    fn in_each(self) -> Self {
        Self { each: Some(Box::new(self)), ..Self::default() }
    }

    fn add(&mut self, other: Self) {
        self.is_whole |= other.is_whole;
        for (name, needs) in other.fields {
            self.fields.entry(name).or_default().add(needs);
        }
        if let Some(needs) = other.each {
            self.each.get_or_insert_default().add(*needs);
        }
    }

    /// Lets each named entry have what is needed of all entries, so that one lookup gives all that is needed of it.
    fn spread(&mut self) {
        let of_each = self.of_each().map(|each| if self.is_whole { Self::WHOLE } else { each.clone() });
        for field in self.fields.values_mut() {
            of_each.iter().for_each(|each| field.add(each.clone()));
            field.spread();
        }
        self.each.iter_mut().for_each(|each| each.spread());
    }
}

/// The variable in question, and then those of the macros around an expression.
struct Scope<'a>(Vec<(&'a str, Needs)>);

impl<'a> Scope<'a> {
    /// Notes what it takes to know these parts of an expression's value.
    fn demand(&mut self, expression: &'a Expression, needs: Needs) {
        let operands: Vec<&Expression> = match &expression.kind {
            Kind::Variable(name) => {
                let innermost = self.0.iter_mut().rfind(|(variable, _)| variable == name);
                return innermost.into_iter().for_each(|(_, known)| known.add(needs.clone()));
            }
            Kind::Field(map, field) => return self.demand(map, needs.in_field(&field.name)),
            Kind::Has(map, field) => return self.demand(map, Needs::default().in_field(&field.name)),
            Kind::Index(whole, key) => {
                if let Kind::Literal(Datum::Text(name)) = &key.kind {
                    return self.demand(whole, needs.in_field(name));
                }
                self.demand(whole, needs.in_each());
                vec![key]
            }
            Kind::Call(Function::Size, all) => return self.demand(&all[0], Needs::default().in_each()),
            Kind::Macro(each) => return self.demand_of_macro(each, &needs),
            Kind::Literal(_) => Vec::new(),
            Kind::List(all) | Kind::All(all) | Kind::Any(all) | Kind::Call(_, all) => all.iter().collect(),
            Kind::Map(entries) => entries.iter().flat_map(|(key, value)| [key, value]).collect(),
            Kind::Not(operand) | Kind::Negate(operand) => vec![operand],
            Kind::Binary(_, left, right) => vec![left, right],
            Kind::Conditional(test, yes, no) => vec![test, yes, no],
        };
        operands.into_iter().for_each(|operand| self.demand(operand, Needs::WHOLE));
    }

    fn demand_of_macro(&mut self, each: &'a Loop, of_result: &Needs) {
        // The result of a filter consists of the elements themselves.
        let passed_on = of_result.of_each().filter(|_| each.kind == Macro::Filter);
        self.0.push((&each.variable, passed_on.cloned().unwrap_or_default()));
        std::iter::once(&each.body).chain(&each.only_if).for_each(|part| self.demand(part, Needs::WHOLE));

        let (_, of_element) = self.0.pop().expect("it was pushed above");
        self.demand(&each.range, of_element.in_each());
    }
}
