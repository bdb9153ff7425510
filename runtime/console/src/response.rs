//! The result of a command.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde_json::json;

use super::table::{Table, Value, one_line};

/// Names the format of [`Response::json`]. New keys do not change it.
const SCHEMA: &str = "regatta.attach/1";
/// Kinds of failures that the text shows.
pub(crate) const FAILURE_LINES_MAX: usize = 3;

/// The result of a command. It is displayed as the prompt shows it.
#[derive(Debug, Clone, Default)]
pub struct Response {
    /// The result as data.
    pub table: Table,
    /// The result for people.
    pub lines: Vec<String>,
    /// What the rows do not show, such as why a trace has stopped.
    pub summary: BTreeMap<&'static str, serde_json::Value>,
    /// A trace as a picture.
    pub svg: Option<String>,
    /// Whether the rows are problems.
    pub has_findings: bool,
    /// Why the result is incomplete.
    pub failures: Vec<Failure>,
    /// What the command has cost the nodes.
    pub cost: Cost,
}

/// Why a command has no answer from a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// The node. `None` if the command itself is wrong.
    pub node: Option<String>,
    /// The reason.
    pub error: String,
}

impl From<String> for Failure {
    fn from(error: String) -> Self {
        Self { node: None, error }
    }
}

/// The sum over all answers.
#[derive(Debug, Clone, Copy, Default)]
pub struct Cost {
    /// Their number.
    pub answers: u64,
    /// How long nodes worked on them.
    pub work: Duration,
    /// Their size.
    pub bytes: u64,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cost: {} of work, {}", Value::Nanos(self.work.as_nanos() as u64), Value::Bytes(self.bytes))
    }
}

impl Response {
    /// Shows a table, or `if_empty`.
    pub(crate) fn of(table: Table, if_empty: &str) -> Self {
        let lines = if table.rows.is_empty() { vec![if_empty.to_owned()] } else { table.lines() };
        Self { table, lines, ..Self::default() }
    }

    /// Tells whether rows were left out.
    pub(crate) fn with_more(mut self, more: bool) -> Self {
        self.summary.insert("more", more.into());
        self.lines.extend(more.then(|| "… and more; see --limit".to_owned()));
        self
    }

    /// 2 if the result is incomplete, otherwise 1 if it has findings, otherwise 0.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        if self.failures.is_empty() { self.has_findings.into() } else { 2 }
    }

    /// The result for programs.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let errors: Vec<_> = self
            .failures
            .iter()
            .map(|Failure { node, error }| json!({ "node": node, "error": error }))
            .collect();
        let cost = json!({ "answers": self.cost.answers, "work_ns": self.cost.work.as_nanos() as u64, "bytes": self.cost.bytes });
        json!({ "schema": SCHEMA, "rows": self.table.json(), "summary": self.summary, "errors": errors, "cost": cost })
    }

    /// A line for each kind of failure.
    #[must_use]
    pub fn errors(&self) -> Vec<String> {
        let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for Failure { node, error } in &self.failures {
            nodes.entry(error).or_default().extend(node.as_deref());
        }
        let line = |(error, nodes): (&str, Vec<&str>)| {
            let place = if nodes.is_empty() { String::new() } else { format!("{}: ", some_of(&nodes)) };
            one_line(&format!("error: {place}{error}"))
        };
        nodes.into_iter().take(FAILURE_LINES_MAX).map(line).collect()
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cost = (self.cost.answers > 0).then(|| format!("({})", self.cost));
        let mut lines = self.lines.iter().map(|line| one_line(line)).chain(self.errors()).chain(cost);
        lines.try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// `a, b, c and 7 more`
pub(crate) fn some_of(names: &[impl AsRef<str>]) -> String {
    first_of(names, names.len() as u64)
}

/// The same for `count` names, of which `names` has the first.
pub(crate) fn first_of(names: &[impl AsRef<str>], count: u64) -> String {
    let first = names.iter().take(3).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    if count > 3 { format!("{first} and {} more", count - 3) } else { first }
}
