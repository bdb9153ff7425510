//! The step `upgrade`, and what must hold while two builds are in one cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use regatta_node::history::logged_by;
use regatta_node::world::{NodeCommand, NodeError, NodeView};
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::model::{Build, Target, Tolerance};
use regatta_text::plural;
use tokio::time::{sleep, timeout};

use crate::run::session::shutdown::shut_down_services;
use crate::run::session::{Session, StepError};
use crate::world::Cluster;

/// Moves nodes to a build, one at a time. Returns them in the order of their turns.
pub(super) async fn upgrade(
    session: &Session,
    target: &Target,
    to: Build,
    within: Duration,
) -> Result<Vec<String>, StepError> {
    let mut nodes = choose(session, target, to)?;
    session.random.lock().shuffle(&mut nodes);

    for (done, node) in nodes.iter().enumerate() {
        let cluster = &session.cluster;
        // A service may leave the cluster when it shuts down.
        let peers = cluster.node(node).map(|node| up(&node.control.membership())).unwrap_or_default();
        let graceful = shut_down_services(session, node, within).await;

        // A node whose shutdown hangs is replaced too, because the file may tolerate the failed step.
        let mut state = "it has not finished its restart".to_owned();
        let turn = timeout(within, take_turn(cluster, node, &peers, to, within, &mut state)).await;
        graceful?;
        let why = match turn {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("after {} s, {state}", within.as_secs_f64()),
        };
        let (turn, order, to) = (done + 1, nodes.join(", "), to.name());
        return Err(format!(
            "`{node}` did not come up on the {to} build: {why}\nit was turn {turn} of {order}"
        )
        .into());
    }
    Ok(nodes)
}

/// The nodes that a target stands for, among those on the other build.
fn choose(session: &Session, target: &Target, to: Build) -> Result<Vec<String>, StepError> {
    let all = session.scenario.nodes.iter().map(|node| node.name.clone());
    let mut nodes = match target {
        Target::Nodes(nodes) => nodes.clone(),
        // A node that has crashed must not stay behind.
        Target::All => all.collect(),
        Target::InState(_) => session.targets(target)?,
        _ => target.group().map_or_else(|| all.collect(), <[String]>::to_vec),
    };
    nodes.retain(|node| session.cluster.build(node) != to);
    if nodes.is_empty() {
        return Err(format!("no node is meant: they are on the {} build already", to.name()).into());
    }

    match target {
        Target::Nodes(_) | Target::All => Ok(nodes),
        Target::One | Target::OneOf(_) | Target::InState(_) => session.targets(&Target::OneOf(nodes)),
        Target::Minority | Target::MinorityOf(_) => session.targets(&Target::MinorityOf(nodes)),
        Target::Majority | Target::MajorityOf(_) => session.targets(&Target::MajorityOf(nodes)),
    }
}

/// Restarts one node on a build, and waits until the cluster can do without the next. `state` says what is missing.
async fn take_turn(
    cluster: &Cluster,
    node: &str,
    peers: &[String],
    to: Build,
    within: Duration,
    state: &mut String,
) -> Result<(), NodeError> {
    // The other half of the turn is for the start.
    if !cluster.replace(node, to, within / 2).await? {
        return Ok(());
    }

    while let Some(missing) = missing(cluster, node, peers).await {
        *state = missing;
        sleep(LOOK_EVERY).await;
    }
    Ok(())
}

/// Why the turn of a node is not over, if it is not.
async fn missing(cluster: &Cluster, node: &str, peers: &[String]) -> Option<String> {
    // A fault may have crashed or paused it since.
    let Ok(node) = cluster.unpaused(node) else { return Some("it is paused or does not run".to_owned()) };
    match node.ask::<Option<String>>(NodeCommand::Readiness).await {
        Ok(None) => {}
        Ok(Some(not_ready)) => return Some(format!("it is {not_ready}")),
        Err(error) => return Some(error.to_string()),
    }

    // Without `expect_nodes`, a node that no peer accepts is ready too.
    let now = up(&node.control.membership());
    let lost = peers.iter().filter(|peer| cluster.unpaused(peer).is_ok() && !now.contains(peer));
    let lost: Vec<&str> = lost.map(String::as_str).collect();
    (!lost.is_empty()).then(|| format!("it has not found its peers {} again", lost.join(", ")))
}

/// The members that a node regards as up.
fn up(view: &NodeView) -> Vec<String> {
    let is_up = |member: &&String| view.statuses.iter().all(|(other, _)| other != *member);
    view.members.iter().filter(is_up).cloned().collect()
}

/// Fails a run with two builds in which a node could not read a request or reply. Expectations would often miss that: a
/// refused call has had no effect, and the sender of a cast never learns of it.
pub(super) fn judge_builds(session: &Session) {
    let has_two_builds = session.options.previous.is_some() && session.scenario.uses_previous_build();
    if !has_two_builds || session.scenario.tolerates(Tolerance::RefusedMessages) {
        return;
    }
    let refused = session.cluster.refused();
    if refused.is_empty() {
        return;
    }

    let mut message = String::new();
    let mut counts = Vec::new();
    for ((node, build), count) in refused {
        counts.push((build.name().to_owned(), count));
        let (build, count) = (build.name(), plural(count, "message"));
        message += &format!("`{node}` refused {count} on the {build} build\n");
    }
    message += "let each build read the types of the other: see \"Changing messages\" in docs/VERSIONS.md of Regatta";

    let logs = session.cluster.logs();
    let causes = logs.iter().flat_map(|(node, log)| causes(log).map(move |line| format!("{node} {line}\n")));
    let found = Finding::failure(Subject::always_on(READABLE), Kind::RefusedMessages(counts), message);
    let found = Finding { values: Some(causes.collect()), ..found };
    // It comes first: what else went wrong is likely its consequence.
    session.results.lock().findings.insert(0, found);
}

/// The first lines of a node's log that tell of a refusal, one for each cause.
fn causes(log: &str) -> impl Iterator<Item = &str> {
    let mut seen = BTreeSet::new();
    let lines = log.lines().filter_map(|line| logged_by(REFUSALS, line));
    lines.filter(move |line| seen.insert(line.split(" server=").next())).take(CAUSES_MAX)
}

/// How often a node is asked whether it is ready.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The check for refused messages.
const READABLE: &str = "builds read each other's messages";
/// The `tracing` target of the runtime's lines about refusals, also in earlier releases.
const REFUSALS: &str = "regatta::actor::refusals";
/// How many of these lines are shown for each node.
const CAUSES_MAX: usize = 3;

#[cfg(test)]
mod tests {
    use regatta_node::history::Logs;

    use super::*;

    #[tokio::test]
    async fn the_causes_are_the_refusals_that_the_runtime_logs() {
        let logs = Logs::new(std::sync::Arc::default());
        logs.collect(|| {
            tracing::warn!("refused a connection");
            regatta::Runtime::new().note_refusal("call", "cart", &"unknown variant");
        });

        let log = &logs.texts()["harness"];
        assert!(
            matches!(Vec::from_iter(causes(log))[..], [only] if only.contains("unknown variant")),
            "{log}"
        );
    }
}
