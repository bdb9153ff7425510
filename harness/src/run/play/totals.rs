//! Fetches the counts of an HTTP load's requests, for audits. A wrong body among them is a finding.

use regatta_node::load::{RequestTotal, RequestTotals, WrongBody};
use regatta_node::world::{NodeCommand, NodeHandle, conditions};
use regatta_scenario::condition::Condition;
use regatta_scenario::document::{Finding, Outcome, WRONG_BODIES};
use regatta_scenario::model::{Load, RequestCount};
use regatta_text::name_text;

use crate::run::session::{Session, finding};

/// Asks the nodes that have sent a load, and keeps the sums. Returns the number of wrong bodies, if the load reads bodies.
pub(super) async fn collect(session: &Session, load: &Load, senders: &[NodeHandle]) -> Option<u64> {
    // Any other load may come from a node of an earlier release, which does not know the command.
    let http = load.http().filter(|http| http.is_counted())?;
    let names: Vec<&str> = http.requests().filter_map(|request| request.name.as_deref()).collect();

    let mut totals = RequestTotals::new();
    for node in senders {
        let asked = node.ask::<RequestTotals>(NodeCommand::RequestTotals { load: load.id.clone() });
        let of_node = asked.await.unwrap_or_else(|_| {
            session.warn(format!(
                "`{}` has ended during the load `{}`, so its counts of requests and of wrong bodies are unknown",
                node.name,
                name_text(&load.id)
            ));
            names.iter().map(|name| ((*name).to_owned(), RequestTotal::UNKNOWN)).collect()
        });
        of_node.into_iter().for_each(|(name, total)| totals.entry(name).or_default().add(total));
    }

    judge(session, load, &totals);
    let wrong_bodies = totals.values().map(|total| total.wrong_bodies).sum();
    session.results.lock().request_totals.insert(load.id.clone(), totals);
    http.reads_bodies().then_some(wrong_bodies)
}

fn judge(session: &Session, load: &Load, totals: &RequestTotals) {
    let mut read = conditions(&session.scenario).flat_map(Condition::reads);
    let is_bounded_by_file = read.any(|chain| chain == ["loads", &load.id, WRONG_BODIES]);

    for (name, total) in totals {
        let request = name_text(if name.is_empty() { &load.id } else { name });
        let accepted = total.count(RequestCount::Accepted);
        if accepted == 0 {
            session.warn(format!("no request `{request}` is known to have got an accepted status"));
        }

        let Some(WrongBody { why, values }) = &total.first_wrong else { continue };
        let share = format!("{} of {accepted} responses with an accepted status", total.wrong_bodies);
        if is_bounded_by_file {
            session.note(format!("`{request}` has a wrong body in {share}: {why}"));
        } else {
            let values = format!("in {share}; in the first:\n{}", values.join("\n"));
            let found =
                finding(Outcome::Fail, format!("body of `{request}`"), format!("a body is wrong: {why}"));
            session.find(Finding { line: Some(load.line), values: Some(values), ..found });
        }
    }
}
