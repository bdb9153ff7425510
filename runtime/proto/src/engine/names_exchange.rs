//! Exchanges of names: a round trip on the control stream, after which two nodes know each other's names.
//!
//! A question and its answer each follow all earlier changes to their sender's names. They leave with the announcements of
//! those changes, so any number of exchanges at about the same time cost one message in each direction.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use super::connection::{PeerConnection, Phase, live};
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::host::{CallError, CallOutcome, Event, Host, PeerConnectionId};
use crate::limits::NEVER;
use crate::signal::Delivery;
use crate::wire::control::{ControlBody, NamesExchange};

/// The exchanges on one connection.
#[derive(Debug, Default)]
pub(super) struct NamesExchanges {
    /// What the next message says.
    counts: NamesExchange,
    /// Whether the counts have changed since the last message.
    pub(super) is_due: bool,
    /// The calls of the latest questions, oldest first. The last one asked the question `counts.asked`.
    waiting: VecDeque<u64>,
    /// The peer's latest message, while a rate limit delays claims that came before it.
    pub(super) held: Option<NamesExchange>,
}

impl Engine {
    /// Exchanges names with a peer. The result arrives as [`Event::CallEnded`] with the same `call`, at the latest when the
    /// timeout expires. After a success, the peer has this node's names as of this call, and this node has the names that
    /// the peer had after that.
    pub fn exchange_names(
        &mut self,
        now: Instant,
        connection: PeerConnectionId,
        call: u64,
        timeout: Duration,
        host: &mut impl Host,
    ) {
        let error = match live(&mut self.connections, connection) {
            None => CallError::NotSent,
            Some(_) if self.calls.len() >= self.limits.calls_max => CallError::TooMany,
            Some(entry) => {
                let exchanges = &mut entry.names_exchanges;
                // A peer that never answers must not let expired calls pile up.
                while exchanges.waiting.pop_front_if(|call| !self.calls.contains(*call)).is_some() {}

                exchanges.waiting.push_back(call);
                exchanges.counts.asked += 1;
                exchanges.is_due = true;
                self.calls.insert(call, connection.index, now + timeout.min(NEVER));
                return self.names_changed(now);
            }
        };
        host.event(Event::CallEnded { call, result: Err(error) });
    }

    /// Sends the questions and answers that are due. All changes to the names must have been announced.
    pub(super) fn send_names_exchanges(&mut self, now: Instant, host: &mut impl Host) {
        for index in 0..self.connections.len() as ConnectionIndex {
            let Some(connection) = self.connections[index as usize].as_deref_mut() else { continue };
            // The end of a full transfer schedules the message again.
            let may_send = connection.phase == Phase::Live && connection.paging.is_none();
            if !may_send || !std::mem::take(&mut connection.names_exchanges.is_due) {
                continue;
            }

            match connection.send_control(ControlBody::NamesExchange(connection.names_exchanges.counts)) {
                Ok(()) => self.mark_dirty(index),
                Err(refusal) => self.end(now, index, (&refusal).into(), Some(&refusal), host),
            }
        }
    }

    pub(super) fn handle_names_exchange(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        theirs: NamesExchange,
        host: &mut impl Host,
    ) {
        // Otherwise both nodes would take each other's claims for known.
        if self.names.has_delayed_claims(connection.peer_id()) {
            connection.names_exchanges.held = Some(theirs);
            return;
        }

        let exchanges = &mut connection.names_exchanges;
        exchanges.held = None;
        if theirs.asked > exchanges.counts.answered {
            exchanges.counts.answered = theirs.asked;
            exchanges.is_due = true;
            self.names_changed(now);
        }

        let unanswered = exchanges.counts.asked.saturating_sub(theirs.answered);
        while exchanges.waiting.len() as u64 > unanswered
            && let Some(call) = exchanges.waiting.pop_front()
        {
            if self.calls.complete(call, connection.id.index) {
                host.event(Event::CallEnded { call, result: Ok(CallOutcome::Delivery(Delivery::Delivered)) });
            }
        }
    }
}
