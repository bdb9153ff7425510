//! The end of a run as a sequence diagram (SVG): a column for each node, time going down, messages and packets as arrows, faults as
//! bands behind them.

use std::collections::{BTreeMap, BTreeSet};

use regatta::Pid;
use regatta_node::history::{Event, EventKind};
use regatta_scenario::Scenario;
use regatta_text::xml::escaped;

use super::arrows::{Arrow, arrows};
use super::events::{NodeEvent, message_name, message_of, step_name};
use super::packets::{self, PacketArrow};
use super::scale::{ROW, Scale};
use crate::run::{Artifacts, StepOutcome};

/// Moments at which something happens that are drawn, counted back from the end.
const MOMENTS_MAX: usize = 120;
/// Arrows that are drawn; of more, the last.
const ARROWS_MAX: usize = 400;
/// Columns that are drawn; of more nodes, those to which something happens.
const COLUMNS_MAX: usize = 24;

const LEFT: f64 = 230.0;
const TOP: f64 = 86.0;
const COLUMN: f64 = 150.0;

/// The diagram.
pub(super) fn svg(scenario: &Scenario, artifacts: &Artifacts) -> String {
    let end_ns = moment_of_failure(artifacts);
    let until = &artifacts.events[..artifacts.events.partition_point(|event| event.at_ns <= end_ns)];
    let columns = columns(scenario, artifacts, until);
    let mut picture = Picture { scenario, artifacts, columns, scale: Scale::default(), out: String::new() };
    let mut moments = picture.moments(until);
    for arrow in packets::arrows(&artifacts.captured, 0, end_ns) {
        for at_ns in [Some(arrow.packet.at_ns), arrow.service.arrives_ns].into_iter().flatten() {
            moments.entry(at_ns.min(end_ns)).or_default();
        }
    }
    let earlier = moments.len().saturating_sub(MOMENTS_MAX + 1);
    let start_ns = moments.keys().nth(earlier).copied().unwrap_or(end_ns);
    moments.retain(|at, _| *at >= start_ns);
    picture.scale = Scale::new(&moments);
    let events = &until[until.partition_point(|event| event.at_ns < start_ns)..];
    let window =
        if earlier > 0 { format!(" — the last {}", time(end_ns - start_ns)) } else { String::new() };
    picture.draw(&format!("{}{window}", scenario.title()), start_ns, end_ns, events);
    picture.out
}

/// When the run failed: when the first expectation was broken, or at the end.
fn moment_of_failure(artifacts: &Artifacts) -> u64 {
    let broken =
        artifacts.events.iter().find(|event| matches!(event.kind, EventKind::Expectation { met: false, .. }));
    broken.map_or(artifacts.ended.as_nanos() as u64, |event| event.at_ns)
}

/// The nodes that are drawn, with their columns.
fn columns<'a>(scenario: &'a Scenario, artifacts: &Artifacts, events: &[Event]) -> BTreeMap<&'a str, usize> {
    let mut concerned = BTreeSet::new();
    for event in events {
        match &event.kind {
            EventKind::Sent(message) | EventKind::Received(message) => {
                let pids = [message.from.incarnation(), message.to.incarnation()];
                concerned.extend(pids.iter().filter_map(|node| artifacts.node(*node)).map(String::as_str));
            }
            other => concerned.extend(NodeEvent::of(artifacts, other).map(|event| event.node)),
        }
    }
    let all = scenario.nodes.iter().map(|node| node.name.as_str());
    let fits = scenario.nodes.len() <= COLUMNS_MAX;
    all.filter(|name| fits || concerned.contains(name)).take(COLUMNS_MAX).zip(0..).collect()
}

struct Picture<'a> {
    scenario: &'a Scenario,
    artifacts: &'a Artifacts,
    columns: BTreeMap<&'a str, usize>,
    scale: Scale,
    out: String,
}

impl Picture<'_> {
    /// The middle of a column.
    fn x(column: usize) -> f64 {
        LEFT + COLUMN * (column as f64 + 0.5)
    }

    fn y(&self, at_ns: u64) -> f64 {
        TOP + ROW + (self.scale.y(at_ns) * 10.0).round() / 10.0
    }

    /// Where the columns end.
    fn bottom(&self) -> f64 {
        TOP + self.scale.height() + 3.0 * ROW
    }

    fn column(&self, pid: Pid) -> Option<usize> {
        self.columns.get(self.artifacts.node(pid.incarnation())?.as_str()).copied()
    }

    /// The moments at which something is drawn, each with the most labels that stand in one place.
    fn moments(&self, events: &[Event]) -> BTreeMap<u64, usize> {
        let mut labels: BTreeMap<u64, BTreeMap<Option<usize>, usize>> = BTreeMap::new();
        for event in events {
            if let Some(mark) = self.mark(event) {
                *labels.entry(event.at_ns).or_default().entry(mark.column).or_default() += 1;
            } else if matches!(event.kind, EventKind::Sent(_) | EventKind::Received(_)) {
                labels.entry(event.at_ns).or_default();
            }
        }
        labels.into_iter().map(|(at, places)| (at, places.into_values().max().unwrap_or(0))).collect()
    }

    fn text(&mut self, class: &str, x: f64, y: f64, text: &str) {
        let text = escaped(text);
        self.out.push_str(&format!("<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{text}</text>\n"));
    }

    /// Draws a line with a title, which shows when the pointer is on it.
    fn line(&mut self, class: &str, [x1, y1, x2, y2]: [f64; 4], title: &str) {
        let title = escaped(title);
        self.out.push_str(&format!(
            "<line class=\"{class}\" x1=\"{x1}\" y1=\"{y1}\" x2=\"{x2}\" y2=\"{y2}\"><title>{title}</title></line>\n"
        ));
    }

    fn draw(&mut self, title: &str, start_ns: u64, end_ns: u64, events: &[Event]) {
        let width = LEFT + COLUMN * self.columns.len().max(1) as f64 + 40.0;
        let (bottom, height) = (self.bottom(), self.bottom() + 40.0);
        self.out = format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\">\n\
             {}\n<rect class=\"paper\" width=\"{width}\" height=\"{height}\"/>\n",
            style()
        );
        self.text("title", 16.0, 28.0, title);
        self.faults(width, start_ns, end_ns);
        for (at, y) in self.scale.ticks().map(|(at, _)| (at, self.y(at))).collect::<Vec<_>>() {
            self.line("tick", [LEFT - 6.0, y, width - 20.0, y], "");
            self.text("time", LEFT - 10.0, y + 4.0, &time(at));
        }
        for (name, column) in self.columns.clone() {
            let x = Self::x(column);
            self.text("node", x, TOP - 14.0, name);
            self.line("life", [x, TOP, x, bottom], "");
        }
        self.messages(events);
        self.packets(start_ns, end_ns);
        self.marks(events);
        self.out.push_str("</svg>\n");
    }

    /// Draws faults as bands over the columns of their nodes, or over all.
    fn faults(&mut self, width: f64, start_ns: u64, end_ns: u64) {
        // Names of faults that are active at the same time stand one below the other.
        let mut places: Vec<u64> = Vec::new();
        for (_, record, _) in &self.artifacts.faults {
            let from = record.started.as_nanos() as u64;
            let to = record.ended.unwrap_or(self.artifacts.ended).as_nanos() as u64;
            if to < start_ns || from > end_ns {
                continue;
            }
            let nodes = record.fault.kind.about();
            let columns = nodes.iter().filter_map(|node| self.columns.get(node.as_str()));
            let mut bands: Vec<(f64, f64)> =
                columns.map(|column| (Self::x(*column) - COLUMN / 2.0 + 6.0, COLUMN - 12.0)).collect();
            if bands.is_empty() {
                bands.push((LEFT, width - LEFT - 20.0));
            }
            let (top, height) = (self.y(from), (self.y(to) - self.y(from)).max(2.0));
            for (x, width) in &bands {
                self.out.push_str(&format!(
                    "<rect class=\"fault\" x=\"{x}\" y=\"{top}\" width=\"{width}\" height=\"{height}\"/>\n"
                ));
            }
            let free = places.iter().position(|until| *until <= from.max(start_ns)).unwrap_or(places.len());
            places.resize(places.len().max(free + 1), 0);
            places[free] = to;
            let y = top.max(TOP) + 11.0 * (free as f64 + 1.0);
            self.text("fault-name", bands[0].0 + 4.0, y, record.name());
        }
    }

    /// Draws messages as arrows. Those that did not arrive end in a cross.
    fn messages(&mut self, events: &[Event]) {
        let arrows = arrows(events);
        let skipped = arrows.len().saturating_sub(ARROWS_MAX);
        if skipped > 0 {
            let text = format!("{skipped} earlier messages are not drawn");
            self.text("time left", LEFT, self.bottom() + 20.0, &text);
        }
        for Arrow { sent, received } in arrows.into_iter().skip(skipped) {
            let (Some(first), Some(last)) = (sent.or(received), received.or(sent)) else { continue };
            // The receiver knows itself; the sender may know only an alias.
            let Some(message) = message_of(&events[last]) else { continue };
            let (Some(from), Some(to)) = (self.column(message.from), self.column(message.to)) else {
                continue;
            };
            let title = message_name(self.artifacts, message);
            let left = events[first].at_ns.min(events[last].at_ns);
            let arrived = received.map(|received| events[received].at_ns);
            let (x1, y1, x2) = (Self::x(from), self.y(left), Self::x(to));
            match arrived {
                Some(_) if from == to => self.line("local", [x1, y1, x1, y1], &title),
                Some(at) => self.line(&format!("message {}", message.kind), [x1, y1, x2, self.y(at)], &title),
                None => self.lost([x1, y1, x2], &title),
            }
        }
    }

    /// Draws the packets of the services' own sockets in the same way.
    fn packets(&mut self, start_ns: u64, end_ns: u64) {
        let arrows: Vec<PacketArrow<'_>> =
            packets::arrows(&self.artifacts.captured, start_ns, end_ns).collect();
        for arrow in &arrows[arrows.len().saturating_sub(ARROWS_MAX)..] {
            let x =
                |host: usize| self.columns.get(self.scenario.nodes[host].name.as_str()).copied().map(Self::x);
            let Some((x1, x2)) = x(arrow.service.from_host).zip(x(arrow.service.to_host)) else { continue };
            let y1 = self.y(arrow.packet.at_ns);
            match arrow.service.arrives_ns {
                Some(at_ns) => self.line("message", [x1, y1, x2, self.y(at_ns.min(end_ns))], &arrow.title()),
                None => self.lost([x1, y1, x2], &arrow.title()),
            }
        }
    }

    /// Draws the beginning of an arrow, and a cross.
    fn lost(&mut self, [x1, y1, x2]: [f64; 3], title: &str) {
        let (x, y) = (x1 + (x2 - x1) * 0.35, y1 + 3.0);
        self.line("lost", [x1, y1, x, y], &format!("{title}: did not arrive"));
        self.text("cross", x, y + 4.0, "×");
    }

    /// Draws steps at the left, and what happens to nodes beside their lines.
    fn marks(&mut self, events: &[Event]) {
        let mut rows: BTreeMap<Option<usize>, f64> = BTreeMap::new();
        for event in events {
            let Some(Mark { column, class, text }) = self.mark(event) else { continue };
            // One below the other, where there are several at one moment.
            let row = rows.entry(column).or_insert(f64::MIN);
            *row = self.y(event.at_ns).max(*row + ROW);
            let y = *row + 3.0;
            match column {
                Some(column) => self.text(class, Self::x(column) + 5.0, y, &text),
                None => self.text(&format!("{class} left-of"), LEFT - 72.0, y, &text),
            }
        }
    }

    /// The label of an event that has one.
    fn mark(&self, event: &Event) -> Option<Mark> {
        let step = |step: &usize| step_name(self.scenario, *step);
        let (class, text) = match &event.kind {
            EventKind::StepStarted { step: index } => ("step", format!("{} ▸", step(index))),
            EventKind::StepEnded { step: index, outcome } if outcome == StepOutcome::Failed.name() => {
                ("broken", format!("{} failed", step(index)))
            }
            EventKind::Expectation { id, met: false } => ("broken", format!("{id} failed")),
            other => {
                let NodeEvent { node, text, is_loss } = NodeEvent::of(self.artifacts, other)?;
                let class = if is_loss { "broken" } else { "note" };
                return Some(Mark { column: self.columns.get(node).copied(), class, text });
            }
        };
        Some(Mark { column: None, class, text })
    }
}

/// A label at a moment.
struct Mark {
    /// `None` for the left of all columns.
    column: Option<usize>,
    class: &'static str,
    text: String,
}

/// Seconds; below one, milliseconds.
fn time(ns: u64) -> String {
    let trimmed = |text: String| text.trim_end_matches('0').trim_end_matches('.').to_owned();
    match ns {
        0 => "0".to_owned(),
        1..1_000_000_000 => format!("{} ms", trimmed(format!("{:.2}", ns as f64 / 1e6))),
        _ => format!("{} s", trimmed(format!("{:.3}", ns as f64 / 1e9))),
    }
}

/// The style, with colours written out: some viewers do not support variables.
fn style() -> String {
    let (mut light, mut dark) = (RULES.to_owned(), RULES.to_owned());
    for (name, in_light, in_dark) in COLOURS {
        (light, dark) = (light.replace(name, in_light), dark.replace(name, in_dark));
    }
    format!("<style>{light}@media(prefers-color-scheme:dark){{{dark}}}</style>{HEAD}")
}

/// The colours of the rules, on a light and on a dark background.
const COLOURS: [(&str, &str, &str); 9] = [
    ("$paper", "#fff", "#0f1419"),
    ("$ink", "#1c2128", "#e6e8eb"),
    ("$dim", "#6b7280", "#8b949e"),
    ("$line", "#d5d9e0", "#30363d"),
    ("$data", "#2563eb", "#60a5fa"),
    ("$ask", "#7c3aed", "#a78bfa"),
    ("$reply", "#059669", "#34d399"),
    ("$bad", "#dc2626", "#f87171"),
    ("$band", "#b45309", "#fbbf24"),
];
const RULES: &str = "\
text{font:11px ui-sans-serif,system-ui,sans-serif;fill:$ink}\
.paper{fill:$paper}.title{font-size:16px;font-weight:600}.node{font-size:13px;font-weight:600;text-anchor:middle}\
.life{stroke:$dim;stroke-width:1}.tick{stroke:$line;stroke-width:1}\
.time{fill:$dim;text-anchor:end;font-size:10px}.left{text-anchor:start}\
.fault{fill:$band;fill-opacity:.13;stroke:$band;stroke-opacity:.35}.fault-name{fill:$band;font-weight:600}\
.message{stroke-width:1.1;stroke:$data;color:$data;marker-end:url(#head)}.request{stroke:$ask}.reply{stroke:$reply}\
.local{stroke:$data;stroke-width:5;stroke-linecap:round}.lost{stroke:$bad;stroke-dasharray:3 2}.cross{fill:$bad;text-anchor:middle;font-size:13px}\
.step{fill:$dim}.left-of{text-anchor:end}.note{fill:$dim;font-size:10px}.broken{fill:$bad;font-weight:600}\
.note,.broken{paint-order:stroke;stroke:$paper;stroke-width:6px;stroke-linejoin:round}";
const HEAD: &str = "<defs><marker id=\"head\" viewBox=\"0 0 8 8\" refX=\"8\" refY=\"4\" markerWidth=\"6\" markerHeight=\"6\" orient=\"auto\">\
<path d=\"M0 0L8 4L0 8z\" fill=\"context-stroke\"/></marker></defs>";
