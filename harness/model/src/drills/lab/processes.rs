//! The processes that many drills need.

use std::sync::Arc;

use parking_lot::Mutex;
use regatta::{Context, ExitReason, Next, Pid, Received, ReplyTo, Runtime, Server, ServerRef};
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::drills::support::{Checked, ms, panic_as_asked};

/// A process that never receives.
pub(in crate::drills) fn idle(runtime: &Runtime) -> Pid {
    runtime
        .spawn(|context| async move {
            let _mailbox = context;
            std::future::pending::<()>().await;
        })
        .pid()
}

/// Runs a part of a drill as a process.
pub(in crate::drills) async fn inside<F>(
    runtime: &Runtime,
    body: impl FnOnce(Context) -> F + Send + 'static,
) -> Checked
where
    F: Future<Output = Checked> + Send + 'static,
{
    let (done, result) = oneshot::channel();
    runtime.spawn(|context| async move {
        let _drill_has_ended = done.send(body(context).await);
    });
    result.await?
}

/// What processes tell their drill.
#[derive(Clone)]
pub(in crate::drills) struct Log<T>(Arc<Mutex<Vec<T>>>);

impl<T> Log<T> {
    pub(in crate::drills) fn push(&self, entry: T) {
        self.0.lock().push(entry);
    }

    pub(in crate::drills) fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.0.lock())
    }
}

impl<T> Default for Log<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

/// A process that traps exits, and keeps all that it receives.
pub(in crate::drills) struct Recorder {
    pub(in crate::drills) pid: Pid,
    log: Log<Received>,
}

impl Recorder {
    pub(in crate::drills) fn start(runtime: &Runtime) -> Self {
        let log = Log::default();
        let process = runtime.spawn(|context| {
            context.trap_exit(true);
            record(context, log.clone())
        });
        Self { pid: process.pid(), log }
    }

    pub(in crate::drills) fn take(&self) -> Vec<Received> {
        self.log.take()
    }

    pub(in crate::drills) fn take_bodies(&self) -> Vec<Vec<u8>> {
        self.take().into_iter().filter_map(Received::message).map(Vec::from).collect()
    }

    /// Those of exits and `Down`s.
    pub(in crate::drills) fn take_reasons(&self) -> Vec<ExitReason> {
        let reason = |received: Received| {
            let of_exit = received.clone().exit().map(|(_, reason)| reason);
            of_exit.or_else(|| received.down().map(|(.., reason)| reason))
        };
        self.take().into_iter().filter_map(reason).collect()
    }
}

async fn record(mut context: Context, log: Log<Received>) {
    loop {
        log.push(context.recv().await);
    }
}

/// A server that replies with as many letters as an errand says, and logs its casts.
pub(in crate::drills) struct Clerk(Log<usize>);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::drills) enum Errand {
    Letters(usize),
    /// Handles nothing else for so many milliseconds, and logs them if the caller still waits then.
    Sleep(u64),
    Forward(ServerRef<Clerk>, usize),
    Forget,
    Panic,
}

impl Clerk {
    /// What it logs in `terminate`.
    pub(in crate::drills) const TERMINATED: usize = usize::MAX;
}

impl Server for Clerk {
    type Args = Log<usize>;
    type Call = Errand;
    type Reply = String;
    type Cast = usize;

    const DROPS_ABANDONED_CALLS: bool = true;

    async fn init(log: Log<usize>, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(log))
    }

    async fn call(&mut self, errand: Errand, caller: ReplyTo<Self>, context: &mut Context) -> Next {
        match errand {
            Errand::Letters(count) => caller.reply("x".repeat(count)),
            Errand::Sleep(time_ms) => {
                sleep(ms(time_ms)).await;
                if caller.is_waiting() {
                    self.0.push(time_ms as usize);
                }
                caller.reply(String::new());
            }
            Errand::Forward(to, count) => {
                caller.forward(context.runtime(), &to, Errand::Letters(count), ms(1_000));
            }
            Errand::Forget => {}
            Errand::Panic => panic_as_asked(),
        }
        Next::Continue
    }

    async fn cast(&mut self, number: usize, _: &mut Context) -> Next {
        self.0.push(number);
        Next::Continue
    }

    async fn terminate(&mut self, _: &ExitReason, _: &mut Context) {
        self.0.push(Self::TERMINATED);
    }
}
