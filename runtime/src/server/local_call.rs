//! A call within a node: the request, the reply and the waiting caller, in one allocation.

use std::sync::Arc;
use std::task::{Poll, Waker};

use regatta_proto::id::Pid;
use regatta_proto::signal::ReplyError;

use super::Server;
use crate::actor::foreign;
use crate::actor::message_kind::Summary;
use crate::actor::typed_message::TypedMessage;
use crate::sync::Mutex;

/// A call whose caller is on this node.
pub(super) struct LocalCall<S: Server> {
    pub(super) from: Pid,
    state: Mutex<State<S>>,
}

struct State<S: Server> {
    request: Option<S::Call>,
    reply: Option<Result<S::Reply, NoReply>>,
    caller: Caller,
}

/// The caller of a [`LocalCall`].
enum Caller {
    /// It has not polled yet.
    NotPolled,
    Waiting(Waker),
    /// It has the reply, or has given up.
    Gone,
}

/// Why there is no reply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NoReply {
    pub(super) why: ReplyError,
    /// The request was dropped by a panic, which may be about to end the server.
    pub(super) panicking: bool,
}

impl<S: Server> LocalCall<S> {
    pub(super) fn new(from: Pid, request: S::Call) -> Arc<Self> {
        let state = State { request: Some(request), reply: None, caller: Caller::NotPolled };
        Arc::new(Self { from, state: Mutex::new(state) })
    }

    /// Takes the request out.
    pub(super) fn request(&self) -> Option<S::Call> {
        self.state.lock().request.take()
    }

    /// Sets the reply, or why there is none. Only the first one counts.
    pub(super) fn reply(&self, reply: Result<S::Reply, NoReply>) {
        let mut state = self.state.lock();
        let caller = match state.caller {
            // The first reply stays. This one is dropped below, after unlocking.
            _ if state.reply.is_some() => None,
            Caller::Gone => None,
            _ => Some(std::mem::replace(&mut state.caller, Caller::NotPolled)),
        };
        let Some(caller) = caller else {
            drop(state);
            drop(reply);
            return;
        };
        state.reply = Some(reply);
        drop(state);
        if let Caller::Waiting(waker) = caller {
            foreign::wake(waker);
        }
    }

    /// Whether the caller still waits for the reply.
    pub(super) fn is_waiting(&self) -> bool {
        let state = self.state.lock();
        state.reply.is_none() && !matches!(state.caller, Caller::Gone)
    }

    /// Takes the reply, or registers the waker of the caller.
    pub(super) fn poll(&self, waker: &Waker) -> Poll<Result<S::Reply, NoReply>> {
        let mut state = self.state.lock();
        if let Some(reply) = state.reply.take() {
            state.caller = Caller::Gone;
            return Poll::Ready(reply);
        }
        let before = match &state.caller {
            Caller::Waiting(mine) if mine.will_wake(waker) => None,
            _ => Some(std::mem::replace(&mut state.caller, Caller::Waiting(waker.clone()))),
        };
        drop(state);
        drop(before);
        Poll::Pending
    }

    /// The caller has given up. The request stays with the server.
    pub(super) fn leave(&self) {
        let mut state = self.state.lock();
        let left = (std::mem::replace(&mut state.caller, Caller::Gone), state.reply.take());
        drop(state);
        drop(left);
    }
}

impl<S: Server> TypedMessage for LocalCall<S> {
    fn bytes(&self) -> u64 {
        size_of::<S::Call>() as u64
    }

    fn summary(&self) -> Summary<'_> {
        Summary { bytes: self.bytes(), ..Summary::of_request(true, Some(self.from), &[]) }
    }

    fn unanswered(&self, why: ReplyError) {
        self.reply(Err(NoReply { why, panicking: std::thread::panicking() }));
    }
}

/// A cast whose sender is on this node.
pub(super) struct LocalCast<S: Server>(Mutex<Option<S::Cast>>);

impl<S: Server> LocalCast<S> {
    pub(super) fn new(request: S::Cast) -> Arc<Self> {
        Arc::new(Self(Mutex::new(Some(request))))
    }

    /// Takes the request out.
    pub(super) fn request(&self) -> Option<S::Cast> {
        self.0.lock().take()
    }
}

impl<S: Server> TypedMessage for LocalCast<S> {
    fn bytes(&self) -> u64 {
        size_of::<S::Cast>() as u64
    }

    fn unanswered(&self, _: ReplyError) {}
}
