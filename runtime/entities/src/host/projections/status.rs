//! The lag and the trouble of projections, for metrics, findings and operators.

use std::time::Duration;

use regatta::attach::ProjectionReport;

use crate::entity::AnyProjection;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::health::outbox_figures::ProjectionFigures;
use crate::host::outbox::rows::StoredKind;
use crate::outbox::{Checkpoint, Defect, TableSet};
use crate::store::StoreError;

/// Sets the metrics and the findings of the projections that this host runs.
pub(crate) async fn measure_projections(host: &Host) {
    let mut sets = None;
    for projection in &host.settings.outbox.projections {
        let concern = Concern::ProjectionBehind(projection.name);
        if !host.runs(projection) {
            host.health.outbox_figures.projections.lock().remove(projection.name);
            host.health.findings.set(concern, None);
            continue;
        }

        // The projector reports a store that fails.
        if sets.is_none() {
            sets = TableSet::load(host.sql_store(), host.kind).await.ok();
        }
        let Some(sets) = &sets else { return };
        let own: Vec<_> = sets.iter().filter(|set| projection.owns(&set.id)).cloned().collect();
        let latest = own.last().and_then(|set| set.checkpoint.as_ref().ok());
        let Some(checkpoint) = TableSet::current(&own).map(|(_, checkpoint)| checkpoint).or(latest) else {
            continue;
        };
        let Ok(lag_us) = checkpoint.lag_us(host.outbox_store(), host.kind, host.now_us()).await else {
            return;
        };

        let lag = Duration::from_micros(lag_us);
        let figures =
            ProjectionFigures { lag_s: lag.as_secs(), is_incomplete: checkpoint.trouble().is_some() };
        host.health.outbox_figures.projections.lock().insert(projection.name, figures);
        host.health.findings.set(concern, finding(host, projection, checkpoint, lag));
    }
}

/// The end of a sentence about a projection that needs an operator.
fn finding(
    host: &Host,
    projection: &AnyProjection,
    checkpoint: &Checkpoint,
    lag: Duration,
) -> Option<String> {
    let defect = checkpoint.notes.defect;
    if defect == Some(Defect::Expired) {
        return Some(format!(
            "needs a rebuild, because {}; if it is slow, make its statements faster, or raise `feed_retention`",
            Defect::Expired
        ));
    }
    if lag >= host.settings.outbox.overdue_after {
        return Some(format!(
            "lags by {} s; make its statements faster, such as with an index",
            lag.as_secs()
        ));
    }

    // In the rollout of a later version of it, that is as it must be.
    let other = if projection.has_sets() {
        host.owner_without(projection.name, 0).map(|(_, node)| node)
    } else {
        host.host_in_the_way(projection)
    };
    let (defect, other) = defect.zip(other)?;
    Some(format!(
        "needs a rebuild, because {defect}; that follows when node `{other}` has this version of it, or has left"
    ))
}

/// Every set of a kind, for an operator.
pub(crate) async fn list_projections(
    host: &Host,
    kind: StoredKind,
) -> Result<Vec<ProjectionReport>, StoreError> {
    let Some(store) = host.store().and_then(|store| store.sql()) else { return Ok(Vec::new()) };
    let sets = TableSet::load(store, kind.name).await?;

    let mut reports = Vec::new();
    for set in &sets {
        let mut report = ProjectionReport::default();
        report.name.clone_from(&set.id.projection);
        match &set.checkpoint {
            Ok(checkpoint) => {
                report.version = checkpoint.version;
                report.tables.clone_from(&checkpoint.notes.tables);
                report.hosts = host
                    .projectors(kind.name, &report.name, report.version, set.id.build.is_some())
                    .len() as u32;
                report.trouble = trouble_of(set, checkpoint, &sets, report.hosts);
                if checkpoint.cursor.shard_count == kind.shards {
                    report.lag_us = checkpoint.lag_us(host.outbox_store(), kind.name, host.now_us()).await?;
                }
            }
            Err(why) => report.trouble = Some(format!("its row cannot be read: {why}")),
        }
        reports.push(report);
    }
    Ok(reports)
}

/// Whether readers of its version use a later set.
pub(crate) fn is_replaced(set: &TableSet, all: &[TableSet]) -> bool {
    let version = |set: &TableSet| (set.id.projection.clone(), set.id.build.map(|build| build.version));
    let siblings: Vec<_> = all.iter().filter(|other| version(other) == version(set)).cloned().collect();
    TableSet::current(&siblings).is_some_and(|(current, _)| current.id > set.id)
}

/// Why a set with so many hosts may differ from the entities, apart from its lag.
pub(crate) fn trouble_of(
    set: &TableSet,
    checkpoint: &Checkpoint,
    all: &[TableSet],
    hosts: u32,
) -> Option<String> {
    if is_replaced(set, all) {
        return Some("a rebuild has replaced it, and it is dropped soon".to_owned());
    }
    if hosts == 0 {
        return Some("no host has this version, so it is not kept up to date".to_owned());
    }
    checkpoint.trouble()
}
