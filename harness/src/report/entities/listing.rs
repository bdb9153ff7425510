//! Numbers the events of entities, links each message to its sender and its handler, and lists the events.

use std::collections::BTreeMap;
use std::io::{self, Write};

use regatta::instrument::entities::{Input, Output, Returned};
use regatta_node::history::{Cause, EntityHistory, EventKind, EventOutcome};
use regatta_scenario::Scenario;
use regatta_text::{name_text, plural};

use super::event::{self, Linked, seconds};
use super::named::named;
use super::{BY_KEY, BY_TIME, values};
use crate::report::events::step_name;
use crate::run::{Artifacts, RunReport};

/// The events of a run's entities.
pub(in crate::report) struct Listing<'a> {
    history: &'a EntityHistory,
    /// In the order of time.
    events: Vec<Linked<'a>>,
    node_width: usize,
}

/// The last events of the entities that the findings of a run name. `None` if they name none.
pub(crate) fn last_events(report: &RunReport) -> Option<String> {
    let history = &report.artifacts.as_ref()?.entities;
    let names = named(history, &report.findings);
    if names.is_empty() {
        return None;
    }

    let listing = Listing::new(history);
    let mut text = String::new();
    for name in names.iter().take(NAMED_MAX) {
        let all: Vec<&Linked<'_>> = listing.events.iter().filter(|it| it.event.entity == *name).collect();
        // What follows a violated `always!` is not its cause, and the last reads are mostly those of an audit.
        let end = all.iter().position(|it| it.event.violated.is_some()).map_or(all.len(), |at| at + 1);
        let mut shown: Vec<_> = all[..end].iter().filter(|it| !it.event.is_read()).collect();
        if shown.is_empty() {
            shown.extend(&all);
        }
        let shown = &shown[shown.len().saturating_sub(LAST_EVENTS)..];

        text += &listing.heading(name, &all);
        let first_failure = first_failure(&all[..end]).filter(|first| first.number < shown[0].number);
        let left_out = all.len() - shown.len() - usize::from(first_failure.is_some());
        if left_out > 0 {
            text += &format!("  … and {} in {BY_KEY}\n", plural(left_out, "more event"));
        }
        if let Some(first) = first_failure {
            let lines = event::lines(first, listing.node_width, false);
            text += &format!("  its first failure:\n{lines}  its last events:\n");
        }
        text.extend(shown.iter().map(|linked| event::lines(linked, listing.node_width, false)));
    }
    if names.len() > NAMED_MAX {
        text += &format!("… and {} more in {BY_KEY}\n", names.len() - NAMED_MAX);
    }
    Some(text)
}

/// Later failures are mostly its retries. Effects fail in healthy runs too, so a handler comes first.
fn first_failure<'a, 'e>(events: &[&'a Linked<'e>]) -> Option<&'a Linked<'e>> {
    let failed = events.iter().filter(|it| matches!(it.event.outcome, EventOutcome::Failed(_)));
    failed.min_by_key(|it| (it.event.is_attempt(), it.number)).copied()
}

impl<'a> Listing<'a> {
    pub(in crate::report) fn new(history: &'a EntityHistory) -> Self {
        let mut ordered: Vec<_> = history.events.values().collect();
        // The notes of other OS processes arrive a little late.
        ordered.sort_by_key(|event| event.at_ns);

        let mut events: Vec<Linked<'a>> = Vec::with_capacity(ordered.len());
        let mut senders = BTreeMap::new();
        let mut attempts = BTreeMap::new();
        for (index, event) in ordered.into_iter().enumerate() {
            let mut linked = Linked::new(index + 1, event);
            if let Cause::Input { id, .. } = event.cause {
                // The attempts of an effect have the id of its result.
                let input = (&event.entity, id, event.is_attempt());
                linked.earlier = attempts.get(&input).copied();
                let is_turned_away =
                    matches!(event.outcome, EventOutcome::Refused(_)) && event.did == Returned::default();
                if !event.is_repeat && !is_turned_away {
                    attempts.insert(input, linked.number);
                }
                if let Some(&sender) = senders.get(&id) {
                    let sender: &mut Linked<'a> = &mut events[sender];
                    linked.sender = Some(sender.number);
                    linked.sender_rejection = sender.event.rejection.as_deref();
                    // An effect leads to its attempts, and not to its result.
                    if !matches!(event.input(), Some(Input::Result { .. })) {
                        let first = sender.handlers.get(&id).map_or(linked.number, |known| *known.start());
                        sender.handlers.insert(id, first..=linked.number);
                    }
                }
            }

            // A handler that runs again sends with the same ids.
            if !matches!(event.outcome, EventOutcome::Lost | EventOutcome::Refused(_)) {
                for output in &event.did.outputs {
                    if let Output::Work { id, .. } = output {
                        senders.insert(*id, index);
                    }
                }
            }
            events.push(linked);
        }

        let node_width = events.iter().map(|it| it.event.node.chars().count()).max().unwrap_or(0);
        Self { history, events, node_width }
    }

    /// Writes all events in the order of time, among the steps, the faults, and the starts and ends of nodes.
    pub(in crate::report) fn write_by_time(
        &self,
        out: &mut impl Write,
        scenario: &Scenario,
        artifacts: &Artifacts,
    ) -> io::Result<()> {
        writeln!(out, "What the entities did, in the order of time. {BY_KEY} has each entity by itself.")?;
        self.write_legend(out)?;

        let marks = artifacts.events.iter().filter_map(|event| {
            let text = name_text(mark(scenario, artifacts, &event.kind)?);
            Some((event.at_ns, format!("{:>11}  ── {text}\n", seconds(event.at_ns))))
        });
        let mut marks = marks.peekable();
        for linked in &self.events {
            while let Some((_, line)) = marks.next_if(|(at_ns, _)| *at_ns <= linked.event.at_ns) {
                out.write_all(line.as_bytes())?;
            }
            out.write_all(event::lines(linked, self.node_width, true).as_bytes())?;
        }
        marks.try_for_each(|(_, line)| out.write_all(line.as_bytes()))
    }

    /// Writes each entity with its last state and its events.
    pub(in crate::report) fn write_by_key(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(out, "What each entity did, and its last state. {BY_TIME} has all in the order of time.")?;
        self.write_legend(out)?;

        let mut ordered: Vec<&Linked<'_>> = self.events.iter().collect();
        ordered.sort_by_key(|linked| &linked.event.entity);
        for events in ordered.chunk_by(|one, other| one.event.entity == other.event.entity) {
            out.write_all(self.heading(&events[0].event.entity, events).as_bytes())?;
            for linked in events {
                out.write_all(event::lines(linked, self.node_width, false).as_bytes())?;
            }
            writeln!(out)?;
        }
        Ok(())
    }

    fn write_legend(&self, out: &mut impl Write) -> io::Result<()> {
        writeln!(out, "{LEGEND}")?;
        if self.history.forgotten > 0 {
            writeln!(out, "Left out: {}.\n", plural(self.history.forgotten, "earlier event"))?;
        }
        Ok(())
    }

    /// The line with an entity's name and its last state.
    fn heading(&self, name: &str, events: &[&Linked<'_>]) -> String {
        let stored = self.history.entities.get(name).and_then(|entity| entity.stored.as_ref());
        let Some(stored) = stored else { return name_text(name) + "\n" };

        let mut line = format!("{name}  last state {}", values::whole_state(stored));
        line.extend(stored.timers.iter().map(|timer| format!(", timer {}", timer.name)));

        let mut changes = events.iter().filter(|it| it.event.did.after.is_some());
        let last =
            changes.rfind(|it| matches!(it.event.outcome, EventOutcome::Done | EventOutcome::Unknown(_)));
        if let Some(unknown) = last.filter(|it| it.event.outcome != EventOutcome::Done) {
            line += &format!(", unless #{} has taken effect", unknown.number);
        }
        name_text(line) + "\n"
    }
}

/// The text of an event of the run that may explain what entities do.
fn mark(scenario: &Scenario, artifacts: &Artifacts, event: &EventKind) -> Option<String> {
    let fault = |wanted: u32| {
        let (_, record, _) = artifacts.faults.iter().find(|(key, ..)| *key == wanted)?;
        let on = if record.nodes.is_empty() { "" } else { " on " };
        Some(format!("{}{on}{}", record.describe(), record.nodes.join(", ")))
    };
    match event {
        EventKind::StepStarted { step } => Some(format!("step {}: {}", step + 1, step_name(scenario, *step))),
        EventKind::FaultStarted { key, .. } => Some(format!("{} begins", fault(*key)?)),
        EventKind::FaultEnded { key } => Some(format!("{} ends", fault(*key)?)),
        EventKind::Node { node, runs } => Some(format!("{node} {}", if *runs { "runs" } else { "is gone" })),
        _ => None,
    }
}

/// A folder is often read without the manual.
const LEGEND: &str = "\
An event has its time in seconds, its node, its number, its outcome, and what was handled. Below that is what the handler did.
`from … #7` names the event that sent a message, and `→ #9` the first event that handled it. `default` is the state of a new entity.

  committed   the store has the change, and all that the handler sent
  unchanged   a call that changed and sent nothing
  repeated    a call that was handled before: it got the stored reply, and no handler ran
  done        an attempt of an effect that succeeded, or a handler of an entity without a store
  failed      the service's code failed, in an effect or a handler; if the entity has a store, the handler was undone
  refused     the store or the node failed or refused it, so it had no effect
  lost        its commit never took effect, as after a crash
  unknown     its commit got no answer, and may have taken effect
  unfinished  it was still under way when its node or the run ended
  loaded      a new owner has read the entity
";
/// The entities that a report shows, and the events of each. More would bury the finding.
const NAMED_MAX: usize = 3;
const LAST_EVENTS: usize = 5;
