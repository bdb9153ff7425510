//! The roster in which the nodes of a scenario meet.

use std::sync::Arc;

use regatta::cluster::{ClusterNodeBuilder, Roster};

use super::behaviours::Behaviours;
use super::setup::Setup;

/// Adds the roster to a node that is about to start.
pub(crate) type GiveRoster = Arc<dyn Fn(ClusterNodeBuilder, &Setup) -> ClusterNodeBuilder + Send + Sync>;

impl Behaviours {
    /// Sets the [`Roster`] of the nodes that have `roster = true`. The harness does not connect those nodes.
    ///
    /// `make` is called before each start of such a node. Its [`Setup`] has the `args` of the node's first process, so that both
    /// can choose the same database. With `regatta-entities`, that is usually
    /// `behaviours.set_roster(|setup| SharedStore::new(setup.shared::<Simulated>()))`.
    pub fn set_roster<R: Roster>(&mut self, make: impl Fn(&Setup) -> R + Send + Sync + 'static) {
        self.roster = Some(Arc::new(move |builder, setup| builder.roster(make(setup))));
    }
}
