//! Reports: what a benchmark, gate or self-test found, as data and in four formats.
//!
//! | File | Job |
//! |---|---|
//! | `benchmark`, `gate`, `self_test` | make a [`Report`] from each document |
//! | `model` | the report: sections with notes, tables and charts |
//! | `origin` | where the figures come from |
//! | `number` | figures as people read them |
//! | `text`, `markdown`, `html`, `junit` | the formats |
//! | `chart` | charts as SVG, within the HTML |
//! | `style.css` | light, dark, narrow and printed pages |

mod benchmark;
mod chart;
mod gate;
mod html;
mod junit;
mod markdown;
mod model;
mod number;
mod origin;
mod self_test;
mod text;

use std::io;
use std::path::Path;

use crate::results::write_text;
pub use html::STYLE;
pub use model::{Chart, Line, LineStyle, Marker, Note, Report, Row, Scale, Section, Span, Status};

/// The file of a stored report that people open.
pub const PAGE: &str = "report.html";

impl Report {
    /// Writes the report into the folder of a run.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store(&self, folder: &Path) -> io::Result<()> {
        write_text(&folder.join("summary.md"), &self.markdown())?;
        write_text(&folder.join(PAGE), &self.html())
    }
}
