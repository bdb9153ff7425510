//! When a correct service may fail to answer: under a fault, after some steps, and while it recovers from either.

use std::ops::Range;
use std::time::Duration;

use regatta_scenario::model::{Action, AttachQuery, Effect, NetworkShape, StartMode, Step};
use regatta_scenario::swarm::ANSWERS_AGAIN;

use super::judge::is_judged;
use crate::run::session::Session;

/// A correct service may need this long to notice a fault or its end, and to take over the work.
pub(crate) const RECOVERS_WITHIN: Duration = Duration::from_secs(10);
/// The end of a trouble that lasts to the end of the run.
const NEVER: Duration = Duration::MAX;

/// The troubles of a run so far, in the order of their start.
pub(super) struct Troubles(Vec<Trouble>);

struct Trouble {
    time: Range<Duration>,
    cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    /// A step that sets something up. The service has to work as soon as the step is done.
    SetUp,
    /// A step that ends, stops or changes a part of the service.
    Step,
    Fault,
}

impl Troubles {
    pub(super) fn of(session: &Session) -> Self {
        let faults = session.faults.records().into_values().map(|it| it.started..it.ended.unwrap_or(NEVER));
        let faults = faults.chain(standing_fault(session)).map(|time| Trouble { time, cause: Cause::Fault });

        let mut all: Vec<Trouble> = faults.chain(of_steps(session)).collect();
        all.sort_by_key(|it| it.time.start);
        Self(all)
    }

    /// The times in which the service must answer, in order. The last ends at `Duration::MAX` if nothing is in force.
    pub(super) fn quiet(&self) -> Vec<Range<Duration>> {
        let mut quiet = Vec::new();
        let mut since = Duration::ZERO;
        for trouble in &self.0 {
            if since < trouble.time.start {
                quiet.push(since..trouble.time.start);
            }
            since = since.max(trouble.recovered());
        }
        quiet.extend((since < NEVER).then_some(since..NEVER));
        quiet
    }

    /// The worst cause of those that have not ended.
    pub(super) fn in_force(&self) -> Option<Cause> {
        self.0.iter().filter(|it| it.time.end == NEVER).map(|it| it.cause).max()
    }

    /// When a trouble last began or ended.
    pub(super) fn last_change(&self) -> Duration {
        let changes = self.0.iter().flat_map(|it| [it.time.start, it.time.end]);
        changes.filter(|at| *at < NEVER).max().unwrap_or_default()
    }

    /// From when on the service must answer for good.
    pub(super) fn recovered(&self) -> Duration {
        self.0.iter().map(Trouble::recovered).max().unwrap_or_default()
    }
}

impl Trouble {
    const fn recovered(&self) -> Duration {
        match self.cause {
            Cause::SetUp => self.time.end,
            Cause::Step | Cause::Fault => self.time.end.saturating_add(RECOVERS_WITHIN),
        }
    }
}

/// Whether `explore` has added faults that may keep a correct service from ever answering again, as when a crash undoes a step.
/// It adds `answers-again` to each file for which it can rule that out.
pub(super) fn may_never_recover(session: &Session) -> bool {
    let scenario = &session.scenario;
    let has_faults = scenario.fault_points > 0.0 || scenario.faults().next().is_some();
    let mut expectations = scenario.expectations.iter();
    scenario.has_added_faults()
        && has_faults
        && !expectations.any(|it| it.id == ANSWERS_AGAIN && is_judged(session, it))
}

/// The time of a `[network]` that loses packets, or of the fault points.
fn standing_fault(session: &Session) -> Option<Range<Duration>> {
    let NetworkShape { default, paths } = &session.scenario.network;
    let only_delays = |effect: &Effect| {
        matches!(effect, Effect::Latency(_) | Effect::Jitter(_) | Effect::Reorder(_) | Effect::Duplicate(_))
    };
    if !default.iter().chain(paths.iter().flat_map(|(.., effects)| effects)).all(only_delays) {
        return Some(Duration::ZERO..NEVER);
    }

    let end = session.results.lock().calm_begun;
    (session.scenario.fault_points > 0.0).then(|| Duration::ZERO..end.unwrap_or(NEVER))
}

fn of_steps(session: &Session) -> Vec<Trouble> {
    let (starts, steps_ended) = {
        let results = session.results.lock();
        (results.step_starts.clone(), results.steps_ended.unwrap_or(NEVER))
    };
    let steps = &session.scenario.steps[..starts.len()];
    let end_of = |index: usize| starts.get(index + 1).copied().unwrap_or(steps_ended);

    // A later step may have brought back only some nodes, so what a step takes down counts until the last such step.
    let brings_back = |step: &Step| {
        matches!(
            step.action,
            Action::Start(_)
                | Action::Restart(_)
                | Action::Resume(_)
                | Action::Suspend { suspended: false, .. }
        )
    };
    let all_run = session.scenario.nodes.iter().all(|node| session.cluster.unpaused(&node.name).is_ok());
    let last_return = steps.iter().rposition(brings_back).filter(|_| all_run);
    let back_after = |index: usize| last_return.filter(|last| *last >= index).map_or(NEVER, end_of);

    let troubles = steps.iter().enumerate().filter_map(|(index, step)| {
        let (end, cause) = match effect_of(&step.action)? {
            StepEffect::TakesDown => (back_after(index), Cause::Step),
            StepEffect::Upsets => (end_of(index), Cause::Step),
            StepEffect::SetsUp => (end_of(index), Cause::SetUp),
        };
        Some(Trouble { time: starts[index]..end, cause })
    });
    let has_late_node =
        last_return.is_some() && session.scenario.nodes.iter().any(|it| it.start != StartMode::Auto);
    let before_start =
        has_late_node.then(|| Trouble { time: Duration::ZERO..back_after(0), cause: Cause::Step });
    troubles.chain(before_start).collect()
}

enum StepEffect {
    /// Until another step undoes it.
    TakesDown,
    Upsets,
    SetsUp,
}

const fn effect_of(action: &Action) -> Option<StepEffect> {
    match action {
        Action::Stop(_)
        | Action::Kill(_)
        | Action::Pause(_)
        | Action::Suspend { suspended: true, .. }
        | Action::Exit { .. }
        | Action::Unregister { .. }
        | Action::Revoke(_) => Some(StepEffect::TakesDown),
        Action::Start(_)
        | Action::Resume(_)
        | Action::Suspend { suspended: false, .. }
        | Action::Restart(_)
        | Action::Upgrade { .. }
        | Action::Act { .. }
        | Action::Leave { .. }
        | Action::Attach { query: AttachQuery::Run(_), .. } => Some(StepEffect::Upsets),
        Action::Run(_)
        | Action::Spawn(_)
        | Action::Register { .. }
        | Action::Confirm { .. }
        | Action::Join { .. }
        | Action::Connect(_) => Some(StepEffect::SetsUp),
        // The faults of steps have records of their own.
        Action::Fault(_)
        | Action::Heal(_)
        | Action::Send { .. }
        | Action::Call { .. }
        | Action::Link { .. }
        | Action::Monitor { .. }
        | Action::Attach { .. }
        | Action::Await { .. }
        | Action::Barrier
        | Action::Rotate(_)
        | Action::Load(_)
        | Action::Snapshot(_)
        | Action::Sleep(_) => None,
    }
}
