//! `names` and `groups`.

use clap::Args;
use regatta::attach::{Entry, EntryTable};

use super::processes::Limit;
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::Value::{List, Nanos};
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct Selection {
    /// Only those that start like this.
    prefix: Option<String>,
    /// As this node sees them [default: the current one].
    #[arg(long, value_name = "NODE")]
    on: Option<String>,
    #[command(flatten)]
    limit: Limit,
}

impl Selection {
    async fn of(&self, inquiry: &Inquiry, table: EntryTable) -> Result<(Vec<Entry>, bool)> {
        let node = inquiry.node_or_current(self.on.as_ref())?;
        inquiry.entries(node, table, self.prefix.as_deref().unwrap_or_default(), self.limit.limit).await
    }
}

pub(super) async fn names(inquiry: &Inquiry, selection: &Selection, local: bool) -> Result {
    let (names, more) =
        selection.of(inquiry, if local { EntryTable::LocalNames } else { EntryTable::GlobalNames }).await?;
    let mut table = Table::default();
    for entry in names {
        let pid = entry.processes.first().map(|pid| inquiry.pid(*pid));
        row!(table, name = entry.name, pid = pid, since_ns = (!local).then_some(Nanos(entry.since_ns)));
    }
    Ok(Response::of(table, "no names").with_more(more))
}

pub(super) async fn groups(inquiry: &Inquiry, selection: &Selection) -> Result {
    let (groups, more) = selection.of(inquiry, EntryTable::Groups).await?;
    let mut table = Table::default();
    for entry in groups {
        let first = List(entry.processes.iter().map(|pid| inquiry.pid(*pid)).collect());
        row!(
            table,
            group = entry.name,
            members = entry.count,
            since_ns = Nanos(entry.since_ns),
            first_members = first
        );
    }
    Ok(Response::of(table, "no groups").with_more(more))
}
