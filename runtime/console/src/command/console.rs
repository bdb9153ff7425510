//! Carries out commands.

use futures_util::future::BoxFuture;
use regatta::attach::{Attach, EntryTable};
use tokio::sync::watch;

use super::entity::Key;
use super::syntax::{Command, Further};
use super::{check, deadlocks, diff, entries, nodes, processes};
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;

/// Names of each kind that are offered as completions.
const COMPLETIONS_MAX: u32 = 200;

/// Carries out commands on a cluster.
#[derive(Debug, Clone)]
pub struct Console {
    /// The way to the nodes.
    pub attach: Attach,
    /// The node that commands refer to unless they name another.
    pub node: String,
    interrupts: watch::Sender<()>,
}

impl Console {
    /// A console whose current node is `node`.
    #[must_use]
    pub fn new(attach: Attach, node: &str) -> Self {
        Self { attach, node: node.to_owned(), interrupts: watch::Sender::default() }
    }

    /// Carries out a command.
    pub fn run<'a>(&'a mut self, command: &'a Command) -> BoxFuture<'a, Response> {
        Box::pin(async move {
            let inquiry = self.inquiry();
            let result = self.dispatch(&inquiry, command).await;
            inquiry.finish(result)
        })
    }

    /// Ends the waits of the commands that this console and its clones carry out. They show what they have so far.
    pub fn interrupt(&self) {
        self.interrupts.send_replace(());
    }

    /// Names of nodes, and those of processes, groups and factories that start with `prefix`.
    #[must_use]
    pub fn names<'a>(&'a self, prefix: &'a str) -> BoxFuture<'a, Vec<String>> {
        Box::pin(async move {
            let inquiry = self.inquiry();
            let mut names: Vec<String> = inquiry.nodes.iter().map(|node| node.name.to_string()).collect();
            for table in
                [EntryTable::GlobalNames, EntryTable::LocalNames, EntryTable::Groups, EntryTable::Factories]
            {
                let Ok((entries, _)) = inquiry.entries(&self.node, table, prefix, COMPLETIONS_MAX).await
                else {
                    break;
                };
                names.extend(entries.into_iter().map(|entry| entry.name));
            }
            names
        })
    }

    pub(crate) fn inquiry(&self) -> Inquiry {
        Inquiry::new(&self.attach, &self.node, self.interrupts.subscribe())
    }

    async fn dispatch(&mut self, inquiry: &Inquiry, command: &Command) -> Result {
        match command {
            Command::Check { window } => Ok(check::run(inquiry, *window).await),
            Command::Nodes => Ok(nodes::list(inquiry).await),
            Command::Connections { node, window } => {
                nodes::connections(inquiry, node.as_ref(), *window).await
            }
            Command::WhyDown { node } => nodes::why_down(inquiry, node).await,
            Command::Ps(ps) => ps.run(inquiry).await,
            Command::Info { process } => match processes::info(inquiry, process).await {
                Err(failure) => {
                    Key::hosted(inquiry, process).await.ok_or(failure)?.show(inquiry, false).await
                }
                found => found,
            },
            Command::Tree { node, limit } => processes::tree(inquiry, node.as_ref(), limit.limit).await,
            Command::Names { selection, local } => entries::names(inquiry, selection, *local).await,
            Command::Groups { selection } => entries::groups(inquiry, selection).await,
            Command::Trace(trace) => trace.run(inquiry).await,
            Command::Mailbox { process, limit, payloads } => {
                processes::mailbox(inquiry, process, limit.limit, *payloads).await
            }
            Command::Deadlocks => Ok(deadlocks::run(inquiry).await),
            Command::Diff { limit } => Ok(diff::run(inquiry, limit.limit).await),
            Command::Operate(Further::Operation(operation)) => operation.run(inquiry).await,
            Command::Operate(Further::Forget(forget)) => forget.run(inquiry).await,
            Command::Operate(Further::Entity(command)) => command.run(inquiry).await,
            Command::Use { node } => {
                self.node = inquiry.node_or_current(Some(node))?.to_owned();
                Ok(Response::default())
            }
        }
    }
}
