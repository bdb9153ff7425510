//! The requests of one command: where they go, what they cost, and which nodes fail to answer.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use regatta::attach::{
    Attach, AttachError, Entry, EntryTable, ListEntries, ListPeers, Paged, Pages, Peer, Process, ProcessId,
    QueryKind, Request, Target,
};
use regatta::{NodeId, Pid};
use regatta_text::diagnostic::suggestion;
use tokio::sync::watch;

use super::response::{Cost, Failure, Response};
use super::table::Table;

/// Peers that are read from one node.
const PEERS_MAX: u32 = 10_000;
/// The pauses before a request that a node has limited is sent again.
const BACKOFF_MS: [u64; 3] = [100, 300, 1_000];

pub(crate) type Result<T = Response> = std::result::Result<T, Failure>;
/// Something of each node that has answered.
pub(crate) type ByNode<T> = BTreeMap<String, T>;

/// One command at work.
pub(crate) struct Inquiry {
    attach: Attach,
    /// The current node.
    pub(crate) node: String,
    pub(crate) nodes: Vec<NodeId>,
    interrupted: watch::Receiver<()>,
    cost: Mutex<Cost>,
    failures: Mutex<Vec<Failure>>,
}

impl Inquiry {
    pub(crate) fn new(attach: &Attach, node: &str, interrupted: watch::Receiver<()>) -> Self {
        let (cost, failures) = Default::default();
        Self {
            attach: attach.clone(),
            node: node.to_owned(),
            nodes: attach.nodes(),
            interrupted,
            cost,
            failures,
        }
    }

    pub(crate) fn finish(self, result: Result) -> Response {
        let mut failures = self.failures.into_inner();
        let response = result.map_err(|failure| failures.push(failure)).unwrap_or_default();
        failures.sort_by(|one, other| one.node.cmp(&other.node));
        failures.dedup();
        Response { failures, cost: self.cost.into_inner(), ..response }
    }

    /// Shows a table of problems. Without rows, it says `healthy` only as far as the nodes have answered.
    pub(crate) fn findings(&self, table: Table, healthy: &str) -> Response {
        if self.nodes.is_empty() {
            self.fail("all nodes have left; start one, or attach to another address".to_owned().into());
        }

        let if_empty = if self.answering().is_empty() {
            "no node could be checked".to_owned()
        } else if self.failures.lock().is_empty() {
            healthy.to_owned()
        } else {
            format!("{healthy}, but the check is incomplete")
        };
        Response { has_findings: !table.rows.is_empty(), ..Response::of(table, &if_empty) }
    }

    /// Notes that the result is incomplete.
    pub(crate) fn fail(&self, failure: Failure) {
        self.failures.lock().push(failure);
    }

    /// Returns `false` if the user has interrupted the command.
    pub(crate) async fn wait(&self, time: Duration) -> bool {
        tokio::time::timeout(time, self.interrupted.clone().changed()).await.is_err()
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.has_changed().unwrap_or(true)
    }

    pub(crate) async fn ask<R: Request>(&self, node: &str, request: &R) -> Result<R::Reply> {
        self.ask_with(node, request, false).await
    }

    pub(crate) async fn ask_with<R: Request>(
        &self,
        node: &str,
        request: &R,
        payloads: bool,
    ) -> Result<R::Reply> {
        self.exchange(node, request, payloads).await.map_err(|error| failure(node, &error, R::KIND, payloads))
    }

    /// Sends a request, again if the node limits it, and counts the cost.
    pub(crate) async fn exchange<R: Request>(
        &self,
        node: &str,
        request: &R,
        payloads: bool,
    ) -> std::result::Result<R::Reply, AttachError> {
        let attach = if payloads { self.attach.with_payloads() } else { self.attach.clone() };
        let mut pauses = BACKOFF_MS.into_iter().map(Duration::from_millis);
        let answer = loop {
            match (attach.ask(node, request).await, pauses.next()) {
                (Err(AttachError::Limited), Some(pause)) => tokio::time::sleep(pause).await,
                (answer, _) => break answer?,
            }
        };

        let mut cost = self.cost.lock();
        cost.answers += 1;
        cost.work = cost.work.saturating_add(answer.cost);
        cost.bytes += answer.bytes as u64;
        Ok(answer.reply)
    }

    /// Asks all nodes at once. A node that has failed is not asked again.
    pub(crate) async fn each<'a, T, F>(&'a self, ask: impl Fn(&'a str) -> F) -> ByNode<T>
    where
        F: Future<Output = Result<T>>,
    {
        let (nodes, mut replies) = (self.answering(), ByNode::new());
        let asked: Vec<F> = nodes.iter().copied().map(ask).collect();
        for (result, node) in join_all(asked).await.into_iter().zip(nodes) {
            match result {
                Ok(reply) => drop(replies.insert(node.to_owned(), reply)),
                Err(failure) => self.fail(failure),
            }
        }
        replies
    }

    pub(crate) async fn ask_all<R: Request>(&self, request: &R) -> ByNode<R::Reply> {
        self.each(|node| self.ask(node, request)).await
    }

    /// The nodes that have not failed.
    pub(crate) fn answering(&self) -> Vec<&str> {
        let failures = self.failures.lock();
        let names = self.nodes.iter().map(|node| node.name.as_str());
        names.filter(|name| !failures.iter().any(|failure| failure.node.as_deref() == Some(name))).collect()
    }

    /// As many pages as `rows_max` rows need, as one. An interrupt ends the list early.
    pub(crate) async fn list<R: Paged>(&self, node: &str, first: R, rows_max: u32) -> Result<R::Reply> {
        self.join_pages(node, Pages::new(first, rows_max), true).await
    }

    /// The same for a short list that is of use only as a whole.
    pub(crate) async fn list_whole<R: Paged>(&self, node: &str, first: R, rows_max: u32) -> Result<R::Reply> {
        self.join_pages(node, Pages::new(first, rows_max), false).await
    }

    async fn join_pages<R: Paged>(
        &self,
        node: &str,
        mut pages: Pages<R>,
        may_end_early: bool,
    ) -> Result<R::Reply> {
        while let Some(request) = pages.request() {
            pages.add(self.ask(node, request).await?);
            if may_end_early && self.is_interrupted() {
                break;
            }
        }
        Ok(pages.take())
    }

    pub(crate) async fn peers(&self, node: &str) -> Result<Vec<Peer>> {
        Ok(self.list_whole(node, ListPeers::default(), PEERS_MAX).await?.peers)
    }

    pub(crate) async fn all_peers(&self) -> ByNode<Vec<Peer>> {
        self.each(|node| self.peers(node)).await
    }

    /// Up to `max` entries, and whether there are more.
    pub(crate) async fn entries(
        &self,
        node: &str,
        table: EntryTable,
        prefix: &str,
        max: u32,
    ) -> Result<(Vec<Entry>, bool)> {
        let first =
            ListEntries { table: table.into(), prefix: prefix.to_owned(), max, ..ListEntries::default() };
        let page = self.list(node, first, max).await?;
        Ok((page.entries, page.more))
    }

    /// The node with this name, or else the current one.
    pub(crate) fn node_or_current(&self, name: Option<&String>) -> Result<&str> {
        name.map_or(Ok(&self.node), |name| Ok(self.member(name)?.name.as_str()))
    }

    fn member(&self, name: &str) -> Result<&NodeId> {
        let known = || suggestion(name, self.nodes.iter().map(|node| node.name.as_str()), "nodes");
        let found = self.nodes.iter().find(|node| node.name.as_str() == name);
        found.ok_or_else(|| format!("there is no node `{name}`; {}", known()).into())
    }

    pub(crate) fn node_of(&self, pid: ProcessId) -> Option<&str> {
        self.nodes
            .iter()
            .find(|node| node.incarnation.raw() == pid.incarnation)
            .map(|node| node.name.as_str())
    }

    /// `london#7`, or the whole pid if its node is no current member.
    pub(crate) fn pid(&self, pid: ProcessId) -> String {
        self.node_of(pid).map_or_else(|| Pid::from(pid).to_string(), |node| format!("{node}#{}", pid.serial))
    }

    /// `london#7 (cart)`
    pub(crate) fn title(&self, process: &Process) -> String {
        format!("{} ({})", self.pid(process.pid), name_of(process))
    }

    /// Finds the node of `NODE#SERIAL`, `<PID>`, `NAME@NODE`, a name of the current node, or a global name.
    /// An operator who lacks `attach:observe` cannot look names up, and must write a process on another node as
    /// `NAME@NODE`.
    pub(crate) async fn resolve(&self, text: &str) -> Result<(&str, Target)> {
        if let Ok(pid) = text.parse::<Pid>() {
            return Ok((self.node_of(pid.into()).unwrap_or(&self.node), pid.into()));
        }
        if let Some(qualified) = self.qualified(text) {
            if let Ok(Some(node)) = self.holder(qualified.0, EntryTable::GlobalNames, text).await {
                return Err(format!(
                    "`{text}` is also a global name; write `{text}@{node}` for that, or a full pid"
                )
                .into());
            }
            return Ok(qualified);
        }
        for table in [EntryTable::LocalNames, EntryTable::GlobalNames] {
            match self.holder(&self.node, table, text).await {
                Ok(Some(node)) => return Ok((node, text.into())),
                Ok(None) => {}
                // The command may need another right than this lookup.
                Err(AttachError::Denied) => return Ok((&self.node, text.into())),
                Err(error) => return Err(failure(&self.node, &error, ListEntries::KIND, false)),
            }
        }
        // A global name may not have reached the current node.
        let asked: Vec<_> = self
            .answering()
            .into_iter()
            .map(|node| self.holder(node, EntryTable::GlobalNames, text))
            .collect();
        if let Some(node) = join_all(asked).await.into_iter().flatten().flatten().next() {
            return Ok((node, text.into()));
        }

        // No process has the text as its name, so the node in it is the likely mistake.
        let after_name = text.rsplit_once('@').map(|(_, node)| node);
        if let Some(node) = after_name.or_else(|| Some(text.split_once('#')?.0)) {
            self.member(node)?;
        }
        Ok((&self.node, text.into()))
    }

    /// Reads `NAME@NODE` or `NODE#SERIAL`, if that node exists.
    fn qualified(&self, text: &str) -> Option<(&str, Target)> {
        if let Some((name, node)) = text.rsplit_once('@') {
            return Some((self.member(node).ok()?.name.as_str(), name.into()));
        }
        let (node, serial) = text.split_once('#')?;
        let node = self.member(node).ok()?;
        Some((node.name.as_str(), Pid::new(node.incarnation, serial.parse().ok()?).into()))
    }

    /// The node of the process that has a name, as `node` sees it.
    async fn holder(
        &self,
        node: &str,
        table: EntryTable,
        name: &str,
    ) -> std::result::Result<Option<&str>, AttachError> {
        let request = ListEntries {
            table: table.into(),
            prefix: name.to_owned(),
            exact: true,
            ..ListEntries::default()
        };
        let page = self.exchange(node, &request, false).await?;
        Ok(page.entries.first().and_then(|entry| self.node_of(*entry.processes.first()?)))
    }
}

/// Its first name, or else its label, or else the end of its initial call.
pub(crate) fn name_of(process: &Process) -> &str {
    let path = process.initial_call.split('<').next().unwrap_or_default();
    let function = path.rsplit("::").find(|part| !part.starts_with('{')).unwrap_or_default();
    process
        .names
        .first()
        .or(Some(&process.label).filter(|label| !label.is_empty()))
        .map_or(function, String::as_str)
}

/// Explains why a node has not answered a request of this kind.
pub(crate) fn failure(node: &str, error: &AttachError, kind: QueryKind, payloads: bool) -> Failure {
    let right = match kind {
        QueryKind::Trace | QueryKind::TraceRead => "attach:trace",
        QueryKind::Operate => "attach:operate",
        _ => "attach:observe",
    };
    let error = match error {
        AttachError::Denied if payloads => {
            format!("{error}; this needs the rights `{right}` and `attach:payload`")
        }
        AttachError::Denied => format!("{error}; this needs the right `{right}`"),
        AttachError::NoConnection => format!(
            "{error}; `nodes` shows whether it runs. Through a relay, this needs `attach:observe` there"
        ),
        AttachError::Timeout | AttachError::ConnectionLost | AttachError::BadReply
            if kind == QueryKind::Operate =>
        {
            format!("{error}; the operation may have happened")
        }
        _ => error.to_string(),
    };
    Failure { node: Some(node.to_owned()), error }
}
