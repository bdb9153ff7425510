//! Judges expectations, observation by observation. It reads no clock: the caller passes the time.

use std::sync::Arc;
use std::time::Duration;

use crate::condition::{Condition, ConditionError, Coverage, Observation, Undecided};
use crate::document::finding::Breach;
use crate::document::live::Stage;
use crate::model::{Expectation, Rule};

/// The verdict on an expectation so far.
#[derive(Debug, Default, Clone)]
pub struct Verdict {
    /// Why the expectation has failed, if it has. This is final.
    pub failed: Option<Breach>,
    /// Set if the verdict would differ for another rate in the interval of a search.
    undecided: Option<Undecided>,
    /// Whether it was met at some time.
    met: bool,
    /// In how many observations it was judged.
    observations: usize,
    /// Whether its condition had a value in one of them.
    had_value: bool,
    /// Which parts of its condition had one.
    coverage: Coverage,
    /// Since when its condition has held without a break, for `eventually`.
    holds_since: Option<Duration>,
    /// Whether no further observation counts.
    closed: bool,
    /// The observation that explains a failure.
    broken_by: Option<Arc<Observation>>,
    /// The last observation, and the value of the condition in it. Most observations change nothing.
    last: Option<(Arc<Observation>, Result<bool, ConditionError>)>,
}

/// The time in which an expectation counts.
#[derive(Debug, Clone, Copy)]
pub struct Window {
    /// When it opened, if it has.
    pub since: Option<Duration>,
    /// Whether it has closed.
    pub closed: bool,
}

impl Verdict {
    /// How far the expectation has come.
    #[must_use]
    pub const fn stage(&self, expectation: &Expectation) -> Stage {
        let must_be_met = matches!(expectation.rule, Rule::Sometimes(_) | Rule::Eventually { .. });
        match () {
            () if self.failed.is_some() => Stage::Failed,
            () if self.closed && must_be_met && !self.met => Stage::Failed,
            () if self.met || self.closed => Stage::Passed,
            () if self.observations > 0 => Stage::Running,
            () => Stage::Pending,
        }
    }

    /// Judges one observation, taken at `now`. Returns whether the expectation is met for the first time.
    pub fn look(
        &mut self,
        expectation: &Expectation,
        window: Window,
        now: Duration,
        observation: &Arc<Observation>,
    ) -> bool {
        let Some(since) = window.since.filter(|_| !self.closed && self.failed.is_none()) else {
            return false;
        };
        let Some(condition) = expectation.rule.condition() else { return false };
        match &expectation.rule {
            // Without a point of its own it is judged at the end of the run.
            Rule::Finally { after: None, .. } => return false,
            Rule::Finally { .. } => {
                self.closed = true;
                self.judge_once(condition, observation, Breach::FalseAfterPoint);
                return self.failed.is_none();
            }
            _ => self.closed = window.closed,
        }
        if self.closed {
            return false;
        }
        if self.met && matches!(expectation.rule, Rule::Sometimes(_)) {
            return false;
        }
        self.observations += 1;
        let unchanged = self.last.take().filter(|(last, _)| last.agrees_on(observation, condition.source()));
        let value =
            unchanged.map_or_else(|| self.coverage.evaluate(condition, observation), |(_, value)| value);
        self.last = Some((observation.clone(), value.clone()));
        self.had_value |= value.is_ok();
        let holds = value == Ok(true);
        let is_never = matches!(expectation.rule, Rule::Never(_));
        let is_telling = if is_never { value != Ok(false) } else { !holds };
        if is_telling {
            self.broken_by = Some(observation.clone());
        }

        // An observation that settles the verdict by itself overrules the doubts about earlier ones.
        let settles = match expectation.rule {
            Rule::Always(_) | Rule::Never(_) => is_telling,
            Rule::Sometimes(_) => holds,
            _ => true,
        };
        if settles || self.undecided.is_none() {
            self.undecided = condition.undecided(observation);
        }

        // A mistake would let `never` pass, and what is too costly would be so again in each observation.
        if let Err(error) = &value
            && let Some(why) = error.mistake()
            && (is_never || error.is_too_costly())
        {
            self.failed = Some(Breach::Mistake { at: now, error: why.to_string() });
            return false;
        }

        // A load has its figures only once it has ended, and `end` notices one that never got them. Until then `always` must
        // hold with zeros. Otherwise `invariant || loads.x.errors > 0` would not be judged while the load runs.
        let waits_for_load = matches!(expectation.rule, Rule::Always(_))
            && value.as_ref().is_err_and(ConditionError::lacks_figure)
            && condition.evaluate(&observation.with_zero_figures()) == Ok(true);

        match &expectation.rule {
            Rule::Always(_) if waits_for_load => {}
            Rule::Always(_) if !holds => self.failed = Some(Breach::FalseAt(now)),
            Rule::Never(_) if holds => self.failed = Some(Breach::TrueAt(now)),
            Rule::Sometimes(_) if holds => return !std::mem::replace(&mut self.met, true),
            Rule::Eventually { within, .. } => {
                let in_time = |at: Duration| within.is_none_or(|within| at <= since + within);
                self.holds_since = holds.then(|| self.holds_since.unwrap_or(now));
                if self.holds_since.is_some_and(in_time) {
                    return !std::mem::replace(&mut self.met, true);
                }
                if let Some(within) = within.filter(|_| !in_time(now)) {
                    self.failed = Some(Breach::Late(within));
                }
            }
            _ => {}
        }
        false
    }

    /// Gives the final verdict. `since` is when the expectation's window opened, and `last` the observation after the
    /// last step and load.
    pub fn end(&mut self, expectation: &Expectation, since: Option<Duration>, last: &Arc<Observation>) {
        if self.failed.is_some() {
            return;
        }
        let why = match &expectation.rule {
            _ if since.is_none() => Breach::PointNotReached,
            Rule::Finally { condition, .. } if !self.closed => {
                return self.judge_once(condition, last, Breach::FalseAtEnd);
            }
            Rule::Sometimes(_) if !self.met => Breach::NeverTrue,
            Rule::Eventually { .. } if self.holds_since.is_none() => Breach::FalseAtEnd,
            Rule::Always(_) | Rule::Never(_) if self.observations == 0 => Breach::NoObservation,
            Rule::Always(_) if self.last.as_ref().is_some_and(|(_, value)| value.is_err()) => {
                Breach::NoFigures
            }
            Rule::Never(_) if !self.had_value => Breach::NoValue,
            Rule::Never(condition) => {
                let Some(part) = self.coverage.never_had_value(condition) else { return };
                Breach::PartWithoutValue(part)
            }
            _ => return,
        };
        self.failed = Some(why);
    }

    /// Fails for the reason `otherwise` unless the condition holds.
    fn judge_once(&mut self, condition: &Condition, observation: &Arc<Observation>, otherwise: Breach) {
        self.undecided = condition.undecided(observation);
        self.observations += 1;
        if !self.coverage.evaluate(condition, observation).unwrap_or(false) {
            self.broken_by = Some(observation.clone());
            self.failed = Some(otherwise);
        }
    }

    /// In how many observations the condition was judged.
    #[must_use]
    pub const fn observations(&self) -> usize {
        self.observations
    }

    /// Why a condition that is met has tested nothing, as with `all` over an empty list; `None` if it has tested something.
    #[must_use]
    pub fn vacuity(&self, expectation: &Expectation) -> Option<String> {
        match &expectation.rule {
            // One observation has met these. What they saw while they did not hold proves nothing.
            Rule::Sometimes(condition) | Rule::Eventually { condition, .. } => {
                condition.vacuity(&self.last.as_ref()?.0)
            }
            rule => self.coverage.vacuity(rule.condition()?),
        }
    }

    /// Why the expectation is neither met nor failed, if the interval of a search cannot decide it.
    #[must_use]
    pub const fn undecided(&self) -> Option<&Undecided> {
        self.undecided.as_ref()
    }

    /// The values of the condition's parts in the observation that explains the failure.
    pub fn values(&self, expectation: &Expectation) -> Option<String> {
        Some(expectation.rule.condition()?.explain(self.broken_by.as_ref()?).to_string())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::condition::Ids;

    fn expectation(rule: Rule) -> Expectation {
        Expectation { kind: "rule", rule, ..Expectation::implied("e".to_owned(), "") }
    }

    fn condition(source: &str) -> Condition {
        Condition::compile(source, &Ids { steps: ["ask".to_owned()].into(), ..Ids::default() })
            .expect("compiles")
    }

    fn nodes(count: usize) -> Arc<Observation> {
        let all: Vec<_> = (0..count).map(|n| json!({ "name": format!("n{n}") })).collect();
        Arc::new(Observation::of_json(&json!({ "nodes": all })))
    }

    const OPEN: Window = Window { since: Some(Duration::ZERO), closed: false };

    fn judged(rule: Rule, counts: &[usize]) -> Verdict {
        let expectation = expectation(rule);
        let mut verdict = Verdict::default();
        for (second, count) in counts.iter().enumerate() {
            verdict.look(&expectation, OPEN, Duration::from_secs(second as u64), &nodes(*count));
        }
        verdict.end(&expectation, Some(Duration::ZERO), &nodes(*counts.last().expect("one")));
        verdict
    }

    #[test]
    fn always_fails_at_the_first_observation_that_breaks_it() {
        assert!(judged(Rule::Always(condition("nodes.size() == 2")), &[2, 2]).failed.is_none());
        let broken = judged(Rule::Always(condition("nodes.size() == 2")), &[2, 1, 2]);
        assert!(broken.failed.expect("fails").to_string().contains("1.00 s"));
    }

    #[test]
    fn never_and_sometimes_are_each_others_opposite() {
        assert!(judged(Rule::Never(condition("nodes.size() == 3")), &[1, 2]).failed.is_none());
        assert!(judged(Rule::Never(condition("nodes.size() == 2")), &[1, 2]).failed.is_some());
        assert!(judged(Rule::Sometimes(condition("nodes.size() == 2")), &[1, 2, 1]).failed.is_none());
        assert!(judged(Rule::Sometimes(condition("nodes.size() == 3")), &[1, 2]).failed.is_some());
    }

    #[test]
    fn eventually_must_come_in_time_and_stay() {
        let rule = |within| Rule::Eventually { condition: condition("nodes.size() == 2"), within };
        assert!(judged(rule(None), &[1, 2, 2]).failed.is_none());
        assert!(judged(rule(None), &[1, 2, 1]).failed.is_some(), "it must hold to the end");
        assert!(judged(rule(Some(Duration::from_secs(1))), &[1, 2, 2]).failed.is_none());
        assert!(judged(rule(Some(Duration::from_secs(1))), &[1, 1, 2, 2]).failed.is_some(), "too late");
        assert!(
            judged(rule(Some(Duration::from_secs(1))), &[2, 1, 2, 2]).failed.is_some(),
            "it came back too late"
        );
    }

    #[test]
    fn finally_after_a_point_is_judged_there_and_not_at_the_end() {
        let judged_at = |count: usize| {
            let rule =
                Rule::Finally { condition: condition("nodes.size() == 2"), after: Some("p".to_owned()) };
            let expectation = expectation(rule);
            let mut verdict = Verdict::default();
            let before = Window { since: None, closed: false };
            assert!(!verdict.look(&expectation, before, Duration::ZERO, &nodes(5)));
            let met = verdict.look(&expectation, OPEN, Duration::ZERO, &nodes(count));
            verdict.look(&expectation, OPEN, Duration::ZERO, &nodes(3 - count));
            verdict.end(&expectation, Some(Duration::ZERO), &nodes(3 - count));
            (met, verdict.failed.is_none())
        };
        assert_eq!(judged_at(2), (true, true), "it held at its point");
        assert_eq!(judged_at(1), (false, false), "it holds at the end only");
    }

    #[test]
    fn an_expectation_whose_window_never_opened_has_not_been_met() {
        let expectation = expectation(Rule::Always(condition("nodes.size() == 2")));
        let mut verdict = Verdict::default();
        verdict.look(&expectation, Window { since: None, closed: false }, Duration::ZERO, &nodes(2));
        verdict.end(&expectation, None, &nodes(2));
        assert!(verdict.failed.is_some());
    }

    /// Why `never` fails while the step `ask` is pending and then has these replies.
    fn never_fails(source: &str, replies: &[Value]) -> Option<String> {
        let expectation = expectation(Rule::Never(condition(source)));
        let step = |outcome: &str, reply: &Value| {
            Arc::new(Observation::of_json(
                &json!({ "steps": { "ask": { "outcome": outcome, "reply": reply } } }),
            ))
        };
        let mut verdict = Verdict::default();
        verdict.look(&expectation, OPEN, Duration::ZERO, &step("pending", &Value::Null));
        for reply in replies {
            verdict.look(&expectation, OPEN, Duration::from_secs(1), &step("ok", reply));
        }
        verdict.end(&expectation, Some(Duration::ZERO), &step("ok", &Value::Null));
        verdict.failed.map(|breach| breach.to_string())
    }

    #[test]
    fn never_fails_at_a_mistake_that_only_the_run_shows() {
        let failed = never_fails("steps.ask.reply > 3", &[json!(1), json!("one"), json!(1)]);
        let why = r#"cannot be evaluated 1.00 s into the run (a text is needed, but the value is 3)"#;
        assert_eq!(failed.as_deref(), Some(why));
        let behind_an_absence = "steps.ask.reply[1] > 3 || steps.ask.reply[0] % 2 == 1";
        assert!(never_fails(behind_an_absence, &[json!([0, 0]), json!([0.5])]).is_some());
    }

    #[test]
    fn never_fails_if_a_part_that_decides_has_never_had_a_value() {
        let misspelt = "steps.ask.outcome == 'ok' && steps.ask.reply.cuont > 3";
        let why = "was not fully judged: `steps.ask.reply.cuont` had a value in no observation";
        assert_eq!(never_fails(misspelt, &[json!({ "count": 9 })]).as_deref(), Some(why));
    }

    #[test]
    fn a_condition_that_is_too_costly_is_not_tried_again() {
        let doubled = format!("['a']{}.size() == 1", ".map(a, a + a)".repeat(40));
        let failed = judged(Rule::Sometimes(condition(&doubled)), &[1, 2])
            .failed
            .expect("it has no value")
            .to_string();
        assert!(failed.starts_with("cannot be evaluated 0.00 s into the run (it takes more"), "{failed}");
    }

    #[test]
    fn never_waits_for_what_is_not_there_yet_or_any_more() {
        assert_eq!(never_fails("steps.ask.reply > 3", &[json!(1)]), None);
        assert_eq!(never_fails("10 / steps.ask.reply > 3", &[json!(0), json!(5)]), None);
        assert_eq!(never_fails("steps.ask.reply.count > 3", &[json!({ "count": 1 }), json!({})]), None);
        assert_eq!(
            never_fails("has(steps.ask.reply.count) && steps.ask.reply.count > 3", &[json!({})]),
            None
        );
        assert_eq!(
            never_fails("steps.ask.reply.count > 3 && false", &[json!({})]),
            None,
            "it did not decide"
        );
    }

    #[test]
    fn a_condition_that_has_no_value_does_not_hold() {
        assert!(judged(Rule::Always(condition("nodes[5].name == 'n5'")), &[2]).failed.is_some());
        let never = || Rule::Never(condition("nodes[5].name == 'n5'"));
        let failed = judged(never(), &[2, 3]).failed.expect("it says nothing about anything");
        assert_eq!(failed, Breach::NoValue);
        assert!(judged(never(), &[2, 6, 2]).failed.is_some(), "it held");
        assert!(judged(Rule::Never(condition("nodes[1].name == 'n5'")), &[1, 2]).failed.is_none());
    }
}
