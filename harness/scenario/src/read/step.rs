//! `[[step]]`: one verb each.

use super::choice::Choice;
use super::fault::fault;
use super::fields::Fields;
use super::limits::{MESSAGES_MAX, SENDERS_MAX};
use super::program::run;
use crate::model::{
    Action, Actor, AttachList, AttachQuery, Dial, DialResult, Heal, PAYLOAD_BYTES_MIN, STEP_WITHIN_DEFAULT,
    ScopedName, Spawn, SpawnResult, Step, Tolerance,
};

/// The verbs. To add one, add it here and to [`Action`]: the reader, its messages, the capabilities and the JSON schema
/// follow.
pub(super) const VERBS: &[Choice<Action>] = &[
    Choice::table("start", "Starts nodes that do not run, one after another.", |f| {
        Action::Start(f.nodes("node").required())
    }),
    Choice::table("stop", "Ends nodes in an orderly way.", |f| Action::Stop(f.target("node").required())),
    Choice::table("kill", "Ends nodes, or a process, at once.", |f| f.one_of("target", VICTIMS).1),
    Choice::table(
        "pause",
        "Suspends nodes, whose sockets stay open, unread; or a process, whose mailbox fills.",
        |f| f.one_of("target", PAUSED).1,
    ),
    Choice::table("resume", "Resumes paused nodes, or a process.", |f| f.one_of("target", RESUMED).1),
    Choice::table(
        "restart",
        "Starts nodes again, with a new incarnation; kills them first if they run.",
        |f| Action::Restart(f.target("node").required()),
    ),
    Choice::table("upgrade", "Moves nodes to the other build, each when the one before is ready.", |f| {
        Action::Upgrade {
            nodes: f.target("node").required(),
            to: f.word("to").about("The build that they get; `previous` rolls back.").or_default(),
        }
    }),
    Choice::table("spawn", "Spawns a process from a factory of a node.", |f| Action::Spawn(spawn(f))),
    Choice::table("send", "Sends messages with sequence numbers and checksums.", |f| {
        let from = f.actor("from").required();
        let senders = f.integer("senders", 1..=SENDERS_MAX).or(1);
        if let (Actor::Process(label), 2..) = (&from, senders) {
            let message = format!("`{label}` is one process: it cannot be several senders");
            f.report("senders", message, "send `from` a node to have senders of their own");
        }
        Action::Send {
            from,
            to: f.receiver("to").required(),
            count: f.integer("count", 1..=MESSAGES_MAX).or(1),
            payload: f.payload().or(PAYLOAD_BYTES_MIN),
            senders,
        }
    }),
    Choice::table("call", "Sends a request and waits for the reply.", |f| Action::Call {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
        payload: f.payload().or(PAYLOAD_BYTES_MIN),
        expect: f.word("expect").or_default(),
    }),
    Choice::keys("act", "Hands a request to a process, and does not wait for a reply.", |f, key| {
        Action::Act {
            process: f.process(key).required(),
            with: f.json("with", "{ do = \"send\" }").about("The body of the request.").or_default(),
        }
    }),
    Choice::table("register", "Gives a process a name.", register),
    Choice::table("unregister", "Takes a name from a process.", |f| Action::Unregister {
        process: f.process("process").required(),
        name: f.one_of("name", NAMES).1,
    }),
    Choice::table("join", "Adds a process to a group.", |f| Action::Join {
        process: f.process("process").required(),
        group: f.text("group", "workers").required(),
    }),
    Choice::table("leave", "Removes a process from a group.", |f| Action::Leave {
        process: f.process("process").required(),
        group: f.text("group", "workers").required(),
    }),
    Choice::table("link", "Links two processes.", |f| Action::Link {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
    }),
    Choice::table("monitor", "Monitors a process.", |f| Action::Monitor {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
    }),
    Choice::table("exit", "Sends an exit signal to a process.", |f| Action::Exit {
        from: f.actor("from").optional(),
        to: f.receiver("process").required(),
        reason: f.text("reason", "shutdown").or("shutdown".to_owned()),
    }),
    Choice::table("attach", "Inspects a running node, as an operator does.", |f| {
        let (from, to) = (f.node("from").optional(), f.node("to").required());
        if from.as_ref() == Some(&to) {
            let help = "leave `from` out: another node with the same trust is taken";
            f.report("from", format!("`{to}` cannot attach to itself"), help);
        }
        let (_, query) = f.one_of("query", QUERIES);
        if matches!(query, AttachQuery::Run(_)) {
            f.ignores("from", "a command does not come from a node");
        }
        Action::Attach { from, to, query, expect: f.texts("expect", "svc/counter").or_default() }
    }),
    Choice::keys("await", "Waits until a condition holds.", |f, key| Action::Await {
        condition: f.condition(key).required(),
        hold: f.time("for").about("How long it must hold without a break.").optional(),
    }),
    Choice::keys("barrier", "Waits until no message is queued anywhere.", |f, key| {
        f.only_true(key);
        Action::Barrier
    }),
    Choice::table("fault", "Begins a fault, which stays until it is healed.", |f| Action::Fault(fault(f))),
    Choice::keys("heal", "Ends faults: `all`, or those with these ids.", |f, key| {
        let ids = f.ids(key, "fault", &f.context.names.ids.faults, Some("all")).required();
        Action::Heal(if ids == ["all"] { Heal::All } else { Heal::Ids(ids) })
    }),
    Choice::keys("connect", "Dials nodes explicitly, all at the same moment.", |f, key| {
        Action::Connect(f.each(key, "{ from = \"n1\", to = \"n2\" }", dial).not_empty().required())
    }),
    Choice::table("rotate", "Issues new certificates to nodes.", |f| {
        Action::Rotate(f.nodes("node").required())
    }),
    Choice::table("revoke", "Revokes the certificates of nodes.", |f| {
        Action::Revoke(f.nodes("node").required())
    }),
    Choice::keys("load", "Runs loads, all at the same time, and waits for the last.", |f, key| {
        Action::Load(f.ids(key, "load", &f.context.names.ids.loads, None).required())
    }),
    Choice::keys("snapshot", "Compares a view of the cluster with its accepted text.", |f, key| {
        f.text("id", "registry-after-heal").required();
        Action::Snapshot(f.word(key).required())
    }),
    Choice::table("run", "Runs a command on nodes, and checks its result.", |f| Action::Run(run(f))),
    Choice::keys("sleep", "Lets time pass; an `await` is nearly always better.", |f, key| {
        Action::Sleep(f.duration(key).required())
    }),
];

const VICTIMS: &[Choice<Action>] = &[
    Choice::keys("node", "The nodes to end.", |f, key| Action::Kill(f.target(key).required())),
    Choice::keys("process", "The process to end.", |f, key| Action::Exit {
        from: None,
        to: f.receiver(key).required(),
        reason: "kill".to_owned(),
    }),
];

const PAUSED: &[Choice<Action>] = &[
    Choice::keys("node", "The nodes to pause.", |f, key| Action::Pause(f.target(key).required())),
    Choice::keys("process", "The process to pause.", |f, key| Action::Suspend {
        process: f.process(key).required(),
        suspended: true,
    }),
];

const RESUMED: &[Choice<Action>] = &[
    Choice::keys("node", "The nodes to resume.", |f, key| Action::Resume(f.target(key).required())),
    Choice::keys("process", "The process to resume.", |f, key| Action::Suspend {
        process: f.process(key).required(),
        suspended: false,
    }),
];

const NAMES: &[Choice<ScopedName>] = &[
    Choice::keys("global", "A name in the cluster.", |f, key| {
        ScopedName::Global(f.name(key, "svc/echo").required())
    }),
    Choice::keys("name", "A name on the node of the process.", |f, key| {
        ScopedName::Local(f.name(key, "echo").required())
    }),
];

const QUERIES: &[Choice<AttachQuery>] = &[
    Choice::keys("list", "What is listed.", |f, key| {
        let list: AttachList = f.word(key).required();
        f.needs("list", list.name());
        AttachQuery::List(list)
    }),
    Choice::keys("run", "A command at the prompt.", |f, key| AttachQuery::Run(f.text(key, "ps").required())),
];

/// Reads a `[[step]]` table.
pub(super) fn step(f: &Fields<'_>) -> Step {
    let id = f.text("id", "heal").optional();
    let within =
        f.time("within").about("When the step is given up; the run fails then.").or(STEP_WITHIN_DEFAULT);
    let (verb, action) = f.one_of("verb", VERBS);
    match action {
        Action::Sleep(_) | Action::Snapshot(_) => f.ignores("within", "this step cannot be late"),
        Action::Load(_) => f.ignores("within", "loads are bounded by the scenario's `timeout`"),
        _ => {}
    }
    let tolerate = f.tolerances(&[Tolerance::IdleFaults, Tolerance::MissingEvidence]);
    Step { id, line: f.line(), within, verb, action, tolerate }
}

fn register(f: &Fields<'_>) -> Action {
    let process = f.process("process").required();
    let (_, name) = f.one_of("name", NAMES);
    let confirmed = f.flag("confirmed").or(false);
    let expect = f.word("expect");
    match name {
        ScopedName::Global(name) if confirmed => {
            Action::Confirm { process, name, expect: expect.or_default() }
        }
        name => {
            if confirmed {
                f.report("confirmed", "only a `global` name can be confirmed", None);
            } else if f.has("expect") {
                f.report("expect", "`expect` goes with `confirmed = true`", None);
            }
            Action::Register { process, name }
        }
    }
}

fn spawn(f: &Fields<'_>) -> Spawn {
    let expect = f.word("expect").or_default();
    // A node refuses a factory that it does not have, and a scenario may provoke that.
    // Your own code may register any factory.
    let factory = if expect == SpawnResult::Refused || f.has_own_behaviours() {
        f.text("factory", "counter")
    } else {
        f.behaviour("factory")
    };
    let factory = factory.required();
    let (name, global) = (f.name("name", "counter").optional(), f.name("global", "svc/counter").optional());
    let label = f.text("label", "worker").optional().or_else(|| global.clone()).or_else(|| name.clone());
    Spawn {
        from: f.actor("from").required(),
        on: f.node("on").required(),
        label: label.unwrap_or_else(|| factory.clone()),
        args: f.args(&factory),
        factory,
        name,
        global,
        link: f.flag("link").or(false),
        monitor: f.flag("monitor").or(false),
        expect,
    }
}

fn dial(f: &Fields<'_>) -> Dial {
    let dial = Dial {
        from: f.node("from").required(),
        to: f.node("to").required(),
        expect: f.word("expect").or_default(),
    };
    if f.is_right() && dial.from == dial.to && dial.expect == DialResult::Connected {
        let help = "a node must refuse to dial itself: `expect = \"refused\"`";
        f.report("to", format!("`{}` cannot be connected to itself", dial.from), help);
    }
    dial
}
