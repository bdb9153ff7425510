//! Finds the nodes that can answer for a kind.
//!
//! The hosts of a kind answer for it. If it has none, a host of another kind with the same store does, and the request
//! names that other kind in `through`. A request goes to a further node only after a refusal.

use regatta::attach::{
    AttachError, EntityReport, Entry, EntryTable, InspectEntities, OperateEntity, Request,
};

use crate::inquiry::{Inquiry, Result, failure};
use crate::response::Failure;

/// The nodes that may answer for a kind, in the order in which they are asked.
pub(super) struct Hosts {
    kind: String,
    /// Never empty. The first has given the last answer.
    routes: Vec<Route>,
}

struct Route {
    node: String,
    /// The kind whose store the node looks into. Empty if it hosts the kind in question.
    through: String,
}

/// A request that a host of another kind can answer.
pub(super) trait Routed: Request<Reply = EntityReport> {
    fn set_through(&mut self, kind: &str);
}

impl Hosts {
    /// The hosts of a kind. It fails if there is none.
    pub(super) async fn of(inquiry: &Inquiry, kind: &str) -> Result<Self> {
        Self::new(kind, own_routes(inquiry, kind).await?)
    }

    /// The hosts of a kind, or else those of all other kinds, whose stores may have it.
    pub(super) async fn with_store_of(inquiry: &Inquiry, kind: &str) -> Result<Self> {
        let mut routes = own_routes(inquiry, kind).await?;
        if routes.is_empty() {
            let (groups, _) =
                inquiry.entries(&inquiry.node, EntryTable::Groups, GROUP_START, GROUPS_MAX).await?;
            for group in &groups {
                let other =
                    group.name.strip_prefix(GROUP_START).and_then(|rest| rest.strip_suffix(GROUP_END));
                routes.extend(other.into_iter().flat_map(|other| routes_to(inquiry, group, other)));
            }
        }
        Self::new(kind, routes)
    }

    /// One host of a kind.
    pub(super) fn only(node: &str, kind: &str) -> Self {
        Self { kind: kind.to_owned(), routes: vec![Route { node: node.to_owned(), through: String::new() }] }
    }

    fn new(kind: &str, routes: Vec<Route>) -> Result<Self> {
        if routes.is_empty() {
            return Err(not_hosted(kind).into());
        }
        Ok(Self { kind: kind.to_owned(), routes })
    }

    /// Whether the nodes host the kind itself.
    pub(super) fn is_hosted(&self) -> bool {
        self.routes[0].through.is_empty()
    }

    /// The node that has answered last, or else the first to be asked.
    pub(super) fn node(&self) -> &str {
        &self.routes[0].node
    }

    /// Has a host of the kind asked first.
    pub(super) fn prefer(&mut self, node: String) {
        self.routes.retain(|route| route.node != node);
        self.routes.insert(0, Route { node, through: String::new() });
    }

    /// Asks the first node that has the kind in its store.
    pub(super) async fn ask<R: Routed>(
        &mut self,
        inquiry: &Inquiry,
        request: &mut R,
        payloads: bool,
    ) -> Result<EntityReport> {
        self.ask_until(inquiry, request, payloads, |_| false).await
    }

    /// As [`ask`](Self::ask), and also passes over each node for whose refusal `tries_next` holds.
    pub(super) async fn ask_until<R: Routed>(
        &mut self,
        inquiry: &Inquiry,
        request: &mut R,
        payloads: bool,
        tries_next: fn(&str) -> bool,
    ) -> Result<EntityReport> {
        // The last refusal that says more than that a store lacks the kind.
        let mut refusal = None;
        loop {
            let Route { node, through } = &self.routes[0];
            request.set_through(through);
            let reason = match inquiry.exchange(node, request, payloads).await {
                Ok(report) => return Ok(report),
                Err(AttachError::Refused(reason)) => reason,
                Err(error) => return Err(failure(node, &error, R::KIND, payloads)),
            };

            let refused = |error| Failure { node: Some(node.clone()), error };
            let lacks_kind = !self.is_hosted() && reason.contains(NO_OUTBOX);
            if tries_next(&reason) {
                refusal = Some(refused(reason));
            } else if !lacks_kind {
                return Err(refused(reason));
            }

            // All hosts of a kind have the same store, so one of them speaks for the others.
            let is_ruled_out = |route: &Route| lacks_kind && route.through == *through;
            match self.routes.iter().skip(1).position(|route| !is_ruled_out(route)) {
                Some(skipped) => drop(self.routes.drain(..=skipped)),
                None => return Err(refusal.unwrap_or_else(|| self.in_no_store())),
            }
        }
    }

    fn in_no_store(&self) -> Failure {
        let cause = not_hosted(&self.kind);
        format!("{cause}, and no store of another kind has their outbox; check the name, or start a node that hosts them")
            .into()
    }
}

impl Routed for InspectEntities {
    fn set_through(&mut self, kind: &str) {
        kind.clone_into(&mut self.through);
    }
}

impl Routed for OperateEntity {
    fn set_through(&mut self, kind: &str) {
        kind.clone_into(&mut self.through);
    }
}

/// Whether a host has refused to list waiting work because the kind has no outbox.
pub(super) fn cannot_list_work(failure: &Failure) -> bool {
    failure.error.contains(NO_OUTBOX)
}

async fn own_routes(inquiry: &Inquiry, kind: &str) -> Result<Vec<Route>> {
    let name = format!("{GROUP_START}{kind}{GROUP_END}");
    let (groups, _) = inquiry.entries(&inquiry.node, EntryTable::Groups, &name, 1).await?;
    let group = groups.iter().find(|group| group.name == name);
    Ok(group.map(|group| routes_to(inquiry, group, "")).unwrap_or_default())
}

/// A route to each node of a group. The current node comes first.
fn routes_to(inquiry: &Inquiry, group: &Entry, through: &str) -> Vec<Route> {
    let nodes = group
        .homes
        .iter()
        .filter_map(|home| inquiry.nodes.iter().find(|node| node.incarnation.raw() == *home));
    let mut routes: Vec<_> =
        nodes.map(|node| Route { node: node.name.to_string(), through: through.to_owned() }).collect();
    routes.sort_by_key(|route| route.node != inquiry.node);
    routes
}

fn not_hosted(kind: &str) -> String {
    format!("no node hosts the entities `{kind}`")
}

/// Each host of a kind is in the group `entities/KIND/stewards`. Released nodes use that name.
const GROUP_START: &str = "entities/";
/// See [`GROUP_START`].
const GROUP_END: &str = "/stewards";
/// Bounds the search for hosted kinds. A kind has a few groups, so this covers thousands of kinds.
const GROUPS_MAX: u32 = 10_000;
/// Part of the protocol, because a refusal carries only a text. This is in that of a host whose store lacks the kind.
const NO_OUTBOX: &str = "has no outbox in the store";
