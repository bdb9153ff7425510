//! Queues the queries that arrive, and answers them.
//!
//! One blocking thread works through the queue. So a scan of all processes delays neither them nor the network, and a node
//! whose workers are blocked can still be inspected.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;

use prost::Message;
use regatta_proto::wire::query::{Query, QueryAnswer, QueryDenied, QueryKind, QueryReply, QueryReplyKind};

use super::page::cut;
use crate::attach::{
    DigestNames, EntryTable, Forget, Inspect, InspectEntities, ListEntries, ListNames, ListProcesses,
    OperateEntity, ProcessOrder, StartTrace, Target, VERSION,
};
use crate::cluster::access::{Operation, Right, Verb};
use crate::cluster::core::Core;
use crate::cluster::state::attach::Asker;

/// Queries of one principal that wait for their answer.
const PENDING_MAX: usize = 64;

/// The body of an answer.
pub(super) enum Body {
    Ready(Vec<u8>),
    /// It depends on a process. The error is the reason of a refusal.
    Later(Pin<Box<dyn Future<Output = Result<Vec<u8>, String>> + Send>>),
    /// The peer lacks a right that only the body of its query asks for.
    Denied,
}

impl Core {
    /// Accepts a query that the engine has authorised.
    pub(crate) fn serve(&self, asker: Asker, query: Query) {
        let mut queue = self.attach.queue.lock();
        let pending = queue.pending.entry(asker.peer.clone()).or_default();
        if *pending == PENDING_MAX {
            drop(queue);
            return self.reply(&asker, QueryReplyKind::Denied(QueryDenied { limited: true }));
        }
        *pending += 1;
        queue.waiting.push_back((asker, query));
        let had_worker = std::mem::replace(&mut queue.has_worker, true);
        drop(queue);
        if !had_worker && let Some(core) = self.this.upgrade() {
            self.runtime.run_blocking(Box::new(move || {
                while let Some((asker, query)) = core.next_query() {
                    core.answer_peer(asker, &query);
                }
            }));
        }
    }

    /// Answers a query of the node's own program.
    pub(super) async fn answer_own(&self, query: &Query) -> Result<QueryAnswer, String> {
        let (body, cost_ns) = self.carry_out(None, query)?;
        let body = match body {
            Body::Ready(body) => body,
            Body::Later(body) => body.await?,
            Body::Denied => unreachable!("the node's own program needs no right"),
        };
        Ok(QueryAnswer { body, cost_ns })
    }

    fn next_query(&self) -> Option<(Asker, Query)> {
        let mut queue = self.attach.queue.lock();
        queue.has_worker = !queue.waiting.is_empty();
        queue.waiting.pop_front()
    }

    fn answer_peer(self: &Arc<Self>, asker: Asker, query: &Query) {
        let is_connected = || self.peers.by_connection(asker.connection).is_some();
        let result = if is_connected() { self.carry_out(Some(&asker), query) } else { Err(String::new()) };
        if !is_connected() {
            // The connection may have ended just before the query started a trace or a window.
            self.detach(asker.connection);
        }
        match result {
            Err(reason) => self.finish(&asker, Err(reason), 0),
            Ok((Body::Ready(body), cost_ns)) => self.finish(&asker, Ok(body), cost_ns),
            Ok((Body::Denied, _)) => {
                self.end_query(&asker, QueryReplyKind::Denied(QueryDenied { limited: false }));
            }
            Ok((Body::Later(mut body), mut cost_ns)) => {
                let core = self.clone();
                self.run_boxed(Box::pin(async move {
                    let body = poll_fn(|poller| {
                        let (begun, polled) = (core.runtime.age(), body.as_mut().poll(poller));
                        cost_ns += core.runtime.age().saturating_sub(begun);
                        polled
                    });
                    let body = body.await;
                    core.finish(&asker, body, cost_ns);
                }));
            }
        }
    }

    fn finish(&self, asker: &Asker, body: Result<Vec<u8>, String>, cost_ns: u64) {
        let reply = match body {
            Ok(body) => QueryReplyKind::Answer(QueryAnswer { body, cost_ns }),
            Err(reason) => QueryReplyKind::Refused(cut(&reason, 1_024)),
        };
        self.end_query(asker, reply);
    }

    fn end_query(&self, asker: &Asker, reply: QueryReplyKind) {
        self.attach.queue.lock().pending.retain(|peer, pending| {
            *pending -= usize::from(*peer == asker.peer);
            *pending > 0
        });
        self.reply(asker, reply);
    }

    fn reply(&self, asker: &Asker, kind: QueryReplyKind) {
        self.with_engine(|_, engine, _| {
            engine.reply(asker.connection, asker.stream, &QueryReply { kind: Some(kind) });
        });
    }

    /// Returns the body and its cost in nanoseconds, or the reason of a refusal.
    fn carry_out(&self, asker: Option<&Asker>, query: &Query) -> Result<(Body, u64), String> {
        if query.version != VERSION {
            return Err(format!(
                "the request has version {}, and the node speaks version {VERSION}",
                query.version
            ));
        }
        let (begun, owner) = (self.runtime.age(), asker.map_or(0, |asker| asker.connection.generation));
        let body = match query.kind() {
            QueryKind::Unknown => return Err("this node does not know the request".to_owned()),
            QueryKind::Status => {
                Body::Ready([self.status().encode_to_vec(), self.health().encode_to_vec()].concat())
            }
            QueryKind::Peers => ready(&self.list_peers(&decode(query)?)),
            QueryKind::Entries if decode::<DigestNames>(query)?.digests => ready(&self.digest_names()),
            QueryKind::Entries => {
                let request: ListEntries = decode(query)?;
                check_known::<EntryTable>("table", request.table)?;
                let ListNames { buckets, .. } = decode(query)?;
                ready(&self.list_entries(&request, &buckets.into_iter().collect()))
            }
            QueryKind::List => {
                let request: ListProcesses = decode(query)?;
                check_known::<ProcessOrder>("order", request.order)?;
                ready(&self.list_processes(owner, &request)?)
            }
            QueryKind::Tree => self.list_tree(decode(query)?),
            QueryKind::Inspect if decode::<InspectEntities>(query)?.view != 0 => {
                self.inspect_entities(asker, decode(query)?, query.payloads)?
            }
            QueryKind::Inspect => {
                let request: Inspect = decode(query)?;
                if query.payloads {
                    self.audit(asker, Verb::Payload, &request.target, "mailbox")?;
                }
                ready(&self.inspect(&request, query.payloads)?)
            }
            QueryKind::Trace => {
                let request: StartTrace = decode(query)?;
                let verb = if query.payloads { Verb::Payload } else { Verb::Trace };
                self.audit(
                    asker,
                    verb,
                    &Target { pid: Some(request.process), ..Target::default() },
                    "trace",
                )?;
                ready(&self.start_trace(owner, request, query.payloads)?)
            }
            QueryKind::TraceRead => ready(&self.read_trace(owner, &decode(query)?)?),
            QueryKind::Operate if decode::<OperateEntity>(query)?.action != 0 => {
                self.operate_entity(asker, decode(query)?)?
            }
            QueryKind::Operate if !decode::<Forget>(query)?.node.is_empty() => {
                self.forget_for_operator(asker, &decode(query)?)?
            }
            QueryKind::Operate => self.operate(asker, decode(query)?, decode(query)?)?,
        };
        Ok((body, self.runtime.age().saturating_sub(begun)))
    }

    /// Records what a peer is about to do. If the audit log cannot take the line, the peer may not do it.
    pub(super) fn audit(
        &self,
        asker: Option<&Asker>,
        right: impl Into<Right>,
        target: &Target,
        detail: &str,
    ) -> Result<(), String> {
        let Some(Asker { peer, serial, .. }) = asker else { return Ok(()) };
        let target = &match target.pid {
            Some(pid) if self.runtime.is_here(pid.into()) => format!("#{}", pid.serial),
            Some(pid) => regatta_proto::id::Pid::from(pid).to_string(),
            None if target.name.is_empty() => self.id.name.to_string(),
            None => cut(&target.name, 255),
        };
        if let Some(log) = &self.guard.audit {
            let operation = Operation { peer, serial, right: right.into(), target, detail };
            let recorded = log.record_first(&self.id.name, &**self.runtime.clock(), operation);
            recorded.map_err(|error| error.to_string())?;
        }
        tracing::info!(target: "regatta::audit", node = %self.id.name, %peer, target, "attach: {}", detail.escape_debug());
        Ok(())
    }
}

pub(super) fn ready(reply: &impl Message) -> Body {
    Body::Ready(reply.encode_to_vec())
}

fn decode<R: Message + Default>(query: &Query) -> Result<R, String> {
    R::decode(&query.body[..]).map_err(|error| error.to_string())
}

/// Refuses a value of a later release. Its getter would return the default, and the answer would be to another question.
fn check_known<E: TryFrom<i32>>(field: &str, value: i32) -> Result<(), String> {
    E::try_from(value).map(drop).map_err(|_| format!("this node does not know the {field} {value}"))
}
