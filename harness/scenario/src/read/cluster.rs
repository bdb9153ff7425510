//! `[trust]`, `[[node]]`, `[[process]]` and `[network]`: what the cluster consists of.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use regatta_proto::access::Acl;
use regatta_proto::id::NodeName;
use regatta_proto::limits::Limits;
use serde_json::json;

use super::choice::Choice;
use super::declared::{Instance, numbered, program_name};
use super::fields::Fields;
use super::limits::{GROUP_NODES_MAX, MAILBOX_MESSAGES_MAX, NODE_LIMIT_BYTES, PROCESS_COUNT_MAX};
use super::program::program;
use crate::model::{Connect, Mailbox, Node, NodeLimits, PROGRAM_BEHAVIOUR, Process, Target, Trust};

/// A shorter lease ends in an ordinary pause of a node. With a longer one, a run would do little but wait for the first vote.
const LEASES: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_mins(10);

const CREDENTIALS: &[Choice<Trust>] = &[
    Choice::keys(
        "ca",
        "The authority that issues the certificate. The harness creates it for the run. Only such a \
         certificate can be rotated, revoked or made to expire.",
        |f, key| Trust::Issued {
            ca: f.text(key, "main").required(),
            valid_for: f
                .duration("valid_for")
                .about(
                    "With `ca`, how long the certificate is valid. By default, it has the runtime's usual \
                     lifetime.",
                )
                .optional(),
            claims: f
                .text("claims", "n1")
                .about("With `ca`, a name that the node announces instead of the name in its certificate.")
                .optional(),
        },
    ),
    Choice::keys(
        "shared",
        "The name of a self-signed key, which all nodes with the same value share.",
        |f, key| Trust::Shared(f.text(key, "key").required()),
    ),
];

/// The entries of `[trust]`, and `member`, which is always there.
pub(super) fn trust(f: &Fields<'_>) -> BTreeMap<String, Trust> {
    let member = Trust::Issued { ca: "main".into(), valid_for: None, claims: None };
    let mut all = BTreeMap::from([("member".to_owned(), member)]);
    all.extend(f.entries(
        "trust",
        "The credentials with which nodes prove who they are, by their names. The entry `member = { ca = \
         \"main\" }` is built in.",
        |f| f.one_of("credential", CREDENTIALS).1,
    ));
    all
}

/// The nodes of a `[[node]]` table.
pub(super) fn nodes(f: &Fields<'_>) -> Vec<Node> {
    let name = f.text("name", "n").about(
        "The name of the node or the group. It has lower-case letters, digits and `-`, with a letter or a \
         digit at both ends.",
    );
    let count = f
        .integer("count", 1..=GROUP_NODES_MAX)
        .about("Makes a group of this many nodes. Their names end in 1, 2 and so on.")
        .optional();
    let count_max =
        f.table("vary", count_range).about("The sizes that `explore` gives to the group.").optional();
    if count.is_none() && count_max.is_some() {
        f.report("vary", "only a group of nodes can vary in size", "add `count`, the size for `regatta run`");
    }
    if let Some(name) = &name.value {
        check_name(f, name, count.max(count_max));
    }
    let names = &f.context.names;
    let members = name.value.as_ref().and_then(|group| names.nodes.get(group));
    let has_programs = members.into_iter().flatten().any(|node| names.with_programs.contains(node));
    let words = [("first", Connect::First), ("none", Connect::To(Vec::new()))];
    let mut node = Node {
        name: String::new(),
        group: name.required(),
        aliases: aliases(f),
        trust: f
            .trust("trust")
            .about("The entry of `[trust]` that the node uses. The default is `\"member\"`.")
            .or("member".to_owned()),
        acl: acl(f),
        start: f
            .word("start")
            .about("Whether the node starts before the first step, or waits for a `start` step.")
            .or_default(),
        build: f
            .word("build")
            .about("The build that the node starts on. `--previous` names the previous build.")
            .or_default(),
        cluster: f
            .flag("cluster")
            .about(
                "Whether the node belongs to a Regatta cluster. If not, it is only a machine for a program \
                 or for a service with its own sockets. By default, it belongs to the cluster unless it \
                 runs a program.",
            )
            .optional()
            .unwrap_or(!has_programs),
        threads: f
            .flag("threads")
            .about("Whether the threads and runtimes of its service are simulated in `sim`.")
            .or(false),
        connect: f
            .nodes_or("connect", "nodes", &words, Connect::To)
            .about(
                "The nodes that it dials when it starts, or `\"none\"`. With the default, `\"first\"`, it \
                 dials the nodes that started before it, until one accepts.",
            )
            .or(Connect::First),
        pin: f
            .flag("pin")
            .about("Whether the threads of the node stay on one core. It has no effect in `sim`.")
            .or(false),
        spin: f
            .duration("spin")
            .about(
                "How long the node spins before it sleeps. By default, one worker spins for 100 µs, and \
                 several workers spin only while that makes traffic faster. It has no effect in `sim`.",
            )
            .optional(),
        connect_all: f
            .flag("connect_all")
            .about("Whether the node connects to every member that it learns of.")
            .or(true),
        hidden: f.flag("hidden").about("Whether the node is left out of gossip.").or(false),
        tcp: f
            .word("tcp")
            .about(
                "Whether the node also uses TCP: with `fallback` when UDP gets no answer, and with `prefer` \
                 first.",
            )
            .or_default(),
        expect_nodes: f
            .integer("expect_nodes", 1..=GROUP_NODES_MAX)
            .about(
                "The number of voting nodes. Confirmed names, unique processes and entities need this key \
                 or a `roster`.",
            )
            .optional(),
        roster: f
            .flag("roster")
            .about(
                "Whether the node finds its peers in the roster that the suite passes to \
                 `Behaviours::set_roster`.",
            )
            .or(false),
        limits: f.table("limits", limits).about("Replaces some limits of the runtime.").or_default(),
    };
    if !node.cluster {
        node.connect = Connect::To(Vec::new());
        node.roster = false;
        for key in ["connect", "connect_all", "expect_nodes", "roster", "tcp"] {
            f.ignores(key, "the node belongs to no cluster");
        }
    }
    if node.roster {
        node.expect_nodes = None;
        f.ignores("expect_nodes", "the node has a roster");
        if node.hidden || !node.connect_all {
            f.report(
                "roster",
                "a node with a roster must connect to all members",
                "remove `hidden` and `connect_all`",
            );
        }
    }

    let one = |index| {
        let mut node = Node { name: numbered(&node.group, count, index), ..node.clone() };
        if let Connect::To(nodes) = &mut node.connect {
            nodes.retain(|other| *other != node.name);
        }
        node
    };
    (0..count.unwrap_or(1)).map(one).collect()
}

fn aliases(f: &Fields<'_>) -> Vec<String> {
    let aliases = f
        .texts("aliases", "api")
        .about("Further host names, under which programs find the node, or all nodes of its group.")
        .or_default();
    let is_in_name = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
    if let Some(alias) = aliases.iter().find(|alias| alias.is_empty() || !alias.chars().all(is_in_name)) {
        f.report("aliases", format!("`{alias}` is no host name"), "use letters, digits, `-`, `_` and `.`");
    }
    aliases
}

/// Checks the range of a group's size, and returns its upper end.
fn count_range(f: &Fields<'_>) -> u64 {
    let ends = f
        .integers("count", 1..=GROUP_NODES_MAX)
        .about("The lowest and the highest size, as in `[3, 5]`.")
        .required();
    match ends[..] {
        [low, high] if low <= high => return high,
        _ if f.is_right() => {
            f.report(
                "count",
                "`count` of `vary` is not a range",
                "give the lowest and the highest number, as in `[3, 5]`",
            );
        }
        _ => {}
    }
    1
}

fn limits(f: &Fields<'_>) -> NodeLimits {
    let bytes = |key, about: &str| f.integer(key, NODE_LIMIT_BYTES).about(about).optional();
    let lease = f
        .duration("lease")
        .about(
            "How long a confirmed name is valid without renewal, from 100ms to 10m, and 3s by default. Give \
             all nodes the same. They need that long until they vote and are ready.",
        )
        .optional();
    if lease.is_some_and(|lease| !LEASES.contains(&lease)) {
        f.report("lease", "`lease` must be from 100ms to 10m", "without the key, it is 3s");
    }
    NodeLimits {
        message_bytes_max: bytes("message_bytes_max", "The largest body of a message."),
        queue_bytes_high: bytes(
            "queue_bytes_high",
            "The size of a send queue at which senders wait. They continue at a quarter of it.",
        ),
        stream_window_bytes: bytes(
            "stream_window_bytes",
            "The receive window of a stream. The windows of a connection are eight times as large, and grow \
             only with the default of 1 MiB.",
        ),
        lease,
    }
}

/// Warns of leases that differ. That is no mistake, because a cluster has them while a new one is rolled out.
pub(super) fn check_leases(f: &Fields<'_>, nodes: &[Node]) {
    let leases = nodes.iter().filter(|node| node.cluster);
    let leases = leases.map(|node| (node.limits.lease.unwrap_or(Limits::default().lease), &node.name));
    if let (Some((shortest, voter)), Some((longest, claimant))) = (leases.clone().min(), leases.max())
        && shortest < longest
    {
        let message =
            format!("`{claimant}` has a longer `lease` than `{voter}`, which will refuse it every vote");
        f.warn("node", message, "give all nodes the same `limits.lease`");
    }
}

fn acl(f: &Fields<'_>) -> Option<Acl> {
    let text = f
        .text("acl", "grant = []")
        .about("What peers may do on the node: the text of an ACL file.")
        .optional()?;
    text.parse().map_err(|error| f.report("acl", format!("in this ACL, {error}"), None)).ok()
}

/// Reports a name that the runtime refuses, or that chooses nodes elsewhere in the file.
fn check_name(f: &Fields<'_>, name: &str, count: Option<u64>) {
    if Target::is_word(name) {
        let message = format!("a node cannot be called `{name}`: the word chooses nodes elsewhere");
        f.report("name", message, None);
    } else if let Err(error) = NodeName::check(&numbered(name, count, count.unwrap_or(1) - 1)) {
        f.report("name", error.to_string(), None);
    }
}

fn mailbox(f: &Fields<'_>) -> Mailbox {
    let messages = f
        .integer("messages", 1..=MAILBOX_MESSAGES_MAX)
        .about("How many messages the mailbox holds.")
        .required();
    Mailbox {
        messages,
        overflow: f
            .word("overflow")
            .about("What happens when a message finds the mailbox full.")
            .or_default(),
    }
}

/// The processes of a `[[process]]` table.
pub(super) fn processes(f: &Fields<'_>) -> Vec<Process> {
    let on = f
        .groups("on")
        .about(
            "Where the process runs. With a group or several nodes, each node gets a process with the label \
             `label@node`.",
        )
        .not_empty()
        .required();
    let is_program = is_program(f);
    let behaviour = behaviour(f);
    let label = f
        .text("label", "receiver")
        .about(
            "What steps, conditions and reports call the process. It must differ from all other labels and \
             nodes. The default is its `global`, its `name`, its `behaviour` or the name of its program. If \
             a node has the name of that program, the label is as in `redis@redis`.",
        )
        .optional();
    let name = f.name("name", "echo").about("Its local name on its node.").optional();
    let global = f.name("global", "svc/echo").about("Its global name in the cluster.").optional();
    let group = f.text("group", "workers").about("The process group that it joins.").optional();
    let mailbox = f
        .table("mailbox", mailbox)
        .about("The capacity of its mailbox, in place of the runtime's default.")
        .optional();
    let count = f
        .integer("count", 1..=PROCESS_COUNT_MAX)
        .about("Starts this many processes. Their labels and names end in 1, 2 and so on.")
        .optional();
    let args = f.args(&behaviour);
    f.ranges("vary", &behaviour);
    let program = (is_program || f.describing).then(|| Arc::new(program(f, args.as_ref())));
    let base = label.as_deref().or(global.as_deref()).or(name.as_deref());
    let of_program = program_name(f.table).filter(|_| base.is_none());
    let base = base.or(of_program).unwrap_or(&behaviour);
    let nth = |name: &Option<String>, index| name.as_ref().map(|name| numbered(name, count, index));
    let one = |Instance { label, node, index }| Process {
        label,
        on: node,
        behaviour: behaviour.clone(),
        name: nth(&name, index),
        global: nth(&global, index),
        group: group.clone(),
        mailbox,
        args: args.clone(),
        program: program.clone(),
    };
    f.context.names.instances(&on, base, of_program.is_some(), count).into_iter().map(one).collect()
}

fn is_program(f: &Fields<'_>) -> bool {
    f.has("command") || f.has("image")
}

/// A process has a behaviour, or is a program.
fn behaviour(f: &Fields<'_>) -> String {
    if is_program(f) {
        f.allow(["behaviour"]);
        if f.has("behaviour") {
            let other = if f.has("command") { "a `command`" } else { "an `image`" };
            f.report("behaviour", format!("a process has a `behaviour` or {other}, not both"), None);
        }
        return PROGRAM_BEHAVIOUR.to_owned();
    }

    let behaviour = f
        .behaviour("behaviour")
        .about("What the process does: a built-in behaviour, or one that the suite registers.");
    if f.describing {
        let program = json!({ "anyOf": [{ "required": ["command"] }, { "required": ["image"] }] });
        let either = json!({ "oneOf": [{ "required": ["behaviour"] }, program] });
        f.description.borrow_mut().rules.push(either);
        return behaviour.or_default();
    }
    f.allow(["command", "image"]);
    behaviour.required()
}
