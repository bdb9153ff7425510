//! The generated parts of the pages.

use crate::run::{ETHERNET, LOCAL, LOOPBACK, MANY, REGATTA, Run, Setting, short};

/// A system or a measure: its name in the stored run, and on the pages.
pub(crate) type Named = (&'static str, &'static str);

const OURS: Named = (REGATTA, "Regatta");
const ZENOH_TLS: Named = ("zenoh-tls", "zenoh, TLS");
const ZENOH_QUIC: Named = ("zenoh-quic", "zenoh, QUIC");
const ERLANG_TLS: Named = ("erlang-tls", "Erlang/OTP, TLS");
const RUSM: Named = ("rusm-cluster", "rusm-cluster");
const ERLANG: Named = ("erlang", "Erlang/OTP, plain TCP");
const QUINN: Named = ("quinn-yield", "raw quinn");

/// The systems that encrypt and authenticate like Regatta.
pub(crate) const PEERS: [Named; 4] = [ZENOH_TLS, ZENOH_QUIC, ERLANG_TLS, RUSM];
const OTHERS: [Named; 4] = [
    ERLANG,
    ("hydra", "hydra, plain TCP"),
    ("ractor-cluster", "ractor, plain TCP"),
    ("kameo", "kameo, Noise"),
];
const LIMITS: [Named; 3] = [("udp", "raw UDP"), QUINN, ("cipher", "the cipher")];
const LOCALS: [Named; 3] = [("rusm-otp", "rusm-otp"), ("ractor", "ractor"), ("kameo", "kameo")];

const RTT: Named = ("rtt_p50_us", "idle round trip, p50");
const RATE: Named = ("saturation_rt_per_s", "round trips per second");
const FLOOD: Named = ("flood_msgs_per_s", "one-way messages per second");
const BULK: Named = ("bulk_mib_per_s", "messages of 1 MiB");
const CALL: Named = ("call_p50_us", "typed call, p50");
const CALLS: Named = ("calls_per_s", "typed calls per second");

pub(crate) const HEADLINE: [Named; 6] = [RTT, RATE, FLOOD, BULK, CALL, CALLS];
const MESSAGES: [Named; 4] = [RTT, RATE, FLOOD, BULK];
const ALL: [Named; 8] = [
    RTT,
    ("rtt_p99_us", "idle round trip, p99"),
    RATE,
    FLOOD,
    BULK,
    CALL,
    CALLS,
    ("spawn_p50_us", "remote spawn, p50"),
];
const LOSS: [Named; 2] =
    [("loss_rt_per_s", "round trips per second with loss"), ("loss_p99_us", "round trip with loss, p99")];
const PROCESSES: [Named; 9] = [
    ("spawn", "spawn and exit"),
    ("parked", "memory of a parked process"),
    ("ping-pong", "round trips of one pair"),
    ("pairs", "round trips of 64 pairs"),
    ("flood", "flood of empty messages"),
    ("flood-body", "flood of 64-byte messages"),
    ("fan-in", "64 senders to one receiver"),
    ("call", "typed calls of one caller"),
    ("calls", "typed calls of 64 callers"),
];

/// The part with this name.
pub(crate) fn named(name: &str, run: &Run) -> String {
    let with_ours = |others: &[Named]| [&[OURS], others].concat();
    let compared = |setting, systems: &[Named], measures: &[Named]| {
        table(systems, measures, |system, measure| cell(run, setting, system, measure))
    };
    match name {
        "headline" => table(&with_ours(&PEERS), &HEADLINE, |system, measure| {
            run.row(LOOPBACK, system, measure)?.figure()
        }),
        "method" => method(run),
        "peers" => compared(LOOPBACK, &with_ours(&PEERS), &ALL),
        "ethernet" => compared(ETHERNET, &[OURS, ZENOH_TLS, ZENOH_QUIC], &MESSAGES),
        "others" => compared(LOOPBACK, &OTHERS, &ALL),
        "limits" => table(&LIMITS, &MESSAGES, |system, measure| {
            // Its transfers stall at times, so they are no limit.
            cell(run, LOOPBACK, system, measure).filter(|_| (system, measure) != (QUINN.0, BULK.0))
        }),
        "spinning" => compared(LOOPBACK, &[("regatta-spins", "Regatta, spinning")], &[RTT, CALL]),
        "loss" => compared(LOOPBACK, &[OURS, RUSM, QUINN], &LOSS),
        "connections" => compared(MANY, &[OURS, QUINN], &[RATE]),
        "local" => compared(LOCAL, &with_ours(&LOCALS), &PROCESSES),
        "behind" => behind(run),
        _ => panic!("there are no figures named {name}"),
    }
}

fn table(systems: &[Named], measures: &[Named], cell: impl Fn(&str, &str) -> Option<String>) -> String {
    let line = |first: &str, cells: Vec<String>| format!("| {first} | {} |\n", cells.join(" | "));
    let mut text = line("", systems.iter().map(|(_, label)| (*label).to_owned()).collect());
    text += &format!("|---|{}\n", "---:|".repeat(systems.len()));
    for (measure, label) in measures {
        text += &line(
            label,
            systems.iter().map(|(system, _)| cell(system, measure).unwrap_or_default()).collect(),
        );
    }
    text
}

fn cell(run: &Run, setting: Setting, system: &str, measure: &str) -> Option<String> {
    let figure = run.row(setting, system, measure)?.figure()?;
    if system == REGATTA {
        return Some(figure);
    }
    let ratio = run.ratio(setting, system, measure)?;
    Some(format!("{figure}<br>**{}** ({} to {})", short(ratio.median), short(ratio.min), short(ratio.max)))
}

fn method(run: &Run) -> String {
    let machine = &run.machine;
    let kind = if machine.virtual_machine { "a virtual machine" } else { "a machine" };
    let rustc = machine.rustc.split(" (").next().expect("a split has a first part");
    format!(
        "{} rounds with windows of {} ms, on {kind} with {} cores ({}) and {}, whose TCP uses {}.\nBuilt with {rustc}, {}.\n",
        run.rounds,
        run.window_ms,
        machine.cores,
        machine.cpu,
        machine.kernel,
        machine.tcp_congestion_control.to_uppercase(),
        machine.crates.join(", "),
    )
}

/// Lists every measure in which another system is ahead at the median.
fn behind(run: &Run) -> String {
    let distributed = [PEERS, OTHERS].concat();
    let settings: [(Setting, &str, &[Named], &[Named]); 5] = [
        (LOOPBACK, "", &distributed, &ALL),
        (LOOPBACK, "", &distributed, &LOSS),
        (ETHERNET, " at MTU 1,500", &distributed, &MESSAGES),
        (MANY, " over 32 connections", &[QUINN], &[RATE]),
        (LOCAL, " within one runtime", &LOCALS, &PROCESSES),
    ];

    let mut text = String::new();
    for (setting, place, systems, measures) in settings {
        for (system, name) in systems {
            let is_ahead = |measure: &str| {
                let ratio = run.ratio(setting, system, measure)?.median;
                Some(run.row(setting, system, measure)?.is_better_when_lower() == (ratio > 1.0))
            };
            let ahead = measures.iter().filter(|(measure, _)| is_ahead(measure) == Some(true));
            let labels: Vec<_> = ahead.map(|(_, label)| *label).collect();
            if !labels.is_empty() {
                text += &format!("- **{name}**{place}: {}\n", labels.join("; "));
            }
        }
    }
    text
}
