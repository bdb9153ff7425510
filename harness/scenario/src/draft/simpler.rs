//! Simplifies values: shorter and rounder times, shorter lists, smaller numbers.

use std::time::Duration;

use super::{Draft, Part, strikes_key};
use crate::read::units::{duration, written};
use crate::tree::{Node, Table, Value};

/// A value that may be simplified.
#[derive(Debug, Clone)]
pub struct Place {
    /// Keys and indices from the top of the file, separated by dots.
    path: String,
    way: Way,
}

impl Place {
    /// The index of the step that has the value, if a step has it.
    #[must_use]
    pub fn step(&self) -> Option<usize> {
        self.path.strip_prefix("step.")?.split('.').next()?.parse().ok()
    }
}

/// How a value becomes simpler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Way {
    /// A duration becomes shorter.
    Shorter,
    /// A time becomes rounder.
    Rounder,
    /// A list loses one of its elements.
    Fewer,
    /// A number becomes smaller.
    Smaller,
    /// A group becomes one of its nodes.
    OneOf,
}

/// The shortest duration that is tried.
const SHORTEST: Duration = Duration::from_millis(10);

impl Draft {
    /// All values that may be simplified.
    pub fn places(&self) -> Vec<Place> {
        let mut places = Vec::new();
        let mut add = |path, way| places.push(Place { path, way });
        for step in 0..self.tree.list("step").len() {
            add(format!("step.{step}.sleep"), Way::Shorter);
            add(format!("step.{step}.for"), Way::Shorter);
            add(format!("step.{step}.fault.hold"), Way::Shorter);
            add(format!("step.{step}.send.count"), Way::Smaller);
        }
        for (index, nemesis) in self.tree.tables("nemesis").enumerate() {
            let key = strikes_key(nemesis);
            for (at, strike) in nemesis.tables(key).enumerate() {
                let path = format!("nemesis.{index}.{key}.{at}");
                add(format!("{path}.hold"), Way::Shorter);
                for entry in &strike.entries {
                    if entry.key != "partition" {
                        add(format!("{path}.{}", entry.key), Way::Fewer);
                    }
                }
                add(format!("{path}.at"), Way::Rounder);
            }
        }
        for process in 0..self.tree.list("process").len() {
            add(format!("process.{process}.on"), Way::OneOf);
            add(format!("process.{process}.count"), Way::Smaller);
        }
        places
    }

    /// A copy in which sleeps that follow each other are one step; `None` if there are none.
    pub fn with_sleeps_joined(&self) -> Option<Self> {
        let mut draft = self.clone();
        let mut kept = Vec::new();
        let mut open: Option<(&mut Table, Duration)> = None;
        for (index, step) in draft.tables_mut("step").enumerate() {
            // The end of a sleep with an id is a point.
            let sleep =
                step.text("sleep").filter(|_| step.get("id").is_none()).and_then(|it| duration(it).ok());
            if let (Some((first, sum)), Some(sleep)) = (&mut open, sleep) {
                *sum += sleep;
                first.set("sleep", Node::text(written(*sum)));
            } else {
                kept.push(index);
                open = sleep.map(|sleep| (step, sleep));
            }
        }
        (kept.len() < self.count(Part::Step)).then(|| draft.keep(Part::Step, &kept))
    }

    /// Drafts with a simpler value at this place, the simplest first.
    pub fn simpler(&self, place: &Place) -> Vec<Self> {
        let with = |node: Node| {
            let mut draft = self.clone();
            *draft.value_mut(&place.path)? = node;
            Some(draft)
        };
        let values =
            self.clone().value_mut(&place.path).map(|node| self.simpler_values(place.way, &node.value));
        values.into_iter().flatten().filter_map(with).collect()
    }

    fn simpler_values(&self, way: Way, value: &Value) -> Vec<Node> {
        match (way, value) {
            (Way::Shorter, Value::String(of)) => {
                let Ok(now) = duration(&of.text) else { return Vec::new() };
                let shorter = [16, 4, 2].map(|by| round(now / by)).into_iter();
                shorter.filter(|to| *to >= SHORTEST && *to < now).map(|to| Node::text(written(to))).collect()
            }
            (Way::Rounder, Value::String(of)) => {
                let Ok(now) = duration(&of.text) else { return Vec::new() };
                let to =
                    |unit: u128| Duration::from_millis(((now.as_millis() + unit / 2) / unit * unit) as u64);
                // The time itself and what follows it are not rounder.
                let rounder = [1000, 500, 100, 10].into_iter().map(to).take_while(|to| *to != now);
                let mut rounder: Vec<Duration> = rounder.collect();
                rounder.dedup();
                rounder.into_iter().map(|to| Node::text(written(to))).collect()
            }
            (Way::Fewer, Value::Array(elements)) if elements.len() > 1 => {
                let without = |index| {
                    let mut fewer = elements.clone();
                    fewer.remove(index);
                    Value::Array(fewer).into()
                };
                (0..elements.len()).map(without).collect()
            }
            (Way::Smaller, Value::Integer(number)) => {
                let number = u64::try_from(*number).unwrap_or(0);
                let mut smaller = vec![1, number / 16, number / 4, number / 2];
                smaller.retain(|to| (1..number).contains(to));
                smaller.dedup();
                smaller.into_iter().map(Node::from).collect()
            }
            (Way::OneOf, Value::String(of)) => {
                let group = self.tree.tables("node").find(|node| node.text("name") == Some(&of.text));
                let count = group.and_then(|group| group.integer("count")).unwrap_or(0);
                (1..=count).map(|index| Node::text(format!("{}{index}", of.text))).collect()
            }
            _ => Vec::new(),
        }
    }

    fn value_mut(&mut self, path: &str) -> Option<&mut Node> {
        let (first, rest) = path.split_once('.')?;
        let mut node = self.tree.get_mut(first)?;
        for part in rest.split('.') {
            node = match &mut node.value {
                Value::Table(table) => table.get_mut(part)?,
                Value::Array(nodes) => nodes.get_mut(part.parse::<usize>().ok()?)?,
                _ => return None,
            };
        }
        Some(node)
    }
}

/// Rounds down to whole milliseconds, and above 100 ms to tens of them.
fn round(duration: Duration) -> Duration {
    let millis = duration.as_millis() as u64;
    Duration::from_millis(if millis > 100 { millis / 10 * 10 } else { millis })
}
