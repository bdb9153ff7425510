//! The commands of `regatta attach` on the nodes of a run.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use regatta::NodeId;
use regatta::attach::{Attach, AttachError, Exchange, Query, Transport};
use regatta_console::{Command, Console};
use regatta_node::world::{NodeCommand, NodeHandle};
use tokio::time::{Instant, sleep, timeout};

use crate::run::session::{Session, StepError};

const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Reaches each node through its agent, so that neither faults nor ACLs are in the way.
struct Agents(Arc<Session>);

impl Transport for Agents {
    fn nodes(&self) -> Vec<NodeId> {
        let id = |node: NodeHandle| {
            Some(NodeId { name: node.name.parse().ok()?, incarnation: node.control_pid.incarnation() })
        };
        self.0.cluster.nodes().into_iter().filter_map(id).collect()
    }

    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a> {
        Box::pin(async move {
            let node = self.0.cluster.unpaused(node).map_err(|error| AttachError::Refused(error.message))?;
            let answer = timeout(ANSWER_WITHIN, node.ask(NodeCommand::Query(query))).await;
            answer.map_err(|_| AttachError::Timeout)?.map_err(|error| AttachError::Refused(error.message))
        })
    }
}

impl fmt::Debug for Agents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Agents")
    }
}

pub(super) fn console(session: &Arc<Session>, node: &str) -> Console {
    Console::new(Attach::new(Agents(session.clone())), node)
}

/// Runs a command until its output has every expected text, or without those until it has a complete answer. One that
/// changes something runs once. Returns its rows.
pub(super) async fn run(
    mut console: Console,
    line: &str,
    expect: &[String],
    within: Duration,
) -> Result<serde_json::Value, StepError> {
    let (command, begun) = (Command::parse(line)?, Instant::now());
    loop {
        let response = console.run(&command).await;
        let output = response.to_string();
        // The widths of columns do not count.
        let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
        let message = match expect.iter().find(|text| !words.contains(*text)) {
            Some(text) => format!("the output of `{line}` lacks {text:?}"),
            None if expect.is_empty() && !response.failures.is_empty() => format!("`{line}` has failed"),
            None => return Ok(response.json()["rows"].take()),
        };
        if command.changes_nodes() || begun.elapsed() >= within {
            return Err(StepError { values: Some(output), ..message.into() });
        }
        sleep(RETRY_PAUSE).await;
    }
}
