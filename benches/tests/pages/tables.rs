//! The generated parts of the pages.

use crate::run::{
    Comparison, DISTANT, ETHERNET, LOCAL, LOOPBACK, LOSSY, MANY, REGATTA, REGATTA_TCP, Row, Run, SHAPED,
    Setting, Verdict, short,
};

/// A system or a measure: its name in the stored run, and on the pages.
pub(crate) type Named = (&'static str, &'static str);

const OURS: Named = (REGATTA, "Regatta");
const PATHS: [Named; 2] = [(REGATTA, "Regatta, UDP"), (REGATTA_TCP, "Regatta, TCP")];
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
const BESIDE_KIB: Named = ("beside_1kib_p99_us", "beside a flood of 1 KiB, p99");
const BESIDE_MIB: Named = ("beside_1mib_p99_us", "beside a flood of 1 MiB, p99");

pub(crate) const HEADLINE: [Named; 8] = [RTT, BESIDE_KIB, BESIDE_MIB, RATE, FLOOD, BULK, CALL, CALLS];
pub(crate) const BUSY: [Named; 6] = [
    ("beside_1kib_p50_us", "beside a flood of 1 KiB, p50"),
    BESIDE_KIB,
    ("beside_1kib_flood_mib_per_s", "rate of the flood of 1 KiB"),
    ("beside_1mib_p50_us", "beside a flood of 1 MiB, p50"),
    BESIDE_MIB,
    ("beside_1mib_flood_mib_per_s", "rate of the flood of 1 MiB"),
];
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
    let compared = |setting, others: &[Named], measures: &[Named]| {
        table(&with_ours(others), measures, |system, measure| cell(run, setting, others, system, measure))
    };
    let headline = Run::headline();
    let at_ethernet = |run: &Run, label| {
        let systems = [&[(REGATTA, label)], &PEERS[..]].concat();
        table(&systems, &HEADLINE, |system, measure| cell(run, ETHERNET, &PEERS, system, measure))
    };

    match name {
        "headline" => table(&[&PATHS[..], &PEERS].concat(), &HEADLINE, |system, measure| {
            headline.figure(ETHERNET, system, measure, headline.rounds)
        }),
        "headline-method" => method(&headline),
        "ethernet" => at_ethernet(&headline, PATHS[0].1),
        "ethernet-tcp" => at_ethernet(&Run::over_tcp(), PATHS[1].1),
        "paths" => paths(&headline),
        "method" => method(run),
        "peers" => compared(LOOPBACK, &PEERS, &ALL),
        "busy" => compared(LOOPBACK, &PEERS, &BUSY),
        "busy-shaped" => compared(SHAPED, &PEERS, &BUSY),
        "others" => compared(LOOPBACK, &OTHERS, &ALL),
        "limits" => table(&with_ours(&LIMITS), &MESSAGES, |system, measure| {
            // Its transfers stall at times, so they are no limit.
            cell(run, LOOPBACK, &LIMITS, system, measure).filter(|_| (system, measure) != (QUINN.0, BULK.0))
        }),
        "spinning" => compared(LOOPBACK, &[("regatta-spins", "Regatta, spinning")], &[RTT, CALL]),
        "loss" => compared(LOOPBACK, &[RUSM, QUINN], &LOSS),
        "connections" => compared(MANY, &[QUINN], &[RATE]),
        "local" => compared(LOCAL, &LOCALS, &PROCESSES),
        "behind" => list(run, Verdict::Behind),
        "undecided" => list(run, Verdict::Undecided),
        _ => panic!("there are no figures named {name}"),
    }
}

/// UDP beside TCP on each shaped path.
fn paths(run: &Run) -> String {
    let settings = [
        (SHAPED, "No delay"),
        (DISTANT, "A round trip of 10 ms"),
        (LOSSY, "That, and 1 % loss in each direction"),
    ];
    let tables = settings.map(|(setting, title)| {
        let table =
            table(&PATHS, &BUSY[..3], |system, measure| cell(run, setting, &PATHS[1..], system, measure));
        format!("{title}:\n\n{table}")
    });
    tables.join("\n")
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

/// A cell of the table that compares Regatta with `others`.
fn cell(run: &Run, setting: Setting, others: &[Named], system: &str, measure: &str) -> Option<String> {
    // Regatta's figure is that of the rounds in which the others ran, so that each ratio is the quotient of two cells.
    let rounds =
        others.iter().filter_map(|(other, _)| run.row(setting, other, measure)).map(Row::rounds).max()?;
    let figure = run.figure(setting, system, measure, rounds)?;
    if system == REGATTA {
        return Some(figure);
    }

    let Comparison { ratio, verdict, .. } = run.compare(setting, system, measure)?;
    let mean = short(ratio.mean);
    let interval = ratio.interval.map(|[low, high]| format!(" ({} to {})", short(low), short(high)));
    let interval = interval.unwrap_or_default();
    Some(match verdict {
        Verdict::Undecided => format!("{figure}<br>{mean}{interval}, undecided"),
        Verdict::Ahead | Verdict::Behind => format!("{figure}<br>**{mean}**{interval}"),
    })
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

/// Lists every measure in which the comparison with another system has this verdict.
fn list(run: &Run, verdict: Verdict) -> String {
    let distributed = [PEERS, OTHERS].concat();
    let udp = Run::headline();
    let tcp = Run::over_tcp();
    let settings = [
        (&udp, ETHERNET, " at MTU 1,500, with Regatta over UDP", &PEERS[..], &HEADLINE[..]),
        (&tcp, ETHERNET, " at MTU 1,500, with Regatta over TCP", &PEERS, &HEADLINE),
        (run, LOOPBACK, "", &distributed, &ALL),
        (run, LOOPBACK, " under load", &PEERS, &BUSY),
        (run, SHAPED, " under load at 100 Mbit/s", &PEERS, &BUSY),
        (run, LOOPBACK, "", &distributed, &LOSS),
        (run, MANY, " over 32 connections", &[QUINN], &[RATE]),
        (run, LOCAL, " within one runtime", &LOCALS, &PROCESSES),
    ];

    let mut text = String::new();
    for (run, setting, place, systems, measures) in settings {
        for (system, name) in systems {
            let has_verdict =
                |measure| run.compare(setting, system, measure).is_some_and(|it| it.verdict == verdict);
            let found = measures.iter().filter(|(measure, _)| has_verdict(measure));
            let labels: Vec<_> = found.map(|(_, label)| *label).collect();
            if !labels.is_empty() {
                text += &format!("- **{name}**{place}: {}\n", labels.join("; "));
            }
        }
    }
    if text.is_empty() { "- none\n".into() } else { text }
}
