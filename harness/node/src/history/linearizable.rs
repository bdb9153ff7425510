//! Checkers of linearizability and of other properties: from the events of a run to the operations that [`regatta_linear`] judges and exports.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use regatta_linear::jepsen::Log;
use regatta_linear::{Property, Stamp, Verdict};
use regatta_scenario::model::PrintedModel;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::archive::ClientHistory;
use super::checker::{Checker, seconds};
use super::event::EventKind;

/// The operations on a model.
pub(super) type Operations<M> = regatta_linear::History<<M as Property>::Input, <M as Property>::Output>;

/// A model, and a way to find its operations in a history. An error says why they cannot be read.
pub trait Linearizability: Send + Sync {
    /// Whether the clients' operations have the property. `printed` counts only for those that programs print.
    fn verdict(&self, history: ClientHistory<'_>, printed: &PrintedModel) -> Result<Verdict, String>;

    /// The operations in Jepsen's format.
    fn export(&self, history: ClientHistory<'_>) -> Result<String, String>;
}

/// What the client of a model records. The number identifies the operation.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientEvent<I, O> {
    Invoked(u64, I),
    Answered(u64, O),
    Failed(u64, String),
    GivenUp(u64, String),
    /// The user's code has panicked, with this message.
    Panicked(String),
}

impl dyn Linearizability {
    /// The checker of `model` for the clients that record events of this kind.
    pub(crate) fn of_clients<M>(model: M, kind: String) -> Arc<Self>
    where
        M: Property<Input: Serialize + DeserializeOwned, Output: Serialize + DeserializeOwned>
            + Send
            + Sync
            + 'static,
    {
        Arc::new(Modelled { model, read: move |history: ClientHistory<'_>| recorded::<M>(history, &kind) })
    }

    /// As a checker that can only accept or refuse.
    pub(crate) fn plain(self: Arc<Self>) -> Checker {
        Arc::new(move |history| match self.verdict(history.into(), &PrintedModel::default())? {
            Verdict::Linearizable => Ok(()),
            Verdict::Violation(violation) => Err(violation.to_string()),
            Verdict::Unknown(why) => Err(why.to_string()),
        })
    }
}

pub(super) struct Modelled<M, R> {
    pub(super) model: M,
    pub(super) read: R,
}

impl<M, R> Linearizability for Modelled<M, R>
where
    M: Property<Input: Serialize, Output: Serialize> + Send + Sync,
    R: Fn(ClientHistory<'_>) -> Result<Operations<M>, String> + Send + Sync,
{
    fn verdict(&self, history: ClientHistory<'_>, _: &PrintedModel) -> Result<Verdict, String> {
        Ok(self.model.judge(&(self.read)(history)?))
    }

    fn export(&self, history: ClientHistory<'_>) -> Result<String, String> {
        let log = Log::of(&self.model, &(self.read)(history)?).map_err(|error| error.to_string())?;
        Ok(log.to_string())
    }
}

/// An operation whose client has crashed has no end, so it may have taken effect.
fn recorded<M>(history: ClientHistory<'_>, wanted: &str) -> Result<Operations<M>, String>
where
    M: Property<Input: DeserializeOwned, Output: DeserializeOwned>,
{
    let mut operations = Operations::<M>::new();
    let mut open = HashMap::new();
    for event in history.events() {
        let at_ns = event.at_ns;
        let (client, value) = match &event.kind {
            EventKind::Recorded { label, kind, value, .. } if kind == wanted => (label, value),
            _ => continue,
        };
        let problem = |what: String| format!("at {}, `{client}` {what}", seconds(at_ns));
        let event = ClientEvent::deserialize(value)
            .map_err(|error| problem(format!("recorded what cannot be read: {error}")))?;
        let mut end = |id| {
            open.remove(&id).ok_or_else(|| problem("ended an operation that it had not invoked".to_owned()))
        };

        operations.at(Stamp::Time(Duration::from_nanos(at_ns)));
        match event {
            ClientEvent::Answered(id, output) => operations.answer(end(id)?, output),
            ClientEvent::Failed(id, reason) => operations.fail(end(id)?, reason),
            ClientEvent::GivenUp(id, reason) => operations.give_up(end(id)?, reason),
            ClientEvent::Panicked(message) => return Err(problem(format!("panicked: {message}"))),
            ClientEvent::Invoked(id, input) => {
                open.insert(id, operations.invoke(client, input));
            }
        }
    }
    Ok(operations)
}
