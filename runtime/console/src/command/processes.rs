//! `ps`, `info`, `mailbox` and `tree`.

use std::time::Duration;

use clap::{Args, ValueEnum, value_parser};
use regatta::Pid;
use regatta::attach::{
    Activity, Inspect, Inspection, ListProcesses, ListTree, PendingCall, ProcessId, ProcessOrder, TreePage,
    TreeRow,
};
use regatta_text::plural;
use regatta_text::units::duration;

use crate::inquiry::{Inquiry, Result, name_of};
use crate::payload;
use crate::response::Response;
use crate::table::Value::{self, Bytes, Nanos};
use crate::table::{Table, row};

const ACTIVITIES: [Activity; 4] =
    [Activity::Waiting, Activity::Running, Activity::Calling, Activity::Suspended];

#[derive(Debug, Clone, Args)]
pub struct Limit {
    /// Show at most N rows.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u32).range(1..))]
    pub(super) limit: u32,
}

/// List a node's processes.
#[derive(Debug, Clone, Args)]
pub struct Ps {
    /// The node [default: the current one].
    node: Option<String>,
    /// Show the highest values of this column first.
    #[arg(long, value_name = "COLUMN", default_value = "age")]
    sort: Sort,
    /// Only processes whose name, label or initial call contains TEXT.
    #[arg(long, value_name = "TEXT")]
    filter: Option<String>,
    /// Only processes with this status.
    #[arg(long, value_parser = ACTIVITIES.map(Activity::as_str))]
    status: Option<String>,
    /// Wait, and count only the messages of that time. Shows one page: about 300 rows at most.
    #[arg(long, value_name = "TIME", value_parser = duration)]
    window: Option<Duration>,
    #[command(flatten)]
    limit: Limit,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Sort {
    Mailbox,
    #[default]
    Messages,
    Memory,
    Age,
}

impl Sort {
    /// Its value of `--sort`.
    #[cfg(feature = "top")]
    pub(crate) fn name(self) -> String {
        self.to_possible_value().expect("no variant is skipped").get_name().to_owned()
    }

    pub(crate) const fn order(self) -> ProcessOrder {
        match self {
            Self::Mailbox => ProcessOrder::Mailbox,
            Self::Messages => ProcessOrder::Messages,
            Self::Memory => ProcessOrder::Memory,
            Self::Age => ProcessOrder::Age,
        }
    }
}

impl Ps {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let node = inquiry.node_or_current(self.node.as_ref())?;
        if let Some(window) = self.window {
            inquiry.ask(node, &ListProcesses { window: true, ..ListProcesses::default() }).await?;
            inquiry.wait(window).await;
        }
        let request = ListProcesses {
            order: self.sort.order().into(),
            filter: self.filter.clone().unwrap_or_default(),
            status: self.status.clone().unwrap_or_default(),
            after: None,
            max: self.limit.limit,
            window: self.window.is_some(),
        };
        let page = inquiry.list(node, request, self.limit.limit).await?;
        if self.window.is_some() && page.window_ns.is_none() {
            return Err("the node has dropped the window for those of other clients; try again"
                .to_owned()
                .into());
        }

        let mut table = Table::default();
        for process in &page.processes {
            row!(
                table,
                pid = inquiry.pid(process.pid),
                name = name_of(process),
                status = process.status.clone(),
                mailbox = process.mailbox,
                messages = process.messages,
                memory_bytes = Bytes(process.memory_bytes),
                age_ns = Nanos(process.age_ns),
            );
        }
        let mut response = Response::of(table, "no processes").with_more(page.next.is_some());
        response.summary.extend([("processes", page.total.into()), ("window_ns", page.window_ns.into())]);
        Ok(response)
    }
}

pub(crate) async fn info(inquiry: &Inquiry, process: &str) -> Result {
    let (node, target) = inquiry.resolve(process).await?;
    let Inspection { process, parent, trap_exit, links, monitors, monitored_by, groups, more, .. } =
        inquiry.ask(node, &Inspect { target, mailbox_max: 0 }).await?;
    let pids = |pids: Vec<ProcessId>| Value::List(pids.into_iter().map(|pid| inquiry.pid(pid)).collect());
    let mut table = Table::default();
    row!(
        table,
        pid = inquiry.pid(process.pid),
        full_pid = Pid::from(process.pid).to_string(),
        names = Value::List(process.names),
        label = process.label,
        initial_call = process.initial_call,
        status = process.status,
        waits_for = process.call.as_ref().map(|call| callee(inquiry, call)),
        waited_ns = process.call.map(|call| Nanos(call.waited_ns)),
        mailbox = process.mailbox,
        oldest_message_ns = (process.mailbox > 0).then_some(Nanos(process.oldest_ns)),
        messages = process.messages,
        memory_bytes = Bytes(process.memory_bytes),
        age_ns = Nanos(process.age_ns),
        parent = parent.map(|pid| inquiry.pid(pid)),
        traps_exits = if trap_exit { "yes" } else { "no" },
        links = pids(links),
        monitors = pids(monitors),
        monitored_by = pids(monitored_by),
        groups = Value::List(groups),
    );
    let mut lines = table.record();
    lines.extend(more.then(|| "(only the first 16 of each list are shown)".to_owned()));
    Ok(Response { lines, table, summary: [("more", more.into())].into(), ..Response::default() })
}

/// The server of a call, as commands accept it.
pub(super) fn callee(inquiry: &Inquiry, call: &PendingCall) -> String {
    match inquiry.node_of(call.to) {
        Some(node) if !call.name.is_empty() => format!("{}@{node}", call.name),
        _ => inquiry.pid(call.to),
    }
}

/// The list can have gaps, because a process takes messages from its mailbox in batches. While a batch waits to be
/// handled, only its sampled messages are listed. Calls, exit signals and `Down` messages always show their sender.
pub(crate) async fn mailbox(inquiry: &Inquiry, process: &str, mailbox_max: u32, payloads: bool) -> Result {
    let (node, target) = inquiry.resolve(process).await?;
    let Inspection { process, mailbox, .. } =
        inquiry.ask_with(node, &Inspect { target, mailbox_max }, payloads).await?;
    let mut table = Table::default();
    for entry in &mailbox {
        row!(
            table,
            position = entry.position,
            kind = entry.kind().as_str(),
            from = entry.from.map(|pid| inquiry.pid(pid)),
            size_bytes = Bytes(entry.bytes),
            age_at_least_ns = Nanos(entry.waited_ns),
            payload = payload::show(entry.kind(), &entry.payload),
        );
    }
    let if_empty = if process.mailbox == 0 {
        "the mailbox is empty"
    } else {
        "the process has fetched its messages, which hides them"
    };
    let mut response = Response::of(table, if_empty);
    if process.mailbox > mailbox.len() as u64 {
        response.lines.push(format!("{} of {} shown", mailbox.len(), plural(process.mailbox, "message")));
    }
    response.summary.insert("mailbox", process.mailbox.into());
    Ok(response)
}

pub(super) async fn tree(inquiry: &Inquiry, node: Option<&String>, limit: u32) -> Result {
    let node = inquiry.node_or_current(node)?;
    let first = ListTree { restarts_min: 0, skip: 0, max: limit };
    let TreePage { rows, more } = inquiry.list(node, first, limit).await?;

    let mut table = Table::default();
    for row in &rows {
        row!(
            table,
            depth = u64::from(row.depth),
            child = row.id.clone(),
            pid = row.pid.map(|pid| inquiry.pid(pid)),
            state = row.state.clone(),
            restarts = row.restarts,
            since_restart_ns = row.since_restart_ns.map(Nanos),
        );
    }
    // For people, the depth is drawn.
    let mut drawn = Table { keys: table.keys.get(1..).unwrap_or_default(), rows: Vec::new() };
    for (at, cells) in table.rows.iter().enumerate() {
        drawn.rows.push([&[(branches(&rows[at..]) + &rows[at].id).into()], &cells[2..]].concat());
    }
    Ok(Response { table, ..Response::of(drawn, "no supervisors") }.with_more(more))
}

/// The lines in front of the first of these rows.
fn branches(rows: &[TreeRow]) -> String {
    let depth = rows[0].depth.min(64);
    let branch = |level| {
        let goes_on = rows[1..].iter().find(|row| row.depth <= level).is_some_and(|row| row.depth == level);
        [["   ", "│  "], ["└─ ", "├─ "]][usize::from(level == depth)][usize::from(goes_on)]
    };
    (1..=depth).map(branch).collect()
}
