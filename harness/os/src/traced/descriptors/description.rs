//! What a descriptor stands for: an *open file description*, in the words of open(2).
//!
//! As in Linux, it lives while a table, a blocked call or a message with `SCM_RIGHTS` holds it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use parking_lot::Mutex;

use super::channels::{Channel, Class};
use super::eventfd::Counter;
use super::pipes::Output;
use super::timerfd::Timer;
use crate::sockets::{PollerId, Source};
use crate::traced::files::OpenFile;
use crate::traced::sockets::IpSocket;
use crate::traced::{MachineId, SignalSet};

pub(crate) struct Description {
    /// Names it in the pollers and in waits.
    pub(crate) source: Source,
    pub(crate) machine: MachineId,
    pub(crate) kind: Kind,
    /// `O_NONBLOCK`, as the program has set it.
    pub(super) never_blocks: AtomicBool,
    /// Where it reports its end.
    pub(super) closed: Arc<Mutex<Vec<Closed>>>,
}

pub(crate) enum Kind {
    Ip(IpSocket),
    Channel(Channel),
    Output(Arc<Output>),
    File(OpenFile),
    Poller(PollerId),
    Counter(Counter),
    Timer(Mutex<Timer>),
    /// A `signalfd`, with the signals that it reads.
    Signals(Mutex<SignalSet>),
}

/// A description that has ended, and that the models still know.
pub(super) struct Closed {
    pub(super) source: Source,
    pub(super) remains: Remains,
}

/// What has to be cleared away beside its registrations.
pub(super) enum Remains {
    Nothing,
    Poller(PollerId),
    Timer(u64),
    /// The other end of a channel has yet to be woken.
    Peer,
}

impl Description {
    pub(crate) fn blocks(&self) -> bool {
        !self.never_blocks.load(Relaxed)
    }

    pub(crate) const fn channel(&self) -> Option<&Channel> {
        if let Kind::Channel(channel) = &self.kind { Some(channel) } else { None }
    }

    pub(super) const fn is_pipe(&self) -> bool {
        matches!(self.kind, Kind::Output(_) | Kind::Channel(Channel { class: Class::Pipe { .. }, .. }))
    }

    /// Whether it carries bytes without boundaries between writes.
    pub(super) fn is_stream(&self) -> bool {
        match &self.kind {
            Kind::Ip(socket) => socket.is_tcp(),
            Kind::Channel(Channel { class: Class::UnixStream, .. }) => true,
            _ => self.is_pipe(),
        }
    }

    /// Names it where only a number fits: in a timer, and in the tracer's own `epoll`.
    pub(crate) fn token(&self) -> u64 {
        let Source::Other(id) = self.source else { unreachable!("only timers and channels need a token") };
        id.0
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        let remains = match self.kind {
            Kind::Poller(id) => Remains::Poller(id),
            Kind::Timer(_) => Remains::Timer(self.token()),
            Kind::Channel(_) => Remains::Peer,
            _ => Remains::Nothing,
        };
        self.closed.lock().push(Closed { source: self.source, remains });
    }
}
