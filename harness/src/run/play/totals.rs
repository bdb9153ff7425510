//! Fetches the counts of an HTTP load's requests, for audits and for the verdict on their bodies.

use regatta_node::load::{RequestTotal, RequestTotals};
use regatta_node::world::{NodeCommand, NodeHandle};

use crate::run::session::{Gap, Part, Session};

/// Asks the nodes that have sent a load, and keeps the sums. Returns the number of wrong bodies, if the load reads bodies.
pub(super) async fn collect(session: &Session, index: usize, senders: &[NodeHandle]) -> Option<u64> {
    let load = &session.scenario.loads[index];
    let http = load.http().filter(|http| http.is_counted())?;
    let names: Vec<&str> = http.requests().filter_map(|request| request.name.as_deref()).collect();

    let mut totals = RequestTotals::new();
    for node in senders {
        let asked = node.ask::<RequestTotals>(NodeCommand::RequestTotals { load: load.id.clone() });
        let of_node = asked.await.unwrap_or_else(|_| {
            let why = format!(
                "`{}` has ended during the load, so its counts of requests and of wrong bodies are unknown",
                node.name
            );
            session.lack(Gap::no_evidence(Part::Load(index), why));
            names.iter().map(|name| ((*name).to_owned(), RequestTotal::UNKNOWN)).collect()
        });
        of_node.into_iter().for_each(|(name, total)| totals.entry(name).or_default().add(total));
    }

    let wrong_bodies = totals.values().map(|total| total.wrong_bodies).sum();
    session.results.lock().request_totals.insert(load.id.clone(), totals);
    http.reads_bodies().then_some(wrong_bodies)
}
