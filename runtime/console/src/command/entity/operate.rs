//! `entity call`, `entity stop` and `entity delete`: what the owner does to one entity at once.

use std::collections::BTreeMap;

use clap::Args;
use regatta::attach::{EntityAction, OperateEntity, WorkType};

use super::hosts::{Hosts, cannot_list_work};
use super::key::{Key, quoted};
use super::waiting::Search;
use crate::inquiry::{Inquiry, Result};
use crate::json::as_json;
use crate::response::Response;
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct OnEntity {
    #[arg(value_name = "KIND/KEY", value_parser = Key::parse)]
    entity: Key,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl OnEntity {
    pub(super) async fn operate(&self, inquiry: &Inquiry, action: EntityAction, cbor: &[u8]) -> Result {
        let Key { kind, key } = &self.entity;
        let (node, _) = self.entity.locate(inquiry).await?;
        let mut request = OperateEntity::default();
        (request.action, request.dry_run) = (action.into(), self.dry_run);
        (request.kind, request.key, request.cbor) = (kind.clone(), key.clone(), cbor.to_vec());
        let report = inquiry.ask(&node, &request).await?;

        let entity = format!("{kind}/{key}");
        let verb = format!("{action:?}").to_lowercase();
        let mut summary = BTreeMap::from([("dry_run", self.dry_run.into())]);
        let line = match action {
            _ if self.dry_run => format!("dry run: would {verb} {entity} on {node}"),
            EntityAction::Call => {
                let (text, value) = as_json(&report.reply);
                summary.insert("reply", value);
                format!("{entity} replied {text}")
            }
            EntityAction::Stop if report.process.is_none() => format!("{entity} was not in memory"),
            EntityAction::Stop => format!("stopped {entity} on {node}"),
            _ => format!("deleted {entity}"),
        };

        let mut table = Table::default();
        row!(table, action = verb, entity = entity, node = node.as_str());
        let mut response = Response { table, lines: vec![line], summary, ..Response::default() };
        if action == EntityAction::Delete {
            self.warn_of_waiting_work(inquiry, &node, &mut response).await;
        }
        Ok(response)
    }

    /// A deletion leaves messages and effects, which may act later. The deletion is done, so nothing here is a failure.
    async fn warn_of_waiting_work(&self, inquiry: &Inquiry, node: &str, response: &mut Response) {
        let name = self.entity.to_string();
        let word = quoted(&name);
        let mut search = Search::new(&self.entity, None, false);
        let found =
            match search.first_pages(inquiry, &mut Hosts::only(node, &self.entity.kind), PAGES_MAX).await {
                Ok(found) => found,
                Err(failure) if cannot_list_work(&failure) => return,
                Err(failure) => {
                    let cause = failure.error;
                    response.lines.push(format!(
                        "warning: messages or effects may still wait: {cause}; see `entity waiting {word}`"
                    ));
                    return;
                }
            };

        // Timers go with the entity, but a dry run still finds them.
        let count = found.iter().filter(|item| item.work() != WorkType::Timer).count();
        response.summary.insert("waiting", count.into());
        response.summary.insert("more", search.has_more.into());
        let what_waits = match (count, search.has_more) {
            (0, false) => return,
            (0, true) => "messages or effects may still wait".to_owned(),
            (1, false) => "1 message or effect still waits".to_owned(),
            (_, false) => format!("{count} messages or effects still wait"),
            (_, true) => format!("{count} or more messages or effects still wait"),
        };
        response.lines.push(format!(
            "warning: {what_waits}; cancel with `entity cancel {word} --all`, or remove everything with `entity erase {word}`"
        ));
    }
}

/// The pages of waiting work that are counted after a deletion. The warning needs no exact number of a long backlog.
const PAGES_MAX: usize = 10;
