//! Asks the nodes for what is shown, and compares it with the last refresh.

use regatta::Pid;
use regatta::attach::{GetHealth, GetStatus, ListProcesses, Peer, Process, ProcessId, Status};

use crate::command::Console;
use crate::command::entity::busiest;
use crate::command::nodes::{add_entities, connection_table, per_second};
use crate::command::processes::{Sort, info, mailbox};
use crate::inquiry::{ByNode, Inquiry, Result, name_of};
use crate::response::Response;
use crate::table::Value::{Bytes, Nanos};
use crate::table::{Table, end_of, one_line, row, shortened};

/// Characters of a name, so that the numbers fit into 80 columns.
const NAME_WIDTH: usize = 20;
const WITH_ENTITIES: &[&str] = &[
    "node",
    "status",
    "processes",
    "change",
    "received_per_s",
    "drops_per_s",
    "uptime_ns",
    "shards",
    "entities",
];

/// The lower part of the screen.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) enum Pane {
    #[default]
    Processes,
    Connections,
    Keys,
    Process(ProcessId),
}

/// What the user wants to see.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Focus {
    pub(super) node: String,
    pub(super) pane: Pane,
    pub(super) sort: Sort,
    pub(super) filter: String,
    /// How many processes fit on the screen.
    pub(super) rows: u32,
}

/// One refresh.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    pub(super) focus: Focus,
    pub(super) node_names: Vec<String>,
    pub(super) nodes: Table,
    /// The pane, with the cost and failures of the whole refresh.
    pub(super) response: Response,
    pub(super) processes: Vec<Process>,
    pub(super) peers: Vec<Peer>,
    statuses: ByNode<Status>,
}

impl Sample {
    pub(super) async fn next(self, console: &Console, focus: Focus) -> Self {
        let inquiry = console.inquiry();
        let node_names = inquiry.nodes.iter().map(|node| node.name.to_string()).collect();
        let mut next =
            Self { focus, node_names, statuses: inquiry.ask_all(&GetStatus {}).await, ..Self::default() };
        next.nodes = next.node_table(&self);
        add_entities(&mut next.nodes, &inquiry, &inquiry.ask_all(&GetHealth {}).await, WITH_ENTITIES);
        let pane = next.pane(&inquiry, &self).await;
        Self { response: inquiry.finish(pane), ..next }
    }

    pub(super) fn has_entities(&self) -> bool {
        self.nodes.keys == WITH_ENTITIES
    }

    fn node_table(&self, last: &Self) -> Table {
        let mut table = Table::default();
        for node in &self.node_names {
            let now = self.statuses.get(node);
            let both = now.zip(last.statuses.get(node));
            let rate = |count: fn(&Status) -> u64| {
                let (now, then) = both?;
                Some(per_second(
                    count(now).checked_sub(count(then))?,
                    now.uptime_ns.checked_sub(then.uptime_ns)?,
                ))
            };
            row!(
                table,
                node = end_of(node, NAME_WIDTH),
                status = now.map_or("no answer", |now| if now.draining { "draining" } else { "up" }),
                processes = now.map(|now| now.processes),
                change = change(both.map(|(now, then)| (now.processes, then.processes))),
                received_per_s = rate(|status| status.signals_received),
                drops_per_s =
                    rate(|status| status.drops.iter().fold(0, |sum, drops| drops.value.saturating_add(sum))),
                uptime_ns = now.map(|now| Nanos(now.uptime_ns)),
            );
        }
        table
    }

    async fn pane(&mut self, inquiry: &Inquiry, last: &Self) -> Result {
        match self.focus.pane {
            Pane::Processes => self.process_table(inquiry, last).await,
            Pane::Connections => {
                self.peers = inquiry.peers(&self.focus.node).await?;
                let before = if last.focus.node == self.focus.node { &last.peers[..] } else { &[] };
                let health = inquiry.ask(&self.focus.node, &GetHealth {}).await?;
                Ok(Response::of(connection_table(before, &self.peers, &health), "no peers"))
            }
            Pane::Keys => busiest(inquiry, &self.focus.node).await,
            Pane::Process(pid) => {
                let pid = Pid::from(pid).to_string();
                let mut details = info(inquiry, &pid).await?;
                details.lines.push(String::new());
                details.lines.extend(mailbox(inquiry, &pid, self.focus.rows, false).await?.lines);
                Ok(details)
            }
        }
    }

    async fn process_table(&mut self, inquiry: &Inquiry, last: &Self) -> Result {
        let Focus { node, sort, filter, rows, .. } = self.focus.clone();
        let request = ListProcesses {
            order: sort.order().into(),
            filter,
            max: rows,
            window: true,
            ..ListProcesses::default()
        };
        let (page, mut table) = (inquiry.ask(&node, &request).await?, Table::default());
        for process in &page.processes {
            let then = last.processes.iter().find(|then| then.pid == process.pid);
            row!(
                table,
                pid = format!("#{}", process.pid.serial),
                name = shortened(&one_line(name_of(process)), NAME_WIDTH),
                status = process.status.clone(),
                mailbox = process.mailbox,
                change = change(then.map(|then| (process.mailbox, then.mailbox))),
                messages_per_s = page.window_ns.map(|window| per_second(process.messages, window)),
                memory_bytes = Bytes(process.memory_bytes),
            );
        }
        self.processes = page.processes;
        Ok(Response::of(table, "no processes"))
    }
}

/// The difference between now and then, with its sign. Empty if there is none.
fn change(values: Option<(u64, u64)>) -> String {
    let changed = values.filter(|(now, then)| now != then);
    changed.map(|(now, then)| format!("{:+}", i128::from(now) - i128::from(then))).unwrap_or_default()
}
