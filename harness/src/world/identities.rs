//! The certificates of a run's nodes: issued in memory, from the seed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use regatta::cluster::{CA_VALID_FOR, DEFAULT_CLUSTER, IssueOptions, NODE_VALID_FOR, Role, SHARED_VALID_FOR};
use regatta::{ClusterCa, Identity};
use regatta_node::world::{RunContext, StartError};
use regatta_scenario::model::Trust;
use regatta_scenario::random::Random;

/// Everything that was issued so far. An identity outlives its node's restarts, like files on a disk.
pub(super) struct Identities {
    context: Arc<RunContext>,
    authorities: BTreeMap<String, ClusterCa>,
    shared: BTreeMap<String, Identity>,
    /// By node, the current one last.
    issued: BTreeMap<String, Vec<Identity>>,
    /// Serial numbers, each with its node.
    revoked: BTreeMap<String, String>,
}

impl Identities {
    pub(super) fn new(context: Arc<RunContext>) -> Self {
        let (authorities, shared, issued, revoked) = Default::default();
        Self { context, authorities, shared, issued, revoked }
    }

    /// The identity of a node, issued now if it has none. It knows the revocations of all other nodes.
    pub(super) fn of(&mut self, node: &str) -> Result<Identity, StartError> {
        let ca = match self.trust(node) {
            Trust::Issued { ca, .. } => ca,
            Trust::Shared(name) => return self.shared(name),
        };
        let identity = self
            .issued
            .get(node)
            .and_then(|all| all.last().cloned())
            .map_or_else(|| self.issue(node, None), Ok)?;
        let others = self.revoked.iter().filter(|(_, holder)| *holder != node);
        let revoked: Vec<_> = others.map(|(serial, _)| (serial.as_str(), self.now())).collect();
        if revoked.is_empty() {
            return Ok(identity);
        }
        let ca = &self.authorities[&ca];
        Ok(identity.with_roots(ca.certificate_pem(), Some(&ca.revocation_list(&revoked)?))?)
    }

    /// Issues a new certificate, valid for as long as the node's trust says unless `valid_for` is given.
    pub(super) fn issue(&mut self, node: &str, valid_for: Option<Duration>) -> Result<Identity, StartError> {
        let Trust::Issued { ca, valid_for: usual, .. } = self.trust(node) else {
            return Err(IS_SHARED.into());
        };
        if !self.authorities.contains_key(&ca) {
            let options = self.options(&format!("authority {ca}"), CA_VALID_FOR);
            self.authorities
                .insert(ca.clone(), ClusterCa::generate_with(DEFAULT_CLUSTER.parse()?, &options)?);
        }
        let number = self.issued.get(node).map(|earlier| format!(" {}", earlier.len())).unwrap_or_default();
        let options = self
            .options(&format!("certificate {node}{number}"), valid_for.or(usual).unwrap_or(NODE_VALID_FOR));
        let issued = self.authorities[&ca].issue_with(node, &options)?;
        self.issued.entry(node.to_owned()).or_default().push(issued.clone());
        Ok(issued)
    }

    /// An identity with which an operator can attach to a node that has started.
    pub(super) fn operator(&mut self, node: &str) -> Result<Identity, StartError> {
        let options = self.options("operator", NODE_VALID_FOR);
        match self.trust(node) {
            Trust::Issued { ca, .. } => {
                Ok(self.authorities[&ca].issue_as(Role::Operator, "regatta", &options)?)
            }
            Trust::Shared(name) => self.shared(name),
        }
    }

    /// Revokes all certificates of a node, or its first one if it has not started yet.
    pub(super) fn revoke(&mut self, node: &str) -> Result<(), StartError> {
        self.of(node)?;
        let issued = self.issued.get(node).ok_or(IS_SHARED)?;
        self.revoked.extend(issued.iter().map(|identity| (identity.certificate().serial, node.to_owned())));
        Ok(())
    }

    /// Revokes all certificates of a node, except its current one while that is valid. Returns whether any was not revoked yet.
    pub(super) fn revoke_outdated(&mut self, node: &str) -> bool {
        let Some((current, replaced)) = self.issued.get(node).and_then(|issued| issued.split_last()) else {
            return false;
        };
        let expired = current.check(self.now()).is_err().then_some(current);
        let outdated = replaced.iter().chain(expired);

        let before = self.revoked.len();
        self.revoked.extend(outdated.map(|identity| (identity.certificate().serial, node.to_owned())));
        self.revoked.len() > before
    }

    fn shared(&mut self, name: String) -> Result<Identity, StartError> {
        if !self.shared.contains_key(&name) {
            let options = self.options(&format!("shared {name}"), SHARED_VALID_FOR);
            self.shared.insert(name.clone(), Identity::generate_with(DEFAULT_CLUSTER.parse()?, &options)?);
        }
        Ok(self.shared[&name].clone())
    }

    fn trust(&self, node: &str) -> Trust {
        let scenario = &self.context.scenario;
        scenario.trust[&scenario.node(node).expect("a node of the scenario").trust].clone()
    }

    fn options(&self, purpose: &str, valid_for: Duration) -> IssueOptions {
        let entropy = Some(Random::apart(self.context.settings.seed, purpose).seed());
        IssueOptions { at: self.now(), entropy, valid_for, ..IssueOptions::default() }
    }

    pub(super) fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_micros(self.context.clock.unix_us())
    }
}

const IS_SHARED: &str = "it has a shared key; give it a `trust` with `ca`";
