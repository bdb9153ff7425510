//! Reports: what a benchmark, gate or self-test found, as data and in four formats.
//!
//! The method `report` of each document returns a [`Report`]. Render it with [`Report::text`], [`Report::markdown`], [`Report::html`] or
//! [`Report::junit`].

// | File | Job |
// |---|---|
// | `benchmark`, `gate`, `self_test` | make a `Report` from each document |
// | `model` | the report: sections with notes, tables and charts |
// | `origin` | where the figures come from |
// | `number` | figures as people read them |
// | `text`, `markdown`, `html`, `junit` | the formats |
// | `chart` | charts as SVG, within the HTML |
// | `flame` | flame graphs, within the HTML |
// | `failures` | the lost requests of a benchmark by kind, and over time |
// | `bencher` | the figures in Bencher's format |
// | `style.css` | light, dark, narrow and printed pages |

pub mod bencher;
mod benchmark;
mod chart;
mod failures;
mod flame;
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

use serde_json::Value;

use crate::bench::Benchmark;
use crate::gate::GateResult;
use crate::profile::Profile;
use crate::results::{self, MANIFEST, write_text};
pub use html::STYLE;
pub use model::{Chart, Line, LineStyle, Marker, Note, Report, Row, Scale, Section, Span, Status};

/// The file of a stored report that people open.
pub const PAGE: &str = "report.html";

impl Report {
    /// The report of the benchmark or gate that is stored in a folder; `None` if there is none.
    ///
    /// # Errors
    /// Its document cannot be read, is damaged, or is of a later version. The message names the file.
    pub fn stored(folder: &Path) -> io::Result<Option<Self>> {
        let file = folder.join(MANIFEST);
        let document =
            regatta_scenario::read_text(&file).ok().and_then(|text| serde_json::from_str(&text).ok());
        let is_gate = document.is_some_and(|document: Value| match document["schema"].as_str() {
            Some(schema) => schema.starts_with("regatta.gate/"),
            None => document.get("exact").is_some(),
        });

        Ok(if is_gate {
            results::read(&file)?.as_ref().map(GateResult::report)
        } else {
            results::read(&file)?.as_ref().map(Benchmark::report)
        })
    }

    /// Writes the report into the folder of a run.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store(&self, folder: &Path) -> io::Result<()> {
        write_text(&folder.join("summary.md"), &self.markdown())?;
        write_text(&folder.join(PAGE), &self.html())
    }
}

impl Profile {
    /// Adds the flame graphs to a report that is stored in this folder, and writes the [stacks](Self::folded) beside it.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn store(&self, report: &Report, folder: &Path) -> io::Result<()> {
        write_text(&folder.join("instructions.folded"), &self.folded())?;
        write_text(&folder.join(PAGE), &report.html_with(Some(self)))
    }
}
