//! What is wrong with a value or its bytes, and in which field.

use std::fmt;

use serde::de::{Expected, Unexpected};
use serde::{de, ser};

use super::DEPTH_MAX;

pub(super) type Result<T> = std::result::Result<T, Error>;

/// Boxed, so that a result is hardly larger than its value.
#[derive(Debug)]
pub(in crate::server) struct Error(Box<Problem>);

#[derive(Debug)]
struct Problem {
    text: String,
    /// The fields and variants around it, innermost first. At most [`PATH_MAX`].
    path: Vec<String>,
}

impl Error {
    #[cold]
    pub(super) fn new(text: impl fmt::Display) -> Self {
        Self(Box::new(Problem { text: text.to_string(), path: Vec::new() }))
    }

    #[cold]
    pub(super) fn too_deep() -> Self {
        Self::new(format_args!("it is nested more than {DEPTH_MAX} levels deep"))
    }

    /// Notes that the problem lies within this field or variant.
    #[cold]
    pub(super) fn within(mut self, name: &str) -> Self {
        if self.0.path.len() < PATH_MAX {
            self.0.path.push(name.to_owned());
        }
        self
    }

    /// Serde lets a type pass only a text to its decoder.
    pub(super) fn says(&self, text: &str) -> bool {
        self.0.text == text
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Problem { text, path } = &*self.0;
        if !path.is_empty() {
            let path: Vec<&str> = path.iter().rev().map(String::as_str).collect();
            write!(f, "in `{}`: ", path.join("."))?;
        }
        f.write_str(text)
    }
}

impl std::error::Error for Error {}

impl ser::Error for Error {
    fn custom<T: fmt::Display>(text: T) -> Self {
        Self::new(text)
    }
}

impl de::Error for Error {
    fn custom<T: fmt::Display>(text: T) -> Self {
        Self::new(text)
    }

    /// Leaves out a string, because the error is logged.
    #[cold]
    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Self {
        match found {
            Unexpected::Str(_) => Self::new(format_args!("found a string, expected {expected}")),
            Unexpected::Unit => Self::new(format_args!("found no value, expected {expected}")),
            found => Self::new(format_args!("found {found}, expected {expected}")),
        }
    }
}

const PATH_MAX: usize = 6;
