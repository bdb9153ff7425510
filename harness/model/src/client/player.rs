//! A process that does acts, and reads its mailbox between them.

use std::time::Duration;

use regatta::actor::TimerRef;
use regatta::{Context, ExitReason, Pid, Received, Reference};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until};

use super::stage::Stage;
use super::supervisor::Supervised;
use super::{names, payload};
use crate::drills;
use crate::trace::{Act, Answer, Drill, Ending, Failure, OpId, Target};

/// How long a node outlives its runtime: long enough for a supervisor elsewhere to try a restart there.
const WITHOUT_RUNTIME: Duration = Duration::from_millis(300);

pub(super) struct Player {
    pub(super) stage: Stage,
    pub(super) context: Context,
    pub(super) role: String,
    pub(super) monitors: Vec<Reference>,
    pub(super) aliases: Vec<Pid>,
    pub(super) timers: Vec<(OpId, TimerRef)>,
    pub(super) supervised: Option<Supervised>,
    /// Until when it leaves its mailbox unread.
    ignores_until: Option<Instant>,
}

impl Player {
    pub(super) fn new(stage: Stage, context: Context, role: &str) -> Self {
        Self {
            stage,
            context,
            role: role.to_owned(),
            monitors: Vec::new(),
            aliases: Vec::new(),
            timers: Vec::new(),
            supervised: None,
            ignores_until: None,
        }
    }

    /// The body of a process that gets no acts.
    pub(super) async fn listen(self) -> ExitReason {
        self.play(mpsc::unbounded_channel().1).await
    }

    /// The body. Acts come before the mailbox, so that they meet entries that are still unread.
    pub(super) async fn play(mut self, mut acts: mpsc::UnboundedReceiver<Act>) -> ExitReason {
        loop {
            // A sleep until a time in the past may still last until the timer's next tick.
            let ignores_until = self.ignores_until.filter(|until| *until > Instant::now());
            tokio::select! {
                biased;
                Some(act) = acts.recv() => {
                    if let Some(reason) = self.perform(&act).await {
                        return reason;
                    }
                }
                () = async { sleep_until(ignores_until.unwrap_or_else(Instant::now)).await }, if ignores_until.is_some() => {
                    self.ignores_until = None;
                }
                received = self.context.recv(), if ignores_until.is_none() => {
                    if matches!(received, Received::Exit { from, reason: ExitReason::Shutdown } if from == self.context.runtime().node_pid()) {
                        return ExitReason::Shutdown;
                    }
                    payload::record(&self.stage, self.context.pid(), received, false);
                }
            }
        }
    }

    /// Returns a reason if the process is to end. An act about something that does not exist is skipped.
    pub(super) async fn perform(&mut self, act: &Act) -> Option<ExitReason> {
        if self.stage.is_leaving() {
            return None;
        }

        match act {
            Act::End { reason } => return Some(self.end(act, *reason)),
            Act::Send { .. } | Act::Broadcast { .. } | Act::Call { .. } | Act::Cast { .. } => {
                self.send(act).await;
            }
            Act::Sink => self.start_sink(),
            Act::Flood(flood) => self.start_flood(act, flood),
            Act::Timer { .. } | Act::Cancel | Act::Alias { .. } | Act::Unalias => self.timer_or_alias(act),
            Act::Link { .. }
            | Act::Unlink { .. }
            | Act::Monitor { .. }
            | Act::Demonitor { .. }
            | Act::Exit { .. }
            | Act::Trap { .. } => self.signal(act),
            Act::Wait { .. } | Act::Ignore { .. } | Act::Receive { .. } => self.pace(act).await,
            Act::Spawn(spawn) => self.spawn(act, spawn).await,
            Act::Place { on } => self.place(act, on).await,
            Act::Supervise(_)
            | Act::FailChildren { .. }
            | Act::TerminateChild { .. }
            | Act::RestartChild { .. }
            | Act::DeleteChild { .. } => self.supervise(act).await,
            Act::Drill { of, seed } => self.drill(act, *of, *seed),
            Act::Combine(combination) => self.combine(act, combination),
            Act::Connect { .. } | Act::List { .. } | Act::Leave { .. } => self.use_node(act).await,
            Act::Register { .. }
            | Act::Unregister { .. }
            | Act::Claim { .. }
            | Act::Confirm { .. }
            | Act::Release { .. }
            | Act::Stand { .. }
            | Act::Join { .. }
            | Act::Part { .. } => names::perform(&self.stage, self.context.pid(), act).await,
        }
        None
    }

    fn end(&self, act: &Act, ending: Ending) -> ExitReason {
        let op = self.stage.begin(self.context.pid(), act, None);
        match ending.reason(op) {
            // Unlike `panic!`, this prints nothing.
            ExitReason::Panic(text) => std::panic::resume_unwind(Box::new(text.to_string())),
            reason => reason,
        }
    }

    fn drill(&self, act: &Act, drill: Drill, seed: u64) {
        self.stage.at_once(self.context.pid(), act, None, |_| Answer::Done);

        let stage = self.stage.clone();
        self.context.runtime().spawn(move |context| async move {
            // A node that leaves takes its processes out of their groups.
            if let Err(mismatch) = drills::run(drill, seed, context).await
                && !stage.is_leaving()
            {
                stage.wrong(drills::rule(drill), mismatch.to_string());
            }
        });
    }

    fn signal(&mut self, act: &Act) {
        let Self { stage, context, monitors, .. } = self;
        let me = context.pid();
        match act {
            Act::Trap { on } => stage.at_once(me, act, None, |_| {
                context.trap_exit(*on);
                Answer::Done
            }),
            Act::Demonitor { oldest } if !monitors.is_empty() => {
                let monitor = monitors.remove(if *oldest { 0 } else { monitors.len() - 1 });
                let target = Target::Monitor(monitor.raw());
                stage.at_once(me, act, Some(target), |_| Answer::Flag(context.demonitor(monitor)));
            }
            Act::Link { to, via }
            | Act::Unlink { to, via }
            | Act::Monitor { to, via }
            | Act::Exit { to, via, .. } => {
                let Some(other) = stage.resolve_pid(to, *via) else { return };
                stage.at_once(me, act, Some(Target::Pid(other)), |op| match act {
                    Act::Unlink { .. } => Answer::Flag(context.unlink(other)),
                    Act::Exit { reason, .. } => Answer::Flag(context.exit(other, reason.reason(op))),
                    Act::Monitor { .. } => {
                        let monitor = context.monitor(other);
                        monitors.push(monitor);
                        Answer::Monitor(monitor.raw())
                    }
                    _ => {
                        context.link(other);
                        Answer::Done
                    }
                });
            }
            _ => {}
        }
    }

    async fn pace(&mut self, act: &Act) {
        let me = self.context.pid();
        let op = self.stage.begin(me, act, None);
        match *act {
            Act::Wait { ms } => sleep(Duration::from_millis(ms)).await,
            Act::Ignore { ms } => self.ignores_until = Instant::now().checked_add(Duration::from_millis(ms)),
            Act::Receive { selective } => {
                let is_even = |received: &Received| matches!(received, Received::Message(body) if payload::op_of(body).is_some_and(|op| op % 2 == 0));
                let received = if selective {
                    self.context.recv_match_timeout(Duration::ZERO, is_even).await
                } else {
                    self.context.recv_timeout(Duration::ZERO).await
                };
                if let Some(received) = received {
                    payload::record(&self.stage, me, received, selective);
                }
            }
            _ => {}
        }
        self.stage.finish(op, Answer::Done);
    }

    async fn use_node(&self, act: &Act) {
        let stage = &self.stage;
        let me = self.context.pid();
        let Some(node) = stage.node() else { return };
        let failed = |error: &dyn ToString| Answer::refused(Failure::Other(error.to_string()));

        match act {
            Act::Connect { to } => {
                let Some(other) = stage.other_node_of(to) else { return };
                let Some(address) = stage.address_of(&other) else { return };
                let op = stage.begin(me, act, Some(Target::Node(other)));
                let connected = node.connect(address).await;
                stage.finish(op, connected.map_or_else(|error| failed(&error), |_| Answer::Done));
            }
            Act::List { to } => {
                let Some(other) = stage.other_node_of(to) else { return };
                let op = stage.begin(me, act, Some(Target::Node(other.clone())));
                let listed = node.remote_pids(&other).await;
                stage.finish(op, listed.map_or_else(|error| failed(&error), Answer::Pids));
            }
            Act::Leave { timeout_ms, runtime_first } => {
                stage.begin_leaving();
                let op = stage.begin(me, act, None);
                let stage = stage.clone();
                let deadline = timeout_ms.map(Duration::from_millis);
                let runtime_first = *runtime_first;
                // In a task, which neither a signal nor the end of the runtime stops.
                tokio::spawn(async move {
                    if runtime_first {
                        node.runtime().shutdown_timeout(WITHOUT_RUNTIME).await;
                        sleep(WITHOUT_RUNTIME).await;
                    }
                    match deadline {
                        Some(deadline) => drop(node.leave(deadline).await),
                        None => node.shutdown(),
                    }
                    node.ended().await;
                    stage.finish(op, Answer::Done);
                });
            }
            _ => {}
        }
    }
}
