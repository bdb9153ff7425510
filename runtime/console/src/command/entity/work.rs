//! `entity retry` and `entity cancel`: act on the waiting work that a selector chooses.
//!
//! An action takes one key, and applies to all of its work that matches. For a whole kind, the keys are listed first.
//!
//! That listing does not find an entity whose only matching work is messages that it has sent to other kinds, because those
//! are stored with their receivers. The answer then has a note, and `summary.skips_sent` in JSON.

use std::collections::BTreeSet;

use clap::{ArgGroup, Args};
use regatta::attach::{EntityAction, WorkFilter, WorkState};

use super::action;
use super::hosts::Hosts;
use super::key::Key;
use super::parked::{LIMIT_MAX, Unpark};
use super::selector::Selector;
use super::waiting::{Search, note_skipped_sent};
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct Retry {
    #[arg(value_name = "KIND[/KEY]")]
    receiver: String,
    /// Try all work that has failed or is parked at once. Each selector other than --from implies this.
    #[arg(long)]
    now: bool,
    #[command(flatten)]
    selector: Selector,
    /// Act on at most N parked messages; with --now, on at most N entities.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=LIMIT_MAX))]
    limit: u32,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

#[derive(Debug, Clone, Args)]
#[command(group(ArgGroup::new("choice").args(SELECTORS).arg("all").required(true).multiple(true)))]
pub struct Cancel {
    #[arg(value_name = "KIND[/KEY]", value_parser = Key::parse_kind_or_whole)]
    target: Key,
    #[command(flatten)]
    selector: Selector,
    /// Cancel all messages, effects and timers. Without --id, replies and results stay unless they have failed.
    #[arg(long, conflicts_with_all = SELECTORS)]
    all: bool,
    /// Act on at most N entities.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=LIMIT_MAX))]
    limit: u32,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

/// One action on the work of one entity, or of a whole kind.
struct Sweep {
    action: EntityAction,
    target: Key,
    filter: Option<WorkFilter>,
    keys_max: usize,
    dry_run: bool,
}

impl Retry {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let Self { limit, dry_run, .. } = *self;
        if !self.now && self.selector.is_at_most_sender() {
            let unpark =
                Unpark { receiver: self.receiver.clone(), from: self.selector.from.clone(), limit, dry_run };
            return unpark.run(inquiry, EntityAction::Retry).await;
        }

        let target = Key::parse_kind_or_whole(&self.receiver).map_err(str::to_owned)?;
        let filter = self.selector.filter(&target)?;
        Sweep { action: EntityAction::RetryNow, target, filter, keys_max: limit as usize, dry_run }
            .run(inquiry)
            .await
    }
}

impl Cancel {
    pub(super) async fn run(&self, inquiry: &Inquiry) -> Result {
        let sweep = Sweep {
            action: EntityAction::Cancel,
            target: self.target.clone(),
            filter: self.selector.filter(&self.target)?,
            keys_max: self.limit as usize,
            dry_run: self.dry_run,
        };
        sweep.run(inquiry).await
    }
}

impl Sweep {
    async fn run(&self, inquiry: &Inquiry) -> Result {
        let mut hosts = Hosts::with_store_of(inquiry, &self.target.kind).await?;
        let is_whole_kind = self.target.key.is_empty();
        let listed = if is_whole_kind {
            self.matching_keys(inquiry, &mut hosts, self.keys_max + 1).await?
        } else if self.dry_run {
            // A host need not count in a dry run, so the list tells whether anything matches.
            self.matching_keys(inquiry, &mut hosts, 1).await?
        } else {
            BTreeSet::new()
        };
        let keys =
            if is_whole_kind { listed.iter().take(self.keys_max).collect() } else { vec![&self.target.key] };

        let verb = if self.action == EntityAction::Cancel { "cancel" } else { "retry" };
        let mut table = Table::default();
        for key in keys {
            let entity = Key { kind: self.target.kind.clone(), key: key.clone() };
            let changed = match self.apply(inquiry, &mut hosts, &entity).await {
                Ok(changed) => (changed > 0).then_some(changed),
                Err(failure) if table.rows.is_empty() => return Err(failure),
                // The table tells what was done before.
                Err(failure) => {
                    inquiry.fail(failure);
                    break;
                }
            };
            if changed.is_some() || (self.dry_run && listed.contains(key)) {
                row!(table, action = verb, entity = entity.to_string(), changed = changed);
            }
        }

        let mut response = Response::of(table, "nothing matches").with_more(listed.len() > self.keys_max);
        note_skipped_sent(&mut response, &self.target, self.filter.as_ref());
        response.summary.insert("dry_run", self.dry_run.into());
        response.lines.extend(self.dry_run.then(|| "dry run: nothing was changed".to_owned()));
        Ok(response)
    }

    /// The first `keys_max` keys that have work for the action.
    async fn matching_keys(
        &self,
        inquiry: &Inquiry,
        hosts: &mut Hosts,
        keys_max: usize,
    ) -> Result<BTreeSet<String>> {
        let mut search = Search::new(&self.target, self.filter.clone(), false);
        let mut keys = BTreeSet::new();
        while search.has_more && keys.len() < keys_max {
            if inquiry.is_interrupted() {
                return Err("interrupted; nothing was changed".to_owned().into());
            }
            for item in search.next_page(inquiry, hosts).await? {
                let has_failed = matches!(item.state(), WorkState::Failed | WorkState::Parked);
                if keys.len() < keys_max && (has_failed || self.action == EntityAction::Cancel) {
                    keys.insert(item.key);
                }
            }
        }
        Ok(keys)
    }

    /// Returns how many items of the entity were changed.
    async fn apply(&self, inquiry: &Inquiry, hosts: &mut Hosts, entity: &Key) -> Result<u64> {
        if inquiry.is_interrupted() {
            return Err(format!("interrupted before {entity}; repeat the command for the rest").into());
        }
        let mut request = action::request(self.action, entity, self.dry_run);
        request.filter.clone_from(&self.filter);
        Ok(action::perform(inquiry, hosts, request).await?.changed)
    }
}

/// The options of [`Selector`]. `cancel` needs one of them or `--all`, so that a forgotten option deletes nothing.
const SELECTORS: [&str; 6] = ["from", "to", "effect", "timer", "only", "id"];
