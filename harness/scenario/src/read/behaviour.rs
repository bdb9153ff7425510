//! What processes do: the built-in behaviours with their arguments, and those that a user's crate registers.

use serde_json::{Value as Json, json};

use super::fields::{Fields, Found, describe};
use super::limits::{
    ARGUMENT_MAX, BURST_MAX, MESSAGES_MAX, PAYLOAD_BYTES_MAX, WORK_ALLOCATIONS_MAX, WORK_SECONDS_MAX,
    WORK_TURNS_MAX,
};
use super::schema;
use crate::diagnostic::suggestion;
use crate::model::SendWay;

/// Reads the arguments of a behaviour.
type ReadArguments = fn(&Fields<'_>);

/// An argument that is a number, with its limit.
type Number = (&'static str, u64);

const EVERY: Number = ("every_ms", ARGUMENT_MAX);
const DEADLINE: Number = ("deadline_ms", ARGUMENT_MAX);
const MESSAGES: Number = ("count", MESSAGES_MAX);
const BODY: Number = ("body_bytes", PAYLOAD_BYTES_MAX);

/// The behaviours that every node has, with the arguments that they take. A user's own are passed on unchecked.
const BEHAVIOURS: &[(&str, ReadArguments)] = &[
    ("echo", |f| {
        let time = ("work_ns", WORK_SECONDS_MAX * 1_000_000_000);
        numbers(f, &[time, ("work_turns", WORK_TURNS_MAX), ("work_allocations", WORK_ALLOCATIONS_MAX)]);
    }),
    ("counter", |_| {}),
    ("sink", |_| {}),
    ("relay", |f| to(f, &[])),
    ("ticker", |f| to(f, &[EVERY, MESSAGES, BODY])),
    ("linker", |f| to(f, &[EVERY])),
    ("watcher", |f| to(f, &[EVERY, ("count", ARGUMENT_MAX)])),
    ("mixer", |f| {
        to(f, &[EVERY, MESSAGES, ("datagrams", BURST_MAX), DEADLINE]);
        f.word::<SendWay>("way").optional();
    }),
    ("server", |_| {}),
    ("asker", |f| to(f, &[EVERY, DEADLINE, BODY])),
    ("register", register),
    ("replica", |_| {}),
    ("client", |f| to(f, &[EVERY, ("count", ARGUMENT_MAX)])),
    ("caller", |f| to(f, &[EVERY, DEADLINE])),
    ("holder", |f| {
        numbers(f, &[("count", BURST_MAX)]);
        f.text("prefix", "held").optional();
    }),
    ("churn", |f| {
        numbers(f, &[("per_second", BURST_MAX), ("seconds", ARGUMENT_MAX), ("lives_ms", ARGUMENT_MAX)]);
    }),
    ("unique", |f| {
        f.text("name", "svc/leader").optional();
    }),
    ("supervisor", supervisor),
];

/// The names of the built-in behaviours.
pub fn behaviours() -> impl Iterator<Item = &'static str> + Clone {
    BEHAVIOURS.iter().map(|(name, _)| *name)
}

fn to(f: &Fields<'_>, others: &[Number]) {
    let to = f.text("to", "svc/echo").required();
    numbers(f, others);

    // A user's own behaviour can take any name.
    let context = f.context;
    if context.vocabulary.behaviours.is_empty()
        && !context.warnings.is_full()
        && !context.names.may_receive(&to)
    {
        let help = suggestion(&to, context.names.receivers_around(&to), "processes and groups");
        f.warn(
            "to",
            format!("no process or group of the file is called `{to}`, so nothing reaches it"),
            &help,
        );
    }
}

fn numbers(f: &Fields<'_>, numbers: &[Number]) {
    for (key, most) in numbers {
        if let Some(number) = f.integer(key, 0..=ARGUMENT_MAX).optional().filter(|number| number > most) {
            f.flaw(key, format!("`{key}` must be at most {most}, not {number}"), "use a lower number");
        }
    }
}

fn register(f: &Fields<'_>) {
    f.text("name", "svc/register").optional();
    f.text("group", "registers").optional();
    if f.integer("replicas", 0..=ARGUMENT_MAX).or(0) == 0 {
        f.ignores("group", "the register has no `replicas`");
    } else if !f.has("group") {
        f.warn(
            "replicas",
            "without a `group` the register finds no replica, and never replies",
            "name their group",
        );
    }
}

fn supervisor(f: &Fields<'_>) {
    f.nodes("on").required();
    // A scenario may want every node to refuse the child.
    if let Some(factory) = f.text("factory", "sink").optional()
        && !f.behaviours().any(|known| known == factory)
    {
        let help = suggestion(&factory, f.behaviours(), "behaviours");
        f.warn("factory", format!("there is no behaviour `{factory}`, so the child never starts"), &help);
    }
}

impl Fields<'_> {
    /// The behaviours that are built in or registered.
    fn behaviours(&self) -> impl Iterator<Item = &str> + Clone {
        let built_in = BEHAVIOURS.iter().map(|(name, _)| *name);
        built_in.chain(self.context.vocabulary.of_processes())
    }

    pub(super) fn has_own_behaviours(&self) -> bool {
        self.context.vocabulary.of_processes().next().is_some()
    }

    /// A behaviour that is built in or registered.
    pub(super) fn behaviour(&self, key: &'static str) -> Found<'_, String> {
        let schema =
            &|| json!({ "anyOf": [{ "enum": behaviours().collect::<Vec<_>>() }, { "type": "string" }] });
        self.value(key, "echo", schema, |given| given.known("behaviour", self.behaviours()))
    }

    /// The ranges from which `explore` draws arguments. A run of the file itself does not use them.
    pub(super) fn ranges(&self, key: &'static str, behaviour: &str) {
        let number = json!({ "type": "integer", "minimum": 0 });
        let range = json!({ "type": "array", "items": number, "minItems": 2, "maxItems": 2 });
        let schema = &|| json!({ "type": "object", "additionalProperties": range });
        let ranges = self.value(key, "{ every_ms = [1, 1000] }", schema, |given| {
            let table = given.node.as_table().or_else(|| given.wrong_type("a table of ranges"))?;
            for entry in &table.entries {
                self.check_varied(key, behaviour, &entry.key);
                let ends = serde_json::to_value(&entry.node).and_then(serde_json::from_value::<[u64; 2]>);
                if !ends.is_ok_and(|[low, high]| low <= high) {
                    let message = format!("`{}` of `{key}` is not a range of whole numbers", entry.key);
                    given.report(message, "give the lowest and the highest value, as in `[1, 1000]`");
                }
            }
            Some(())
        });
        ranges.about("The lowest and highest values that `explore` gives to arguments.").optional();
    }

    /// Checks that a built-in behaviour takes a number under this name.
    fn check_varied(&self, key: &str, behaviour: &str, argument: &str) {
        let Some((_, read)) = self.built_in(behaviour) else { return };
        let number = schema::integer(&(0..=ARGUMENT_MAX));
        let arguments = describe(read).1.keys;
        let numbers = arguments.iter().filter(|it| it.schema["anyOf"] == number["anyOf"]).map(|it| it.name);
        if numbers.clone().all(|name| name != argument) {
            let message =
                format!("`{key}` names `{argument}`, which is no numeric argument of `{behaviour}`");
            self.flaw(key, message, &suggestion(argument, numbers, "numeric arguments"));
        }
    }

    /// The entry of a built-in behaviour, unless a user's own behaviour has taken its name.
    fn built_in(&self, behaviour: &str) -> Option<&'static (&'static str, ReadArguments)> {
        let is_registered = self.context.vocabulary.behaviours.contains(behaviour);
        BEHAVIOURS.iter().find(|(name, _)| *name == behaviour && !is_registered)
    }

    /// `args`: what a process with this behaviour is given.
    pub(super) fn args(&self, behaviour: &str) -> Option<Json> {
        let built_in = self.built_in(behaviour);
        let args = self.value("args", "", &|| json!({ "type": "object" }), |given| {
            if let Some((_, read)) = built_in {
                given.table_called(&format!("`args` of `{behaviour}`"), read)?;
            }
            let args = serde_json::to_value(given.node);
            let mut args = args.map_err(|error| given.report(error.to_string(), None)).ok()?;
            if let (Some(("supervisor", _)), Some(table)) = (built_in, given.node.as_table()) {
                // The process takes a list of nodes; the file can also give one node, or groups.
                let groups = table.texts("on").filter_map(|name| self.context.names.nodes.get(name));
                args["on"] = groups.flatten().cloned().collect();
            }
            Some(args)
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
