//! Supervisors, as a sequential model: each act has one right answer.

use std::time::Duration;

use regatta::server::CALL_TIMEOUT;

use super::{Rule, Verdict};
use crate::facts::{Facts, MS, Op, Span, TIMER_SLACK};
use crate::trace::{Act, Answer, ChildEvent, ChildState, Ending, Restart, Strategy, Supervision};

struct Model<'f> {
    spec: &'f Supervision,
    /// `None` once the supervisor has ended.
    states: Option<Vec<ChildState>>,
    events: Vec<ChildEvent>,
    restarts: Vec<Span>,
}

/// The model cannot tell the answer, and so knows the supervisor no longer.
struct Unknown;

pub(super) fn check(facts: &Facts<'_>, verdict: &mut Verdict) {
    for process in facts.processes.values() {
        let mut known = None;
        for op in facts.ops_by(process.pid).filter(|op| op.span.until < process.life.until) {
            let Some(answer @ Answer::Supervised { states, .. }) = &op.answer else { continue };
            if let Act::Supervise(spec) = &op.act {
                known =
                    Some(Model { spec, states: Some(Vec::new()), events: Vec::new(), restarts: Vec::new() });
            }
            if may_have_timed_out(facts, op) {
                known = None;
            }
            let Some(model) = &mut known else { continue };

            let before = model.states.clone();
            let expected = model.apply(op).map(|done| Answer::Supervised {
                done,
                events: std::mem::take(&mut model.events),
                states: model.states.clone(),
            });
            match expected {
                Ok(expected) if expected == *answer => continue,
                Ok(expected) => verdict.broken(
                    Rule::Supervisor,
                    format!("{}\ngave {answer:?}\nnot  {expected:?}", facts.describe(op)),
                ),
                Err(Unknown) if loses_an_end(model.spec, before.as_deref(), states.as_deref()) => {
                    verdict.broken(Rule::Supervisor, format!("{} gave {answer:?}", facts.describe(op)));
                }
                Err(Unknown) => {}
            }
            known = None;
        }
    }
}

/// An act calls the supervisor, and such a call can expire while the node is paused.
fn may_have_timed_out(facts: &Facts<'_>, op: &Op) -> bool {
    facts.node_of(op.by).was_paused(op.span)
        && Duration::from_millis(op.span.length() / MS + 1) >= CALL_TIMEOUT
}

/// In whatever order ends are handled, a permanent child that ran runs again.
fn loses_an_end(spec: &Supervision, before: Option<&[ChildState]>, after: Option<&[ChildState]>) -> bool {
    let (Some(before), Some(after)) = (before, after) else { return false };
    let mut permanent = (0..spec.children.len()).filter(|child| spec.children[*child] == Restart::Permanent);
    permanent.any(|child| before[child] == ChildState::Running && after[child] != ChildState::Running)
}

impl Model<'_> {
    /// Returns whether the supervisor does as it is asked.
    fn apply(&mut self, op: &Op) -> Result<bool, Unknown> {
        let state = |child: &usize| self.states.as_ref().and_then(|states| states.get(*child).copied());
        match &op.act {
            Act::Supervise(spec) => {
                self.states = Some(vec![ChildState::Stopped; spec.children.len()]);
                (0..spec.children.len()).for_each(|child| self.start(child));
            }
            Act::FailChildren { children, reason } => {
                let running = (0..self.spec.children.len())
                    .filter(|child| children.contains(child) && state(child) == Some(ChildState::Running));
                match running.collect::<Vec<_>>()[..] {
                    [] => {}
                    [child] => {
                        self.fail(child, matches!(reason, Ending::Normal | Ending::Shutdown), op.span)?;
                    }
                    _ => return Err(Unknown),
                }
            }
            Act::TerminateChild { child } if state(child).is_some_and(|it| it != ChildState::Removed) => {
                self.stop(*child);
            }
            Act::RestartChild { child } if state(child) == Some(ChildState::Stopped) => self.start(*child),
            Act::DeleteChild { child } if state(child) == Some(ChildState::Stopped) => {
                self.set(*child, ChildState::Removed);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn fail(&mut self, child: usize, is_orderly: bool, span: Span) -> Result<(), Unknown> {
        self.stop(child);
        match self.spec.children[child] {
            Restart::Temporary => return Ok(()),
            Restart::Transient if is_orderly => return Ok(()),
            _ => {}
        }

        let all = 0..self.spec.children.len();
        if self.exceeds_intensity(span)? {
            all.rev().for_each(|child| self.stop(child));
            self.states = None;
            return Ok(());
        }

        let together = match self.spec.strategy {
            Strategy::OneForOne => child..child + 1,
            Strategy::OneForAll => all,
            Strategy::RestForOne => child..all.end,
        };
        together.clone().rev().for_each(|child| self.stop(child));
        together.for_each(|child| self.start(child));
        Ok(())
    }

    /// Counts a restart, which happened within a span.
    fn exceeds_intensity(&mut self, span: Span) -> Result<bool, Unknown> {
        let within = self.spec.within_ms.saturating_mul(MS);
        self.restarts.retain(|earlier| span.from - earlier.until <= within.saturating_add(TIMER_SLACK));
        if self.restarts.iter().any(|earlier| span.until - earlier.from + TIMER_SLACK >= within) {
            return Err(Unknown);
        }
        self.restarts.push(span);
        Ok(self.restarts.len() > self.spec.restarts as usize)
    }

    fn start(&mut self, child: usize) {
        if self.state(child) == ChildState::Stopped {
            self.events.push(ChildEvent::Started(child));
            self.set(child, ChildState::Running);
        }
    }

    fn stop(&mut self, child: usize) {
        if self.state(child) == ChildState::Running {
            self.events.push(ChildEvent::Stopped(child));
            let is_kept = self.spec.children[child] != Restart::Temporary;
            self.set(child, if is_kept { ChildState::Stopped } else { ChildState::Removed });
        }
    }

    fn state(&self, child: usize) -> ChildState {
        self.states.as_ref().map_or(ChildState::Removed, |states| states[child])
    }

    fn set(&mut self, child: usize, state: ChildState) {
        if let Some(states) = &mut self.states {
            states[child] = state;
        }
    }
}
