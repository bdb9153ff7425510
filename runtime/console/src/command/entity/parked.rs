//! `entity parked`, `entity retry` and `entity drop`: durable messages that have failed too often.

use clap::Args;
use regatta::attach::{EntityAction, EntityView, ParkedMessage};

use super::action;
use super::hosts::Hosts;
use super::key::Key;
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct Unpark {
    #[arg(value_name = "KIND[/KEY]")]
    pub(super) receiver: String,
    /// Only messages from this sender, as `entity parked` shows it.
    #[arg(long, value_name = "SENDER")]
    pub(super) from: Option<String>,
    /// Act on at most N parked messages.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=LIMIT_MAX))]
    pub(super) limit: u32,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl Unpark {
    pub(super) async fn run(&self, inquiry: &Inquiry, action: EntityAction) -> Result {
        let receivers = Key::or_kind(&self.receiver);
        let mut hosts = Hosts::with_store_of(inquiry, &receivers.kind).await?;
        let (messages, more) =
            find(inquiry, &mut hosts, &receivers, self.from.as_deref(), self.limit).await?;
        let verb = if action == EntityAction::Retry { "retry" } else { "drop" };

        let mut table = Table::default();
        for ParkedMessage { key, sender, .. } in messages {
            let receiver = Key { kind: receivers.kind.clone(), key };
            let node = match self.operate(inquiry, &mut hosts, action, &receiver, &sender).await {
                Ok(node) => node,
                Err(failure) if table.rows.is_empty() => return Err(failure),
                // The table tells what was done before.
                Err(failure) => {
                    inquiry.fail(failure);
                    break;
                }
            };
            row!(table, action = verb, entity = receiver.to_string(), from = sender, node = node);
        }

        let mut response = respond(table, more);
        response.summary.insert("dry_run", self.dry_run.into());
        response.lines.extend(self.dry_run.then(|| "dry run: nothing was changed".to_owned()));
        Ok(response)
    }

    /// Returns the node that has done it.
    async fn operate(
        &self,
        inquiry: &Inquiry,
        hosts: &mut Hosts,
        action: EntityAction,
        receiver: &Key,
        sender: &str,
    ) -> Result<String> {
        let mut request = action::request(action, receiver, self.dry_run);
        request.sender = sender.to_owned();
        action::perform(inquiry, hosts, request).await?;
        Ok(hosts.node().to_owned())
    }
}

pub(super) async fn list(inquiry: &Inquiry, receiver: &str, limit: u32) -> Result {
    let receivers = Key::or_kind(receiver);
    let mut hosts = Hosts::with_store_of(inquiry, &receivers.kind).await?;
    let (messages, more) = find(inquiry, &mut hosts, &receivers, None, limit).await?;

    let mut table = Table::default();
    for ParkedMessage { key, sender, attempts, reason, .. } in messages {
        let entity = format!("{}/{key}", receivers.kind);
        row!(table, entity = entity, from = sender, attempts = u64::from(attempts), reason = reason);
    }
    Ok(respond(table, more))
}

/// The first `limit` parked messages, and whether there are more.
async fn find(
    inquiry: &Inquiry,
    hosts: &mut Hosts,
    receivers: &Key,
    sender: Option<&str>,
    limit: u32,
) -> Result<(Vec<ParkedMessage>, bool)> {
    let mut request = receivers.request(EntityView::Parked);

    let mut messages = Vec::new();
    loop {
        let page = hosts.ask(inquiry, &mut request, false).await?;
        messages
            .extend(page.parked.into_iter().filter(|message| sender.is_none_or(|it| it == message.sender)));
        request.after = page.next;

        let more = messages.len() > limit as usize;
        if more || !page.more {
            messages.truncate(limit as usize);
            return Ok((messages, more));
        }
    }
}

fn respond(table: Table, more: bool) -> Response {
    let mut response = Response::of(table, "no such message is parked");
    response.summary.insert("more", more.into());
    response.lines.extend(more.then(|| "… and more; see --limit".to_owned()));
    response
}

/// The highest `--limit` of a command that changes waiting work. The console keeps a row for each change in memory.
pub(super) const LIMIT_MAX: i64 = 100_000;
