//! Starts the node that the settings describe. All that can fail comes first, so that no node joins and then gives up.

use std::net::{SocketAddr, TcpListener};

use regatta_proto::id::NodeName;

use super::error::StartNodeError;
use super::values::NodeSettings;
use super::{host, seeds};
use crate::actor::Runtime;
use crate::attach::LocalNode;
use crate::cluster::ClusterNodeBuilder;
use crate::cluster::access::AuditLog;
use crate::cluster::node::ClusterNode;
use crate::cluster::trust::{ClusterSecret, Identity, Issuer};

impl NodeSettings {
    /// Starts a node with these settings, and lists it for `regatta attach NAME`. Returns before the node has found
    /// any other; [`ClusterNode::ready`] waits for that.
    ///
    /// # Errors
    /// [`StartNodeError`]. No node is running.
    pub async fn start(&self, runtime: Runtime) -> Result<ClusterNode, StartNodeError> {
        self.start_with(runtime, |builder| builder).await
    }

    /// As [`start`](Self::start). `configure` gets the builder with the settings applied, and sets what they do not have.
    ///
    /// ```no_run
    /// use regatta::{Limits, NodeSettings, Runtime};
    ///
    /// # async fn start() -> Result<(), Box<dyn std::error::Error>> {
    /// let limits = Limits { message_bytes_max: 8 << 20, ..Limits::default() };
    /// let node = NodeSettings::load()?.start_with(Runtime::new(), |builder| builder.limits(limits)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`StartNodeError`]. No node is running.
    pub async fn start_with(
        &self,
        runtime: Runtime,
        configure: impl FnOnce(ClusterNodeBuilder) -> ClusterNodeBuilder,
    ) -> Result<ClusterNode, StartNodeError> {
        let builder = self.builder(runtime).await?;
        self.bind(configure(builder))
    }

    async fn builder(&self, runtime: Runtime) -> Result<ClusterNodeBuilder, StartNodeError> {
        let identity = self.identity()?;
        let name = self.name_or(identity.node_name())?;
        let advertised = self.advertised().await.map_err(|why| StartNodeError::Advertise { why })?;

        let mut builder = ClusterNode::builder(name.as_str(), runtime, &identity).tcp(self.tcp);
        builder = builder.development(self.development == Some(true));
        builder = advertised.into_iter().fold(builder, ClusterNodeBuilder::advertise);
        builder = seeds::add(&self.seeds, builder);
        if let Some(count) = self.expect_nodes {
            builder = builder.expect_nodes(count);
        }
        if let Some(time) = self.forget_after {
            builder = builder.forget_after(time);
        }
        if let Some(path) = &self.acl {
            builder = builder.acl_file(path);
        }
        if let Some(path) = &self.audit {
            builder = builder.audit(AuditLog::open(path)?);
        }
        Ok(builder)
    }

    fn bind(&self, builder: ClusterNodeBuilder) -> Result<ClusterNode, StartNodeError> {
        let failed = |addr| move |source| StartNodeError::Http { addr, source };
        let listener = self.http.map(|addr| TcpListener::bind(addr).map_err(failed(addr))).transpose()?;
        let node = builder.bind(self.address)?;

        #[cfg(feature = "http")]
        if let Some((addr, listener)) = self.http.zip(listener) {
            node.serve_http(listener).map_err(failed(addr))?;
        }
        #[cfg(not(feature = "http"))]
        drop(listener);

        self.list(&node);
        Ok(node)
    }

    fn identity(&self) -> Result<Identity, StartNodeError> {
        if let Some(secret) = self.secret()? {
            if self.issuer != Issuer::default() {
                let remedy = "remove `issuer`, or set `identity` instead of the secret";
                tracing::warn!(
                    remedy,
                    "ignored the setting `issuer`: with a secret, a node issues its own certificate"
                );
            }
            return issue(&secret, &self.name_or(None)?);
        }
        if let Some(folder) = &self.identity {
            return Ok(Identity::watch_with(folder, self.issuer)?);
        }
        if self.issuer != Issuer::default() {
            return Err(StartNodeError::NoIdentity { why: "`issuer` is" });
        }

        let addr = self.address;
        match self.development {
            Some(true) => {}
            Some(false) => return Err(StartNodeError::NoIdentity { why: "`development` is false" }),
            None if addr.ip().to_canonical().is_loopback() => {}
            None => return Err(StartNodeError::DevelopmentIdentity { addr }),
        }
        development_identity()
    }

    fn name_or(&self, certified: Option<&NodeName>) -> Result<NodeName, StartNodeError> {
        match self.name.as_ref().or(certified) {
            Some(name) => Ok(name.clone()),
            None => host::node_name().map_err(|why| StartNodeError::NoName { why }),
        }
    }

    async fn advertised(&self) -> Result<Vec<SocketAddr>, String> {
        let bound = self.address.ip();
        let mut addrs = Vec::new();
        for host in &self.advertise {
            addrs.extend(host.resolve(bound).await?);
        }

        if addrs.is_empty() && bound.is_unspecified() {
            addrs = host::only_addresses(bound)?;
            for addr in &addrs {
                tracing::info!(ip = %addr.ip(), "advertising the only address of this host");
            }
        }
        Ok(addrs)
    }

    /// Keeps the node among the user's nodes on this machine until it ends.
    fn list(&self, node: &ClusterNode) {
        let name = node.id().name.clone();
        let listing = node
            .local_addr()
            .and_then(|addr| LocalNode { name, addr, identity: self.identity.clone() }.list());

        match listing {
            Ok(listing) => {
                let ended = node.ended();
                node.runtime().run(async move {
                    ended.await;
                    drop(listing);
                });
            }
            // With the same variables, `regatta attach` finds this node without the list.
            Err(_) if self.address.port() != 0 && (self.secret.is_some() || self.secret_file.is_some()) => {}
            // Usual for a service without a home folder.
            Err(error) => tracing::info!(%error, "`regatta attach` will need this node's address"),
        }
    }
}

#[cfg(feature = "generate")]
fn development_identity() -> Result<Identity, StartNodeError> {
    Ok(Identity::development()?)
}

#[cfg(not(feature = "generate"))]
fn development_identity() -> Result<Identity, StartNodeError> {
    Err(StartNodeError::NoIdentity {
        why: "a program without the feature `generate` has none for development",
    })
}

#[cfg(feature = "generate")]
fn issue(secret: &ClusterSecret, name: &NodeName) -> Result<Identity, StartNodeError> {
    Ok(secret.issue(name.as_str())?)
}

#[cfg(not(feature = "generate"))]
fn issue(_: &ClusterSecret, _: &NodeName) -> Result<Identity, StartNodeError> {
    Err(StartNodeError::NoIdentity {
        why: "a program without the feature `generate` cannot issue one from a secret",
    })
}
