//! Tells a supervisor, or the caller of a typed start, whether its child on another node has started.
//!
//! The reply to the spawn comes at once, so that the two processes are linked while `init` runs. The report follows as the reply
//! to a call without a deadline, because `init` may take any time.

use std::future::poll_fn;
use std::sync::Arc;

use regatta_proto::id::{NodeId, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::{ReplyError, Signal};

use crate::actor::Runtime;
use crate::actor::pending_calls::{CallEnd, PendingCall};
use crate::cluster::core::Core;
use crate::server::{Codec, StartError, StartFailure, StartingServer};

type Report = Result<(), StartFailure>;

/// The `init` of a child that was spawned.
pub(super) enum Init {
    /// The child has none, or its node does not report on it.
    None,
    Local(StartingServer),
    Remote(AwaitedReport),
}

impl Init {
    /// Waits until the child has started or ended, or its connection is lost.
    pub(super) async fn finished(self) -> Report {
        match self {
            Self::None => Ok(()),
            Self::Local(server) => server.started().await.map(drop),
            Self::Remote(report) => read(poll_fn(|poller| report.call.poll(poller.waker())).await),
        }
    }
}

/// The call that a report ends. Dropping this gives the call up.
pub(super) struct AwaitedReport {
    runtime: Runtime,
    supervisor: Pid,
    node: Pid,
    reference: Reference,
    call: Arc<PendingCall>,
}

impl AwaitedReport {
    /// Returns `None` if too many calls are pending.
    pub(super) fn begin(
        runtime: &Runtime,
        supervisor: Pid,
        peer: &NodeId,
        reference: Reference,
    ) -> Option<Self> {
        let node = Pid::new(peer.incarnation, 0);
        let call = runtime.inner.pending_calls.begin(reference, node, None)?;
        Some(Self { runtime: runtime.clone(), supervisor, node, reference, call })
    }
}

impl Drop for AwaitedReport {
    fn drop(&mut self) {
        if self.runtime.inner.pending_calls.forget(self.reference) {
            // The connection need not remember the call any more.
            self.runtime.signal(
                self.supervisor.serial(),
                self.node,
                Signal::Demonitor { reference: self.reference },
            );
        }
    }
}

impl Core {
    /// Reports to the supervisor once `server` has started or ended. Any other child has started already.
    pub(super) fn report_start(
        &self,
        supervisor: Pid,
        reference: Reference,
        child: Pid,
        server: Option<StartingServer>,
    ) {
        let runtime = self.runtime.clone();
        let send = move |report: Report| {
            let reply =
                |result| runtime.try_signal(child.serial(), supervisor, Signal::Reply { reference, result });
            let body = Codec::Cbor.encode(&report).expect("a report is plain data");
            // A long reason can exceed the largest message. Without a connection, the call has ended anyway.
            let _lost = reply(Ok(body.into())).or_else(|_| reply(Err(ReplyError::BadReply)));
        };

        match server {
            Some(server) => self.run_boxed(Box::pin(async move { send(server.started().await.map(drop)) })),
            None => send(Ok(())),
        }
    }
}

fn read(end: CallEnd) -> Report {
    let failed = |reason| Err(StartError::Init(reason).into());
    let unknown = || failed(ExitReason::custom("its reason was too large or could not be read"));
    match end {
        CallEnd::Reply(reply) => Codec::Cbor.decode_lenient(&reply.bytes).unwrap_or_else(|_| unknown()),
        CallEnd::Down(reason) => failed(reason),
        CallEnd::Refused(_) | CallEnd::ReplyError(_) => unknown(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::Wait;

    /// Golden vectors. A change here is a change of the protocol.
    #[test]
    fn the_bytes_of_a_report_are_stable() {
        let bytes = |report: Report| Codec::Cbor.encode(&report).expect("it is plain data");
        assert_eq!(bytes(Ok(())), b"\xa1bOk\xf6");

        let failure = StartFailure { error: StartError::Init(ExitReason::Killed), wait: Wait::Bounded };
        assert_eq!(bytes(Err(failure)), b"\xa1cErr\xa2eerror\xa1dInitfKilleddwaitgBounded");
    }
}
