//! Finds the nodes that can answer for a kind.

use regatta::attach::EntryTable;

use crate::inquiry::{Inquiry, Result};

/// A node that hosts a kind: the current one, if it does.
pub(super) async fn host_of<'a>(inquiry: &'a Inquiry, kind: &str) -> Result<&'a str> {
    let group = format!("entities/{kind}/stewards");
    let (groups, _) = inquiry.entries(&inquiry.node, EntryTable::Groups, &group, 1).await?;
    let homes = groups.iter().filter(|entry| entry.name == group).flat_map(|entry| &entry.homes);

    let hosts = homes.filter_map(|home| inquiry.nodes.iter().find(|node| node.incarnation.raw() == *home));
    let host = hosts.map(|node| node.name.as_str()).min_by_key(|name| *name != inquiry.node);
    host.ok_or_else(|| format!("no node of this release or a later one hosts the entities `{kind}`").into())
}
