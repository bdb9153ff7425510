//! The name of an entity, and the search for its owner.

use std::borrow::Cow;
use std::fmt;

use regatta::attach::{EntityReport, EntityView, InspectEntities};

use super::hosts::Hosts;
use crate::inquiry::{Inquiry, Result};

#[derive(Debug, Clone)]
pub struct Key {
    pub(super) kind: String,
    pub(super) key: String,
}

impl Key {
    pub(super) fn parse(text: &str) -> std::result::Result<Self, &'static str> {
        let (kind, key) = text.split_once('/').ok_or("write the kind before the key, as in cart/alice")?;
        Ok(Self { kind: kind.to_owned(), key: key.to_owned() })
    }

    /// As [`parse`](Self::parse), but refuses an empty key, which a request takes for the whole kind.
    pub(super) fn parse_whole(text: &str) -> std::result::Result<Self, &'static str> {
        let entity = Self::parse(text)?;
        if entity.key.is_empty() {
            Err("the key is empty; write it after the kind, as in cart/alice")
        } else {
            Ok(entity)
        }
    }

    /// Reads a kind, for which the key is empty.
    pub(super) fn parse_kind(text: &str) -> std::result::Result<Self, &'static str> {
        if text.contains('/') {
            Err("this applies to a whole kind; leave the key out")
        } else {
            Ok(Self::or_kind(text))
        }
    }

    /// Reads a kind or an entity. `cart/` is neither, so an unset variable of a script does not choose all carts.
    pub(super) fn parse_kind_or_whole(text: &str) -> std::result::Result<Self, &'static str> {
        if text.contains('/') { Self::parse_whole(text) } else { Self::parse_kind(text) }
    }

    /// The entity that a text names, if a node hosts its kind.
    pub(crate) async fn hosted(inquiry: &Inquiry, text: &str) -> Option<Self> {
        let entity = Self::parse(text).ok()?;
        Hosts::of(inquiry, &entity.kind).await.is_ok().then_some(entity)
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
        let hosts = Hosts::of(inquiry, &self.kind).await?;
        let host = hosts.node();
        let report = inquiry.ask(host, &request).await?;
        match report.owner.clone().filter(|owner| owner != host) {
            Some(owner) => inquiry.ask(&owner, &request).await.map(|report| (owner, report)),
            None => Ok((host.to_owned(), report)),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind, self.key)
    }
}

/// A word as it is typed at the prompt or in a shell. A word with a zero byte cannot be typed, and stays as it is.
pub(super) fn quoted(word: &str) -> Cow<'_, str> {
    shlex::try_quote(word).unwrap_or(Cow::Borrowed(word))
}
