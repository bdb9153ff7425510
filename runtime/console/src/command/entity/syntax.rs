//! How the commands of `entity` are written, and what carries each out.

use clap::Subcommand;
use regatta::attach::EntityAction;

use super::key::Key;
use super::keys::{busiest, list};
use super::operate::OnEntity;
use super::parked::{self, Unpark};
use crate::command::processes::Limit;
use crate::inquiry::{Inquiry, Result};
use crate::json::Json;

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

impl EntityCommand {
    pub(crate) const fn changes_nodes(&self) -> bool {
        match self {
            Self::Call { on, .. } | Self::Stop(on) | Self::Delete(on) => !on.dry_run,
            Self::Retry(unpark) | Self::Drop { unpark, .. } => !unpark.dry_run,
            Self::Show { .. } | Self::List { .. } | Self::Top { .. } | Self::Parked { .. } => false,
        }
    }

    pub(crate) async fn run(&self, inquiry: &Inquiry) -> Result {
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
