//! The acts with a supervisor. Each waits until the supervisor is at rest, and answers with all that its children did.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::supervisor::{self, ChildSpec, Shutdown, Supervisor, SupervisorSpec};
use regatta::{Context, ExitReason, Pid, Received, Runtime, ServerRef};
use tokio::time::sleep;

use super::player::Player;
use crate::trace::{Act, Answer, ChildEvent, ChildState, Ending, OpId, Restart, Strategy, Supervision};

/// How long a child may take to stop.
const KILLED_AFTER: Duration = Duration::from_millis(10);

pub(super) struct Supervised {
    supervisor: ServerRef<Supervisor>,
    children: usize,
    log: Arc<Mutex<Log>>,
}

#[derive(Default)]
struct Log {
    events: Vec<ChildEvent>,
    /// The children that run, by their places in the spec.
    running: Vec<(usize, Pid)>,
}

/// Lives as long as the body of a child.
struct Life {
    log: Arc<Mutex<Log>>,
    child: usize,
    pid: Pid,
}

impl Player {
    pub(super) async fn supervise(&mut self, act: &Act) {
        if self.supervised.is_none() && !matches!(act, Act::Supervise(_)) {
            return;
        }
        let runtime = self.context.runtime().clone();
        let op = self.stage.begin(self.context.pid(), act, None);

        if let Act::Supervise(supervision) = act {
            self.supervised = Supervised::start(&runtime, self.context.pid(), supervision).await;
        }
        let answer = match &self.supervised {
            Some(supervised) => supervised.perform(&runtime, op, act).await,
            None => Answer::Supervised { done: false, events: Vec::new(), states: None },
        };
        self.stage.finish(op, answer);
    }
}

impl Supervised {
    async fn start(runtime: &Runtime, player: Pid, supervision: &Supervision) -> Option<Self> {
        let strategy = match supervision.strategy {
            Strategy::OneForOne => supervisor::Strategy::OneForOne,
            Strategy::OneForAll => supervisor::Strategy::OneForAll,
            Strategy::RestForOne => supervisor::Strategy::RestForOne,
        };
        let within = Duration::from_millis(supervision.within_ms);
        let mut spec = SupervisorSpec::new(strategy).intensity(supervision.restarts, within);

        let log = Arc::<Mutex<Log>>::default();
        for (child, restart) in supervision.children.iter().enumerate() {
            let log = log.clone();
            let lingers = supervision.lingers;
            let process = ChildSpec::process(child.to_string(), move |context| {
                context.trap_exit(lingers);
                Life::begin(log.clone(), child, context.pid()).live(context, player)
            });
            let process = process.shutdown(Shutdown::Timeout(KILLED_AFTER));
            spec = spec.child(process.restart(match restart {
                Restart::Permanent => supervisor::Restart::Permanent,
                Restart::Transient => supervisor::Restart::Transient,
                Restart::Temporary => supervisor::Restart::Temporary,
            }));
        }

        let supervisor = runtime.start::<Supervisor>(spec).await.ok()?;
        // Otherwise its node would fail when it gives up, which is no part of this model.
        let process = runtime.process(supervisor.pid()?)?;
        tokio::spawn(async move { process.join().await });
        Some(Self { supervisor, children: supervision.children.len(), log })
    }

    async fn perform(&self, runtime: &Runtime, op: OpId, act: &Act) -> Answer {
        let supervisor = &self.supervisor;
        let done = match act {
            Act::TerminateChild { child } => {
                supervisor.terminate_child(runtime, child.to_string()).await.is_ok()
            }
            Act::RestartChild { child } => supervisor.restart_child(runtime, child.to_string()).await.is_ok(),
            Act::DeleteChild { child } => supervisor.delete_child(runtime, child.to_string()).await.is_ok(),
            Act::FailChildren { children, reason } => {
                // A child ignores the signal `Normal`.
                let reason = if *reason == Ending::Normal { Ending::Shutdown } else { *reason };
                let running = self.log.lock().running.clone();
                for (_, pid) in running.iter().filter(|(child, _)| children.contains(child)) {
                    runtime.exit(*pid, reason.reason(op));
                }
                true
            }
            _ => true,
        };
        sleep(Duration::from_millis(2)).await;

        let states: Option<Vec<_>> = supervisor.which_children(runtime).await.ok().map(|listed| {
            let state = |child: usize| match listed.iter().find(|info| info.id == child.to_string()) {
                Some(info) if info.pid().is_some() => ChildState::Running,
                Some(_) => ChildState::Stopped,
                None => ChildState::Removed,
            };
            (0..self.children).map(state).collect()
        });
        // A supervisor that gives up refuses requests while it still stops its children.
        if let Some(process) =
            supervisor.pid().and_then(|pid| runtime.process(pid)).filter(|_| states.is_none())
        {
            process.join().await;
        }
        Answer::Supervised { done, events: std::mem::take(&mut self.log.lock().events), states }
    }
}

impl Life {
    fn begin(log: Arc<Mutex<Log>>, child: usize, pid: Pid) -> Self {
        log.lock().events.push(ChildEvent::Started(child));
        log.lock().running.push((child, pid));
        Self { log, child, pid }
    }

    /// The body. Only a child that lingers traps exits, and so receives anything. It fails at once if the player says so.
    async fn live(self, mut context: Context, player: Pid) -> ExitReason {
        loop {
            let Received::Exit { from, reason } = context.recv().await else { continue };
            if from != player {
                let is_stubborn = self.child == 1;
                sleep(if is_stubborn {
                    Duration::from_secs(60)
                } else {
                    Duration::from_millis(self.child as u64)
                })
                .await;
            }
            return reason;
        }
    }
}

impl Drop for Life {
    fn drop(&mut self) {
        let mut log = self.log.lock();
        log.events.push(ChildEvent::Stopped(self.child));
        log.running.retain(|(_, pid)| *pid != self.pid);
    }
}
