//! The processes that many tests need.

use std::sync::Arc;

use parking_lot::Mutex;
use regatta::{Context, ExitReason, Next, Pid, Received, ReplyTo, Runtime, Server, ServerRef};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::world::ms;

/// A process that never receives.
pub(super) fn idle(runtime: &Runtime) -> Pid {
    runtime
        .spawn(|context| async move {
            let _mailbox = context;
            std::future::pending::<()>().await;
        })
        .pid()
}

/// What processes tell their test.
#[derive(Clone)]
pub(super) struct Log<T>(Arc<Mutex<Vec<T>>>);

impl<T> Log<T> {
    pub(super) fn push(&self, entry: T) {
        self.0.lock().push(entry);
    }

    pub(super) fn take(&self) -> Vec<T> {
        std::mem::take(&mut self.0.lock())
    }
}

impl<T> Default for Log<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

/// A process that traps exits, and keeps all that it receives.
pub(super) struct Recorder {
    pub(super) pid: Pid,
    log: Log<Received>,
}

impl Recorder {
    pub(super) fn start(runtime: &Runtime) -> Self {
        let log = Log::default();
        let process = runtime.spawn(|context| {
            context.trap_exit(true);
            record(context, log.clone())
        });
        Self { pid: process.pid(), log }
    }

    pub(super) fn take(&self) -> Vec<Received> {
        self.log.take()
    }

    pub(super) fn take_bodies(&self) -> Vec<Vec<u8>> {
        self.take().into_iter().filter_map(Received::message).map(Vec::from).collect()
    }

    /// Those of exits and `Down`s.
    pub(super) fn take_reasons(&self) -> Vec<ExitReason> {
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

/// A server that replies with as many letters as a request says, and logs its casts.
pub(super) struct Clerk(Log<usize>);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Ask {
    Letters(usize),
    /// Handles nothing else for so many milliseconds, and logs them if the caller still waits then.
    Sleep(u64),
    Forward(ServerRef<Clerk>, usize),
    Forget,
    Panic,
}

impl Clerk {
    /// What it logs in `terminate`.
    pub(super) const TERMINATED: usize = usize::MAX;
}

impl Server for Clerk {
    type Args = Log<usize>;
    type Call = Ask;
    type Reply = String;
    type Cast = usize;

    const DROPS_ABANDONED_CALLS: bool = true;

    async fn init(log: Log<usize>, _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(log))
    }

    async fn call(&mut self, ask: Ask, caller: ReplyTo<Self>, context: &mut Context) -> Next {
        match ask {
            Ask::Letters(count) => caller.reply("x".repeat(count)),
            Ask::Sleep(time_ms) => {
                sleep(ms(time_ms)).await;
                if caller.is_waiting() {
                    self.0.push(time_ms as usize);
                }
                caller.reply(String::new());
            }
            Ask::Forward(to, count) => {
                caller.forward(context.runtime(), &to, Ask::Letters(count), ms(1_000));
            }
            Ask::Forget => {}
            Ask::Panic => panic!("as asked"),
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
