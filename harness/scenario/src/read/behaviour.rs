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

/// The behaviours that every node has, with what they do and the arguments that they take.
/// A user's own are passed on unchecked.
const BEHAVIOURS: &[(&str, &str, ReadArguments)] = &[
    ("echo", "Replies to each call with the body of the call.", |f| {
        number(f, "work_ns", WORK_SECONDS_MAX * 1_000_000_000, 0, "How long it computes before each reply.");
        number(f, "work_turns", WORK_TURNS_MAX, 0, "The turns of a loop before each reply.");
        number(f, "work_allocations", WORK_ALLOCATIONS_MAX, 0, "The allocations before each reply.");
    }),
    ("counter", "Counts messages and calls, and replies to a call with the count.", |_| {}),
    ("sink", "Receives messages, and does nothing else.", |_| {}),
    ("relay", "Forwards every message.", |f| to(f, RECEIVER)),
    ("ticker", "Sends numbered messages.", |f| {
        rounds(f, RECEIVER, 100);
        number(f, "count", MESSAGES_MAX, 1, "The messages of one round.");
        body(f);
    }),
    ("linker", "Links to a process in each round, and unlinks at once.", |f| rounds(f, RECEIVER, 100)),
    ("watcher", "Monitors one process after another, chosen at random, until it ends.", |f| {
        rounds(f, "It looks for the global names `to/0`, `to/1` and so on.", 100);
        number(f, "count", ARGUMENT_MAX, 100, "The number of those names.");
    }),
    ("mixer", "Sends messages of random sizes to random members of a group.", |f| {
        rounds(f, GROUP, 100);
        number(f, "count", MESSAGES_MAX, 10, "The messages of one round.");
        number(f, "datagrams", BURST_MAX, 0, "The datagrams after those messages.");
        deadline(f, 10_000);
        f.word::<SendWay>("way").about("How it sends. By default, it chooses for each message.").optional();
    }),
    ("server", "A typed server that answers an `asker`, but no step or load.", |_| {}),
    ("asker", "Calls a `server` in each round.", |f| {
        rounds(f, RECEIVER, 100);
        deadline(f, 1_000);
        body(f);
    }),
    ("register", "Holds a number. The request `r` reads it, and `w7` writes 7.", register),
    ("replica", "Keeps a copy of the value of a `register` in memory.", |_| {}),
    ("client", "Reads and writes a `register` at random.", |f| {
        rounds(f, RECEIVER, 50);
        number(f, "count", ARGUMENT_MAX, 50, "The number of its operations.");
    }),
    ("caller", "Calls the next member of a group in each round.", |f| {
        rounds(f, GROUP, 100);
        deadline(f, 1_000);
    }),
    ("holder", "Holds global names of the form `prefix/number`.", |f| {
        number(f, "count", BURST_MAX, 100, "The number of names.");
        f.text("prefix", "held").about("How the names begin. The default is its label.").optional();
    }),
    ("churn", "Starts processes with global names, and kills them again.", |f| {
        number(f, "per_second", BURST_MAX, 100, "How many it starts in a second.");
        number(f, "seconds", ARGUMENT_MAX, 10, "For how long it starts them.");
        number(f, "lives_ms", ARGUMENT_MAX, 50, "How long each process lives.");
    }),
    ("unique", "Competes to run the cluster's only process with a name.", |f| {
        f.text("name", "svc/leader")
            .about("That name. The default is its label. The process has the label `unique/NAME`.")
            .optional();
    }),
    ("supervisor", "Supervises one child on another node, with the label `LABEL/child`.", supervisor),
];

const RECEIVER: &str = "The receiver: a label, a global name or `name@node`.";
const GROUP: &str = "The name of the group.";

/// The names of the built-in behaviours.
pub fn behaviours() -> impl Iterator<Item = &'static str> + Clone {
    BEHAVIOURS.iter().map(|(name, ..)| *name)
}

/// The built-in behaviours and their arguments, as the JSON schema of a table with a key for each.
#[must_use]
pub fn schema_of_behaviours() -> Json {
    let all = describe(|f| {
        for &(name, about, read) in BEHAVIOURS {
            f.table(name, read).about(about).optional();
        }
    });
    all.1.schema()
}

fn to(f: &Fields<'_>, about: &str) {
    let to = f.text("to", "svc/echo").about(about).required();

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

fn rounds(f: &Fields<'_>, about_to: &str, every_ms: u64) {
    to(f, about_to);
    number(f, "every_ms", ARGUMENT_MAX, every_ms, "The time between two rounds.");
}

fn deadline(f: &Fields<'_>, default: u64) {
    number(f, "deadline_ms", ARGUMENT_MAX, default, "How long it waits for an answer.");
}

fn body(f: &Fields<'_>) {
    number(f, "body_bytes", PAYLOAD_BYTES_MAX, 0, "The size of the body of each message.");
}

/// `default` only describes the argument. The behaviour itself applies it.
fn number(f: &Fields<'_>, key: &'static str, most: u64, default: u64, about: &str) {
    let limit = if most < ARGUMENT_MAX { format!(" The limit is {most}.") } else { String::new() };
    let number = f.integer(key, 0..=ARGUMENT_MAX).about(format_args!("{about}{limit}")).or(default);
    if number > most {
        f.flaw(key, format!("`{key}` must be at most {most}, not {number}"), "use a lower number");
    }
}

fn register(f: &Fields<'_>) {
    f.text("name", "svc/register")
        .about("Makes it compete to run the cluster's only register with this global name.")
        .optional();
    f.text("group", "registers").about("The group of its replicas.").optional();
    if f.integer("replicas", 0..=ARGUMENT_MAX)
        .about("The number of replicas. Without any, the value is lost when its node ends.")
        .or(0)
        == 0
    {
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
    f.nodes("on").about("The child starts on the first other node of these that accepts it.").required();
    // A scenario may want every node to refuse the child.
    if let Some(factory) =
        f.text("factory", "sink").about("The behaviour of the child. The default is `\"sink\"`.").optional()
        && !f.behaviours().any(|known| known == factory)
    {
        let help = suggestion(&factory, f.behaviours(), "behaviours");
        f.warn("factory", format!("there is no behaviour `{factory}`, so the child never starts"), &help);
    }
}

impl Fields<'_> {
    /// The behaviours that are built in or registered.
    fn behaviours(&self) -> impl Iterator<Item = &str> + Clone {
        let built_in = BEHAVIOURS.iter().map(|(name, ..)| *name);
        built_in.chain(self.context.vocabulary.of_processes())
    }

    pub(super) fn has_own_behaviours(&self) -> bool {
        self.context.vocabulary.of_processes().next().is_some()
    }

    /// A behaviour that is built in or registered.
    pub(super) fn behaviour(&self, key: &'static str) -> Found<'_, String> {
        let schema = &|| schema::open_words(behaviours());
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
        ranges
            .about(
                "The lowest and the highest value that `explore` gives to each of these arguments, as in `{ \
                 every_ms = [1, 1000] }`. Other runs use `args`.",
            )
            .optional();
    }

    /// Checks that a built-in behaviour takes a number under this name.
    fn check_varied(&self, key: &str, behaviour: &str, argument: &str) {
        let Some(read) = self.built_in(behaviour) else { return };
        let number = schema::integer(&(0..=ARGUMENT_MAX));
        let arguments = describe(read).1.keys;
        let numbers = arguments.iter().filter(|it| it.schema["anyOf"] == number["anyOf"]).map(|it| it.name);
        if numbers.clone().all(|name| name != argument) {
            let message =
                format!("`{key}` names `{argument}`, which is no numeric argument of `{behaviour}`");
            self.flaw(key, message, &suggestion(argument, numbers, "numeric arguments"));
        }
    }

    /// The reader of a built-in behaviour's arguments, unless a user's own behaviour has taken its name.
    fn built_in(&self, behaviour: &str) -> Option<ReadArguments> {
        let is_registered = self.context.vocabulary.behaviours.contains(behaviour);
        BEHAVIOURS.iter().find(|(name, ..)| *name == behaviour && !is_registered).map(|(.., read)| *read)
    }

    /// `args`: what a process with this behaviour is given.
    pub(super) fn args(&self, behaviour: &str) -> Option<Json> {
        let built_in = self.built_in(behaviour);
        let args = self.value("args", "", &|| json!({ "type": "object" }), |given| {
            if let Some(read) = built_in {
                given.table_called(&format!("`args` of `{behaviour}`"), read)?;
            }
            let args = serde_json::to_value(given.node);
            let mut args = args.map_err(|error| given.report(error.to_string(), None)).ok()?;
            if let (Some(_), "supervisor", Some(table)) = (built_in, behaviour, given.node.as_table()) {
                // The process takes a list of nodes; the file can also give one node, or groups.
                let groups = table.texts("on").filter_map(|name| self.context.names.nodes.get(name));
                args["on"] = groups.flatten().cloned().collect();
            }
            Some(args)
        });
        if let Some(read) = built_in.filter(|_| !self.has("args")) {
            let args = describe(read).1;
            if let Some(key) = args.keys.iter().find(|key| key.required) {
                let help = format!("for example `args = {}`", args.example());
                self.report("", format!("`{behaviour}` needs `args.{}`", key.name), &*help);
            }
        }
        args.about(
            "The arguments of the behaviour. Your own code reads them with `Setup::number` and \
             `Setup::text`, and a program as `{{args.NAME}}`.",
        )
        .optional()
    }
}
