//! The keys of a `[[process]]` with a `command`, and the step and the expectation `run`.

use std::collections::BTreeMap;
use std::path::{Component, Path};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::choice::Choice;
use super::fields::{Fields, Found, Given, describe};
use super::image::image;
use super::schema;
use super::template::{Scope, built_in, placeholders};
use crate::model::{
    Action, CommandLine, Environment, JEPSEN, NodeList, Piece, Probe, ProbeKind, Program,
    READY_WITHIN_DEFAULT, Readiness, Restart, Rule, RunCommand, STOP_WITHIN_DEFAULT, Scenario, Target,
    Template, is_place,
};
use crate::tree::{Entry, Value};

const COMMAND_EXAMPLE: &str = r#"["redis-server", "--port", "6379"]"#;
/// The time of a command that is an expectation, unless the file says. An audit in Rust has as long.
pub(super) const EXPECTED_WITHIN: Duration = Duration::from_secs(30);
/// With [`RESTART_LIMIT`], this gives a database five seconds to recover before a service that needs it counts as looping.
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// As `StartLimitBurst` of systemd.
const RESTART_LIMIT: u64 = 5;
/// A run in `sim` takes no time, so only the pause bounds the number of restarts.
const RESTART_AFTER_MIN: Duration = Duration::from_millis(10);

/// How a program can be asked. `None` stands for a command, which needs the placeholders and variables of its process.
const PROBES: &[Choice<Option<ProbeKind>>] = &[
    Choice::keys("port", "Succeeds if this TCP port of the node accepts a connection.", |f, key| {
        Some(ProbeKind::Port(port(f, key)))
    }),
    Choice::table("http", "Succeeds if a `GET` has a status from 200 to 299.", |f| {
        let port = port(f, "port");
        let path = f.text("path", "/health").about("The path of the request.").or("/".to_owned());
        if !path.starts_with('/') {
            f.report("path", "`path` must begin with `/`", None);
        }
        Some(ProbeKind::Http { port, path })
    }),
    Choice::keys("command", "Succeeds if this command exits with 0.", |f, key| {
        f.ask(key, COMMAND_EXAMPLE, &command_schema);
        None
    }),
];

/// Reads the commands of one table.
pub(super) struct Commands<'a> {
    scope: Scope<'a>,
    env: Arc<[(String, Template)]>,
}

/// The program of a `[[process]]` table with these arguments.
pub(super) fn program(f: &Fields<'_>, args: Option<&Json>) -> Program {
    f.needs("key", "command");
    let lists = lists(f, &Scope { args, ..Scope::default() });
    let commands = Commands::new(f, Scope { args, lists: lists.into_iter().collect(), has_history: false });
    let ready = f.table("ready", |f| {
        let within = f.time("within").about("How long a start waits for it.").or(READY_WITHIN_DEFAULT);
        let every = f
            .time("every")
            .about("The pause before each attempt. It must be shorter than `within`.")
            .optional();
        if every.is_some_and(|every| every >= within) {
            f.report("every", "`every` must be shorter than `within`", None);
        }
        Readiness { probe: commands.probe(f), within, every }
    });
    let history =
        f.value("history", JEPSEN, &|| json!({ "const": JEPSEN }), |given| given.pick([JEPSEN].into_iter()));

    Program {
        build: build(f),
        image: image(f, &commands),
        runs_once: runs_once(f),
        command: commands
            .command(f)
            .about(
                "A program and its arguments, in place of a behaviour. No shell reads them. With `image`, \
                 it replaces the command of the image and follows its entry point.",
            )
            .or(CommandLine { arguments: Vec::new(), env: commands.env.clone() }),
        files: files(f, &commands.scope),
        setup: commands.setup(f),
        ready: ready.about("The probe that a start of the program waits for.").optional(),
        states: f.entries(
            "states",
            "Probes, by the names of states. The node is in a state while its probe succeeds.",
            |f| commands.probe(f),
        ),
        stop_signal: f
            .word("stop_signal")
            .about(
                "What `stop` sends to the process group of the program. The default is the signal of its \
                 image, or else `TERM`.",
            )
            .optional(),
        stop_within: f
            .time("stop_within")
            .about("How long the fault `stop` waits before it kills the program.")
            .or(STOP_WITHIN_DEFAULT),
        stop_status: stop_status(f),
        restart: restart(f),
        prints_history: history
            .about("Says that the program is a client, which prints its operations.")
            .optional()
            .is_some(),
    }
}

/// The table of the step `run`.
pub(super) fn run(f: &Fields<'_>) -> RunCommand {
    run_in(f, Scope::default())
}

/// The rule `run` of an expectation.
pub(super) fn expected_command(f: &Fields<'_>, key: &'static str) -> Rule {
    let read = |f: &Fields<'_>| run_in(f, Scope { has_history: true, ..Scope::default() });
    Rule::Command {
        run: f.table(key, read).optional().unwrap_or_else(|| describe(read).0),
        within: f.time("within").or(EXPECTED_WITHIN),
    }
}

/// The key `env_from` of a file.
pub(super) fn environment(f: &Fields<'_>) -> Environment {
    let files = f.list("env_from", ".env", &schema::text, |given| Some(given.text()?.text.as_str().into()));
    Environment(
        files
            .about(
                "Files of the project with the values for `{{env.NAME}}` that the environment lacks. A file \
                 has lines of `NAME=value`. The entry `\"NAME=file\"` takes a whole file as one value. The \
                 last file wins.",
            )
            .or_default(),
    )
}

/// The key `shared_paths` of a file.
pub(super) fn shared_paths(f: &Fields<'_>) -> Vec<Template> {
    let paths = f.list("shared_paths", "/tmp/fixtures", &schema::text, |given| {
        let text = &given.text()?.text;
        let path = Scope::default().template(given)?;
        if path.0.iter().any(|piece| matches!(piece, Piece::Node(..) | Piece::Seed)) {
            given.report(
                "a shared path is the same for all nodes",
                "use only `{{project}}` and `{{env.NAME}}`",
            );
        } else if !text.starts_with('/') && !text.starts_with("{{") {
            given.report("a shared path is absolute", "begin it with `/` or a placeholder");
        }
        Some(path)
    });
    paths.about("The paths of the machine that programs may change. All others are read-only.").or_default()
}

/// Reports a command that would read an empty history.
pub(super) fn check_history_is_printed(f: &Fields<'_>, scenario: &Scenario) {
    if scenario.programs().any(|(_, program)| program.prints_history) {
        return;
    }
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        if matches!(&expectation.rule, Rule::Command { run, .. } if run.reads_history()) {
            let help = "give the client's process `history = \"jepsen\"`";
            f.nth("expect", index).flaw(
                "run",
                "`{{history}}` is always empty: no program prints a history",
                help,
            );
        }
    }
}

/// Adds the time that programs have to become ready to each step that starts them, unless the step has its own `within`.
pub(super) fn allow_for_readiness(f: &Fields<'_>, scenario: &mut Scenario) {
    let mut times: BTreeMap<String, Duration> = BTreeMap::new();
    for (process, program) in scenario.programs() {
        if let Some(Readiness { within, .. }) = &program.ready {
            let time = times.entry(process.on.clone()).or_default();
            *time = time.saturating_add(*within);
        }
    }
    let of_nodes =
        |nodes: &[String]| nodes.iter().filter_map(|node| times.get(node)).copied().collect::<Vec<_>>();
    let of_target = |target: &Target| match target {
        Target::Nodes(nodes) => of_nodes(nodes),
        _ => target.group().map_or_else(|| times.values().copied().collect(), of_nodes),
    };

    for (index, step) in scenario.steps.iter_mut().enumerate() {
        let waits = match &step.action {
            Action::Start(nodes) => of_nodes(nodes),
            Action::Restart(target) => of_target(target),
            // Its limit is for each node's turn.
            Action::Upgrade { nodes, .. } => Vec::from_iter(of_target(nodes).into_iter().max()),
            _ => continue,
        };
        if !f.nth("step", index).has("within") {
            step.within = waits.into_iter().fold(step.within, Duration::saturating_add);
        }
    }
}

fn run_in(f: &Fields<'_>, scope: Scope<'_>) -> RunCommand {
    let commands = Commands::new(f, scope);
    let on = f
        .target("on")
        .about("The nodes that run the command in turn. Each has the time `within`.")
        .required();
    let kind = ProbeKind::Command(commands.command(f).about("The command. It must exit with 0.").required());
    let probe = Probe { kind, contains: commands.contains(f) };
    RunCommand {
        on,
        probe,
        retry: f.flag("retry").about("Whether the command is repeated until it succeeds.").or(false),
    }
}

impl<'a> Commands<'a> {
    pub(super) fn new(f: &Fields<'_>, scope: Scope<'a>) -> Self {
        let check = |name: &str| {
            (name.is_empty() || name.contains('='))
                .then_some("the name of a variable is not empty, and has no `=`")
        };
        let env = templates(f, "env", r#"{ PGHOST = "{{name}}" }"#, &scope, check);
        Self {
            env: env.about("The environment variables of the commands in this table.").or_default().into(),
            scope,
        }
    }

    pub(super) fn command<'f>(&self, f: &'f Fields<'_>) -> Found<'f, CommandLine> {
        self.under(f, "command")
    }

    pub(super) fn under<'f>(&self, f: &'f Fields<'_>, key: &'static str) -> Found<'f, CommandLine> {
        f.value(key, COMMAND_EXAMPLE, &command_schema, |given| self.line(given))
    }

    /// An empty one removes that of the image.
    pub(super) fn entrypoint<'f>(&self, f: &'f Fields<'_>) -> Found<'f, CommandLine> {
        let schema = &|| json!({ "type": "array", "items": plain_schema() });
        f.value("entrypoint", COMMAND_EXAMPLE, schema, |given| self.words(given))
    }

    fn line(&self, given: Given<'_>) -> Option<CommandLine> {
        if matches!(&given.node.value, Value::Array(all) if all.is_empty()) {
            given.report("this command is empty", "name a program, and then its arguments");
            return None;
        }
        self.words(given)
    }

    fn words(&self, given: Given<'_>) -> Option<CommandLine> {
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
        setup
            .about("A command, or a list of commands, to run before the first start of the node.")
            .or_default()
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
        let contains = f.value("contains", "leader", &plain_schema, |given| {
            let template = self.scope.template(given)?;
            if template.0 == [Piece::Text(String::new())] {
                given.report(
                    "`contains` is empty, so any output would match",
                    "to require no output, use `test -z`",
                );
            }
            Some(template)
        });
        contains
            .about(
                "A text that the standard output or the body must have, and not inside a longer word or \
                 number. `\"0\"` does not match `10` or `0.5`.",
            )
            .optional()
    }
}

fn runs_once(f: &Fields<'_>) -> bool {
    let runs_once = f
        .flag("once")
        .about(
            "Whether the program is a job, such as a migration. A job must exit with 0, and the first start \
             of its node waits for that.",
        )
        .or(false);
    for key in ["ready", "history"].into_iter().filter(|key| runs_once && f.has(key)) {
        f.report(key, format!("a program with `once` has no `{key}`"), "its node is ready when it has ended");
    }
    runs_once
}

fn stop_status(f: &Fields<'_>) -> Vec<u8> {
    let codes = f.integers("stop_status", 0..=u8::MAX.into()).not_empty();
    let codes = codes
        .about(
            "All statuses with which the program may end after its `stop_signal`. An end by a signal counts \
             as 128 plus its number. By default, the program must exit with 0 or end by that signal.",
        )
        .or_default();
    codes.into_iter().filter_map(|code| code.try_into().ok()).collect()
}

fn restart(f: &Fields<'_>) -> Option<Restart> {
    let policy = f
        .word("restart")
        .about(
            "Starts the program again when it ends by itself. `on-failure` leaves out the status 0. Without \
             this key, such an end fails the run.",
        )
        .optional();
    let after =
        f.time("restart_after").about("The pause before a restart, of at least 10ms.").or(RESTART_AFTER);
    let limit = f.integer("restart_limit", 1..=u32::MAX.into());
    let limit = limit
        .about(
            "The run fails if the program ends more often than this in a row, each time within 10 s of its \
             start. Any fault begins that count anew.",
        )
        .or(RESTART_LIMIT);

    if !f.has("restart") {
        for key in ["restart_after", "restart_limit"] {
            f.ignores(key, "the program has no `restart`");
        }
    } else if f.has("history") {
        f.report(
            "restart",
            "a client with `history` is not restarted",
            "let it catch its errors, and print them as `:info`",
        );
    } else if after < RESTART_AFTER_MIN {
        f.report("restart_after", "`restart_after` must be at least 10ms", None);
    }
    Some(Restart { policy: policy?, after, limit })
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
    build
        .about(
            "A command without placeholders that builds the program. `run`, `explore`, `shrink`, `replay`, \
             `bench` and `gate --base` run it first, in the folder of the project.",
        )
        .or_default()
}

pub(super) fn lists(f: &Fields<'_>, scope: &Scope<'_>) -> Vec<(String, Arc<NodeList>)> {
    let lists = f.entries(
        "lists",
        "New placeholders, by their names. Each stands for a list of texts about nodes.",
        |f| {
            let each = f.value("each", "{{name}}:2379", &schema::text, |given| scope.template(given));
            Arc::new(NodeList {
                of: f.nodes("of").required(),
                each: each.about("The text for one node, with that node's placeholders.").required(),
                join: f.text("join", " ").about("What stands between two texts.").or(",".to_owned()),
            })
        },
    );
    for (name, _) in lists.iter().filter(|(name, _)| built_in(name).is_some() || name.contains('.')) {
        let help = "give it a name without a dot that no placeholder has";
        f.report("lists", format!("a list cannot be called `{name}`"), help);
    }
    lists
}

fn files(f: &Fields<'_>, scope: &Scope<'_>) -> Vec<(String, Template)> {
    let check = |name: &str| {
        let is_below = Path::new(name).components().all(|part| matches!(part, Component::Normal(_)));
        let is_in_image = f.has("image") && is_place(Path::new(name));
        (name.is_empty() || !is_below && !is_in_image).then_some(
            "the path of a file lies below the node's data folder, or is an absolute one in its `image`",
        )
    };
    let files = templates(f, "files", r#"{ "redis.conf" = "bind {{ip}}" }"#, scope, check);
    files
        .about(
            "The texts of files, by their paths in the data folder or their absolute paths in the image. \
             They are written before the first start of the node.",
        )
        .or_default()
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
    u16::try_from(f.integer(key, 1..=u16::MAX.into()).about("The port of the server.").required())
        .unwrap_or_default()
}

fn plain_schema() -> Json {
    json!({ "type": ["string", "number", "boolean"] })
}

fn command_schema() -> Json {
    json!({ "type": "array", "minItems": 1, "items": plain_schema() })
}
