//! Sends messages and requests.

use std::sync::Arc;
use std::time::Duration;

use regatta::{ClusterNode, Context, ExitReason, NodeId, Pid, Received, SendError};
use regatta_scenario::model::Address;
use serde_json::Value;
use tokio::sync::oneshot;

use super::dispatch::Agent;
use crate::behaviour::message::{self, HEADER_BYTES, Kind, Message};
use crate::behaviour::{HARNESS_LABEL, SharedState};
use crate::world::command::{NodeReply, SendCommand};
use crate::world::error::{Cause, NodeError};

impl Agent {
    /// Sends numbered messages, from a process of the scenario or from temporary ones.
    pub(super) async fn send(&self, command: SendCommand) -> Result<(), NodeError> {
        let (node, shared) = (self.node.clone(), self.context.shared.clone());
        if let Some(from) = command.from {
            return self.run_in(from, send_all(node, shared, from, command)).await?;
        }
        let senders: Vec<_> = (0..command.senders.max(1))
            .map(|_| {
                let (node, shared, command) = (node.clone(), shared.clone(), command.clone());
                self.temporary("sender", |context| async move {
                    send_all(node, shared, context.pid(), command).await
                })
            })
            .collect();
        for sender in senders {
            sender.await?;
        }
        Ok(())
    }

    /// Sends a request of `payload` bytes from a temporary process, and returns the body of the reply: a number
    /// if it is one. The reply goes to an alias, so that a late one does not arrive.
    pub(super) async fn call(
        &self,
        target: Pid,
        route: Address,
        payload: u64,
        deadline: Duration,
    ) -> NodeReply {
        let body = vec![b'x'; usize::try_from(payload).unwrap_or(0).saturating_sub(HEADER_BYTES)];
        let (number, shared) = (self.context.shared.next_number(), self.context.shared.clone());
        let node = self.node.clone();
        let call = self.temporary("call", move |mut context| async move {
            // A monitor opens no connection, and would fire at once. The request may open one.
            let has_target = |peer: &NodeId| peer.incarnation == target.incarnation();
            let is_connected =
                has_target(node.id()) || node.connections().iter().any(|it| has_target(&it.peer));
            if is_connected {
                context.monitor(target);
            }

            let request = message::write(Kind::Request, context.alias_once(), number, &body);
            shared.record_sent(&request, target);
            send_by(&node, &route, target, &request).await.map_err(|error| {
                let cause = match error {
                    SendError::NoProc | SendError::StaleIncarnation => Cause::NoProc,
                    SendError::NoConnection => Cause::NoConnection,
                    _ => Cause::Other,
                };
                NodeError::with_cause(cause, format!("the request was not sent: {error}"))
            })?;
            if !is_connected {
                context.monitor(target);
            }

            loop {
                match context.recv_timeout(deadline).await {
                    None => return Err(NodeError::with_cause(Cause::Timeout, "no reply came in time")),
                    Some(Received::Down { reason, .. }) => {
                        let is_lost = reason == ExitReason::NoConnection;
                        let cause = if is_lost { Cause::NoConnection } else { Cause::NoProc };
                        return Err(NodeError::with_cause(cause, format!("the process is gone: {reason}")));
                    }
                    Some(Received::Message(bytes)) => {
                        let Some(reply) = Message::read(bytes) else { continue };
                        shared.record_received(&reply, context.pid());
                        if reply.kind == Kind::Reply && reply.number == number {
                            let text = String::from_utf8_lossy(reply.body());
                            return Ok(text.parse::<u64>().map_or_else(|_| Value::from(text), Value::from));
                        }
                    }
                    Some(_) => {}
                }
            }
        });
        call.await
    }

    /// Starts a temporary process. The future is its result.
    fn temporary<T, F, B>(
        &self,
        label: &'static str,
        body: B,
    ) -> impl Future<Output = Result<T, NodeError>> + use<T, F, B>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NodeError>> + Send + 'static,
        B: FnOnce(Context) -> F + Send + 'static,
    {
        let (done, result) = oneshot::channel();
        self.node.runtime().spawn(move |context| async move {
            context.set_label(format!("{HARNESS_LABEL}{label}"));
            let _unwanted = done.send(body(context).await);
        });
        let early = move |_| Err(NodeError::new(format!("the {label} process ended early")));
        async move { result.await.unwrap_or_else(early) }
    }
}

/// Sends numbered messages.
async fn send_all(
    node: ClusterNode,
    shared: Arc<SharedState>,
    me: Pid,
    command: SendCommand,
) -> Result<(), NodeError> {
    let size = usize::try_from(command.payload).unwrap_or(HEADER_BYTES).max(HEADER_BYTES);
    let (mut buffer, target) = (vec![0; size], command.target);
    for number in command.first..command.first + command.count {
        message::seal(&mut buffer, Kind::Data, me, number);
        shared.order.stamp(&mut buffer);
        shared.record_sent(&buffer, target);
        send_by(&node, &command.route, target, &buffer).await.map_err(NodeError::new)?;
    }
    Ok(())
}

/// Sends a message to a process. If the address is a name, it is sent by name, so that the cluster routes it.
async fn send_by(node: &ClusterNode, route: &Address, target: Pid, message: &[u8]) -> Result<(), SendError> {
    match route {
        Address::Global(name) => node.send_global(name, message).await,
        Address::Local { name, node: there } => node.send(there, name, message).await,
        Address::Label(_) => node.runtime().send(target, message.to_vec()).await,
    }
}
