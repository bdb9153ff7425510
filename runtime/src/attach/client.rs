//! Sends requests to nodes.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use prost::Message;
use regatta_proto::id::NodeId;
use regatta_proto::wire::query::{Query, QueryAnswer};

use super::error::AttachError;
use super::request::{Request, VERSION};

/// The result of [`Transport::exchange`].
pub type Exchange<'a> = Pin<Box<dyn Future<Output = Result<QueryAnswer, AttachError>> + Send + 'a>>;

/// Carries queries to nodes. A [`ClusterNode`](crate::ClusterNode) does so over its connections.
pub trait Transport: Send + Sync + fmt::Debug {
    /// The members of the cluster that have not left it, sorted by name.
    fn nodes(&self) -> Vec<NodeId>;

    /// Sends a query to a node, and waits for the answer for a bounded time.
    fn exchange<'a>(&'a self, node: &'a str, query: Query) -> Exchange<'a>;
}

/// A node's reply, and what it has cost.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer<T> {
    /// The reply.
    pub reply: T,
    /// How long one thread of the node worked on it.
    pub cost: Duration,
    /// Its encoded size.
    pub bytes: usize,
}

/// Sends requests to the nodes of a cluster. Get one from [`ClusterClient::attach`](crate::ClusterClient::attach).
#[derive(Debug, Clone)]
pub struct Attach {
    transport: Arc<dyn Transport>,
    payloads: bool,
}

impl Attach {
    /// Uses a transport of your own.
    #[doc(hidden)]
    pub fn new(transport: impl Transport + 'static) -> Self {
        Self { transport: Arc::new(transport), payloads: false }
    }

    /// A copy that asks for the payloads of messages. Its requests also need `attach:payload`, and are audited.
    #[must_use]
    pub fn with_payloads(&self) -> Self {
        Self { payloads: true, ..self.clone() }
    }

    /// The members of the cluster that have not left it, sorted by name.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        self.transport.nodes()
    }

    /// Sends a request to a node.
    ///
    /// # Errors
    /// [`AttachError`], at the latest [`Limits::call_timeout`](crate::Limits::call_timeout) after the node is connected.
    pub async fn ask<R: Request>(&self, node: &str, request: &R) -> Result<Answer<R::Reply>, AttachError> {
        let query = Query {
            version: VERSION,
            kind: R::KIND.into(),
            body: request.encode_to_vec(),
            payloads: self.payloads,
        };
        let QueryAnswer { body, cost_ns } = self.transport.exchange(node, query).await?;
        let reply = R::Reply::decode(&body[..]).map_err(|_| AttachError::BadReply)?;
        Ok(Answer { reply, cost: Duration::from_nanos(cost_ns), bytes: body.len() })
    }
}
