//! A search that has found no rate does not pass.

use regatta_node::world::conditions;
use regatta_scenario::condition::Condition;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Tolerance;

use crate::run::session::Session;

/// A search with `in_flight` and a curve have the rate 0 if no step has met the goal. That makes the run invalid, unless the
/// file judges rates itself. A search over rates has no figures in that case, and needs no check here.
pub(super) fn judge(session: &Session) {
    let scenario = &session.scenario;
    let judges_rates = || conditions(scenario).flat_map(Condition::words).any(|word| word == "rate");
    for load in scenario.loads.iter().filter(|load| load.model.goal().is_some()) {
        let has_no_rate = session.results.lock().loads.get(&load.id).is_some_and(|it| it.rate == 0.0);
        if has_no_rate && !judges_rates() && !scenario.tolerates(Tolerance::FailedSteps) {
            let message = if load.model.is_open() {
                "not even a tenth of the saturation held the goal; use a `search`, or relax the `goal`"
            } else {
                "no number in flight held the goal; add a lower number, or relax the `goal`"
            };
            let found = Finding::new(Outcome::Invalid, Subject::Load { id: Some(load.id.clone()) }, message);
            session.find(Finding { line: Some(load.line), ..found });
        }
    }
}
