//! The node as its engine sees it: signals are delivered to the runtime, events to those that wait for them.

use std::collections::BTreeSet;
use std::time::Instant;

use regatta_proto::access::{Denial, Principal};
use regatta_proto::connection::outgoing::Outgoing;
use regatta_proto::host::{Event, Host, PeerConnectionId};
use regatta_proto::id::{Name, Pid};
use regatta_proto::signal::Delivery;
use regatta_proto::signal::Signal;
use regatta_proto::signal::TargetRef;
use regatta_proto::wire::mark::Mark;

use super::shared::Core;
use crate::actor::{SendError, foreign};
use crate::cluster::access::Audited;
use crate::cluster::events::NodeEvent;
use crate::cluster::state::attach::Asker;
use crate::cluster::state::outbox::Outbox;
use crate::cluster::state::work::{SpawnOrder, Spawner, Work};

/// The host of one call into the engine.
pub(crate) struct NodeHost<'a> {
    core: &'a Core,
    now: Instant,
    work: Vec<Work>,
    abandoned: Vec<(PeerConnectionId, Outgoing)>,
}

impl<'a> NodeHost<'a> {
    pub(crate) fn new(core: &'a Core, now: Instant) -> Self {
        Self { core, now, work: Vec::new(), abandoned: Vec::new() }
    }

    /// The frames that were queued for connections that have ended.
    pub(crate) fn take_abandoned(&mut self) -> Vec<(PeerConnectionId, Outgoing)> {
        std::mem::take(&mut self.abandoned)
    }

    pub(crate) fn into_work(self) -> Vec<Work> {
        self.work
    }

    /// Logs that this node or another one refused a connection, unless that happens too often.
    fn rejected(&self, what: std::fmt::Arguments<'_>, remedy: &str) {
        if let Some(left_out) = self.core.guard.rejections.lock().admit(self.now) {
            tracing::warn!(node = %self.core.id.name, remedy, left_out, "{what}");
        }
    }

    fn denied(&self, denial: &Denial) {
        if let Some(left_out) = self.core.guard.denials.lock().admit(self.now) {
            let Denial { peer, verb, target, reason, .. } = denial;
            tracing::warn!(node = %self.core.id.name, left_out, "denied `{verb}` on {target:?} to {peer}: {reason}");
        }
        self.audit(&Audited::Denied(denial));
    }

    fn audit(&self, refusal: &Audited<'_>) {
        if let Some(log) = &self.core.guard.audit {
            log.record(&self.core.id.name, &**self.core.runtime.clock(), refusal);
        }
    }

    fn changed(&self) {
        self.core.changed();
    }
}

impl Host for NodeHost<'_> {
    #[inline(always)]
    fn deliver(&mut self, from: Pid, to: TargetRef<'_>, signal: Signal, mark: Option<Mark>) -> Delivery {
        let may_be_marked = self.core.runtime.is_tracing() && !matches!(signal, Signal::TraceMark { .. });
        let delivered = match to {
            _ if mark.is_some() => self.core.runtime.deliver_typed(from, to, signal, mark),
            TargetRef::Serial(serial) => self.core.runtime.deliver(from, serial, signal),
            TargetRef::Name(name) => self.core.runtime.deliver_named(from, name, signal),
            TargetRef::Group(group) => {
                if let Signal::Message(payload) = signal {
                    self.core.runtime.deliver_group(from, group, &payload);
                }
                Ok(())
            }
        };
        if may_be_marked {
            self.core.runtime.trace_unmark(from);
        }
        // The runtime counts what cannot be delivered.
        match delivered {
            Ok(()) => Delivery::Delivered,
            Err(SendError::MailboxFull) => Delivery::MailboxFull,
            Err(_) => Delivery::NoProc,
        }
    }

    fn event(&mut self, event: Event) {
        // It wakes tasks of the program. A waker that panics must not leave the engine half changed.
        let _panic = foreign::catch(|| self.handle(event));
    }

    fn wall_ms(&self) -> u64 {
        self.core.runtime.clock().unix_us() / 1_000
    }

    fn has_names(&self, serial: u64, matches: impl FnOnce(&BTreeSet<Name>) -> bool) -> bool {
        self.core.runtime.has_names(serial, matches)
    }

    #[inline]
    fn names_epoch(&self) -> u64 {
        self.core.runtime.names_epoch()
    }

    fn factory_of(&self, serial: u64, peer: &Principal) -> Option<Name> {
        let serial = self.core.runtime.resolve_alias(serial);
        self.core.children.lock().factory_of(serial, peer)
    }

    fn children(&self, peer: &Principal) -> usize {
        self.core.children.lock().count(peer)
    }
}

impl NodeHost<'_> {
    fn handle(&mut self, event: Event) {
        let core = self.core;
        match event {
            Event::DialEnded { token, result } => {
                if let Some(dial) = core.awaited.dials.lock().remove(&token) {
                    // Fails if the caller has stopped waiting.
                    let _ = dial.send(result);
                }
            }
            Event::Connected { peer, connection, dialed, budget, message_bytes_max } => {
                let (node, generation) = (&core.id.name, connection.generation);
                tracing::info!(%node, %peer, generation, dialed, "connection up");
                core.peers.up(Outbox::new(peer, connection, budget, message_bytes_max));
                self.changed();
            }
            Event::Disconnected { peer, connection, cause } => {
                let (node, generation) = (&core.id.name, connection.generation);
                tracing::info!(%node, %peer, generation, %cause, "connection down");
                let left = core.peers.down(connection).and_then(|peer| peer.close());
                self.abandoned.extend(left.map(|outgoing| (connection, outgoing)));
                core.kill_bound(connection);
                core.detach(connection);
                self.changed();
            }
            Event::NodeChanged { node, change } => {
                tracing::info!(node = %core.id.name, peer = %node, %change, "member");
                core.events.publish(NodeEvent::new(node, change));
                self.changed();
            }
            Event::MemberDialFailed { node } => {
                tracing::info!(node = %core.id.name, peer = %node, "a member did not answer a dial");
                self.changed();
            }
            Event::ViewChanged | Event::Introduced => self.changed(),
            Event::DialFailed { addr, error } => {
                let node = &core.id.name;
                match error.remedy() {
                    Some(remedy) => {
                        self.rejected(format_args!("could not connect to {addr}: {error}"), remedy);
                    }
                    None => tracing::debug!(%node, %addr, %error, "a dial failed"),
                }
                self.changed();
            }
            Event::Denied(denial) => self.denied(&denial),
            Event::SignalDenied { target, sender, answer } => {
                core.runtime.trace_unmark(sender);
                core.runtime.answer_denied(target, sender, answer);
            }
            Event::PeerRejected { addr, reason, detail, remedy } => {
                self.audit(&Audited::Handshake { addr, reason, detail: &detail });
                let what = format_args!("a connection from {addr} was not accepted: {detail}");
                self.rejected(what, remedy.unwrap_or("none is needed if this is rare"));
                self.changed();
            }
            Event::Writable { connection } => {
                if let Some(peer) = core.peers.by_connection(connection) {
                    peer.writable();
                }
            }
            Event::NameOwner { name, owner } => {
                let mut names = core.names.write();
                match owner {
                    Some(owner) => names.insert(name, owner, core.runtime.age_at(self.now)),
                    None => names.remove(name.as_str()),
                }
                drop(names);
                self.changed();
            }
            Event::GroupMember { group, pid, count } => {
                core.runtime.remote_membership(&group, pid, count);
                self.changed();
            }
            Event::NameLost { name, serial, winner } => {
                self.work.push(Work::NameLost { loss: core.loss(name, serial), winner });
            }
            Event::ConfirmEnded { call, result } => {
                if let Some(confirm) = core.awaited.confirms.lock().remove(&call) {
                    // Fails if the caller has stopped waiting. It then withdraws the name.
                    let _ = confirm.send(result);
                }
            }
            Event::ConfirmationLost { name, serial, token } => {
                self.work.push(Work::NameUnconfirmed { loss: core.loss(name, serial), token });
            }
            Event::SpawnRequested { connection, caller, request, start, admitted: Ok(principal) } => {
                core.children.lock().reserve(&principal);
                let is_supervised = start.is_some() && request.link;
                let order = SpawnOrder { caller, request, is_supervised, start };
                self.work.push(Work::Spawn { peer: Spawner { connection, principal }, order });
            }
            Event::SpawnRequested { connection, caller, request, admitted: Err(refusal), .. } => {
                core.reply_to_spawn(connection, caller, &request, Err(refusal));
            }
            Event::AckRequested { connection, call, delivery } => {
                if let Some(peer) = core.peers.by_connection(connection) {
                    // Fails if the connection has ended. Its end also ends the peer's call.
                    let _ = core.answer(&peer, |outgoing| Ok(outgoing.ack(call, delivery)));
                }
            }
            Event::QueryReceived { connection, stream, query, peer, serial } => {
                self.work
                    .push(Work::AnswerQuery { asker: Asker { connection, stream, peer, serial }, query });
            }
            Event::CallEnded { call, result } => core.call_ended(call, result),
            Event::LateSpawn { caller, child, link, monitor } => {
                core.runtime.disown_remote(caller, child, link, monitor);
            }
            Event::WatcherLost { target, watcher, reference } => {
                core.runtime.forget_remote_watcher(target, watcher, reference);
            }
        }
    }
}
