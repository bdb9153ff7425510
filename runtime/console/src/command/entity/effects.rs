//! `entity pause` and `entity resume`: hold back an effect type of a kind on all of its hosts.
//!
//! All hosts obey within about a second, but attempts that are already running continue.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use regatta::attach::EntityAction;

use super::action;
use super::hosts::Hosts;
use super::key::Key;
use crate::inquiry::{Inquiry, Result};
use crate::response::Response;
use crate::table::{Table, row};

#[derive(Debug, Clone, Args)]
pub struct OnEffect {
    #[arg(value_name = "KIND", value_parser = Key::parse_kind)]
    target: Key,
    /// The name of the effect, as `entity waiting` shows it.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    effect: String,
    /// Check the right and the arguments, but change nothing.
    #[arg(long)]
    pub(super) dry_run: bool,
}

impl OnEffect {
    pub(super) async fn run(&self, inquiry: &Inquiry, action: EntityAction) -> Result {
        let kind = self.target.kind.as_str();
        let mut hosts = Hosts::of(inquiry, kind).await?;
        let mut request = action::request(action, &self.target, self.dry_run);
        request.name.clone_from(&self.effect);
        action::perform(inquiry, &mut hosts, request).await?;

        let verb = if action == EntityAction::Pause { "pause" } else { "resume" };
        let effect = format!("the effect `{}` of {kind}", self.effect);
        let line = match action {
            _ if self.dry_run => format!("dry run: would {verb} {effect}"),
            EntityAction::Pause => {
                format!("paused {effect}; all hosts follow within a second, and attempts that run go on")
            }
            _ => format!("resumed {effect}; all hosts follow within a second"),
        };

        let mut table = Table::default();
        row!(table, action = verb, kind = kind, effect = self.effect.as_str(), node = hosts.node());
        let summary = [("dry_run", self.dry_run.into())].into();
        Ok(Response { table, lines: vec![line], summary, ..Response::default() })
    }
}
