//! `entity list` and `entity top`: lists of keys.

use regatta::attach::{EntityView, InspectEntities, KeyUsage};

use super::hosts::Hosts;
use super::key::Key;
use crate::command::nodes::per_second;
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::Value::Nanos;
use crate::table::{Table, row};

pub(super) async fn list(inquiry: &Inquiry, prefix: &str, after: Option<&str>, limit: u32) -> Result {
    let mut request = Key::or_kind(prefix).request(EntityView::Keys);
    let hosts = Hosts::of(inquiry, &request.kind).await?;
    request.after = after.unwrap_or_default().to_owned();

    let mut table = Table::default();
    let mut more = true;
    while more && table.rows.len() < limit as usize {
        request.max = limit - table.rows.len() as u32;
        let page = inquiry.ask(hosts.node(), &request).await?;
        more = page.more && !page.keys.is_empty();
        for key in page.keys {
            request.after.clone_from(&key);
            row!(table, key = key);
        }
    }

    let mut response = Response::of(table, "no keys");
    response.summary.insert("more", more.into());
    response.lines.extend(more.then(|| "… and more; see --after and --limit".to_owned()));
    Ok(response)
}

/// A node's hot and slow keys.
pub(crate) async fn busiest(inquiry: &Inquiry, node: &str) -> Result {
    let mut request = InspectEntities::default();
    request.set_view(EntityView::Busiest);

    let mut table = Table::default();
    for KeyUsage { kind, key, calls, window_ns, longest_ns, queue, .. } in
        inquiry.ask(node, &request).await?.busiest
    {
        row!(
            table,
            entity = format!("{kind}/{key}"),
            calls = calls,
            calls_per_s = per_second(calls, window_ns),
            slowest_ns = Nanos(longest_ns),
            queue = queue,
        );
    }
    Ok(Response::of(table, "no entity has been called lately"))
}
