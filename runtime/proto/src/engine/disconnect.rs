//! Ends connections, and notifies everything that depended on them exactly once.

use std::time::Instant;

use quinn_proto::ConnectionError;

use super::accept::rejection_reason;
use super::connection::Phase;
use super::dial::{self, connect_error};
use super::failures::EndedConnection;
use super::heartbeats::update_last_heard;
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::cluster::watch::LostWatch;
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::host::{CallError, ConnectError, Event, Host};
use crate::id::Pid;
use crate::reason::ExitReason;
use crate::signal::{Signal, TargetRef};

impl Engine {
    /// QUIC reports that a connection is closed.
    pub(super) fn quic_closed(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        reason: ConnectionError,
        host: &mut impl Host,
    ) {
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        if connection.phase != Phase::Live {
            // The peer may have closed this dial in favour of another connection.
            let duplicate = matches!(&reason, ConnectionError::ApplicationClosed(close)
                if CloseCode::from_number(close.error_code.into_inner()) == Some(CloseCode::DuplicateConnection));
            if duplicate {
                return self.dial_superseded(now, index, host);
            }
            let rejection = Some(rejection_reason(&reason));
            let error = connect_error(reason, connection.addr);
            return self.open_failed(now, index, error, rejection, host);
        }
        let cause = match reason {
            ConnectionError::TimedOut => DisconnectReason::Silence,
            ConnectionError::Reset => DisconnectReason::Reset,
            ConnectionError::ApplicationClosed(close) => {
                match CloseCode::from_number(close.error_code.into_inner()) {
                    Some(CloseCode::Shutdown) => DisconnectReason::PeerShutdown,
                    Some(code) => {
                        DisconnectReason::ClosedByPeer(format!("{code}: {}", close.reason.escape_ascii()))
                    }
                    None => DisconnectReason::ClosedByPeer(close.to_string().escape_debug().to_string()),
                }
            }
            other => DisconnectReason::ClosedByPeer(other.to_string().escape_debug().to_string()),
        };
        self.end(now, index, cause, None, host);
    }

    /// Ends a connection, with a close frame if `goodbye` has one, and notifies everything that depended on
    /// it.
    pub(super) fn end(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        cause: DisconnectReason,
        goodbye: Option<&CloseReason>,
        host: &mut impl Host,
    ) {
        if let Some(ended) = self.end_connection(now, index, cause.clone(), goodbye, host) {
            self.member_lost(now, index, ended, cause, host);
        }
    }

    /// Like [`end`](Self::end), but for the connection only: the caller decides what its loss means for the
    /// peer.
    pub(super) fn end_connection(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        cause: DisconnectReason,
        goodbye: Option<&CloseReason>,
        host: &mut impl Host,
    ) -> Option<EndedConnection> {
        let connection = self.connections.get_mut(index as usize)?.as_deref_mut()?;
        let phase = std::mem::replace(&mut connection.phase, Phase::Ended);
        if phase == Phase::Ended {
            return None;
        }
        (connection.open_by, connection.contest) = (None, None);
        update_last_heard(connection, &mut self.detector);
        if let Some(refusal) = goodbye {
            connection.close(now, refusal.code, &refusal.detail);
        }
        if phase != Phase::Live {
            let error = match (&cause, goodbye) {
                (DisconnectReason::Shutdown, _) => ConnectError::Shutdown,
                (_, Some(refusal)) => dial::refused(refusal, connection.addr),
                (cause, None) => ConnectError::Lost(cause.to_string()),
            };
            let rejection = goodbye.and_then(|refusal| refusal.code.rejection_reason());
            self.open_failed(now, index, error, rejection, host);
            self.mark_dirty(index);
            return None;
        }
        let (id, peer) = (connection.id, connection.peer_id().clone());
        let watches = std::mem::take(&mut connection.watches);
        let budget = connection.sender.budget.clone();
        self.stats.signals_dropped += connection.sender.waiting_signals();
        connection.free_buffers();
        self.held_bytes -= std::mem::take(&mut connection.held_bytes);
        self.stats.connections_down += 1;
        self.peers.ended(index, &peer.name);
        self.carrier_ended(id);
        let pid = |serial| Pid::new(peer.incarnation, serial);
        for loss in watches.lost() {
            match loss {
                LostWatch::Link { local, remote } => {
                    host.deliver(
                        pid(remote),
                        TargetRef::Serial(local),
                        Signal::LinkExit(ExitReason::NoConnection),
                        None,
                    );
                }
                LostWatch::Unlink { local, remote, .. } if planted!(UnlinkRace) => {
                    host.deliver(
                        pid(remote),
                        TargetRef::Serial(local),
                        Signal::LinkExit(ExitReason::NoConnection),
                        None,
                    );
                }
                // The peer forgot its half of the link together with the connection, which is as exact as an
                // acknowledgement.
                LostWatch::Unlink { local, remote, id } => {
                    host.deliver(pid(remote), TargetRef::Serial(local), Signal::UnlinkAck { id }, None);
                }
                LostWatch::Monitor { .. } if planted!(DownLost) => {}
                LostWatch::Monitor { watcher, target, reference } => {
                    let reason = ExitReason::NoConnection;
                    host.deliver(
                        target,
                        TargetRef::Serial(watcher),
                        Signal::Down { reference, reason },
                        None,
                    );
                }
                LostWatch::Watcher { target, watcher, reference } => {
                    host.event(Event::WatcherLost { target, watcher: pid(watcher), reference });
                }
            }
        }
        for call in self.calls.connection_lost(index) {
            if planted!(CallForgotten) {
                continue;
            }
            self.pending_spawns.take(call);
            host.event(Event::CallEnded { call, result: Err(CallError::ConnectionLost) });
        }
        // Wakes senders that wait for room.
        budget.release(budget.queued_bytes());
        host.event(Event::Disconnected { peer: peer.clone(), connection: id, cause });
        self.detector.connection_down(&peer.name, id.generation);
        self.topology.connection_down(&peer);
        self.connections_changed(now);
        self.mark_dirty(index);
        Some(EndedConnection { peer, generation: id.generation })
    }

    /// Ends a connection that exceeds its limit of links and monitors.
    pub(super) fn check_watch_limit(&mut self, now: Instant, index: ConnectionIndex, host: &mut impl Host) {
        let connection = self.connections[index as usize].as_deref();
        if let Some(Err(refusal)) = connection.map(|connection| connection.check_watches(&self.limits)) {
            self.end(now, index, (&refusal).into(), Some(&refusal), host);
        }
    }
}
