//! Asks another node about itself: its processes, page by page, and its identity.

use regatta_proto::host::{CallError, CallOutcome};
use regatta_proto::id::{Incarnation, Pid};
use regatta_proto::wire::control::{
    IdentityRequest, ListProcesses, ProcessPage, ProcessRow, Query, QueryKind, QueryReply, QueryReplyKind,
};

use super::core::Core;
use super::error::AttachError;
use super::node::ClusterNode;
use super::trust::IdentitySummary;
use crate::actor::ProcessInfo;

/// Rows per request.
const PAGE_ROWS: u32 = 1_000;
/// Bytes of rows after which a reply ends. The rest follows with the next request.
const PAGE_BYTES: usize = 32 * 1024;

/// A process of another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoteProcess {
    /// Its pid, which can be sent to, linked and monitored like a local one.
    pub pid: Pid,
    /// Its label. Empty if it has none.
    pub label: String,
    /// The names under which it is registered on its node, at most 16.
    pub names: Vec<String>,
    /// The number of messages in its mailbox.
    pub mailbox: u64,
}

impl ClusterNode {
    /// The pids of all processes on a peer, in the order in which they were spawned.
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_pids(&self, to_node: &str) -> Result<Vec<Pid>, AttachError> {
        let processes = self.core().remote_processes(to_node).await?;
        Ok(processes.into_iter().map(|process| process.pid).collect())
    }

    /// All processes on a peer, with their labels, names and mailbox sizes.
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_processes(&self, to_node: &str) -> Result<Vec<RemoteProcess>, AttachError> {
        self.core().remote_processes(to_node).await
    }

    /// The identity that a peer uses now. Compare it with [`Identity::summary`](crate::Identity::summary) to
    /// see whether the peer has loaded new files.
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_identity(&self, to_node: &str) -> Result<IdentitySummary, AttachError> {
        let query = Query { kind: Some(QueryKind::Identity(IdentityRequest {})) };
        let (_, reply) = self.core().ask(to_node, query).await?;
        let Some(QueryReplyKind::Identity(reply)) = reply.kind else { return Err(AttachError::BadReply) };
        IdentitySummary::from_reply(reply).map_err(|_| AttachError::BadReply)
    }
}

impl Core {
    /// All processes of a node, by ascending serial. Those that start or end during the call may be missing.
    pub(crate) async fn remote_processes(&self, node: &str) -> Result<Vec<RemoteProcess>, AttachError> {
        let mut all = Vec::new();
        let mut after = 0;
        loop {
            let ask = QueryKind::ListProcesses(ListProcesses { after, max: PAGE_ROWS });
            let (incarnation, answer) = self.ask(node, Query { kind: Some(ask) }).await?;
            let Some(QueryReplyKind::Processes(ProcessPage { rows, more })) = answer.kind else {
                return Err(AttachError::BadReply);
            };
            let last = rows.last().map(|row| row.serial);
            all.extend(rows.into_iter().map(|row| RemoteProcess {
                pid: Pid::new(incarnation, row.serial),
                label: row.label,
                names: row.names,
                mailbox: row.mailbox,
            }));
            match last.filter(|last| more && *last > after) {
                Some(last) => after = last,
                None => return Ok(all),
            }
        }
    }

    async fn ask(&self, node: &str, query: Query) -> Result<(Incarnation, QueryReply), AttachError> {
        let peer = self.reach_within(node, self.call_timeout).await.ok_or(AttachError::NoConnection)?;
        let call = self.number();
        let outcome = self.begin_call(call)?;
        self.with_engine(|now, engine, host| {
            engine.query(now, peer.connection, call, &query, self.call_timeout, host);
        });
        match outcome.await.unwrap_or(Err(CallError::ConnectionLost))? {
            CallOutcome::Queried(QueryReply { kind: Some(QueryReplyKind::Denied(denied)) }) => {
                Err(if denied.limited { AttachError::Limited } else { AttachError::Denied })
            }
            CallOutcome::Queried(answer) => Ok((peer.peer.incarnation, answer)),
            CallOutcome::Spawned(_) | CallOutcome::Delivery(_) => Err(AttachError::BadReply),
        }
    }

    /// Answers a peer's query.
    pub(crate) fn answer_to(&self, query: &Query) -> QueryReply {
        let reply = match &query.kind {
            Some(QueryKind::ListProcesses(list)) => QueryReplyKind::Processes(self.page(list)),
            Some(QueryKind::Identity(_)) => QueryReplyKind::Identity(self.identity().reply()),
            None => QueryReplyKind::Refused("this node does not know the request".to_owned()),
        };
        QueryReply { kind: Some(reply) }
    }

    fn page(&self, list: &ListProcesses) -> ProcessPage {
        let max = list.max.clamp(1, PAGE_ROWS) as usize;
        let infos = self.runtime.process_infos(list.after, max);
        let asked = infos.len();
        let mut rows: Vec<ProcessRow> = Vec::with_capacity(asked);
        let mut bytes = 0;
        for info in infos {
            let row = row(info);
            bytes += row.label.len() + row.names.iter().map(String::len).sum::<usize>() + 32;
            if bytes > PAGE_BYTES && !rows.is_empty() {
                return ProcessPage { rows, more: true };
            }
            rows.push(row);
        }
        ProcessPage { rows, more: asked == max }
    }
}

fn row(info: ProcessInfo) -> ProcessRow {
    // A process may have more names than fit into a frame. The first ones suffice to recognise it.
    let names = info.names.iter().take(16).map(ToString::to_string).collect();
    let label = info.label.map(|label| label.to_string()).unwrap_or_default();
    ProcessRow { serial: info.pid.serial(), label, names, mailbox: info.mailbox_depth }
}
