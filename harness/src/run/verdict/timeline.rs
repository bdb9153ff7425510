//! When loads ran and faults were active, for plots over time.

use std::collections::BTreeMap;
use std::time::Duration;

use regatta_node::history::{Event, EventKind};
use regatta_scenario::Scenario;
use regatta_scenario::document::{Stretch, Timeline};

/// Whether a timeline shows this event.
pub(crate) const fn is_shown(event: &Event) -> bool {
    use EventKind::{FaultEnded, FaultStarted, LoadEnded, LoadStarted};
    matches!(event.kind, LoadStarted { .. } | LoadEnded { .. } | FaultStarted { .. } | FaultEnded { .. })
}

/// The loads and faults among the events.
pub(crate) fn timeline(scenario: &Scenario, events: &[Event]) -> Timeline {
    let mut line = Timeline::default();
    // The places of those that have not ended, by number.
    let (mut loads, mut faults) = (BTreeMap::new(), BTreeMap::new());
    for event in events {
        let at_s = event.at_ns as f64 / 1e9;
        let (stretches, open, number, begun) = match &event.kind {
            EventKind::LoadStarted { load } => {
                let of = &scenario.loads[*load];
                (&mut line.loads, &mut loads, *load, Some((&of.id, of.warmup)))
            }
            EventKind::LoadEnded { load } => (&mut line.loads, &mut loads, *load, None),
            EventKind::FaultStarted { key, name, .. } => {
                (&mut line.faults, &mut faults, *key as usize, Some((name, Duration::ZERO)))
            }
            EventKind::FaultEnded { key } => (&mut line.faults, &mut faults, *key as usize, None),
            _ => continue,
        };
        if let Some((name, warmup)) = begun {
            open.insert(number, stretches.len());
            let measured_s = at_s + warmup.as_secs_f64();
            stretches.push(Stretch { name: name.clone(), begun_s: at_s, measured_s, ended_s: None });
        } else if let Some(place) = open.remove(&number) {
            stretches[place].ended_s = Some(at_s);
        }
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stretches_begin_and_end_with_their_events() {
        let text = include_str!("../../../../scenarios/load/open.toml");
        let vocabulary = regatta_scenario::Vocabulary::default();
        let cells = regatta_scenario::load_str("load/open.toml", text, &vocabulary).expect("a scenario");
        let at = |at_s: f64, what| Event { at_ns: (at_s * 1e9) as u64, kind: what };
        let begun = EventKind::FaultStarted { key: 3, name: "cut".to_owned(), nodes: Vec::new() };
        let events = [
            at(0.5, EventKind::LoadStarted { load: 0 }),
            at(1.0, begun.clone()),
            at(1.5, EventKind::FaultEnded { key: 3 }),
            at(2.0, begun),
            at(2.5, EventKind::LoadEnded { load: 0 }),
        ];
        let line = timeline(&cells[0], &events);
        let load =
            Stretch { name: cells[0].loads[0].id.clone(), begun_s: 0.5, measured_s: 1.0, ended_s: Some(2.5) };
        assert_eq!(line.loads, [load]);
        let ends: Vec<_> = line.faults.iter().map(|fault| (fault.begun_s, fault.ended_s)).collect();
        assert_eq!(ends, [(1.0, Some(1.5)), (2.0, None)]);
    }
}
