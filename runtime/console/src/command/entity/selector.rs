//! The options that choose among waiting work.

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use regatta::attach::{WorkFilter, WorkType};

use super::key::Key;
use crate::inquiry::Result;

// An empty name or id in a filter chooses everything, so an unset variable of a script must not become one.
#[derive(Debug, Clone, Args)]
pub(super) struct Selector {
    /// Only messages from this sender.
    #[arg(long, value_name = "KIND/KEY", group = "work")]
    pub(super) from: Option<String>,
    /// Only messages that the entity has sent to this receiver.
    #[arg(long, value_name = "KIND/KEY", group = "work", value_parser = Key::parse_whole)]
    to: Option<Key>,
    /// Only effects with this name.
    #[arg(long, value_name = "NAME", group = "work", value_parser = NonEmptyStringValueParser::new())]
    effect: Option<String>,
    /// Only timers with this name.
    #[arg(long, value_name = "NAME", group = "work", value_parser = NonEmptyStringValueParser::new())]
    timer: Option<String>,
    /// Only work of this type.
    #[arg(long, value_name = "TYPE", group = "work")]
    only: Option<Only>,
    /// Only the message or the effect with this id, as `entity waiting` shows it.
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Only {
    Messages,
    Sent,
    Effects,
    Timers,
}

impl Selector {
    /// Whether no option is given, apart from `--from`.
    pub(super) const fn is_at_most_sender(&self) -> bool {
        self.to.is_none()
            && self.effect.is_none()
            && self.timer.is_none()
            && self.only.is_none()
            && self.id.is_none()
    }

    /// The filter for the work of `target`. `None` chooses all.
    pub(super) fn filter(&self, target: &Key) -> Result<Option<WorkFilter>> {
        let (work, name) = match self {
            Self { from: Some(sender), .. } if sender.is_empty() => {
                return Err("--from is empty; name the sender, as in cart/alice".to_owned().into());
            }
            Self { from: Some(sender), .. } => (WorkType::Message, sender.clone()),
            Self { to: Some(receiver), .. } => (WorkType::Sent, receiver.to_string()),
            Self { effect: Some(name), .. } => (WorkType::Effect, name.clone()),
            Self { timer: Some(name), .. } => (WorkType::Timer, name.clone()),
            Self { only: Some(only), .. } => (only.work(), String::new()),
            Self { id: Some(_), .. } => (WorkType::Any, String::new()),
            _ => return Ok(None),
        };
        if work == WorkType::Sent && target.key.is_empty() {
            let kind = &target.kind;
            return Err(
                format!("sent messages are found only by their sender's key; write {kind}/KEY").into()
            );
        }

        let mut filter = WorkFilter::default();
        filter.set_work(work);
        filter.name = name;
        filter.id = self.id.clone().unwrap_or_default();
        Ok(Some(filter))
    }
}

impl Only {
    const fn work(self) -> WorkType {
        match self {
            Self::Messages => WorkType::Message,
            Self::Sent => WorkType::Sent,
            Self::Effects => WorkType::Effect,
            Self::Timers => WorkType::Timer,
        }
    }
}
