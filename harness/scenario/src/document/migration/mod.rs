//! The migration of stored documents, from JSON to JSON.
//!
//! It is frozen: each step gives a document of any earlier version the shape that 0.1.6 writes, and uses none of the types
//! that read documents. So those types are free to change. A new version of a format adds a step after these.
//!
//! Version 1 of each format has two shapes. The second, with a field `origin`, is that of version 2. A figure that the first
//! did not record is 0. Fields that follow from others are left for the reader to ignore, and what cannot be converted is
//! left for the reader to refuse.
//!
//! Up to version 2, response times left lost requests out. In a `run`, `failure` or `bench` document, the times that fall on
//! lost requests become lost. The other times are computed again if the document has an interval log, and are otherwise
//! lower bounds. The values in a `gate` document or in `regatta.exact/1` stay as they were measured, and accepted values of
//! version 1 accept no loss.
//!
//! Up to version 3, a rate that had fallen by half counted as 100 % worse. It now counts as 50 % worse. The verdicts of a gate
//! stay those of the rule that gave them, and a self-test before version 3 gets a note that it has tested that rule.

mod bench;
mod earlier;
mod gate;
mod run;
mod self_test;

use std::fs;
use std::path::Path;

use serde_json::Value;

use earlier::Earlier;
pub use self_test::EARLIER_RULE;

/// Converts a document of the format with this `name` from an earlier `version`. `file` is where it is stored.
pub(super) fn migrate(name: &str, version: u64, document: &mut Value, file: Option<&Path>) {
    let document = &mut Earlier::new(document, version, file);
    match (name, version) {
        ("regatta.run", ..4) => run::run(document),
        ("regatta.failure", ..5) => run::failure(document),
        ("regatta.bench", ..4) => bench::benchmark(document),
        ("regatta.gate", ..4) => gate::gate(document),
        ("regatta.self-test", ..3) => self_test::self_test(document),
        // The other formats have only gained optional fields.
        _ => {}
    }

    if name == "regatta.failure" && version < 6 {
        run::twice(document);
    }
    match (name, version) {
        ("regatta.run", ..5) => document.each("/scenarios", |run| {
            as_notes(run, "/evidence/notes");
            run.each("/findings", run::mark_late_harness);
        }),
        ("regatta.explore", ..5) => document.each("/sources", |source| as_notes(source, "/notes")),
        _ => {}
    }
}

/// Adds the warnings, which a pass could have up to version 4, to the notes at this place.
fn as_notes(document: &mut Earlier<'_>, place: &str) {
    let Some(Value::Array(mut all)) = document.take("/warnings") else { return };
    all.extend(document.get(place).as_array().into_iter().flatten().cloned());
    document.set(place, all);
}

fn is_first_shape(document: &Earlier<'_>) -> bool {
    document.get("/origin").is_null() && !document.get("/machine").is_null()
}

fn origin(document: &mut Earlier<'_>, revision: &str) {
    document.rename(revision, "/origin/revision");
    for field in ["command", "unix_s", "machine"] {
        document.rename(&format!("/{field}"), &format!("/origin/{field}"));
    }
}

fn decisions(document: &mut Earlier<'_>, from: &str, to: &str) {
    for (old, new) in [("decisions", "count"), ("alarms", "regressions"), ("inconclusive", "inconclusive")] {
        document.rename(&format!("{from}/{old}"), &format!("{to}/{new}"));
    }
}

/// Converts how much higher the earlier rate was into how much lower the later rate is.
fn as_decrease(document: &mut Earlier<'_>, place: &str) {
    if let Some(share) = document.get(place).as_f64() {
        document.set(place, share / (1.0 + share));
    }
}

/// The JSON values on the lines of a file that may be missing.
fn lines(file: &Path) -> Vec<Value> {
    let text = fs::read_to_string(file).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
