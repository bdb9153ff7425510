//! The cluster as observed: the variables of a condition.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::value::{Value, list, map, number, text};
use super::variables;
use crate::document::Figures;

/// One observation of the cluster: a value for each variable in `docs/reference/VARIABLES.md`.
#[derive(Debug, Clone)]
pub struct Observation {
    variables: BTreeMap<&'static str, Value>,
}

impl Observation {
    /// An observation with these variables. The others are empty, so that a condition over `loads` has a value in a run
    /// without loads.
    pub fn of(variables: impl IntoIterator<Item = (&'static str, Value)>) -> Self {
        let mut observation = Self::empty();
        for (name, value) in variables {
            observation.set(name, value);
        }
        observation
    }

    /// An observation of a response, which has only these variables.
    pub fn of_response(variables: impl IntoIterator<Item = (&'static str, Value)>) -> Self {
        Self { variables: variables.into_iter().collect() }
    }

    /// Whether a variable has a value.
    #[must_use]
    pub fn has(&self, variable: &str) -> bool {
        self.variables.contains_key(variable)
    }

    // These two are not generic, so they are optimised even where the caller is not.
    fn empty() -> Self {
        let empty = |is_list| if is_list { list([]) } else { map(std::iter::empty()) };
        let mut observation = Self { variables: BTreeMap::new() };
        variables::all().for_each(|(name, is_list)| observation.set(name, empty(is_list)));
        observation
    }

    fn set(&mut self, name: &'static str, value: Value) {
        self.variables.insert(name, value);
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

    /// The same, but each load that has no figures yet has 0 for all of them.
    pub(crate) fn with_zero_figures(&self) -> Self {
        let Some(Value::Map(loads)) = self.variable("loads") else { return self.clone() };
        let zeros = load_with(&Figures { out_of_order: Some(0), ..Figures::default() }, &Value::Float(0.0));
        let loads = loads.iter().map(|(id, load)| {
            // Until then, a load has only `done`.
            let is_pending = matches!(load, Value::Map(fields) if fields.len() == 1);
            (&**id, if is_pending { zeros.clone() } else { load.clone() })
        });

        let mut filled = self.clone();
        filled.variables.insert("loads", map(loads));
        filled
    }

    /// The same, but one figure of one load has this value.
    pub(super) fn with_figure(&self, load: &str, figure: &str, value: f64) -> Self {
        let mut changed = self.clone();
        let loads = changed.variables.get_mut("loads");
        if let Some(old) = loads.and_then(|loads| entry(entry(loads, load)?, figure)) {
            *old = Value::Float(value);
        }
        changed
    }

    /// For each node: the same, but that node is also in this state.
    pub(super) fn with_state(&self, state: &str) -> impl Iterator<Item = Self> {
        (0..).map_while(move |index| {
            let mut changed = self.clone();
            let Value::List(nodes) = changed.variables.get_mut("nodes")? else { return None };
            if let Some(Value::List(states)) = entry(Arc::make_mut(nodes).get_mut(index)?, "states") {
                *states = states.iter().cloned().chain([text(state)]).collect();
            }
            Some(changed)
        })
    }

    /// Whether the variables whose names occur in this text have the same values in another observation.
    pub(crate) fn agrees_on(&self, other: &Self, text: &str) -> bool {
        self.variables.iter().all(|(name, value)| other.variable(name) == Some(value) || !text.contains(name))
    }

    pub(super) fn variable(&self, name: &str) -> Option<&Value> {
        self.variables.get(name)
    }
}

/// A load that has figures, as an entry of `loads`.
impl From<&Figures> for Value {
    fn from(figures: &Figures) -> Self {
        load_with(figures, &Self::Null)
    }
}

/// `absent` stands for each figure that was not measured, unless that is a whole number.
fn load_with(figures: &Figures, absent: &Value) -> Value {
    let whole = |count: Option<u64>| count.map_or(Value::Null, number);
    let about = [
        ("model", text(&figures.model)),
        ("done", Value::Bool(figures.done)),
        ("knee", whole(figures.knee.map(|index| index as u64))),
    ];
    let counts = figures.counts().map(|(name, count)| (name, whole(count)));
    let quantities =
        figures.quantities().map(|(name, value)| (name, value.map_or_else(|| absent.clone(), Value::Float)));
    map(about.into_iter().chain(counts).chain(quantities))
}

/// An entry of a map, to be changed. A map that is shared is copied first.
fn entry<'a>(map: &'a mut Value, name: &str) -> Option<&'a mut Value> {
    let Value::Map(entries) = map else { return None };
    Arc::make_mut(entries).iter_mut().find(|(key, _)| key == name).map(|(_, value)| value)
}
