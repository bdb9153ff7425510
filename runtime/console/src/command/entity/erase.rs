//! `entity erase`: deletes all that the store has of a key, and tells where it may remain.

use clap::Args;
use regatta::attach::{EntityAction, ProjectionReport};

use super::hosts::Hosts;
use super::key::{Key, quoted};
use super::{action, projections};
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct Erase {
    #[arg(value_name = "KIND/KEY", value_parser = Key::parse_whole)]
    entity: Key,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Erase {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let entity = &self.entity;
        let mut hosts = Hosts::with_store_of(inquiry, &entity.kind).await?;
        let request = action::request(EntityAction::Erase, entity, self.dry_run);
        let report = action::perform(inquiry, &mut hosts, request).await?;

        let mut response = Response::default();
        if self.dry_run {
            response.lines.push(format!("dry run: would erase {entity}"));
        } else {
            let items = if report.changed == 1 { "item" } else { "items" };
            response.lines.push(format!("erased {entity}"));
            response.lines.push(format!("{} waiting {items} went with it", report.changed));
            response.lines.extend(report.projections.iter().map(|projection| self.remainder(projection)));
        }

        let mut table = Table::default();
        row!(table, action = "erase", entity = entity.to_string(), changed = report.changed);
        response.table = table;
        response.summary.insert("dry_run", self.dry_run.into());
        response.summary.insert("projections", projections::table(&report.projections).json());
        Ok(response)
    }

    fn remainder(&self, projection: &ProjectionReport) -> String {
        let ProjectionReport { name, version, trouble, .. } = projection;
        let reason = trouble.as_ref().map(|trouble| format!(": {trouble}")).unwrap_or_default();
        let kind = quoted(&self.entity.kind);
        format!(
            "the projection `{name}` (version {version}) may still have the key{reason}; see `entity projections {kind}`"
        )
    }
}
