//! Frames that processes have queued for a connection.

use std::time::{Duration, Instant};

use bytes::BytesMut;

use super::connection::{PeerConnection, live};
use super::state::Engine;
use crate::cluster::watch::SpawnWatch;
use crate::connection::outgoing::{Outgoing, Track};
use crate::host::{CallError, Event, Host, PeerConnectionId};
use crate::limits::NEVER;
use crate::reason::ExitReason;
use crate::signal::{Signal, TargetRef};

impl Engine {
    /// Takes everything queued in `outgoing` for `connection`. A connection keeps the same `outgoing` for its
    /// lifetime, because that holds the senders' lanes. If the connection is
    /// gone, the queued frames fail as they do when a connection is lost.
    pub fn flush(
        &mut self,
        now: Instant,
        connection: PeerConnectionId,
        outgoing: &mut Outgoing,
        host: &mut impl Host,
    ) {
        if outgoing.is_empty() {
            return;
        }
        let entry = live(&mut self.connections, connection).filter(|_| !self.shut_down);
        let Some(entry) = entry else { return self.abandon(outgoing, host) };
        let PeerConnection { lane_count, quic, sender, .. } = entry;
        let may_change = || sender.is_idle() && outgoing.bulk.is_empty();
        if let Some(lanes) = lane_count.sample(now, || quic.rtt(), may_change) {
            outgoing.set_lanes(lanes);
        }
        entry.sender.take(outgoing);
        outgoing.frames = 0;
        let mut refused = Vec::new();
        let calls_max = self.limits.calls_max;
        for track in outgoing.tracks.drain(..) {
            if let Track::Call { call, from, deadline_ms, link: wants_link, monitor } = track {
                let wanted = SpawnWatch { caller: from, link: wants_link, monitor };
                if self.calls.len() >= calls_max {
                    // The spawn request is among the frames to send, so it may still be answered.
                    entry.watches.abandon_spawn(call, wanted);
                    refused.push(call);
                    continue;
                }
                let deadline = now + Duration::from_millis(deadline_ms).min(NEVER);
                self.calls.insert(call, connection.index, deadline);
                self.pending_spawns.insert(call, wanted);
            } else {
                entry.watches.sent(&track);
            }
        }
        self.mark_dirty(connection.index);
        for call in refused {
            host.event(Event::CallEnded { call, result: Err(CallError::TooMany) });
        }
        self.check_watch_limit(now, connection.index, host);
    }

    /// The bytes that wait to be sent on a connection, here and in its `outgoing`, summed over the buffers that
    /// hold them. The connection's budget must count as many. `None` if the connection is gone.
    #[must_use]
    pub fn held_bytes(&self, connection: PeerConnectionId, outgoing: &Outgoing) -> Option<usize> {
        let entry = self.connections.get(connection.index as usize)?.as_ref()?;
        (entry.id == connection).then(|| entry.sender.held_bytes() + outgoing.held_bytes())
    }

    /// Fails the frames that were queued for a lost connection.
    pub(super) fn abandon(&mut self, outgoing: &mut Outgoing, host: &mut impl Host) {
        self.stats.signals_dropped += std::mem::take(&mut outgoing.frames);
        outgoing.lanes.iter_mut().for_each(BytesMut::clear);
        outgoing.occupied = 0;
        outgoing.bulk.clear();
        for track in outgoing.tracks.drain(..) {
            match track {
                Track::Linked { local, remote } => {
                    host.deliver(
                        remote,
                        TargetRef::Serial(local),
                        Signal::LinkExit(ExitReason::NoConnection),
                        None,
                    );
                }
                Track::Unlinking { local, remote, id } => {
                    host.deliver(remote, TargetRef::Serial(local), Signal::UnlinkAck { id }, None);
                }
                Track::Monitoring { watcher, reference, target }
                | Track::Asking { caller: watcher, reference, target } => {
                    let reason = ExitReason::NoConnection;
                    host.deliver(
                        target,
                        TargetRef::Serial(watcher),
                        Signal::Down { reference, reason },
                        None,
                    );
                }
                Track::Watched { target, watcher, reference } => {
                    host.event(Event::WatcherLost { target, watcher, reference });
                }
                Track::Call { call, .. } => {
                    host.event(Event::CallEnded { call, result: Err(CallError::NotSent) });
                }
                Track::Unlinked { .. } | Track::Demonitored { .. } | Track::DownSent { .. } => {}
            }
        }
    }
}
