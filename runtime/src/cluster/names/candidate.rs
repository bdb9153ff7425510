//! The process that waits until its node may run a unique process, runs it, and hands it over.

use std::sync::{Arc, Weak};
use std::time::Duration;

use regatta_proto::id::Name;
use regatta_proto::reason::ExitReason;
use tokio::sync::oneshot;

use super::confirmed::{ConfirmName, ConfirmNameError, FencingToken, Quorum, Tenure};
use crate::actor::cell::{IS_SERVER, RUNS_UNIQUE_SERVER};
use crate::actor::{Context, ProcessHandle, Received};
use crate::cluster::core::{Core, UNIQUE_GRACE};
use crate::cluster::state::life::Stage;

/// Spawns the process of the body, which does nothing until it receives its token, and ends if it gets none.
pub(super) trait Start:
    Fn(&Context, oneshot::Receiver<FencingToken>) -> ProcessHandle + Send + Sync + 'static
{
}

impl<F> Start for F where
    F: Fn(&Context, oneshot::Receiver<FencingToken>) -> ProcessHandle + Send + Sync + 'static
{
}

pub(super) struct Candidate {
    pub(super) core: Weak<Core>,
    pub(super) name: Name,
    pub(super) quorum: Quorum,
    pub(super) ctx: Context,
}

impl Candidate {
    /// Runs the body whenever this node may, until the node shuts down or the candidate is told to exit.
    pub(super) async fn stand(mut self, start: &dyn Start) -> ExitReason {
        if let Err(reason) = self.compete(start).await {
            return reason;
        }

        // A supervisor would restart a candidate that ends earlier, again and again while the node leaves.
        if let Some(closing) = self.core.upgrade().map(|core| core.reached(Stage::Closing)) {
            closing.await;
        }
        ExitReason::Normal
    }

    /// Returns when the node leaves, or with the reason of an exit signal.
    async fn compete(&mut self, start: &dyn Start) -> Result<(), ExitReason> {
        let seed = self.ctx.pid().incarnation().raw() ^ self.ctx.pid().serial();
        let mut random = fastrand::Rng::with_seed(seed);
        while self.may_be_free().await {
            // Many candidates see at the same moment that the name is free. This way one of them usually asks first.
            self.pause(STAGGER_MAX.mul_f64(random.f64())).await?;
            let Some(core) = self.core.upgrade().filter(|core| !core.is_leaving()) else { break };

            let (confirm, confirmed) = oneshot::channel();
            let mut body =
                Body { core: self.core.clone(), process: start(&self.ctx, confirmed), is_counted: false };
            let options = ConfirmName { quorum: self.quorum, deadline: Some(ATTEMPT) };
            let outcome =
                core.register_confirmed(self.name.clone(), body.process.pid(), options, Tenure::Unique).await;

            match outcome {
                Ok(token) if body.may_start(&core, &self.name) => {
                    drop(core);
                    self.ctx.trap_exit(true);
                    if body.process.cell.has(IS_SERVER) {
                        self.ctx.cell().set(RUNS_UNIQUE_SERVER);
                    }
                    // Fails only if the body has been killed already.
                    let _gone = confirm.send(token);
                    let watched = self.watch(&body).await;
                    self.ctx.cell().clear(RUNS_UNIQUE_SERVER);
                    self.ctx.trap_exit(false);
                    drop(body);
                    watched?;
                    // Keeps a body that fails at once from being restarted in a tight loop.
                    self.pause(RESTART_PAUSE).await?;
                }
                Ok(_) | Err(ConfirmNameError::Shutdown) => break,
                // Another candidate was faster, or this node reaches no majority.
                Err(_) => {
                    drop(core);
                    self.pause(RETRY_PAUSE.mul_f64(0.5 + random.f64())).await?;
                }
            }
        }
        Ok(())
    }

    /// Waits until no process holds the name, or the holder's node is unreachable: then only the voters know whether its
    /// lease still runs. Returns `false` if this node leaves.
    async fn may_be_free(&self) -> bool {
        let Some(mut changes) = self.core.upgrade().map(|core| core.changes.subscribe()) else {
            return false;
        };
        loop {
            let Some(core) = self.core.upgrade().filter(|core| !core.is_leaving()) else { return false };
            let is_held = core.names.read().get(self.name.as_str()).is_some_and(|owner| {
                owner.token.is_none()
                    || owner.node == core.id.name
                    || core.peers.by_name(owner.node.as_str()).is_some()
            });
            if !is_held {
                return true;
            }

            drop(core);
            if changes.changed().await.is_err() {
                return false;
            }
        }
    }

    /// Waits until the body has ended. Asks it to when the node leaves, or when the candidate gets an exit signal, whose
    /// reason is then returned.
    async fn watch(&mut self, body: &Body) -> Result<(), ExitReason> {
        let Some(core) = self.core.upgrade() else { return Ok(()) };
        let node = core.id.name.clone();
        let leaving = core.reached(Stage::Leaving);
        drop(core);

        let mut exit = tokio::select! {
            biased;
            reason = body.process.join() => {
                if !reason.is_orderly() {
                    tracing::warn!(
                        %node, name = %self.name, pid = %body.process.pid(), %reason,
                        "a unique process failed; one of the nodes that are ready to run it starts it again"
                    );
                }
                return Ok(());
            }
            reason = exit_signal(&mut self.ctx) => Some(reason),
            () = leaving => None,
        };

        let runtime = self.ctx.runtime().clone();
        let asked = runtime.clock().now();
        runtime.ask_to_end(&body.process, ExitReason::Shutdown);
        loop {
            tokio::select! {
                biased;
                _ = body.process.join() => break,
                paused = self.pause(LOOK_AGAIN) => exit = exit.or(paused.err()),
            }
            // A node that leaves has its own deadline, at which the body loses the name and is killed.
            if exit.is_some() && runtime.clock().now() >= asked + UNIQUE_GRACE {
                tracing::warn!(%node, name = %self.name, "a unique process outlives its candidate, and keeps its name");
                break;
            }
        }
        exit.map_or(Ok(()), Err)
    }

    /// Sleeps, and discards messages sent to the candidate. Returns early with the reason of an exit signal.
    async fn pause(&mut self, time: Duration) -> Result<(), ExitReason> {
        let clock = self.ctx.runtime().clock().clone();
        let until = clock.now() + time;
        loop {
            let left = until.saturating_duration_since(clock.now());
            if left.is_zero() {
                return Ok(());
            }
            let Some(received) = self.ctx.recv_timeout(left).await else { return Ok(()) };
            if let Some(reason) = fatal(received) {
                return Err(reason);
            }
        }
    }
}

async fn exit_signal(ctx: &mut Context) -> ExitReason {
    loop {
        if let Some(reason) = fatal(ctx.recv().await) {
            return reason;
        }
    }
}

/// The reason of a signal that would have ended a process that does not trap exits.
fn fatal(received: Received) -> Option<ExitReason> {
    match received {
        Received::Exit { reason, .. } if reason != ExitReason::Normal => Some(reason),
        _ => None,
    }
}

/// The process of the body, which starts when the name is confirmed. Dropping this ends it.
struct Body {
    core: Weak<Core>,
    process: ProcessHandle,
    /// Whether a node that leaves waits for it.
    is_counted: bool,
}

impl Body {
    fn may_start(&mut self, core: &Arc<Core>, name: &Name) -> bool {
        // Counted first: a node that begins to leave after the look below waits for it.
        core.life.unique.send_modify(|count| *count += 1);
        self.is_counted = true;
        core.life.unique_names.lock().insert(self.process.pid(), name.clone());
        !core.is_leaving()
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        let Some(core) = self.core.upgrade() else { return self.process.kill() };
        core.runtime.exit_from(core.runtime.node_pid(), self.process.pid(), ExitReason::Shutdown);
        if self.is_counted {
            core.life.unique_names.lock().remove(&self.process.pid());
            core.life.unique.send_modify(|count| *count -= 1);
        }
    }
}

/// Longest random delay before a candidate asks for a name that has become free.
const STAGGER_MAX: Duration = Duration::from_millis(150);
/// How long one attempt to get the name confirmed may take.
const ATTEMPT: Duration = Duration::from_secs(2);
/// Average pause after a failed attempt.
const RETRY_PAUSE: Duration = Duration::from_millis(300);
/// How long a node pauses after the body has ended on it. Other candidates need not.
const RESTART_PAUSE: Duration = Duration::from_millis(200);
/// How often a candidate looks whether its body has used up its time to end.
const LOOK_AGAIN: Duration = Duration::from_millis(50);
