//! Lets the loads of requests last as long as the faults. A fault that meets no request tests little.

use std::time::Duration;

use super::duration;
use super::strikes::Storm;
use crate::model::{Action, Amount, Load, LoadModel, Point, Scenario};
use crate::random::Random;
use crate::tree::Table;

/// Of the runs in which a longer load would keep later steps from the faults, the share that has the longer load.
const BEFORE_OTHER_STEPS: f64 = 0.5;

/// The loads of a file that can last longer.
#[derive(Debug, Clone, Default)]
pub(super) struct Loads {
    all: Vec<Lasting>,
    /// Whether the last step `load` is followed by a step that does more than wait.
    precedes_steps: bool,
}

#[derive(Debug, Clone)]
struct Lasting {
    id: String,
    /// The index of the step with whose start it begins.
    step: usize,
    warmup: Duration,
    length: Duration,
    /// Whether that step waits for it.
    holds_steps: bool,
}

impl Loads {
    /// Those of the last step `load`, and those that run beside the steps.
    pub(super) fn of(scenario: &Scenario) -> Self {
        let steps = &scenario.steps;
        let last = steps.iter().rposition(|step| matches!(step.action, Action::Load(_)));
        let is_of_last = |load: &Load| {
            last.filter(|at| matches!(&steps[*at].action, Action::Load(ids) if ids.contains(&load.id)))
        };

        let all = scenario.loads.iter().filter_map(|load| {
            let step = match load.after.as_deref().and_then(|id| scenario.point(id)) {
                Some(Point::Step(before)) => before + 1,
                Some(_) => return None,
                None => is_of_last(load)?,
            };
            let holds_steps = load.after.is_none();
            Some(Lasting {
                id: load.id.clone(),
                step,
                warmup: load.warmup,
                length: length(load)?,
                holds_steps,
            })
        });
        let mut later = steps.iter().skip(last.map_or(steps.len(), |last| last + 1));
        let precedes_steps =
            later.any(|step| !matches!(step.action, Action::Sleep(_) | Action::Await { .. }));
        Self { all: all.collect(), precedes_steps }
    }

    /// Sets `duration` in their tables. The steps of the rehearsal have started and ended at these `moments`.
    pub(super) fn prolong(
        &self,
        tree: &mut Table,
        storm: &mut Storm,
        moments: &[Duration],
        random: &mut Random,
    ) {
        let end = storm.end(moments.last().copied().unwrap_or_default());
        let may_hold_steps = !self.precedes_steps || random.happens(BEFORE_OTHER_STEPS);

        let mut delay = Duration::ZERO;
        for load in self.all.iter().filter(|load| may_hold_steps || !load.holds_steps) {
            let Some(begun) = moments.get(load.step) else { continue };
            let left = end.saturating_sub(*begun + load.warmup);
            let length = Duration::from_millis(left.as_millis() as u64).max(load.length);
            let tables = tree.tables_mut("load").filter(|table| table.text("id") == Some(&load.id));
            tables.for_each(|table| table.set("duration", duration(length)));

            if load.holds_steps {
                let step_end = moments.get(load.step + 1).copied().unwrap_or(end);
                delay = delay.max(end.saturating_sub(step_end));
            }
        }
        storm.give_way(Duration::from_millis(delay.as_millis() as u64));
    }
}

/// `None` for a load that a check may count on: one with a number of requests, or with several parts.
fn length(load: &Load) -> Option<Duration> {
    let is_steady = match &load.model {
        LoadModel::Open { .. } | LoadModel::Ramp { .. } => true,
        LoadModel::Closed(in_flight) => in_flight.len() == 1 && load.slices == 1,
        _ => false,
    };
    let Amount::Duration(length) = load.amount else { return None };
    (is_steady && load.round.requests().is_some()).then_some(length)
}
