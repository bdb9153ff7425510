//! What is known about a value before a run: its type and, of some texts, the words that they can be.

use std::mem::discriminant;
use std::ops::Range;
use std::slice;
use std::sync::Arc;

/// What is known about a value. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) enum Shape {
    /// Nothing.
    Any,
    Null,
    Bool,
    /// A number of any kind.
    Number,
    /// A number that is a `double`.
    Double,
    Text(Texts),
    Bytes,
    Type,
    /// A list of such elements.
    List(Arc<Shape>),
    /// A map with such keys and such values.
    Map(Texts, Arc<Shape>),
    /// A map of which some keys are not texts, with such values.
    MixedMap(Arc<Shape>),
    /// A map with exactly these fields.
    Record(Arc<Record>),
    /// One of several shapes of different types, none of which is `Any` or `Either`.
    Either(Arc<[Shape]>),
}

#[derive(Debug)]
pub(super) struct Record {
    /// For messages: `a node`.
    pub(super) what: &'static str,
    pub(super) fields: Vec<(&'static str, Shape)>,
}

/// Which texts a value can be.
#[derive(Debug, Clone)]
pub(super) enum Texts {
    Any,
    /// The words that the harness has for something.
    Words(&'static Words),
    /// The names that the file declares for something.
    Declared(Named),
    /// Literals of the condition.
    Written(Arc<[Written]>),
}

/// A fixed set of words.
#[derive(Debug)]
pub(super) struct Words {
    /// For messages: `the outcome of a step`.
    pub(super) what: &'static str,
    pub(super) all: &'static [&'static str],
}

/// What a file declares names for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Named {
    Step,
    Fault,
    Load,
    Process,
    Node,
    Trust,
}

/// A literal text, and its place in the source.
#[derive(Debug, Clone)]
pub(super) struct Written {
    pub(super) text: Arc<str>,
    pub(super) span: Range<usize>,
}

impl Shape {
    pub(super) const TEXT: Self = Self::Text(Texts::Any);

    pub(super) fn list(element: Self) -> Self {
        Self::List(element.contained())
    }

    pub(super) fn map(keys: Self, value: Self) -> Self {
        match keys {
            Self::Text(keys) => Self::Map(keys, value.contained()),
            _ => Self::MixedMap(value.contained()),
        }
    }

    /// The shapes of different types that a value of this shape can have.
    pub(super) fn alternatives(&self) -> &[Self] {
        if let Self::Either(all) = self { all } else { slice::from_ref(self) }
    }

    /// Each alternative of one shape with each of the other.
    pub(super) fn pairs<'a>(one: &'a Self, other: &'a Self) -> impl Iterator<Item = (&'a Self, &'a Self)> {
        one.alternatives().iter().flat_map(|one| other.alternatives().iter().map(move |other| (one, other)))
    }

    /// The shape of a value that has any of these; `None` if there are none.
    pub(super) fn any_of(shapes: impl IntoIterator<Item = Self>) -> Option<Self> {
        shapes.into_iter().reduce(|one, other| one.or(&other))
    }

    /// The shape of a value that has this shape or the other.
    pub(super) fn or(&self, other: &Self) -> Self {
        if matches!((self, other), (Self::Any, _) | (_, Self::Any)) {
            return Self::Any;
        }

        let mut all = self.alternatives().to_vec();
        for added in other.alternatives() {
            match all.iter().enumerate().find_map(|(at, known)| Some((at, known.merged(added)?))) {
                Some((at, merged)) => all[at] = merged,
                None => all.push(added.clone()),
            }
        }
        if all.len() == 1 { all.remove(0) } else { Self::Either(all.into()) }
    }

    /// One shape for both, if they are of the same type.
    fn merged(&self, other: &Self) -> Option<Self> {
        Some(match (self, other) {
            (Self::Number, Self::Double) | (Self::Double, Self::Number) => Self::Number,
            (Self::Text(one), Self::Text(other)) => Self::Text(one.or(other)),
            (Self::List(one), Self::List(other)) => Self::list(one.or(other)),
            (Self::Map(keys, one), Self::Map(other_keys, other)) => {
                Self::Map(keys.or(other_keys), one.or(other).into())
            }
            (Self::MixedMap(one), Self::MixedMap(other)) => Self::MixedMap(one.or(other).into()),
            (Self::Record(one), Self::Record(other)) if !Arc::ptr_eq(one, other) => return None,
            _ if discriminant(self) == discriminant(other) => self.clone(),
            _ => return None,
        })
    }

    /// The shape of one entry of a table of literals. The literals of the other entries are not its own.
    pub(super) fn without_literals(self) -> Self {
        match self {
            Self::Text(Texts::Written(_)) => Self::TEXT,
            Self::List(inner) => Self::List(Self::clone(&inner).without_literals().into()),
            Self::Either(all) => Self::Either(all.iter().cloned().map(Self::without_literals).collect()),
            other => other,
        }
    }

    /// What a macro goes over, and `in` looks among: the elements of a list, or the keys of a map.
    pub(super) fn element(&self) -> Option<Self> {
        Self::any_of(self.alternatives().iter().filter_map(|shape| match shape {
            Self::List(element) => Some(Self::clone(element)),
            Self::Map(keys, _) => Some(Self::Text(keys.clone())),
            Self::Record(_) => Some(Self::TEXT),
            Self::Any | Self::MixedMap(_) => Some(Self::Any),
            _ => None,
        }))
    }

    /// For messages: `a list`.
    pub(super) fn describe(&self) -> String {
        let plain = match self {
            Self::Any => "a value",
            Self::Null => "null",
            Self::Bool => "a bool",
            Self::Number | Self::Double => "a number",
            Self::Text(_) => "a text",
            Self::Bytes => "bytes",
            Self::Type => "a type",
            Self::List(_) => "a list",
            Self::Map(..) | Self::MixedMap(_) => "a map",
            Self::Record(record) => record.what,
            Self::Either(all) => return all.iter().map(Self::describe).collect::<Vec<_>>().join(" or "),
        };
        plain.to_owned()
    }

    /// This shape as that of an element. What lies too deep is forgotten, so that a shape has a bounded size.
    fn contained(self) -> Arc<Self> {
        Arc::new(if self.depth() < DEPTH_MAX { self } else { Self::Any })
    }

    fn depth(&self) -> usize {
        match self {
            Self::List(inner) | Self::Map(_, inner) | Self::MixedMap(inner) => inner.depth() + 1,
            Self::Either(all) => all.iter().map(Self::depth).max().unwrap_or(0),
            _ => 0,
        }
    }
}

impl Texts {
    fn or(&self, other: &Self) -> Self {
        match (self, other) {
            (Self::Words(one), Self::Words(other)) if one.what == other.what => self.clone(),
            (Self::Declared(one), Self::Declared(other)) if one == other => self.clone(),
            (Self::Written(one), Self::Written(other)) if one.len() + other.len() <= WRITTEN_MAX => {
                Self::Written([&**one, &**other].concat().into())
            }
            _ => Self::Any,
        }
    }
}

/// How many lists and maps inside each other a shape describes.
const DEPTH_MAX: usize = 4;

/// How many literals a shape remembers.
const WRITTEN_MAX: usize = 32;
