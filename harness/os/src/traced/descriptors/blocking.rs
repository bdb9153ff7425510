//! Lets a call wait for one description.

use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::PipeId;
use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    In,
    Out,
}

/// What a call keeps while it waits.
#[derive(Default)]
pub(crate) struct Ongoing {
    subject: Option<Arc<Description>>,
    /// How many messages `sendmmsg` or `recvmmsg` has transferred.
    pub(crate) messages: usize,
}

impl Ongoing {
    pub(super) fn subject(call: &mut Call<'_>) -> Option<Arc<Description>> {
        call.existing_state::<Self>()?.subject.clone()
    }

    pub(super) fn hold(call: &mut Call<'_>, subject: &Arc<Description>) {
        call.state::<Self>().subject = Some(Arc::clone(subject));
    }
}

impl Descriptors {
    /// Whether the first argument of the call still stands for this description.
    pub(crate) fn is_open_as(&self, call: &Call<'_>, description: &Description) -> bool {
        !call.has_waited() || self.get(call, call.int(0)).is_some_and(|it| it.source == description.source)
    }

    /// Waits for a change of the description. Fails with `EAGAIN` once the timeout of a socket has passed.
    pub(crate) fn wait(
        &self,
        call: &mut Call<'_>,
        description: &Arc<Description>,
        direction: Direction,
    ) -> Outcome {
        self.wait_for_key(call, description, direction, description.source.key())
    }

    /// Waits for room in a Unix socket that this one is not connected to, or for the other end of a FIFO.
    pub(crate) fn wait_for_peer(&self, call: &mut Call<'_>, description: &Arc<Description>) -> Outcome {
        self.wait_for_key(call, description, Direction::Out, ANY_PEER)
    }

    fn wait_for_key(
        &self,
        call: &mut Call<'_>,
        description: &Arc<Description>,
        direction: Direction,
        key: Key,
    ) -> Outcome {
        let deadline = call.deadline_after(self.timeout(description, direction));
        if call.is_past(deadline) {
            return Err(Errno::AGAIN);
        }
        Ongoing::hold(call, description);
        let blocked = Blocked::new(Reason::Descriptor, vec![key]).until(deadline);
        // An error would hide the messages that the call has transferred.
        let may_fail = deadline.is_some() && call.state::<Ongoing>().messages == 0;
        Ok(if may_fail { blocked.failing_after_stop() } else { blocked }.into())
    }

    fn timeout(&self, description: &Description, direction: Direction) -> Option<Duration> {
        match &description.kind {
            Kind::Ip(socket) => {
                let options = self.system.sockets().stack.options(socket.id).ok()?;
                if direction == Direction::In { options.receive_timeout } else { options.send_timeout }
            }
            Kind::Channel(channel) if channel.settings.lock().has_timeout => {
                let which = if direction == Direction::In { Timeout::Recv } else { Timeout::Send };
                socket_timeout(&channel.duplicate, which).ok()?
            }
            _ => None,
        }
    }
}

/// A call that has transferred some bytes returns their count instead of an error.
pub(super) fn cut_short(call: &mut Call<'_>, error: Errno) -> Outcome {
    match *call.progress() {
        0 => Err(error),
        done => Ok(Next::Done(done as u64)),
    }
}

/// Woken when a FIFO is opened, a channel is closed, or a Unix socket gives up a connection or a datagram. A sender that is
/// not connected to that receiver gets no event from the kernel.
pub(crate) const ANY_PEER: Key = PipeId::UNIX.key();
