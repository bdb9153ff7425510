//! How the commands of `entity` are written, and what carries each out.

use clap::Subcommand;
use regatta::attach::EntityAction;

use super::effects::OnEffect;
use super::erase::Erase;
use super::key::Key;
use super::keys::{busiest, list};
use super::operate::OnEntity;
use super::parked::{self, Unpark};
use super::projections::{self, Rebuild};
use super::waiting::ListWaiting;
use super::work::{Cancel, Retry};
use crate::command::processes::Limit;
use crate::inquiry::{Inquiry, Result};
use crate::json::Json;

#[derive(Debug, Clone, Subcommand)]
pub enum EntityCommand {
    /// Show an entity's owner, queue, timers and waiting work.
    Show {
        #[arg(value_name = "KIND/KEY", value_parser = Key::parse)]
        entity: Key,
        /// Also show its state and the payloads of its waiting work, as JSON.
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
        /// The request as JSON, such as '{"add": {"item": "pear"}}'.
        #[arg(value_name = "JSON", allow_negative_numbers = true, value_parser = Json::parse)]
        request: Json,
    },
    /// End an entity's process, even if it is busy. Stored state stays.
    Stop(OnEntity),
    /// Delete an entity's state and timers for good. Its messages and effects stay.
    Delete(OnEntity),
    /// Delete all that the store has of an entity for good, also its messages, effects and events.
    Erase(Erase),
    /// List the messages, effects and timers that wait.
    Waiting(ListWaiting),
    /// List the durable messages that have failed too often.
    Parked {
        #[arg(value_name = "KIND[/KEY]")]
        receiver: String,
        #[command(flatten)]
        limit: Limit,
    },
    /// Have parked messages handled again, or failed work tried now.
    Retry(Retry),
    /// Delete the parked messages of one sender for good. An `ask` among them is answered as cancelled.
    #[command(mut_arg("from", |from| from.required(true)))]
    Drop {
        #[command(flatten)]
        unpark: Unpark,
        /// Also delete the later messages that they hold back.
        #[arg(long)]
        all: bool,
    },
    /// Delete waiting messages, effects or timers. An entity that waits for a result gets the cancellation.
    Cancel(Cancel),
    /// Begin no more attempts of an effect type, on all hosts.
    Pause(OnEffect),
    /// End the pause of an effect type.
    Resume(OnEffect),
    /// List the projections of a kind, with their lag and whether they are complete.
    Projections {
        #[arg(value_name = "KIND", value_parser = Key::parse_kind)]
        target: Key,
    },
    /// Have a projection rebuilt. This does not wait for the rebuild.
    Rebuild(Rebuild),
}

impl EntityCommand {
    pub(crate) const fn changes_nodes(&self) -> bool {
        match self {
            Self::Call { on, .. } | Self::Stop(on) | Self::Delete(on) => !on.dry_run,
            Self::Drop { unpark, .. } => !unpark.dry_run,
            Self::Retry(retry) => !retry.dry_run,
            Self::Cancel(cancel) => !cancel.dry_run,
            Self::Erase(erase) => !erase.dry_run,
            Self::Pause(on) | Self::Resume(on) => !on.dry_run,
            Self::Rebuild(rebuild) => !rebuild.dry_run,
            Self::Show { .. }
            | Self::List { .. }
            | Self::Top { .. }
            | Self::Parked { .. }
            | Self::Waiting(_)
            | Self::Projections { .. } => false,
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
            Self::Erase(erase) => erase.run(inquiry).await,
            Self::Waiting(waiting) => waiting.run(inquiry).await,
            Self::Retry(retry) => retry.run(inquiry).await,
            Self::Drop { unpark, all: true } => unpark.run(inquiry, EntityAction::DropAll).await,
            Self::Drop { unpark, .. } => unpark.run(inquiry, EntityAction::Drop).await,
            Self::Cancel(cancel) => cancel.run(inquiry).await,
            Self::Pause(on) => on.run(inquiry, EntityAction::Pause).await,
            Self::Resume(on) => on.run(inquiry, EntityAction::Resume).await,
            Self::Projections { target } => projections::list(inquiry, target).await,
            Self::Rebuild(rebuild) => rebuild.run(inquiry).await,
        }
    }
}
