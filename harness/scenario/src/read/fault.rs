//! Faults: of steps, of `[[nemesis]]`, and what `[network]` does to packets.

use std::collections::BTreeSet;

use serde_json::json;

use super::choice::Choice;
use super::fields::{Fields, Given, Placeholder};
use super::limits::FAULT_NUMBER_MAX;
use super::names::choice_in_group;
use super::{command_fault, schema};
use crate::model::{
    Effect, Fault, FaultKind, Nemesis, NetworkShape, NodeFault, PartitionShape, Path, Sides, Strikes, Target,
    Tolerance, WriteAim, WriteMoment,
};

/// The faults. To add one, add it here and to [`FaultKind`].
pub(super) const FAULTS: &[Choice<FaultKind>] = &[
    Choice::keys(
        "partition",
        "Drops packets between the sides, as in `[[\"n1\"], [\"rest\"]]`, where `rest` is all other nodes. \
         A node on no side reaches all nodes. With `one`, `minority`, `majority` or a table, the seed \
         chooses a side.",
        partition,
    ),
    Choice::keys("isolate", "Drops all packets to and from nodes.", |f, key| {
        FaultKind::Isolate(f.target(key).required())
    }),
    Choice::keys("loss", "Drops this share of the packets.", |f, key| {
        packets(Effect::Loss(f.share(key).required()))
    }),
    Choice::keys("burst-loss", "Drops this share of packets, in bursts.", |f, key| {
        let burst = f
            .integer("burst", 1..=FAULT_NUMBER_MAX)
            .about("For `burst-loss`, the mean number of packets in a burst.")
            .or(8);
        packets(Effect::Burst { share: f.share(key).required(), mean: burst as f64 })
    }),
    Choice::keys("latency", "Delays every packet.", |f, key| {
        packets(Effect::Latency(f.duration(key).required()))
    }),
    Choice::keys("jitter", "Delays packets by a random time up to this.", |f, key| {
        packets(Effect::Jitter(f.duration(key).required()))
    }),
    Choice::keys(
        "reorder",
        "Delays this share of the packets, so that later ones overtake them.",
        |f, key| packets(Effect::Reorder(f.share(key).required())),
    ),
    Choice::keys("duplicate", "Delivers this share of the packets twice.", |f, key| {
        packets(Effect::Duplicate(f.share(key).required()))
    }),
    Choice::keys("corrupt", "Flips a bit in this share of the packets.", |f, key| {
        packets(Effect::Corrupt(f.share(key).required()))
    }),
    Choice::keys(
        "bandwidth",
        "Limits the rate from each node to each other node, and drops packets that would wait over 200 ms. \
         Of several limits on one path, the lowest decides.",
        |f, key| packets(Effect::Bandwidth(f.bit_rate(key).required())),
    ),
    Choice::keys("mtu", "Drops packets whose body has more bytes than this.", |f, key| {
        packets(Effect::Mtu(f.integer(key, 1..=FAULT_NUMBER_MAX).required()))
    }),
    Choice::keys("drop-nth", "Drops the n-th datagram of the kind `packet`, in each direction.", |f, key| {
        let kind = f
            .word("packet")
            .about(
                "For `drop-nth`, the kind of datagram. `opening` is any part of a handshake, and `data` is \
                 anything after it. The others are packets of QUIC. Except for `data`, each handshake \
                 begins the count again.",
            )
            .or_default();
        packets(Effect::Nth { nth: f.integer(key, 1..=FAULT_NUMBER_MAX).required(), kind })
    }),
    Choice::keys("rebind", "Gives nodes new addresses for good, as a NAT does.", |f, key| {
        nodes(f, key, NodeFault::Rebind)
    }),
    Choice::keys("pause", "Suspends nodes.", |f, key| nodes(f, key, NodeFault::Pause)),
    Choice::keys(
        "crash",
        "Ends nodes without telling their peers. When the fault ends, they start again with their data \
         folders.",
        |f, key| nodes(f, key, NodeFault::Crash),
    ),
    Choice::keys("stop", "Shuts nodes down gracefully. They start again when the fault ends.", |f, key| {
        nodes(f, key, NodeFault::Stop)
    }),
    Choice::keys(
        "kill-process",
        "Kills one process of the programs of nodes, as a lack of memory does. The fault is over at once.",
        |f, key| {
            f.ignores("hold", "the fault happens once");
            nodes(f, key, NodeFault::KillProcess)
        },
    ),
    Choice::keys(
        "power-cut",
        "Crashes nodes in `sim`. Their real files lose what was not synced.",
        |f, key| nodes(f, key, NodeFault::PowerCut),
    ),
    Choice::keys(
        "disk-full",
        "Refuses writes that need more room on the disks of nodes in `sim`.",
        |f, key| nodes(f, key, NodeFault::DiskFull { restarts: restarts(f) }),
    ),
    Choice::keys("sync-error", "Lets the syncs of nodes fail in `sim`.", |f, key| {
        nodes(f, key, NodeFault::SyncError { restarts: restarts(f) })
    }),
    Choice::keys("cpu-hog", "Keeps every worker of nodes busy.", |f, key| nodes(f, key, NodeFault::CpuHog)),
    Choice::keys(
        "clock",
        "Changes the wall clocks of nodes. It needs `offset`, `drift` or both.",
        |f, key| {
            if !f.has("offset") && !f.has("drift") {
                f.report(key, "`clock` needs `offset` or `drift`", "for example `offset = \"-10s\"`");
            }
            let offset_ms = f.offset_ms("offset").about("For `clock`, how far the clock is ahead.").or(0);
            let drift = f
                .fraction("drift", -1.0..=1.0)
                .about("For `clock`, its gain: 0.01 is 10 ms a second.")
                .or(0.0);
            nodes(f, key, NodeFault::Clock { offset_ms, drift })
        },
    ),
    Choice::keys(
        "expire",
        "Lets the certificates of nodes expire within 3 s. They get new ones when the fault ends. Give it a \
         `hold` of at least 5 s.",
        |f, key| nodes(f, key, NodeFault::Expire),
    ),
    Choice::keys(
        "revoke",
        "Revokes the certificates of nodes. They get new ones when the fault ends.",
        |f, key| nodes(f, key, NodeFault::Revoke),
    ),
    Choice::keys("hostile", "Makes nodes send frames with random content.", |f, key| {
        nodes(f, key, NodeFault::Hostile)
    }),
    Choice::keys(
        "disconnect",
        "Takes containers off the network in `docker`. They return with new addresses.",
        |f, key| nodes(f, key, NodeFault::Disconnect),
    ),
    Choice::keys("cpu-limit", "Limits containers in `docker` to the processor time `cpu`.", |f, key| {
        let share = f
            .fraction("cpu", 0.01..=1.0)
            .about("For `cpu-limit`, the share of one processor that each container gets.")
            .required();
        nodes(f, key, NodeFault::CpuLimit { share })
    }),
    Choice::keys("memory-limit", "Limits containers in `docker` to `memory`, without swap.", |f, key| {
        let bytes = f
            .memory("memory")
            .about("For `memory-limit`, what each container may use. It is at least 6MiB.")
            .required();
        nodes(f, key, NodeFault::MemoryLimit { bytes })
    }),
    Choice::keys(
        "out-of-memory",
        "Makes nodes in `docker` allocate until the kernel kills them. They start again when the fault ends.",
        |f, key| nodes(f, key, NodeFault::OutOfMemory),
    ),
    Choice::keys("command", "Starts the entry of `[command_faults]` with this name.", command_fault::strike),
];

/// The effects that `[network]` can have, in the order in which a packet meets them.
const NETWORK_EFFECTS: [&str; 7] = ["mtu", "loss", "duplicate", "bandwidth", "latency", "jitter", "reorder"];

/// An effect on packets. Which packets is read for all effects alike, in [`fault`].
const fn packets(effect: Effect) -> FaultKind {
    FaultKind::Packets(effect, Path { from: None, to: None })
}

fn nodes(f: &Fields<'_>, key: &'static str, fault: NodeFault) -> FaultKind {
    FaultKind::Nodes(fault, f.target(key).required())
}

fn restarts(f: &Fields<'_>) -> bool {
    f.flag("restart")
        .about(
            "For `disk-full` and `sync-error`, whether a node that has got an error restarts when the fault \
             ends.",
        )
        .or(false)
}

/// Reads a table with one fault.
pub(super) fn fault(f: &Fields<'_>) -> Fault {
    let id = f
        .text("id", "cut")
        .about("Its name in `heal` and in conditions. For `command`, the default is that name.");
    let id = id.optional().or_else(|| f.table.text("command").map(str::to_owned));
    let hold = f
        .duration("hold")
        .about("How long the fault lasts. By default, it lasts until it is healed or its nemesis ends.")
        .optional();
    let (name, mut kind) = f.one_of("fault kind", FAULTS);
    let path = Path {
        from: f.nodes("from").about("Limits a fault of packets to those that these nodes send.").optional(),
        to: f.nodes("to").about("Limits a fault of packets to those that these nodes receive.").optional(),
    };
    if let FaultKind::Packets(_, of) = &mut kind {
        *of = path;
    } else if path != Path::default() {
        f.report("", format!("`from` and `to` choose packets, and do not go with `{name}`"), None);
    }
    if matches!(kind, FaultKind::Nodes(NodeFault::Rebind, _)) {
        f.ignores("hold", "the nodes keep their new addresses");
    }
    Fault { id, name, kind, hold, aim: write_aim(f), table: f.table.clone() }
}

fn write_aim(f: &Fields<'_>) -> Option<WriteAim> {
    let skip = f
        .integer("skip_writes", 0..=FAULT_NUMBER_MAX)
        .about("How many matching writes pass before the fault begins.")
        .or(0);
    let if_grown = f
        .flag("if_grown")
        .about("Whether only the sync of a real file that has grown since its last sync counts.")
        .or(false);
    let read = |key, moment, about: &str| {
        let file = f.text(key, "*").about(about).optional()?;
        f.needs("key", key);
        Some(WriteAim { file: Some(file).filter(|file| file != "*"), moment, skip, if_grown })
    };
    let during = read(
        "during_write",
        WriteMoment::During,
        "In `sim`, begins the fault while a write to this path in a data folder is not yet durable. `*` \
         stands for any text, and the path of a folder ends with `/`.",
    );
    let after = read(
        "after_write",
        WriteMoment::After,
        "Like `during_write`, but begins the fault when the write has returned.",
    );
    if during.is_some() && after.is_some() {
        f.report(
            "after_write",
            "a fault begins either during a write or after one",
            "remove one of the two keys",
        );
    }
    if during.is_none() && after.is_none() {
        for key in ["skip_writes", "if_grown"] {
            f.ignores(key, "the fault has neither `during_write` nor `after_write`");
        }
    }
    during.or(after)
}

impl Placeholder for Sides {
    fn placeholder() -> Self {
        Self::Named(Vec::new())
    }
}

fn partition(f: &Fields<'_>, key: &'static str) -> FaultKind {
    let shape = f
        .word("shape")
        .about(
            "For `partition`, the directions that are cut.\n\
             `symmetric`: no side reaches another.\n\
             `one-way`: the first side cannot send, but still receives.\n\
             `bridge`: only the last side is in touch with the others.\n\
             `ring`: each side reaches its two neighbours. With `partition = \"all\"`, every node is a \
             side.\n",
        )
        .or_default();
    let side = json!({ "type": "array", "minItems": 1, "items": schema::text() });
    let named = json!({ "type": "array", "minItems": 2, "items": side });
    let schema = &|| json!({ "anyOf": [schema::text(), named, schema::reference("choice-in-group")] });
    let sides = f.value(key, "[[\"n1\", \"n2\"], [\"rest\"]]", schema, |given| match given.node.as_text() {
        Some(word) => chosen_side(given, word, shape),
        None if given.node.as_table().is_some() => side_in_group(given, shape),
        None => named_sides(given),
    });
    FaultKind::Partition { sides: sides.required(), shape }
}

fn chosen_side(given: Given<'_>, word: &str, shape: PartitionShape) -> Option<Sides> {
    let target = Target::WORDS.into_iter().find(|(name, _)| *name == word).map(|(_, target)| target);
    // In a ring, every node is a side.
    if target.is_none() || (target == Some(Target::All)) != (shape == PartitionShape::Ring) {
        let help =
            "use `one`, `minority` or `majority`, or `all` with `shape = \"ring\"`, or a list of sides";
        given.report(format!("`{word}` does not say which nodes are cut off"), help);
        return None;
    }
    target.map(Sides::Against)
}

fn side_in_group(given: Given<'_>, shape: PartitionShape) -> Option<Sides> {
    if shape == PartitionShape::Ring {
        given.report("a ring has no side to choose", "use `partition = \"all\"`, or a list of sides");
        return None;
    }
    given.table(choice_in_group).map(Sides::Against)
}

fn named_sides(given: Given<'_>) -> Option<Sides> {
    let expected = "a list of sides, each a list of nodes";
    let (mut sides, mut rest) = (Vec::new(), None);
    for (index, list) in given.elements(expected)?.enumerate() {
        let mut side = Vec::new();
        for member in list.elements(expected)? {
            if member.node.as_text() == Some("rest") {
                rest = Some(index);
            } else {
                side.extend_from_slice(member.nodes()?);
            }
        }
        sides.push(side);
    }
    let mut taken = BTreeSet::new();
    if let Some(name) = sides.iter().flatten().find(|name| !taken.insert((*name).clone())) {
        given.report(format!("`{name}` is on two sides of the partition"), None);
        return None;
    }
    if let Some(index) = rest {
        let rest = given.context.names.all_nodes.iter().filter(|name| !taken.contains(*name));
        sides[index].extend(rest.cloned());
    }
    if sides.len() < 2 || sides.iter().any(Vec::is_empty) {
        given.report("a partition needs at least two sides, and a node on each", None);
        return None;
    }
    Some(Sides::Named(sides))
}

/// When a nemesis strikes.
const SCHEDULES: &[Choice<Strikes>] = &[
    Choice::keys("every", "Strikes at random times, each time with one of `faults`.", |f, key| {
        let read = |f: &Fields<'_>| {
            let mean = f.time("mean").about("The mean time between two strikes.").required();
            (mean, f.word("distribution").about("How those times vary.").or_default())
        };
        let (every, distribution) = f.table(key, read).or_default();
        let faults = f.each("faults", FAULT, fault).about("With `every`, the faults to pick from.");
        Strikes::Random { every, distribution, faults: faults.not_empty().required() }
    }),
    Choice::keys("strikes", "Strikes with these faults at given times.", |f, key| {
        let strike = |f: &Fields<'_>| {
            (f.duration("at").about("The time since the nemesis began.").required(), fault(f))
        };
        let mut strikes = f.each(key, FAULT, strike).not_empty().required();
        strikes.sort_by_key(|(at, _)| *at);
        Strikes::Listed(strikes)
    }),
];

const FAULT: &str = "[{ pause = \"one\", hold = \"300ms\" }]";

/// Reads a `[[nemesis]]` table.
pub(super) fn nemesis(f: &Fields<'_>) -> Nemesis {
    Nemesis {
        from: f.point("from").about("When it begins. By default, it begins with the first step.").optional(),
        until: f
            .point("until")
            .about("When it ends. By default, it ends when the steps and loads are done.")
            .optional(),
        strikes: f.one_of("schedule", SCHEDULES).1,
        line: f.line(),
        tolerate: f.tolerances(&[Tolerance::IdleFaults]),
    }
}

/// Reads `[network]`.
pub(super) fn network(f: &Fields<'_>) -> NetworkShape {
    let default =
        f.table("default", effects).about("What happens between all nodes, in both directions.").or_default();
    let path = |f: &Fields<'_>| {
        let from = f.node("from").about("The node that sends.").required();
        let path = (from, f.node("to").about("The node that receives.").required(), effects(f));
        if f.is_right() && path.0 == path.1 {
            f.warn("to", "this path has no effect: a node sends no packets to itself", "name another node");
        }
        path
    };
    let paths = f
        .each("paths", "[{ from = \"n1\", to = \"n2\", latency = \"5ms\" }]", path)
        .about(
            "What happens in one direction between two nodes. A path inherits from `default` the keys that \
             it does not set.",
        )
        .or_default();
    // What a path leaves out is as in the default.
    let over = |own: &[(&str, Effect)]| {
        let one =
            |name| own.iter().chain(&default).find(|(of, _)| *of == name).map(|(_, effect)| effect.clone());
        NETWORK_EFFECTS.into_iter().filter_map(one).filter(|effect| !effect.is_nothing()).collect()
    };
    let paths = paths.iter().map(|(from, to, own)| (from.clone(), to.clone(), over(own))).collect();
    NetworkShape { default: over(&[]), paths }
}

/// The effects on packets that a table lists.
fn effects(f: &Fields<'_>) -> Vec<(&'static str, Effect)> {
    let choices = FAULTS.iter().filter(|choice| NETWORK_EFFECTS.contains(&choice.name));
    let effect =
        |(name, kind)| if let FaultKind::Packets(effect, _) = kind { Some((name, effect)) } else { None };
    f.any_of(choices).into_iter().filter_map(effect).collect()
}
