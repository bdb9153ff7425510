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
    Choice::keys("partition", "Drops packets between different sides.", partition),
    Choice::keys("isolate", "Drops all packets to and from nodes.", |f, key| {
        FaultKind::Isolate(f.target(key).required())
    }),
    Choice::keys("loss", "Drops packets, with this chance.", |f, key| {
        packets(Effect::Loss(f.share(key).required()))
    }),
    Choice::keys("burst-loss", "Drops this share of packets, in bursts.", |f, key| {
        let burst =
            f.integer("burst", 1..=FAULT_NUMBER_MAX).about("The mean length of a burst, in packets.").or(8);
        packets(Effect::Burst { share: f.share(key).required(), mean: burst as f64 })
    }),
    Choice::keys("latency", "Delays packets.", |f, key| packets(Effect::Latency(f.duration(key).required()))),
    Choice::keys("jitter", "Delays packets by a random time up to this.", |f, key| {
        packets(Effect::Jitter(f.duration(key).required()))
    }),
    Choice::keys("reorder", "Lets later packets overtake, with this chance.", |f, key| {
        packets(Effect::Reorder(f.share(key).required()))
    }),
    Choice::keys("duplicate", "Delivers packets twice, with this chance.", |f, key| {
        packets(Effect::Duplicate(f.share(key).required()))
    }),
    Choice::keys("corrupt", "Flips a bit of packets, with this chance.", |f, key| {
        packets(Effect::Corrupt(f.share(key).required()))
    }),
    Choice::keys("bandwidth", "Limits the bits a second.", |f, key| {
        packets(Effect::Bandwidth(f.bit_rate(key).required()))
    }),
    Choice::keys("mtu", "Drops packets with a larger body, in bytes.", |f, key| {
        packets(Effect::Mtu(f.integer(key, 1..=FAULT_NUMBER_MAX).required()))
    }),
    Choice::keys("drop-nth", "Drops the n-th datagram of a kind.", |f, key| {
        let kind = f.word("packet").or_default();
        packets(Effect::Nth { nth: f.integer(key, 1..=FAULT_NUMBER_MAX).required(), kind })
    }),
    Choice::keys("rebind", "Gives nodes a new address, as a NAT does.", |f, key| {
        nodes(f, key, NodeFault::Rebind)
    }),
    Choice::keys("pause", "Suspends nodes.", |f, key| nodes(f, key, NodeFault::Pause)),
    Choice::keys("crash", "Ends nodes at once.", |f, key| nodes(f, key, NodeFault::Crash)),
    Choice::keys("stop", "Shuts nodes down gracefully, as a deployment does.", |f, key| {
        nodes(f, key, NodeFault::Stop)
    }),
    Choice::keys(
        "kill-process",
        "Kills one process of the programs of nodes, as a lack of memory does.",
        |f, key| {
            f.ignores("hold", "the fault happens once");
            nodes(f, key, NodeFault::KillProcess)
        },
    ),
    Choice::keys("power-cut", "Ends nodes at once; their real files lose what was not synced.", |f, key| {
        nodes(f, key, NodeFault::PowerCut)
    }),
    Choice::keys("disk-full", "Refuses writes that need more room on the disks of nodes.", |f, key| {
        nodes(f, key, NodeFault::DiskFull { restarts: restarts(f) })
    }),
    Choice::keys("sync-error", "Lets the syncs of nodes fail.", |f, key| {
        nodes(f, key, NodeFault::SyncError { restarts: restarts(f) })
    }),
    Choice::keys("cpu-hog", "Keeps every worker of nodes busy.", |f, key| nodes(f, key, NodeFault::CpuHog)),
    Choice::keys("clock", "Changes the wall clocks of nodes.", |f, key| {
        if !f.has("offset") && !f.has("drift") {
            f.report(key, "`clock` needs `offset` or `drift`", "for example `offset = \"-10s\"`");
        }
        let (offset_ms, drift) = (f.offset_ms("offset").or(0), f.fraction("drift", -1.0..=1.0).or(0.0));
        nodes(f, key, NodeFault::Clock { offset_ms, drift })
    }),
    Choice::keys("expire", "Expires the certificates of nodes.", |f, key| nodes(f, key, NodeFault::Expire)),
    Choice::keys("revoke", "Revokes the certificates of nodes.", |f, key| nodes(f, key, NodeFault::Revoke)),
    Choice::keys("hostile", "Makes nodes send frames with random content.", |f, key| {
        nodes(f, key, NodeFault::Hostile)
    }),
    Choice::keys(
        "disconnect",
        "Takes containers off the network; they return with another address.",
        |f, key| nodes(f, key, NodeFault::Disconnect),
    ),
    Choice::keys("cpu-limit", "Limits the processor time of containers.", |f, key| {
        let share =
            f.fraction("cpu", 0.01..=1.0).about("The share of one processor that each gets.").required();
        nodes(f, key, NodeFault::CpuLimit { share })
    }),
    Choice::keys("memory-limit", "Limits the memory of containers.", |f, key| {
        let bytes = f.memory("memory").about("How much each may use.").required();
        nodes(f, key, NodeFault::MemoryLimit { bytes })
    }),
    Choice::keys("out-of-memory", "Lets the kernel kill nodes for the memory that they use.", |f, key| {
        nodes(f, key, NodeFault::OutOfMemory)
    }),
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
        .about("Whether a node that has got an error is restarted when the fault ends.")
        .or(false)
}

/// Reads a table with one fault.
pub(super) fn fault(f: &Fields<'_>) -> Fault {
    let id = f.text("id", "cut").optional().or_else(|| f.table.text("command").map(str::to_owned));
    let hold = f.duration("hold").about("When it ends by itself.").optional();
    let (name, mut kind) = f.one_of("fault kind", FAULTS);
    let path = Path { from: f.nodes("from").optional(), to: f.nodes("to").optional() };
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
    let skip = f.integer("skip_writes", 0..=FAULT_NUMBER_MAX).about("How many such writes pass first.").or(0);
    let if_grown = f
        .flag("if_grown")
        .about("Whether only the sync of a real file that has grown since its last sync counts.")
        .or(false);
    let read = |key, moment, about| {
        let file = f.text(key, "*").about(about).optional()?;
        f.needs("key", key);
        Some(WriteAim { file: Some(file).filter(|file| file != "*"), moment, skip, if_grown })
    };
    let during =
        read("during_write", WriteMoment::During, "Waits until a node writes this file, or any for `*`.");
    let after =
        read("after_write", WriteMoment::After, "Waits until a node has written this file, or any for `*`.");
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
    let shape = f.word("shape").or_default();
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
    Choice::keys("every", "At random, with this mean time between two strikes.", |f, key| {
        let read = |f: &Fields<'_>| (f.time("mean").required(), f.word("distribution").or_default());
        let (every, distribution) = f.table(key, read).or_default();
        Strikes::Random { every, distribution, faults: f.each("faults", FAULT, fault).not_empty().required() }
    }),
    Choice::keys("strikes", "At given times after its beginning.", |f, key| {
        let strike = |f: &Fields<'_>| (f.duration("at").required(), fault(f));
        let mut strikes = f.each(key, FAULT, strike).not_empty().required();
        strikes.sort_by_key(|(at, _)| *at);
        Strikes::Listed(strikes)
    }),
];

const FAULT: &str = "[{ pause = \"one\", hold = \"300ms\" }]";

/// Reads a `[[nemesis]]` table.
pub(super) fn nemesis(f: &Fields<'_>) -> Nemesis {
    Nemesis {
        from: f.point("from").optional(),
        until: f.point("until").optional(),
        strikes: f.one_of("schedule", SCHEDULES).1,
        line: f.line(),
        tolerate: f.tolerances(&[Tolerance::IdleFaults]),
    }
}

/// Reads `[network]`.
pub(super) fn network(f: &Fields<'_>) -> NetworkShape {
    let default = f.table("default", effects).or_default();
    let path = |f: &Fields<'_>| {
        let path = (f.node("from").required(), f.node("to").required(), effects(f));
        if f.is_right() && path.0 == path.1 {
            f.warn("to", "this path has no effect: a node sends no packets to itself", "name another node");
        }
        path
    };
    let paths = f.each("paths", "[{ from = \"n1\", to = \"n2\", latency = \"5ms\" }]", path).or_default();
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
