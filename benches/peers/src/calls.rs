//! The typed call of the workload: a struct goes to one server, which answers with a number from it.

use serde::{Deserialize, Serialize};

use crate::clients::Client;
use crate::workload::Failure;

/// The name of the server.
pub(crate) const SERVER: &str = "store";
/// Callers whose calls per second are measured.
pub(crate) const CALLERS: u32 = 64;

/// The request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Put {
    /// What the server answers.
    pub(crate) id: u64,
    name: String,
    price: f64,
    in_stock: bool,
}

impl Put {
    /// The next request of a client.
    pub(crate) fn next(client: &Client) -> Self {
        Self { id: client.answers(), name: "a pound of apples".into(), price: 2.5, in_stock: true }
    }
}

/// Checks and counts a reply. Returns whether the client calls again.
pub(crate) fn replied(client: &Client, reply: Result<u64, Failure>) -> bool {
    let failure = match reply {
        Ok(id) if id == client.answers() => return client.answered(),
        Ok(id) => Failure::Process(format!("call {} got the reply to call {id}", client.answers())),
        Err(failure) => failure,
    };
    client.fail(failure);
    false
}
