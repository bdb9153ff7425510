//! `entity projections` and `entity rebuild`: the projections of a kind.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use regatta::attach::{EntityAction, EntityView, ProjectionReport};

use super::action;
use super::hosts::Hosts;
use super::key::{Key, quoted};
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::{Table, Value, row};

#[derive(Debug, Clone, Args)]
pub struct Rebuild {
    #[arg(value_name = "KIND", value_parser = Key::parse_kind)]
    target: Key,
    /// The name of the projection, as `entity projections` shows it.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    projection: String,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Rebuild {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let kind = self.target.kind.as_str();
        let mut hosts = Hosts::of(inquiry, kind).await?;
        let mut request = action::request(EntityAction::Rebuild, &self.target, self.dry_run);
        request.name.clone_from(&self.projection);
        // During a rollout, only some hosts have the projection.
        let report = hosts.ask_until(inquiry, &mut request, false, |_| true).await?;
        action::finish(inquiry, hosts.node(), &request, report).await?;

        let projection = format!("the projection `{}` of {kind}", self.projection);
        let line = if self.dry_run {
            format!("dry run: would rebuild {projection}")
        } else {
            format!("requested a rebuild of {projection}; see `entity projections {}`", quoted(kind))
        };

        let mut table = Table::default();
        row!(
            table,
            action = "rebuild",
            kind = kind,
            projection = self.projection.as_str(),
            node = hosts.node()
        );
        let summary = [("dry_run", self.dry_run.into())].into();
        Ok(Response { table, lines: vec![line], summary, ..Response::default() })
    }
}

pub(super) async fn list(inquiry: &Inquiry, target: &Key) -> Result {
    let mut hosts = Hosts::with_store_of(inquiry, &target.kind).await?;
    let report = hosts.ask(inquiry, &mut target.request(EntityView::Projections), false).await?;
    Ok(Response::of(table(&report.projections), "no projections"))
}

/// A row for each set of tables.
pub(super) fn table(projections: &[ProjectionReport]) -> Table {
    let mut table = Table::default();
    for projection in projections {
        row!(
            table,
            name = projection.name.as_str(),
            version = u64::from(projection.version),
            hosts = u64::from(projection.hosts),
            lag_ns = Value::from_micros(projection.lag_us),
            tables = Value::List(projection.tables.clone()),
            trouble = projection.trouble.as_deref().unwrap_or("complete"),
        );
    }
    table
}
