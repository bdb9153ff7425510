//! The order of a scenario's points: reports what waits for a point in vain.

use std::collections::BTreeMap;
use std::time::Duration;

use super::fields::Fields;
use super::units::written;
use crate::model::{Action, Expectation, Heal, Rule, Scenario};

/// Reports loads, expectations, snapshots and nemeses that never begin, or that end before they begin.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    let points = Points::of(scenario);
    check_loads(f, scenario, &points);
    check_expectations(f, scenario, &points);
    check_nemeses(f, scenario, &points);

    for (index, snapshot) in scenario.snapshots.iter().enumerate() {
        if let Some(message) = points.late(&snapshot.after) {
            f.nth("snapshot", index).flaw("after", message, USE_ANOTHER_POINT);
        }
    }

    let sleep = |action: &Action| if let Action::Sleep(time) = action { *time } else { Duration::ZERO };
    let asleep: Duration = scenario.steps.iter().map(|step| sleep(&step.action)).sum();
    if asleep >= scenario.timeout {
        let message = format!(
            "the steps sleep for {}, but the run is given up after {}",
            written(asleep),
            written(scenario.timeout)
        );
        f.warn("timeout", message, "set a longer `timeout`");
    }
}

fn check_loads(f: &Fields<'_>, scenario: &Scenario, points: &Points<'_>) {
    for (index, load) in scenario.loads.iter().enumerate() {
        let table = f.nth("load", index);
        let id = load.id.as_str();
        match points.load_steps.get(id).map_or(0, Vec::len) + usize::from(load.after.is_some()) {
            0 => {
                let help = format!("give it `after = …`, or add a step `load = \"{id}\"`");
                table.report("", format!("nothing starts the load `{id}`"), &*help);
            }
            1 => {}
            _ => {
                let help = "either `after` or one `load` step starts it; write a [[load]] for each time";
                table.report("", format!("the load `{id}` is started more than once"), help);
            }
        }

        if let Some(message) = load.after.as_ref().and_then(|after| points.late(after)) {
            table.report("after", message, USE_ANOTHER_POINT);
        } else if points.steps_before(id).is_none() {
            table.flaw("after", format!("the load `{id}` never starts: {IN_A_CIRCLE}"), USE_ANOTHER_POINT);
        }
    }
}

fn check_expectations(f: &Fields<'_>, scenario: &Scenario, points: &Points<'_>) {
    for (index, expectation) in scenario.expectations.iter().enumerate() {
        let table = f.nth("expect", index);
        for key in ["since", "until", "after"] {
            if let Some(message) = table.table.text(key).and_then(|point| points.late(point)) {
                table.report(key, message, USE_ANOTHER_POINT);
            }
        }

        let id = &expectation.id;
        let has_window =
            !matches!(expectation.rule, Rule::Finally { .. } | Rule::History(_) | Rule::Command { .. });
        if points.steps_before(id).is_none() {
            table.flaw("", format!("`{id}` is never judged: {IN_A_CIRCLE}"), USE_ANOTHER_POINT);
        } else if has_window && points.is_empty(expectation.since.as_deref(), expectation.until.as_deref()) {
            let message = format!("`{id}` is never judged: its `until` does not come after its `since`");
            table.flaw("until", message, "use a later point");
        }
    }
}

fn check_nemeses(f: &Fields<'_>, scenario: &Scenario, points: &Points<'_>) {
    let healed = scenario.steps.iter().position(|step| matches!(step.action, Action::Heal(Heal::All)));
    for (index, nemesis) in scenario.nemeses.iter().enumerate() {
        let table = f.nth("nemesis", index);
        let from = nemesis.from.as_deref();
        if nemesis.until.as_ref().is_some_and(|until| points.late(until).is_some()) {
            table.ignores("until", "this expectation is judged when the run has ended");
        }

        if let Some(message) = from.and_then(|from| points.late(from)) {
            table.flaw("from", message, USE_ANOTHER_POINT);
        } else if points.is_empty(from, nemesis.until.as_deref()) {
            let message = "this nemesis never strikes: its `until` does not come after its `from`";
            table.flaw("until", message, "use a later point");
        } else if healed.is_some() && from.and_then(|from| points.steps_before(from)) > healed {
            let message = "this nemesis never strikes: an earlier step `heal = \"all\"` ends every nemesis";
            table.flaw("from", message, "heal those faults by their ids");
        }
    }
}

/// What is known of the points before a run.
struct Points<'a> {
    /// The index of each step that has an id.
    steps: BTreeMap<&'a str, usize>,
    expectations: BTreeMap<&'a str, &'a Expectation>,
    /// The steps that start each load.
    load_steps: BTreeMap<&'a str, Vec<usize>>,
    /// How many steps are done, at least, when a point is reached; `None` if it waits for itself.
    earliest: BTreeMap<&'a str, Option<usize>>,
}

impl<'a> Points<'a> {
    fn of(scenario: &'a Scenario) -> Self {
        let mut steps = BTreeMap::new();
        let mut load_steps = BTreeMap::<_, Vec<_>>::new();
        for (index, step) in scenario.steps.iter().enumerate() {
            steps.extend(step.id.as_deref().map(|id| (id, index)));
            if let Action::Load(loads) = &step.action {
                loads.iter().for_each(|load| load_steps.entry(load.as_str()).or_default().push(index));
            }
        }

        let of_steps = steps.iter().map(|(id, index)| (*id, Some(index + 1)));
        let of_loads = load_steps.iter().map(|(id, steps)| (*id, steps.first().copied()));
        let earliest = of_steps.chain(of_loads).collect();
        let expectations = scenario.expectations.iter().map(|it| (it.id.as_str(), it)).collect();
        let mut points = Self { steps, expectations, load_steps, earliest };

        let of_loads = scenario.loads.iter().map(|load| (load.id.as_str(), load.after.as_deref()));
        let of_expectations = scenario.expectations.iter().map(|it| (it.id.as_str(), start(it)));
        let waits_for: BTreeMap<_, _> = of_loads.chain(of_expectations).collect();
        waits_for.keys().for_each(|id| points.follow(id, &waits_for));
        points
    }

    /// Follows what a point waits for, up to a point that is known. Each point is passed once.
    fn follow(&mut self, id: &'a str, waits_for: &BTreeMap<&'a str, Option<&'a str>>) {
        let mut passed = Vec::new();
        let mut next = Some(id);
        let earliest = loop {
            let Some(id) = next else { break Some(0) };
            if let Some(known) = self.earliest.get(id) {
                break *known;
            }
            // If the path comes back here, it is a circle.
            self.earliest.insert(id, None);
            passed.push(id);
            next = waits_for.get(id).copied().flatten();
        };
        self.earliest.extend(passed.into_iter().map(|id| (id, earliest)));
    }

    fn steps_before(&self, id: &str) -> Option<usize> {
        self.earliest.get(id).copied().flatten()
    }

    /// Whether `until` is certain to be reached when `from` is.
    fn is_empty(&self, from: Option<&str>, until: Option<&str>) -> bool {
        let (Some(from), Some(until)) = (from, until) else { return false };
        from == until || self.steps.get(until).is_some_and(|until| self.steps_before(from) > Some(*until))
    }

    /// The message for a point that is an expectation which is judged at the end.
    fn late(&self, id: &str) -> Option<String> {
        let Expectation { rule, kind, .. } = self.expectations.get(id)?;
        match rule {
            Rule::Eventually { .. } | Rule::Sometimes(_) | Rule::Finally { after: Some(_), .. } => None,
            _ => {
                Some(format!("`{id}` is never reached as a point: `{kind}` is judged when the run has ended"))
            }
        }
    }
}

/// The point from which an expectation is judged.
fn start(expectation: &Expectation) -> Option<&str> {
    match &expectation.rule {
        Rule::Finally { after: Some(after), .. } => Some(after),
        _ => expectation.since.as_deref(),
    }
}

const USE_ANOTHER_POINT: &str = "use a step, a load, or an expectation with `eventually` or `sometimes`";
const IN_A_CIRCLE: &str = "the points that it waits for wait for each other";
