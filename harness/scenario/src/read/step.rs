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
    Choice::table(
        "start",
        "Starts nodes one after another, and waits until their processes run and their dials have ended.",
        |f| Action::Start(f.nodes("node").required()),
    ),
    Choice::table(
        "stop",
        "Shuts nodes down gracefully, which tells their peers. The services of each node have `within` for \
         that.",
        |f| Action::Stop(f.target("node").required()),
    ),
    Choice::table(
        "kill",
        "Ends nodes without telling their peers, or ends a process with a signal that it cannot trap.",
        |f| f.one_of("target", VICTIMS).1,
    ),
    Choice::table(
        "pause",
        "Suspends nodes, whose sockets stay open, or a process, whose mailbox fills.",
        |f| f.one_of("target", PAUSED).1,
    ),
    Choice::table("resume", "Lets paused nodes or a paused process run again.", |f| {
        f.one_of("target", RESUMED).1
    }),
    Choice::table(
        "restart",
        "Starts nodes again with a new incarnation. It first kills those that still run.",
        |f| Action::Restart(f.target("node").required()),
    ),
    Choice::table(
        "upgrade",
        "Moves nodes to the other build, each when the one before is ready. `within` limits each turn.",
        |f| Action::Upgrade {
            nodes: f.target("node").required(),
            to: f.word("to").about("The build that they get. `previous` rolls back.").or_default(),
        },
    ),
    Choice::table("spawn", "Spawns a process from a factory of a node.", |f| Action::Spawn(spawn(f))),
    Choice::table("send", "Sends numbered messages, and does not wait for them to arrive.", |f| {
        let from = f.actor("from").required();
        let senders = f
            .integer("senders", 1..=SENDERS_MAX)
            .about("If `from` is a node, the number of processes that send.")
            .or(1);
        if let (Actor::Process(label), 2..) = (&from, senders) {
            let message = format!("`{label}` is one process: it cannot be several senders");
            f.report("senders", message, "send `from` a node to have senders of their own");
        }
        Action::Send {
            from,
            to: f.receiver("to").required(),
            count: f.integer("count", 1..=MESSAGES_MAX).about("The number of messages of each sender.").or(1),
            payload: f.payload().or(PAYLOAD_BYTES_MIN),
            senders,
        }
    }),
    Choice::table("call", "Sends a request and waits for the reply.", |f| Action::Call {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
        payload: f.payload().or(PAYLOAD_BYTES_MIN),
        expect: f
            .word("expect")
            .about("How the call must end. With `timeout`, its deadline is half of `within`.")
            .or_default(),
    }),
    Choice::keys(
        "act",
        "Puts a request into the mailbox of the process with this label, and does not wait for a reply. If \
         the process is not running, the run is invalid, unless the file has a nemesis.",
        |f, key| Action::Act {
            process: f.process(key).required(),
            with: f
                .json("with", "{ do = \"send\" }")
                .about("For `act`, the request, which is sent as JSON. The default is `null`.")
                .or_default(),
        },
    ),
    Choice::table("register", "Gives a process a name.", register),
    Choice::table("unregister", "Takes a name from a process.", |f| Action::Unregister {
        process: f.process("process").required(),
        name: f.one_of("name", NAMES).1,
    }),
    Choice::table("join", "Adds a process to a group.", |f| Action::Join {
        process: f.process("process").required(),
        group: f.text("group", "workers").about("The name of the group.").required(),
    }),
    Choice::table("leave", "Removes a process from a group.", |f| Action::Leave {
        process: f.process("process").required(),
        group: f.text("group", "workers").about("The name of the group.").required(),
    }),
    Choice::table("link", "Asks for a link between two processes.", |f| Action::Link {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
    }),
    Choice::table("monitor", "Asks for a monitor of a process.", |f| Action::Monitor {
        from: f.actor("from").required(),
        to: f.receiver("to").required(),
    }),
    Choice::table("exit", "Sends an exit signal to a process.", |f| Action::Exit {
        from: f.actor("from").optional(),
        to: f.receiver("process").required(),
        reason: f.text("reason", "shutdown").about("The reason of the signal.").or("shutdown".to_owned()),
    }),
    Choice::table("attach", "Inspects a node until the answer has all of `expect`.", |f| {
        let from = f
            .node("from")
            .about("The node that asks for a `list`. The default is a running node with the same `trust`.")
            .optional();
        let to = f.node("to").about("The node that is inspected.").required();
        if from.as_ref() == Some(&to) {
            let help = "leave `from` out: another node with the same trust is taken";
            f.report("from", format!("`{to}` cannot attach to itself"), help);
        }
        let (_, query) = f.one_of("query", QUERIES);
        if matches!(query, AttachQuery::Run(_)) {
            f.ignores("from", "a command does not come from a node");
        }
        let expect = f
            .texts("expect", "svc/counter")
            .about("Whole entries of the list, or parts of the command's output.");
        Action::Attach { from, to, query, expect: expect.or_default() }
    }),
    Choice::keys("await", "Waits until a condition holds.", |f, key| Action::Await {
        condition: f.condition(key).required(),
        hold: f
            .time("for")
            .about(
                "For `await`, how long the condition must hold without a break. That time is part of \
                 `within`.",
            )
            .optional(),
    }),
    Choice::keys(
        "barrier",
        "Waits until all mailboxes and send queues are empty. It cannot see messages that are still in a \
         slow network.",
        |f, key| {
            f.only_true(key);
            Action::Barrier
        },
    ),
    Choice::table("fault", "Begins a fault, which stays until it is healed.", |f| Action::Fault(fault(f))),
    Choice::keys(
        "heal",
        "Ends the faults with these ids, in this order. `\"all\"` ends all faults, and also every nemesis \
         and all fault points for the rest of the run.",
        |f, key| {
            let ids = f.ids(key, "fault", &f.context.names.ids.faults, Some("all")).required();
            Action::Heal(if ids == ["all"] { Heal::All } else { Heal::Ids(ids) })
        },
    ),
    Choice::keys("connect", "Dials nodes. The dials of a list start at the same moment.", |f, key| {
        Action::Connect(f.each(key, "{ from = \"n1\", to = \"n2\" }", dial).not_empty().required())
    }),
    Choice::table("rotate", "Gives nodes new keys and certificates, which also admits revoked nodes.", |f| {
        Action::Rotate(f.nodes("node").required())
    }),
    Choice::table(
        "revoke",
        "Revokes the certificates of nodes, and waits until all other nodes know.",
        |f| Action::Revoke(f.nodes("node").required()),
    ),
    Choice::keys(
        "load",
        "Starts the loads with these ids together, and waits until all have ended.",
        |f, key| Action::Load(f.ids(key, "load", &f.context.names.ids.loads, None).required()),
    ),
    Choice::keys(
        "snapshot",
        "Compares a view of the cluster with its accepted text, and fails at once if they differ. The step \
         needs an `id`.",
        |f, key| {
            f.text("id", "registry-after-heal").required();
            Action::Snapshot(f.word(key).required())
        },
    ),
    Choice::table("run", "Runs a command on nodes, and checks its result.", |f| Action::Run(run(f))),
    Choice::keys(
        "sleep",
        "Lets time pass. Prefer `await`, because a fixed time can be too short on a busy machine.",
        |f, key| Action::Sleep(f.duration(key).required()),
    ),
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
    Choice::keys(
        "run",
        "A command of the prompt of `regatta attach`. A command that changes something runs only once.",
        |f, key| AttachQuery::Run(f.text(key, "ps").required()),
    ),
];

/// Reads a `[[step]]` table.
pub(super) fn step(f: &Fields<'_>) -> Step {
    let id = f
        .text("id", "heal")
        .about("The name by which conditions and other tables refer to the step.")
        .optional();
    let within = f
        .time("within")
        .about(
            "How long the step may take before it fails. Without this key, a step also gets the time that \
             its programs have to become ready. It does not apply to `sleep`, `load` and `snapshot`.",
        )
        .or(STEP_WITHIN_DEFAULT);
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
    let confirmed = f
        .flag("confirmed")
        .about(
            "Whether a majority must confirm the `global` name. The reply of the step is then the fencing \
             token.",
        )
        .or(false);
    let expect =
        f.word("expect").about("With `confirmed`, how the registration must end. The default is `\"ok\"`.");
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
    let expect = f
        .word("expect")
        .about("How the spawn must end. With `timeout`, its deadline is half of `within`.")
        .or_default();
    // A node refuses a factory that it does not have, and a scenario may provoke that.
    // Your own code may register any factory.
    let factory = if expect == SpawnResult::Refused || f.has_own_behaviours() {
        f.text("factory", "counter")
    } else {
        f.behaviour("factory")
    };
    let factory = factory
        .about(
            "A behaviour, or a factory of your service from `offer_server` or `register_spawnable`. Such a \
             factory gets `args` as JSON, and no bytes without that key.",
        )
        .required();
    let name = f.name("name", "counter").about("The local name of the new process.").optional();
    let global = f.name("global", "svc/counter").about("Its global name.").optional();
    let label = f.text("label", "worker").about("Its label. The default is `global`, `name` or `factory`.");
    let label = label.optional().or_else(|| global.clone()).or_else(|| name.clone());
    Spawn {
        from: f.actor("from").required(),
        on: f.node("on").about("The node on which the process runs.").required(),
        label: label.unwrap_or_else(|| factory.clone()),
        args: f.args(&factory),
        factory,
        name,
        global,
        link: f.flag("link").about("Whether `from` links to the new process.").or(false),
        monitor: f.flag("monitor").about("Whether `from` monitors the new process.").or(false),
        expect,
    }
}

fn dial(f: &Fields<'_>) -> Dial {
    let dial = Dial {
        from: f.node("from").about("The node that dials.").required(),
        to: f.node("to").about("The node that is dialled.").required(),
        expect: f.word("expect").about("How the dial must end.").or_default(),
    };
    if f.is_right() && dial.from == dial.to && dial.expect == DialResult::Connected {
        let help = "a node must refuse to dial itself: `expect = \"refused\"`";
        f.report("to", format!("`{}` cannot be connected to itself", dial.from), help);
    }
    dial
}
