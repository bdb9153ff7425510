//! `known`: the bugs that `explore` sets aside.

use std::collections::BTreeMap;

use serde_json::json;

use super::fields::{Fields, Given};
use crate::tree::Entry;

/// Reads the reason for each signature.
pub(super) fn known(f: &Fields<'_>) -> BTreeMap<String, String> {
    let schema = || json!({ "type": "object", "additionalProperties": { "type": "string", "minLength": 1 } });
    let bugs = f.value("known", r#"{ "error: no header" = "fixed upstream" }"#, &schema, |given| {
        let Some(table) = given.node.as_table() else { return given.wrong_type("a table") };
        let bug = |Entry { key, node, .. }: &Entry| {
            let given = Given { node, ..given };
            let reason = node.as_text().or_else(|| given.wrong_type("a table of strings"))?;
            if reason.trim().is_empty() {
                given.report("a known bug needs a reason", "say why it is set aside, or where it is tracked");
            }
            Some((key.clone(), reason.to_owned()))
        };
        Some(table.entries.iter().filter_map(bug).collect())
    });
    bugs.about("The bugs that `explore` sets aside, as its report names them, each with a reason.")
        .or_default()
}
