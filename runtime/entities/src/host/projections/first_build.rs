//! Brings a projection's own set of tables up to date before its node hosts, so that no query on that node fails or lacks a row.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use regatta::cluster::NotReady;

use super::projector::{Projector, Reason};
use super::step::Obstacle;
use crate::entity::AnyProjection;
use crate::error::HostError;
use crate::host::Host;
use crate::host::handlers::failure::caught;
use crate::host::health::findings::Concern;
use crate::host::outbox::state::POLL_EVERY;
use crate::host::queries::feed;
use crate::outbox::{Checkpoint, Cursor, Defect, TableSet, TableSetId};
use crate::record::Owner;
use crate::store::StoreError;
use crate::time::sleep;

/// What the tables must reach.
struct Goal {
    /// `None` until it is taken from the feed.
    cursor: Option<Cursor>,
    /// A set that may lack changes, and so does not count.
    outdated: Option<TableSetId>,
}

/// The kinds and names of the projections that have not reached their goal.
type Behind = Mutex<BTreeSet<(&'static str, &'static str)>>;

/// Returns when the sets of all projections of these hosts are up to date together.
pub(crate) async fn bring_up_to_date(hosts: Vec<&Host>) -> Result<(), HostError> {
    let mut all = Vec::new();
    for host in hosts {
        let projections = host.settings.outbox.projections.iter();
        all.extend(projections.filter(|it| it.has_sets()).map(|projection| (host, *projection)));
    }

    let behind = Mutex::new(all.iter().map(|(host, projection)| (host.kind, projection.name)).collect());
    let builds = all.into_iter().map(|(host, projection)| keep_up_to_date(host, projection, &behind));
    try_join_all(builds).await.map(drop)
}

/// Goes on for as long as any projection is `behind`, so that one with a short rebuild is still current after a long one.
async fn keep_up_to_date(host: &Host, projection: AnyProjection, behind: &Behind) -> Result<(), HostError> {
    let name = projection.name;
    let mut projector = Projector::new(host, projection);
    let mut goal = None;
    let mut seen = Vec::new();
    let mut advanced_at = host.now();

    while !behind.lock().is_empty() {
        let result = match caught(look(host, &projection, &mut projector, &mut goal)).await {
            Ok(Ok(None)) => {
                host.health.findings.set(Concern::Projection(name), None);
                behind.lock().remove(&(host.kind, name));
                advanced_at = host.now();
                if let Some(goal) = &mut goal {
                    goal.cursor = None;
                }
                pause_unless_done(host, behind).await;
                Ok(())
            }
            Ok(Ok(Some(latest))) => {
                behind.lock().insert((host.kind, name));
                if std::mem::replace(&mut seen, latest) != seen {
                    advanced_at = host.now();
                }
                // Also if another host has this version, but does not come further.
                if has_other_hosts(host, &projection) && host.now() < advanced_at + TAKE_OVER_AFTER {
                    sleep(&host.runtime, LOOK_EVERY).await;
                    Ok(())
                } else {
                    projector.lead().await
                }
            }
            Ok(Err(Obstacle::TableTaken(text))) => return Err(HostError::Projection(text)),
            Ok(Err(obstacle)) => report(host, name, obstacle).await,
            Err(why) => report(host, name, Obstacle::Other(format!("it {why}"))).await,
        };

        if host.node.readiness().reasons().contains(&NotReady::Leaving) {
            return Err(HostError::Leaving);
        }
        if let Err(reason) = result
            && host.now() >= advanced_at + host.settings.start_timeout
        {
            return Err(HostError::Projection(format!(
                "the projection `{}/{name}` stands still: {reason}",
                host.kind
            )));
        }
    }
    Ok(())
}

async fn pause_unless_done(host: &Host, behind: &Behind) {
    let until = host.now() + POLL_EVERY;
    while !behind.lock().is_empty() && host.now() < until {
        sleep(&host.runtime, LOOK_EVERY).await;
    }
}

async fn report(host: &Host, name: &'static str, obstacle: Obstacle) -> Result<(), Obstacle> {
    host.health.findings.set(Concern::Projection(name), Some(obstacle.to_string()));
    sleep(&host.runtime, POLL_EVERY).await;
    Err(obstacle)
}

/// `None` if the tables have reached the goal. Otherwise the latest checkpoint, which shows whether they advance.
async fn look(
    host: &Host,
    projection: &AnyProjection,
    projector: &mut Projector<'_>,
    goal: &mut Option<Goal>,
) -> Result<Option<Vec<u8>>, Obstacle> {
    let mut sets = projector.reload_unless_taken().await?;
    let current = TableSet::current(&sets);
    let goal = match goal {
        Some(goal) => goal,
        None => {
            // A set that other hosts keep current is as good as it can be. One that none has kept may have missed anything.
            let mut outdated = current.filter(|_| !has_other_hosts(host, projection));
            if let Some((_, checkpoint)) = outdated
                && !may_lack_changes(host, projection, checkpoint).await?
            {
                outdated = None;
            }
            goal.insert(Goal { cursor: None, outdated: outdated.map(|(set, _)| set.id.clone()) })
        }
    };

    let cursor = match goal.cursor.take() {
        Some(cursor) => cursor,
        None => feed::now(host, None).await?,
    };
    let cursor = goal.cursor.insert(cursor);

    let is_reached = current.is_some_and(|(set, checkpoint)| {
        let is_outdated =
            goal.outdated.as_ref() == Some(&set.id) || checkpoint.notes.defect == Some(Defect::Expired);
        !is_outdated && checkpoint.cursor.includes(cursor)
    });
    if is_reached {
        return Ok(None);
    }

    let latest = sets.pop();
    if latest.as_ref().is_some_and(|latest| goal.outdated.as_ref() == Some(&latest.id)) {
        projector
            .begin_rebuild(Reason::Found("it may have missed changes while no host had it".to_owned()))
            .await?;
    }
    Ok(Some(latest.map(|latest| latest.stored).unwrap_or_default()))
}

fn has_other_hosts(host: &Host, projection: &AnyProjection) -> bool {
    !host.projectors(host.kind, projection.name, projection.version, true).is_empty()
}

/// The owner of a shard leaves its mark only when the next one claims, so this reads who has each shard now.
async fn may_lack_changes(
    host: &Host,
    projection: &AnyProjection,
    checkpoint: &Checkpoint,
) -> Result<bool, StoreError> {
    let lacks_it = |owner: &Owner| owner.projections.get(projection.name) < Some(&projection.version);
    Ok(checkpoint.notes.defect.is_some()
        || host.noted_owners().await?.iter().any(lacks_it)
        || host.unknown_owners(projection).await? != checkpoint.notes.unknown_owners)
}

/// Short against the start of a node.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// A host that runs a projection takes a step within a second.
const TAKE_OVER_AFTER: Duration = Duration::from_secs(2);
