//! A run as a trace in Chrome's JSON format, which <https://ui.perfetto.dev> opens: steps and faults as spans, a track for
//! each node, and messages as arrows between them.
//!
//! Perfetto drops a span that partly overlaps another on its track, and an arrow that has no number as its id, no span
//! around each end, or its end before its start. So the ends of messages get spans that follow each other on a node's track.
//! Where several fall on one moment, as in a simulation, each is shown a few nanoseconds after the one before.

use std::collections::BTreeMap;
use std::io::{self, Write};

use regatta_node::history::{Event, EventKind};
use regatta_scenario::Scenario;
use serde::Serialize;

use super::arrows::arrows;
use super::events::{NodeEvent, message_name, step_name};
use crate::run::Artifacts;

/// The process of the trace with steps and faults. The nodes follow.
const HARNESS: usize = 1;
/// The thread with steps or with what happens to a node, the one with a node's messages, and the one of the first fault.
const EVENTS: usize = 1;
const MESSAGES: usize = 2;
const FAULTS: usize = 10;
/// The least and the most room for an end of a message, in nanoseconds.
const SLOT_NS_MIN: u64 = 4;
const SLOT_NS_MAX: u64 = 1_000;

/// Writes the file, one entry a line.
pub(super) fn write(out: &mut impl Write, scenario: &Scenario, artifacts: &Artifacts) -> io::Result<()> {
    let names = scenario.nodes.iter().map(|node| node.name.as_str());
    let mut trace = Trace {
        out,
        artifacts,
        nodes: names.zip(HARNESS + 1..).collect(),
        steps_until_ns: 0,
        is_empty: true,
    };

    trace.out.write_all(br#"{"displayTimeUnit":"ms","traceEvents":["#)?;
    trace.names()?;
    trace.events(scenario)?;
    trace.faults()?;
    trace.messages()?;
    trace.out.write_all(b"\n]}\n")
}

struct Trace<'a, W> {
    out: W,
    artifacts: &'a Artifacts,
    /// The process of the trace for each node.
    nodes: BTreeMap<&'a str, usize>,
    /// Where the span of the last step ends.
    steps_until_ns: u64,
    is_empty: bool,
}

impl<W: Write> Trace<'_, W> {
    fn add(&mut self, entry: &Entry<'_>) -> io::Result<()> {
        let is_first = std::mem::take(&mut self.is_empty);
        self.out.write_all(if is_first { b"\n" } else { b",\n" })?;
        Ok(serde_json::to_writer(&mut self.out, entry)?)
    }

    fn names(&mut self) -> io::Result<()> {
        let named = |what, pid, tid, name| Entry {
            args: Some(Args::Name { name }),
            ..Entry::new("M", what, pid, tid, 0)
        };
        self.add(&named("process_name", HARNESS, 0, "steps and faults"))?;
        self.add(&named("thread_name", HARNESS, EVENTS, "steps"))?;
        for (node, pid) in self.nodes.clone() {
            self.add(&named("process_name", pid, 0, node))?;
            self.add(&named("thread_name", pid, MESSAGES, "messages"))?;
        }
        Ok(())
    }

    /// Steps, expectations, and what happens to nodes.
    fn events(&mut self, scenario: &Scenario) -> io::Result<()> {
        let mut begun: BTreeMap<usize, u64> = BTreeMap::new();
        for Event { at_ns, kind } in &self.artifacts.events {
            match kind {
                EventKind::StepStarted { step } => drop(begun.insert(*step, *at_ns)),
                EventKind::StepEnded { step, outcome } => {
                    let from_ns = begun.remove(step).unwrap_or(*at_ns);
                    self.step(&step_name(scenario, *step), from_ns, *at_ns, outcome)?;
                }
                EventKind::Expectation { id, met } => {
                    let word = if *met { "met" } else { "broken" };
                    self.add(&Entry::instant(&format!("expectation {id} {word}"), HARNESS, *at_ns))?;
                }
                other => {
                    if let Some(event) = NodeEvent::of(self.artifacts, other)
                        && let Some(pid) = self.nodes.get(event.node).copied()
                    {
                        self.add(&Entry::instant(&event.text, pid, *at_ns))?;
                    }
                }
            }
        }

        let ended_ns = self.artifacts.ended.as_nanos() as u64;
        begun.into_iter().try_for_each(|(step, from_ns)| {
            self.step(&step_name(scenario, step), from_ns, ended_ns, "running")
        })
    }

    fn step(&mut self, name: &str, from_ns: u64, to_ns: u64, outcome: &str) -> io::Result<()> {
        // A step without a duration would be shown inside of the next one.
        let from_ns = from_ns.max(self.steps_until_ns);
        let to_ns = to_ns.max(from_ns + SLOT_NS_MIN);
        self.steps_until_ns = to_ns;
        self.add(&Entry::span(name, HARNESS, EVENTS, from_ns, to_ns, Args::Step { outcome }))
    }

    fn faults(&mut self) -> io::Result<()> {
        for ((_, record, counts), tid) in self.artifacts.faults.iter().zip(FAULTS..) {
            let from_ns = record.started.as_nanos() as u64;
            let to_ns = record.ended.unwrap_or(self.artifacts.ended).as_nanos() as u64;
            let args =
                Args::Fault { nodes: record.fault.kind.about(), hits: counts.hits, dropped: counts.dropped };
            self.add(&Entry::span(&record.describe(), HARNESS, tid, from_ns, to_ns, args))?;
        }
        Ok(())
    }

    fn messages(&mut self) -> io::Result<()> {
        let slots = self.slots();
        let mut next_ns: BTreeMap<usize, u64> = BTreeMap::new();
        let mut ends_ns = vec![0; slots.len()];
        for (slot, end_ns) in slots.iter().zip(&mut ends_ns).rev() {
            let next_ns = next_ns.insert(slot.pid, slot.at_ns).unwrap_or(u64::MAX);
            *end_ns = next_ns.min(slot.at_ns + SLOT_NS_MAX) - 1;
        }

        for (slot, end_ns) in slots.iter().zip(ends_ns) {
            let (verb, phase, message) = match &self.artifacts.events[slot.event].kind {
                EventKind::Sent(message) => ("send", "s", message),
                EventKind::Received(message) => ("receive", "f", message),
                _ => continue,
            };
            let name = format!("{verb} {}", message_name(self.artifacts, message));
            let args = Args::Message { bytes: message.bytes };
            self.add(&Entry::span(&name, slot.pid, MESSAGES, slot.at_ns, end_ns, args))?;
            if slot.arrow.is_some() {
                let end = Entry::new(phase, "message", slot.pid, MESSAGES, slot.at_ns + 1);
                self.add(&Entry { id: slot.arrow, cat: Some("message"), bp: Some("e"), ..end })?;
            }
        }
        Ok(())
    }

    /// Where the ends of messages are shown. Those of one node are in order of time.
    fn slots(&self) -> Vec<Slot> {
        let events = &self.artifacts.events;
        let track = |event: usize| {
            let process = match &events[event].kind {
                EventKind::Sent(message) => message.from,
                EventKind::Received(message) => message.to,
                _ => return None,
            };
            self.nodes.get(self.artifacts.node(process.incarnation())?.as_str()).copied()
        };

        let mut slots = Vec::new();
        let arrows = arrows(events);
        for (arrow, id) in arrows.iter().zip(1..) {
            let ends = [arrow.sent, arrow.received]
                .map(|event| event.and_then(|event| Some((event, track(event)?))));
            let arrow = ends.iter().all(Option::is_some).then_some(id);
            // A sender may record a message after its receiver has.
            let latest_ns = ends[1].map_or(u64::MAX, |(received, _)| events[received].at_ns);
            let slot = |(event, pid): (usize, usize)| Slot {
                event,
                pid,
                at_ns: events[event].at_ns.min(latest_ns),
                arrow,
            };
            slots.extend(ends.into_iter().flatten().map(slot));
        }
        slots.sort_by_key(|slot| slot.at_ns);

        let mut track_free_ns: BTreeMap<usize, u64> = BTreeMap::new();
        let mut arrow_free_ns = vec![0; arrows.len() + 1];
        for slot in &mut slots {
            let free_ns = track_free_ns.entry(slot.pid).or_default();
            slot.at_ns = slot.at_ns.max(*free_ns).max(slot.arrow.map_or(0, |id| arrow_free_ns[id]));
            *free_ns = slot.at_ns + SLOT_NS_MIN;
            if let Some(id) = slot.arrow {
                arrow_free_ns[id] = *free_ns;
            }
        }
        slots
    }
}

/// Where one end of a message is shown.
struct Slot {
    /// The index of its event.
    event: usize,
    pid: usize,
    at_ns: u64,
    /// The id of its arrow, if both ends are shown.
    arrow: Option<usize>,
}

/// An entry of the trace, with the names of the format. Times are microseconds.
#[derive(Default, Serialize)]
struct Entry<'a> {
    ph: &'a str,
    name: &'a str,
    pid: usize,
    tid: usize,
    ts: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    dur: Option<f64>,
    /// The scope of an instant.
    #[serde(skip_serializing_if = "Option::is_none")]
    s: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cat: Option<&'a str>,
    /// What an arrow is bound to: `e` is the span around its end.
    #[serde(skip_serializing_if = "Option::is_none")]
    bp: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    args: Option<Args<'a>>,
}

impl<'a> Entry<'a> {
    fn new(ph: &'a str, name: &'a str, pid: usize, tid: usize, at_ns: u64) -> Self {
        Self { ph, name, pid, tid, ts: at_ns as f64 / 1e3, ..Self::default() }
    }

    fn instant(name: &'a str, pid: usize, at_ns: u64) -> Self {
        Self { s: Some("p"), ..Self::new("i", name, pid, EVENTS, at_ns) }
    }

    fn span(name: &'a str, pid: usize, tid: usize, from_ns: u64, to_ns: u64, args: Args<'a>) -> Self {
        let dur = Some(to_ns.saturating_sub(from_ns) as f64 / 1e3);
        Self { dur, args: Some(args), ..Self::new("X", name, pid, tid, from_ns) }
    }
}

/// The details of an entry.
#[derive(Serialize)]
#[serde(untagged)]
enum Args<'a> {
    Name { name: &'a str },
    Step { outcome: &'a str },
    Fault { nodes: Vec<String>, hits: u64, dropped: u64 },
    Message { bytes: u64 },
}
