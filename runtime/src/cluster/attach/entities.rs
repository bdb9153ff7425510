//! Passes requests about entities on to the desk of their kind.

use std::sync::{Arc, Weak};

use prost::Message;

use super::operate::WAIT_MAX;
use super::page::{cut, fill};
use super::serve::{Body, ready};
use crate::actor::foreign;
use crate::actor::timers::Deadline;
use crate::attach::{
    DeskAnswer, EntityAction, EntityDesk, EntityReport, EntityView, InspectEntities, OperateEntity,
    WorkFilter, WorkType,
};
use crate::cluster::access::Verb;
use crate::cluster::core::Core;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::attach::Asker;

/// What is left of an answer's frame beside its envelope.
const ANSWER_BYTES_MAX: usize = 48 << 10;

impl ClusterNode {
    /// Lets operators work with a kind of entities by key, until the desk is dropped. A node that hosts entities does this.
    #[doc(hidden)]
    pub fn add_entity_desk(&self, desk: &Arc<impl EntityDesk>) {
        let mut desks = self.core().attach.desks.lock();
        desks.retain(|desk| desk.strong_count() > 0);
        desks.push(Arc::downgrade(desk) as _);
    }
}

impl Core {
    pub(super) fn inspect_entities(
        &self,
        asker: Option<&Asker>,
        request: InspectEntities,
        payloads: bool,
    ) -> Result<Body, String> {
        match request.view() {
            EntityView::Unknown => Err("this node does not know the view".to_owned()),
            EntityView::Busiest => {
                let all = foreign::catch(|| self.desks().iter().flat_map(|desk| desk.busiest()).collect());
                let mut all: Vec<_> = all.map_err(|panic| format!("a desk has panicked: {panic}"))?;
                all.sort_by_key(|usage| std::cmp::Reverse(usage.calls.max(usage.longest_ns / 1_000_000)));
                Ok(ready(&EntityReport {
                    busiest: fill(&mut all.into_iter(), usize::MAX),
                    ..Default::default()
                }))
            }
            view => {
                if payloads {
                    let target = format!("{}/{}", request.kind, request.key);
                    let detail = if view == EntityView::Waiting {
                        "waiting work of an entity"
                    } else {
                        "state of an entity"
                    };
                    self.audit(asker, Verb::Payload, &target.as_str().into(), detail)?;
                }
                let desk = self.desk(&request.kind, &request.through)?;
                Ok(self.later("", move || desk.inspect(request, payloads)))
            }
        }
    }

    pub(super) fn operate_entity(
        &self,
        asker: Option<&Asker>,
        request: OperateEntity,
    ) -> Result<Body, String> {
        let OperateEntity { sender, name, .. } = &request;
        let action = match request.action() {
            EntityAction::Unknown => return Err("this node does not know the action".to_owned()),
            EntityAction::Call => "call an entity",
            EntityAction::Stop => "stop an entity",
            EntityAction::Delete => "delete an entity",
            EntityAction::Retry => &format!("retry the message from {sender:.600} to an entity"),
            EntityAction::DropAll => &format!("drop all messages from {sender:.600} to an entity"),
            EntityAction::Drop => &format!("drop the message from {sender:.600} to an entity"),
            EntityAction::RetryNow => &format!("retry {} of an entity", chosen(request.filter.as_ref())),
            EntityAction::Cancel => &format!("cancel {} of an entity", chosen(request.filter.as_ref())),
            EntityAction::Erase => "erase an entity",
            EntityAction::Pause => &format!("pause the effect {name:.64}"),
            EntityAction::Resume => &format!("resume the effect {name:.64}"),
            EntityAction::Rebuild => &format!("rebuild the projection {name:.64}"),
        };
        let target = format!("{}/{}", request.kind, request.key);
        let detail = format!("{}{action}", if request.dry_run { "dry run: " } else { "" });
        self.audit(asker, Verb::Operate, &target.as_str().into(), &detail)?;

        let desk = self.desk(&request.kind, &request.through)?;
        Ok(self.later("; it may still happen", move || desk.operate(request)))
    }

    fn desks(&self) -> Vec<Arc<dyn EntityDesk>> {
        self.attach.desks.lock().iter().filter_map(Weak::upgrade).collect()
    }

    fn desk(&self, kind: &str, through: &str) -> Result<Arc<dyn EntityDesk>, String> {
        let kind = if through.is_empty() { kind } else { through };
        let found = self.desks().into_iter().find(|desk| desk.kind() == kind);
        found.ok_or_else(|| format!("this node hosts no entities `{}`", cut(kind, 64)))
    }

    /// Waits for a desk for a bounded time. `if_late` ends the sentence about that.
    fn later(&self, if_late: &'static str, ask: impl FnOnce() -> DeskAnswer + Send + 'static) -> Body {
        let runtime = self.runtime.clone();
        Body::Later(Box::pin(async move {
            let report = tokio::select! {
                biased;
                answer = foreign::catch_async(async { ask().await }) => {
                    answer.map_err(|panic| format!("a desk has panicked: {panic}"))??
                }
                () = Deadline::after(&runtime, None, WAIT_MAX) => {
                    return Err(format!("the entity or its store has not answered within {WAIT_MAX:?}{if_late}"));
                }
            };
            match report.encoded_len() {
                ..=ANSWER_BYTES_MAX => Ok(report.encode_to_vec()),
                bytes => Err(format!(
                    "it is done, but the answer has {bytes} bytes, and at most {ANSWER_BYTES_MAX} fit"
                )),
            }
        }))
    }
}

/// What a filter chooses, for the audit log.
fn chosen(filter: Option<&WorkFilter>) -> String {
    let Some(filter) = filter else { return "all waiting work".to_owned() };
    let work = match filter.work() {
        WorkType::Any => "waiting work",
        WorkType::Message => "messages",
        WorkType::Effect => "effects",
        WorkType::Timer => "timers",
        WorkType::Sent => "sent messages",
    };
    let parts = [work, &cut(&filter.name, 600), &cut(&filter.id, 64)];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}
