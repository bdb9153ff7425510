//! Keys and words of earlier releases.
//!
//! They are replaced in the tree before it is read, so readers, suggestions and shrunk files know only the current ones.
//! Old words inside conditions are read by [`condition`](crate::condition).

use serde_json::{Value as Json, json};

use crate::tree::{Node, Table, Value};

/// Replaces old keys and words in one cell of a file. Each value keeps its place.
pub(super) fn upgrade(file: &mut Table) {
    if let Some(network) = file.get_mut("network").and_then(Node::as_table_mut)
        && network.get("paths").is_none()
        && let Some(links) = network.entries.iter_mut().find(|entry| entry.key == "links")
    {
        "paths".clone_into(&mut links.key);
    }

    // `nobody` is also a name that a node can have.
    if file.tables("node").all(|node| node.text("name") != Some("nobody")) {
        for node in file.tables_mut("node").filter(|node| node.only_text("connect") == Some("nobody")) {
            replace(node, "connect", "none");
        }
    }

    for step in file.tables_mut("step") {
        upgrade_step(step);
    }
    for gate in file.tables_mut("gate") {
        upgrade_gate(gate);
    }
}

/// Makes the JSON schema accept old keys and words. They are patterns, which editors do not offer.
pub(super) fn accept_in(schema: &mut Json) {
    let keys = [("/properties/network", "links"), ("/properties/trust/additionalProperties", "role")];
    for (table, key) in keys {
        let table = schema.pointer_mut(table).expect("the schema has this table");
        table["patternProperties"] = json!({ format!("^{key}$"): { "deprecated": true } });
    }

    let words = schema.pointer_mut("/$defs/connect/properties/expect/anyOf").and_then(Json::as_array_mut);
    words
        .expect("a dial has words")
        .push(json!({ "type": "string", "pattern": "^linked$", "deprecated": true }));
}

fn upgrade_step(step: &mut Table) {
    let upgrade_dial = |dial: &mut Table| {
        if dial.text("expect") == Some("linked") {
            replace(dial, "expect", "connected");
        }
    };
    step.tables_mut("connect").for_each(upgrade_dial);
    step.get_mut("connect").and_then(Node::as_table_mut).into_iter().for_each(upgrade_dial);
}

fn upgrade_gate(gate: &mut Table) {
    if gate.get("exact").is_some_and(|exact| exact.node.value == Value::Boolean(false))
        && gate.get("paired").is_some()
    {
        gate.remove(&["exact"]);
    }

    let metric = match gate.text("metric").and_then(|metric| metric.split_once('.')) {
        Some((load, "times_sealed_udp")) => format!("{load}.normalized_rate"),
        Some((load, "times_sealed_udp_margin")) => format!("{load}.normalized_rate_margin"),
        _ => return,
    };
    replace(gate, "metric", &metric);
}

fn replace(table: &mut Table, key: &str, text: &str) {
    if let Some(node) = table.get_mut(key) {
        node.value = Node::text(text).value;
    }
}
