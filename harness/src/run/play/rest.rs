//! Lets the service come to rest, for the checkers that need that: audits, and `finished`.

use std::time::Duration;

use futures_util::future::join_all;
use regatta_node::behaviour::audit_kind;
use regatta_node::history::{BEGUN, DONE, EventKind, FINISHED, History, check_finished};
use regatta_node::world::NodeCommand;
use regatta_scenario::model::{Build, Rule};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::runner::ScenarioRunner;

/// How long the service may take to finish what it has begun.
const REST_WITHIN: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// An audit reads key after key, and may pass once by chance while work is under way.
const PASSES_MIN: u32 = 2;

/// How often an audit has passed since its last error.
#[derive(Clone, Default)]
struct Streak {
    passes: u32,
    last_error: Option<String>,
}

impl Streak {
    fn add(&mut self, result: Result<(), String>) {
        match result {
            Ok(()) => self.passes += 1,
            Err(error) => *self = Self { passes: 0, last_error: Some(error) },
        }
    }

    fn result(&self) -> Result<(), &str> {
        let error = self.last_error.as_deref().unwrap_or("the audit has not returned in time");
        if self.passes >= PASSES_MIN { Ok(()) } else { Err(error) }
    }
}

impl ScenarioRunner {
    /// Stops the clients and the fault points, and waits until those checkers are content. Records the result of each audit.
    pub(super) async fn rest(&self) {
        let session = &self.session;
        let checkers = session.scenario.expectations.iter().filter_map(|it| match &it.rule {
            Rule::History(name) => Some(name.as_str()),
            _ => None,
        });
        let is_audit = |name: &&str| session.options.behaviours.audits.contains_key(*name);
        let audits: Vec<&str> = checkers.clone().filter(is_audit).collect();
        let awaits_work = checkers.clone().any(|name| name == FINISHED);
        if audits.is_empty() && !awaits_work {
            return;
        }

        let mut streaks = vec![Streak::default(); audits.len()];
        let settles = async {
            // The command fails only on a node that has ended.
            join_all(self.unpaused_nodes().map(|node| node.ask::<()>(NodeCommand::Rest))).await;
            // An audit makes many calls, and would hardly ever get through. If a node has not heard of this, the audit tells.
            let _unreached = self.injector.end_fault_points().await;

            let mut looks_without_work = 0;
            while looks_without_work < PASSES_MIN || streaks.iter().any(|streak| streak.result().is_err()) {
                sleep(LOOK_EVERY).await;
                for (name, streak) in audits.iter().zip(&mut streaks) {
                    streak.add(self.audit(name).await);
                }
                let has_work = awaits_work && !self.is_work_finished();
                looks_without_work = if has_work { 0 } else { looks_without_work + 1 };
            }
        };
        let factor = session.cluster.context().settings.time_factor;
        let _judged_by_checkers = timeout(REST_WITHIN * factor, settles).await;

        for (name, streak) in audits.into_iter().zip(streaks) {
            let result = streak.result();
            let node = String::new();
            let label = name.to_owned();
            session.record(EventKind::Recorded { node, label, kind: audit_kind(name), value: json!(result) });
        }
    }

    async fn audit(&self, name: &str) -> Result<(), String> {
        let cluster = &self.session.cluster;
        // An audit may call the cluster, and may be missing in the previous build.
        let is_apart = |name: &str| self.session.scenario.node(name).is_some_and(|node| !node.cluster);
        let nodes = self.unpaused_nodes();
        let node =
            nodes.min_by_key(|node| (cluster.build(&node.name) == Build::Previous, is_apart(&node.name)));
        let asked = node.ok_or("no node runs")?.ask(NodeCommand::Audit { name: name.to_owned() });
        asked.await.map_err(|error| error.to_string())?
    }

    fn is_work_finished(&self) -> bool {
        let is_work = |kind: &EventKind| matches!(kind, EventKind::Recorded { kind, .. } if kind == BEGUN || kind == DONE);
        let events = self.session.shared.recorder.select(&|event| is_work(&event.kind));
        check_finished(&History { events, ..History::default() }).is_ok()
    }
}
