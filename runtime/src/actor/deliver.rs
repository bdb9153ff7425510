//! Signals that arrive from other nodes.

use std::sync::Arc;

use bytes::Bytes;
use regatta_proto::id::{Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::{ReplyError, Signal, TargetRef};
use regatta_proto::wire::mark::{Encoding, Mark};
use regatta_proto::wire::trace_context::TraceContext;

use super::cell::{IS_SERVER, ProcessCell};
use super::error::SendError;
use super::mailbox::{Envelope, Other};
use super::pending_calls::CallEnd;
use super::process::ProcessHandle;
use super::propagation::Traced;
use super::refusals::Refusal;
use super::remote_request::RemoteRequest;
use super::runtime::Runtime;
use super::typed_message::{Encoded, PendingMessage};
use super::{exit, links, monitors};

impl Runtime {
    /// Delivers a signal of the remote process `from` to the local process with serial `to`.
    ///
    /// If that does not exist, the sender is notified: a link fires an exit and a monitor a `Down`, both with
    /// `NoProc`, and an unlink is acknowledged.
    ///
    /// # Errors
    /// [`SendError::NoProc`], or [`SendError::MailboxFull`] for a message that the mailbox refuses.
    #[inline(always)]
    pub(crate) fn deliver(&self, from: Pid, to: u64, signal: Signal) -> Result<(), SendError> {
        match signal {
            Signal::Message(payload) => self.deliver_message(&from, to, payload),
            signal => self.deliver_typed(from, TargetRef::Serial(to), signal, None),
        }
    }

    #[inline]
    pub(super) fn deliver_message(&self, from: &Pid, to: u64, payload: Bytes) -> Result<(), SendError> {
        self.put_into(to, |cell| take_message(cell, from, payload))
    }

    /// Delivers a signal to the process that is registered under a local name.
    ///
    /// # Errors
    /// As [`Runtime::deliver`]. If the name is not registered, the sender is notified by serial 0.
    #[inline(always)]
    pub(crate) fn deliver_named(&self, from: Pid, to: &str, signal: Signal) -> Result<(), SendError> {
        let Signal::Message(payload) = signal else {
            return self.deliver_typed(from, TargetRef::Name(to), signal, None);
        };
        let Some(cell) = self.inner.registry.find(to) else { return self.count(Err(SendError::NoProc)) };
        self.count(take_message(&cell, &from, payload))
    }

    /// Delivers any signal, and requests and replies by the shortest way. Only those may have a mark.
    #[inline(always)]
    pub(crate) fn deliver_typed(
        &self,
        from: Pid,
        to: TargetRef<'_>,
        signal: Signal,
        mark: Option<Mark>,
    ) -> Result<(), SendError> {
        match (signal, to) {
            // A reply goes to its call, so the process is not looked up.
            (Signal::Reply { reference, result }, TargetRef::Serial(to)) => {
                self.take_reply(from, to, reference, result, mark)
            }
            (Signal::Request { reference, body }, to) => {
                let (serial, cell) = self.find_target(to)?;
                let body = Encoded { encoding: encoding_of(mark.as_ref()), bytes: body };
                self.take_request(from, serial, cell, reference, body)
            }
            (signal, to) => {
                let (serial, cell) = self.find_target(to)?;
                self.take(from, serial, cell, signal, mark)
            }
        }
    }

    /// A remote spawn of the local process `caller` has started `child`, with the child's half of a link or
    /// monitor. Makes the caller's half, or notifies the child if the caller has ended.
    pub(crate) fn adopt_remote(&self, caller: u64, child: Pid, link: bool, monitor: Option<Reference>) {
        let cell = self.inner.table.find(caller);
        if link && !cell.as_ref().is_some_and(|cell| links::take_link(cell, child)) {
            self.signal(caller, child, Signal::LinkExit(ExitReason::NoProc));
        }
        if let Some(reference) = monitor
            && !cell.as_ref().is_some_and(|cell| monitors::expect_down(cell, child, reference))
        {
            self.signal(caller, child, Signal::Demonitor { reference });
        }
    }

    /// The counterpart of [`adopt_remote`](Self::adopt_remote): makes the half of a link or monitor that the local `child` has.
    /// If the child has ended, they fire with the reason of `process`, so the caller must have its half by then.
    pub(crate) fn bind_child(
        &self,
        caller: Pid,
        child: Pid,
        process: Option<&ProcessHandle>,
        link: bool,
        monitor: Option<Reference>,
    ) {
        let cell = process.map(|process| &process.cell);
        let reason =
            || cell.and_then(|cell| cell.lock().relations().err().cloned()).unwrap_or(ExitReason::NoProc);
        let fire = |signal| {
            if self.is_here(caller) {
                let _caller_has_ended = self.deliver(child, caller.serial(), signal);
            } else {
                self.signal(child.serial(), caller, signal);
            }
        };

        if link && !cell.is_some_and(|cell| links::take_link(cell, caller)) {
            fire(Signal::LinkExit(reason()));
        }
        if let Some(reference) = monitor
            && !cell.is_some_and(|cell| monitors::take_monitor(cell, caller, reference))
        {
            fire(Signal::Down { reference, reason: reason() });
        }
    }

    /// A remote spawn of the local process `caller` has started `child` after the call had failed. Removes
    /// the child's half of the link and monitor. A linked child gets an exit with `NoConnection`.
    pub(crate) fn disown_remote(&self, caller: u64, child: Pid, link: bool, monitor: Option<Reference>) {
        // The caller may have found the child by name and linked itself to it. That link stays.
        let known = || self.inner.table.find(caller).is_some_and(|cell| links::has(&cell, child));
        if link && !known() {
            self.signal(caller, child, Signal::LinkExit(ExitReason::NoConnection));
        }
        if let Some(reference) = monitor {
            self.signal(caller, child, Signal::Demonitor { reference });
        }
    }

    /// Answers a signal that the node has denied. A link that the local process has made itself stays.
    pub(crate) fn answer_denied(&self, target: u64, sender: Pid, answer: Signal) {
        let is_linked = || self.inner.table.find(target).is_some_and(|cell| links::has(&cell, sender));
        if !(matches!(answer, Signal::LinkExit(_)) && is_linked()) {
            self.signal(target, sender, answer);
        }
    }

    /// A remote watcher of the local process `target` is gone: removes its monitor without firing it.
    pub(crate) fn forget_remote_watcher(&self, target: u64, watcher: Pid, reference: Reference) {
        if let Some(cell) = self.inner.table.find(target) {
            monitors::take_demonitor(&cell, watcher, reference);
        }
    }

    /// The serial and the cell of a target. The serial is 0 for a name that is not registered.
    #[inline(always)]
    fn find_target(&self, to: TargetRef<'_>) -> Result<(u64, Option<Arc<ProcessCell>>), SendError> {
        match to {
            TargetRef::Serial(serial) => Ok((serial, self.inner.table.find(serial))),
            TargetRef::Name(name) => {
                let cell = self.inner.registry.find(name);
                Ok((cell.as_ref().map_or(0, |cell| cell.serial()), cell))
            }
            TargetRef::Group(_) => Err(SendError::NoProc),
        }
    }

    #[inline(never)]
    fn take(
        &self,
        from: Pid,
        to: u64,
        cell: Option<Arc<ProcessCell>>,
        signal: Signal,
        mark: Option<Mark>,
    ) -> Result<(), SendError> {
        let encoding = encoding_of(mark.as_ref());
        let signal = match signal {
            Signal::Down { reference, reason } => {
                match self.inner.pending_calls.end(reference, CallEnd::Down(reason)) {
                    Err(CallEnd::Down(reason)) => Signal::Down { reference, reason },
                    _ => return Ok(()),
                }
            }
            signal => signal,
        };
        let alive = match (signal, cell) {
            (Signal::Message(payload), cell) => return self.push(cell.as_ref(), payload),
            (Signal::Request { reference, body }, cell) => {
                return self.take_request(from, to, cell, reference, Encoded { encoding, bytes: body });
            }
            (Signal::Reply { reference, result }, _) => {
                return self.take_reply(from, to, reference, result, mark);
            }
            (Signal::TraceMark { trace, number }, _) => {
                self.trace_mark(from, to, trace, number);
                true
            }
            (Signal::Link, cell) => {
                let alive = cell.is_some_and(|cell| links::take_link(&cell, from));
                if !alive {
                    self.signal(to, from, Signal::LinkExit(ExitReason::NoProc));
                }
                alive
            }
            (Signal::Unlink { id }, cell) => {
                if let Some(cell) = &cell {
                    links::take_unlink(cell, from);
                }
                self.signal(to, from, Signal::UnlinkAck { id });
                cell.is_some()
            }
            (Signal::Monitor { reference }, cell) => {
                let alive = cell.is_some_and(|cell| monitors::take_monitor(&cell, from, reference));
                if !alive {
                    self.signal(to, from, Signal::Down { reference, reason: ExitReason::NoProc });
                }
                alive
            }
            (Signal::Exit(reason), Some(cell)) => exit::take_exit(&cell, from, reason),
            (Signal::UnlinkAck { id }, Some(cell)) => {
                links::take_unlink_ack(&cell, from, id);
                true
            }
            (Signal::Demonitor { reference }, cell) => {
                // The caller of a local name knows no serial.
                if cell.as_ref().map_or(to == 0, |cell| cell.has(IS_SERVER)) {
                    self.inner.abandoned.note(from, reference);
                }
                cell.map(|cell| monitors::take_demonitor(&cell, from, reference)).is_some()
            }
            (Signal::LinkExit(reason), Some(cell)) => {
                exit::take_link_exit(&cell, from, reason);
                true
            }
            (Signal::Down { reference, reason }, Some(cell)) => {
                exit::take_down(&cell, from, reference, reason);
                true
            }
            (_, None) => false,
        };
        if alive { Ok(()) } else { Err(SendError::NoProc) }
    }

    /// A reply to a call that is over is dropped.
    #[inline(always)]
    fn take_reply(
        &self,
        from: Pid,
        to: u64,
        reference: Reference,
        result: Result<Bytes, ReplyError>,
        mark: Option<Mark>,
    ) -> Result<(), SendError> {
        let encoding = encoding_of(mark.as_ref());
        if self.is_tracing() {
            self.trace_reply(from, to, result.as_deref().unwrap_or_default(), encoding);
        }

        let ended = match (result, mark) {
            (Ok(bytes), _) => CallEnd::Reply(Encoded { encoding, bytes }),
            (Err(_), Some(Mark::Cause(cause))) => CallEnd::Refused(cause),
            (Err(why), _) => CallEnd::ReplyError(why),
        };
        self.inner.pending_calls.end(reference, ended).map_err(|_late| SendError::NoProc)
    }

    #[inline(always)]
    fn take_request(
        &self,
        from: Pid,
        to: u64,
        cell: Option<Arc<ProcessCell>>,
        reference: Option<Reference>,
        body: Encoded,
    ) -> Result<(), SendError> {
        if body.encoding == Some(Encoding::Traced) {
            return self.admit_request::<true>(from, to, cell, reference, body);
        }
        self.admit_request::<false>(from, to, cell, reference, body)
    }

    /// Compiled twice, so that other requests do not pay for traced ones.
    #[inline(never)]
    fn admit_request<const IS_TRACED: bool>(
        &self,
        from: Pid,
        to: u64,
        cell: Option<Arc<ProcessCell>>,
        reference: Option<Reference>,
        Encoded { mut encoding, mut bytes }: Encoded,
    ) -> Result<(), SendError> {
        let refuse = |why| {
            if let Some(reference) = reference {
                self.signal(to, from, Signal::Reply { reference, result: Err(why) });
            }
        };
        let Some(cell) = cell.filter(|cell| self.inner.intake.admits(cell, reference.is_some())) else {
            refuse(ReplyError::NoProc);
            return self.count(Err(SendError::NoProc));
        };
        if !cell.has(IS_SERVER) {
            let what = Refusal::of_request(reference.is_some());
            self.refused(what, None, cell.pid(), from, "the process is not a server");
            refuse(ReplyError::NoServer);
            return Ok(());
        }

        let mut cause = None;
        if IS_TRACED {
            let Some((context, inner)) = TraceContext::split_off(&mut bytes) else {
                let what = Refusal::of_request(reference.is_some());
                self.refused(what, None, cell.pid(), from, "its trace context is invalid");
                refuse(ReplyError::BadRequest);
                return Ok(());
            };
            encoding = inner;
            cause = self.propagator().map(|_| context);
        }

        let wrap = |bytes| {
            let request = RemoteRequest::new(Arc::clone(&cell), from, reference, Encoded { encoding, bytes });
            Envelope::Other(Other::Typed(PendingMessage::new(Traced::wrap(
                Arc::new(request),
                cause.as_ref(),
            ))))
        };
        let Err((error, refused)) = cell.deliver(&from, bytes, wrap) else { return Ok(()) };
        let message = refused.received().expect_err("it is the typed message that was put");
        match error {
            SendError::MailboxFull => message.refuse(ReplyError::MailboxFull),
            _ => message.refuse(ReplyError::NoProc),
        }
        self.count(Err(error))
    }
}

#[inline(always)]
fn take_message(cell: &Arc<ProcessCell>, from: &Pid, payload: Bytes) -> Result<(), SendError> {
    cell.deliver(from, payload, Envelope::Message).map_err(|(error, _)| error)
}

fn encoding_of(mark: Option<&Mark>) -> Option<Encoding> {
    if let Some(Mark::Encoding(encoding)) = mark { Some(*encoding) } else { None }
}
