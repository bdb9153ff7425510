//! The variables of conditions, with the shape of every field. A test compares them with `docs/reference/VARIABLES.md`.
//!
//! A node's `view` lists the reachable members, followed by `; cut:` and any pairs of them that should be connected but
//! are not. A node that is not running is a side of its own in `sides`. A side can believe in an owner that it has
//! lost, until it detects the failure: the owners that really are on the side `s` are
//! `s.owners.filter(o, o in s.nodes)`.
//!
//! The `requests` of a flood are all messages since its start, and its `out_of_order` counts those that arrived after a
//! later message of their sender. The response time of a lost request is infinite. Ordering, subtracting or dividing
//! two infinite times has no value.

use std::sync::{Arc, LazyLock};

use super::shape::{Named, Record, Shape, Texts, Words};
use crate::document::FigureInfo;

/// The fields of an element of the variable `name`; empty if there is no such variable.
#[must_use]
pub fn fields(name: &str) -> Vec<&'static str> {
    let Some(Shape::List(element) | Shape::Map(_, element)) = shape(name) else { return Vec::new() };
    let Shape::Record(record) = &**element else { return Vec::new() };
    record.fields.iter().map(|(name, _)| *name).collect()
}

/// All fields of all variables, such as `nodes.processes.label`.
#[doc(hidden)]
#[must_use]
pub fn field_paths() -> Vec<String> {
    fn below(path: String, shape: &Shape) -> Vec<String> {
        match shape {
            Shape::List(element) | Shape::Map(_, element) => below(path, element),
            Shape::Record(record) => record
                .fields
                .iter()
                .flat_map(|(name, shape)| below(format!("{path}.{name}"), shape))
                .collect(),
            _ => vec![path],
        }
    }
    VARIABLES.iter().flat_map(|(name, shape)| below((*name).to_owned(), shape)).collect()
}

/// The variables, and whether each is a list. The others are maps.
pub(super) fn all() -> impl Iterator<Item = (&'static str, bool)> {
    VARIABLES.iter().map(|(name, shape)| (*name, matches!(shape, Shape::List(_))))
}

/// The shape of a variable.
pub(super) fn shape(name: &str) -> Option<&'static Shape> {
    VARIABLES.iter().find(|(variable, _)| *variable == name).map(|(_, shape)| shape)
}

fn node() -> Shape {
    let texts = || Shape::list(Shape::TEXT);
    let process = record("a process", [("label", Shape::TEXT), ("names", texts())], &["mailbox"]);
    // The names that a node reports are not limited to those of the file: a peer may claim any.
    let fields = [
        ("name", declared(Named::Node)),
        ("trust", declared(Named::Trust)),
        ("build", words(&BUILDS)),
        ("running", Shape::Bool),
        ("ready", Shape::Bool),
        ("states", texts()),
        ("members", texts()),
        ("connections", texts()),
        ("statuses", Shape::map(Shape::TEXT, words(&STATUSES))),
        ("names", Shape::map(Shape::TEXT, Shape::TEXT)),
        ("names_digest", Shape::TEXT),
        ("groups", Shape::map(Shape::TEXT, texts())),
        ("processes", Shape::list(process)),
        ("view", Shape::TEXT),
    ];
    let numbers = [
        "names_count",
        "nodes_down",
        "connections_down",
        "memory_kib",
        "handshakes_refused",
        "requests_denied",
        "messages_dropped",
        "restarts",
    ];
    record("a node", fields, &numbers)
}

fn name() -> Shape {
    let owners = || ("owners", Shape::list(Shape::TEXT));
    let side = record("a side", [("nodes", Shape::list(declared(Named::Node))), owners()], &[]);
    record("a name", [("name", Shape::TEXT), owners(), ("sides", Shape::list(side))], &[])
}

fn receiver() -> Shape {
    let numbers = [
        "messages",
        "bytes",
        "senders",
        "out_of_order",
        "corrupt",
        "duplicates",
        "gaps",
        "uninvited",
        "calls",
        "calls_failed",
        "calls_timed_out",
    ];
    record("a receiver", [], &numbers)
}

fn step() -> Shape {
    record("a step", [("outcome", words(&OUTCOMES)), ("reply", Shape::Any), ("error", Shape::TEXT)], &[])
}

fn down() -> Shape {
    let fields = [
        ("watcher", Shape::TEXT),
        ("process", Shape::TEXT),
        ("kind", words(&KINDS)),
        ("reason", Shape::TEXT),
    ];
    record("a down", fields, &["count"])
}

fn fault() -> Shape {
    let numbers = ["lasted_ms", "dropped", "delayed", "duplicated", "corrupted", "hits"];
    record("a fault", [("active", Shape::Bool)], &numbers)
}

fn load() -> Shape {
    let figures = FigureInfo::all().map(|figure| {
        let number = if LOAD_COUNTS.contains(&figure.name) { Shape::Number } else { Shape::Double };
        (figure.name, if figure.is_always_known { number } else { number.or(&Shape::Null) })
    });
    record("a load", [("done", Shape::Bool)].into_iter().chain(figures), &[])
}

/// A record with these fields, and those that are `numbers`.
fn record(
    what: &'static str,
    fields: impl IntoIterator<Item = (&'static str, Shape)>,
    numbers: &[&'static str],
) -> Shape {
    let numbers = numbers.iter().map(|name| (*name, Shape::Number));
    Shape::Record(Arc::new(Record { what, fields: fields.into_iter().chain(numbers).collect() }))
}

const fn declared(named: Named) -> Shape {
    Shape::Text(Texts::Declared(named))
}

const fn words(words: &'static Words) -> Shape {
    Shape::Text(Texts::Words(words))
}

static VARIABLES: LazyLock<[(&str, Shape); 7]> = LazyLock::new(|| {
    [
        ("nodes", Shape::list(node())),
        ("names", Shape::list(name())),
        ("received", Shape::map(declared(Named::Process), receiver())),
        ("steps", Shape::map(declared(Named::Step), step())),
        ("downs", Shape::list(down())),
        ("faults", Shape::map(declared(Named::Fault), fault())),
        ("loads", Shape::map(declared(Named::Load), load())),
    ]
});

const BUILDS: Words = Words { what: "a `build`", all: &["current", "previous"] };

pub(super) const STATUSES: Words =
    Words { what: "an entry of `statuses`", all: &["discovered", "suspect", "unreachable", "down", "left"] };

pub(super) const OUTCOMES: Words = Words {
    what: "the outcome of a step",
    all: &["pending", "running", "ok", "failed", "refused", "timeout", "no-proc", "no-connection"],
};

pub(super) const KINDS: Words = Words { what: "the kind of a down", all: &["monitor", "link", "name"] };

/// The figures of a load that are whole numbers.
const LOAD_COUNTS: [&str; 5] = ["requests", "replies", "errors", "out_of_order", "in_flight"];
