//! The keys of a `[[process]]` with a `command`, and the step `run`.

use std::path::{Component, Path};
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::choice::Choice;
use super::fields::{Fields, Found, Given};
use super::schema;
use super::template::{Scope, built_in, placeholders};
use crate::model::{
    CommandLine, JEPSEN, NodeList, Probe, ProbeKind, Program, READY_WITHIN_DEFAULT, RunCommand, Template,
};
use crate::tree::{Entry, Value};

const COMMAND_EXAMPLE: &str = r#"["redis-server", "--port", "6379"]"#;

/// How a program can be asked. `None` stands for a command, which needs the placeholders and variables of its process.
const PROBES: &[Choice<Option<ProbeKind>>] = &[
    Choice::keys("port", "A TCP port that accepts connections.", |f, key| {
        Some(ProbeKind::Port(port(f, key)))
    }),
    Choice::table("http", "A `GET` with a status from 200 to 299.", |f| {
        let (port, path) = (port(f, "port"), f.text("path", "/health").or("/".to_owned()));
        if !path.starts_with('/') {
            f.report("path", "`path` must begin with `/`", None);
        }
        Some(ProbeKind::Http { port, path })
    }),
    Choice::keys("command", "A command that exits with 0.", |f, key| {
        f.ask(key, COMMAND_EXAMPLE, &command_schema);
        None
    }),
];

/// Reads the commands of one table.
struct Commands<'a> {
    scope: Scope<'a>,
    env: Arc<[(String, Template)]>,
}

/// The program of a `[[process]]` table with these arguments.
pub(super) fn program(f: &Fields<'_>, args: Option<&Json>) -> Program {
    f.needs("key", "command");
    let lists = lists(f, &Scope { args, ..Scope::default() });
    let commands = Commands::new(f, Scope { args, lists: lists.into_iter().collect() });
    let ready = f.table("ready", |f| {
        let within = f.time("within").about("How long a start waits for it.").or(READY_WITHIN_DEFAULT);
        (commands.probe(f), within)
    });
    let history =
        f.value("history", JEPSEN, &|| json!({ "const": JEPSEN }), |given| given.pick([JEPSEN].into_iter()));

    Program {
        build: build(f),
        command: commands
            .command(f)
            .about("A program and its arguments, in place of a behaviour.")
            .or_default(),
        files: files(f, &commands.scope),
        setup: commands.setup(f),
        ready: ready.about("What succeeds once the program is ready.").optional(),
        states: f.entries("states", "What succeeds while the node is in each state.", |f| commands.probe(f)),
        stop_signal: f.word("stop_signal").about("What the step `stop` sends to the program.").or_default(),
        prints_history: history
            .about("The program is a client, and prints its operations.")
            .optional()
            .is_some(),
    }
}

/// The table of the step `run`.
pub(super) fn run(f: &Fields<'_>) -> RunCommand {
    let commands = Commands::new(f, Scope::default());
    let on = f.target("on").required();
    let kind = ProbeKind::Command(commands.command(f).required());
    let probe = Probe { kind, contains: commands.contains(f) };
    RunCommand {
        on,
        probe,
        retry: f.flag("retry").about("Whether it runs again until it succeeds.").or(false),
    }
}

impl<'a> Commands<'a> {
    fn new(f: &Fields<'_>, scope: Scope<'a>) -> Self {
        let check = |name: &str| {
            (name.is_empty() || name.contains('='))
                .then_some("the name of a variable is not empty, and has no `=`")
        };
        let env = templates(f, "env", r#"{ PGHOST = "{{name}}" }"#, &scope, check);
        Self { env: env.about("The environment variables of its commands.").or_default().into(), scope }
    }

    fn command<'f>(&self, f: &'f Fields<'_>) -> Found<'f, CommandLine> {
        f.value("command", COMMAND_EXAMPLE, &command_schema, |given| self.line(given))
    }

    fn line(&self, given: Given<'_>) -> Option<CommandLine> {
        if matches!(&given.node.value, Value::Array(all) if all.is_empty()) {
            given.report("this command is empty", "name a program, and then its arguments");
            return None;
        }
        let given = Given { example: COMMAND_EXAMPLE, ..given };
        let arguments = given.elements("a list of arguments")?.filter_map(|it| self.scope.template(it));
        Some(CommandLine { arguments: arguments.collect(), env: self.env.clone() })
    }

    fn setup(&self, f: &Fields<'_>) -> Vec<CommandLine> {
        let schema = &|| schema::one_or_many(command_schema());
        let setup = f.value("setup", COMMAND_EXAMPLE, schema, |given| {
            if f.table.list("setup").first().is_some_and(|first| matches!(first.value, Value::Array(_))) {
                Some(given.elements("a list of commands")?.filter_map(|it| self.line(it)).collect())
            } else {
                Some(vec![self.line(given)?])
            }
        });
        setup.about("A command, or several, that run before the node's first start.").or_default()
    }

    fn probe(&self, f: &Fields<'_>) -> Probe {
        let (_, kind) = f.one_of("probe", PROBES);
        let kind = kind.unwrap_or_else(|| ProbeKind::Command(self.command(f).or_default()));
        if f.has("port") && f.has("contains") {
            f.report(
                "contains",
                "a port gives no answer that could contain a text",
                "use `http` or `command`",
            );
        }
        Probe { kind, contains: self.contains(f) }
    }

    fn contains(&self, f: &Fields<'_>) -> Option<Template> {
        let contains = f.value("contains", "leader", &plain_schema, |given| self.scope.template(given));
        contains.about("A text that the output or the body must have.").optional()
    }
}

fn build(f: &Fields<'_>) -> Vec<String> {
    let schema = &|| json!({ "type": "array", "minItems": 1, "items": schema::text() });
    let build = f.value("build", r#"["go", "build", "-o", "bin/server"]"#, schema, |given| {
        let words = given.elements("a list of arguments")?.map(|word| Some(word.text()?.text.clone()));
        let words: Vec<String> = words.collect::<Option<_>>()?;
        if words.is_empty() {
            given.report("this command is empty", "name a program, and then its arguments");
        } else if words.iter().any(|word| placeholders(word).next().is_some()) {
            given.report(
                "`build` has no placeholders",
                "it runs in the folder of the project, so use relative paths",
            );
        }
        Some(words)
    });
    build.about("A command that builds the program, in the folder of the project.").or_default()
}

fn lists(f: &Fields<'_>, scope: &Scope<'_>) -> Vec<(String, Arc<NodeList>)> {
    let lists = f.entries("lists", "Placeholders that stand for a text about each of some nodes.", |f| {
        let each = f.value("each", "{{name}}:2379", &schema::text, |given| scope.template(given));
        Arc::new(NodeList {
            of: f.nodes("of").required(),
            each: each.required(),
            join: f
                .text("join", " ")
                .about("What stands between two texts; a comma if absent.")
                .or(",".to_owned()),
        })
    });
    for (name, _) in lists.iter().filter(|(name, _)| built_in(name).is_some() || name.contains('.')) {
        let help = "give it a name without a dot that no placeholder has";
        f.report("lists", format!("a list cannot be called `{name}`"), help);
    }
    lists
}

fn files(f: &Fields<'_>, scope: &Scope<'_>) -> Vec<(String, Template)> {
    let check = |name: &str| {
        let is_below = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
        (name.is_empty() || !is_below).then_some("the path of a file lies below the node's data folder")
    };
    let files = templates(f, "files", r#"{ "redis.conf" = "bind {{ip}}" }"#, scope, check);
    files.about("Files that are written into the data folder before the node's first start.").or_default()
}

/// A table of texts. `check` returns the rule that a key breaks.
fn templates<'f>(
    f: &'f Fields<'_>,
    key: &'static str,
    example: &'static str,
    scope: &Scope<'_>,
    check: impl Fn(&str) -> Option<&'static str>,
) -> Found<'f, Vec<(String, Template)>> {
    let schema = &|| json!({ "type": "object", "additionalProperties": plain_schema() });
    f.value(key, example, schema, |given| {
        let table = given.node.as_table().or_else(|| given.wrong_type("a table of texts"))?;
        let entry = |Entry { key: name, node, .. }: &Entry| {
            let given = Given { key: name, example: "text", node, ..given };
            if let Some(rule) = check(name) {
                given.report(format!("`{key}` cannot have `{name}`"), rule);
            }
            Some((name.clone(), scope.template(given)?))
        };
        Some(table.entries.iter().filter_map(entry).collect())
    })
}

fn port(f: &Fields<'_>, key: &'static str) -> u16 {
    u16::try_from(f.integer(key, 1..=u16::MAX.into()).required()).unwrap_or_default()
}

fn plain_schema() -> Json {
    json!({ "type": ["string", "number", "boolean"] })
}

fn command_schema() -> Json {
    json!({ "type": "array", "minItems": 1, "items": plain_schema() })
}
