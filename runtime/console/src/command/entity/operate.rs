//! `entity call`, `entity stop` and `entity delete`: what the owner does to one entity at once.

use std::collections::BTreeMap;

use clap::Args;
use regatta::attach::{EntityAction, OperateEntity};

use super::key::Key;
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
        row!(table, action = verb, entity = entity, node = node);
        Ok(Response { table, lines: vec![line], summary, ..Response::default() })
    }
}
