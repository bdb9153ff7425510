//! The cluster as observed: the variables of a condition.

use std::collections::BTreeMap;

use super::value::{Value, list, map};
use super::variables;

/// One observation of the cluster: a value for each variable of conditions, which `docs/CONDITIONS.md` describes.
#[derive(Debug, Clone)]
pub struct Observation {
    variables: BTreeMap<&'static str, Value>,
}

impl Observation {
    /// An observation with these variables. The others are empty, so that a condition over `loads` has a value in a run
    /// without loads.
    pub fn of(variables: impl IntoIterator<Item = (&'static str, Value)>) -> Self {
        let empty = |is_list| if is_list { list([]) } else { map(std::iter::empty()) };
        let mut all: BTreeMap<_, _> =
            variables::all().map(|(name, is_list)| (name, empty(is_list))).collect();
        all.extend(variables);
        Self { variables: all }
    }

    /// An observation of the variables that a JSON object has.
    #[cfg(test)]
    pub(crate) fn of_json(json: &serde_json::Value) -> Self {
        Self::of(variables::all().filter_map(|(name, _)| Some((name, json.get(name)?.into()))))
    }

    /// A variable as JSON; null if conditions have no such variable.
    #[must_use]
    pub fn json(&self, variable: &str) -> serde_json::Value {
        self.variable(variable).map_or(serde_json::Value::Null, Into::into)
    }

    /// Whether the variables whose names occur in this text have the same values in another observation.
    pub(crate) fn agrees_on(&self, other: &Self, text: &str) -> bool {
        self.variables.iter().all(|(name, value)| other.variable(name) == Some(value) || !text.contains(name))
    }

    pub(super) fn variable(&self, name: &str) -> Option<&Value> {
        self.variables.get(name)
    }
}
