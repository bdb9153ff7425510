//! Waits for an action that may outlast one request.
//!
//! A host answers within 3 s, with `more` if the action goes on. The same request then waits for it again. Only the host
//! that has begun the action knows its id, so no repeat goes to another node.

use std::hash::{BuildHasher, RandomState};

use regatta::attach::{EntityAction, EntityReport, OperateEntity};

use super::hosts::Hosts;
use super::key::Key;
use crate::inquiry::{Inquiry, Result};
use crate::response::Failure;

/// A request for a new action.
pub(super) fn request(action: EntityAction, target: &Key, dry_run: bool) -> OperateEntity {
    let mut request = OperateEntity::default();
    request.set_action(action);
    request.kind.clone_from(&target.kind);
    request.key.clone_from(&target.key);
    request.dry_run = dry_run;
    // With 0, each repeat would be a new action.
    request.id = RandomState::new().hash_one(0).max(1);
    request
}

/// Carries an action out, and returns its last report.
pub(super) async fn perform(
    inquiry: &Inquiry,
    hosts: &mut Hosts,
    mut request: OperateEntity,
) -> Result<EntityReport> {
    let report = hosts.ask(inquiry, &mut request, false).await?;
    finish(inquiry, hosts.node(), &request, report).await
}

/// Waits for the end of an action to which `node` has answered with `report`.
pub(super) async fn finish(
    inquiry: &Inquiry,
    node: &str,
    request: &OperateEntity,
    mut report: EntityReport,
) -> Result<EntityReport> {
    let unfinished = |cause: &str| Failure {
        node: Some(node.to_owned()),
        error: format!("{cause}; the action has begun and may go on, so repeat the command to be sure"),
    };
    while report.more {
        if inquiry.is_interrupted() {
            return Err(unfinished("interrupted"));
        }
        report = inquiry.ask(node, request).await.map_err(|failure| unfinished(&failure.error))?;
    }
    Ok(report)
}
