//! `[[load]]` and `[[gate]]`.

use std::time::Duration;

use regatta_types::Words;
use serde_json::json;

use super::choice::Choice;
use super::declared::around;
use super::fields::Fields;
use super::limits::{IN_FLIGHT_MAX, SENDERS_MAX, SLICES_MAX, WEIGHT_MAX, WORK_SECONDS_MAX};
use super::requests;
use crate::document::RequestTimes;
use crate::model::{
    AMOUNT_DEFAULT, Amount, Gate, GateRule, Goal, Level, Load, LoadModel, NodeFigure, PAYLOAD_BYTES_DEFAULT,
    Round, Tolerance,
};

/// What a load does once, and measures.
const ROUNDS: &[Choice<Round>] = &[
    Choice::keys(
        "to",
        "Sends a message to a process, or to each of a list, and waits for the last reply.",
        |f, key| {
            let mut receivers = f.receivers(key).not_empty().required();
            if receivers.len() == 1 && f.table.list(key).is_empty() {
                Round::One(receivers.remove(0))
            } else {
                Round::Each(receivers)
            }
        },
    ),
    Choice::keys(
        "group",
        "Sends a message to this group, and waits until all that were members at the start have replied.",
        |f, key| Round::Group(f.text(key, "workers").required()),
    ),
    Choice::table("spawn", "Spawns a process on a node, waits for its pid, and then kills it.", |f| {
        Round::Spawn {
            on: f.node("on").required(),
            factory: f.behaviour("factory").about("The behaviour of the process.").required(),
        }
    }),
    Choice::table(
        "register",
        "Registers a new global name, and waits until the node `on` has found it.",
        |f| Round::Register(f.node("on").required()),
    ),
    Choice::keys(
        "request",
        "Calls the function that the suite has registered under this name with `Behaviours::add_request`.",
        requests::by_function,
    ),
    Choice::keys("http", "Sends HTTP requests to nodes, or to a URL.", requests::by_http),
];

/// How a load makes its traffic. To add a model, add it here and to [`LoadModel`].
const MODELS: &[Choice<LoadModel>] = &[
    Choice::keys("closed", "sends the next request when a reply arrives.", |f, _| {
        let in_flight = f
            .integers("in_flight", 1..=IN_FLIGHT_MAX)
            .about(
                "For `closed` and `search`, the unanswered requests of each sender. The numbers of a list \
                 are tried in turn. By default, `closed` has 1, and `search` tries rates instead.",
            )
            .or_default();
        LoadModel::Closed(if in_flight.is_empty() { vec![1] } else { in_flight })
    }),
    Choice::keys("flood", "sends one-way messages as fast as the connection takes them.", |_, _| {
        LoadModel::Flood
    }),
    Choice::keys("search", "finds the highest rate that meets the `goal`.", |f, _| LoadModel::Search {
        in_flight: f.integers("in_flight", 1..=IN_FLIGHT_MAX).or_default(),
        goal: f
            .table("goal", goal)
            .about(
                "For `search` and `curve`, the bounds within which a rate counts. A key that is left out \
                 sets no bound. Without `in_flight`, the default is `{ loss = 0, response_p99 = \"20ms\" \
                 }`.",
            )
            .optional(),
        arrivals: f
            .word("arrivals")
            .about("How the requests of a load with a rate are spread over time.")
            .or_default(),
    }),
    Choice::keys("open", "sends at a given `rate`, whether or not replies arrive.", |f, _| LoadModel::Open {
        rate: f
            .rate("rate")
            .about("The requests a second of all senders on a node together. `open` and `ramp` need it.")
            .required(),
        arrivals: f.word("arrivals").or_default(),
    }),
    Choice::keys("ramp", "is like `open`, at a rate that changes linearly to `rate_end`.", |f, _| {
        LoadModel::Ramp {
            rate: f.rate("rate").required(),
            rate_end: f
                .rate("rate_end")
                .about("The requests a second at the end of a `ramp`, which needs it.")
                .required(),
            arrivals: f.word("arrivals").or_default(),
        }
    }),
    Choice::keys(
        "curve",
        "finds the saturation, then measures response times at 10 to 100 % of it.",
        |f, _| LoadModel::Curve {
            goal: f.table("goal", goal).optional(),
            arrivals: f.word("arrivals").or_default(),
        },
    ),
];

fn goal(f: &Fields<'_>) -> Goal {
    Goal {
        loss: f.share("loss").about("The largest share of requests that may be lost.").optional(),
        response_p99: f
            .duration("response_p99")
            .about("The highest 99th percentile of the response times.")
            .optional(),
    }
}

/// Reads a `[[load]]` table.
pub(super) fn load(f: &Fields<'_>) -> Load {
    let (_, round) = f.one_of("target", ROUNDS);
    let model = f.by_word("model", MODELS);
    let has_client = round.requests().is_some();
    if f.is_right() && has_client && model == LoadModel::Flood {
        f.report("model", "a `flood` has no answers, so it makes no requests", "use `model = \"closed\"`");
    }
    if f.is_right() && !has_client && !round.is_one() && !model.has_rounds() {
        let message = format!("`{}` loads send to one process", model.name());
        f.report("model", message, "write `to = \"svc/echo\"`, or use `model = \"closed\"`");
    }
    if model.is_open() && matches!(model, LoadModel::Search { .. }) {
        f.needs("model", "search over rates");
    }
    let slices = f
        .integer("slices", 1..=SLICES_MAX)
        .about(
            "The number of separate measurements, each with a warm-up. It needs `closed` with one number in \
             flight. The default is `1`.",
        )
        .optional();
    let one_number = matches!(&model, LoadModel::Closed(in_flight) if in_flight.len() == 1);
    if f.is_right() && slices.is_some() && !one_number {
        f.report("slices", "only a `closed` load with one number in flight has `slices`", None);
    }
    let duration =
        f.time("duration").about("How long each measurement takes. The default is `\"2s\"`.").optional();
    let messages = f
        .integer("messages", 1..=u64::MAX)
        .about(
            "Ends each measurement after this many messages, instead of a `duration`. It counts for each \
             sender, or for each node if the load has a rate.",
        )
        .optional();
    if duration.is_some() && messages.is_some() {
        f.report("messages", "a load ends by `duration` or by `messages`, not by both", None);
    }
    let id = f.text("id", "latency").about("Its name in steps, conditions and gates.").required();
    let after = f
        .point("after")
        .about("When the load starts. Without this key, a `load` step must start it.")
        .optional();
    let from = f.nodes("from").about(
        "The nodes that each send the whole load. Several nodes need `open`, or `closed` with one number in \
         flight.",
    );
    let mut senders = from.not_empty().required().into_iter();
    if f.is_right() && senders.len() > 1 && !one_number && !matches!(model, LoadModel::Open { .. }) {
        let message =
            "only an `open` load, or a `closed` one with one number in flight, is sent from several nodes";
        f.report("from", message, "name one node");
    }
    let load = Load {
        id,
        line: f.line(),
        after,
        from: senders.next().unwrap_or_default(),
        also_from: senders.collect(),
        round,
        model,
        payload: f.payload().or(PAYLOAD_BYTES_DEFAULT),
        mix: f
            .each("mix", "[{ payload = \"64B\", weight = 9 }]", part)
            .about("Sizes to draw at random, instead of one `payload`.")
            .or_default(),
        senders: f
            .integer("senders", 1..=SENDERS_MAX)
            .about("The number of processes that send on each node.")
            .or(1),
        warmup: f.duration("warmup").about("How long the load sends before it measures.").or_default(),
        amount: duration.map(Amount::Duration).or(messages.map(Amount::Messages)).unwrap_or(AMOUNT_DEFAULT),
        slices: slices.unwrap_or(1),
        work: f
            .duration("work")
            .about(format_args!(
                "How long a sender computes before each request, up to {WORK_SECONDS_MAX}s. A load with a \
                 rate ignores it."
            ))
            .or_default(),
        tolerate: f.tolerances(&[Tolerance::LostRequests, Tolerance::MissingEvidence]),
    };
    if load.work > Duration::from_secs(WORK_SECONDS_MAX) {
        f.flaw("work", format!("`work` must be at most {WORK_SECONDS_MAX}s"), "use a shorter time");
    }
    warn_of_ignored(f, &load);
    load
}

/// Warns of the keys that this kind of load has no use for.
fn warn_of_ignored(f: &Fields<'_>, load: &Load) {
    if matches!(load.round, Round::Spawn { .. } | Round::Register(_)) {
        let why = "a spawn or a registration has no body";
        f.ignores("payload", why);
        f.ignores("mix", why);
    } else if load.round.requests().is_some() {
        let why = "the client makes each request";
        f.ignores("payload", why);
        f.ignores("mix", why);
    } else if !load.mix.is_empty() {
        f.ignores("payload", "the sizes come from `mix`");
    }

    if load.model.is_open() {
        f.ignores("work", "requests leave at given times");
        if load.round.requests().is_some() {
            f.ignores("senders", "each request through a client is a separate task");
        }
    } else {
        f.ignores("arrivals", "with `in_flight`, a request leaves when a reply arrives");
    }

    match (&load.model, load.amount) {
        (LoadModel::Flood, Amount::Messages(_)) => {
            f.ignores("warmup", "a flood of `messages` counts them all");
        }
        (LoadModel::Search { .. }, Amount::Messages(_)) if load.model.is_open() => {
            f.ignores("messages", "the loads of a search over rates end after a time");
        }
        _ => {}
    }
}

/// A size of a `mix`, with its weight.
fn part(f: &Fields<'_>) -> (u64, u64) {
    (
        f.payload().required(),
        f.integer("weight", 1..=WEIGHT_MAX)
            .about("How often this size is drawn, relative to the others.")
            .or(1),
    )
}

/// What a gate asks of a figure.
const RULES: &[Choice<GateRule>] = &[
    Choice::table(
        "paired",
        "Bounds how much worse the figure may be than in another build. It has one of its two keys.",
        paired,
    ),
    Choice::keys("exact", "Requires that the figure in `sim` equals its accepted value.", |f, key| {
        f.only_true(key);
        GateRule::Exact
    }),
];

fn paired(f: &Fields<'_>) -> GateRule {
    let max_decrease = f.percentage("max_decrease").about("How far the figure may fall.").optional();
    let max_increase = f.percentage("max_increase").about("How far the figure may rise.").optional();

    // An unknown key is reported as such: it may be a misspelt bound.
    if f.table.entries.is_empty() {
        f.flaw(
            "",
            "this gate cannot fail: `paired` has no bound",
            "give it `max_decrease` or `max_increase`",
        );
    } else if max_decrease.is_some() && max_increase.is_some() {
        let message = "`max_increase` is never judged beside `max_decrease`";
        f.flaw("max_increase", message, "keep the bound in the direction in which the figure gets worse");
    } else if max_decrease.is_some_and(|share| share >= 1.0) {
        f.flaw(
            "max_decrease",
            "this gate cannot fail: no figure falls by more than 100%",
            "use a lower bound",
        );
    }
    GateRule::Paired { max_decrease, max_increase }
}

/// Reads a `[[gate]]` table.
pub(super) fn gate(f: &Fields<'_>) -> Gate {
    let schema = &|| json!({ "type": "string", "pattern": "\\." });
    let metric = f.value("metric", "latency.p99_us", schema, |given| {
        let metric = &given.text()?.text;
        let (load, figure) = metric.split_once('.').unwrap_or((metric, ""));
        let loads = &given.context.names.ids.loads;
        if !loads.contains(load) {
            return given.unknown("load", load, around(loads, load), None);
        }
        let nodes = &given.context.names.nodes;
        match figure.rsplit_once('.') {
            // It is checked once the load has been read.
            _ if RequestTimes::split_name(figure).is_some() => {}
            Some((node, _)) if !nodes.contains_key(node) => {
                return given.unknown("node", node, nodes.keys().map(String::as_str), None);
            }
            Some((_, figure)) if NodeFigure::from_name(figure).is_none() => {
                return given.unknown("figure", figure, NodeFigure::ALL.iter().map(|it| it.name()), None);
            }
            None if !Gate::figures().contains(&figure) => {
                return given.unknown("figure", figure, Gate::figures(), None);
            }
            _ => {}
        }
        Some((load.to_owned(), figure.to_owned()))
    });
    let (load, figure) = metric
        .about(
            "The id of a load, a dot, and a figure. That is any number of `loads` in conditions except \
             `in_flight`. It can also be a figure of a request, as in `bank.request.deposit.p99_us`, or of \
             a node or a group, as in `ask.web.cpu_us_per_request` and `ask.web.memory_mib`. With `paired`, \
             it can also be `instructions_per_message` or `syscalls_per_message`.",
        )
        .required();
    let gate = Gate {
        load,
        figure,
        rule: f.one_of("rule", RULES).1,
        level: f
            .word("level")
            .about("Whether a `paired` regression fails the gate, or is only reported.")
            .or_default(),
    };

    if gate.rule == GateRule::Exact && gate.level == Level::Warn {
        f.ignores("level", "every change of an exact value fails the gate until it is accepted");
    }
    gate
}
