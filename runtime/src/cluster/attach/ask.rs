//! Sends queries over the node's connections.

use std::io;

use prost::Message;
use regatta_proto::engine::MemberStatus;
use regatta_proto::host::{CallError, CallOutcome};
use regatta_proto::id::{NodeId, Pid};
use regatta_proto::limits::CONTROL_FRAME_BYTES_MAX;
use regatta_proto::wire::query::{Query, QueryReplyKind};

use crate::attach::{
    Attach, AttachError, Exchange, GetStatus, ListProcesses, Listing, LocalNode, Pages, Transport,
};
use crate::cluster::node::ClusterNode;
use crate::cluster::trust::IdentitySummary;

/// Bounds a list of all processes, which a hostile peer would never end.
const PROCESSES_MAX: u32 = 2_000_000;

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
    /// Inspects the cluster with this node's rights. Requests to the node itself need no right. The result is a handle
    /// of the node, and keeps it running.
    #[must_use]
    pub fn attach(&self) -> Attach {
        Attach::new(self.clone())
    }

    /// Lets `regatta attach` of the same user find this node by its name.
    ///
    /// # Errors
    /// The [state folder](crate::attach::state_dir) cannot be written, or the node has shut down.
    pub fn list_locally(&self) -> io::Result<Listing> {
        LocalNode { name: self.id().name.clone(), addr: self.local_addr()?, identity: None }.list()
    }

    /// The pids of all processes on a peer, in the order in which they were spawned.
    /// This needs the right `attach:observe` there.
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_pids(&self, to_node: &str) -> Result<Vec<Pid>, AttachError> {
        Ok(self.remote_processes(to_node).await?.into_iter().map(|process| process.pid).collect())
    }

    /// All processes on a peer, with their labels, names and mailbox sizes. Those that start or end during the call may
    /// be missing.
    /// This needs the right `attach:observe` there.
    ///
    /// # Errors
    /// [`AttachError`]; `BadReply` for more than 2,000,000 processes or 8,192 pages. Read those with
    /// [`ListProcesses`].
    pub async fn remote_processes(&self, to_node: &str) -> Result<Vec<RemoteProcess>, AttachError> {
        let attach = self.attach();
        let mut pages = Pages::new(ListProcesses { max: PROCESSES_MAX, ..Default::default() }, PROCESSES_MAX);
        let mut all = Vec::new();
        while let Some(request) = pages.request() {
            pages.add(attach.ask(to_node, request).await?.reply);
            // Page by page, because a row is much larger than what is kept of it.
            let page = pages.take();
            all.extend(page.processes.into_iter().map(|row| RemoteProcess {
                pid: row.pid.into(),
                label: row.label,
                names: row.names,
                mailbox: row.mailbox,
            }));
            if page.next.is_none() {
                return Ok(all);
            }
        }
        Err(AttachError::BadReply)
    }

    /// The identity that a peer uses now. Compare it with [`Identity::summary`](crate::Identity::summary) to
    /// see whether the peer has loaded new files.
    /// This needs the right `attach:observe` there.
    ///
    /// # Errors
    /// [`AttachError`].
    pub async fn remote_identity(&self, to_node: &str) -> Result<IdentitySummary, AttachError> {
        let status = self.attach().ask(to_node, &GetStatus {}).await?.reply;
        IdentitySummary::from_status(status).map_err(|_| AttachError::BadReply)
    }
}

impl Transport for ClusterNode {
    fn nodes(&self) -> Vec<NodeId> {
        let members = self.members().into_iter().filter(|member| member.status != MemberStatus::Left);
        let mut nodes: Vec<NodeId> = members.map(|member| member.id).collect();
        if !self.id().is_client() {
            nodes.insert(nodes.partition_point(|other| other < self.id()), self.id().clone());
        }
        nodes
    }

    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a> {
        Box::pin(async move {
            let (core, bytes, max) = (self.core(), query.encoded_len(), CONTROL_FRAME_BYTES_MAX);
            if bytes > max {
                return Err(AttachError::TooLarge { bytes, max });
            }
            if node == self.name() {
                return core.answer_own(&query).await.map_err(AttachError::Refused);
            }
            let peer =
                core.reach_within(node, core.awaited.call_timeout).await.ok_or(AttachError::NoConnection)?;
            let call = core.awaited.number();
            let outcome = core.begin_call(call)?;
            core.with_engine(|now, engine, host| {
                engine.query(now, peer.connection, call, &query, core.awaited.call_timeout, host);
            });
            let CallOutcome::Queried(reply) = outcome.await.unwrap_or(Err(CallError::ConnectionLost))? else {
                return Err(AttachError::BadReply);
            };
            match reply.kind {
                Some(QueryReplyKind::Answer(answer)) => Ok(answer),
                Some(QueryReplyKind::Denied(denied)) if denied.limited => Err(AttachError::Limited),
                Some(QueryReplyKind::Denied(_)) => Err(AttachError::Denied),
                _ => Err(AttachError::BadReply),
            }
        })
    }
}
