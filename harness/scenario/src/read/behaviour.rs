//! What processes do: the built-in behaviours with their arguments, and those that a user's crate registers.

use serde_json::{Value as Json, json};

use super::fields::{Fields, Found, describe};
use crate::model::SendWay;

/// Reads the arguments of a behaviour.
type ReadArguments = fn(&Fields<'_>);

/// The behaviours that every node has, with the arguments that they take. A user's own are passed on unchecked.
const BEHAVIOURS: &[(&str, ReadArguments)] = &[
    ("echo", |f| numbers(f, &["work_ns", "work_turns", "work_allocations"])),
    ("counter", |_| {}),
    ("sink", |_| {}),
    ("relay", |f| to(f, &[])),
    ("ticker", |f| to(f, &["every_ms", "count", "body_bytes"])),
    ("linker", |f| to(f, &["every_ms"])),
    ("watcher", |f| to(f, &["every_ms", "count"])),
    ("mixer", |f| {
        to(f, &["every_ms", "count", "datagrams", "deadline_ms"]);
        f.word::<SendWay>("way").optional();
    }),
    ("server", |_| {}),
    ("asker", |f| to(f, &["every_ms", "deadline_ms", "body_bytes"])),
    ("register", |f| {
        f.text("name", "svc/register").optional();
        f.text("group", "registers").optional();
        numbers(f, &["replicas"]);
    }),
    ("replica", |_| {}),
    ("client", |f| to(f, &["every_ms", "count"])),
    ("caller", |f| to(f, &["every_ms", "deadline_ms"])),
    ("holder", |f| {
        numbers(f, &["count"]);
        f.text("prefix", "held").optional();
    }),
    ("churn", |f| numbers(f, &["per_second", "seconds", "lives_ms"])),
    ("unique", |f| {
        f.text("name", "svc/leader").optional();
    }),
    ("supervisor", |f| {
        f.nodes("on").required();
        f.text("factory", "sink").optional();
    }),
];

/// The names of the built-in behaviours.
pub fn behaviours() -> impl Iterator<Item = &'static str> + Clone {
    BEHAVIOURS.iter().map(|(name, _)| *name)
}

fn to(f: &Fields<'_>, others: &[&'static str]) {
    f.text("to", "svc/echo").required();
    numbers(f, others);
}

fn numbers(f: &Fields<'_>, keys: &[&'static str]) {
    for key in keys {
        f.integer(key, 0..=1 << 53).optional();
    }
}

impl Fields<'_> {
    /// A behaviour that is built in or registered.
    pub(super) fn behaviour(&self, key: &'static str) -> Found<'_, String> {
        let schema = json!({ "anyOf": [{ "enum": behaviours().collect::<Vec<_>>() }, { "type": "string" }] });
        let built_in = BEHAVIOURS.iter().map(|(name, _)| *name);
        let known = built_in.chain(self.context.vocabulary.behaviours.iter().map(String::as_str));
        self.value(key, "echo", schema, |given| given.known("behaviour", known, None))
    }

    /// `args`: what a process with this behaviour is given.
    pub(super) fn args(&self, behaviour: &str) -> Option<Json> {
        let is_registered = self.context.vocabulary.behaviours.contains(behaviour);
        let built_in = BEHAVIOURS.iter().find(|(name, _)| *name == behaviour && !is_registered);
        let args = self.value("args", "", json!({ "type": "object" }), |given| {
            if let Some((_, read)) = built_in {
                given.table_called(&format!("`args` of `{behaviour}`"), read)?;
            }
            let args = serde_json::to_value(given.node);
            args.map_err(|error| given.report(error.to_string(), None)).ok()
        });
        if let Some((_, read)) = built_in.filter(|_| !self.has("args")) {
            let args = describe(read).1;
            if let Some(key) = args.keys.iter().find(|key| key.required) {
                let help = format!("for example `args = {}`", args.example());
                self.report("", format!("`{behaviour}` needs `args.{}`", key.name), &*help);
            }
        }
        args.optional()
    }
}
