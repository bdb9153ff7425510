//! A cell of the matrix.

use std::fmt;

use crate::name_text;
use crate::tree::Value;

/// One value for each key of the matrix, in the order of the file. Prints as `[nodes=3,loss=0.02]`; as nothing without a
/// matrix.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Cell(pub(crate) Vec<(String, Value)>);

impl Cell {
    /// Whether the file has no matrix.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (key, value)) in self.0.iter().enumerate() {
            let before = if index == 0 { '[' } else { ',' };
            write!(f, "{before}{key}={}", name_text(value.plain()))?;
        }
        if self.is_empty() { Ok(()) } else { f.write_str("]") }
    }
}
