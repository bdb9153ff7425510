//! Frames that processes have queued for one peer.
//!
//! Senders encode their frames directly into the buffer of their lane, so a message costs one copy and no
//! allocation. The runtime keeps one queue per connection behind a lock, and the engine takes everything at
//! once. A frame is written completely or not at all: killing a sender cannot truncate one.

use std::ops::Deref;
use std::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::id::{Incarnation, Name, Pid, Reference};
use crate::limits::{BULK_BYTES_MIN, LANES, TooLarge};
use crate::signal::{Delivery, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::datagram;
use crate::wire::frame::{self, BulkKind};
use crate::wire::mark::Encoding;
use crate::wire::trace_context::TraceContext;

/// What the engine must remember about a frame in case the connection is lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Track {
    /// A local and a remote process are linked.
    Linked { local: u64, remote: Pid },
    /// The local process removed the link; the peer has to acknowledge it.
    Unlinking { local: u64, remote: Pid, id: u64 },
    /// The link ended with the local process.
    Unlinked { local: u64, remote: Pid },
    /// A local process monitors a remote one.
    Monitoring { watcher: u64, reference: Reference, target: Pid },
    /// The local process removed its monitor.
    Demonitored { watcher: u64, reference: Reference },
    /// A local process waits for the reply to a request. `target` has serial 0 if the request went to a name.
    Asking { caller: u64, reference: Reference, target: Pid },
    /// A local process ended, and its remote monitor was notified.
    DownSent { target: u64, watcher: Pid, reference: Reference },
    /// A child started for a peer is monitored by the caller from the start.
    Watched { target: u64, watcher: Pid, reference: Reference },
    /// A remote spawn waits for its reply.
    Call { call: u64, from: u64, deadline_ms: u64, link: bool, monitor: Option<Reference> },
}

/// A message to a group, encoded once for any number of peers.
#[derive(Debug)]
pub struct GroupMessage {
    from: u64,
    group: Name,
    body: Bytes,
    /// The encoded frame; empty if the body is sent on a stream of its own.
    frame: BytesMut,
}

impl GroupMessage {
    /// Encodes a message of process `from`.
    #[must_use]
    pub fn new(from: u64, group: Name, body: Bytes) -> Self {
        let mut frame = BytesMut::new();
        if body.len() <= BULK_BYTES_MIN {
            frame::put_message(&mut frame, from, TargetRef::Group(group.as_str()), &body);
        }
        Self { from, group, body, frame }
    }
}

/// The queue towards one peer, by lane.
#[derive(Debug)]
pub struct Outgoing {
    pub(crate) lanes: [BytesMut; LANES],
    /// How many lanes the senders share; a power of two.
    lanes_used: usize,
    /// One bit per lane that has frames.
    pub(crate) occupied: u32,
    /// Whether the queued frames are in the lanes that their senders had before.
    pub(crate) lanes_changed: bool,
    pub(crate) tracks: Vec<Track>,
    /// Large bodies. Until a body has a stream, its stub has its index here as its number.
    pub(crate) bulk: Vec<Bytes>,
    /// The frames of unordered messages.
    pub(crate) unordered: BytesMut,
    /// Datagrams, each with its sender.
    pub(crate) datagrams: Vec<(u64, Bytes)>,
    pub(crate) frames: u64,
    message_bytes_max: usize,
}

impl Outgoing {
    /// An empty queue. `message_bytes_max` is the largest body that the peer accepts.
    #[must_use]
    pub fn new(message_bytes_max: usize) -> Self {
        Self {
            lanes: std::array::from_fn(|_| BytesMut::new()),
            lanes_used: LANES,
            occupied: 0,
            lanes_changed: false,
            tracks: Vec::new(),
            bulk: Vec::new(),
            unordered: BytesMut::new(),
            datagrams: Vec::new(),
            frames: 0,
            message_bytes_max,
        }
    }

    /// The bytes in all lanes.
    #[inline]
    pub(crate) fn lane_bytes(&self) -> usize {
        let used = (u32::BITS - self.occupied.leading_zeros()) as usize;
        self.lanes[..used].iter().map(BytesMut::len).sum()
    }

    /// Makes the senders share the first `lanes` lanes, a power of two. The queued frames are sorted anew when they are taken.
    pub(crate) fn set_lanes(&mut self, lanes: usize) {
        debug_assert!(lanes.is_power_of_two() && lanes <= LANES);
        self.lanes_used = lanes;
        self.lanes_changed = true;
    }

    /// The lane of a sender. It stays the same until [`set_lanes`](Self::set_lanes) changes it.
    #[inline]
    pub(crate) fn lane_of(&self, serial: u64) -> usize {
        serial as usize & (self.lanes_used - 1)
    }

    /// Whether the queue is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.occupied == 0 && self.tracks.is_empty() && self.unordered.is_empty() && self.datagrams.is_empty()
    }

    /// Bytes in the queue, summed over its buffers.
    pub(crate) fn held_bytes(&self) -> usize {
        let bodies = self.bulk.iter().chain(self.datagrams.iter().map(|(_, datagram)| datagram));
        self.lane_bytes() + bodies.map(Bytes::len).sum::<usize>() + self.unordered.len()
    }

    /// Queues a message with a borrowed body. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    #[inline]
    pub fn message(&mut self, from: u64, to: TargetRef<'_>, body: &[u8]) -> Result<usize, TooLarge> {
        if body.len() > BULK_BYTES_MIN {
            return self.bulk(from, to, Bytes::copy_from_slice(body), BulkKind::Message);
        }
        self.fits(body.len())?;
        Ok(self.put(from, |lane| frame::put_message(lane, from, to, body)))
    }

    /// Queues a message with an owned body, without copying a large one. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    pub fn message_owned(&mut self, from: u64, to: TargetRef<'_>, body: Bytes) -> Result<usize, TooLarge> {
        if body.len() > BULK_BYTES_MIN {
            self.bulk(from, to, body, BulkKind::Message)
        } else {
            self.message(from, to, &body)
        }
    }

    /// Appends a trace context to the body of a request, and returns the encoding that the body has then. It stays as it is
    /// if the peer would find it too large.
    pub fn add_context(
        &self,
        context: &TraceContext,
        encoding: Option<Encoding>,
        body: &mut Vec<u8>,
    ) -> Option<Encoding> {
        if self.fits(body.len() + context.wire_len()).is_err() {
            return encoding;
        }
        context.append_to(body, encoding);
        Some(Encoding::Traced)
    }

    /// Queues a typed request to a process on the node that runs `at`. Returns the number of queued bytes. If
    /// the request has a reference, the loss of the connection ends the call. A small body is copied, and only a large
    /// one becomes [`Bytes`].
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    #[inline]
    pub fn request(
        &mut self,
        encoding: Option<Encoding>,
        from: u64,
        to: TargetRef<'_>,
        at: Incarnation,
        reference: Option<Reference>,
        body: impl Deref<Target = [u8]> + Into<Bytes>,
    ) -> Result<usize, TooLarge> {
        self.fits(body.len())?;
        if let Some(reference) = reference {
            let serial = if let TargetRef::Serial(serial) = to { serial } else { 0 };
            self.tracks.push(Track::Asking { caller: from, reference, target: Pid::new(at, serial) });
        }
        if body.len() > BULK_BYTES_MIN {
            let marked = encoding.map(|encoding| BulkKind::MarkedRequest(reference, encoding));
            return self.bulk(from, to, body.into(), marked.unwrap_or(BulkKind::Request(reference)));
        }
        let key = match to {
            TargetRef::Serial(server) if planted!(LaneOfTheServer) => server,
            _ => from,
        };
        Ok(self.put(key, |lane| frame::put_request(lane, from, to, reference, encoding, &body)))
    }

    /// Queues a reply to the process with the serial `to`, as [`request`](Self::request) does a request.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    #[inline]
    pub fn reply(
        &mut self,
        encoding: Option<Encoding>,
        from: u64,
        to: u64,
        reference: Reference,
        body: impl Deref<Target = [u8]> + Into<Bytes>,
    ) -> Result<usize, TooLarge> {
        self.fits(body.len())?;

        if body.len() > BULK_BYTES_MIN {
            let marked = encoding.map(|encoding| BulkKind::MarkedReply(reference, encoding));
            return self.bulk(
                from,
                TargetRef::Serial(to),
                body.into(),
                marked.unwrap_or(BulkKind::Reply(reference)),
            );
        }
        Ok(self.put(from, |lane| frame::put_reply(lane, from, to, reference, encoding, &body)))
    }

    /// Queues the reply [`BadRequest`](crate::signal::ReplyError::BadRequest) with its cause. Returns the number of queued bytes.
    pub fn refusal(&mut self, from: u64, to: u64, reference: Reference, cause: &str) -> usize {
        self.put(from, |lane| frame::put_refusal(lane, from, to, reference, cause))
    }

    /// Queues a message to a group. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    pub fn group_message(&mut self, message: &GroupMessage) -> Result<usize, TooLarge> {
        self.fits(message.body.len())?;
        if message.frame.is_empty() {
            let to = TargetRef::Group(message.group.as_str());
            return self.bulk(message.from, to, message.body.clone(), BulkKind::Message);
        }
        Ok(self.put(message.from, |lane| lane.extend_from_slice(&message.frame)))
    }

    /// Queues an unordered message: it may overtake the sender's other signals, and be overtaken. Returns the
    /// number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    pub fn message_unordered(
        &mut self,
        from: u64,
        to: TargetRef<'_>,
        body: &[u8],
    ) -> Result<usize, TooLarge> {
        self.fits(body.len())?;
        self.frames += 1;

        let before = self.unordered.len();
        frame::put_message(&mut self.unordered, from, to, body);
        Ok(self.unordered.len() - before)
    }

    /// Queues a message and requests an acknowledgement, which ends the call with number `call`. The call
    /// times out after `deadline`. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept a body of this size.
    pub fn message_with_ack(
        &mut self,
        from: u64,
        to: TargetRef<'_>,
        body: Bytes,
        call: u64,
        deadline: Duration,
    ) -> Result<usize, TooLarge> {
        self.fits(body.len())?;
        // In the same lane as the message, so the receiver reads it right before the message.
        let wish = self.put(from, |lane| frame::put_ack_request(lane, from, call));
        let message = self.message_owned(from, to, body)?;
        let deadline_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
        self.tracks.push(Track::Call { call, from, deadline_ms, link: false, monitor: None });
        Ok(wish + message)
    }

    /// Queues an acknowledgement. Returns the number of queued bytes.
    pub fn ack(&mut self, call: u64, delivery: Delivery) -> usize {
        self.put(0, |lane| frame::put_ack(lane, call, delivery))
    }

    /// Queues a message as one datagram, which may be lost. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if it does not fit into the smallest datagram.
    pub fn message_datagram(&mut self, from: u64, to: TargetRef<'_>, body: &[u8]) -> Result<usize, TooLarge> {
        let datagram = datagram::message(from, to, body)?;
        let bytes = datagram.len();
        self.frames += 1;
        self.datagrams.push((from, datagram));
        Ok(bytes)
    }

    /// Queues a signal to a process of the peer. Returns the number of queued bytes.
    ///
    /// # Errors
    /// [`TooLarge`] if the peer does not accept the body of a message, request or reply.
    pub fn signal(&mut self, from: u64, to: Pid, signal: Signal) -> Result<usize, TooLarge> {
        let track = match &signal {
            Signal::Message(body) => {
                let body = body.clone();
                return self.message_owned(from, TargetRef::Serial(to.serial()), body);
            }
            Signal::Request { reference, body } => {
                let body = body.clone();
                return self.request(
                    None,
                    from,
                    TargetRef::Serial(to.serial()),
                    to.incarnation(),
                    *reference,
                    body,
                );
            }
            Signal::Reply { reference, result: Ok(body) } => {
                return self.reply(None, from, to.serial(), *reference, body.clone());
            }
            Signal::Reply { .. } => None,
            Signal::Link => Some(Track::Linked { local: from, remote: to }),
            Signal::Unlink { id } => Some(Track::Unlinking { local: from, remote: to, id: *id }),
            Signal::LinkExit(_) => Some(Track::Unlinked { local: from, remote: to }),
            Signal::Monitor { reference } => {
                Some(Track::Monitoring { watcher: from, reference: *reference, target: to })
            }
            Signal::Demonitor { reference } => {
                Some(Track::Demonitored { watcher: from, reference: *reference })
            }
            Signal::Down { reference, .. } => {
                Some(Track::DownSent { target: from, watcher: to, reference: *reference })
            }
            Signal::UnlinkAck { .. } | Signal::Exit(_) | Signal::TraceMark { .. } => None,
        };
        self.tracks.extend(track);

        Ok(self.put(from, |lane| frame::put_signal(lane, from, to.serial(), &signal)))
    }

    /// Queues a remote spawn for process `from`, on the node that runs `at`. Returns the number of queued bytes. With a
    /// `start`, the loss of the connection also ends the call [`ChildStart::report`].
    ///
    /// # Errors
    /// [`TooLarge`] if the arguments are larger than the peer accepts in one frame.
    pub fn spawn(
        &mut self,
        from: u64,
        at: Incarnation,
        request: &SpawnRequest,
        start: Option<&ChildStart>,
    ) -> Result<usize, TooLarge> {
        let max = self.message_bytes_max.min(BULK_BYTES_MIN);
        if request.args.len() > max {
            return Err(TooLarge { len: request.args.len(), max });
        }

        let SpawnRequest { call, link, monitor, deadline, .. } = *request;
        let deadline_ms = u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX);
        self.tracks.push(Track::Call { call, from, deadline_ms, link, monitor });
        if let Some(start) = start {
            self.tracks.push(Track::Asking {
                caller: from,
                reference: start.report,
                target: Pid::new(at, 0),
            });
        }
        Ok(self.put(from, |lane| frame::put_spawn(lane, from, request, start)))
    }

    /// Queues the notice that this node is leaving, ahead of the next signal of `from`. Returns the number of queued bytes.
    pub fn leaving(&mut self, from: u64) -> usize {
        self.put(from, |lane| frame::put_leaving(lane, from))
    }

    /// Queues the reply to a remote spawn, as the first frame of `child` (0 if none was started), and notes
    /// the link and the monitor that the caller has on the child. Returns the number of queued bytes.
    pub fn spawn_reply(
        &mut self,
        child: u64,
        caller: Pid,
        request: &SpawnRequest,
        result: &Result<(), SpawnRefusal>,
    ) -> usize {
        if result.is_ok() {
            if request.link && !planted!(OrphanedChild) {
                self.tracks.push(Track::Linked { local: child, remote: caller });
            }
            if let Some(reference) = request.monitor {
                self.tracks.push(Track::Watched { target: child, watcher: caller, reference });
            }
        }

        self.put(child, |lane| frame::put_spawn_reply(lane, child, request.call, result))
    }

    fn bulk(
        &mut self,
        from: u64,
        to: TargetRef<'_>,
        mut body: Bytes,
        bulk_kind: BulkKind,
    ) -> Result<usize, TooLarge> {
        self.fits(body.len())?;
        if planted!(Truncated) && !self.bulk.is_empty() {
            body.truncate(body.len() - 1);
        }

        let index = self.bulk.len() as u64;
        let len = body.len();
        self.bulk.push(body);
        Ok(self.put(from, |lane| frame::put_bulk(lane, from, to, index, len as u64, bulk_kind)) + len)
    }

    #[inline]
    fn put(&mut self, from: u64, write: impl FnOnce(&mut BytesMut)) -> usize {
        let index = self.lane_of(if planted!(OrderBreak) { self.frames } else { from });
        let lane = &mut self.lanes[index];
        let before = lane.len();
        write(lane);
        self.occupied |= 1 << index;
        self.frames += 1;
        lane.len() - before
    }

    #[inline]
    fn fits(&self, len: usize) -> Result<(), TooLarge> {
        let max = self.message_bytes_max;
        if len > max { Err(TooLarge { len, max }) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_above_the_peers_limit_is_not_queued() {
        let mut out = Outgoing::new(100);
        assert_eq!(out.message(1, TargetRef::Serial(2), &[0; 101]), Err(TooLarge { len: 101, max: 100 }));
        assert!(out.is_empty());
        let mut out = Outgoing::new(BULK_BYTES_MIN * 2);
        let body = Bytes::from(vec![0; BULK_BYTES_MIN * 2 + 1]);
        assert!(out.message_owned(1, TargetRef::Serial(2), body).is_err());
        assert!(out.is_empty() && out.bulk.is_empty());
    }

    #[test]
    fn signals_of_a_sender_share_a_lane_with_the_stubs_of_its_large_bodies() {
        let mut out = Outgoing::new(1 << 20);
        let peer = Pid::new(Incarnation::from_raw(9), 4);
        out.signal(17, peer, Signal::Link).expect("fits");
        out.message(17, TargetRef::Name("svc"), b"small").expect("fits");
        let large = Bytes::from(vec![0; BULK_BYTES_MIN + 1]);
        let bytes = out.message_owned(17, TargetRef::Serial(4), large).expect("fits");
        assert!(bytes > BULK_BYTES_MIN);
        assert_eq!(out.occupied, 1 << out.lane_of(17));
        assert_eq!(out.frames, 3);
        assert_eq!(out.bulk.len(), 1);
        assert_eq!(out.tracks, [Track::Linked { local: 17, remote: peer }]);
    }
}
