//! The report: a JSON document and a table.

use std::fmt::{self, Display, Formatter};

use regatta_benches::Ratio;
use serde::Serialize;

use crate::layout::Layout;
use crate::machine::{Interference, Machine};
use crate::stats::Row;

/// The version of the JSON document. Every change that affects readers increments it.
pub(crate) const SCHEMA: &str = "regatta-peers/4";
/// The table warns if interference exceeds this number of processors.
const NOISY_CORES: f64 = 0.1;

/// A trial without a figure.
#[derive(Debug, Serialize)]
pub(crate) struct FailedTrial {
    /// The round, from 1.
    pub(crate) round: usize,
    /// The system.
    pub(crate) system: String,
    /// The layout.
    pub(crate) layout: Layout,
    /// The number of connections.
    pub(crate) connections: u32,
    /// What was measured.
    pub(crate) probe: String,
    /// Why there is no figure.
    pub(crate) reason: String,
}

/// The result of a run.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// [`SCHEMA`].
    pub(crate) schema: &'static str,
    /// The command line.
    pub(crate) command: String,
    /// The seed of the order of trials.
    pub(crate) order_seed: u64,
    /// The number of rounds.
    pub(crate) rounds: usize,
    /// Warm-up of each trial, in milliseconds. Beside a flood it lasts one window.
    pub(crate) warm_up_ms: u128,
    /// Measured time of each trial, in milliseconds. Beside a flood it is twice as long.
    pub(crate) window_ms: u128,
    /// Duration of the run, in seconds.
    pub(crate) duration_s: f64,
    /// The machine and the build.
    pub(crate) machine: Machine,
    /// The use of the machine by others, over the whole run.
    pub(crate) interference: Interference,
    /// The greatest interference in one trial.
    pub(crate) interference_worst: Interference,
    /// The system that the others are compared with.
    pub(crate) base: String,
    /// The main measures.
    pub(crate) rows: Vec<Row>,
    /// All others: saturation at each number in flight, further quantiles, loss, backlog, memory.
    pub(crate) extra: Vec<Row>,
    /// Trials without a figure.
    pub(crate) failures: Vec<FailedTrial>,
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let machine = &self.machine;
        let virt = if machine.virtual_machine { ", virtual" } else { "" };
        writeln!(f, "{} x{}{virt} · {} · {}", machine.cpu, machine.cores, machine.kernel, machine.rustc)?;
        writeln!(f, "{}", machine.crates.join(" · "))?;
        writeln!(
            f,
            "{} rounds · {} ms warm-up, {} ms window · revision {} · {:.0} s",
            self.rounds,
            self.warm_up_ms,
            self.window_ms,
            machine.revision.as_deref().unwrap_or("unknown"),
            self.duration_s
        )?;
        let ratio = format!("× {}", self.base);
        let head = ["measure", "system", "mean", "min", "max", "rounds", &ratio];
        let mut lines: Vec<[String; 7]> = Vec::new();
        let mut sections = Vec::new();
        for row in &self.rows {
            if sections.last().is_none_or(|(section, _)| *section != (row.layout, row.connections)) {
                sections.push(((row.layout, row.connections), lines.len()));
            }
            lines.push(cells(row, &self.base));
        }
        let width = |column: usize| {
            let cells = lines.iter().map(|line| line[column].chars().count());
            cells.chain([head[column].chars().count()]).max().unwrap_or(0)
        };
        let widths: [usize; 7] = std::array::from_fn(width);
        for (index, ((layout, connections), begin)) in sections.iter().enumerate() {
            let end = sections.get(index + 1).map_or(lines.len(), |next| next.1);
            writeln!(f, "\n{}", layout.with_connections(*connections))?;
            line(f, &head.map(str::to_owned), &widths)?;
            lines[*begin..end].iter().try_for_each(|cells| line(f, cells, &widths))?;
        }
        self.notes(f)
    }
}

impl Report {
    fn notes(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "\nMeans are geometric, over the rounds. × {}: the ratio within a round, with its 95 % interval.",
            self.base
        )?;
        let spread = |row: &&Row| match (row.median, row.min, row.max) {
            (Some(median), Some(min), Some(max)) if median > 0.0 => (max - min) / median,
            _ => 0.0,
        };
        let wide = self.rows.iter().filter(|row| spread(row) > 0.5).count();
        if wide > 0 {
            let all = self.rows.len();
            writeln!(f, "{wide} of {all} rows are rough: they spread over more than half of their median.")?;
        }
        let (mean, worst) = (self.interference, self.interference_worst);
        if worst.other_cores > NOISY_CORES || worst.stolen_cores > NOISY_CORES {
            writeln!(
                f,
                "The machine was busy: others used {:.2} cores on average and {:.2} in the worst trial; {:.2} and {:.2} \
                 were stolen.",
                mean.other_cores, worst.other_cores, mean.stolen_cores, worst.stolen_cores
            )?;
        }
        for row in self.extra.iter().filter(|row| row.measure == "flood_lost" && row.max > Some(0.0)) {
            let (system, layout, share) =
                (&row.system, row.layout.with_connections(row.connections), row.max.unwrap_or(0.0));
            writeln!(f, "{system} lost up to {:.3} % of a flood in {layout}.", share * 100.0)?;
        }
        for row in self.extra.iter().filter(|row| row.measure.ends_with("_unanswered") && row.max > Some(0.0))
        {
            writeln!(
                f,
                "{} in {}: {} is up to {:.1} %, so its times are lower bounds.",
                row.system,
                row.layout.name(),
                row.measure,
                row.max.unwrap_or(0.0) * 100.0
            )?;
        }
        for failed in &self.failures {
            let (round, system, layout) =
                (failed.round, &failed.system, failed.layout.with_connections(failed.connections));
            writeln!(f, "no figure: round {round}, {system}, {layout}, {}: {}", failed.probe, failed.reason)?;
        }
        writeln!(f, "Limits of this comparison: benches/BIAS.md")
    }
}

fn cells(row: &Row, base: &str) -> [String; 7] {
    let value = |value: Option<f64>| value.map_or_else(|| "-".into(), |value| number(value, row.unit));
    let pairs = row.in_flight.map(|k| format!(" ({k} in flight)")).unwrap_or_default();
    let failed = if row.failed > 0 { format!(" ({} failed)", row.failed) } else { String::new() };
    let ratio =
        row.ratio.filter(|_| row.system != base).map(|mean| Ratio { mean, interval: row.ratio_interval });
    [
        row.measure.clone(),
        format!("{}{pairs}", row.system),
        value(row.mean),
        value(row.min),
        value(row.max),
        format!("{}{failed}", row.rounds),
        ratio.map_or_else(String::new, compared),
    ]
}

fn compared(ratio: Ratio) -> String {
    let interval = ratio.interval.map(|[low, high]| format!(" ({low:.2} to {high:.2})")).unwrap_or_default();
    let verdict = if ratio.is_decided() { "" } else { ", undecided" };
    format!("{:.2}{interval}{verdict}", ratio.mean)
}

fn line(f: &mut Formatter<'_>, cells: &[String; 7], widths: &[usize; 7]) -> fmt::Result {
    write!(f, " ")?;
    for (index, (cell, width)) in cells.iter().zip(widths).enumerate() {
        match index {
            0 | 1 => write!(f, " {cell:<width$} ")?,
            _ => write!(f, " {cell:>width$} ")?,
        }
    }
    writeln!(f)
}

/// A figure with its significant digits.
fn number(value: f64, unit: &str) -> String {
    match unit {
        "us" if value >= 1e4 => format!("{:.1} ms", value / 1e3),
        "us" => format!("{value:.1} µs"),
        "cores" => format!("{value:.2} cores"),
        "share" => format!("{:.2} %", value * 100.0),
        "MiB/s" if value < 100.0 => format!("{value:.2} MiB/s"),
        "MiB/s" => format!("{value:.0} MiB/s"),
        _ if value >= 1e6 => format!("{:.2} M/s", value / 1e6),
        _ => format!("{:.1} k/s", value / 1e3),
    }
}
