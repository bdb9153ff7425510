//! Checks of what spans several keys or processes, which need the service at rest.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::behaviours::Behaviours;
use super::setup::Setup;
use crate::history::History;

/// Looks at the service from one of its nodes. `Err` says what is wrong.
pub(crate) type Audit = Arc<dyn Fn(Setup) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// The kind of the event with the result of an audit.
pub fn audit_kind(name: &str) -> String {
    format!("result of the audit {name}")
}

impl Behaviours {
    /// Adds a checker for `history = "name"` that asks the service itself, once the run is over and at rest.
    ///
    /// After the last step and the calm phase, the clients of [`add_client`](Self::add_client) begin no more operations. `audit`
    /// then runs as a process on the first node that runs, again and again, until it has passed twice in a row. If it has not
    /// after 30 s, its last error is the finding.
    ///
    /// ```
    /// # use regatta::Runtime;
    /// # async fn balance(_: &Runtime, _: &str) -> Result<u64, String> { Ok(100) }
    /// use regatta_harness::behaviour::Behaviours;
    ///
    /// let mut behaviours = Behaviours::default();
    /// behaviours.add_audit("money-is-conserved", async |setup| {
    ///     let node = setup.cluster_node().ok_or("the node has ended")?;
    ///     let mut total = 0;
    ///     for wallet in ["ann", "bob", "eve"] {
    ///         total += balance(node.runtime(), wallet).await?;
    ///     }
    ///     if total == 300 { Ok(()) } else { Err(format!("the wallets hold {total}")) }
    /// });
    /// ```
    pub fn add_audit<F>(
        &mut self,
        name: impl Into<String>,
        audit: impl Fn(Setup) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), String>> + Send + 'static,
    {
        let name = name.into();
        let kind = audit_kind(&name);
        self.add_checker(&name, move |history: &History| match history.recorded(&kind)?.pop() {
            Some((_, result)) => result,
            None => Err("the audit has not run".to_owned()),
        });
        self.audits.insert(name, Arc::new(move |setup| Box::pin(audit(setup))));
    }
}
