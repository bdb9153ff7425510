//! `entity`: works with entities by key.

mod parked;

use std::collections::BTreeMap;

use clap::{Args, Subcommand};
use regatta::attach::{
    EntityAction, EntityReport, EntityView, EntryTable, InspectEntities, KeyUsage, OperateEntity,
};

use self::parked::Unpark;
use super::nodes::per_second;
use super::processes::Limit;
use crate::inquiry::{Inquiry, Result};
use crate::json::Json;
use crate::payload;
use crate::response::Response;
use crate::table::Value::{Bytes, List, Nanos};
use crate::table::{Table, row};

/// The most of a state that is fetched.
const STATE_BYTES_MAX: u64 = 16 << 20;

#[derive(Debug, Clone, Subcommand)]
pub enum EntityCommand {
    /// Show an entity's owner, queue and timers.
    Show {
        #[arg(value_name = "KIND/KEY", value_parser = Key::parse)]
        entity: Key,
        /// Also show its state, as JSON.
        #[arg(long)]
        state: bool,
    },
    /// List the keys in the store.
    List {
        #[arg(value_name = "KIND[/PREFIX]")]
        prefix: String,
        /// Start after this key.
        #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
        after: Option<String>,
        #[command(flatten)]
        limit: Limit,
    },
    /// List a node's hot and slow keys of the last 5 to 10 s.
    Top {
        /// The node [default: the current one].
        node: Option<String>,
    },
    /// Call an entity.
    Call {
        #[command(flatten)]
        on: OnEntity,
        /// The request as JSON, such as '{"Add": {"item": "pear"}}'.
        #[arg(value_name = "JSON", allow_negative_numbers = true, value_parser = Json::parse)]
        request: Json,
    },
    /// End an entity's process, whatever it does. Stored state stays.
    Stop(OnEntity),
    /// Delete an entity's state and timers for good.
    Delete(OnEntity),
    /// List the durable messages that have failed too often.
    Parked {
        #[arg(value_name = "KIND[/KEY]")]
        receiver: String,
        #[command(flatten)]
        limit: Limit,
    },
    /// Have parked messages handled again.
    Retry(Unpark),
    /// Delete the parked messages of one sender for good. It gets no reply.
    #[command(mut_arg("from", |from| from.required(true)))]
    Drop {
        #[command(flatten)]
        unpark: Unpark,
        /// Also delete the later messages that they hold back.
        #[arg(long)]
        all: bool,
    },
}

#[derive(Debug, Clone, Args)]
pub struct OnEntity {
    #[arg(value_name = "KIND/KEY", value_parser = Key::parse)]
    entity: Key,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Clone)]
pub struct Key {
    pub(super) kind: String,
    pub(super) key: String,
}

impl EntityCommand {
    pub(super) const fn changes_nodes(&self) -> bool {
        match self {
            Self::Call { on, .. } | Self::Stop(on) | Self::Delete(on) => !on.dry_run,
            Self::Retry(unpark) | Self::Drop { unpark, .. } => !unpark.dry_run,
            Self::Show { .. } | Self::List { .. } | Self::Top { .. } | Self::Parked { .. } => false,
        }
    }

    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        match self {
            Self::Show { entity, state } => entity.show(inquiry, *state).await,
            Self::List { prefix, after, limit } => list(inquiry, prefix, after.as_deref(), limit.limit).await,
            Self::Top { node } => busiest(inquiry, inquiry.node_or_current(node.as_ref())?).await,
            Self::Call { on, request } => on.operate(inquiry, EntityAction::Call, request.cbor()).await,
            Self::Stop(on) => on.operate(inquiry, EntityAction::Stop, &[]).await,
            Self::Delete(on) => on.operate(inquiry, EntityAction::Delete, &[]).await,
            Self::Parked { receiver, limit } => parked::list(inquiry, receiver, limit.limit).await,
            Self::Retry(unpark) => unpark.run(inquiry, EntityAction::Retry).await,
            Self::Drop { unpark, all: true } => unpark.run(inquiry, EntityAction::DropAll).await,
            Self::Drop { unpark, .. } => unpark.run(inquiry, EntityAction::Drop).await,
        }
    }
}

impl Key {
    fn parse(text: &str) -> std::result::Result<Self, &'static str> {
        let (kind, key) = text.split_once('/').ok_or("write the kind before the key, as in cart/alice")?;
        Ok(Self { kind: kind.to_owned(), key: key.to_owned() })
    }

    /// The entity that a text names, if a node hosts its kind.
    pub(super) async fn hosted(inquiry: &Inquiry, text: &str) -> Option<Self> {
        let entity = Self::parse(text).ok()?;
        host_of(inquiry, &entity.kind).await.is_ok().then_some(entity)
    }

    /// The key is empty if the text has only a kind.
    pub(super) fn or_kind(text: &str) -> Self {
        Self::parse(text).unwrap_or_else(|_| Self { kind: text.to_owned(), key: String::new() })
    }

    pub(super) fn request(&self, view: EntityView) -> InspectEntities {
        let mut request = InspectEntities::default();
        (request.view, request.kind, request.key) = (view.into(), self.kind.clone(), self.key.clone());
        request
    }

    /// The owner if there is one, or else any host; and what that says of the entity.
    pub(super) async fn locate(&self, inquiry: &Inquiry) -> Result<(String, EntityReport)> {
        let request = self.request(EntityView::Entity);
        let host = host_of(inquiry, &self.kind).await?;
        let report = inquiry.ask(host, &request).await?;
        match report.owner.clone().filter(|owner| owner != host) {
            Some(owner) => inquiry.ask(&owner, &request).await.map(|report| (owner, report)),
            None => Ok((host.to_owned(), report)),
        }
    }

    pub(super) async fn show(&self, inquiry: &Inquiry, with_state: bool) -> Result {
        let (node, report) = self.locate(inquiry).await?;
        let timers = report.timers.iter().map(|timer| {
            let time = Nanos(timer.due_in_us.unsigned_abs().saturating_mul(1_000));
            if timer.due_in_us < 0 {
                format!("{} ({time} late)", timer.name)
            } else {
                format!("{} (in {time})", timer.name)
            }
        });

        let mut table = Table::default();
        row!(
            table,
            entity = format!("{}/{}", self.kind, self.key),
            shard = report.shard.clone(),
            owner = report.owner.clone(),
            status = match (&report.process, &report.version) {
                (Some(_), _) => "in memory",
                (None, Some(_)) => "stored",
                (None, None) => "no record",
            },
            pid = report.process.map(|pid| inquiry.pid(pid)),
            queue = report.queue,
            in_handler_ns = report.handler_ns.map(Nanos),
            trouble = report.trouble.clone(),
            version = report.version.map(u64::from),
            state_size_bytes = report.version.map(|_| Bytes(report.state_bytes)),
            timers = List(timers.collect()),
        );

        let mut response = Response { lines: table.record(), table, ..Response::default() };
        if with_state {
            let cbor = self.state(inquiry, &node).await?;
            let (text, value) =
                if cbor.is_empty() { ("the default".to_owned(), ().into()) } else { as_json(&cbor) };
            response.lines.push(format!("{:<15} {text}", "state"));
            response.summary.insert("state", value);
        }
        Ok(response)
    }

    async fn state(&self, inquiry: &Inquiry, node: &str) -> Result<Vec<u8>> {
        let mut request = self.request(EntityView::Entity);
        let mut whole = inquiry.ask_with(node, &request, true).await?;
        if whole.state_bytes > STATE_BYTES_MAX {
            return Err(
                format!("the state has {}, which is too much to show", Bytes(whole.state_bytes)).into()
            );
        }

        while (whole.state.len() as u64) < whole.state_bytes {
            request.offset = whole.state.len() as u64;
            let part = inquiry.ask_with(node, &request, true).await?;
            if part.state_digest != whole.state_digest || part.state.is_empty() {
                return Err("the state has changed while it was read; try again".to_owned().into());
            }
            whole.state.extend(part.state);
        }
        Ok(whole.state)
    }
}

impl OnEntity {
    async fn operate(&self, inquiry: &Inquiry, action: EntityAction, cbor: &[u8]) -> Result {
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

async fn list(inquiry: &Inquiry, prefix: &str, after: Option<&str>, limit: u32) -> Result {
    let mut request = Key::or_kind(prefix).request(EntityView::Keys);
    let host = host_of(inquiry, &request.kind).await?;
    request.after = after.unwrap_or_default().to_owned();

    let mut table = Table::default();
    let mut more = true;
    while more && table.rows.len() < limit as usize {
        request.max = limit - table.rows.len() as u32;
        let page = inquiry.ask(host, &request).await?;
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

/// A node that hosts a kind: the current one, if it does.
pub(super) async fn host_of<'a>(inquiry: &'a Inquiry, kind: &str) -> Result<&'a str> {
    let group = format!("entities/{kind}/stewards");
    let (groups, _) = inquiry.entries(&inquiry.node, EntryTable::Groups, &group, 1).await?;
    let homes = groups.iter().filter(|entry| entry.name == group).flat_map(|entry| &entry.homes);

    let hosts = homes.filter_map(|home| inquiry.nodes.iter().find(|node| node.incarnation.raw() == *home));
    let host = hosts.map(|node| node.name.as_str()).min_by_key(|name| *name != inquiry.node);
    host.ok_or_else(|| format!("no node of this release or a later one hosts the entities `{kind}`").into())
}

fn as_json(cbor: &[u8]) -> (String, serde_json::Value) {
    let bytes = || (payload::to_hex(cbor), payload::to_hex(cbor).into());
    Json::from_cbor(cbor).map_or_else(bytes, |json| (json.to_string(), json.to_value()))
}
