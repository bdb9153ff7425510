//! The generated parts of the pages.

use crate::run::{Comparison, DISTANT, ETHERNET, LOSSY, REGATTA, REGATTA_TCP, Run, SHAPED, Verdict, short};

/// A system or a measure: its name in the stored run, and on the pages.
pub(crate) type Named = (&'static str, &'static str);

const PATHS: [Named; 2] = [(REGATTA, "Regatta, UDP"), (REGATTA_TCP, "Regatta, TCP")];

/// The systems that encrypt and authenticate like Regatta.
pub(crate) const PEERS: [Named; 4] = [
    ("zenoh-tls", "zenoh, TLS"),
    ("zenoh-quic", "zenoh, QUIC"),
    ("erlang-tls", "Erlang/OTP, TLS"),
    ("rusm-cluster", "rusm-cluster"),
];

const ROUND_TRIP: Named = ("rtt_p50_us", "idle round trip, p50");
const CALLS: Named = ("calls_per_s", "typed calls per second");
const LARGE_MESSAGES: Named = ("bulk_mib_per_s", "messages of 1 MiB");
const BESIDE_KIB: Named = ("beside_1kib_p99_us", "beside a flood of 1 KiB, p99");
const KIB_FLOOD_RATE: Named = ("beside_1kib_flood_mib_per_s", "rate of the flood of 1 KiB");

pub(crate) const HEADLINE: [Named; 8] = [
    ROUND_TRIP,
    BESIDE_KIB,
    ("beside_1mib_p99_us", "beside a flood of 1 MiB, p99"),
    ("saturation_rt_per_s", "round trips per second"),
    ("flood_msgs_per_s", "one-way messages per second"),
    LARGE_MESSAGES,
    ("call_p50_us", "typed call, p50"),
    CALLS,
];
pub(crate) const FLOOD_RATES: [Named; 2] =
    [KIB_FLOOD_RATE, ("beside_1mib_flood_mib_per_s", "rate of the flood of 1 MiB")];
/// Rows that only the tables have: latency at equal floods, and what latency costs.
const COSTS: [Named; 4] = [
    ("rtt_cpu_us", "processor time of an idle round trip"),
    ("beside_paced_p99_us", "beside a paced flood, p99"),
    PACED_FLOOD_RATE,
    ("beside_paced_cpu_cores", "processor time beside the paced flood"),
];
/// Shows whether each system has kept the pace. No system is ahead in it.
const PACED_FLOOD_RATE: Named = ("beside_paced_flood_mib_per_s", "rate of the paced flood");
const BUSY: [Named; 3] = [("beside_1kib_p50_us", "beside a flood of 1 KiB, p50"), BESIDE_KIB, KIB_FLOOD_RATE];

/// The part with this name.
pub(crate) fn named(name: &str, run: &Run) -> String {
    match name {
        "method" => method(run),
        "ethernet" => beside_peers(run, PATHS[0].1),
        "ethernet-tcp" => beside_peers(&Run::over_tcp(), PATHS[1].1),
        "paths" => paths(run),
        "behind" => behind(run, "UDP") + &behind(&Run::over_tcp(), "TCP"),
        _ => panic!("there are no figures named {name}"),
    }
}

/// The README's table, with the other system that does best in each measure.
pub(crate) fn headline(run: &Run) -> String {
    let row = |(measure, label): Named| {
        let advantage = |peer: &str| Some(run.compare(ETHERNET, peer, measure)?.advantage.mean);
        let peers = PEERS.into_iter().filter_map(|peer| Some((advantage(peer.0)?, peer)));
        let (_, (best, name)) = peers.min_by(|one, other| one.0.total_cmp(&other.0)).expect("a peer has it");
        let [ours, theirs] =
            [REGATTA, best].map(|system| run.figure(ETHERNET, system, measure).expect("it was compared"));
        format!("| {label} | {ours} | {theirs} | {name} |\n")
    };
    let rows = [ROUND_TRIP, CALLS, LARGE_MESSAGES].map(row).concat();
    format!("|  | Regatta | Best other | Which is |\n|---|---:|---:|---|\n{rows}")
}

/// Regatta, under this label, beside the other systems.
fn beside_peers(run: &Run, label: &'static str) -> String {
    let systems = [&[(REGATTA, label)], &PEERS[..]].concat();
    let mut measures = [&HEADLINE[..], &COSTS].concat();
    measures.retain(|(measure, _)| run.figure(ETHERNET, REGATTA, measure).is_some());
    table(&systems, &measures, |system, measure| cell(run, ETHERNET, system, measure))
}

/// UDP beside TCP on each shaped path.
fn paths(run: &Run) -> String {
    let layouts = [
        (SHAPED, "No delay"),
        (DISTANT, "A round trip of 10 ms"),
        (LOSSY, "That, and 1 % loss in each direction"),
    ];
    let tables = layouts.map(|(layout, title)| {
        let table = table(&PATHS, &BUSY, |system, measure| cell(run, layout, system, measure));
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

/// The figure of a system, and for any other than Regatta also the ratio.
fn cell(run: &Run, layout: &str, system: &str, measure: &str) -> Option<String> {
    let figure = run.figure(layout, system, measure)?;
    if system == REGATTA || measure == PACED_FLOOD_RATE.0 {
        return Some(figure);
    }

    let Comparison { ratio, verdict, .. } = run.compare(layout, system, measure)?;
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

/// Lists every measure in which another system is ahead of Regatta over this transport.
fn behind(run: &Run, transport: &str) -> String {
    let mut text = String::new();
    for (system, name) in PEERS {
        let is_behind =
            |measure| run.compare(ETHERNET, system, measure).is_some_and(|it| it.verdict == Verdict::Behind);
        let costs = COSTS.iter().filter(|cost| **cost != PACED_FLOOD_RATE);
        let found =
            HEADLINE.iter().chain(&FLOOD_RATES).chain(costs).filter(|(measure, _)| is_behind(measure));
        let labels: Vec<_> = found.map(|(_, label)| *label).collect();
        if !labels.is_empty() {
            text += &format!("- **{name}**, with Regatta over {transport}: {}\n", labels.join("; "));
        }
    }
    text
}
