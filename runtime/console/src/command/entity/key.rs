//! The name of an entity, and the search for its owner.

use regatta::attach::{EntityReport, EntityView, InspectEntities};

use super::hosts::host_of;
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

    /// The entity that a text names, if a node hosts its kind.
    pub(crate) async fn hosted(inquiry: &Inquiry, text: &str) -> Option<Self> {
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
}
